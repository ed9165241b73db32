//! Proves that the harness finds bugs: runs each injected bug with the workloads and faults that
//! should catch it.
//!
//! All must be caught. A bug counts as caught only when its run is INVALID by a checker that can
//! see its effect, because another checker may have been wrong.

use std::path::Path;
use std::process::Command;

use anyhow::Context as _;
use serde_json::Value;

use crate::args::Args;
use crate::verdict::Conclusion;

/// A bug, and what should show it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plant {
    pub(crate) name: &'static str,
    workloads: &'static str,
    nemesis: &'static str,
    seconds: u64,
    /// Who may catch it.
    judges: &'static [&'static [&'static str]],
}

/// Sources of findings about what clients were told, and about what the log has.
const ANSWERS: &[&str] = &[
    "datasets",
    "append",
    "sets",
    "bank",
    "registers",
    "rows",
    "sessions",
    "streams",
    "snapshots",
    "questions",
    "index order",
    "log",
    "committed entries",
];
/// Sources of findings about nodes that do not have what they should.
const REPLICAS: &[&str] = &["availability", "digests", "scrub", "final reads"];
const NUMBERS: &[&str] = &["session numbers"];
const SYNCS: &[&str] = &["fsync-fail/leader", "fsync-fail/follower", "fsync-fail/data"];
const DAMAGE: &[&str] = &["bitflip/wal-mid"];

