//! Profiles: their definitions, what the active one allows, and swapping models on activation.

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::ProfileRecord;
use alluvium_types::{
    Command, DatasetName, LogIndex, Maintenance, Profile, ProfileChange, ProfileFault,
    ProfileOptions, Rejection, Role,
};

use super::Searcher;
use crate::api::{Caller, Written};
use crate::buckets::admin::BucketAdmin;
use crate::error::{Error, SearchFault};
use crate::log::replay::Operation;
use crate::search::ollama::{Model, is_same_model};

/// A profile's catalog entry.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProfileInfo {
    /// Its name.
    pub name: String,
    /// Its definition.
    pub profile: Profile,
    /// The rest of its definition.
    pub options: ProfileOptions,
    /// Whether it is the cluster's active profile.
    pub is_active: bool,
}

/// The active profile, and the state of this node's Ollama server.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ActiveProfile {
    /// The log index of the change, or of the read.
    pub index: LogIndex,
    /// `None` if no profile is active.
    pub profile: Option<ProfileInfo>,
    /// The models that this call unloaded.
    pub unloaded: Vec<String>,
    /// The models that this call loaded.
    pub preloaded: Vec<String>,
    /// The models that Ollama has in memory, including those of its other clients.
    pub models_in_memory: Vec<String>,
    /// A failure of Ollama that did not fail the call. The lists may then be incomplete.
    pub ollama_error: Option<String>,
}

/// What a request on one table embeds with.
#[derive(Debug, Default)]
pub(super) struct Scope {
    pub(super) model: Option<String>,
    pub(super) options: ProfileOptions,
    pub(super) has_profile: bool,
    pub(super) keeps_loaded: bool,
}

impl Searcher {
    /// Refuses a table, bucket or model that the active profile does not allow. The table is the one
    /// that the name means in a read of an index.
    pub(super) fn scope(
        &self,
        table: &str,
        as_of: Option<LogIndex>,
        bucket: &str,
        model: Option<&str>,
    ) -> Result<Scope, Error> {
        match self.active()? {
            Some(active) => self.scope_of(active, table, as_of, bucket, model),
            None => Ok(Scope { model: model.map(str::to_owned), ..Scope::default() }),
        }
    }

    /// The same for any profile.
    pub(super) fn scope_of(
        &self,
        profile: ProfileInfo,
        table: &str,
        as_of: Option<LogIndex>,
        bucket: &str,
        model: Option<&str>,
    ) -> Result<Scope, Error> {
        if !self.is_listed(&profile.profile.tables, table, as_of.unwrap_or(LogIndex::MAX))? {
            let (table, profile) = (table.to_owned(), profile.name);
            return Err(SearchFault::OutsideProfile { table, profile }.into());
        }
        profile.scope(table, bucket, model)
    }

