//! The types of calls. The catalog answers for its own functions, and the library for the others.

use alluvium_functions::{Function, resolve, result_formats};
use alluvium_types::TextFormat;
use arrow::datatypes::{DataType, TimeUnit};

use super::alternatives::{common, fits};
use super::numbers::{Digits, QUOTIENT_SCALE};
use super::{Typed, Types, of_subscript, resolved, string_of};
use crate::catalog::{Argument, Signature};
use crate::expr::{Call, Kind, Literal};
use crate::sql_type::SqlType;
use crate::{ASSIGN, IN_DIALECT};

/// The functions whose result consists of values of their first argument, and of others.
#[rustfmt::skip]
const SELECTORS: [&str; 29] = [
    "array_agg", "array_any_value", "array_append", "array_concat", "array_distinct",
    "array_element", "array_except", "array_fill", "array_intersect", "array_pop_back",
    "array_pop_front", "array_remove", "array_remove_all", "array_repeat", "array_replace",
    "array_replace_all", "array_resize", "array_reverse", "array_slice", "array_slices",
    "array_sort", "array_union", "first_value", "flatten", "last_value", "mode", "nth_value",
    "percentile_disc", "trim_array",
];

/// Returns the type of a cast to a format that is written as a call, as in a stored row filter.
fn of_cast(function: &str) -> Option<SqlType> {
    let name = function.strip_prefix("as_")?;
    match name.strip_suffix("_array") {
        Some(element) => TextFormat::named(element).map(|it| SqlType::Implied(it).array()),
        None => TextFormat::named(name).map(SqlType::Formatted),
    }
}

/// Returns the position of each argument among the parameters of a function of the library.
pub(super) fn positions(call: &Call) -> Vec<usize> {
    let named = |name: &String| {
        let parameters = alluvium_functions::parameters(&call.name)?;
        parameters.iter().position(|it| it.0.eq_ignore_ascii_case(name))
    };
    let each = call.arguments.iter().enumerate();
    each.map(|(nth, name)| name.as_ref().and_then(named).unwrap_or(nth)).collect()
}

/// Orders the types of some arguments by their positions. A default has no type.
pub(super) fn in_order(types: impl IntoIterator<Item = (usize, SqlType)>) -> Vec<SqlType> {
    let mut ordered = Vec::new();
    for (nth, own) in types {
        ordered.resize(ordered.len().max(nth + 1), SqlType::Unknown);
        ordered[nth] = own;
    }
    ordered
}

pub(super) fn overload(function: &str, arguments: &[SqlType]) -> Option<Function> {
    resolve(function, &Vec::from_iter(arguments.iter().map(SqlType::for_library)))
}

pub(super) fn of_library(function: &str, arguments: &[SqlType]) -> SqlType {
    let first = arguments.first().unwrap_or(&SqlType::Unknown);
    let result = overload(function, arguments).map(|it| it.data_type(&first.data_type()));
    let own = first.format().filter(|own| result_formats(function).any(|it| it == *own));
    match own.or_else(|| result_formats(function).next()) {
        Some(format) => {
            SqlType::of(&result.unwrap_or(DataType::Utf8)).with_text(&SqlType::Formatted(format))
        }
        None => SqlType::of(&result.unwrap_or(DataType::Null)),
    }
}

/// Gives the result of a selector the format of the values that it selects.
fn with_selected(result: SqlType, function: &str, args: &[Typed<'_>]) -> SqlType {
    let array = match function {
        "array_prepend" => 1,
        _ if SELECTORS.contains(&function) => 0,
        _ => return result,
    };
    let is_typed = |it: &&Typed<'_>| *it.1.innermost() != SqlType::Unknown;
    let source = args.get(array).filter(is_typed).or_else(|| args.iter().find(is_typed));
    // The others check the text that they add once it is read.
    let is_mixed = |format| {
        matches!(function, "array_prepend" | "array_replace_all" | "array_resize" | "array_union")
            && !args.iter().all(|it| fits(*it, format))
    };
    match source.and_then(|it| it.1.innermost().format()) {
        Some(format) if !is_mixed(format) => result.with_text(&SqlType::Implied(format)),
        _ => result,
    }
}

/// How the catalog is told of the arguments that have no type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Untyped {
    /// A string is text, and a parameter NULL.
    Written,
    Text,
    Null,
}

