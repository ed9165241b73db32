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
        let schemas = state.branch_namespaces.iter().filter(|(name, it)| {
            it.base != it.current || state.branch_namespace_ids.contains_key(*name)
        });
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
            self.take_name(&to, step, taken, &mut reports[report])?;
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

    /// Returns whether the main branch has dropped a schema that this one copied, and created another.
    fn is_replaced_on_main(&self, name: &str) -> bool {
        let copied = self.state.branch_namespaces.get(name).is_some_and(|it| it.base.is_some());
        copied && self.state.main_namespace_ids.get(name).is_some_and(|id| self.start.index < id.0)
    }

    fn merge_schema(&mut self, name: &str, schema: &BranchNamespace) -> Result<Report, Error> {
        let BranchNamespace { base, current } = schema;
        let is_replaced = base.is_some() && self.state.branch_namespace_ids.contains_key(name);
        let is_same_on_main = !self.is_replaced_on_main(name);
        let change = match (base, current) {
            (None, _) => "schema created",
            _ if is_replaced => "schema replaced",
            (_, None) => "schema dropped",
            (Some(_), Some(_)) => "schema altered",
        };
        let (mut report, name) = (Report::new(name, change), name.to_owned());
        let definitions = match (current, self.state.main_namespaces.get(&name)) {
            (None, None) => Vec::new(),
            (None, Some(main)) if base.as_ref() == Some(main) && is_same_on_main => {
                vec![Definition::DropSchema(name)]
            }
            // The drop takes the grants along.
            (Some(comment), Some(main))
                if is_replaced && base.as_ref() == Some(main) && is_same_on_main =>
            {
                vec![
                    Definition::DropSchema(name.clone()),
                    Definition::CreateSchema(name.clone()),
                    Definition::CommentSchema(name, comment.clone()),
                ]
            }
            (Some(_), Some(_)) if is_replaced => {
                report.conflict("replaced on the branch, changed on main", None);
                Vec::new()
            }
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
        if self.take_name(&table.name, clone, "created on both", report)? {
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
        name: &DatasetName,
        step: Step,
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
            if self.is_replaced_on_main(schema) && catalog::is_granted(&self.merged(), schema)? {
                let reason = "main has replaced its schema, and granted a role on the new one";
                report.conflict(reason, Some(schema.to_owned()));
                return Ok(false);
            }
            let own = self.state.branch_namespaces.get(schema);
            if own.is_some_and(|it| it.base.is_none())
                && catalog::is_granted(&self.merged(), schema)?
            {
                let reason = "both have created its schema, and main has granted a role on its own";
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
