//! The command line, which is the only input of a run.
//!
//! The same arguments give the same random choices.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use alluvium_world::Mode;
use clap::Parser;

use crate::workloads::Workload;

/// Runs clients against a real cluster, breaks it, and judges what the clients saw.
///
/// Ends with 0 for PASS, 1 for INVALID (an anomaly, with evidence), 2 for UNKNOWN (the harness failed, or a judge
/// cannot tell), 3 for SKIPPED (something selected cannot be done on this machine).
#[derive(Debug, Clone, Parser)]
#[command(name = "alluvium-jepsen", disable_version_flag = true)]
pub(crate) struct Args {
    /// Faults: `all`, `none`, `half-broken`, or names of families and modes with commas between, such as `kill,pause/leader`.
    #[arg(long, default_value = "all", value_parser = modes)]
    pub(crate) nemesis: Modes,
    /// Workloads: `all`, or names with commas between, such as `w3,w5`. `w10` is `w1,w2`.
    #[arg(long, default_value = "all", value_parser = workloads)]
    pub(crate) workload: Workloads,
    /// How long faults are done. A first round of all selected modes is never cut short.
    #[arg(long, default_value_t = 3, conflicts_with = "seconds")]
    pub(crate) minutes: u64,
    /// The same in seconds.
    #[arg(long)]
    pub(crate) seconds: Option<u64>,
    /// Decides every choice of clients, schedule and world.
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// How many nodes the cluster has.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=7))]
    pub(crate) nodes: u8,
    /// How many clients there are.
    #[arg(long, default_value_t = 18)]
    pub(crate) clients: usize,
    /// Operations a second of all clients together, at most.
    #[arg(long, default_value_t = 400)]
    pub(crate) rate: u64,
    /// Do not check progress and readiness, whose deadlines need spare CPU time.
    #[arg(long)]
    pub(crate) safety_only: bool,
    /// How much log a node keeps, in MiB, beyond what it needs. The less it is, the more often a node that was away
    /// is given a snapshot.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(2..=1024))]
    pub(crate) log_mib: u64,
    /// The product's program.
    #[arg(long, default_value = "alluvium")]
    pub(crate) binary: PathBuf,
    /// The program of an earlier version, for `upgrade/roll` and `upgrade/rollback`.
    #[arg(long)]
    pub(crate) previous: Option<PathBuf>,
    /// What `all` does not mean here, and why.
    #[arg(skip)]
    pub(crate) left_out: BTreeMap<Mode, &'static str>,
    /// Where results go.
    #[arg(long, default_value = "target/jepsen")]
    pub(crate) out: PathBuf,
    /// Lets the nodes have a planted bug: the program must be built with them.
    #[arg(long)]
    pub(crate) plant: Option<String>,
    /// End with 0 only if the run is INVALID.
    #[arg(long)]
    pub(crate) expect_caught: bool,
    /// Plants each bug in turn, and ends with 0 only if all are caught.
    #[arg(long)]
    pub(crate) self_proof: bool,
    /// With `--self-proof`: only these bugs, with commas between.
    #[arg(long, value_delimiter = ',')]
    pub(crate) plants: Vec<String>,
    /// Findings of these sources are shown, and do not count: known bugs that are being mended.
    #[arg(long, value_delimiter = ',')]
    pub(crate) known: Vec<String>,
    /// Work on a fresh cluster that runs already, at these URLs, without any world: no faults, and no verdict on more
    /// than the histories.
    #[arg(long, value_delimiter = ',')]
    pub(crate) connect: Vec<String>,
    /// The `--log-level` of the nodes. Every warning and error is looked at, also those of openraft.
    #[arg(long, default_value = "info,openraft=warn")]
    pub(crate) log_level: String,
}

/// A list of faults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Modes {
    pub(crate) list: Vec<Mode>,
    /// Those that were named themselves, and not with `all` or their family.
    named: Vec<Mode>,
}

/// A list of workloads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Workloads(pub(crate) Vec<Workload>);

fn modes(list: &str) -> Result<Modes, String> {
    let named = list.split(',').filter_map(|name| name.trim().parse().ok()).collect();
    let list = match list {
        "none" => Vec::new(),
        list => Mode::parse_list(list).map_err(|error| error.to_string())?,
    };
    Ok(Modes { list, named })
}

fn workloads(list: &str) -> Result<Workloads, String> {
    let found = Workload::parse_list(list)?;
    match found.is_empty() {
        true => Err("no workload is selected".to_owned()),
        false => Ok(Workloads(found)),
    }
}

impl Args {
    /// Leaves out of `all` and of families what these arguments do not allow. Who names such a fault itself is told that it is
    /// skipped, and the run is no pass.
    pub(crate) fn leave_out(&mut self) {
        let mut left_out = BTreeMap::new();
        if self.nodes < 5 {
            let modes = Mode::ALL.iter().filter(|mode| mode.needs_five_nodes());
            left_out.extend(modes.map(|mode| (*mode, "it needs five nodes (--nodes)")));
        }
        if self.previous.is_none() {
            let why = "no program of an earlier version was given (--previous)";
            let modes = Mode::ALL.iter().filter(|mode| mode.needs_previous());
            left_out.extend(modes.map(|mode| (*mode, why)));
        }
        let Modes { list, named } = &mut self.nemesis;
        left_out.retain(|mode, _| list.contains(mode) && !named.contains(mode));
        list.retain(|mode| !left_out.contains_key(mode));
        self.left_out = left_out;
    }

    /// How long faults are done.
    pub(crate) fn time(&self) -> Duration {
        Duration::from_secs(self.seconds.unwrap_or(self.minutes * 60))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_read_as_lists_and_times() {
        let args = ["x", "--nemesis", "kill/leader,pause", "--workload", "w5", "--seconds", "9"];
        let args = Args::try_parse_from(args).expect("they are right");
        assert_eq!(args.nemesis.list, [Mode::KillLeader, Mode::PauseLeader, Mode::PauseFollower]);
        assert_eq!(args.workload.0, [Workload::W5]);
        assert_eq!(args.time(), Duration::from_secs(9));
        let all = Args::try_parse_from(["x"]).expect("nothing is needed");
        assert_eq!(all.nemesis.list, Mode::ALL);
        assert_eq!(all.time(), Duration::from_secs(180));
        for wrong in [["x", "--nemesis", "storm"], ["x", "--workload", "w12"]] {
            assert_eq!(Args::try_parse_from(wrong).map(drop).ok(), None, "{wrong:?}");
        }
    }

    #[test]
    fn all_is_what_the_arguments_allow_and_what_is_named_stays() {
        let left_out = |args: &[&str]| {
            let mut args = Args::try_parse_from(args).expect("they are right");
            args.leave_out();
            let is_left_out = |mode: &&Mode| !args.nemesis.list.contains(mode);
            let gone: Vec<Mode> = Mode::ALL.iter().filter(is_left_out).copied().collect();
            assert!(args.left_out.keys().all(|mode| gone.contains(mode)));
            (gone.len(), args.left_out.len())
        };
        assert_eq!(left_out(&["x"]), (4, 4));
        assert_eq!(left_out(&["x", "--nodes", "5", "--previous", "old"]), (0, 0));
        let family = left_out(&["x", "--nemesis", "upgrade"]);
        assert_eq!(family, (Mode::ALL.len() - 1, 2), "a restart needs no other program");
        let named = left_out(&["x", "--nemesis", "upgrade/roll,partition/ring"]);
        assert_eq!(named, (Mode::ALL.len() - 2, 0));
    }
}
