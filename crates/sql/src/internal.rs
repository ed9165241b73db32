//! The functions that an engine provides for the binder. No statement can name them.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use sqlparser::ast::BinaryOperator;

use crate::sql_type::SqlType;

#[derive(Debug, Clone, PartialEq)]
pub enum Internal {
    /// The element of an array. It fails if there are several.
    OnlyRow,
    /// A count or an array, with zero or an empty array for NULL.
    OrEmpty,
    /// Bytes that are equal exactly if all arguments are identical, NULLs included.
    RowKey,
    /// The numbers from one to the length of the longest of some arrays.
    Positions,
    /// The `bigint` of a `LIMIT` or `OFFSET`. It fails if that is negative.
    RowCount,
    /// Whether a value was found in an array, corrected for NULL elements and for an empty array.
    AnyOf,
    /// Bytes that are equal for equal `jsonb` values. They sort by type and value, or else as text.
    DocumentKey { is_by_value: bool },
    /// Its argument, which is stored SQL: the session's order of day and month does not apply.
    Stored,
    /// Its argument, a literal that a statement of the same shape may replace: see [`crate::slots`].
    Slot(usize),
    /// A value in the type of a column. An error names the column.
    Assigned(FieldRef),
    /// A value on its way into a `numeric` column without a size. A cast or a quotient may get more
    /// places, and never rounds to zero. Typing replaces it.
    Unrounded(Use),
    /// A value in the type that it would have without [`Self::Unrounded`]. Typing replaces it.
    Narrowed { to: SqlType, refuses_underflow: bool },
    /// Its argument, except for a number that this type would round to zero.
    Nonzero(DataType, Underflow),

    /// The double nearest to an integer or a decimal of this type.
    AsDouble(DataType),
    /// A double that stands for a decimal, rounded to some places: 1.005 is a tie.
    RoundNumeric,
    /// A decimal, rounded to some places in its own type.
    Rounded(Rounding),
    /// The quotient of two decimals in this type, rounded half away from zero.
    Quotient { to: DataType, underflow: Underflow },
    /// A power of a decimal, in a type that holds all its digits.
    Power(u8, DataType),
    /// Arithmetic of two floats of one type. It fails in place of an infinity or a NaN.
    FloatArithmetic(BinaryOperator),
    /// A function of doubles, by its name in SQL. It fails in place of an infinity or a NaN.
    FloatFunction(&'static str),

    /// Nanoseconds since 1970, in a decimal that holds every date and timestamp.
    Instant,
    /// The seconds of an interval as a decimal: all, or those within the minute.
    Seconds { is_total: bool },
    /// A year as PostgreSQL counts it: that before 1 is -1.
    WithoutYearZero,
    /// An instant and a span, whose months and days are those of a zone's calendar.
    LocalSum { zone: Arc<str>, is_difference: bool },

    /// The text of a decimal, or of each in an array, without trailing zeros.
    Trimmed,
    /// PostgreSQL's text for each element of an array.
    PrintedElements,
    /// Floats with the digits that the session asks for: as text, or as floats again.
    RoundedFloats { keeps_type: bool },
}

/// How a value contributes to one that is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Use {
    /// Whether it may have further places.
    pub(crate) may_widen: bool,
    /// Whether a zero is stored whenever it is zero.
    pub(crate) is_certain: bool,
}

impl Use {
    pub(crate) const STORED: Self = Self { may_widen: true, is_certain: true };
    /// It keeps its type, and fails in place of a zero.
    pub(crate) const FIXED: Self = Self { may_widen: false, is_certain: true };
}

/// The result for a number that is too small for its type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Underflow {
    Zero,
    Refused,
    /// It gets the places of [`UNROUNDED`](crate::UNROUNDED), and is rounded away from zero if those are
    /// too few. No column holds that, so the statement fails only if it stores the value.
    Deferred,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Rounding {
    Down,
    Up,
    TowardZero,
    /// Half away from zero.
    Nearest,
}