    /// A profile has the present names of the main branch. In the past or on a branch, they may be
    /// those of other tables.
    fn is_listed(&self, all: &[DatasetName], table: &str, at: LogIndex) -> Result<bool, Error> {
        let view = self.executor.proposer.names();
        let Ok(name) = table.parse::<DatasetName>() else { return Ok(false) };
        let is_present = view.branch().is_none() && at == LogIndex::MAX;
        if is_present || catalog::view_changed_at(view, &name)?.is_some() {
            return Ok(all.contains(&name));
        }
        let Some(key) = catalog::key_as_of(view, &name, at, LogIndex::MAX)? else {
            return Ok(false);
        };
        for listed in all {
            if catalog::is_in_profile(view, listed, key)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) fn profile(&self, name: &str) -> Result<ProfileInfo, Error> {
        let found =
            catalog::profiles(self.executor.cx.view())?.into_iter().find(|it| it.name == name);
        self.info(found.ok_or_else(|| refused(name, ProfileFault::NotFound))?)
    }

    fn info(
        &self,
        ProfileRecord { name, profile, is_active }: ProfileRecord,
    ) -> Result<ProfileInfo, Error> {
        let options = catalog::profile_options(self.executor.cx.view(), &name)?;
        Ok(ProfileInfo { name, profile, options, is_active })
    }

    /// Creates the bucket of a profile that has a place for it.
    async fn create_bucket(
        &self,
        actor: &str,
        of: &ProfileInfo,
        buckets: &BucketAdmin,
    ) -> Result<(), Error> {
        let Some((name, place)) = of.profile.bucket.as_ref().zip(of.options.bucket_place()) else {
            return Ok(());
        };
        if catalog::bucket(self.executor.cx.view(), name)?.is_some_and(|it| it.place.is_some()) {
            return Ok(());
        }
        match Box::pin(buckets.put_bucket(&Caller::named(actor), name, place, false)).await {
            Err(Error::Rejected(Rejection::BucketExists { .. })) => Ok(()),
            created => created.map(drop),
        }
    }

    pub(crate) async fn put_profile(
        &self,
        caller: &Caller,
        name: &str,
        profile: Profile,
        options: ProfileOptions,
    ) -> Result<Written, Error> {
        self.executor.proposer.who.check_role(Role::Admin)?;
        profile.check(name).map_err(|reason| refused(name, reason))?;
        // The oldest format that can.
        let change = match (name.to_owned(), options == ProfileOptions::default()) {
            (name, true) => ProfileChange::Put { name, profile },
            (name, false) => ProfileChange::PutWith { name, profile, options: options.into() },
        };
        self.propose(caller, change).await
    }

    pub(crate) async fn drop_profile(&self, caller: &Caller, name: &str) -> Result<Written, Error> {
        self.propose(caller, ProfileChange::Drop { name: name.to_owned() }).await
    }

    pub(crate) async fn profiles(&self) -> Result<(LogIndex, Vec<ProfileInfo>), Error> {
        let index = self.read_as(Role::Reader).await?;
        let records = catalog::profiles(self.executor.cx.view())?;
        Ok((index, records.into_iter().map(|it| self.info(it)).collect::<Result<_, _>>()?))
    }

    pub(crate) async fn active_profile(&self) -> Result<ActiveProfile, Error> {
        let index = self.read_as(Role::Reader).await?;
        self.report(index).await
    }

    pub(crate) async fn activate_profile(
        &self,
        caller: &Caller,
        name: &str,
        buckets: &BucketAdmin,
    ) -> Result<ActiveProfile, Error> {
        self.executor.proposer.who.check_role(Role::Admin)?;
        let change = ProfileChange::Activate { name: name.to_owned() };
        if self.executor.proposer.is_retry(caller).await? {
            // A retry gets its first response from the log, and must not swap models again.
            return self.report(self.propose(caller, change).await?.index).await;
        }
        let (index, profiles) = self.profiles().await?;
        let Some(new) = profiles.iter().find(|profile| profile.name == name) else {
            return Err(refused(name, ProfileFault::NotFound));
        };
        let old = profiles.iter().find(|profile| profile.is_active);
        let old_models = old.map(ProfileInfo::models).unwrap_or_default();
        let mut state =
            ActiveProfile::new(index, Some(ProfileInfo { is_active: true, ..new.clone() }));
        let (unload, preload) =
            (without(&old_models, &new.models()), without(&new.models(), &old_models));
        let activation = async {
            self.swap(&unload, &preload, &mut state).await?;
            // A restart of Ollama has lost the models that both profiles have.
            let mut lost = without(&new.models(), &preload);
            lost.retain(|model| !state.has_loaded(*model));
            if !lost.is_empty() {
                self.swap(&[], &lost, &mut state).await?;
            }
            self.create_bucket(&caller.actor, new, buckets).await?;
            self.propose(caller, change).await
        };
        match Box::pin(activation).await {
            Ok(written) => state.index = written.index,
            Err(error) => {
                if let Err(cause) = self.restore_models(&preload, &mut state).await {
                    tracing::warn!(%cause, "could not restore the models after a failed activation");
                }
                return Err(error);
            }
        }

        // Until the entry was applied, a search under the old profile could load its model again.
        if unload.iter().any(|model| state.has_loaded(*model)) {
            state.unloaded.clear();
            self.release(&unload, &mut state).await;
        }
        Ok(state)
    }

    pub(crate) async fn deactivate_profile(
        &self,
        caller: &Caller,
        name: Option<&str>,
    ) -> Result<ActiveProfile, Error> {
        let index = self.read_as(Role::Admin).await?;
        if let Some(first) = self.executor.proposer.replay(caller, Operation::Maintain).await? {
            return self.report(first.index).await;
        }
        let active = self.active()?;
        let Some(name) = name.or(active.as_ref().map(|active| active.name.as_str())) else {
            return self.report(index).await;
        };
        let written =
            self.propose(caller, ProfileChange::Deactivate { name: name.to_owned() }).await?;
        let mut state = ActiveProfile::new(written.index, None);
        self.release(&active.as_ref().map(ProfileInfo::models).unwrap_or_default(), &mut state)
            .await;
        Ok(state)
    }

    /// Returns to the models of the active profile, after an activation has tried to load others.
    async fn restore_models(
        &self,
        tried: &[Model<'_>],
        state: &mut ActiveProfile,
    ) -> Result<(), Error> {
        let active = self.active()?;
        let wanted = active.as_ref().map(ProfileInfo::models).unwrap_or_default();
        // Ollama may refuse to unload a model that it has refused to load.
        let unloaded = self.swap(&without(tried, &wanted), &[], state).await;
        self.swap(&[], &wanted, state).await.and(unloaded)
    }

    /// Unloads before it preloads, because both may not fit in memory.
    async fn swap(
        &self,
        unload: &[Model<'_>],
        preload: &[Model<'_>],
        state: &mut ActiveProfile,
    ) -> Result<(), Error> {
        let ollama = self.ollama()?;
        let swap = async {
            for model in unload {
                ollama.unload(model.name()).await?;
                state.unloaded.push(model.name().to_owned());
            }
            for model in preload {
                ollama.preload(*model).await?;
                state.preloaded.push(model.name().to_owned());
            }
            state.models_in_memory = ollama.models_in_memory().await?;
            Ok::<(), SearchFault>(())
        };
        self.executor.cx.unless_stopping(Box::pin(swap)).await
    }

    /// Unloads models and lists the rest, where a failure must not fail the call.
    async fn release(&self, unload: &[Model<'_>], state: &mut ActiveProfile) {
        state.ollama_error = self.swap(unload, &[], state).await.err().map(|it| it.to_string());
    }

    async fn report(&self, index: LogIndex) -> Result<ActiveProfile, Error> {
        let mut state = ActiveProfile::new(index, self.active()?);
        self.release(&[], &mut state).await;
        Ok(state)
    }

    async fn read_as(&self, role: Role) -> Result<LogIndex, Error> {
        self.executor.proposer.who.check_role(role)?;
        self.executor.cx.check_trusted()?;
        self.executor.proposer.linearizable().await
    }

    pub(super) fn active(&self) -> Result<Option<ProfileInfo>, Error> {
        catalog::active_profile(self.executor.cx.view())?.map(|it| self.info(it)).transpose()
    }

    async fn propose(&self, caller: &Caller, change: ProfileChange) -> Result<Written, Error> {
        let command = Command::Maintenance(Maintenance::Profile(change));
        let response = Box::pin(self.executor.proposer.propose(caller, command, &[])).await?;
        Ok(Written { index: response.index, count: 1 })
    }
}

impl ProfileInfo {
    /// Refuses a bucket or model that it does not allow.
    fn scope(self, table: &str, bucket: &str, model: Option<&str>) -> Result<Scope, Error> {
        let Self { name, profile, options, is_active } = self;
        let table = table.to_owned();
        if let Some(allowed) = profile.bucket.filter(|allowed| allowed != bucket) {
            let bucket = bucket.to_owned();
            return Err(SearchFault::OutsideBucket { table, bucket, profile: name, allowed }.into());
        }
        let allowed = profile.embedding_model;
        if let Some(model) = model.filter(|model| !is_same_model(model, &allowed)) {
            let model = model.to_owned();
            return Err(SearchFault::OtherModel { model, profile: name, allowed }.into());
        }
        Ok(Scope { model: Some(allowed), options, has_profile: true, keeps_loaded: is_active })
    }

    fn models(&self) -> Vec<Model<'_>> {
        let embedding = [Model::Embedding(&self.profile.embedding_model, &self.options)];
        let generation = self.profile.generation_model.as_deref().map(Model::Generation);
        [embedding.to_vec(), without(generation.as_slice(), &embedding)].concat()
    }
}

impl ActiveProfile {
    fn has_loaded(&self, model: Model<'_>) -> bool {
        self.models_in_memory.iter().any(|loaded| is_same_model(loaded, model.name()))
    }

    fn new(index: LogIndex, profile: Option<ProfileInfo>) -> Self {
        let (unloaded, preloaded, models_in_memory) = (Vec::new(), Vec::new(), Vec::new());
        Self { index, profile, unloaded, preloaded, models_in_memory, ollama_error: None }
    }
}

fn refused(name: &str, reason: ProfileFault) -> Error {
    Error::Rejected(Rejection::Profile { name: name.to_owned(), reason })
}

fn without<'a>(models: &[Model<'a>], others: &[Model<'_>]) -> Vec<Model<'a>> {
    let mut models = models.to_vec();
    models.retain(|model| !others.iter().any(|other| is_same_model(model.name(), other.name())));
    models
}
