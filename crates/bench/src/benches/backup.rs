//! Backup and restore against a file copy.

use anyhow::Result;

use super::SYNCED;
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::{Better, Outcome};
use crate::sample::Params;
use crate::subprocess::beside;

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let (binary, rows) = (beside("alluvium")?, harness.plan.sql_rows / 2);
    let of = |name, work| {
        let params = Params::new(work).path("binary", &binary).with("rows", rows);
        Contender::python(name, SYNCED, "backup.py", params)
    };
    let contest = |work: &'static str| {
        let contenders = vec![of("Alluvium", work), of("limit: file copy", "copy").goal(0.5)];
        let case = Case { name: work.to_owned(), better: Better::Higher, contenders };
        match binary.exists() {
            true => harness.contest(case),
            false => case.unmeasured(Outcome::Absent("alluvium".to_owned())),
        }
    };
    Ok(Section {
        title: "backup: backing up a running node, and restoring it",
        note: format!(
            "MB of data files per second, for {rows} rows of 1 KiB of random bytes. The location \
             is a new directory on the node's disk, and the page cache is warm. The time is that \
             of the whole command. The limit copies the data files and syncs each. Peak memory is \
             the server's for a backup, and otherwise only that of the script."
        ),
        figure: "MB/s",
        extras: &[("megabytes", "MB")],
        details: &[],
        cases: ["backup", "restore"].map(contest).into(),
    })
}
