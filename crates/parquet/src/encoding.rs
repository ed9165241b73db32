//! Which encoding each column gets, decided by its first row group.
//!
//! A column with few values gets a dictionary. For the others the candidates are tried on the first row group
//! and the smallest wins: a dictionary of nearly distinct times or ids makes a file half as large again.
//! Must not: look at anything but rows, schema and recipe. Values under a null are never looked at, because
//! equal rows may differ there. Invariant INV-P1: equal rows, equal choice.

use std::hash::{BuildHasherDefault, Hasher};
use std::sync::Arc;

use alluvium_stdx::spawn;
use arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use parquet::arrow::arrow_writer::{ArrowWriter, ArrowWriterOptions};
use parquet::basic::Encoding;
use parquet::schema::types::ColumnPath;
use xxhash_rust::xxh3::xxh3_64;

use crate::error::{Error, Result};
use crate::limits::{DICTIONARY_SHARE, TRIAL_BYTES};
use crate::recipe::Recipe;
use crate::vector;

/// How the values of one column are encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Choice {
    /// A dictionary, and what follows it when it grows too large is left to the recipe.
    Dictionary,
    /// This encoding, without a dictionary.
    Direct(Encoding),
    /// The elements of vectors: plain, in small pages, without statistics.
    Vector,
}

/// Returns the choice for every column for which there is one; others keep the recipe's default.
pub(crate) fn choose(
    schema: &SchemaRef,
    recipe: &Recipe,
    first_rows: &[RecordBatch],
) -> Result<Vec<(ColumnPath, Choice)>> {
    let columns = schema.fields().iter().enumerate().collect();
    let choices = spawn::side_by_side("encode", spawn::workers(), columns, |column| {
        choose_for(column, recipe, first_rows)
    });
    choices.into_iter().filter_map(Result::transpose).collect()
}

fn choose_for(
    (at, field): (usize, &FieldRef),
    recipe: &Recipe,
    first_rows: &[RecordBatch],
) -> Result<Option<(ColumnPath, Choice)>> {
    if vector::dimensions(field.data_type()).is_some() {
        return Ok(Some((vector::element_path(field), Choice::Vector)));
    }
    let candidates = candidates(field.data_type(), recipe.writer_version);
    let columns: Vec<&ArrayRef> = first_rows.iter().map(|batch| batch.column(at)).collect();
    if candidates.is_empty() || has_few_values(&columns) {
        return Ok(None);
    }
    let mut narrow = first_rows
        .iter()
        .map(|batch| batch.project(&[at]).map_err(Error::Join))
        .collect::<Result<Vec<_>>>()?;
    if 4 <= recipe.writer_version {
        narrow = leading(&narrow, TRIAL_BYTES);
    }
    let path = ColumnPath::new(vec![field.name().clone()]);
    let best = smallest(recipe, &path, &narrow, candidates)?;
    Ok(Some((path, best)))
}

/// The encodings worth a try, the one that reads fastest first.
#[expect(clippy::wildcard_enum_match_arm, reason = "what is not named keeps the default")]
fn candidates(data_type: &DataType, writer_version: u16) -> &'static [Choice] {
    const PLAIN: Choice = Choice::Direct(Encoding::PLAIN);
    match data_type {
        DataType::Int8
        | DataType::Int16
        | DataType::Int32
        | DataType::Int64
        | DataType::UInt8
        | DataType::UInt16
        | DataType::UInt32
        | DataType::UInt64
        | DataType::Date32
        | DataType::Date64
        | DataType::Time32(_)
        | DataType::Time64(_)
        | DataType::Duration(_)
        | DataType::Timestamp(_, _) => {
            &[PLAIN, Choice::Dictionary, Choice::Direct(Encoding::DELTA_BINARY_PACKED)]
        }
        // The vectorized reader of Spark 4.0 rejects this encoding.
        DataType::Float32 | DataType::Float64 if writer_version == 1 => {
            &[PLAIN, Choice::Dictionary, Choice::Direct(Encoding::BYTE_STREAM_SPLIT)]
        }
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Binary | DataType::LargeBinary => {
            &[PLAIN, Choice::Dictionary, Choice::Direct(Encoding::DELTA_LENGTH_BYTE_ARRAY)]
        }
        DataType::Float32
        | DataType::Float64
        | DataType::FixedSizeBinary(_)
        | DataType::Decimal128(_, _) => &[PLAIN, Choice::Dictionary],
        _ => &[],
    }
}

/// Returns the first rows of a single column, up to the value with which they reach `bytes`.
fn leading(rows: &[RecordBatch], bytes: usize) -> Vec<RecordBatch> {
    let mut taken = 0;
    let start = |batch: &RecordBatch| {
        let column = batch.column(0);
        let is_wanted = |row: &usize| {
            let before = taken;
            taken += if column.is_null(*row) { 0 } else { value_bytes(column, *row) };
            before < bytes
        };
        let count = (0..batch.num_rows()).take_while(is_wanted).count();
        (0 < count).then(|| batch.slice(0, count))
    };
    rows.iter().filter_map(start).collect()
}

