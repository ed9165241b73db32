//! Search requests, embedding of texts, and the profiles that restrict both.
//!
//! A search is translated to SQL. Texts are embedded before anything is proposed, so the log holds
//! vectors and applying it never depends on a model.

mod columns;
mod embedding;
mod models;
mod ollama;
mod profiles;
mod query;
mod request;

pub use embedding::Embed;
pub use ollama::LoadedModel;
pub use profiles::{ActiveProfile, ProfileInfo};
pub use request::{Mode, Search};

use crate::error::SearchFault;
use crate::runtime::ollama::Ollama;
use crate::sql::query::SqlExecutor;

/// Searches, embeds and changes profiles on behalf of one client.
#[derive(Debug)]
pub(crate) struct Searcher {
    pub(crate) executor: SqlExecutor,
}

impl Searcher {
    fn ollama(&self) -> Result<Ollama, SearchFault> {
        self.executor.cx.config.machine.ollama().ok_or(SearchFault::NoOllama)
    }
}
