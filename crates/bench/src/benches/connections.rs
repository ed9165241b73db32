//! What connections cost on which nothing is asked.

use super::READS;
use crate::contest::{Case, Contender, Harness};
use crate::report::Section;
use crate::results::Better;
use crate::sample::Params;

pub(super) fn run(harness: &Harness) -> Section {
    let idle = harness.plan.idle_connections;
    let params =
        |connections: u64| Params::new("connections-served").with("connections", connections);
    let case = Case {
        name: format!("{idle} connections"),
        better: Better::Lower,
        contenders: vec![
            Contender::own("Alluvium", READS, params(idle)),
            Contender::own("Alluvium, no connections", READS, params(0)).goal(0.67),
        ],
    };
    Section {
        title: "connections: memory of idle PostgreSQL connections",
        note: "Resident memory of a new server after one query, with the connections open. The \
               goal is at most 1.5 times the memory without them. The clients run in a separate \
               process."
            .to_owned(),
        figure: "MiB resident",
        extras: &[("each", "KiB per connection")],
        details: &[],
        cases: vec![harness.contest(case)],
    }
}
