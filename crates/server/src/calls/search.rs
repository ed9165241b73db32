//! Calls that search, fetch by ID and embed texts.

use std::time::Duration;

use alluvium_engine::search::{Embed, Mode, Search};
use alluvium_engine::{QueryStream, SqlOptions};
use alluvium_proto::v1;
use alluvium_types::ErrorKind;
use tonic::Status;

use super::indexes::metric_from;
use super::{Calls, invalid};
use crate::answer::Answer;
use crate::failures::status;
use crate::ingest::{self, SentRows};
use crate::limits::EMBED_TEXTS_MAX;

impl Calls {
    /// Starts a search whose result will be encoded for a client.
    pub(crate) async fn search(
        &self,
        request: v1::SearchRequest,
        limit: Duration,
    ) -> Result<Answer, Status> {
        Ok(Answer::new(self.node.clone(), self.search_batches(request, limit).await?))
    }

    /// Starts a search, with the time limit of [`Calls::query_batches`].
    pub async fn search_batches(
        &self,
        request: v1::SearchRequest,
        limit: Duration,
    ) -> Result<QueryStream, Status> {
        let options = self.read_options(request.read, limit)?;
        let search = search_from(request)?;
        Box::pin(self.node.search(&search, options)).await.map_err(|error| self.failed(&error))
    }

    /// Searches with the model and the options of a profile.
    pub(crate) async fn search_profile(
        &self,
        profile: &str,
        request: v1::SearchRequest,
        limit: Duration,
    ) -> Result<Answer, Status> {
        let options = self.read_options(request.read, limit)?;
        let rows = self.node.search_profile(profile, search_from(request)?, options).await;
        Ok(Answer::new(self.node.clone(), rows.map_err(|error| self.failed(&error))?))
    }

    /// Fetches the rows with an ID. It is an error if there is none.
    pub(crate) async fn get_document(
        &self,
        request: v1::GetDocumentRequest,
        limit: Duration,
    ) -> Result<Answer, Status> {
        let v1::GetDocumentRequest { name, id, column, read } = request;
        let options = self.read_options(read, limit)?;
        let rows = Box::pin(self.node.document(&name, column.as_deref(), &id, options)).await;
        let mut answer = Answer::new(self.node.clone(), rows.map_err(|error| self.failed(&error))?);
        if !answer.has_rows().await? {
            let message = format!("{name:?} has no row with ID {id:?}");
            return Err(status(ErrorKind::NotFound, message, None));
        }
        Ok(answer)
    }

    pub(super) fn read_options(
        &self,
        read: Option<v1::ReadOptions>,
        limit: Duration,
    ) -> Result<SqlOptions, Status> {
        let v1::ReadOptions { as_of, at_least, local, max_stale_ms } = read.unwrap_or_default();
        let plain = v1::QueryRequest::default();
        self.sql_options(&v1::QueryRequest { as_of, at_least, local, max_stale_ms, ..plain }, limit)
    }

    /// Converts texts to vectors for a table. Nothing is written.
    pub async fn embed(&self, request: v1::EmbedRequest) -> Result<v1::EmbedResponse, Status> {
        let v1::EmbedRequest { name, model, texts } = request;
        if EMBED_TEXTS_MAX < texts.len() {
            let message = format!("too many texts: {} (limit {EMBED_TEXTS_MAX})", texts.len());
            return Err(status(ErrorKind::ResourceExhausted, message, None));
        }
        let vectors = Box::pin(self.node.embed(&name, model.as_deref(), &texts)).await;
        let vectors = vectors.map_err(|error| self.failed(&error))?.into_iter();
        Ok(v1::EmbedResponse { vectors: vectors.map(|values| v1::Vector { values }).collect() })
    }

    /// Embeds a text column of all rows, then appends or upserts the rows atomically.
    pub async fn append_embedded(
        &self,
        request: v1::AppendEmbeddedRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let v1::AppendEmbeddedRequest { target, text_column, vector_column, model, arrow_stream } =
            request;
        let target = target.ok_or_else(|| invalid("the table (field \"target\") is required"))?;
        let embed = Embed { text_column, vector_column, model };
        let rows = SentRows::Stream(arrow_stream);
        Box::pin(ingest::append_embedded(&self.node, target, &embed, rows)).await
    }
}

fn search_from(request: v1::SearchRequest) -> Result<Search, Status> {
    Ok(Search {
        table: request.name,
        vector: request.vector.map(|vector| vector.values),
        text: request.text,
        mode: request.mode.as_deref().map(mode_from).transpose()?,
        k: request.k,
        filter: request.filter,
        columns: request.columns,
        vector_column: request.vector_column,
        text_column: request.text_column,
        metric: request.metric.as_deref().map(metric_from).transpose()?,
        model: request.model,
        ef_search: request.ef_search,
        probes: request.probes,
        exact: request.exact,
    })
}

fn mode_from(name: &str) -> Result<Mode, Status> {
    match name {
        "vector" => Ok(Mode::Vector),
        "text" => Ok(Mode::Text),
        "hybrid" => Ok(Mode::Hybrid),
        _ => {
            Err(invalid(&format!("unknown search mode {name:?}: expected vector, text or hybrid")))
        }
    }
}
