//! `alluvium profile`: the searchable tables and the Ollama models of a cluster.

use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::Calls;
use alluvium_server::convert::caller_to;
use serde_json::json;

use super::caller;
use crate::args::{Condition, Profile};
use crate::backend::Backend;
use crate::config::Settings;
use crate::failure::Failure;
use crate::output::{Record, print_record, print_records};

const FIELDS: [&str; 12] = [
    "name",
    "active",
    "tables",
    "bucket",
    "embedding_model",
    "generation_model",
    "truncate",
    "dimensions",
    "num_ctx",
    "query_prefix",
    "document_prefix",
    "bucket_url",
];

pub(super) async fn run(
    command: Profile,
    backend: &Backend,
    settings: &Settings,
) -> Result<(), Failure> {
    let caller = Some(caller_to(&caller(settings, Condition::default())));
    let changed = |written: v1::WriteResponse| vec![("index", json!(written.index))];
    let record = match command {
        Profile::Put {
            name,
            tables,
            embedding_model,
            generation_model,
            in_bucket: bucket,
            options,
        } => {
            let options = Some((*options).into());
            let definition = Some(v1::ProfileDefinition {
                tables,
                bucket,
                embedding_model,
                generation_model,
                options,
            });
            let request = v1::PutProfileRequest { caller, name, definition };
            changed(backend.write(request, Calls::put_profile, LakeClient::put_profile).await?)
        }
        Profile::Drop { name } => {
            let request = v1::ProfileRequest { caller, name };
            changed(backend.write(request, Calls::drop_profile, LakeClient::drop_profile).await?)
        }
        Profile::List => {
            let embedded = async |calls: &Calls, _| calls.list_profiles().await;
            let list =
                backend.read(v1::ListProfilesRequest {}, embedded, LakeClient::list_profiles);
            let records: Vec<_> = list.await?.profiles.into_iter().map(profile_record).collect();
            return print_records(settings.output, &FIELDS, &records);
        }
        Profile::Activate { name } => {
            let request = v1::ProfileRequest { caller, name };
            let call =
                backend.write(request, Calls::activate_profile, LakeClient::activate_profile);
            active_record(&call.await?)
        }
        Profile::Deactivate => {
            let request = v1::DeactivateProfileRequest { caller, name: None };
            let call =
                backend.write(request, Calls::deactivate_profile, LakeClient::deactivate_profile);
            active_record(&call.await?)
        }
        Profile::Active => {
            let embedded = async |calls: &Calls, _| calls.get_active_profile().await;
            let request = v1::GetActiveProfileRequest {};
            active_record(&backend.read(request, embedded, LakeClient::get_active_profile).await?)
        }
    };
    print_record(settings.output, &record)
}

fn profile_record(profile: v1::Profile) -> Record {
    let definition = profile.definition.unwrap_or_default();
    let options = definition.options.unwrap_or_default();
    vec![
        ("name", json!(profile.name)),
        ("active", json!(profile.active)),
        ("tables", json!(definition.tables)),
        ("bucket", json!(definition.bucket)),
        ("embedding_model", json!(definition.embedding_model)),
        ("generation_model", json!(definition.generation_model)),
        ("truncate", json!(options.truncate)),
        ("dimensions", json!(options.dimensions)),
        ("num_ctx", json!(options.num_ctx)),
        ("query_prefix", json!(options.query_prefix)),
        ("document_prefix", json!(options.document_prefix)),
        ("bucket_url", json!(options.bucket_url)),
    ]
}

fn active_record(active: &v1::ActiveProfile) -> Record {
    vec![
        ("index", json!(active.index)),
        ("profile", json!(active.profile.as_ref().map(|profile| &profile.name))),
        ("unloaded", json!(active.unloaded)),
        ("preloaded", json!(active.preloaded)),
        ("models_in_memory", json!(active.models_in_memory)),
        ("ollama_error", json!(active.ollama_error)),
    ]
}
