//! Estimates of the size of a function's result, from its arguments.
//!
//! A scalar argument counts once for each row, because most functions expand it first.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray as _, OffsetSizeTrait};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::error::Result as PlanResult;
use datafusion::functions::regex::compile_regex;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs};

use super::growth_limit;
use super::ranges::steps;

/// Bytes of the longest character.
const CHAR_BYTES: u128 = 4;
/// Bytes that a value in a list takes beside its own, on the way there.
pub(super) const VALUE_BYTES: u128 = 16;
/// Bytes that a sign for a part of a time becomes at most.
const TIME_PART_BYTES: u128 = 20;

/// How often a text has a pattern, and the bytes that are there.
type Matches = (u128, u128);

/// The arguments of a call.
pub struct Call {
    /// Each has one value, or one for each row.
    values: Vec<ArrayRef>,
    rows: usize,
}

impl Call {
    pub(super) fn of(args: &ScalarFunctionArgs) -> PlanResult<Self> {
        let one = |arg: &ColumnarValue| match arg {
            ColumnarValue::Array(values) => Ok(Arc::clone(values)),
            ColumnarValue::Scalar(value) => value.to_array_of_size(1),
        };
        let values = args.args.iter().map(one).collect::<PlanResult<Vec<ArrayRef>>>()?;
        let is_scalar = args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        Ok(Self::new(values, if is_scalar { 1 } else { args.number_rows }))
    }

    /// Returns a call over `rows` rows.
    pub fn new(values: Vec<ArrayRef>, rows: usize) -> Self {
        Self { values, rows }
    }

    /// Returns how many bytes the longest column takes that is there already.
    pub(super) fn longest(&self) -> u128 {
        let columns = self.values.iter().filter(|values| values.len() == self.rows);
        columns.map(|values| extent(values.as_ref())).max().unwrap_or(0)
    }

    /// Returns how many bytes an argument takes with a value for each row.
    pub(super) fn extent(&self, at: usize) -> u128 {
        let extent = self.values.get(at).map_or(0, |values| extent(values.as_ref()));
        extent.saturating_mul(self.times(at))
    }

    /// Returns how many rows have the same value.
    fn times(&self, at: usize) -> u128 {
        let is_one = self.values.get(at).is_some_and(|values| values.len() == 1);
        if is_one { self.rows as u128 } else { 1 }
    }

    /// Returns what a number of copies takes; without a part to copy, of anything.
    pub(super) fn copies(&self, part: Option<usize>) -> u128 {
        self.sum(|row| {
            let count = self.count(row);
            // Whoever asks for little is not measured.
            let part = part.filter(|_| 1 < count).map_or(VALUE_BYTES, |part| self.size(part, row));
            count.saturating_mul(part)
        })
    }

    pub(super) fn characters(&self) -> u128 {
        self.sum(|row| self.count(row).saturating_mul(CHAR_BYTES))
    }

    pub(super) fn steps(&self) -> PlanResult<u128> {
        (0..self.rows).try_fold(0_u128, |bytes, row| {
            let steps = steps(&self.values, row)?;
            Ok(bytes.saturating_add(steps.saturating_mul(VALUE_BYTES)))
        })
    }

    pub(super) fn joined(&self) -> u128 {
        let extents = (0..self.values.len()).map(|at| self.extent(at));
        extents.fold(0, u128::saturating_add).saturating_sub(self.longest())
    }

    pub(super) fn separated(&self) -> u128 {
        // One of the separators is an argument itself.
        let others = self.values.len().saturating_sub(3) as u128;
        self.joined().saturating_add(self.extent(0).saturating_mul(others))
    }

    pub(super) fn formatted(&self) -> u128 {
        self.extent(1).saturating_mul(TIME_PART_BYTES)
    }

    pub(super) fn replaced(&self) -> u128 {
        self.places(|row| self.text(2, row).len().saturating_sub(self.text(1, row).len()) as u128)
    }

    pub(super) fn split(&self) -> u128 {
        self.places(|_row| VALUE_BYTES)
    }

    /// Sums up what each place costs at which the first argument has the second.
    fn places(&self, cost: impl Fn(usize) -> u128) -> u128 {
        let each = |count: fn(&str, &str) -> usize| {
            self.sum(|row| match cost(row) {
                0 => 0,
                cost => cost.saturating_mul(count(self.text(0, row), self.text(1, row)) as u128),
            })
        };
        let most = each(|text, part| text.len() / part.len().max(1) + 1);
        match most <= growth_limit() {
            true => most,
            false => each(|text, part| text.matches(part).count()),
        }
    }

