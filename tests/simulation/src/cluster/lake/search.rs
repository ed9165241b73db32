//! Requested trials, evaluation sets and search profiles, in the runs that have them.
//!
//! The indexed table stays empty, because simulated rows have no vectors. Some commands are invalid
//! on purpose: every node must reject the same ones.

use alluvium_state_machine::{MemoryStore, catalog};
use alluvium_stdx::Prng;
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{
    Command, DataType, DatasetKey, Field, FieldId, IndexChange, IndexMethod, IndexOptions,
    IndexSetting, Maintenance, Metric, NewIndex, Profile, ProfileChange, ProfileOptions,
    TrialRequest, TuningChange,
};

use super::clones::NO_FAULT;
use super::errands::{NAME, dataset_of, table};
use crate::cluster::Cluster;

const TABLE: &str = "vectors";
const COLUMN: &str = "embedding";
const INDEX: &str = "nearest";
const PROFILES: u64 = 3;

impl Cluster {
    pub(super) fn change_search(&mut self) {
        let Some(store) = self.leading_store() else { return };
        if catalog::format(store.as_ref()).expect(NO_FAULT) < IDENTITY_FORMAT {
            return self.raise_format(IDENTITY_FORMAT);
        }
        let Some(lake) = &mut self.lake else { return };
        let command = if lake.prng.one_in(3) {
            Command::Maintenance(Maintenance::Profile(profile_change(&mut lake.prng)))
        } else {
            index_command(&store, &mut lake.prng)
        };
        self.have_done(command, Vec::new());
    }
}

/// Returns the command that creates the table or its index, or a change once both exist.
fn index_command(store: &MemoryStore, prng: &mut Prng) -> Command {
    let Some(dataset) = dataset_of(store, TABLE).map(|it| it.dataset) else {
        let mut register = table(TABLE, prng);
        register.schema.fields.push(Field {
            id: FieldId(0),
            name: COLUMN.to_owned(),
            data_type: DataType::Vector(8),
            nullable: true,
        });
        return Command::Register(register);
    };
    if catalog::indexes(store, dataset).expect(NO_FAULT).is_empty() {
        let method = IndexMethod::named("hnsw", Metric::L2).expect("a known method");
        let index = NewIndex {
            name: Some(INDEX.to_owned()),
            columns: vec![COLUMN.to_owned()],
            options: IndexOptions::of(method),
            if_absent: false,
        };
        return Command::Maintenance(Maintenance::CreateIndex { dataset, index });
    }
    let change = if prng.one_in(16) {
        IndexChange::Drop
    } else {
        IndexChange::Tuning(tuning_change(store, dataset, prng))
    };
    Command::Maintenance(Maintenance::AlterIndex { dataset, name: INDEX.to_owned(), change })
}

fn tuning_change(store: &MemoryStore, dataset: DatasetKey, prng: &mut Prng) -> TuningChange {
    match prng.below(9) {
        0..=2 => TuningChange::Enqueue(vec![request(prng), request(prng)]),
        3 | 4 => {
            let queue = catalog::tuning(store, dataset, INDEX).expect(NO_FAULT).queue;
            TuningChange::Dequeue(prng.pick(&queue).cloned().unwrap_or_default())
        }
        5 => TuningChange::Cancel,
        6 => TuningChange::Evaluation(None),
        // Another errand drops this table, also while it is the evaluation set.
        _ => TuningChange::Evaluation(dataset_of(store, NAME).map(|it| it.dataset)),
    }
}

fn request(prng: &mut Prng) -> TrialRequest {
    match prng.below(8) {
        // HNSW has no such parameter.
        0 => vec![IndexSetting::Probes(4)],
        1 | 2 => Vec::new(),
        3 | 4 => vec![IndexSetting::EfSearch(80)],
        _ => vec![IndexSetting::M(8), IndexSetting::EfSearch(20)],
    }
}

fn profile_change(prng: &mut Prng) -> ProfileChange {
    let name = format!("profile{}", prng.below(PROFILES));
    let profile = Profile {
        tables: vec![TABLE.parse().expect("a legal name")],
        bucket: None,
        embedding_model: "model".to_owned(),
        generation_model: None,
    };
    match prng.below(8) {
        0 => ProfileChange::Drop { name },
        1 => ProfileChange::Activate { name },
        2 => ProfileChange::Deactivate { name },
        3 => ProfileChange::Put { name, profile },
        _ => ProfileChange::PutWith { name, profile, options: Box::new(profile_options(prng)) },
    }
}

fn profile_options(prng: &mut Prng) -> ProfileOptions {
    ProfileOptions {
        truncate: prng.one_in(2).then(|| prng.one_in(2)),
        // Zero is rejected.
        dimensions: prng.pick(&[None, None, Some(0), Some(4), Some(8)]).copied().flatten(),
        num_ctx: prng.one_in(2).then_some(512),
        query_prefix: prng.one_in(2).then(|| "query: ".to_owned()),
        document_prefix: prng.one_in(2).then(|| "document: ".to_owned()),
        bucket_url: None,
    }
}
