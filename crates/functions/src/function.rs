//! A resolved function, and its evaluation over arrays.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use alluvium_rows::cast::cast;
use alluvium_stdx::memory::scaled;
use arrow::array::{Array as _, ArrayRef, StringArray};
use arrow::compute::concat;
use arrow::datatypes::DataType;

use crate::call::{Call, Group};
use crate::column::{Column, to_array};
use crate::error::{Error, Result};
use crate::limits::{CHUNK_BYTES, GROWTH_BYTES_MAX, RESULT_BYTES_MAX, UNCHECKED_ROWS};
use crate::signature::{Pattern, Signature};
use crate::types::Type;
use crate::value::Value;

pub(crate) type Scalar = for<'a> fn(&Call<'a>) -> Result<Value<'a>>;
pub(crate) type Aggregate = for<'a> fn(&Group<'a>) -> Result<Value<'a>>;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Kernel {
    Scalar(Scalar),
    Aggregate(Aggregate),
    OrderedSet(Aggregate),
}

#[derive(Debug)]
pub(crate) struct Overload {
    pub(crate) declaration: &'static str,
    pub(crate) signature: Signature,
    pub(crate) kernel: Kernel,
}

impl PartialEq for Overload {
    fn eq(&self, other: &Self) -> bool {
        self.declaration == other.declaration
    }
}

impl Eq for Overload {}

impl Hash for Overload {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.declaration.hash(state);
    }
}

/// An overload of a function, for arguments of known types.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Function {
    pub(crate) overload: &'static Overload,
    /// The type of each argument, defaults included, and the type that the kernel gets.
    pub(crate) casts: Vec<(Type, Type)>,
    pub(crate) result: Type,
}

impl Function {
    /// Returns its name.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.overload.signature.name
    }

    /// Returns the type of the result.
    #[must_use]
    pub fn result(&self) -> &Type {
        &self.result
    }

    /// Returns the type that each argument is cast to.
    pub fn parameters(&self) -> impl Iterator<Item = &Type> {
        self.casts.iter().map(|(_, to)| to)
    }

    /// Returns the Arrow type of the result. That of `T` keeps the precision of the first argument.
    #[must_use]
    pub fn data_type(&self, first: &DataType) -> DataType {
        let element = element_of(first);
        let is_cast = self.casts.first().is_some_and(|(from, to)| from != to);
        match self.overload.signature.result {
            Pattern::Element if !is_cast => element.clone(),
            Pattern::Array if !is_cast => DataType::new_list(element.clone(), true),
            Pattern::Any => first.clone(),
            Pattern::WholeNumeric => DataType::Decimal128(38, 0),
            Pattern::Real => DataType::Float32,
            _ => self.result.data_type(),
        }
    }

    /// Computes a value of type `to` for each row; an aggregate computes one for all, in their order.
    /// An argument has a value for each row, or one for all.
    ///
    /// # Errors
    /// For the first row that has no result.
    pub fn evaluate(&self, arguments: &[ArrayRef], rows: usize, to: &DataType) -> Result<ArrayRef> {
        self.evaluate_until(arguments, rows, to, &|| false)
    }

    /// As [`Self::evaluate`], but it stops between rows once the statement is cancelled.
    ///
    /// # Errors
    /// Also [`Error::Cancelled`].
    pub fn evaluate_until(
        &self,
        arguments: &[ArrayRef],
        rows: usize,
        to: &DataType,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<ArrayRef> {
        let signature = &self.overload.signature;
        let defaults = signature.omitted(arguments.len()).iter();
        let defaults = defaults.map(|it| Arc::new(StringArray::from(vec![it.default])) as ArrayRef);
        let (mut columns, mut strict) = (Vec::new(), Vec::new());
        for (values, (from, to)) in arguments.iter().cloned().chain(defaults).zip(&self.casts) {
            let parameter = signature.parameter(columns.len()).expect("the call was resolved");
            strict.extend((!parameter.takes_null).then_some(columns.len()));
            columns.push(match parameter.pattern {
                Pattern::AnyShape => Column::shapes(values),
                Pattern::AnyText
                    if matches!(from, Type::Array(_)) && *from.innermost() != Type::Other =>
                {
                    Column::new(&values, from, from)?.printed()
                }
                // A literal beside reals is a real.
                Pattern::Element if (from, to) == (&Type::Unknown, &Type::Double) => {
                    Column::new(&cast(&values, element_of(arguments[0].data_type()))?, from, to)?
                }
                _ => Column::new(&values, from, to)?,
            });
        }
        let longest = arguments.iter().map(|it| it.get_buffer_memory_size()).max().unwrap_or(0);
        let bytes_max = scaled(RESULT_BYTES_MAX).min(longest + scaled(GROWTH_BYTES_MAX));
        let is_complete = |row: usize| !strict.iter().any(|nth| columns[*nth].is_null(row));
        match self.overload.kernel {
            Kernel::Scalar(kernel) => {
                let mut call = Call::new(bytes_max, is_cancelled);
                let mut values = (0..rows).map(|row| match is_complete(row) {
                    _ if (row + 1) % UNCHECKED_ROWS == 0 && is_cancelled() => Err(Error::Cancelled),
                    true => call.load(&columns, row).and_then(|()| kernel(&call)),
                    false => Ok(Value::Null),
                });
                collect(&mut values, to, bytes_max)
            }
            Kernel::Aggregate(kernel) | Kernel::OrderedSet(kernel) => {
                let rows = (0..rows).filter(|row| is_complete(*row)).collect();
                let group = Group { columns: &columns, rows, bytes_max };
                let value = if group.rows.is_empty() { Value::Null } else { kernel(&group)? };
                collect(&mut std::iter::once(Ok(value)), to, bytes_max)
            }
        }
    }
}

fn element_of(data_type: &DataType) -> &DataType {
    if let DataType::List(field) = data_type { field.data_type() } else { data_type }
}

fn collect(
    values: &mut dyn Iterator<Item = Result<Value<'_>>>,
    to: &DataType,
    mut free_bytes: usize,
) -> Result<ArrayRef> {
    let (mut chunks, mut pending, mut pending_bytes) = (Vec::new(), Vec::new(), 0);
    for value in values {
        let value = value?;
        let bytes = value.len_bytes();
        free_bytes = free_bytes.checked_sub(bytes).ok_or(Error::TooLarge)?;
        pending.push(value);
        pending_bytes += bytes;
        if CHUNK_BYTES < pending_bytes {
            chunks.push(to_array(std::mem::take(&mut pending), to)?);
            pending_bytes = 0;
        }
    }
    chunks.push(to_array(pending, to)?);
    Ok(concat(&Vec::from_iter(chunks.iter().map(AsRef::as_ref)))?)
}
