//! The plan of a merge: its steps, and the diff that describes them.
//!
//! Tables are paired by the names that they had at the start of the branch, and from then on go by
//! identity. Each step on definitions runs in a preview of the main branch, so whatever apply would
//! reject is a conflict.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_query::Pending;
use alluvium_state_machine::catalog::{self, MergeState, TableState};
use alluvium_state_machine::record::{BaseRecord, BranchRecord};
use alluvium_state_machine::{OnBranch, Preview, Previewed, Table, View, ViewError};
use alluvium_types::{
    CatalogChange, CatalogFault, DatasetKey, DatasetName, Definition, Drop, Evolve, LogIndex,
    NewIndex, Object, PolicySetting, Rejection, Schema, Step,
};
use futures::TryStreamExt;

use super::columns::{Columns, changes_for_main, field_of};
use super::constraints::is_reshaped;
use super::diff::{BranchDiff, Report};
use super::rows::{Comparison, RowChanges, Writes};
use super::settings::{Settings, Versions};
use super::validation::passes;
use super::{keyed, keyless};
use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::intake::Intake;
use crate::sql::query::SqlExecutor;
use crate::tables::write::spilling::read_batches;

/// What a merge does to the main branch. It is complete only if the diff has no conflict.
pub(crate) struct Plan {
    pub(crate) diff: BranchDiff,
    /// Holds while the definitions that it was made from are unchanged.
    pub(crate) condition: CatalogChange,
    /// The tables that it drops.
    pub(crate) dropped: Vec<DatasetKey>,
    /// The tables whose definitions it changes.
    pub(crate) redefined: Vec<DatasetKey>,
    pub(crate) steps: Vec<Step>,
    /// The main branch after them.
    pub(crate) preview: Arc<Preview>,
    pub(crate) rows: Vec<TableRows>,
    /// The steps after the deletion of the branch, which frees the names of its indexes.
    pub(crate) last_steps: Vec<Step>,
}

pub(crate) struct TableRows {
    /// The table after the merge.
    pub(crate) target: Target,
    pub(crate) changes: RowChanges,
}

/// A table of the base.
pub(super) struct Pair<'a> {
    name: &'a str,
    base: Option<BaseRecord>,
    branch: Option<&'a TableState>,
    main: Option<&'a TableState>,
}

/// A table of the main branch that gets another name, with the position of its report.
pub(super) struct Rename {
    pub(super) dataset: DatasetKey,
    pub(super) from: DatasetName,
    pub(super) to: DatasetName,
    pub(super) report: usize,
}

pub(super) struct Planner<'a> {
    pub(super) executor: &'a SqlExecutor,
    pub(super) branch: &'a str,
    pub(super) start: BranchRecord,
    pub(super) at: LogIndex,
    pub(super) state: &'a MergeState,
    pub(super) preview: Preview,
    pub(super) reports: Vec<Report>,
    pub(super) renames: Vec<Rename>,
    dropped: Vec<DatasetKey>,
    redefined: Vec<DatasetKey>,
    pub(super) steps: Vec<Step>,
    rows: Vec<TableRows>,
    last_steps: Vec<Step>,
}

impl Plan {
    /// `executor` must be on the main branch.
    pub(crate) async fn of(
        executor: &SqlExecutor,
        branch: &str,
        at: LogIndex,
    ) -> Result<Self, Error> {
        Self::read(executor, branch, at).await.map_err(|error| error.overtaken_at(at))
    }

    async fn read(executor: &SqlExecutor, branch: &str, at: LogIndex) -> Result<Self, Error> {
        let view = executor.cx.store.as_ref();
        let Some(start) = catalog::branch(view, branch)?.filter(|it| it.index <= at) else {
            let fault = CatalogFault::BranchNotFound(branch.to_owned());
            return Err(Error::Rejected(Rejection::Catalog(fault)));
        };
        let state = catalog::merge_state(view, branch, at)?;
        let clones = catalog::names(&OnBranch::new(view, Some(branch)), start.index)?;
        let sources = BTreeMap::from_iter(catalog::names(view, start.index)?);
        let mut planner = Planner::new(executor, branch, start, at, &state);
        let (mut created, mut tables) = (state.branch_tables.clone(), Vec::new());
        let source_of = |(name, clone): &(String, DatasetKey)| Some((*clone, *sources.get(name)?));
        let cloned = BTreeMap::from_iter(clones.iter().filter_map(source_of));
        let foreign_keys = planner.drop_foreign_keys(&cloned)?;
        for (name, clone) in &clones {
            let source = *sources.get(name).ok_or(ViewError::Dangling { table: Table::Name })?;
            let pair = Pair {
                name,
                base: catalog::base_of(view, branch, source)?,
                branch: state.branch_tables.get(clone),
                main: state.main_tables.get(&source),
            };
            created.remove(clone);
            if let Some(report) = Box::pin(planner.merge_pair(&pair)).await? {
                planner.reports.push(report);
                tables.push(source);
            }
        }
        planner.merge_names(created.values())?;
        tables.extend(planner.add_foreign_keys(foreign_keys, &cloned)?);
        let Planner { reports, dropped, redefined, steps, rows, last_steps, preview, .. } = planner;
        let (branch, hash) = (branch.to_owned(), state.hash(&tables));
        let condition = CatalogChange::ExpectDefinitions { branch, tables, hash };
        let diff = BranchDiff::of(at, reports);
        Ok(Self {
            diff,
            condition,
            dropped,
            redefined,
            steps,
            preview: Arc::new(preview),
            rows,
            last_steps,
        })
    }
}

