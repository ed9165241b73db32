//! A measuring process: runs the work of one contender, and prints one line of results.
//!
//! Preparation is never timed.

mod clients;
mod event_store;
mod log_alluvium;
mod log_bare;
mod node;
mod node_append;
mod node_compact;
mod node_history;
mod node_idle;
mod node_planning;
mod node_rescue;
mod node_restart;
mod node_scan;
mod node_sql;
mod served;
mod tpch;

use anyhow::{Result, bail};

use crate::sample::{Params, Sample};
use crate::{cluster, ui};

/// Does the work and prints the answer.
pub(crate) fn answer(params: &Params) -> Result<()> {
    ui::say(&measure(params)?.line()?);
    Ok(())
}

fn measure(params: &Params) -> Result<Sample> {
    match params.work.as_str() {
        "wal-alluvium" => log_alluvium::append(params),
        "wal-bare-loop" => log_bare::append_alone(params),
        "wal-bare-group" => log_bare::append_together(params),
        "reopen-fill-alluvium" => log_alluvium::fill(params),
        "reopen-open-alluvium" => log_alluvium::open(params),
        "reopen-fill-raw" => log_bare::fill(params),
        "reopen-open-raw" => log_bare::open(params),
        "append-alluvium" => node_append::append(params),
        "append-ipc" => node_append::append_ipc(params),
        "sql-fill" => node_sql::fill(params),
        "sql-query" => node_sql::query(params),
        "compact-fill" => node_compact::fill(params),
        "compact-alluvium" => node_compact::compact(params),
        "restart-fill" => node_restart::fill(params),
        "restart-node" => node_restart::open_node(params),
        "restart-log" => node_restart::open_log(params),
        "tpch-fill" => tpch::fill(params),
        "tpch-answers" => tpch::write_answers(params),
        "tpch-ask" => tpch::ask(params),
        "points-served" | "scan-served" | "catch-up-served" => served::ask(params),
        "points-served-clients" => clients::points(params),
        "scan-served-clients" => clients::scan(params),
        "points-embedded" => node_scan::points(params),
        "scan-embedded" => node_scan::scan_megabytes(params),
        "scan-bare-tcp" => node_scan::bare_tcp(params),
        "scan" => node_scan::scan(params),
        "execute" => node_scan::execute(params),
        "planning-fill" => node_planning::fill(params),
        "planning-ask" => node_planning::ask(params),
        "clone-fill" => node_history::fill(params),
        "clone-alluvium" => node_history::clone(params),
        "clone-links" => node_history::link(params),
        "feed-lag" => node_history::follow(params, true),
        "feed-writes" => node_history::follow(params, false),
        "rescue-fill" => node_rescue::fill(params),
        "rescue-scan" => node_rescue::scan(params),
        "connections-served" => node_idle::serve(params),
        "connections-served-clients" => node_idle::connect(params),
        "commits" => cluster::measure_commits(params),
        "subscribers-served" => event_store::serve_subscribers(params),
        "subscribers-served-clients" => event_store::subscribe(params),
        "catch-up-fill" => event_store::fill_backlog(params),
        "catch-up-served-clients" => event_store::catch_up(params),
        "streams-load" => event_store::load_streams(params),
        "streams-reopen" => event_store::reopen_streams(params),
        unknown => bail!("unknown workload `{unknown}`"),
    }
}
