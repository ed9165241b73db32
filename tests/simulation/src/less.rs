//! What is left out of a seed's run, to minimize a failure.
//!
//! It round-trips through the arguments of the command.

use std::collections::BTreeSet;
use std::fmt;

use crate::plan::{Mischief, Network, Plan};

/// What is left out.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Less {
    /// Faults, by their numbers in the run.
    pub skipped: BTreeSet<u64>,
    /// Clients above this many.
    pub clients: Option<u64>,
    /// Faults of the network on its own.
    pub calm_network: bool,
    /// Clocks that run wrong.
    pub right_clocks: bool,
    /// The kinds of faults that came later.
    pub first_faults: bool,
    /// Moves of datasets, and leaders that are taken for gone.
    pub at_rest: bool,
}

impl Less {
    /// Takes what is left out from a plan.
    #[must_use]
    pub fn of(&self, mut plan: Plan) -> Plan {
        plan.skipped.clone_from(&self.skipped);
        plan.clients = self.clients.map_or(plan.clients, |most| plan.clients.min(most.max(1)));
        if self.calm_network {
            plan.network = Network::CALM;
        }
        if self.right_clocks {
            plan.skew = 0;
        }
        if self.at_rest {
            plan.is_restless = false;
            plan.mischief.retain(|kind| *kind != Mischief::Alarm);
        }
        if self.first_faults {
            plan.mischief.truncate(plan.first_kinds);
            plan.is_worn = false;
            plan.is_restless = false;
            plan.second_rots = 0;
        }
        plan
    }

    /// Looks for as much as can be left out while a run still fails, in a number of tries.
    #[must_use]
    pub fn most(faults: u64, mut tries: u64, fails: impl Fn(&Self) -> bool) -> Self {
        let mut least = Self::default();
        let mut attempt = |less: Self, least: &mut Self| {
            let is_less = tries > 0 && less != *least && fails(&less);
            tries = tries.saturating_sub(1);
            if is_less {
                *least = less;
            }
        };
        attempt(Self { calm_network: true, ..least.clone() }, &mut least);
        attempt(Self { right_clocks: true, ..least.clone() }, &mut least);
        attempt(Self { first_faults: true, ..least.clone() }, &mut least);
        attempt(Self { at_rest: true, ..least.clone() }, &mut least);
        attempt(Self { clients: Some(1), ..least.clone() }, &mut least);
        let mut length = faults;
        while length > 0 {
            for first in (1..=faults).step_by(usize::try_from(length).unwrap_or(usize::MAX)) {
                let mut skipped = least.skipped.clone();
                skipped.extend(first..(first + length).min(faults + 1));
                attempt(Self { skipped, ..least.clone() }, &mut least);
            }
            length /= 2;
        }
        least
    }
}

impl fmt::Display for Less {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.skipped.is_empty() {
            let skipped: Vec<String> = self.skipped.iter().map(ToString::to_string).collect();
            write!(f, " --skip {}", skipped.join(","))?;
        }
        if let Some(clients) = self.clients {
            write!(f, " --clients {clients}")?;
        }
        if self.calm_network {
            f.write_str(" --calm-network")?;
        }
        if self.right_clocks {
            f.write_str(" --right-clocks")?;
        }
        if self.first_faults {
            f.write_str(" --first-faults")?;
        }
        if self.at_rest {
            f.write_str(" --at-rest")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Less;

    #[test]
    fn what_a_failure_needs_is_found_and_nothing_else_stays() {
        let needs = |less: &Less| !less.skipped.contains(&3) && !less.skipped.contains(&17);
        let least = Less::most(20, 200, |less| needs(less) && !less.right_clocks);
        let kept: Vec<u64> = (1..=20).filter(|fault| !least.skipped.contains(fault)).collect();
        assert_eq!(kept, [3, 17]);
        assert!(least.calm_network && !least.right_clocks);
        assert_eq!(least.clients, Some(1));
    }
}
