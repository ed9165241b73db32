//! The benchmarks: which cases there are, who takes part, and what the table says about it.
//!
//! Nothing is measured here. Invariant: the first contender of each case is Alluvium.

mod append;
mod backup;
mod compact;
mod connections;
mod event_store;
mod events;
mod history;
mod ingest;
mod large;
mod materialized;
mod pgbench;
mod planning;
mod points;
mod python;
mod recall;
mod reopen;
mod rescue;
mod restart;
mod scale_out;
mod search;
mod sql;
mod tombstones;
mod tpch;
mod view;
mod wal;
mod writes;

use anyhow::Result;

pub(crate) use self::event_store::Part;
use crate::contest::Harness;
use crate::report::Section;

/// What an acknowledgement means when it comes after a sync.
pub(crate) const SYNCED: &str = "yes";

/// The durability label of writes that a majority syncs before they are acknowledged.
pub(crate) const SYNCED_MAJORITY: &str = "yes, on a majority";

/// The durability label of read-only benchmarks.
pub(crate) const READS: &str = "reads only";

/// The log of TiKV, as a program.
pub(crate) const RAFT_ENGINE: &str = "alluvium-peer-raft-engine";

/// The committed sample of real flights.
pub(crate) const SAMPLE: &str = "tests/testdata/flights-200k.parquet";

/// One benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Benchmark {
    Wal,
    Reopen,
    Append,
    Sql,
    Compact,
    Restart,
    Tpch,
    Points,
    View,
    Tombstones,
    Planning,
    Rescue,
    Connections,
    /// TPC-H at scale 1.
    TpchOne,
    TpchTen,
    Tpcds,
    Large,
    ScaleOut,
    Search,
    Recall,
    Python,
    Pgbench,
    Application,
    Stress,
    Analytics,
    Ingest,
    Backup,
    History,
    Writes,
    Refresh,
    RefreshAppends,
    Events(Part),
}

impl Benchmark {
    /// Those that run when nobody names one.
    pub(crate) const ALL: [Self; 13] = [
        Self::Wal,
        Self::Reopen,
        Self::Append,
        Self::Sql,
        Self::Compact,
        Self::Restart,
        Self::Tpch,
        Self::Points,
        Self::View,
        Self::Tombstones,
        Self::Planning,
        Self::Rescue,
        Self::Connections,
    ];

    /// Those that run only by name.
    pub(crate) const LONG: [Self; 18] = [
        Self::TpchOne,
        Self::TpchTen,
        Self::Tpcds,
        Self::Large,
        Self::ScaleOut,
        Self::Search,
        Self::Recall,
        Self::Python,
        Self::Pgbench,
        Self::Application,
        Self::Stress,
        Self::Analytics,
        Self::Ingest,
        Self::Backup,
        Self::History,
        Self::Writes,
        Self::Refresh,
        Self::RefreshAppends,
    ];

    /// Returns those that `events` stands for.
    pub(crate) fn events() -> impl Iterator<Item = Self> {
        Part::ALL.map(Self::Events).into_iter().chain([Self::Reopen])
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Wal => "wal",
            Self::Reopen => "reopen",
            Self::Append => "append",
            Self::Sql => "sql",
            Self::Compact => "compact",
            Self::Restart => "restart",
            Self::Tpch => "tpch",
            Self::Points => "points",
            Self::View => "view",
            Self::Tombstones => "tombstones",
            Self::Planning => "planning",
            Self::Rescue => "rescue",
            Self::Connections => "connections",
            Self::TpchOne => "tpch-1",
            Self::TpchTen => "tpch-10",
            Self::Tpcds => "tpcds",
            Self::Large => "large",
            Self::ScaleOut => "scale-out",
            Self::Search => "search",
            Self::Recall => "recall",
            Self::Python => "python",
            Self::Pgbench => "pgbench",
            Self::Application => "application",
            Self::Stress => "stress",
            Self::Analytics => "analytics",
            Self::Ingest => "ingest",
            Self::Backup => "backup",
            Self::History => "history",
            Self::Writes => "writes",
            Self::Refresh => "refresh",
            Self::RefreshAppends => "refresh-appends",
            Self::Events(part) => part.name(),
        }
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .chain(Self::LONG)
            .chain(Self::events())
            .find(|benchmark| benchmark.name() == name)
    }

    pub(crate) fn run(self, harness: &Harness) -> Result<Section> {
        match self {
            Self::Wal => Ok(wal::run(harness)),
            Self::Reopen => reopen::run(harness),
            Self::Append => Ok(append::run(harness)),
            Self::Sql => sql::run(harness),
            Self::Compact => compact::run(harness),
            Self::Restart => restart::run(harness),
            Self::Tpch => tpch::run(harness, tpch::Workload::TpchTenth),
            Self::Points => points::run(harness),
            Self::View => view::run(harness),
            Self::Tombstones => tombstones::run(harness),
            Self::Planning => planning::run(harness),
            Self::Rescue => rescue::run(harness),
            Self::Connections => Ok(connections::run(harness)),
            Self::TpchOne => tpch::run(harness, tpch::Workload::TpchOne),
            Self::Tpcds => tpch::run(harness, tpch::Workload::Tpcds),
            Self::TpchTen => tpch::run(harness, tpch::Workload::TpchTen),
            Self::Large => large::run(harness),
            Self::ScaleOut => scale_out::run(harness),
            Self::Search => search::run(harness),
            Self::Recall => recall::run(harness),
            Self::Python => python::run(harness),
            Self::Pgbench => pgbench::run(harness),
            Self::Application => events::application(harness),
            Self::Stress => events::stress(harness),
            Self::Analytics => events::analytics(harness),
            Self::Ingest => ingest::run(harness),
            Self::Backup => backup::run(harness),
            Self::History => history::run(harness),
            Self::Writes => writes::run(harness),
            Self::Refresh => materialized::refresh(harness),
            Self::RefreshAppends => materialized::appends(harness),
            Self::Events(part) => part.run(harness),
        }
    }
}
