//! The DDL for which a table's rows are checked or converted (ADR 0078). Its commit depends on the
//! whole table.

use std::sync::Arc;

use alluvium_query::{Reshaping, Scan};
use alluvium_state_machine::catalog;
use alluvium_types::{
    ColumnChange, Constraint, ConstraintKind, Definition, Object, Property, Reshape, Step,
};

use super::Transaction;
use crate::api::SqlOptions;
use crate::error::Error;
use crate::tables::write::is_new;

impl Transaction {
    pub(super) async fn add_constraint(
        &mut self,
        table: &str,
        constraint: Constraint,
    ) -> Result<(), Error> {
        let dataset = self.writable(table)?.record.dataset;
        // A released statement, which must work while the cluster is being upgraded too.
        if constraint.kind == ConstraintKind::PrimaryKey
            && is_new(dataset)
            && !self.executor.proposer.can_reserve()?
        {
            return Ok(());
        }
        self.expect(&table.parse()?)?;
        if constraint.limits_rows() && !is_new(dataset) {
            self.depend_on(dataset)?;
            if !self.is_evolved(dataset) {
                self.push(Step::Reshape(Reshape { dataset, change: None }))?;
            }
        }
        let property = Property::AddConstraint(constraint.clone());
        self.push(Step::Define(Definition::SetProperty(Object::Dataset(dataset), property)))?;
        if is_new(dataset) && self.pending.of(dataset).is_none_or(|it| it.rows.is_empty()) {
            return Ok(());
        }
        self.executor
            .tables
            .verify(&self.table(dataset)?, vec![constraint], self.at, &self.pending)
            .await
    }

    pub(super) async fn reshape(&mut self, reshaping: Reshaping) -> Result<(), Error> {
        let Reshaping { table, change, further, rows, properties, .. } = reshaping;
        let (before, seen) = (self.writable(&table)?, Arc::clone(&self.pending));
        let (dataset, is_retyped) =
            (before.record.dataset, matches!(change, ColumnChange::Type(..)));
        self.expect(&before.record.name)?;
        if let ColumnChange::Rename { texts, .. } = &change {
            texts.iter().try_for_each(|(view, _)| self.expect(view))?;
        }
        let step = Reshape { dataset, change: Some(change) };
        let rewrites = step.rewrites();
        self.push(Step::Reshape(step))?;
        for change in further {
            if matches!(change, ColumnChange::Computed(_))
                && !self.executor.proposer.can_record_dependencies().await?
            {
                continue;
            }
            self.push(Step::Reshape(Reshape { dataset, change: Some(change) }))?;
        }
        for property in properties {
            self.push(Step::Define(Definition::SetProperty(Object::Dataset(dataset), property)))?;
        }
        let after = self.table(dataset)?;
        if !rewrites {
            return self.adapt_rows(before, after.schema).await;
        }
        self.depend_on(dataset)?;
        self.truncate(dataset);
        if is_retyped {
            // The table is empty here, so this only plans the defaults and conditions again.
            self.try_defaults(&after).await?;
            let constraints = catalog::constraints(&self.catalog(), dataset)?;
            self.executor.tables.verify(&after, constraints, self.at, &self.pending).await?;
        }
        let keeps_keys = rows.is_none() && after.schema.has_key_of(&before.schema);
        let query = rows.unwrap_or_else(|| Scan::of_table(&table).all());
        let output = self.sql_over(&query, SqlOptions::default(), &seen).await?;
        let check = self.row_check(&after)?.keeping_keys(keeps_keys);
        let checked = check.stream(self.as_rows(output, &after)?);
        self.add_new(&after, checked).await.map(drop)
    }
}
