//! Calls on profiles, which name the searchable tables and the models.

use alluvium_engine::Error;
use alluvium_engine::search::{ActiveProfile, ProfileInfo};
use alluvium_proto::v1;
use alluvium_types::{DatasetName, Profile, ProfileOptions};
use tonic::Status;

use super::{Calls, invalid};
use crate::convert;

impl Calls {
    /// Creates a profile, or replaces one that is not active.
    pub async fn put_profile(
        &self,
        request: v1::PutProfileRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let v1::PutProfileRequest { caller, name, definition } = request;
        let missing = || invalid("the profile (field \"definition\") is required");
        let v1::ProfileDefinition { tables, bucket, embedding_model, generation_model, options } =
            definition.ok_or_else(missing)?;
        let tables: Result<_, _> = tables.iter().map(|name| name.parse::<DatasetName>()).collect();
        let tables = tables.map_err(|error| self.failed(&Error::from(error)))?;
        let profile = Profile { tables, bucket, embedding_model, generation_model };
        let caller = convert::caller_from(caller);
        let v1::ProfileOptions {
            truncate,
            dimensions,
            num_ctx,
            query_prefix,
            document_prefix,
            bucket_url,
        } = options.unwrap_or_default();
        let options = ProfileOptions {
            truncate,
            dimensions,
            num_ctx,
            query_prefix,
            document_prefix,
            bucket_url,
        };
        let put = self.node.put_profile_with(&caller, &name, profile, options).await;
        self.written(&caller, put).await
    }

    /// Drops a profile that is not active.
    pub async fn drop_profile(
        &self,
        request: v1::ProfileRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let caller = convert::caller_from(request.caller);
        let dropped = self.node.drop_profile(&caller, &request.name).await;
        self.written(&caller, dropped).await
    }

    /// Lists the profiles.
    pub async fn list_profiles(&self) -> Result<v1::ListProfilesResponse, Status> {
        let (index, profiles) = self.node.profiles().await.map_err(|error| self.failed(&error))?;
        let profiles = profiles.into_iter().map(profile_to).collect();
        Ok(v1::ListProfilesResponse { profiles, index: index.0 })
    }

    /// Makes a profile the active one, and swaps the models in memory.
    pub async fn activate_profile(
        &self,
        request: v1::ProfileRequest,
    ) -> Result<v1::ActiveProfile, Status> {
        let caller = convert::caller_from(request.caller);
        let active = Box::pin(self.node.activate_profile(&caller, &request.name)).await;
        self.done(&caller, active).await.map(active_to)
    }

    /// Deactivates the active profile, and unloads its models.
    pub async fn deactivate_profile(
        &self,
        request: v1::DeactivateProfileRequest,
    ) -> Result<v1::ActiveProfile, Status> {
        let caller = convert::caller_from(request.caller);
        let active = Box::pin(self.node.deactivate_profile(&caller, request.name.as_deref())).await;
        self.done(&caller, active).await.map(active_to)
    }

    /// Reports the active profile and the models in memory.
    pub async fn get_active_profile(&self) -> Result<v1::ActiveProfile, Status> {
        let active = Box::pin(self.node.active_profile()).await;
        active.map(active_to).map_err(|error| self.failed(&error))
    }
}

fn profile_to(profile: ProfileInfo) -> v1::Profile {
    let Profile { tables, bucket, embedding_model, generation_model } = profile.profile;
    let tables = tables.iter().map(|table| table.as_str().to_owned()).collect();
    let ProfileOptions { truncate, dimensions, num_ctx, query_prefix, document_prefix, bucket_url } =
        profile.options;
    let options = Some(v1::ProfileOptions {
        truncate,
        dimensions,
        num_ctx,
        query_prefix,
        document_prefix,
        bucket_url,
    });
    let definition =
        v1::ProfileDefinition { tables, bucket, embedding_model, generation_model, options };
    v1::Profile { name: profile.name, definition: Some(definition), active: profile.is_active }
}

fn active_to(active: ActiveProfile) -> v1::ActiveProfile {
    v1::ActiveProfile {
        index: active.index.0,
        profile: active.profile.map(profile_to),
        unloaded: active.unloaded,
        preloaded: active.preloaded,
        models_in_memory: active.models_in_memory,
        ollama_error: active.ollama_error,
    }
}
