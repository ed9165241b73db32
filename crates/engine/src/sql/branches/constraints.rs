//! Constraints in a merge, and tables whose key, types or nullability one side has changed.

use std::collections::BTreeSet;

use alluvium_state_machine::catalog::{self, DatasetDefinition, TableState};
use alluvium_state_machine::record::Properties;
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{
    ColumnChange, Constraint, FieldId, LogIndex, Object, Property, Reshape, Schema, Step,
};

use super::columns::field_of;
use super::diff::Report;
use super::plan::{Pair, Planner};
use super::settings::{Resolution, Settings, Versions, resolve};
use crate::error::Error;
use crate::log::targets::Target;

/// Returns whether a side has changed a table in a way that an `Evolve` cannot repeat.
pub(super) fn is_reshaped(base: &Schema, side: &Schema) -> bool {
    let is_relaxed = |field: &alluvium_types::Field| {
        field_of(side, field.id).is_some_and(|it| it.nullable != field.nullable)
    };
    !side.can_read(base) || base.fields.iter().any(is_relaxed)
}

/// Returns the constraints of a side under the merged names of their columns. One with a dropped
/// column is gone. Foreign keys are merged separately.
fn merged(properties: &Properties, own: &Schema, merged: &Schema) -> Vec<Constraint> {
    let name = |column: &String| Some(field_of(merged, own.field(column)?.id)?.name.clone());
    let renamed = |it: &Constraint| {
        Some(Constraint::new(
            it.name.clone(),
            it.columns.iter().map(name).collect::<Option<_>>()?,
            it.kind.clone(),
        ))
    };
    properties
        .constraints
        .iter()
        .filter(|it| it.foreign_key().is_none())
        .filter_map(renamed)
        .collect()
}

impl Planner<'_> {
    /// The rows of such a table cannot be compared, so it merges only if the branch has left it alone.
    pub(super) fn refuse_reshaped(
        &self,
        pair: &Pair<'_>,
        branch: &TableState,
        mut report: Report,
    ) -> Result<Option<Report>, Error> {
        let is_touched = self.start.index
            < catalog::counters(self.executor.cx.view(), branch.dataset)?.changed_at
            || pair.is_redefined(branch)
            || Settings::uncloned(branch).is_changed;
        report.summary.change = "altered";
        report.conflict("the key, a type or a NOT NULL was changed on one side", None);
        Ok(is_touched.then_some(report))
    }

    /// Merges the enforcement of the key, and adds the branch's changes of constraints to the
    /// settings.
    pub(super) fn merge_constraints(
        &mut self,
        versions: &Versions<'_>,
        settings: &mut Settings,
        report: &mut Report,
    ) -> Result<(), Error> {
        let Versions { base, branch, main, columns } = versions;
        self.merge_enforcement(versions, settings, report)?;
        check_dropped_columns(versions, settings, report);
        let old =
            base.map_or_else(Vec::new, |it| merged(&it.properties, &columns.base, &columns.merged));
        let ours = merged(&branch.properties, &columns.branch, &columns.merged);
        let theirs = merged(&main.properties, &columns.main, &columns.merged);
        check_renamed(&old, [&ours, &theirs], settings, report);
        // Of a column that both sides have added, one side's values would be overwritten.
        for column in
            BTreeSet::from_iter(ours.iter().chain(&theirs).filter_map(Constraint::generated_column))
        {
            let [ours, theirs] = [&ours, &theirs]
                .map(|all| all.iter().find(|it| it.generated_column() == Some(column)));
            let id = columns.merged.field(column).map(|it| it.id);
            let has_it = |side| id.is_some_and(|id| field_of(side, id).is_some());
            if ours != theirs
                && has_it(&columns.branch)
                && has_it(&columns.main)
                && !has_it(&columns.base)
            {
                settings.takes(
                    Resolution::Conflict,
                    report,
                    "generated columns differ",
                    Some(column),
                );
            }
        }
        let view = self.executor.cx.view();
        let (is_written, mut is_limited) =
            (catalog::is_written_since_base(view, &self.start, *base, main)?, false);
        for name in BTreeSet::from_iter(old.iter().chain(&ours).map(|it| &it.name)) {
            let [old, ours, theirs] =
                [&old, &ours, &theirs].map(|all| all.iter().find(|it| it.name == *name));
            if !settings.takes(
                resolve(Some(&old), &ours, &theirs),
                report,
                "constraints differ",
                Some(name),
            ) {
                continue;
            }
            if is_written && ours.is_some_and(Constraint::limits_rows) {
                let reason = "a constraint was added on the branch, and main has changed the table";
                settings.takes(Resolution::Conflict, report, reason, Some(name));
                continue;
            }
            is_limited |= ours.is_some_and(Constraint::limits_rows);
            settings.properties.extend(theirs.map(|_| Property::DropConstraint(name.clone())));
            settings.properties.extend(ours.cloned().map(Property::AddConstraint));
        }
        if is_limited {
            self.push(Step::Reshape(Reshape { dataset: main.dataset, change: None }), report)?;
        }
        Ok(())
    }

    /// Records on main which of its columns get values that a `USING` of the branch has computed.
    pub(super) fn merge_computed(
        &mut self,
        Versions { branch, main, columns, .. }: &Versions<'_>,
        report: &mut Report,
    ) -> Result<(), Error> {
        let mut computed = catalog::computed_columns(self.executor.cx.view(), branch.dataset)?;
        computed.retain(|it| self.start.index < it.at && it.at <= self.at);
        let computed = BTreeSet::from_iter(computed.iter().map(|it| it.column));
        let unrecorded = BTreeSet::from_iter(self.unrecorded_keys(branch)?);
        for &column in computed.union(&unrecorded) {
            if let Some(field) =
                field_of(&columns.base, column).and(field_of(&columns.merged, column))
            {
                let change = Some(match computed.contains(&column) {
                    true => ColumnChange::Computed(field.name.clone()),
                    false => ColumnChange::MaybeComputed(field.name.clone()),
                });
                self.push(Step::Reshape(Reshape { dataset: main.dataset, change }), report)?;
            }
        }
        Ok(())
    }

    /// Returns the key columns that the branch may have computed with a `USING` below format 15.
    fn unrecorded_keys(&self, branch: &TableState) -> Result<Vec<FieldId>, Error> {
        let view = self.executor.cx.view();
        let (until, mut found) = (catalog::recorded_since(view)?, Vec::new());
        // On a single node, this merge can be the entry that raises the format.
        let can_record = until < LogIndex::MAX || self.executor.cx.is_single_node();
        let has_conversions = IDENTITY_FORMAT <= catalog::format(view)?;
        if !can_record || !has_conversions || until <= self.start.index {
            return Ok(found);
        }
        let Some(record) = catalog::dataset(view, branch.dataset, LogIndex::MAX)? else {
            return Ok(found);
        };
        let history = catalog::SchemaHistory::of(view, &record)?;
        for pair in history.entries.windows(2) {
            let [old, new] = [&pair[0].schema, &pair[1].schema];
            let (at, version) = (pair[1].since, pair[1].version);
            if at <= self.start.index || until <= at {
                continue;
            }
            if at <= record.floor || catalog::may_be_rewrite(view, branch.dataset, version)? {
                let type_in = |schema: &Schema, id| Some(field_of(schema, id)?.data_type.clone());
                let keys = history.present().schema.key_ids().into_iter();
                found
                    .extend(keys.filter(|id| old == new || type_in(old, *id) != type_in(new, *id)));
            }
        }
        Ok(found)
    }

    fn merge_enforcement(
        &mut self,
        Versions { base, branch, main, .. }: &Versions<'_>,
        settings: &mut Settings,
        report: &mut Report,
    ) -> Result<(), Error> {
        let (old, ours) =
            (base.map(|it| &it.properties.is_key_enforced), branch.properties.is_key_enforced);
        let resolution = resolve(old, &ours, &main.properties.is_key_enforced);
        if settings.takes(resolution, report, "the enforcement of the key differs", None) {
            let change = Some(ColumnChange::Enforced(ours));
            self.push(Step::Reshape(Reshape { dataset: main.dataset, change }), report)?;
        }
        Ok(())
    }

    /// Returns the merged definition, and whether it limits the rows of main more than before. It
    /// then has a new schema version, so that no write of main escapes the check.
    pub(super) fn fence(
        &mut self,
        versions: &Versions<'_>,
        report: &mut Report,
    ) -> Result<(DatasetDefinition, bool), Error> {
        let (dataset, [_, main]) = (versions.main.dataset, versions.definitions());
        let read = |this: &Self| -> Result<_, Error> {
            let Target { record, schema } = this.target(dataset, this.at)?;
            let properties = catalog::properties(&this.merged(), &Object::Dataset(dataset))?;
            Ok(DatasetDefinition { schema_version: record.schema_version, schema, properties })
        };
        let merged = read(self)?;
        let is_limited = !merged.rules_beyond(&main).is_empty();
        if is_limited && merged.schema_version == main.schema_version {
            self.push(Step::Reshape(Reshape { dataset, change: None }), report)?;
            return Ok((read(self)?, true));
        }
        Ok((merged, is_limited))
    }
}

