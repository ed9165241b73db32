//! Sequences as relations, and the rows of `pg_sequence` and `pg_sequences`.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array};

use alluvium_relations::schemas::split;
use alluvium_relations::sequences::{position, row};
use alluvium_scan::oids::oid_of_name;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::SequenceRecord;
use alluvium_types::{
    DatasetKey, FieldId, LogIndex, Object, SequenceDefault, SequenceId, SequenceOptions,
    SequencePosition,
};

use super::definitions::qualified;
use super::functions::OWNER;
use super::relations::Relation;
use super::tables::{Columns, flags, numbers, texts};

/// What a relation has that is a sequence.
pub(super) struct Sequence {
    pub(super) options: SequenceOptions,
    pub(super) position: SequencePosition,
    /// The OID of the table and the position of the column, from one, that it is listed with.
    pub(super) owner: Option<(i32, i16)>,
    pub(super) is_identity: bool,
}

pub(super) fn oid_of_sequence(id: SequenceId) -> i32 {
    oid_of_name(&id.to_string())
}

impl Sequence {
    /// Returns the OID and the name of its type.
    pub(super) fn data_type(&self) -> (i32, &'static str) {
        match self.options.bits {
            16 => (21, "smallint"),
            32 => (23, "integer"),
            _ => (20, "bigint"),
        }
    }
}

/// Returns the sequences that go with some tables, and gives the defaults of those their names.
pub(super) fn relations(
    tables: &mut [Relation],
    scope: &QueryScope,
) -> Result<Vec<Relation>, Error> {
    let mut found = Vec::new();
    for sequence in catalog::sequences(scope.sources.view.as_ref())? {
        let (id, SequenceRecord { name, options, owner, is_dropped, .. }) = &sequence;
        let mut users = Vec::new();
        for (nth, table) in tables.iter().enumerate() {
            let defaults = table.properties.defaults.iter();
            let own = defaults.filter(|(_, it)| SequenceId::all_in(it).any(|called| called == *id));
            users.extend(own.map(|(column, _)| (nth, column.clone())));
        }
        // The table of a branch stands in for the owner on main.
        let listed = owner.map(|owner| column_of(owner, tables, scope)).transpose()?;
        let listed = listed.map(|it| it.or_else(|| users.first().cloned()));
        let is_shown =
            listed.as_ref().map_or(scope.can_read_all() || !users.is_empty(), Option::is_some);
        if *is_dropped || !is_shown {
            continue;
        }
        let (listed, mut is_identity, oid) = (listed.flatten(), false, oid_of_sequence(*id));
        let spelled = format!("'{}'::regclass", qualified(name, scope)?.join("."));
        for user in users {
            let (table, column) = (&mut tables[user.0], &user.1);
            let default = table.properties.defaults.remove(column).expect("it was found there");
            let own = SequenceDefault::of_stored(&default);
            if let Some(kind) =
                own.and_then(|it| it.identity).filter(|_| listed.as_ref() == Some(&user))
            {
                is_identity = true;
                table.identities.insert(column.clone(), (kind, *options));
                continue;
            }
            let plain = own.map_or(default, |it| SequenceDefault::new(it.sequence, None).stored());
            table
                .properties
                .defaults
                .insert(column.clone(), plain.replace(&format!("'{id}'"), &spelled));
            table.called.push((column.clone(), oid));
        }
        let owner = listed.and_then(|(nth, column)| {
            Some((tables[nth].oid, tables[nth].places(&[column]).pop()?))
        });
        let position = position(&sequence, scope);
        let mut relation =
            Relation::new(oid, split(name.as_str(), scope)?, "S", row(position).schema());
        relation.stored = name.to_string();
        relation.sequence = Some(Sequence { options: *options, position, owner, is_identity });
        found.push(relation);
    }
    Ok(found)
}

/// Returns the position of a table among others, and the name of its column.
fn column_of(
    (dataset, column): (DatasetKey, FieldId),
    tables: &[Relation],
    scope: &QueryScope,
) -> Result<Option<(usize, String)>, Error> {
    let view = scope.sources.view.as_ref();
    let nth = tables.iter().position(|it| it.object == Some(Object::Dataset(dataset)));
    let Some((nth, table)) = nth.zip(catalog::dataset(view, dataset, LogIndex::MAX)?) else {
        return Ok(None);
    };
    let fields = catalog::schema(view, dataset, table.schema_version, LogIndex::MAX)?.fields;
    Ok(fields.into_iter().find(|field| field.id == column).map(|field| (nth, field.name)))
}

pub(super) fn among(
    relations: &[Relation],
) -> impl Iterator<Item = (&Relation, &Sequence)> + Clone {
    relations.iter().filter_map(|relation| Some((relation, relation.sequence.as_ref()?)))
}

/// Returns the rows of `pg_sequence`, or else of `pg_sequences`.
pub(super) fn rows(table: &str, relations: &[Relation]) -> Columns {
    let all = || among(relations);
    let bigints = |value: fn(&Sequence) -> Option<i64>| -> ArrayRef {
        Arc::new(Int64Array::from_iter(all().map(|(_, it)| value(it))))
    };
    let options = [
        ("seqstart", "start_value", bigints(|it| Some(it.options.start))),
        ("seqmin", "min_value", bigints(|it| Some(it.options.min))),
        ("seqmax", "max_value", bigints(|it| Some(it.options.max))),
        ("seqincrement", "increment_by", bigints(|it| Some(it.options.increment))),
        ("seqcycle", "cycle", flags(all().map(|(_, it)| it.options.cycles))),
        ("seqcache", "cache_size", bigints(|it| Some(it.options.cache.max(1).into()))),
    ];
    if table == "pg_sequence" {
        let own = [
            ("seqrelid", numbers(all().map(|(relation, _)| relation.oid))),
            ("seqtypid", numbers(all().map(|(_, it)| it.data_type().0))),
        ];
        return own.into_iter().chain(options.map(|(name, _, values)| (name, values))).collect();
    }
    let own = [
        ("schemaname", texts(all().map(|(relation, _)| relation.schema()))),
        ("sequencename", texts(all().map(|(relation, _)| &relation.name))),
        ("sequenceowner", texts(all().map(|_| OWNER))),
        ("data_type", texts(all().map(|(_, it)| it.data_type().1))),
    ];
    let last = ("last_value", bigints(|it| it.position.is_called.then_some(it.position.value)));
    own.into_iter().chain(options.map(|(_, name, values)| (name, values))).chain([last]).collect()
}
