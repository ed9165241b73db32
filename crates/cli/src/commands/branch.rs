//! `alluvium branch`.

use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use serde_json::json;

use super::sql_session::Session;
use crate::args::Branch;
use crate::backend::{Backend, ReadPoint};
use crate::config::Settings;
use crate::failure::Failure;
use crate::output::{Format, Record, print_records};

pub(super) async fn run(
    command: Branch,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let statement =
        |verb: &str, name: &str| format!("{verb} BRANCH \"{}\"", name.replace('"', "\"\""));
    let text = match command {
        Branch::Create { name } => statement("CREATE", &name),
        Branch::Merge { name } => statement("MERGE", &name),
        Branch::Delete { name } => statement("DROP", &name),
        Branch::List => "SELECT * FROM system.branches".to_owned(),
        Branch::Diff { name, conflicts } => {
            let request = v1::DiffBranchRequest { name };
            let diff = backend.read(request, Calls::diff_branch, LakeClient::diff_branch).await?;
            return if conflicts {
                print_conflicts(&diff, settings.output)
            } else {
                print_tables(&diff, settings.output)
            };
        }
    };
    Session::new(backend, settings, ReadPoint::default()).run(&text).await.map(drop)
}

fn print_tables(diff: &v1::DiffBranchResponse, format: Format) -> Result<(), Failure> {
    const FIELDS: [&str; 6] = ["table", "change", "inserted", "updated", "deleted", "conflicts"];
    let record = |it: &v1::TableDiff| -> Record {
        let counts = [it.inserted, it.updated, it.deleted, it.conflicts].map(|count| json!(count));
        FIELDS
            .into_iter()
            .zip([json!(it.table), json!(it.change)].into_iter().chain(counts))
            .collect()
    };
    print_records(format, &FIELDS, &diff.tables.iter().map(record).collect::<Vec<_>>())?;
    if format == Format::Table && !diff.conflicts.is_empty() {
        crate::terminal::note("the branch cannot be merged; use --conflicts to list the conflicts");
    }
    Ok(())
}

fn print_conflicts(diff: &v1::DiffBranchResponse, format: Format) -> Result<(), Failure> {
    const FIELDS: [&str; 3] = ["table", "key", "reason"];
    let record = |it: &v1::MergeConflict| -> Record {
        FIELDS.into_iter().zip([json!(it.table), json!(it.key), json!(it.reason)]).collect()
    };
    print_records(format, &FIELDS, &diff.conflicts.iter().map(record).collect::<Vec<_>>())
}