impl<'a> Planner<'a> {
    fn new(
        executor: &'a SqlExecutor,
        branch: &'a str,
        start: BranchRecord,
        at: LogIndex,
        state: &'a MergeState,
    ) -> Self {
        Self {
            executor,
            branch,
            start,
            at,
            state,
            preview: Preview::new(at),
            reports: Vec::new(),
            renames: Vec::new(),
            dropped: Vec::new(),
            redefined: Vec::new(),
            steps: Vec::new(),
            rows: Vec::new(),
            last_steps: Vec::new(),
        }
    }

    /// Returns the main branch after the steps so far.
    pub(super) fn merged(&self) -> Previewed<&dyn View, &Preview> {
        Previewed::new(self.executor.cx.view(), &self.preview)
    }

    /// Adds a step, or returns why the main branch rejects it.
    pub(super) fn try_step(&mut self, step: Step) -> Result<Option<Rejection>, Error> {
        let rejection = self.preview.apply(self.executor.cx.view(), &step)?;
        self.steps.extend(rejection.is_none().then_some(step));
        Ok(rejection)
    }

    /// Adds a step, or else a conflict. Returns whether it was the step.
    pub(super) fn push(&mut self, step: Step, report: &mut Report) -> Result<bool, Error> {
        Ok(accepts(self.try_step(step)?, report))
    }

    /// Returns the schema of a table at an index, or after the steps so far.
    pub(super) fn target(&self, dataset: DatasetKey, at: LogIndex) -> Result<Target, Error> {
        let (view, cx) = (self.merged(), &self.executor.cx);
        // A concurrent `DROP TABLE` prunes the table's past.
        let dropped = || Error::DatasetNotFound { name: cx.name_of(dataset), similar: None };
        let record = catalog::dataset(&view, dataset, at)?.ok_or_else(dropped)?;
        let schema = catalog::schema(&view, dataset, record.schema_version, at)?;
        Ok(Target { record, schema })
    }

    /// Returns `None` if the branch has not changed the table.
    async fn merge_pair(&mut self, pair: &Pair<'_>) -> Result<Option<Report>, Error> {
        match (pair.branch, pair.main) {
            (None, None) => Ok(Some(Report::new(pair.name, "dropped"))),
            (None, Some(main)) => self.drop_table(pair, main).await.map(Some),
            (Some(branch), None) => self.check_untouched(pair, branch).await,
            (Some(branch), Some(main)) => self.merge_table(pair, branch, main).await,
        }
    }

    async fn drop_table(&mut self, pair: &Pair<'_>, main: &TableState) -> Result<Report, Error> {
        let (mut report, dataset) = (Report::new(pair.name, "dropped"), main.dataset);
        let base = pair.base.as_ref();
        if pair.is_redefined(main)
            || catalog::is_written_since_base(self.executor.cx.view(), &self.start, base, main)?
        {
            report.conflict("dropped on the branch, changed on main", None);
            return Ok(report);
        }
        let trash = self.executor.tables.trash_of(dataset).await?;
        self.push(trash.map_or(Step::Drop(Drop { dataset }), Step::Catalog), &mut report)?;
        self.dropped.push(dataset);
        Ok(report)
    }

    /// For a table that the main branch has dropped.
    async fn check_untouched(
        &self,
        pair: &Pair<'_>,
        branch: &TableState,
    ) -> Result<Option<Report>, Error> {
        let mut report = Report::new(branch.name.as_str(), "changed");
        let base = self.target(branch.dataset, self.start.index)?.schema;
        let is_changed = pair.is_redefined(branch)
            || Settings::uncloned(branch).is_changed
            || base != self.target(branch.dataset, self.at)?.schema
            || {
                let columns = Columns::new(base.clone(), base.clone(), base.clone(), base);
                self.compare_rows(branch.dataset, None, &columns, &mut report).await?.is_changed
            };
        report.conflict("changed on the branch, dropped on main", None);
        Ok(is_changed.then_some(report))
    }

