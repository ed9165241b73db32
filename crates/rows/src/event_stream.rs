//! One stream of a stream table, as the typed calls of the node and of the client name it.

use std::sync::Arc;

use alluvium_types::{self as types, POSITION_COLUMN};
use arrow::array::{ArrayRef, AsArray as _, Int64Array, RecordBatch, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::Int64Type;

use crate::schema::arrow_type;
use crate::{Error, cast, key_text};

/// What an append requires of the head of its stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expected {
    /// Nothing: the events get the next versions.
    Any,
    /// That the stream has never had an event. They start at version 1.
    NoStream,
    /// That this is its last version.
    Version(i64),
}

/// A stream: a table, and a value for each of its key columns but the version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventStream {
    table: String,
    schema: Arc<types::Schema>,
    key: Vec<String>,
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Returns a string literal.
fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Returns the statement that advances the consumer of an exact name.
#[must_use]
pub fn advance_statement(consumer: &str, from: &str, to: &str) -> String {
    format!("ALTER CONSUMER {} ADVANCE FROM {} TO {}", quoted(consumer), literal(from), literal(to))
}

impl EventStream {
    /// Returns a stream of the table with an exact name. Each value is parsed by its column's type.
    ///
    /// # Errors
    /// If the table has no key, or the values do not fit it.
    pub fn new(table: &str, schema: Arc<types::Schema>, key: &[&str]) -> Result<Self, Error> {
        let fields = schema.key_fields();
        let (_, prefix) = fields.split_last().ok_or(Error::Keyless)?;
        if prefix.len() != key.len() {
            return Err(Error::KeyParts { expected: prefix.len(), found: key.len() });
        }
        prefix
            .iter()
            .zip(key)
            .try_for_each(|(field, text)| key_text::parse(field, text).map(drop))?;
        let key = key.iter().map(|it| (*it).to_owned()).collect();
        Ok(Self { table: table.to_owned(), schema, key })
    }

    /// Returns another stream of the same table, without a request.
    ///
    /// # Errors
    /// As [`Self::new`].
    pub fn sibling(&self, key: &[&str]) -> Result<Self, Error> {
        Self::new(&self.table, Arc::clone(&self.schema), key)
    }

    /// Returns the name of its table.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.table
    }

    /// Returns the rows of the table for events that have only its other columns.
    ///
    /// # Errors
    /// If they have a key column, or a version exceeds its type.
    pub fn rows(&self, expected: Expected, events: &RecordBatch) -> Result<RecordBatch, Error> {
        let (keys, count) = (self.schema.key_fields(), events.num_rows());
        let given = events.schema_ref().fields().iter().map(|it| it.name());
        let mut columns: Vec<(&String, ArrayRef)> = given.zip(events.columns().to_vec()).collect();
        if let Some((column, _)) = columns.iter().find(|it| self.schema.key_columns.contains(it.0))
        {
            return Err(Error::Unexpected { column: (*column).clone() });
        }
        for (field, text) in keys.iter().zip(&self.key) {
            let first = UInt32Array::from_value(0, count);
            columns.push((&field.name, take(&key_text::parse(field, text)?, &first, None)?));
        }
        let head = match expected {
            Expected::Any => None,
            Expected::NoStream => Some(0),
            Expected::Version(head) => Some(head),
        };
        // One beyond the greatest repeats that, which the log refuses.
        let versions = (1..).take(count).map(|nth| head.map(|it: i64| it.saturating_add(nth)));
        let version = keys[self.key.len()];
        let versions = versions.collect::<Int64Array>();
        columns.push((&version.name, cast::cast(&versions, &arrow_type(&version.data_type))?));
        // The table refuses a column that it does not have.
        columns.sort_by_key(|(name, _)| self.schema.fields.iter().position(|it| it.name == **name));
        let columns = columns.into_iter().map(|(name, values)| (name, values, true));
        Ok(RecordBatch::try_from_iter_with_nullable(columns)?)
    }

    /// Returns the query for its events in order, with their positions, above a version if given.
    #[must_use]
    pub fn read_query(&self, after: Option<i64>) -> String {
        let keys = self.schema.key_fields();
        let equal = keys.iter().zip(&self.key).map(|(field, text)| {
            let is_bytes = matches!(
                field.data_type,
                types::DataType::Binary | types::DataType::FixedSizeBinary(_)
            );
            let value = match text.get(2..).filter(|_| is_bytes) {
                Some(digits) => format!("decode({}, 'hex')", literal(digits)),
                None => literal(text),
            };
            format!("{} = {value}", quoted(&field.name))
        });
        let version = quoted(&keys[self.key.len()].name);
        let all = Vec::from_iter(equal.chain(after.map(|it| format!("{version} > {it}"))));
        let condition = if all.is_empty() { "true".to_owned() } else { all.join(" AND ") };
        let table = quoted(&self.table);
        format!(
            "SELECT *, {POSITION_COLUMN} FROM public.{table} WHERE {condition} ORDER BY {version}"
        )
    }

    /// Returns the query for its head. It fails unless the table is a stream table.
    #[must_use]
    pub fn head_query(&self) -> String {
        let table = format!("public.{}", quoted(&self.table));
        let arguments = Vec::from_iter([&table].into_iter().chain(&self.key).map(|it| literal(it)));
        format!("SELECT stream_head({})", arguments.join(", "))
    }

    /// Returns the head in the result of [`Self::head_query`].
    #[must_use]
    pub fn head_in(result: &[RecordBatch]) -> Option<i64> {
        let heads =
            result.iter().filter_map(|it| it.columns().first()?.as_primitive_opt::<Int64Type>());
        heads.flatten().flatten().next()
    }
}
