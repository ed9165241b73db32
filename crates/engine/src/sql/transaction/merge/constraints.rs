//! Constraints in a merge, and tables whose key, types or nullability one side has changed.

use std::collections::BTreeSet;

use alluvium_state_machine::catalog::{self, TableState};
use alluvium_state_machine::record::Properties;
use alluvium_types::{Constraint, Property, Reshape, Schema, Step};

use super::columns::field_of;
use super::diff::Report;
use super::plan::{Pair, Planner};
use super::settings::{Resolution, Settings, Versions, resolve};
use crate::error::Error;

/// Returns whether a side has changed a table in a way that an `Evolve` cannot repeat.
pub(super) fn is_reshaped(base: &Schema, side: &Schema) -> bool {
    let is_relaxed = |field: &alluvium_types::Field| {
        field_of(side, field.id).is_some_and(|it| it.nullable != field.nullable)
    };
    !side.can_read(base) || base.fields.iter().any(is_relaxed)
}

/// Returns the constraints of a side under the merged names of their columns. One with a dropped
/// column is gone.
fn merged(properties: &Properties, own: &Schema, merged: &Schema) -> Vec<Constraint> {
    let name = |column: &String| Some(field_of(merged, own.field(column)?.id)?.name.clone());
    let renamed = |it: &Constraint| {
        Some(Constraint::new(
            it.name.clone(),
            it.columns.iter().map(name).collect::<Option<_>>()?,
            it.kind.clone(),
        ))
    };
    properties.constraints.iter().filter_map(renamed).collect()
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

    /// Adds the branch's changes of constraints to the settings. Returns whether it adds one that
    /// limits rows: main must then have no rows that the branch has not checked.
    pub(super) fn merge_constraints(
        &mut self,
        Versions { base, branch, main, columns }: &Versions<'_>,
        settings: &mut Settings,
        report: &mut Report,
    ) -> Result<bool, Error> {
        let old =
            base.map_or_else(Vec::new, |it| merged(&it.properties, &columns.base, &columns.merged));
        let ours = merged(&branch.properties, &columns.branch, &columns.merged);
        let theirs = merged(&main.properties, &columns.main, &columns.merged);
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
                    ("generated columns differ", Some(column)),
                );
            }
        }
        let view = self.executor.cx.view();
        let (is_written, mut is_limited) =
            (self.start.index < catalog::counters(view, main.dataset)?.changed_at, false);
        for name in BTreeSet::from_iter(old.iter().chain(&ours).map(|it| &it.name)) {
            let [old, ours, theirs] =
                [&old, &ours, &theirs].map(|all| all.iter().find(|it| it.name == *name));
            if !settings.takes(
                resolve(Some(&old), &ours, &theirs),
                report,
                ("constraints differ", Some(name)),
            ) {
                continue;
            }
            if is_written && ours.is_some_and(Constraint::limits_rows) {
                let reason = "a constraint was added on the branch, and main has changed the table";
                settings.takes(Resolution::Conflict, report, (reason, Some(name)));
                continue;
            }
            is_limited |= ours.is_some_and(Constraint::limits_rows);
            settings.properties.extend(theirs.map(|_| Property::DropConstraint(name.clone())));
            settings.properties.extend(ours.cloned().map(Property::AddConstraint));
        }
        Ok(is_limited
            && self.push(Step::Reshape(Reshape { dataset: main.dataset, change: None }), report)?)
    }
}
