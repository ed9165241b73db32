//! Loading, unloading and listing the models of this node's Ollama server. Nothing is logged.

use alluvium_types::{ProfileOptions, Role};

use super::Searcher;
use crate::error::{Error, SearchFault};
use crate::search::ollama::{LoadedModel, Model, is_same_model};

impl Searcher {
    pub(crate) async fn loaded_models(&self) -> Result<Vec<LoadedModel>, Error> {
        self.executor.proposer.who.check_role(Role::Reader)?;
        self.executor.cx.unless_stopping(Box::pin(self.ollama()?.loaded())).await
    }

    pub(crate) async fn preload_model(&self, name: &str) -> Result<(), Error> {
        self.executor.proposer.who.check_role(Role::Admin)?;
        // With another context length, Ollama would load the model again at its first use.
        let active = self.active()?.filter(|it| is_same_model(&it.profile.embedding_model, name));
        let (ollama, options) =
            (self.ollama()?, active.map_or_else(ProfileOptions::default, |it| it.options));
        let preload = async {
            match ollama.preload(Model::Generation(name)).await {
                Err(SearchFault::OllamaRefused { status: 400, .. }) => {
                    ollama.preload(Model::Embedding(name, &options)).await
                }
                loaded => loaded,
            }
        };
        self.executor.cx.unless_stopping(Box::pin(preload)).await
    }

    pub(crate) async fn unload_model(&self, name: &str) -> Result<(), Error> {
        self.executor.proposer.who.check_role(Role::Admin)?;
        self.executor.cx.unless_stopping(Box::pin(self.ollama()?.unload(name))).await
    }
}