    async fn merge_table(
        &mut self,
        pair: &Pair<'_>,
        branch: &TableState,
        main: &TableState,
    ) -> Result<Option<Report>, Error> {
        let (mut report, dataset) = (Report::new(branch.name.as_str(), "changed"), main.dataset);
        let (is_renamed, steps_before) = (branch.name.as_str() != pair.name, self.steps.len());
        if is_renamed && main.name.as_str() == pair.name {
            let (from, to) = (main.name.clone(), branch.name.clone());
            self.renames.push(Rename { dataset, from, to, report: self.reports.len() });
        } else if is_renamed && main.name != branch.name {
            report.conflict("renamed on both", Some(format!("{} on main", main.name)));
        }
        let base = self.target(branch.dataset, self.start.index)?.schema;
        let own = self.target(branch.dataset, self.at)?.schema;
        let (theirs, is_altered) = (self.target(dataset, self.at)?.schema, own != base);
        if is_reshaped(&base, &own) || is_reshaped(&base, &theirs) {
            return self.refuse_reshaped(pair, branch, report);
        }
        let changes = changes_for_main(&base, &own, &theirs);
        let is_evolved = changes.as_ref().is_some_and(|changes| !changes.is_empty());
        let is_merged = match changes {
            Some(changes) if changes.is_empty() => true,
            Some(changes) => self.push(Step::Evolve(Evolve { dataset, changes }), &mut report)?,
            None => {
                report.conflict("columns changed on both", None);
                false
            }
        };
        if !is_merged {
            report.summary.change = if is_renamed { "renamed" } else { "altered" };
            return Ok(Some(report));
        }
        let merged = self.target(dataset, self.at)?;
        let columns = Columns::new(base, own.clone(), theirs, merged.schema.clone());
        let versions = Versions { base: pair.base.as_ref(), branch, main, columns: &columns };
        let mut settings = Settings::merged(&versions, &mut report);
        settings.add_indexes(&versions, &own, &mut report);
        self.merge_constraints(&versions, &mut settings, &mut report)?;
        self.merge_computed(&versions, &mut report)?;
        let is_altered = is_altered || settings.is_changed;
        self.configure(dataset, settings, &mut report)?;
        let (definition, is_limited) = self.fence(&versions, &mut report)?;
        let merged = self.target(dataset, self.at)?;
        let mut changes =
            self.compare_rows(branch.dataset, Some(dataset), &columns, &mut report).await?;
        self.check_mutable(&merged, changes.is_changed, &mut report)?;
        report.summary.change = match (is_renamed, changes.is_truncated, is_altered) {
            (true, ..) => "renamed",
            (_, true, _) => "truncated",
            (_, _, true) => "altered",
            _ if changes.is_changed || report.has_conflict() => "changed",
            _ => return Ok(None),
        };
        let completed = async {
            self.complete_rows(&merged, &columns, &mut changes).await?;
            self.regenerate(&merged, &mut changes).await
        };
        // With another conflict, it is not known which rows the table would have.
        if passes(Box::pin(completed).await, &mut report)? && !report.has_conflict() {
            Box::pin(self.validate(&versions, &merged, &definition, &changes, &mut report)).await?;
        }
        // Any write of the main branch may need a new default, or lose a value.
        changes.keys_read.take_if(|_| is_evolved || is_limited);
        self.rows.push(TableRows { target: merged, changes });
        self.redefined.extend((is_renamed || steps_before < self.steps.len()).then_some(dataset));
        Ok(Some(report))
    }

    fn check_mutable(
        &self,
        merged: &Target,
        is_changed: bool,
        report: &mut Report,
    ) -> Result<(), Error> {
        if is_changed && merged.streams(&self.merged())?.is_some() {
            report.conflict("changed on the branch, a stream table on main", None);
        }
        Ok(())
    }

