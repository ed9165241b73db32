//! The plan of an erasure: the command that begins it, and the rows that it would remove.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_materialize::row_indexes;
use alluvium_rows::KeyEncoder;
use alluvium_state_machine::catalog::{self, ErasedKeys, ErasureScope};
use alluvium_types::limits::ERASURE_KEYS_MAX;
use alluvium_types::{Command, ErasureChange, ErasureTarget, LogIndex};
use arrow::array::RecordBatch;

use super::Eraser;
use super::obstacles::Search;
use super::request::Request;
use super::scope::{self, Covered, UsedKey, refusal};
use super::stored_rows::{Source, may_have};
use crate::authentication::secrets::random_bytes;
use crate::error::Error;
use crate::log::targets::Target;
use crate::tables::types::TombstoneKeys;

/// The bytes of the values of other keys in one erasure. They must fit the header of an entry, and
/// so must their hashes.
const DERIVED_BYTES_MAX: usize = 160 * 1024;
const HASH_BYTES: usize = 16;
/// The most that the length of a value takes.
const LENGTH_BYTES: usize = 8;

/// A table that an erasure would cover.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ErasedTable {
    /// Its present name.
    pub table: String,
    /// Its branch, unless that is `main`.
    pub branch: Option<String>,
    /// Whether it is dropped, and not yet purged.
    pub is_dropped: bool,
    /// The rows that it would lose now.
    pub rows: u64,
    /// The versions of rows that its whole history would lose, including those.
    pub versions: u64,
}

/// An erasure that has not begun.
pub(super) struct Plan {
    pub(super) command: Command,
    pub(super) request: Request,
    pub(super) tables: Vec<Covered>,
    pub(super) erased: ErasedKeys,
    pub(super) seen: LogIndex,
}

/// What the scan for a plan has found.
struct Findings {
    /// The index that it has read at.
    seen: LogIndex,
    targets: Vec<ErasureTarget>,
    /// What the targets may not reach.
    unreached: Vec<String>,
}

impl Eraser {
    /// Finds the tables and rows of an erasure, or refuses it. It changes none of them.
    pub(super) async fn plan(&self, name: &str, keys: &TombstoneKeys) -> Result<Plan, Error> {
        let seen = self.proposer.linearizable().await?;
        let _lease = self.inventory.leases.take(seen);
        let named = self.proposer.target(name).await?;
        named.check_is_table()?;
        let request = Request::new(&named.schema, keys)?;
        let families = scope::families(self.cx.view(), &named.record, &named.schema)?;
        for table in families.iter().flatten() {
            // Lost rows could never be sealed, and so never be rewritten.
            self.proposer.check_none_lost(table.record.dataset)?;
        }
        if !families.iter().flatten().all(|table| has_one_key(table, &request)) {
            self.inventory.await_all_files(self.cx.applied(), false).await?;
        }
        let (mut targets, mut unreached) = (Vec::new(), Vec::new());
        for family in &families {
            let (found, place) = Box::pin(self.plan_family(family, &request, &named)).await?;
            targets.extend(found);
            unreached.extend(place);
        }
        let derived = targets.iter().flat_map(|target| target.keys.iter().flatten());
        let bytes: usize = derived.map(|key| key.len().max(HASH_BYTES) + LENGTH_BYTES).sum();
        if DERIVED_BYTES_MAX < bytes {
            return Err(refusal(&format!(
                "the values that the rows have under other primary keys take {bytes} bytes, and \
                 the limit is {DERIVED_BYTES_MAX}; erase fewer keys at a time"
            )));
        }
        let erased = ErasedKeys::new(Some(targets.clone()), &request.keys);
        let tables = Vec::from_iter(families.into_iter().flatten());
        for table in &tables {
            Box::pin(self.check_key_values(table, &request)).await?;
            // No tombstone could hide the rows from the writes that copy them.
            let is_keyless = table.history.present().schema.key_columns.is_empty();
            if is_keyless
                && !table.record.dropped
                && 0 < self.count(table, &erased, seen).await?.rows
            {
                return Err(table.refusal(
                    "it has no primary key; delete the rows there first, or give it a key",
                ));
            }
        }
        let change = self
            .first_step(&named, &tables, &request, Findings { seen, targets, unreached })
            .await?;
        let command = Command::Erasure(change);
        self.proposer.check_format(&command).await?;
        Ok(Plan { command, request, tables, erased, seen })
    }

    /// Returns the targets of a family and what they may not reach, unless one of their values may
    /// be another row's.
    async fn plan_family(
        &self,
        family: &[Covered],
        request: &Request,
        named: &Target,
    ) -> Result<(Vec<ErasureTarget>, Option<String>), Error> {
        Box::pin(self.check_casts(family, request)).await?;
        let targets = Box::pin(self.targets(family, request)).await?;
        let keys = UsedKey::all(&targets);
        let search = Search { family, keys: &keys, request, named: named.record.dataset };
        let computed = Box::pin(self.check_computed(&search)).await?;
        let unrecorded = self.unless_assumed(Box::pin(self.check_unrecorded(&search))).await?;
        Box::pin(self.check_filled(family, request)).await?;
        Ok((targets, computed.or(unrecorded)))
    }

