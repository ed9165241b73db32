//! The descriptions of the steps on connectors.

use alluvium_types::{ConnectorChange, ConnectorName, FollowChange, Progress, TableProgress};

use super::TableNames;

pub(super) fn of_table(change: &ConnectorChange) -> String {
    match change {
        ConnectorChange::Create(connector) => format!("follow {}", connector.source()),
        ConnectorChange::Progress(
            _,
            Progress::Copied { position, .. } | Progress::Advanced { position, .. },
        ) => format!("source position {position}"),
        ConnectorChange::Progress(_, Progress::Paused { reason }) => {
            format!("pause connector: {reason}")
        }
        ConnectorChange::Resume => "resume connector".to_owned(),
        ConnectorChange::Drop => "drop connector".to_owned(),
    }
}

pub(super) fn of_stream(change: &FollowChange, name_of: TableNames<'_>) -> String {
    let named = |connector: &ConnectorName| match connector {
        ConnectorName::Table(dataset) => name_of(*dataset),
        ConnectorName::Schema(name) => format!("schema {name}"),
    };
    match change {
        FollowChange::Progress(tables) => {
            let each = tables.iter().flat_map(|(dataset, _, steps)| {
                steps.iter().map(|it| progress(it, &name_of(*dataset)))
            });
            Vec::from_iter(std::collections::BTreeSet::from_iter(each)).join(", ")
        }
        FollowChange::PutSchema(name, connector) => {
            format!("follow {} in schema {name}", connector.url)
        }
        FollowChange::AddTable { source_table, .. } => format!("follow table {source_table}"),
        FollowChange::PauseSchema(name, reason) => {
            format!("pause connector of schema {name}: {reason}")
        }
        FollowChange::ResumeSchema(name) => format!("resume connector of schema {name}"),
        FollowChange::DropSchema(name) => format!("drop connector of schema {name}"),
        FollowChange::Verify { connector, .. } => format!("verify {}", named(connector)),
        FollowChange::Schedule(connector, _) => {
            format!("set the verification schedule of {}", named(connector))
        }
        FollowChange::Verified { dataset, result, .. } => {
            format!("verified {}: {} key ranges differ", name_of(*dataset), result.differing_ranges)
        }
    }
}

fn progress(progress: &TableProgress, table: &str) -> String {
    match progress {
        TableProgress::Advanced { position, .. } => format!("source position {position}"),
        TableProgress::Defined(..) => format!("source definition of {table}"),
        TableProgress::Copied => format!("copied {table}"),
        TableProgress::CaughtUp => format!("{table} has caught up"),
        TableProgress::Suspect { reason } => format!("verify {table}: {reason}"),
        TableProgress::Stale { reason } => format!("copy {table} again: {reason}"),
        TableProgress::Paused { reason } => format!("pause connector of {table}: {reason}"),
    }
}
