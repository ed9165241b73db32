//! JSON objects as batches. At most one batch is in memory.

use alluvium_rows::formatted::canonical_text;
use alluvium_rows::omitted;
use alluvium_types::{DataType, Schema};
use arrow::array::RecordBatch;
use arrow::buffer::BooleanBuffer;

use crate::align::{Alignment, column_names, with_fields, with_nullable};
use crate::builder::Builder;
use crate::files::DataFile;
use crate::json::{Json, Kind, parse_object};
use crate::limits::{BATCH_BYTES, BATCH_ROWS};
use crate::names::{Positions, fold};
use crate::objects::Objects;
use crate::rejected::Rejects;
use crate::source::Opened;
use crate::stream::Stream;
use crate::text::Fault;
use crate::{Error, Location, Options};

/// Batches of a JSON file.
pub(crate) struct JsonBatches {
    name: String,
    stream: Stream,
    objects: Objects,
    schema: Schema,
    /// Of the same columns, which can be NULL where they have a default.
    alignment: Alignment,
    positions: Positions,
    /// By column, the partition value for an object that lacks it.
    defaults: Vec<Option<String>>,
    /// By column, whether an object that lacks it leaves it to the table's default.
    is_defaulted: Vec<bool>,
    /// The object that was read last, and its line or row.
    object: Vec<u8>,
    number: u64,
}

/// The values of a column, and for each row whether it omits its value.
type Column = (Builder, Vec<bool>);

fn is_malformed(value: &Json<'_>, data_type: &DataType) -> bool {
    match (&value.kind, data_type) {
        (Kind::Null, _) => false,
        (Kind::Array(items), DataType::List(item)) => {
            items.iter().any(|it| is_malformed(it, &item.data_type))
        }
        (_, DataType::Formatted(format)) => canonical_text(value.text(), *format).is_err(),
        (_, _) => false,
    }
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
        let mut defaulted = options.defaulted.clone();
        defaulted.retain(|name| file.partitions.iter().all(|it| fold(&it.column) != fold(name)));
        if !defaulted.is_empty()
            && let (text, true) = sample.or_whole(&file.source, options)?
        {
            let wanted = schema.fields.iter().map(|it| defaulted.contains(&it.name)).collect();
            let unused =
                without_key(Objects::of(opened.format, &sample.bytes), text, schema, wanted);
            fields.retain(|it| !unused.contains(&it.name) || unused.len() == schema.fields.len());
        }
        let schema = with_fields(schema, fields);
        let (Opened { name, stream, .. }, positions) = (opened, Positions::of(&schema));
        let relaxed = with_nullable(&schema, &defaulted);
        let alignment = Alignment::new(file, &column_names(&schema), &relaxed, &[])?;
        let is_defaulted = schema.fields.iter().map(|it| defaulted.contains(&it.name)).collect();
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
            schema,
            alignment,
            positions,
            defaults,
            is_defaulted,
            object,
            number: 0,
        })
    }

    pub(crate) fn schema(&self) -> &Schema {
        &self.schema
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
            let tried = trial.iter_mut().try_for_each(|trial| self.push_object(trial, at, true));
            match tried.and_then(|()| self.push_object(&mut builders, at, false)) {
                Ok(()) => {
                    rejects.note(std::iter::once_with(|| (at, Some(self.text()))));
                    places.push(at);
                }
                Err(error) => {
                    rejects.add(error, || Some(self.text()))?;
                    trial = Some(self.builders());
                }
            }
        }
        if count == 0 {
            return Ok(None);
        }
        let locate = |row: usize| places.get(row).copied().unwrap_or(Location::Row(self.number));
        let (mut columns, mut masks) = (Vec::new(), omitted::Masks::new());
        for ((builder, mask), field) in builders.into_iter().zip(&self.schema.fields) {
            columns.push(builder.finish(locate(0))?);
            masks.push((field.name.clone(), BooleanBuffer::from(mask)));
        }
        let rows = self.alignment.batch(&columns, places.len(), locate)?;
        omitted::join(rows, masks).map(Some).map_err(|source| Error::Rows { at: locate(0), source })
    }

    /// Returns the object that was read last.
    fn text(&self) -> String {
        String::from_utf8_lossy(&self.object).trim().into()
    }

    fn builders(&self) -> Vec<Column> {
        self.schema.fields.iter().map(|field| (Builder::new(field), Vec::new())).collect()
    }

    /// A trial also checks UUIDs and JSON, which otherwise only the whole batch is checked for.
    fn push_object(
        &self,
        builders: &mut [Column],
        at: Location,
        is_trial: bool,
    ) -> Result<(), Error> {
        let (object, schema) = (parse_object(&self.object, at)?, &self.schema);
        let (mut values, mut unknown) = (vec![None; builders.len()], Vec::new());
        for (key, value) in &object {
            match self.positions.find(key).map(|position| values[position].replace(value)) {
                Some(None) => {}
                Some(Some(_)) => return Err(Error::TwiceAt { at, column: key.to_string() }),
                None => unknown.push(key.to_string()),
            }
        }
        if !unknown.is_empty() {
            return Err(Error::UnknownAt { at, columns: unknown, known: column_names(schema) });
        }
        for (column, ((builder, mask), field)) in
            builders.iter_mut().zip(&schema.fields).enumerate()
        {
            if self.is_defaulted[column] {
                mask.push(values[column].is_none());
            }
            let (pushed, text) = match (values[column], &self.defaults[column]) {
                (Some(value), _) if is_trial && is_malformed(value, &field.data_type) => {
                    (Err(Fault::Invalid), value.text())
                }
                (Some(value), _) => (builder.push_json(value, field), value.text()),
                (None, Some(text)) => (builder.push_text(text), text.as_str()),
                (None, None) => (builder.push_null(&self.alignment.schema().fields[column]), ""),
            };
            pushed.map_err(|fault| fault.at(at, field, text))?;
        }
        Ok(())
    }
}

/// Returns those of the `wanted` columns whose key no object has. Errors are left to the load.
fn without_key(
    mut objects: Objects,
    mut stream: Stream,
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
