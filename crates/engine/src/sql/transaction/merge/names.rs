//! The part of a merge that gives out names: renames, schemas and new tables.
//!
//! It follows the drops. All names are freed before any is taken, so that the order in which the
//! branch made its changes does not matter.

use alluvium_state_machine::OnBranch;
use alluvium_state_machine::catalog::{self, TableState};
use alluvium_state_machine::record::BranchNamespace;
use alluvium_types::{
    CatalogChange, DatasetId, DatasetKey, DatasetName, Definition, Incarnation, Object, Rejection,
    Step,
};

use super::diff::Report;
use super::plan::{Planner, Rename, accepts};
use super::settings::{Resolution, Settings, resolve};
use crate::error::Error;

fn rename(dataset: DatasetKey, to: DatasetName) -> Step {
    Step::Define(Definition::Rename(Object::Dataset(dataset), to))
}

impl Planner<'_> {
    pub(super) fn merge_names<'t>(
        &mut self,
        created: impl Iterator<Item = &'t TableState>,
    ) -> Result<(), Error> {
        let (state, renames) = (self.state, std::mem::take(&mut self.renames));
        let mut reports = std::mem::take(&mut self.reports);
        let schemas = state.branch_namespaces.iter().filter(|(_, it)| it.base != it.current);
        for (nth, Rename { dataset, from, report, .. }) in renames.iter().enumerate() {
            let schema = from.as_str().split_once('.').map(|(schema, _)| schema);
            let is_in_the_way = renames.iter().any(|other| other.to == *from)
                || schemas.clone().any(|(name, _)| Some(name.as_str()) == schema);
            if is_in_the_way {
                let aside = format!("_merging_{}_{nth}", self.start.index).parse()?;
                self.push(rename(*dataset, aside), &mut reports[*report])?;
            }
        }
        for (name, schema) in schemas {
            reports.push(self.merge_schema(name, schema)?);
        }
        for Rename { dataset, to, report, .. } in renames {
            let (step, taken) = (rename(dataset, to.clone()), "renamed to a name that main has");
            self.take_name((&to, step), taken, &mut reports[report])?;
        }
        for table in created {
            let is_replaced = |it: &Report| {
                it.summary.change == "dropped" && it.summary.table == table.name.as_str()
            };
            let position = reports.iter().position(is_replaced).unwrap_or(reports.len());
            match reports.get_mut(position) {
                Some(report) => report.summary.change = "replaced",
                None => reports.push(Report::new(table.name.as_str(), "created")),
            }
            if !reports[position].has_conflict() {
                self.create(table, &mut reports[position])?;
            }
        }
        self.reports = reports;
        Ok(())
    }

    fn merge_schema(&mut self, name: &str, schema: &BranchNamespace) -> Result<Report, Error> {
        let BranchNamespace { base, current } = schema;
        let change = match (base, current) {
            (None, _) => "schema created",
            (_, None) => "schema dropped",
            (Some(_), Some(_)) => "schema altered",
        };
        let (mut report, name) = (Report::new(name, change), name.to_owned());
        let definitions = match (current, self.state.main_namespaces.get(&name)) {
            (None, None) => Vec::new(),
            (None, Some(main)) if base.as_ref() == Some(main) => vec![Definition::DropSchema(name)],
            (None, Some(_)) => {
                report.conflict("dropped on the branch, changed on main", None);
                Vec::new()
            }
            (Some(_), None) if base.is_some() => {
                report.conflict("changed on the branch, dropped on main", None);
                Vec::new()
            }
            (Some(comment), main) => {
                let create = main.is_none().then(|| Definition::CreateSchema(name.clone()));
                let (old, main) = (base.clone().flatten(), main.cloned().flatten());
                let resolution = resolve(Some(&old), comment, &main);
                if resolution == Resolution::Conflict {
                    report.conflict("comments differ", None);
                }
                let set = Definition::CommentSchema(name, comment.clone());
                create.into_iter().chain((resolution == Resolution::Take).then_some(set)).collect()
            }
        };
        for definition in definitions {
            if !self.push(Step::Define(definition), &mut report)? {
                break;
            }
        }
        Ok(report)
    }

    fn create(&mut self, table: &TableState, report: &mut Report) -> Result<(), Error> {
        let (source, name) = (table.dataset, table.name.clone());
        let dataset = DatasetKey { id: DatasetId::of(&name), incarnation: Incarnation::UNMADE };
        let clone = Step::Catalog(CatalogChange::Clone { source, at: None, name, branch: None });
        if self.take_name((&table.name, clone), "created on both", report)? {
            self.push(Step::Catalog(CatalogChange::Materialize { dataset }), report)?;
            let settings = Settings::of_new_table(table, &self.target(source, self.at)?.schema);
            self.configure(dataset, settings, report)?;
        }
        Ok(())
    }

    /// Adds the step that gives a table its name, or else a conflict. Returns whether it was the
    /// step. `taken` is the reason if another table has the name.
    fn take_name(
        &mut self,
        (name, step): (&DatasetName, Step),
        taken: &'static str,
        report: &mut Report,
    ) -> Result<bool, Error> {
        if let Some((schema, _)) = name.as_str().split_once('.') {
            let branch = OnBranch::new(self.executor.cx.view(), Some(self.branch));
            let is_in_schema = catalog::has_namespace(&branch, schema)?;
            if is_in_schema != catalog::has_namespace(&self.merged(), schema)? {
                let reason = match is_in_schema {
                    true => "main does not have its schema",
                    false => "its name begins with that of a schema of main",
                };
                report.conflict(reason, Some(schema.to_owned()));
                return Ok(false);
            }
        }
        match self.try_step(step)? {
            Some(Rejection::NameTaken { is_view: false, .. }) => {
                report.conflict(taken, None);
                Ok(false)
            }
            rejection => Ok(accepts(rejection, report)),
        }
    }
}