    pub(super) fn rewritten(&self) -> u128 {
        let cost = |row, (count, bytes): Matches| {
            let new = self.text(2, row);
            // After each of these there may be the number of a group.
            let signs = new.matches(['\\', '$']).count() as u128;
            let copied = signs.saturating_mul(bytes);
            count.saturating_mul(new.len() as u128).saturating_add(copied)
        };
        let most = self.sum(|row| {
            let bytes = self.text(0, row).len() as u128;
            let is_everywhere = self.text(3, row).contains('g');
            cost(row, (if is_everywhere { bytes + 1 } else { 1 }, bytes))
        });
        if most <= growth_limit() {
            return most;
        }
        let found = self.found(3, false);
        self.sum(|row| cost(row, found[row]))
    }

    pub(super) fn captured(&self) -> u128 {
        let length = |row| self.text(0, row).len() as u128;
        let most = self.sum(|row| {
            let groups = self.text(1, row).matches('(').count() as u128;
            groups.saturating_sub(1).saturating_mul(length(row))
        });
        if most <= growth_limit() {
            return most;
        }
        let found = self.found(2, true);
        self.sum(|row| found[row].1.saturating_sub(length(row)))
    }

    /// Looks for the pattern in each text; `flags` are an argument, too. The bytes are those of the places, or of the groups in them.
    fn found(&self, flags: usize, has_groups: bool) -> Vec<Matches> {
        let mut known: Option<((&str, &str), _)> = None;
        let mut found = Vec::with_capacity(self.rows);
        for row in 0..self.rows {
            let (text, asked) = (self.text(0, row), (self.text(1, row), self.text(flags, row)));
            if known.as_ref().is_none_or(|(known, _)| *known != asked) {
                let flags = asked.1.replace('g', "");
                known = Some((asked, compile_regex(asked.0, Some(&flags))));
            }
            let Some((_, Ok(pattern))) = &known else {
                // What is no pattern is for the function itself to refuse.
                found.push((0, 0));
                continue;
            };
            let places_max = if asked.1.contains('g') { usize::MAX } else { 1 };
            let places = pattern.captures_iter(text).take(places_max);
            found.push(places.fold((0, 0), |(count, bytes), place| {
                let whole = place.get(0).map_or(0, |whole| whole.len() as u128);
                let all: u128 = place.iter().flatten().map(|part| part.len() as u128).sum();
                (count + 1, bytes + if has_groups { all - whole } else { whole })
            }));
        }
        found
    }

    pub(super) fn delimited(&self) -> u128 {
        let longest = |at| (0..self.rows).map(|row| self.text(at, row).len()).max().unwrap_or(0);
        let values = self.values.first().map_or(0, values_in) as u128;
        let each = longest(1).max(longest(2)) as u128;
        values.saturating_mul(self.times(0)).saturating_mul(each)
    }

    pub(super) fn exchanged(&self) -> u128 {
        // A number is as long as any other one.
        if self.values.get(2).is_none_or(|values| values.data_type().is_primitive()) {
            return 0;
        }
        self.sum(|row| (self.items(0, row) as u128).saturating_mul(self.size(2, row)))
    }

    pub(super) fn zipped(&self) -> u128 {
        let widths = self.values.iter().map(|values| width_of_items(values.data_type()));
        let width = widths.fold(0, u128::saturating_add);
        self.sum(|row| {
            let longest = (0..self.values.len()).map(|at| self.items(at, row)).max();
            width.saturating_mul(longest.unwrap_or(0) as u128)
        })
    }

    fn sum(&self, bytes: impl Fn(usize) -> u128) -> u128 {
        (0..self.rows).map(bytes).fold(0, u128::saturating_add)
    }

    /// Returns the second argument, where it is a number of things.
    fn count(&self, row: usize) -> u128 {
        let count = self.values.get(1).and_then(|counts| number(counts, row));
        u128::try_from(count.unwrap_or(0)).unwrap_or(0)
    }

    /// Returns a text; that of a null, and of what is none, is empty.
    fn text(&self, at: usize, row: usize) -> &str {
        let Some(values) = self.values.get(at) else { return "" };
        let row = place(values, row);
        if values.is_null(row) {
            return "";
        }
        let text = values.as_string_opt::<i32>().map(|texts| texts.value(row));
        let text = text.or_else(|| values.as_string_opt::<i64>().map(|texts| texts.value(row)));
        text.or_else(|| values.as_string_view_opt().map(|texts| texts.value(row))).unwrap_or("")
    }

