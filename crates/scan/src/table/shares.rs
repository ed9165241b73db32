//! The division of a scan among the nodes of a distributed query.
//!
//! Files are cut into byte ranges of about a row group, which rendezvous hashing with bounded loads
//! assigns. A node thus gets mostly the same ranges in every query, and has them in its disk cache.
//! Invariant: every node computes the same division, and the ranges of a file cover it exactly.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfig};
use datafusion::datasource::source::DataSourceExec;
use datafusion::error::Result as PlanResult;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use alluvium_state_machine::record::DeltaRecord;
use alluvium_types::{LogIndex, Recipe};

use super::log_rows::{LogScanExec, split};
use super::search_exec::Plan;
use crate::exchange::Nodes;

/// A node may exceed the mean load by this fraction, as a divisor.
const SLACK: u64 = 50;

/// In the configuration of a session: every table scan has all partitions, so that no operator above
/// it assumes that one partition has all rows.
#[derive(Debug)]
pub struct Divisible;

fn files_of(plan: &Plan) -> Option<&FileScanConfig> {
    plan.downcast_ref::<DataSourceExec>()?.data_source().downcast_ref()
}

fn deltas_of(scan: &LogScanExec) -> impl Iterator<Item = &(LogIndex, DeltaRecord)> {
    scan.parts.iter().flat_map(|part| part.iter())
}

/// Returns each file once, by its key, although the plan may have cut it into ranges.
fn whole_files(scan: &FileScanConfig) -> BTreeMap<&str, &PartitionedFile> {
    scan.file_groups.iter().flat_map(FileGroup::iter).map(|it| (it.path().as_ref(), it)).collect()
}

fn rows_in(file: &PartitionedFile) -> u64 {
    file.statistics
        .as_ref()
        .and_then(|it| it.num_rows.get_value())
        .map_or(1, |it| (*it as u64).max(1))
}

pub fn is_scan(plan: &Plan) -> bool {
    files_of(plan).is_some() || plan.is::<LogScanExec>()
}

/// Returns the rows that an operator reads, if it is a table scan.
pub fn rows_of(plan: &Plan) -> Option<u64> {
    match files_of(plan) {
        Some(scan) => Some(whole_files(scan).into_values().map(rows_in).sum()),
        None => Some(deltas_of(plan.downcast_ref()?).map(|it| it.1.rows).sum()),
    }
}

/// Returns the name of each file or delta that an operator reads.
pub fn sources_of(plan: &Plan) -> Vec<String> {
    let files = files_of(plan)
        .into_iter()
        .flat_map(|scan| whole_files(scan).into_keys().map(str::to_owned));
    let deltas = plan.downcast_ref().into_iter().flat_map(deltas_of).map(|it| it.0.to_string());
    files.chain(deltas).collect()
}

/// Adds empty partitions to a scan.
pub(super) fn padded(plan: Plan, partitions: usize) -> PlanResult<Plan> {
    match (files_of(&plan), plan.downcast_ref::<LogScanExec>()) {
        (Some(scan), _) => Ok(with_groups(scan, scan.file_groups.clone(), partitions)),
        (_, Some(scan)) => with_deltas(scan, deltas_of(scan).cloned().collect(), partitions),
        (None, None) => Ok(plan),
    }
}

fn with_groups(scan: &FileScanConfig, groups: Vec<FileGroup>, partitions: usize) -> Plan {
    let mut scan = scan.clone();
    scan.file_groups = groups;
    scan.file_groups.resize(partitions.max(scan.file_groups.len()), FileGroup::default());
    DataSourceExec::from_data_source(scan)
}

fn with_deltas(
    scan: &LogScanExec,
    deltas: Vec<(LogIndex, DeltaRecord)>,
    partitions: usize,
) -> PlanResult<Plan> {
    let mut parts = split(deltas, partitions);
    parts.resize(partitions.max(parts.len()), Arc::default());
    Ok(Arc::new(scan.with_parts(parts)?))
}

/// Returns this node's share of an operator, if that is a table scan.
pub fn share_of(plan: &Plan, nodes: &Nodes, partitions: usize) -> PlanResult<Option<Plan>> {
    if let Some(scan) = plan.downcast_ref::<LogScanExec>() {
        let units = deltas_of(scan).map(|it| Unit { item: it, hash: it.0.0, rows: it.1.rows });
        let own = own_units(units.collect(), nodes).into_iter().map(|it| it.item.clone());
        return with_deltas(scan, own.collect(), partitions).map(Some);
    }
    let Some(scan) = files_of(plan) else { return Ok(None) };
    let own = own_units(whole_files(scan).into_values().flat_map(ranges).collect(), nodes);
    let per_group = own.len().div_ceil(partitions).max(1);
    let group = |units: &[Unit<Range<'_>>]| {
        let is_adjacent = |a: &Unit<Range<'_>>, b: &Unit<Range<'_>>| {
            std::ptr::eq(a.item.0, b.item.0) && a.item.2 == b.item.1
        };
        let merged =
            units.chunk_by(is_adjacent).map(|run| (run[0].item, run[run.len() - 1].item.2));
        FileGroup::new(
            merged.map(|((file, start, _), end)| file.clone().with_range(start, end)).collect(),
        )
    };
    Ok(Some(with_groups(scan, own.chunks(per_group).map(group).collect(), partitions)))
}

struct Unit<T> {
    item: T,
    hash: u64,
    rows: u64,
}

type Range<'a> = (&'a PartitionedFile, i64, i64);

/// A row group belongs to the range in which it starts, so the cuts are between the likely starts.
fn ranges(file: &PartitionedFile) -> impl Iterator<Item = Unit<Range<'_>>> {
    let (rows, step) = (rows_in(file), u64::from(Recipe::standard().row_group_rows));
    let (count, bytes) = (rows.div_ceil(step), file.object_meta.size);
    let cut = move |nth: u64| {
        let row = if nth == count { rows } else { (nth * step).saturating_sub(step / 2) };
        i64::try_from(u128::from(bytes) * u128::from(row) / u128::from(rows))
            .expect("a file has at most 2 GiB")
    };
    (0..count).map(move |nth| Unit {
        item: (file, cut(nth), cut(nth + 1)),
        hash: xxh3_64_with_seed(file.path().as_ref().as_bytes(), nth),
        rows: step.min(rows - nth * step),
    })
}

/// Returns the units of this node, in their order. The result does not depend on the coordinator.
fn own_units<T>(units: Vec<Unit<T>>, nodes: &Nodes) -> Vec<Unit<T>> {
    let mean = units.iter().map(|it| it.rows).sum::<u64>().div_ceil(nodes.ids.len() as u64);
    let mut loads = BTreeMap::from_iter(nodes.ids.iter().map(|node| (*node, 0)));
    let mut units = Vec::from_iter(units.into_iter().enumerate());
    units.sort_by_key(|(_, unit)| Reverse(unit.rows));
    units.retain(|(_, unit)| {
        let rank = |(node, load): &(&u64, &mut u64)| {
            let excess = (**load + unit.rows).saturating_sub(mean + mean / SLACK);
            (excess, xxh3_64_with_seed(&node.to_le_bytes(), unit.hash))
        };
        let (node, load) = loads.iter_mut().min_by_key(rank).expect("a query has a node");
        *load += unit.rows;
        *node == nodes.ids[nodes.own]
    });
    units.sort_by_key(|(position, _)| *position);
    units.into_iter().map(|(_, unit)| unit).collect()
}
