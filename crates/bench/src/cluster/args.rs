//! Command-line arguments.

use std::path::PathBuf;

use clap::Parser;

use crate::cluster::benches::Benchmark;

/// Measures three nodes of Alluvium and of etcd in turn, on loopback and one disk.
#[derive(Debug, Clone, Parser)]
#[command(name = "bench-cluster")]
pub(crate) struct Args {
    /// Benchmarks to run (default: the standard set)
    pub(crate) benchmarks: Vec<Benchmark>,
    /// Path of the alluvium binary
    #[arg(long, default_value = "alluvium")]
    pub(crate) binary: PathBuf,
    /// Number of rounds; the median is reported
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) rounds: u64,
    /// Length of one timed run, in milliseconds
    #[arg(long, default_value_t = 3_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) millis: u64,
    /// Total number of leader kills, over all rounds
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) kills: u64,
    /// Run `commits` only with this number of clients
    #[arg(long)]
    pub(crate) clients: Option<usize>,
    /// MiB of rows that a new node catches up on
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u64).range(128..))]
    pub(crate) snapshot_mib: u64,
    /// Length of the soak test, in seconds
    #[arg(long, default_value_t = 1_800, value_parser = clap::value_parser!(u64).range(6..))]
    pub(crate) soak_seconds: u64,
    /// MiB of rows in the large load of the soak test
    #[arg(long, default_value_t = 10_240, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) load_mib: u64,
    /// Smoke test: small sizes, one round
    #[arg(long)]
    pub(crate) quick: bool,
    /// Data directory (default: next to the target directory)
    #[arg(long)]
    pub(crate) dir: Option<PathBuf>,
    /// Write the results to docs/internals/benchmarks.md (default when no benchmark is named)
    #[arg(long)]
    pub(crate) write: bool,
}

impl Args {
    /// Fills in what was not said.
    pub(crate) fn completed(mut self) -> Self {
        if self.quick {
            (self.rounds, self.millis, self.kills, self.snapshot_mib) = (1, 300, 1, 128);
            (self.soak_seconds, self.load_mib) = (12, 80);
        }
        if self.benchmarks.is_empty() {
            self.benchmarks = Benchmark::ALL.to_vec();
            self.write |= !self.quick;
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Args, clap::Error> {
        let words = std::iter::once("bench-cluster").chain(line.split_whitespace());
        Args::try_parse_from(words).map(Args::completed)
    }

    #[test]
    fn everything_writes_the_page_and_a_quick_run_does_not() {
        let full = parse("").expect("valid");
        assert_eq!((full.benchmarks.as_slice(), full.write), (&Benchmark::ALL[..], true));
        let quick = parse("--quick").expect("valid");
        assert_eq!((quick.write, quick.rounds, quick.kills), (false, 1, 1));
        assert!(!parse("failover --kills 5").expect("valid").write);
    }

    #[test]
    fn what_is_not_understood_is_refused() {
        for line in ["fast", "commits --rounds 0", "--kills x"] {
            assert_eq!(parse(line).map(drop).ok(), None, "{line}");
        }
    }
}