    pub(super) fn configure(
        &mut self,
        dataset: DatasetKey,
        settings: Settings,
        report: &mut Report,
    ) -> Result<(), Error> {
        let Settings { properties, mut policy, indexes, has_lance, is_pinned, .. } = settings;
        let view = self.executor.cx.view();
        for property in properties {
            let set = Definition::SetProperty(Object::Dataset(dataset), property);
            self.push(Step::Define(set), report)?;
        }
        for index in indexes {
            // The index of the branch still has the name.
            let unnamed = NewIndex { name: None, ..index.clone() };
            accepts(self.preview.create_index(view, dataset, &unnamed)?, report);
            self.last_steps.push(Step::CreateIndex(dataset, index));
        }
        if has_lance && catalog::lance(&self.merged(), dataset)?.is_none() {
            policy.push(PolicySetting::Lance(true));
        }
        let pins = is_pinned && !catalog::is_pinned(view, dataset)?;
        if pins || !policy.is_empty() {
            let configure = CatalogChange::Configure { dataset, settings: policy, pins };
            self.push(Step::Catalog(configure), report)?;
        }
        Ok(())
    }

    async fn compare_rows(
        &self,
        branch: DatasetKey,
        main: Option<DatasetKey>,
        columns: &Columns,
        report: &mut Report,
    ) -> Result<RowChanges, Error> {
        let (executor, base, at) = (self.executor, self.start.index, self.at);
        let (mut changed_main, mut has_new_defaults) = (None, false);
        if let Some(main) = main {
            let changed_at = catalog::counters(executor.cx.view(), main)?.changed_at;
            changed_main = (base < changed_at).then_some(main);
            let defaults = catalog::optional_columns(&self.merged(), main)?;
            let old = old_columns(&columns.base, &columns.merged);
            has_new_defaults = defaults.iter().any(|name| old.iter().all(|it| it.1 != *name));
        }
        let writes = Writes::of(executor, branch, columns, base, at)?;
        let main = changed_main;
        let comparison =
            Comparison { executor, branch, main, base, at, columns, writes, has_new_defaults };
        match columns.merged.key_columns.is_empty() {
            true => Box::pin(keyless::compare(&comparison, report)).await,
            false => Box::pin(keyed::compare(&comparison, report)).await,
        }
    }

    /// Computes the generated columns again: the other side may have added one.
    async fn regenerate(&self, table: &Target, changes: &mut RowChanges) -> Result<(), Error> {
        let check = self.executor.tables.row_check(&self.merged(), table)?.keeping_keys(true);
        if !check.has_generated() {
            return Ok(());
        }
        let mut batches = check.stream(read_batches(std::mem::take(&mut changes.rows)));
        while let Some(rows) = batches.try_next().await? {
            changes.rows.push(rows.into_inner());
            self.executor.tables.spill(&mut changes.rows).await?;
        }
        Ok(())
    }

    /// Gives rows the defaults of the columns that the base does not have.
    async fn complete_rows(
        &self,
        table: &Target,
        columns: &Columns,
        changes: &mut RowChanges,
    ) -> Result<(), Error> {
        if changes.incomplete.is_empty() {
            return Ok(());
        }
        let (positions, names): (Vec<_>, Vec<_>) =
            old_columns(&columns.base, &columns.merged).into_iter().unzip();
        let (cx, mut pending) = (&self.executor.cx, Pending::default());
        (pending.catalog, pending.now_ms) =
            (Arc::new(self.preview.clone()), Some(cx.clock.wall_ms()));
        let intake = Intake::new(table, &names, self.executor, &pending)?;
        let mut incomplete = read_batches(std::mem::take(&mut changes.incomplete));
        while let Some(rows) = incomplete.try_next().await? {
            let given = rows.project(&positions).map_err(alluvium_rows::Error::from)?;
            let mut slices = intake.complete(&self.executor.tables, given);
            while let Some(rows) = slices.try_next().await? {
                changes.rows.push(alluvium_rows::conform(&rows, &table.schema)?);
                self.executor.tables.spill(&mut changes.rows).await?;
            }
        }
        Ok(())
    }
}

impl Pair<'_> {
    /// Returns whether a side is known to have another name, properties or policy than the base.
    pub(super) fn is_redefined(&self, side: &TableState) -> bool {
        let differs =
            |it: &BaseRecord| it.properties != side.properties || it.policy != side.policy;
        side.name.as_str() != self.name || self.base.as_ref().is_some_and(differs)
    }
}

/// Returns the positions and names of the merged columns that the base has.
fn old_columns(base: &Schema, merged: &Schema) -> Vec<(usize, String)> {
    let fields = merged.fields.iter().enumerate();
    let old = fields.filter(|(_, field)| field_of(base, field.id).is_some());
    old.map(|(position, field)| (position, field.name.clone())).collect()
}

/// Reports the rejection of a step as a conflict. Returns whether there is none.
pub(super) fn accepts(rejection: Option<Rejection>, report: &mut Report) -> bool {
    let Some(rejection) = rejection else { return true };
    report.conflict("refused on main", Some(rejection.to_string()));
    false
}