impl Types<'_> {
    pub(super) fn call(&self, call: &Call, args: &[Typed<'_>]) -> SqlType {
        match (call.name.as_str(), args) {
            ("coalesce" | "nullif", _) => common(args.iter().copied()),
            ("greatest" | "least", _) => common(args.iter().copied()).implied(),
            ("lag" | "lead", _) => common(args.iter().copied().step_by(2)).implied(),
            ("make_array", _) => common(args.iter().copied()).implied().array(),
            ("row" | "struct", _) if call.arguments.iter().all(Option::is_none) => SqlType::Row(
                args.iter()
                    .enumerate()
                    .map(|(nth, it)| (format!("c{nth}"), resolved(*it)))
                    .collect(),
            ),
            ("named_struct", _) => {
                let name = |pair: &[Typed<'_>]| pair[0].0.as_text().unwrap_or_default().to_owned();
                SqlType::Row(args.chunks_exact(2).map(|it| (name(it), resolved(it[1]))).collect())
            }
            ("get_field", [row, field]) if !row.1.is_text() => of_subscript(*row, field.0),
            (ASSIGN, [value]) | (IN_DIALECT, [value, _]) => {
                SqlType::of(&resolved(*value).data_type())
            }
            (name, _) if let Some(cast) = of_cast(name) => cast,
            (name, _) => self.exact(name, args).unwrap_or_else(|| self.declared(call, args)),
        }
    }

    /// Returns the type of a call whose arguments are converted before the catalog's function gets them.
    fn exact(&self, function: &str, args: &[Typed<'_>]) -> Option<SqlType> {
        let has_decimal = args.iter().any(|it| it.1.is(DataType::is_decimal));
        let SqlType::Plain(last) = args.last()?.1 else { return None };
        let digits = Digits::of(last);
        Some(SqlType::Plain(match (function, last) {
            ("log" | "pow" | "power", _) if has_decimal => DataType::Float64,
            ("trunc", _) if args[0].1.is(DataType::is_integer) => DataType::Float64,
            _ if !self.is_postgresql() => return None,
            ("sum", DataType::Int64 | DataType::UInt64) => {
                Digits { whole: digits.whole + 10, scale: 0 }.decimal()
            }
            ("avg", _) if has_decimal || last.is_integer() => {
                Digits { scale: QUOTIENT_SCALE.max(digits.scale + 4), ..digits }.decimal()
            }
            ("signum", _) if has_decimal => DataType::Decimal128(1, 0),
            ("date_trunc", DataType::Date32) => {
                DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into()))
            }
            _ => return None,
        }))
    }

    fn declared(&self, call: &Call, args: &[Typed<'_>]) -> SqlType {
        let of_catalog = |untyped| {
            let Signature { name, result, .. } = self.signature(call, args, untyped)?;
            Some(with_selected(SqlType::of(&result), &name, args))
        };
        let of_library = || {
            let types =
                in_order(positions(call).into_iter().zip(args.iter().map(|it| it.1.clone())));
            let result = with_selected(of_library(&call.name, &types), &call.name, args);
            Some(result).filter(|it| *it != SqlType::Unknown)
        };
        let has_string = args.iter().any(|it| string_of(it.0).is_some());
        of_catalog(Untyped::Written)
            .or_else(of_library)
            .or_else(|| has_string.then(|| of_catalog(Untyped::Null))?)
            .unwrap_or(SqlType::Unknown)
    }

    pub(super) fn signature(
        &self,
        call: &Call,
        args: &[Typed<'_>],
        untyped: Untyped,
    ) -> Option<Signature> {
        let arguments = args.iter().map(|(value, own)| {
            let written = if value.kind == Kind::Coerced { &value.args[0] } else { value };
            match (&written.kind, untyped) {
                (Kind::Literal(Literal::Text(_)), Untyped::Null) => Argument::Of(DataType::Null),
                (Kind::Literal(literal), _) => Argument::Constant(literal),
                (Kind::Parameter(_), Untyped::Text) => Argument::Of(DataType::Utf8),
                _ => Argument::Of(own.data_type()),
            }
        });
        self.catalog.signature(call, arguments.collect())
    }

    /// Returns the types that a call requires of its strings and parameters, if they are no text.
    pub(super) fn required(&self, call: &Call, args: &[Typed<'_>]) -> Vec<SqlType> {
        match (call.name.as_str(), args, self.is_postgresql()) {
            (
                "array_append" | "array_has" | "array_position" | "array_positions",
                [array, element],
                true,
            ) => {
                return vec![element.1.clone().array(), array.1.element()];
            }
            ("array_prepend", [element, array], true) => {
                return vec![array.1.element(), element.1.clone().array()];
            }
            _ => {}
        }
        if call.arguments.iter().any(Option::is_some)
            || alluvium_functions::is_declared(&call.name)
            || self.signature(call, args, Untyped::Text).is_some()
        {
            return Vec::new();
        }
        let parameters = self.signature(call, args, Untyped::Null).map(|it| it.parameters);
        // The catalog takes the first type that NULL has, which may be the narrowest.
        let widest = |it: &DataType| match it {
            DataType::Float16 | DataType::Float32 => SqlType::DOUBLE,
            DataType::Int8 | DataType::Int16 | DataType::UInt8 | DataType::UInt16 => {
                SqlType::BIGINT
            }
            _ => SqlType::of(it),
        };
        parameters.iter().flatten().map(widest).collect()
    }
}
