//! Analyzes statements against the catalog, without running them.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::sync::Arc;

use futures::FutureExt as _;

use alluvium_scan::cache::statements::Key;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::uncommitted::Pending;
use alluvium_scan::sql::Statement;
use alluvium_scan::table::local_files;
use alluvium_semantics::cancellation::CancelOnDrop;
use alluvium_semantics::error::Error;
use alluvium_state_machine::Preview;
use alluvium_types::{Constraint, LogIndex, Rights, Role, Schema};

use super::QueryEngine;
use crate::kept::Shape;
use crate::literal_insert::LiteralInsert;
use crate::plan::formula::Formula;
use crate::statement::Change;
use crate::statement::describe::Described;

/// What a value of [`QueryEngine::derived`] is taken to need.
const DERIVED_BYTES: usize = 32 * 1024;

impl QueryEngine {
    /// Returns something small that depends only on `key` and on definitions. It is cached until one
    /// of those changes, unless the transaction has changed one in `catalog`.
    ///
    /// # Errors
    /// Those of `derive`.
    pub fn derived<T: Send + Sync + 'static, E>(
        &self,
        catalog: &Preview,
        key: &impl Hash,
        derive: impl FnOnce() -> Result<T, E>,
    ) -> Result<Arc<T>, E> {
        let Some(defined_at) = self.view.defined_at().filter(|_| catalog.is_empty()) else {
            return derive().map(Arc::new);
        };
        let key = Key::<Arc<T>>::default().and(&defined_at).and(key);
        if let Some(cached) = self.planner.statements.get(&key) {
            return Ok(Arc::clone(&cached));
        }
        let value = Arc::new(derive()?);
        if self.view.defined_at() == Some(defined_at) {
            self.planner.statements.put(key, Arc::clone(&value), DERIVED_BYTES);
        }
        Ok(value)
    }

    /// Returns an `INSERT` of constants. Nothing is read but the statement cache.
    #[must_use]
    pub fn literal_insert(&self, sql: &Statement) -> Option<LiteralInsert> {
        LiteralInsert::of(sql, &self.planner.statements)
    }

    /// Returns the formula of a generated column of a table.
    ///
    /// # Errors
    /// If its SQL cannot be planned.
    pub fn formula(
        &self,
        constraint: &Constraint,
        table: &Schema,
        declared_types: &BTreeMap<String, String>,
    ) -> Result<Arc<Formula>, Error> {
        self.planner.formula(constraint, table, declared_types)
    }

    /// Returns the parameter types and result columns of a statement. Only the catalog is read.
    ///
    /// # Errors
    /// A syntax error, or an unknown name.
    pub async fn describe(
        &self,
        sql: impl Into<Statement>,
        at: LogIndex,
        (pending, rights): (&Arc<Pending>, &Rights),
    ) -> Result<Described, Error> {
        let (sql, defined_at) = (sql.into(), self.view.defined_at());
        let (planner, scope) = (
            Arc::clone(&self.planner),
            Arc::new(QueryScope {
                text: sql.shared_text(),
                ..self.scope(at, pending, (rights.clone(), None))?
            }),
        );
        let key = Shape::of(&sql, &scope).filter(|_| !sql.sql().has_word(&local_files::FUNCTIONS));
        let key = key.map(|it| it.bound_key::<Described>(&self.planner.statements));
        if let Some(described) = key.as_ref().and_then(|key| self.planner.statements.get(key)) {
            return Ok(Described::clone(&described));
        }
        let pool = self.pool_of(&sql);
        let memory_bytes = self.config.memory_bytes;
        let _stop = CancelOnDrop(scope.stop.clone());
        let work =
            move || async move { Box::pin(planner.describe(&sql, &scope, memory_bytes)).await };
        let described = self.plan(pool, work).boxed().await?;
        // Some definitions have no versions, so it may have read a later one.
        if let Some(key) =
            key.filter(|_| defined_at.is_some() && self.view.defined_at() == defined_at)
        {
            let columns = described.columns.as_ref().map_or(0, |it| it.fields().size());
            let bytes = columns + size_of_val(&*described.parameters);
            self.planner.statements.put(key, described.clone(), bytes);
        }
        Ok(described)
    }

    /// Analyzes a write or DDL statement. Names are resolved at `at`, with the uncommitted changes of
    /// its transaction. Only the catalog is read.
    ///
    /// # Errors
    /// A syntax error, an unknown name, or [`Error::NotSupported`].
    pub async fn change(
        &self,
        sql: impl Into<Statement>,
        at: LogIndex,
        seen: (&Arc<Pending>, &Rights),
    ) -> Result<Change, Error> {
        self.analyze(sql.into(), at, seen).await
    }

    async fn analyze(
        &self,
        sql: Statement,
        at: LogIndex,
        (pending, rights): (&Arc<Pending>, &Rights),
    ) -> Result<Change, Error> {
        let (planner, scope) = (
            Arc::clone(&self.planner),
            Arc::new(QueryScope {
                text: sql.shared_text(),
                ..self.scope(at, pending, (rights.clone(), None))?
            }),
        );
        let memory_bytes = self.config.memory_bytes;
        if pending.zone.is_some() {
            sql.sql().require_offsets()?;
        }
        let pool = if rights.everywhere(Role::Admin) { &self.admin } else { &self.streaming };
        if let Some(change) = self.kept_change(&sql, pool, &scope).boxed().await {
            return Ok(change);
        }
        let _stop = CancelOnDrop(scope.stop.clone());
        self.plan(pool, move || async move {
            Box::pin(planner.change(&sql, sql.sql().parse()?, &scope, memory_bytes)).await
        })
        .boxed()
        .await
    }
}