#[expect(clippy::wildcard_enum_match_arm, reason = "fixed-width values share one layout")]
fn value_bytes(column: &ArrayRef, row: usize) -> usize {
    match column.data_type() {
        DataType::Utf8 => column.as_string::<i32>().value(row).len(),
        DataType::LargeUtf8 => column.as_string::<i64>().value(row).len(),
        DataType::Binary => column.as_binary::<i32>().value(row).len(),
        DataType::LargeBinary => column.as_binary::<i64>().value(row).len(),
        DataType::FixedSizeBinary(_) => column.as_fixed_size_binary().value(row).len(),
        other => other.primitive_width().expect("candidates are binary or primitive"),
    }
}

fn smallest(
    recipe: &Recipe,
    path: &ColumnPath,
    rows: &[RecordBatch],
    candidates: &[Choice],
) -> Result<Choice> {
    let mut best = None;
    for &candidate in candidates {
        let bytes = trial(recipe, path, rows, candidate)?;
        if best.is_none_or(|(fewest, _)| bytes < fewest) {
            best = Some((bytes, candidate));
        }
    }
    let (_, choice) = best.expect("the caller passes candidates");
    Ok(choice)
}

/// Returns how large a file of this column alone becomes.
fn trial(
    recipe: &Recipe,
    path: &ColumnPath,
    rows: &[RecordBatch],
    candidate: Choice,
) -> Result<usize> {
    let Some(first) = rows.first() else { return Ok(0) };
    let properties = recipe.properties(&[(path.clone(), candidate)])?;
    let options =
        ArrowWriterOptions::new().with_properties(properties).with_skip_arrow_metadata(true);
    let mut writer = ArrowWriter::try_new_with_options(Vec::new(), first.schema(), options)
        .map_err(Error::Encode)?;
    for batch in rows {
        writer.write(batch).map_err(Error::Encode)?;
    }
    writer.finish().map_err(Error::Encode)?;
    Ok(writer.inner().len())
}

/// A set of hashes, which it does not hash again.
#[expect(clippy::disallowed_types, reason = "the hasher has no seed")]
type Hashes = std::collections::HashSet<u64, BuildHasherDefault<IdentityHasher>>;

#[derive(Default)]
struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = u64::from_ne_bytes(bytes.try_into().expect("the keys are u64"));
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// Returns whether at most one value in `DICTIONARY_SHARE` is new.
fn has_few_values(columns: &[&ArrayRef]) -> bool {
    let rows: usize = columns.iter().map(|column| column.len()).sum();
    let few = rows / DICTIONARY_SHARE;
    let mut seen = Hashes::default();
    columns.iter().all(|column| add_values(column, few, &mut seen))
}

/// Adds the hashes of the values that are not null; false as soon as there are more than `few`.
#[expect(clippy::wildcard_enum_match_arm, reason = "fixed-width values share one layout")]
fn add_values(column: &ArrayRef, few: usize, seen: &mut Hashes) -> bool {
    let mut add = |value: &[u8]| {
        seen.insert(xxh3_64(value));
        seen.len() <= few
    };
    match column.data_type() {
        DataType::Utf8 => column.as_string::<i32>().iter().flatten().all(|v| add(v.as_bytes())),
        DataType::LargeUtf8 => {
            column.as_string::<i64>().iter().flatten().all(|v| add(v.as_bytes()))
        }
        DataType::Binary => column.as_binary::<i32>().iter().flatten().all(add),
        DataType::LargeBinary => column.as_binary::<i64>().iter().flatten().all(add),
        DataType::FixedSizeBinary(_) => column.as_fixed_size_binary().iter().flatten().all(add),
        other => {
            let width = other.primitive_width().expect("candidates are binary or primitive");
            let data = Arc::clone(column).to_data();
            let values = &data.buffers()[0].as_slice()[data.offset() * width..];
            let mut rows = values.chunks_exact(width).take(column.len()).enumerate();
            rows.all(|(row, value)| column.is_null(row) || add(value))
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::StringArray;
    use arrow::buffer::NullBuffer;

    use super::*;

    #[test]
    fn a_trial_depends_neither_on_batches_nor_on_the_bytes_under_a_null() {
        let (offsets, bytes, _) =
            StringArray::from(vec!["ab", "hidden", "cd", "ef", "g"]).into_parts();
        let nulls = NullBuffer::from(vec![true, false, true, true, true]);
        let column: ArrayRef = Arc::new(StringArray::new(offsets, bytes, Some(nulls)));
        let all = RecordBatch::try_from_iter([("text", column)]).expect("a batch");
        for cut in 0..=5 {
            let batches = [all.slice(0, cut), all.slice(cut, 5 - cut)];
            let rows =
                |bytes| leading(&batches, bytes).iter().map(RecordBatch::num_rows).sum::<usize>();
            assert_eq!([1, 4, 5, 99].map(rows), [1, 3, 4, 5], "cut at {cut}");
        }
    }
}
