//! Foreign keys in a merge. Each side has them under its own names, so they are compared by identity
//! (ADR 0090). Those that go are dropped first, and new ones are added once all tables have their
//! merged names.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::catalog::{self, TableState};
use alluvium_state_machine::record::{BoundForeignKey, Properties};
use alluvium_state_machine::{OnBranch, View};
use alluvium_types::{
    Constraint, DatasetId, DatasetKey, DatasetName, Definition, FieldId, Incarnation, LogIndex,
    Object, Property, Schema, Step,
};

use super::diff::Report;
use super::plan::Planner;
use super::settings::{Resolution, resolve};
use crate::error::Error;

/// For each table that the branch had at its start, the one of the main branch that it is a clone of.
pub(super) type Sources = BTreeMap<DatasetKey, DatasetKey>;

/// What the branch has done to a foreign key of a table that both sides have.
pub(super) struct KeyChange<'a> {
    /// The table on the branch.
    table: &'a TableState,
    name: String,
    /// What the main branch gets, with the tables of the branch.
    added: Option<BoundForeignKey>,
    is_conflict: bool,
}

fn set(table: DatasetKey, property: Property) -> Step {
    Step::Define(Definition::SetProperty(Object::Dataset(table), property))
}

/// Returns the foreign keys of a table, whose properties have the names of an index on a branch.
fn bound(
    view: &dyn View,
    table: DatasetKey,
    properties: &Properties,
    at: LogIndex,
    sources: &Sources,
) -> Result<BTreeMap<String, BoundForeignKey>, Error> {
    // A table that was dropped on a branch has lost its columns.
    let columns = |table: DatasetKey| -> Result<Option<Schema>, Error> {
        match (catalog::columns_at(view, table, at)?, sources.get(&table)) {
            (None, Some(source)) => Ok(catalog::columns_at(view, *source, at)?),
            (found, _) => Ok(found),
        }
    };
    let mut all = BTreeMap::new();
    for constraint in &properties.constraints {
        if let Some(key) = constraint.foreign_key()
            && let Some(target) = catalog::key_of(view, &key.table, at)?
            && let Some((own, other)) = columns(table)?.zip(columns(target)?)
            && let Some(key) = BoundForeignKey::of(constraint, (table, &own), (target, &other))
        {
            all.insert(key.name.clone(), key);
        }
    }
    Ok(all)
}

/// Returns a foreign key with the tables of the main branch, where that has them.
fn on_main(key: &BoundForeignKey, sources: &Sources) -> BoundForeignKey {
    let mut key = key.clone();
    for table in [&mut key.from.0, &mut key.to.0] {
        *table = sources.get(table).copied().unwrap_or(*table);
    }
    key
}

