//! Command-line arguments.

use std::path::PathBuf;

use anyhow::{Context as _, Result};

use crate::benches::Benchmark;
use crate::sample::Params;

pub(crate) const USAGE: &str = "\
usage: cargo xtask bench [<name>..] [options]

  all          the following benchmarks (default); writes the page unless --quick
  wal          durable log appends against raft-engine and bare group commit
  reopen       opening a log against raft-engine and a raw read
  append       rows appended durably against delta-rs and bare Arrow IPC
  sql          aggregates over files, unsealed rows and tombstones against DuckDB
  compact      rewriting Parquet against polars, DuckDB and pyarrow
  restart      opening a node with 10 to 1,000 MB of unsealed log
  tpch         the 22 queries of TPC-H at scale 0.1 against DuckDB and plain DataFusion
  points       point lookups and full scans over the PostgreSQL protocol and Flight SQL
  view         reading through a filter and redactions
  tombstones   reading all rows with up to 1,000,000 tombstones
  planning     a point lookup with 10,000 tables
  rescue       reading rescue copies of a table whose bucket is unavailable
  connections  memory for 1,000 idle connections

These take many minutes and run only when named; with `all` they write the whole page:

  tpch-1       tpch at scale 1
  tpch-10      tpch at scale 10
  scale-out    distributed queries, loads by reference, the disk cache, many files
  large        random keys and a clustered table, against small tables
  tpcds        the 99 queries of TPC-DS at scale 1 against DuckDB
  search       vector search, fetch by id and index builds against pylance and pgvector
  recall       the recall of a default vector index against pgvector
  python       the Python package against DuckDB
  pgbench      SELECT, UPDATE and INSERT of one row against PostgreSQL
  application  the statements of an event-sourced application against PostgreSQL
  stress       the same with ten times the rows in 2 GiB, and beside steady writes
  analytics    25 queries on events against DuckDB
  ingest       loading CSV against DuckDB; importing and following PostgreSQL and MariaDB
  backup       backup and restore against a file copy
  writes       statements on a whole table against DuckDB
  refresh      materialized views after 1,000 changes against PostgreSQL
  refresh-appends  appends beside ten materialized views
  history      cloning, queries on a clone and AS OF, the lag of the change feed, erasure
  events       reopen and the following, each of which also runs alone:
    events-append       appends on three nodes against etcd and NATS JetStream, whose
                        `sync_interval` needs 2.10 or later: ALLUVIUM_NATS names a binary
    events-insert       INSERT on three nodes against PostgreSQL with standbys
    events-version      the same at an expected version
    events-subscribers  the lag of 200 subscribers against that of one
    events-catch-up     a consumer's backlog of 10,000,000 events against a scan
    events-streams      memory and snapshot size of 10,000,000 streams

  --quick        smoke test: small sizes, one round
  --millis N     length of one timed run
  --rounds N     number of rounds; the median is reported
  --dir PATH     data directory (default: next to the target directory)
  --write        write docs/internals/benchmarks.md with the benchmarks that ran;
                 reopen, sql, tpch, points and the long ones replace only their own section
";

/// What the process is for.
pub(crate) enum Command {
    /// One contender, in a process of its own.
    Measure(Params),
    /// The one who starts and compares them.
    Contest(Request),
    /// The three-node benchmarks, with their unparsed arguments.
    Cluster(Vec<String>),
}

/// What to run, and how.
pub(crate) struct Request {
    pub(crate) benchmarks: Vec<Benchmark>,
    pub(crate) quick: bool,
    pub(crate) write: bool,
    pub(crate) millis: Option<u64>,
    pub(crate) rounds: Option<u64>,
    pub(crate) dir: Option<PathBuf>,
}

impl Command {
    pub(crate) fn parse(words: &[String]) -> Result<Self> {
        match words.split_first() {
            Some((first, rest)) if first == "measure" => Ok(Self::Measure(Params::parse(rest)?)),
            Some((first, rest)) if first == "cluster" => Ok(Self::Cluster(rest.to_vec())),
            Some(_) | None => Ok(Self::Contest(Request::parse(words)?)),
        }
    }
}

impl Request {
    fn parse(words: &[String]) -> Result<Self> {
        let mut request = Self {
            benchmarks: Vec::new(),
            quick: false,
            write: false,
            millis: None,
            rounds: None,
            dir: None,
        };
        let mut all = false;
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let mut value = || words.next().with_context(|| format!("`{word}` needs a value"));
            match word.as_str() {
                "all" => all = true,
                "events" => request.benchmarks.extend(Benchmark::events()),
                "--quick" => request.quick = true,
                "--write" => request.write = true,
                "--millis" => request.millis = Some(number(value()?)?),
                "--rounds" => request.rounds = Some(number(value()?)?),
                "--dir" => request.dir = Some(PathBuf::from(value()?)),
                name => request.benchmarks.push(
                    Benchmark::named(name)
                        .with_context(|| format!("unknown benchmark or option `{name}`"))?,
                ),
            }
        }
        if all || request.benchmarks.is_empty() {
            request.benchmarks.retain(|named| !Benchmark::ALL.contains(named));
            request.benchmarks.extend(Benchmark::ALL);
            // Whatever was named beside them runs behind them.
            request.benchmarks.sort_by_key(|named| !Benchmark::ALL.contains(named));
            request.write |= !request.quick;
        }
        Ok(request)
    }
}

fn number(word: &str) -> Result<u64> {
    let number: u64 = word.parse().with_context(|| format!("`{word}` is not a number"))?;
    anyhow::ensure!(0 < number, "`{word}` must be greater than zero");
    Ok(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Request> {
        Request::parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn all_writes_the_page_and_a_quick_run_does_not() {
        let full = parse("all").expect("valid");
        assert_eq!((full.benchmarks.len(), full.write), (Benchmark::ALL.len(), true));
        assert_eq!(parse("").expect("valid").benchmarks.len(), Benchmark::ALL.len());
        assert!(!parse("all --quick").expect("valid").write);
        assert!(!full.benchmarks.contains(&Benchmark::TpchOne), "it takes too long");
        let more = parse("tpch-1 all wal").expect("valid");
        assert_eq!(more.benchmarks.len(), Benchmark::ALL.len() + 1);
        assert_eq!((more.benchmarks.last(), more.write), (Some(&Benchmark::TpchOne), true));
        assert!(!parse("wal --millis 5").expect("valid").write);
    }

    #[test]
    fn events_stands_for_its_parts() {
        let request = parse("events").expect("valid");
        assert_eq!((request.benchmarks.len(), request.write), (7, false));
        for part in request.benchmarks {
            assert_eq!(parse(part.name()).expect("valid").benchmarks, [part]);
        }
    }

    #[test]
    fn what_is_not_understood_is_refused() {
        for line in ["fast", "wal --millis", "wal --millis x", "wal --rounds 0"] {
            assert!(parse(line).map(|_| ()).is_err_and(|e| !e.to_string().is_empty()), "{line}");
        }
    }
}
