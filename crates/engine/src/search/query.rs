//! Running a search, or a fetch by id, as a SQL query.

use std::sync::Arc;

use alluvium_query::{Fragment, SearchTarget, Statement, compose};
use alluvium_types::Role;

use super::profiles::Scope;
use super::{Search, Searcher, columns};
use crate::api::SqlOptions;
use crate::error::{Error, SearchFault};
use crate::sql::stream::QueryStream;

impl Searcher {
    pub(crate) async fn search(
        &self,
        search: &Search,
        options: SqlOptions,
    ) -> Result<QueryStream, Error> {
        let (target, scope) =
            self.resolve(&search.table, search.model.as_deref(), &options).await?;
        self.search_in(target, scope, search, options).await
    }

    /// Searches with the model and the options of a profile. The active one must allow it too.
    pub(crate) async fn search_profile(
        &self,
        name: &str,
        mut search: Search,
        options: SqlOptions,
    ) -> Result<QueryStream, Error> {
        self.executor.read_index(&options).await?;
        let own = self.profile(name)?;
        if search.table.is_empty() {
            // An error would reveal the name of its table.
            self.executor.proposer.who.check_role(Role::Reader)?;
            let [only] = &own.profile.tables[..] else {
                return Err(SearchFault::Request {
                    reason: "the profile has several tables, or none; specify one",
                }
                .into());
            };
            search.table = only.to_string();
        }
        let (target, active) =
            self.resolve(&search.table, Some(&own.profile.embedding_model), &options).await?;
        let (table, model) = (search.table.as_str(), search.model.as_deref());
        let scope = self.scope_of(own, table, options.as_of, &target.bucket, model)?;
        let scope = Scope { keeps_loaded: active.keeps_loaded, ..scope };
        self.search_in(target, scope, &search, options).await
    }

    async fn search_in(
        &self,
        target: SearchTarget,
        scope: Scope,
        search: &Search,
        mut options: SqlOptions,
    ) -> Result<QueryStream, Error> {
        let plan = search.plan(&target, scope.has_profile)?;
        let sql = match (&search.vector, plan.vector_column()) {
            (Some(vector), _) => plan.sql(vector),
            (None, None) => plan.sql(&[]),
            (None, column) => plan.sql(
                &self
                    .embed_all(
                        &scope,
                        scope.options.query_prefix.as_deref(),
                        search.text.as_slice(),
                        column,
                    )
                    .await?
                    .concat(),
            ),
        };
        search.set(Arc::make_mut(options.settings.get_or_insert_default()));
        self.run(&sql, options).await
    }

    pub(crate) async fn document(
        &self,
        table: &str,
        column: Option<&str>,
        id: &str,
        options: SqlOptions,
    ) -> Result<QueryStream, Error> {
        let (target, _) = self.resolve(table, None, &options).await?;
        let keys: Vec<&str> = target.key_columns.iter().map(String::as_str).collect();
        let column = column.map_or_else(|| columns::only("key", &keys), Ok)?;
        let column = Fragment::name(columns::field(&target.schema, column)?.name());
        let parts = [Fragment::name(table), column, Fragment::string(id)];
        self.run(&compose("SELECT * FROM public.{} WHERE {} = {}", parts).into(), options).await
    }

    /// Waits until this node is as current as the options require, finds the table with the
    /// client's privileges, and checks it against the active profile.
    async fn resolve(
        &self,
        table: &str,
        model: Option<&str>,
        options: &SqlOptions,
    ) -> Result<(SearchTarget, Scope), Error> {
        let (executor, tables) = (&self.executor, &self.executor.tables);
        executor.read_index(options).await?;
        loop {
            let newest = executor.cx.applied();
            let at = tables.readable(options.as_of, newest)?;
            let engine = tables.engine_as_of(options.as_of, newest);
            let found = engine.search_target(table, at, &executor.proposer.who.rights);
            let chosen =
                |error: Error| if options.as_of.is_none() { error.overtaken_at(at) } else { error };
            let target = match found.map_err(|error| chosen(error.into())) {
                Err(Error::Overtaken { floor, .. }) => {
                    executor.cx.wait_applied(floor).await?;
                    continue;
                }
                found => found?,
            };
            let scope = self.scope(table, options.as_of, &target.bucket, model)?;
            return Ok((target, scope));
        }
    }

    /// Runs a query after [`Self::resolve`], which saves it a second round trip to the leader.
    async fn run(&self, sql: &Statement, options: SqlOptions) -> Result<QueryStream, Error> {
        let (executor, pending) = (&self.executor, Arc::default());
        match executor.sql_at(sql, executor.cx.applied(), options.clone(), &pending).await {
            Err(Error::Overtaken { .. }) => Box::pin(executor.sql(sql, options)).await,
            planned => planned,
        }
    }
}