const fn plant(
    name: &'static str,
    workloads: &'static str,
    nemesis: &'static str,
    seconds: u64,
    judges: &'static [&'static [&'static str]],
) -> Plant {
    Plant { name, workloads, nemesis, seconds, judges }
}

/// Every planted bug.
pub(crate) const PLANTS: [Plant; 11] = [
    plant("ack-before-fsync", "w3,w5,w6", "powercut/all,powercut/quorum", 60, &[ANSWERS, REPLICAS]),
    plant(
        "commit-without-quorum",
        "w3,w5,w6",
        "partition/leader-minority,kill/leader",
        60,
        &[ANSWERS],
    ),
    plant(
        "stale-local-read",
        "w3,w5",
        "pause/leader,partition/leader-minority,wire/slow",
        60,
        &[ANSWERS],
    ),
    plant(
        "lost-tombstone-on-install",
        "w3,w5,w7",
        "bitflip/sst,membership/replace,kill/follower",
        120,
        &[ANSWERS, REPLICAS],
    ),
    plant(
        "session-table-not-in-snapshot",
        "w6",
        "bitflip/sst,membership/replace,kill/leader",
        120,
        &[ANSWERS, REPLICAS, NUMBERS],
    ),
    plant(
        "truncate-at-first-bad-checksum",
        "w3,w5,w6",
        "bitflip/wal-mid,kill/leader",
        90,
        &[ANSWERS, REPLICAS, DAMAGE],
    ),
    plant(
        "retry-failed-fsync",
        "w3,w5",
        "fsync-fail,powercut/all",
        90,
        &[ANSWERS, REPLICAS, SYNCS],
    ),
    plant("dedup-accepts-other-payload", "w6", "none", 20, &[NUMBERS]),
    plant(
        "attest-before-upload",
        "w3,w5,w7",
        "objstore/errors,objstore/lost-response",
        60,
        &[ANSWERS, REPLICAS],
    ),
    plant("early-tombstone-removal", "w3,w5,w7", "none", 60, &[ANSWERS]),
    plant("upsert-in-two-batches", "w4", "none", 20, &[ANSWERS]),
];

/// How one run ended.
struct Catch {
    name: &'static str,
    is_caught: bool,
    is_skipped: bool,
    words: String,
}

/// Runs every plant, or those that are named, each in a program of its own. Returns the table, and what it comes to: a
/// machine that can do none of it has proved nothing and disproved nothing.
pub(crate) fn run(args: &Args) -> anyhow::Result<(String, Conclusion)> {
    let is_named = |plant: &&Plant| {
        args.plants.is_empty() || args.plants.iter().any(|name| name == plant.name)
    };
    let mut table = String::from("plant                           caught  by, and after\n");
    let (mut is_all, mut is_any_run) = (true, false);
    for plant in PLANTS.iter().filter(is_named) {
        let Catch { name, is_caught, is_skipped, words } = one(args, plant)?;
        let word = match (is_caught, is_skipped) {
            (true, _) => "yes",
            (false, true) => "skipped",
            (false, false) => "NO",
        };
        is_any_run |= !is_skipped;
        table.push_str(&format!("{name:<32}{word:<8}{words}\n"));
        is_all &= is_caught;
    }
    let conclusion = match (is_any_run, is_all) {
        (false, _) => Conclusion::Skipped,
        (true, true) => Conclusion::Pass,
        (true, false) => Conclusion::Invalid,
    };
    Ok((table, conclusion))
}

fn one(args: &Args, plant: &Plant) -> anyhow::Result<Catch> {
    let own = std::env::current_exe().context("find this program")?;
    let out = args.out.join(plant.name);
    let seconds = args.seconds.unwrap_or(plant.seconds);
    let mut command = Command::new(own);
    command.args(["--plant", plant.name, "--expect-caught", "--nemesis", plant.nemesis]);
    command.args(["--workload", plant.workloads, "--seconds", &seconds.to_string()]);
    command.args(["--seed", &args.seed.to_string(), "--nodes", &args.nodes.to_string()]);
    command.args(["--log-level", &args.log_level, "--rate", &args.rate.to_string()]);
    command.args(["--log-mib", &args.log_mib.to_string()]);
    command.arg("--binary").arg(&args.binary).arg("--out").arg(&out);
    if !args.known.is_empty() {
        command.args(["--known", &args.known.join(",")]);
    }
    let status = command.status().context("start a run")?;
    let results = results(&out.join("results.json"));
    let is_seen = results.as_ref().is_ok_and(|results| is_seen(plant, results));
    let words = results.map_or_else(|error| format!("{error:#}"), |results| words(&results));
    let is_skipped = status.code() == Some(i32::from(Conclusion::Skipped.exit_code()));
    Ok(Catch { name: plant.name, is_caught: status.success() && is_seen, is_skipped, words })
}

fn results(path: &Path) -> anyhow::Result<Value> {
    let text = std::fs::read_to_string(path).context("read the results")?;
    serde_json::from_str(&text).context("read the results")
}

/// Whether somebody found an anomaly who can see this bug.
fn is_seen(plant: &Plant, results: &Value) -> bool {
    let findings = results["findings"].as_array().map(Vec::as_slice).unwrap_or_default();
    findings.iter().filter(|finding| finding["weight"] == "anomaly").any(|finding| {
        let source = finding["source"].as_str().unwrap_or_default();
        plant.judges.iter().any(|judges| judges.contains(&source))
    })
}

fn words(results: &Value) -> String {
    let verdict = results["verdict"].as_str().unwrap_or("no verdict");
    let by = results["detected_by"].as_str().unwrap_or("nobody");
    let after = results["seconds_to_detect"].as_f64();
    let after = after.map_or("-".to_owned(), |after| format!("{after:.1} s"));
    format!("{by}, {after} ({verdict})")
}

#[cfg(test)]
mod tests {
    use alluvium_world::Mode;
    use serde_json::json;

    use super::*;
    use crate::workloads::Workload;

    #[test]
    fn every_plant_has_workloads_and_faults_that_there_are() {
        for plant in &PLANTS {
            assert!(Workload::parse_list(plant.workloads).is_ok_and(|list| !list.is_empty()));
            let modes = match plant.nemesis {
                "none" => Vec::new(),
                list => Mode::parse_list(list).expect(plant.name),
            };
            assert_eq!(modes.is_empty(), plant.nemesis == "none", "{}", plant.name);
        }
    }

    #[test]
    fn a_bug_is_caught_by_those_who_see_it_alone() {
        let plant = PLANTS.iter().find(|plant| plant.name == "dedup-accepts-other-payload");
        let plant = plant.expect("it is planted");
        let by = |weight: &str, source: &str| {
            let finding = json!({ "weight": weight, "source": source });
            is_seen(plant, &json!({ "findings": [finding] }))
        };
        assert!(by("anomaly", "session numbers"));
        assert!(!by("anomaly", "final calls") && !by("doubt", "session numbers"));
        assert!(!is_seen(plant, &Value::Null));
    }
}
