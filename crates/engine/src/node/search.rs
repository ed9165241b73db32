//! The facade's methods for search, embeddings and profiles.

use alluvium_types::{LogIndex, Profile, ProfileOptions};
use arrow::record_batch::RecordBatch;

use crate::api::{Caller, SqlOptions, Written};
use crate::error::Error;
use crate::node::Node;
use crate::search::{ActiveProfile, Embed, LoadedModel, ProfileInfo, Search, Searcher};
use crate::sql::stream::QueryStream;

impl Node {
    fn searcher(&self) -> Searcher {
        Searcher { executor: self.executor() }
    }

    /// Returns the best rows for a vector or a text, best first, with `_distance` or `_score`.
    ///
    /// # Errors
    /// [`Error::Search`] if the request is invalid, the active profile does not allow it, or Ollama
    /// fails; otherwise as [`Node::sql`].
    pub async fn search(&self, search: &Search, options: SqlOptions) -> Result<QueryStream, Error> {
        Box::pin(self.searcher().search(search, options)).await
    }

    /// Returns all columns of the rows whose `column` (by default the one key column) equals `id`.
    ///
    /// # Errors
    /// As [`Node::search`].
    pub async fn document(
        &self,
        table: &str,
        column: Option<&str>,
        id: &str,
        options: SqlOptions,
    ) -> Result<QueryStream, Error> {
        Box::pin(self.searcher().document(table, column, id, options)).await
    }

    /// Embeds texts for a table that the client may write, with `model` or that of the active
    /// profile.
    ///
    /// # Errors
    /// [`Error::Search`] if the active profile does not allow it, or Ollama fails.
    pub async fn embed(
        &self,
        table: &str,
        model: Option<&str>,
        texts: &[String],
    ) -> Result<Vec<Vec<f32>>, Error> {
        Box::pin(self.searcher().embed(table, model, texts)).await
    }

    /// Appends or upserts rows that lack the vector column. Every text is embedded before anything
    /// is proposed. A retry with the same sequence number returns the first result.
    ///
    /// # Errors
    /// As [`Node::embed`], and as [`Node::append`] or [`Node::upsert`].
    pub async fn append_embedded(
        &self,
        caller: &Caller,
        table: &str,
        upsert: bool,
        embed: &Embed,
        batches: Vec<RecordBatch>,
    ) -> Result<Written, Error> {
        Box::pin(self.searcher().append_embedded(caller, table, upsert, embed, batches)).await
    }

    /// Creates or replaces a profile. Its tables and models need not exist yet.
    ///
    /// # Errors
    /// If the profile is invalid, or would change the active one.
    pub async fn put_profile(
        &self,
        caller: &Caller,
        name: &str,
        profile: Profile,
    ) -> Result<Written, Error> {
        self.put_profile_with(caller, name, profile, ProfileOptions::default()).await
    }

    /// As [`Node::put_profile`], with options.
    ///
    /// # Errors
    /// Also if an option is invalid.
    pub async fn put_profile_with(
        &self,
        caller: &Caller,
        name: &str,
        profile: Profile,
        options: ProfileOptions,
    ) -> Result<Written, Error> {
        self.searcher().put_profile(caller, name, profile, options).await
    }

    /// Searches with the model and the options of a profile, which need not be active. An empty
    /// table name stands for its only table.
    ///
    /// # Errors
    /// As [`Node::search`], and if the profile does not exist or does not allow the search.
    pub async fn search_profile(
        &self,
        profile: &str,
        search: Search,
        options: SqlOptions,
    ) -> Result<QueryStream, Error> {
        Box::pin(self.searcher().search_profile(profile, search, options)).await
    }

    /// Returns the models that this node's Ollama server has in memory.
    ///
    /// # Errors
    /// Without the reader role on all tables, or if Ollama fails.
    pub async fn loaded_models(&self) -> Result<Vec<LoadedModel>, Error> {
        self.searcher().loaded_models().await
    }

    /// Loads a model into this node's Ollama server, where it stays.
    ///
    /// # Errors
    /// Without the admin role, or if Ollama fails.
    pub async fn preload_model(&self, model: &str) -> Result<(), Error> {
        self.searcher().preload_model(model).await
    }

    /// Unloads a model, if it is loaded.
    ///
    /// # Errors
    /// As [`Node::preload_model`].
    pub async fn unload_model(&self, model: &str) -> Result<(), Error> {
        self.searcher().unload_model(model).await
    }

    /// Drops a profile.
    ///
    /// # Errors
    /// If it does not exist, or is active.
    pub async fn drop_profile(&self, caller: &Caller, name: &str) -> Result<Written, Error> {
        self.searcher().drop_profile(caller, name).await
    }

    /// Lists the profiles in name order, with an index up to which the list is current.
    ///
    /// # Errors
    /// Without the reader role on all tables, or without a quorum.
    pub async fn profiles(&self) -> Result<(LogIndex, Vec<ProfileInfo>), Error> {
        self.searcher().profiles().await
    }

    /// Makes a profile the active one of the cluster. First, this node's Ollama server unloads the
    /// models that only the previous profile has, and then loads those that only this one has.
    ///
    /// # Errors
    /// If the profile does not exist, or Ollama fails; the previous profile then stays active.
    pub async fn activate_profile(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<ActiveProfile, Error> {
        Box::pin(self.searcher().activate_profile(caller, name, &self.bucket_admin())).await
    }

    /// Deactivates the active profile, if there is one, and then unloads its models. A failure of
    /// Ollama is only reported in the result.
    ///
    /// # Errors
    /// If `name` is given and is not the active profile.
    pub async fn deactivate_profile(
        &self,
        caller: &Caller,
        name: Option<&str>,
    ) -> Result<ActiveProfile, Error> {
        Box::pin(self.searcher().deactivate_profile(caller, name)).await
    }

    /// Returns the active profile and the models that this node's Ollama server has in memory.
    ///
    /// # Errors
    /// As [`Node::profiles`].
    pub async fn active_profile(&self) -> Result<ActiveProfile, Error> {
        Box::pin(self.searcher().active_profile()).await
    }
}
