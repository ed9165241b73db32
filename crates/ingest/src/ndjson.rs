//! JSON objects as batches. At most one batch is in memory.

use alluvium_types::{Field, Schema};
use arrow::array::RecordBatch;

use crate::align::{Alignment, column_names};
use crate::builder::Builder;
use crate::files::DataFile;
use crate::json::parse_object;
use crate::limits::{BATCH_BYTES, BATCH_ROWS};
use crate::names::{Positions, fold};
use crate::objects::Objects;
use crate::rejected::Rejects;
use crate::source::Opened;
use crate::stream::Stream;
use crate::{Error, Location, Options};

/// Batches of a JSON file.
pub(crate) struct JsonBatches {
    name: String,
    stream: Stream,
    objects: Objects,
    alignment: Alignment,
    positions: Positions,
    /// By column, the partition value for an object that lacks it.
    defaults: Vec<Option<String>>,
    /// The columns that are left to their defaults.
    omitted: Vec<String>,
    /// The object that was read last, and its line or row.
    object: Vec<u8>,
    number: u64,
}

impl JsonBatches {
    pub(crate) fn open(
        file: &DataFile,
        mut opened: Opened,
        schema: &Schema,
        options: &Options,
    ) -> Result<Self, Error> {
        let sample = opened.sample()?;
        let (objects, mut fields) =
            (Objects::of(opened.format, &sample.bytes), schema.fields.clone());
        let mut omitted = Vec::new();
        if !options.defaulted.is_empty() {
            let is_defaulted = |field: &Field| {
                options.defaulted.contains(&field.name)
                    && !file.partitions.iter().any(|it| fold(&it.column) == fold(&field.name))
            };
            let text = (
                Objects::of(opened.format, &sample.bytes),
                sample.or_whole(&file.source, options)?.0,
            );
            omitted = without_key(text, schema, schema.fields.iter().map(is_defaulted).collect());
            fields.retain(|field| !omitted.contains(&field.name));
        }
        let schema = &crate::align::with_fields(schema, fields);
        let (Opened { name, stream, .. }, positions) = (opened, Positions::of(schema));
        let alignment = Alignment::new(file, &column_names(schema), schema, &[])?;
        let mut defaults = vec![None; schema.fields.len()];
        for partition in &file.partitions {
            if let Some(position) = positions.find(&partition.column) {
                defaults[position].clone_from(&partition.value);
            }
        }
        let object = Vec::new();
        Ok(Self {
            name,
            stream,
            objects,
            alignment,
            positions,
            defaults,
            omitted,
            object,
            number: 0,
        })
    }

    pub(crate) fn schema(&self) -> &Schema {
        self.alignment.schema()
    }

    pub(crate) fn next(&mut self, rejects: &mut Rejects) -> Result<Option<RecordBatch>, Error> {
        let mut builders = self.builders();
        // A builder cannot take back part of a row, so a row that may be rejected is tried first.
        let mut trial = rejects.is_on().then(|| self.builders());
        let (mut places, mut count, mut bytes) = (Vec::new(), 0, 0);
        let batch_rows = self.alignment.batch_rows(BATCH_ROWS);
        while count < batch_rows && bytes < BATCH_BYTES {
            let Self { name, stream, objects, object, number, .. } = self;
            let Some(at) = objects.next(name, stream, object, *number)? else { break };
            (*number, count, bytes) = (at.number(), count + 1, bytes + object.len());
            let tried = trial.iter_mut().try_for_each(|trial| self.push_object(trial, at));
            match tried.and_then(|()| self.push_object(&mut builders, at)) {
                Ok(()) => places.push(at),
                Err(error) => {
                    rejects
                        .add(error, || Some(String::from_utf8_lossy(&self.object).trim().into()))?;
                    trial = Some(self.builders());
                }
            }
        }
        if count == 0 {
            return Ok(None);
        }
        let locate = |row: usize| places.get(row).copied().unwrap_or(Location::Row(self.number));
        let columns = builders.into_iter().map(|builder| builder.finish(locate(0)));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        self.alignment.batch(&columns, places.len(), locate).map(Some)
    }

    fn builders(&self) -> Vec<Builder> {
        self.alignment.schema().fields.iter().map(Builder::new).collect()
    }

    fn push_object(&self, builders: &mut [Builder], at: Location) -> Result<(), Error> {
        let (object, schema) = (parse_object(&self.object, at)?, self.alignment.schema());
        let (mut values, mut unknown) = (vec![None; builders.len()], Vec::new());
        for (key, value) in &object {
            match self.positions.find(key).map(|position| values[position].replace(value)) {
                Some(None) => {}
                Some(Some(_)) => return Err(Error::TwiceAt { at, column: key.to_string() }),
                None => unknown.push(key.to_string()),
            }
        }
        if let Some(column) =
            self.omitted.iter().find(|name| unknown.iter().any(|key| fold(key) == fold(name)))
        {
            return Err(Error::LateKey { at, column: column.clone() });
        }
        if !unknown.is_empty() {
            return Err(Error::UnknownAt { at, columns: unknown, known: column_names(schema) });
        }
        for (column, (builder, field)) in builders.iter_mut().zip(&schema.fields).enumerate() {
            let (pushed, text) = match (values[column], &self.defaults[column]) {
                (Some(value), _) => (builder.push_json(value, field), value.text()),
                (None, Some(text)) => (builder.push_text(text), text.as_str()),
                (None, None) => (builder.push_null(field), ""),
            };
            pushed.map_err(|fault| fault.at(at, field, text))?;
        }
        Ok(())
    }
}

/// Returns those of the `wanted` columns whose key no object has. Errors are left to the load.
fn without_key(
    (mut objects, mut stream): (Objects, Stream),
    schema: &Schema,
    mut wanted: Vec<bool>,
) -> Vec<String> {
    let (positions, mut text) = (Positions::of(schema), Vec::new());
    while wanted.contains(&true)
        && let Ok(Some(at)) = objects.next("", &mut stream, &mut text, 0)
    {
        let Ok(object) = parse_object(&text, at) else { continue };
        for position in object.keys().filter_map(|key| positions.find(key)) {
            wanted[position] = false;
        }
    }
    let missing = schema.fields.iter().zip(wanted).filter(|(_, is_missing)| *is_missing);
    missing.map(|(field, _)| field.name.clone()).collect()
}