    /// Returns how many bytes each copy of a value takes.
    fn size(&self, at: usize, row: usize) -> u128 {
        let Some(values) = self.values.get(at) else { return 0 };
        let row = place(values, row);
        match values.as_string_opt::<i32>() {
            Some(texts) => texts.value(row).len() as u128,
            None => VALUE_BYTES + extent(values.slice(row, 1).as_ref()),
        }
    }

    /// Returns how many values a list has.
    fn items(&self, at: usize, row: usize) -> usize {
        let list = |values: &ArrayRef| within(values.slice(place(values, row), 1).as_ref());
        self.values.get(at).and_then(list).map_or(0, |items| items.len())
    }
}

/// Returns where a row's value stands: one value may be that of all rows.
pub(super) fn place(values: &ArrayRef, row: usize) -> usize {
    if values.len() == 1 { 0 } else { row }
}

pub(super) fn number(values: &ArrayRef, row: usize) -> Option<i64> {
    let (numbers, row) = (values.as_primitive_opt::<Int64Type>()?, place(values, row));
    numbers.is_valid(row).then(|| numbers.value(row))
}

/// Returns how many bytes a value of a type takes, also when it is null.
#[expect(clippy::wildcard_enum_match_arm, reason = "few types say how long their values are")]
pub(super) fn width(data_type: &DataType) -> u128 {
    match data_type {
        DataType::FixedSizeBinary(bytes) => u128::from(bytes.unsigned_abs()),
        DataType::FixedSizeList(field, items) => {
            u128::from(items.unsigned_abs()).saturating_mul(width(field.data_type()))
        }
        DataType::Struct(fields) => {
            let widths = fields.iter().map(|field| width(field.data_type()));
            widths.fold(0, u128::saturating_add)
        }
        other => other.primitive_width().map_or(VALUE_BYTES, |width| width as u128),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "nothing else has items")]
fn width_of_items(lists: &DataType) -> u128 {
    match lists {
        DataType::List(field) | DataType::LargeList(field) | DataType::FixedSizeList(field, _) => {
            width(field.data_type())
        }
        _ => VALUE_BYTES,
    }
}

/// Returns how many bytes values take, without others that they share memory with.
pub(crate) fn extent(values: &dyn Array) -> u128 {
    if let Some(texts) = values.as_string_opt::<i32>() {
        return ends(texts.value_offsets()).len() as u128;
    }
    if let Some(texts) = values.as_string_opt::<i64>() {
        return ends(texts.value_offsets()).len() as u128;
    }
    if let Some(texts) = values.as_string_view_opt() {
        return texts.iter().flatten().map(|text| text.len() as u128).sum();
    }
    if let Some(all) = values.as_binary_view_opt() {
        return all.iter().flatten().map(|bytes| bytes.len() as u128).sum();
    }
    if let Some(items) = within(values) {
        return extent(items.as_ref());
    }
    if let Some(structs) = values.as_struct_opt() {
        return structs.columns().iter().map(|column| extent(column.as_ref())).sum();
    }
    let bytes = values.to_data().get_slice_memory_size();
    bytes.unwrap_or_else(|_unsized| values.get_array_memory_size()) as u128
}

/// Returns the values of all lists, one behind the other; nothing of what is no list.
fn within(values: &dyn Array) -> Option<ArrayRef> {
    if let Some(lists) = values.as_list_opt::<i32>() {
        let items = ends(lists.value_offsets());
        return Some(lists.values().slice(items.start, items.len()));
    }
    if let Some(lists) = values.as_list_opt::<i64>() {
        let items = ends(lists.value_offsets());
        return Some(lists.values().slice(items.start, items.len()));
    }
    values.as_fixed_size_list_opt().map(|lists| Arc::clone(lists.values()))
}

/// Returns how many values there are in lists, and in the lists within these.
pub(crate) fn values_in(values: &ArrayRef) -> usize {
    within(values.as_ref()).map_or(values.len(), |items| values_in(&items))
}

fn ends<O: OffsetSizeTrait>(offsets: &[O]) -> Range<usize> {
    let end = |offset: Option<&O>| offset.map_or(0, |offset| offset.as_usize());
    end(offsets.first())..end(offsets.last())
}
