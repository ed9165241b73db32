//! Adds, drops, renames and widens columns outside a transaction.

use std::sync::Arc;

use alluvium_query::Pending;
use alluvium_state_machine::{Preview, Previewed, catalog};
use alluvium_types::{Command, Constraint, ConstraintKind, Evolve, LogIndex, SchemaChange, Step};

use crate::api::{Caller, Written};
use crate::error::Error;
use crate::log::replay::Operation;
use crate::log::targets::Target;
use crate::tables::ddl::Tables;
use crate::tables::write::read_set::ReadSet;

impl Tables {
    pub(crate) async fn evolve(
        &self,
        caller: &Caller,
        name: &str,
        changes: Vec<SchemaChange>,
    ) -> Result<Written, Error> {
        let dataset = self.proposer.target(name).await?.record.dataset;
        let (count, command) = (changes.len() as u64, Evolve { dataset, changes });
        let is_widened = |column: &String| {
            let mut changes = command.changes.iter();
            changes.any(|it| matches!(it, SchemaChange::Widen { column: own, .. } if own == column))
        };
        // A condition can have another result for a wider type.
        let is_affected = |it: &Constraint| is_check(it) && it.columns.iter().any(is_widened);
        if !catalog::constraints(self.cx.view(), dataset)?.iter().any(is_affected) {
            let index = self.proposer.propose(caller, Command::Evolve(command), &[]).await?.index;
            return Ok(Written { index, count });
        }
        let state = (self, caller, command);
        let evolved = self.retry(caller, state, |(tables, caller, command), reads| {
            Box::pin(tables.evolve_checked(caller, reads, command))
        });
        Ok(Written { index: evolved.await?, count })
    }

    /// Proposes the changes if the rows then satisfy the table's `CHECK` constraints.
    async fn evolve_checked(
        &self,
        caller: &Caller,
        reads: &mut ReadSet,
        command: &Evolve,
    ) -> Result<LogIndex, Error> {
        let (dataset, proposal) = (command.dataset, Command::Evolve(command.clone()));
        self.proposer.who.check_permitted(&proposal)?;
        if self.proposer.replay(caller, Operation::Evolve).await?.is_some() {
            // The log compares it with the first request.
            return Ok(self.proposer.propose(caller, proposal, &[]).await?.index);
        }
        reads.at = self.proposer.linearizable().await?;
        let (at, _lease) = (reads.at, self.inventory.leases.take(reads.at));
        self.inventory.await_files(at, false).await?;
        reads.add_expected(caller, dataset);
        reads.add_table(&self.cx, dataset)?;
        let (mut preview, step) = (Preview::new(at), Step::Evolve(command.clone()));
        if let Some(rejection) = preview.apply(self.proposer.names(), &step)? {
            return Err(Error::Rejected(rejection));
        }
        let (target, mut checks) = {
            let view = Previewed::new(self.proposer.names(), &preview);
            let record = catalog::dataset(&view, dataset, at)?.expect("the preview has changed it");
            let schema = catalog::schema(&view, dataset, record.schema_version, at)?;
            (Target { record, schema }, catalog::constraints(&view, dataset)?)
        };
        checks.retain(is_check);
        let mut pending = Pending::default();
        pending.catalog = Arc::new(preview);
        Box::pin(self.verify(&target, checks, at, &Arc::new(pending))).await?;
        let mut conditional = caller.clone();
        conditional.expected_index = reads.tables.get(&dataset).copied();
        Ok(self.proposer.propose(&conditional, proposal, &[]).await?.index)
    }
}

fn is_check(constraint: &Constraint) -> bool {
    matches!(constraint.kind, ConstraintKind::Check(_))
}