/// Reports a new constraint of one side that would go with a column that the other has dropped.
fn check_dropped_columns(
    Versions { base, branch, main, columns }: &Versions<'_>,
    settings: &mut Settings,
    report: &mut Report,
) {
    let old = base.map_or_else(Vec::new, |it| merged(&it.properties, &columns.base, &columns.base));
    for (side, schema) in [(branch, &columns.branch), (main, &columns.main)] {
        let kept = merged(&side.properties, schema, &columns.merged);
        let in_base = merged(&side.properties, schema, &columns.base);
        let own = side.properties.constraints.iter().filter(|it| it.foreign_key().is_none());
        for Constraint { name, .. } in own {
            let is_old = in_base.iter().any(|it| it.name == *name && old.contains(it));
            if !is_old && kept.iter().all(|it| it.name != *name) {
                let reason =
                    "a column was dropped on one side, and the other's new constraint uses it";
                settings.takes(Resolution::Conflict, report, reason, Some(name));
            }
        }
    }
}

/// Reports a constraint that one side has dropped and the other has renamed. By their names, both
/// seem to have dropped it.
fn check_renamed(
    old: &[Constraint],
    sides: [&[Constraint]; 2],
    settings: &mut Settings,
    report: &mut Report,
) {
    for gone in old.iter().filter(|it| sides.iter().all(|side| !side.contains(it))) {
        let is_renamed = |it: &Constraint| {
            it.columns == gone.columns && it.kind == gone.kind && !old.contains(it)
        };
        let [ours, theirs] = sides.map(|side| side.iter().any(is_renamed));
        if ours != theirs {
            let reason = "a constraint was dropped on one side and renamed on the other";
            settings.takes(Resolution::Conflict, report, reason, Some(&gone.name));
        }
    }
}