impl<'a> Planner<'a> {
    /// Drops the foreign keys that the branch has dropped or replaced, and returns all its changes.
    pub(super) fn drop_foreign_keys(
        &mut self,
        sources: &Sources,
    ) -> Result<Vec<KeyChange<'a>>, Error> {
        let (state, executor, mut changes) = (self.state, self.executor, Vec::new());
        let view = executor.cx.view();
        let branch = OnBranch::new(view, Some(self.branch));
        for (clone, source) in sources {
            let both = state.branch_tables.get(clone).zip(state.main_tables.get(source));
            let Some((table, main)) = both else { continue };
            let base = catalog::base_of(view, self.branch, *source)?;
            let base = base.map(|it| it.properties).unwrap_or_default();
            let old = bound(&branch, *clone, &base, self.start.index, sources)?;
            let own = bound(&branch, *clone, &table.properties, self.at, sources)?;
            let other = bound(view, *source, &main.properties, self.at, sources)?;
            for name in BTreeSet::from_iter(old.keys().chain(own.keys())) {
                let [was, ours, theirs] =
                    [&old, &own, &other].map(|all| all.get(name).map(|it| on_main(it, sources)));
                let is_conflict = match resolve(Some(&was), &ours, &theirs) {
                    Resolution::Unchanged | Resolution::Alike => continue,
                    Resolution::Conflict => true,
                    Resolution::Take => {
                        let removal = set(*source, Property::DropConstraint(name.clone()));
                        theirs.is_some() && self.try_step(removal)?.is_some()
                    }
                };
                let added = own.get(name).filter(|_| !is_conflict).cloned();
                changes.push(KeyChange { table, name: name.clone(), added, is_conflict });
            }
        }
        Ok(changes)
    }

    /// Reports the changes, and adds the new foreign keys, also those of new tables. Returns the
    /// tables of the main branch whose definitions it has relied on.
    pub(super) fn add_foreign_keys(
        &mut self,
        changes: Vec<KeyChange<'a>>,
        sources: &Sources,
    ) -> Result<Vec<DatasetKey>, Error> {
        let (state, mut read) = (self.state, Vec::new());
        // After a conflict, a table or column may be missing only because its step is.
        let is_complete = !self.reports.iter().any(Report::has_conflict);
        for KeyChange { table, name, added, is_conflict } in changes {
            let mut report = self.take_report(table);
            read.extend(sources.get(&table.dataset));
            if is_conflict {
                report.conflict("constraints differ", Some(name));
            } else if let Some(key) = added.filter(|_| is_complete) {
                read.extend(sources.get(&key.to.0));
                if let Some(merged) = self.merged_key(&key, sources, &mut report)? {
                    let source = on_main(&key, sources).from.0;
                    self.push(set(source, Property::AddConstraint(merged)), &mut report)?;
                }
            }
            self.reports.push(report);
        }
        let is_new = |it: &&TableState| is_complete && !sources.contains_key(&it.dataset);
        for table in state.branch_tables.values().filter(is_new) {
            read.extend(self.redirect_keys_of_new_table(table, sources)?);
        }
        Ok(read)
    }

    /// The clone that brings a table to the main branch has the names of its own branch.
    fn redirect_keys_of_new_table(
        &mut self,
        table: &TableState,
        sources: &Sources,
    ) -> Result<Vec<DatasetKey>, Error> {
        let (executor, mut read) = (self.executor, Vec::new());
        let branch = OnBranch::new(executor.cx.view(), Some(self.branch));
        let clone = DatasetKey { id: DatasetId::of(&table.name), incarnation: Incarnation::UNMADE };
        let keys = bound(&branch, table.dataset, &table.properties, self.at, sources)?;
        for copied in &table.properties.constraints {
            let Some(key) = keys.get(&copied.name) else { continue };
            let mut report = self.take_report(table);
            read.extend(sources.get(&key.to.0));
            let merged = self.merged_key(key, sources, &mut report)?;
            if let Some(merged) = merged.filter(|it| it.kind != copied.kind) {
                // The clone of a preview has no constraints.
                self.steps.push(set(clone, Property::DropConstraint(copied.name.clone())));
                self.steps.push(set(clone, Property::AddConstraint(merged)));
            }
            self.reports.push(report);
        }
        Ok(read)
    }

    /// Removes the report of a table of the branch, or begins one.
    fn take_report(&mut self, table: &TableState) -> Report {
        let name = table.name.as_str();
        let is_meant = |it: &Report| it.summary.table == name && it.summary.change != "dropped";
        match self.reports.iter().position(is_meant) {
            Some(position) => self.reports.remove(position),
            None => Report::new(name, "altered"),
        }
    }

    /// Returns a foreign key of the branch under the merged names, or adds a conflict.
    fn merged_key(
        &self,
        key: &BoundForeignKey,
        sources: &Sources,
        report: &mut Report,
    ) -> Result<Option<Constraint>, Error> {
        let both = self.merged_side(&key.from, sources)?.zip(self.merged_side(&key.to, sources)?);
        let merged = both.and_then(|(from, to)| key.named(&from.1, &to.0, &to.1));
        if merged.is_none() {
            let reason = "a foreign key needs a table or column that main has dropped";
            report.conflict(reason, Some(key.name.clone()));
        }
        Ok(merged)
    }

    /// Returns the merged name of a table of the branch, and some of its columns with their merged
    /// names and the ids of the branch. Those that the main branch has dropped are left out.
    fn merged_side(
        &self,
        (table, columns): &(DatasetKey, Vec<FieldId>),
        sources: &Sources,
    ) -> Result<Option<(DatasetName, Schema)>, Error> {
        let own = self.target(*table, self.at)?;
        let (name, mut schema) = (own.record.name, own.schema);
        let Some(source) = sources.get(table) else { return Ok(Some((name, schema))) };
        if !self.state.main_tables.contains_key(source) {
            return Ok(None);
        }
        let base = self.target(*table, self.start.index)?.schema;
        let merged = self.target(*source, self.at)?;
        schema.fields.retain_mut(|field| {
            // The sides give out the ids of new columns independently.
            let found = match base.fields.iter().any(|it| it.id == field.id) {
                true => merged.schema.fields.iter().find(|it| it.id == field.id),
                false => merged.schema.field(&field.name),
            };
            let found = found.filter(|_| columns.contains(&field.id));
            found.map(|it| field.name.clone_from(&it.name)).is_some()
        });
        Ok(Some((merged.record.name, schema)))
    }
}