    /// Returns the command that begins an erasure. During an upgrade an older one will do if it has
    /// the same result; its receipt derives `unreached`. Otherwise the newest is refused, with the
    /// members that cannot read it.
    async fn first_step(
        &self,
        named: &Target,
        tables: &[Covered],
        request: &Request,
        Findings { seen, targets, unreached }: Findings,
    ) -> Result<ErasureChange, Error> {
        let (dataset, salt) = (named.record.dataset, random_bytes());
        let newest = ErasureChange::BeginWithTargets { dataset, salt, seen, targets, unreached };
        if self.proposer.can_record_dependencies().await? || ERASURE_KEYS_MAX < request.keys.len() {
            return Ok(newest);
        }
        for table in tables {
            if !has_one_key(table, request) || self.has_former_tombstones(table)? {
                return Ok(newest);
            }
        }
        let roots = Vec::from_iter(BTreeSet::from_iter(tables.iter().map(|it| it.history.root)));
        let is_readable = self.proposer.can_erase_across_renames().await?;
        let view = self.cx.view();
        let has_roots =
            |scope| catalog::erasure_roots(view, &named.record, scope).map(|found| found == roots);
        let across_renames = ErasureChange::BeginAcrossRenames { dataset, salt };
        Ok(match (has_roots(ErasureScope::AcrossRenames)?, has_roots(ErasureScope::PresentName)?) {
            (true, _) if is_readable => across_renames,
            (_, true) => ErasureChange::Begin { dataset, salt },
            (true, false) => across_renames,
            (false, false) => newest,
        })
    }

    fn has_former_tombstones(&self, table: &Covered) -> Result<bool, Error> {
        let Some(at) = table.history.rekeyed_at() else { return Ok(false) };
        let (dataset, upto) = (table.record.dataset, LogIndex(at.0.saturating_sub(1)));
        Ok(!catalog::tombstone_page(self.cx.view(), dataset, LogIndex(0), upto)?.is_empty())
    }

    /// Counts the rows that a table would lose. Its sources were listed after `seen`, so that no
    /// compaction has removed a tombstone that they need.
    pub(super) async fn count(
        &self,
        table: &Covered,
        erased: &ErasedKeys,
        seen: LogIndex,
    ) -> Result<ErasedTable, Error> {
        let (dataset, history) = (table.record.dataset, &table.history);
        let mut deleted_at = BTreeMap::new();
        if let Some(present) = erased.select(history, &history.present().schema) {
            for (index, block) in catalog::tombstones(self.cx.view(), dataset, seen)? {
                let keys = block.iter().filter(|key| present.matches(key));
                deleted_at.extend(keys.map(|key| (key.to_vec(), index)));
            }
        }
        // By index and key. A compaction copies rows, so the highest count in one source is theirs.
        let (mut versions, mut rows) = (BTreeMap::new(), BTreeMap::new());
        for (source, schema) in table.rows() {
            let Some(selector) = erased.select(history, schema) else { continue };
            let (is_live, folded_to) = match source {
                Source::File(file) if !may_have(file, &selector) => continue,
                Source::File(file) => (file.is_live(), file.folded_to),
                Source::Delta { index, is_live, .. } => (*is_live, *index),
            };
            let encoder = KeyEncoder::new(&selector.schema)?;
            let mut found = BTreeMap::<(LogIndex, Vec<u8>), u64>::new();
            let mut add = |batch: &RecordBatch| {
                let indexes = row_indexes(batch)?;
                encoder.encode_present_rows(batch, |row, key| {
                    if selector.matches(key) {
                        *found.entry((LogIndex(indexes[row]), key.to_vec())).or_default() += 1;
                    }
                })
            };
            self.read(table, source, schema, &selector.schema.key_columns, &mut add).await?;
            for (row, count) in found {
                let is_deleted =
                    deleted_at.get(&row.1).is_some_and(|at| row.0.max(folded_to) < *at);
                let visible = (is_live && !is_deleted).then_some(&mut rows);
                for counts in visible.into_iter().chain([&mut versions]) {
                    let most = counts.entry(row.clone()).or_insert(count);
                    *most = count.max(*most);
                }
            }
        }
        Ok(ErasedTable {
            table: table.record.name.to_string(),
            branch: table.branch.clone(),
            is_dropped: table.record.dropped,
            rows: rows.values().sum(),
            versions: versions.values().sum(),
        })
    }
}

/// Returns whether a table has the requested key now, and all its stored rows have it.
fn has_one_key(table: &Covered, request: &Request) -> bool {
    let schemas = table.rows().into_iter().map(|(_, schema)| schema);
    schemas.chain([&table.history.present().schema]).all(|schema| {
        table.with_requested(schema).is_some_and(|it| it == *schema && request.fits(schema))
    })
}
