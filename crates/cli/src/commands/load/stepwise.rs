//! A load into a cluster with older members, which need a call each for the new table, the rows and
//! the rejected rows.

use std::sync::{Arc, OnceLock};

use alluvium_ingest::Options;
use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;

use super::Load;
use super::files::{Files, Summary};
use super::rejects::Rejects;
use crate::args::Condition;
use crate::backend::dataset_request;
use crate::commands::caller;
use crate::commands::rows::{self, Write, schema_of};
use crate::failure::Failure;
use crate::terminal::note;

impl Load<'_> {
    pub(super) async fn load_stepwise(
        &self,
        files: &Files,
        table: &v1::Dataset,
        rejects: Option<&v1::Dataset>,
        condition: Condition,
    ) -> Result<(v1::LoadResponse, Arc<OnceLock<Summary>>), Failure> {
        let rejects = match rejects {
            Some(table) => Some(self.register_if_new(table, Condition::default()).await?),
            None => None,
        };
        let (is_new, table) =
            (table.changed_at == 0, &self.register_if_new(table, condition).await?);
        let (mode, source) = (self.arguments.mode, &self.inputs.sources.join(", "));
        let how = (
            Write::Load { mode, source, table, rejects: None },
            if is_new { Condition::default() } else { condition },
        );
        let loaded = Box::pin(rows::write(files, how, table, self.backend, self.settings)).await;
        if is_new && loaded.as_ref().is_err_and(|failure| !failure.ambiguous) {
            self.drop_if_unchanged(table).await;
        }
        let (written, summary) = loaded?;
        if let Some((table, summary)) = rejects.zip(summary.get()) {
            Box::pin(self.record(&summary.rejects, &table, written.index)).await?;
        }
        Ok((written, summary))
    }

    async fn register_if_new(
        &self,
        table: &v1::Dataset,
        condition: Condition,
    ) -> Result<v1::Dataset, Failure> {
        if 0 < table.changed_at {
            return Ok(table.clone());
        }
        let created = self
            .backend
            .register(&caller(self.settings, condition), &table.name, &schema_of(table)?, "local")
            .await?;
        self.backend.dataset(&table.name, Some(created.index)).await
    }

    /// Appends the rejected rows of the load that committed at `index`.
    async fn record(
        &self,
        rejects: &Rejects,
        table: &v1::Dataset,
        index: u64,
    ) -> Result<(), Failure> {
        let Some(source) = rejects.source() else { return Ok(()) };
        let (schema, files) = (schema_of(table)?, vec![source.into()]);
        let (name, options) = (table.name.clone(), Options::default());
        let files = Files { table: name, schema, files, options, sends_origins: false };
        let how = (Write::Plain { upsert: false }, Condition::default());
        let Err(failure) = rows::write(&files, how, table, self.backend, self.settings).await
        else {
            return Ok(());
        };
        let message = format!(
            "the load committed at index {index}, but recording its rejected rows failed: {failure}"
        );
        let hint = match rejects.keep() {
            Some(kept) => {
                format!("do not repeat the load; the rejected rows are in {}", kept.display())
            }
            None => "do not repeat the load".to_owned(),
        };
        Err(Failure { message, hint: Some(hint), retryable: false, ..failure })
    }

    async fn drop_if_unchanged(&self, table: &v1::Dataset) {
        let condition = Condition { expected_index: Some(table.changed_at) };
        let request = dataset_request(&caller(self.settings, condition), &table.name);
        let dropped =
            self.backend.write(request, Calls::drop_and_purge, LakeClient::drop_and_purge);
        if let Err(failure) = dropped.await {
            note(&format!("table {} remains: {failure}", table.name));
        }
    }
}
