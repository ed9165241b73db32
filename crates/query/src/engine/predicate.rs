//! Resolves the condition of a `DELETE` to the keys that it matches.

use std::sync::Arc;
use std::time::Duration;

use alluvium_scan::metrics::DONE;
use alluvium_scan::request::QueryRequest;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::snapshot::uncommitted::Pending;
use alluvium_scan::sql::Statement;
use alluvium_semantics::error::Error;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{LogIndex, Rights, UserName};

use super::QueryEngine;
use crate::exec::planning_thread::on_planning_thread;
use crate::exec::runner;
use crate::exec::stream::Limits;
use crate::statement::delete_keys::{self, ResolvedKeys};

impl QueryEngine {
    /// Returns the distinct keys of the visible rows for which `predicate` is true. It
    /// is listed as a running query of `user`.
    ///
    /// # Errors
    /// [`Error::Predicate`] for a nondeterministic predicate, [`Error::KeyNotUnique`] when
    /// deleting the keys would delete rows that do not match, and any error of a scan.
    pub async fn resolve_predicate(
        &self,
        dataset: &DatasetRecord,
        at: LogIndex,
        predicate: &str,
        (pending, user): (&Arc<Pending>, Option<UserName>),
    ) -> Result<ResolvedKeys, Error> {
        Ok(self.read_matching_keys(dataset, at, &predicate.into(), (pending, user)).await?.0)
    }

    /// Like [`Self::resolve_predicate`], and also returns its [`keys_read`](crate::QueryStats::keys_read).
    ///
    /// # Errors
    /// As [`Self::resolve_predicate`].
    pub async fn read_matching_keys(
        &self,
        dataset: &DatasetRecord,
        at: LogIndex,
        predicate: &Statement,
        (pending, user): (&Arc<Pending>, Option<UserName>),
    ) -> Result<(ResolvedKeys, Option<Vec<Vec<u8>>>), Error> {
        let request = QueryRequest { user, ..QueryRequest::at(at) };
        let default = Duration::from_millis(self.config.default_timeout_ms);
        let mut limits = Limits::new(default, request.cancel.cancelled());
        let memory_bytes = self.streaming.memory_of(&request);
        // The predicate can name only the table's own columns.
        let scope = Arc::new(self.scope(at, pending, (Rights::default(), None))?);
        let shown = format!("DELETE FROM {} WHERE {}", dataset.name, predicate.text());
        let mut listed = self.list(&shown, &request, &scope);
        listed.begin();
        let resolved = self.resolve(dataset.clone(), Arc::clone(&scope), predicate, memory_bytes);
        let resolved = limits.hold(runner::run(self.streaming.spawner.as_ref(), resolved)).await;
        listed.end(resolved.as_ref().map_or_else(|error| error.kind().name(), |_| DONE));
        Ok((resolved?, scope.stats.keys_read(dataset.dataset)))
    }

    fn resolve(
        &self,
        dataset: DatasetRecord,
        scope: Arc<QueryScope>,
        predicate: &Statement,
        memory_bytes: usize,
    ) -> impl Future<Output = Result<ResolvedKeys, Error>> + use<> {
        let (memory, planner) = (Arc::clone(&self.streaming.memory), Arc::clone(&self.planner));
        let predicate = predicate.clone();
        async move {
            let memory = memory.take(memory_bytes).await?;
            let (planned, _memory) = on_planning_thread(move || async move {
                let state = planner.state(&scope, memory_bytes)?;
                let made = scope.pending.made(dataset.name.as_str());
                let dataset = match made.filter(|(made, _)| made.dataset == dataset.dataset) {
                    Some((_, schema)) => DatasetAt::with_schema(dataset, schema.clone(), scope.at),
                    None => DatasetAt::of(&scope.sources.view, dataset, scope.at)?,
                };
                let planned =
                    delete_keys::plan(&state, &scope, dataset, &predicate, memory_bytes).await?;
                Ok((planned, memory))
            })
            .await?;
            planned.resolve().await
        }
    }
}
