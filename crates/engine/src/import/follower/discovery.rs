//! Gives each new table of a followed schema a table and a connector here.

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::SchemaConnectorRecord;

use super::{Failure, Follower, POLL_EVERY, SILENCE_MAX, SURVEY_EVERY};
use crate::api::Caller;
use crate::error::error_chain;
use crate::import::schemas::summary;
use crate::import::sources::SourceKey;
use crate::import::status::Subject;
use crate::tables::appender::loader::LoadMode;

impl Follower {
    pub(super) async fn discover_tables(&self) {
        loop {
            let (schemas, mut problems) = (self.schemas(), Vec::new());
            for schema in &schemas {
                let found =
                    tokio::time::timeout(SILENCE_MAX, Box::pin(self.add_tables(schema))).await;
                let problem = found
                    .unwrap_or(Err(Failure::silence()))
                    .unwrap_or_else(|failure| failure.message());
                problems.extend(problem.map(|it| format!("schema {}: {it}", schema.name)));
            }
            self.report(Subject::Discovery, (!problems.is_empty()).then(|| problems.join("; ")));
            let until = self.now() + SURVEY_EVERY;
            while self.now() < until && self.schemas() == schemas {
                tokio::time::sleep(POLL_EVERY).await;
            }
        }
    }

    fn schemas(&self) -> Vec<SchemaConnectorRecord> {
        // Metadata that cannot be read has an alarm of its own.
        let mut all = catalog::schema_connectors(self.cx().view()).unwrap_or_default();
        all.retain(|it| {
            it.pause.is_none()
                && SourceKey::new(&it.connector.url, &it.connector.password) == self.key
        });
        all
    }

    /// Returns which tables could not be added, and why.
    async fn add_tables(&self, schema: &SchemaConnectorRecord) -> Result<Option<String>, Failure> {
        self.synchronize().await?;
        let (importer, caller) = (&self.importer, Caller::named(&schema.actor));
        let (tables, mut problems) = importer
            .new_tables(&schema.name, &schema.connector, &schema.dropped, LoadMode::Append)
            .await?;
        for table in tables {
            if let Err(error) =
                importer.propose(&caller, importer.add_steps(&schema.name, &table).await?).await
            {
                problems.push(format!("table {}: {}", table.source_table, error_chain(&error)));
            }
        }
        Ok(summary(&problems))
    }
}
