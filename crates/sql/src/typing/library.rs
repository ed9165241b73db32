//! Resolves calls of the function library, or leaves them to the catalog's function of that name.

use alluvium_functions::{Function, Kind as CallKind, Type, resolve, result_formats};
use arrow::datatypes::DataType;

use super::value::{Class, Value};
use super::{Types, documents, printing};
use crate::error::{Result, invalid};
use crate::expr::{Call, Evaluator, Expr, Kind};
use crate::sql_type::SqlType;

/// The size of the arguments that [`Choice::ByFormat`] copies. Nested calls multiply it.
const COPIED_NODES_MAX: usize = 1_000;

/// Who evaluates a call that both the catalog and the library take.
#[derive(PartialEq, Eq)]
enum Choice {
    Library,
    Catalog,
    /// The catalog for the rows whose format has a `%`, and so is one of strftime.
    ByFormat,
}

/// The catalog keeps the forms that PostgreSQL lacks, and those where it is right: it is faster.
fn choice(name: &str, args: &[Value]) -> Choice {
    let literal = |nth: usize| Some(args.get(nth)?.string()?.to_lowercase());
    let unit_is = |starts: &[&str]| {
        literal(0).is_some_and(|unit| starts.iter().any(|it| unit.starts_with(it)))
    };
    let is_era = || unit_is(&["decade", "centur", "millenni"]);
    let is_ours = match (name, &types_of(args)[..]) {
        ("length" | "octet_length" | "bit_length" | "substr", [first, ..]) => *first == Type::Bytea,
        ("to_hex", types) => types == [Type::Integer],
        ("make_time", _) => false,
        ("encode" | "decode", _) => literal(1).is_none_or(|it| it != "base64pad"),
        ("regexp_instr", types) => !matches!(types.get(4), Some(Type::Text | Type::Unknown)),
        ("date_part", [_, Type::Timestamp | Type::Timestamptz]) if unit_is(&["epoch"]) => true,
        ("date_part", _) => is_era() || unit_is(&["julian", "timezone"]),
        ("date_trunc", _) => is_era() || reads_column(&args[0]),
        ("to_char" | "to_date" | "to_timestamp", [_, _]) => match literal(1) {
            Some(format) => !format.contains('%'),
            None => return Choice::ByFormat,
        },
        _ => true,
    };
    if is_ours { Choice::Library } else { Choice::Catalog }
}

fn reads_column(value: &Value) -> bool {
    value.expr.any(&mut |it| it.as_column().is_some())
}

fn types_of(args: &[Value]) -> Vec<Type> {
    let of = |value: &Value| match value.class() {
        Class::String => Type::Unknown,
        Class::Exact | Class::Approximate => Type::Numeric,
        _ => value.own.for_library(),
    };
    args.iter().map(of).collect()
}

pub(super) fn overload(function: &str, args: &[Value]) -> Option<Function> {
    resolve(function, &types_of(args))
}

/// Returns whether the library evaluates a call.
pub(super) fn takes(function: &str, args: &[Value]) -> bool {
    overload(function, args).is_some()
        && (function == "substr" || choice(function, args) == Choice::Library)
}

fn resolved(name: &str, types: &[Type]) -> Result<Function> {
    resolve(name, types).map_or_else(
        || {
            let types = Vec::from_iter(types.iter().map(Type::to_string)).join(", ");
            let hint = "you might need to add explicit type casts";
            invalid(format!("function {name}({types}) does not exist; {hint}"))
        },
        Ok,
    )
}

/// Moves named arguments to their positions among some parameters, with defaults between them.
///
/// # Errors
/// If a name is unknown or repeated, or an argument is missing.
pub fn positional<T>(
    call: &Call,
    mut args: Vec<T>,
    parameters: &[(&str, Option<&str>)],
    default: fn(&str) -> T,
) -> Result<Vec<T>> {
    let Some(first) = call.arguments.iter().position(Option::is_some) else { return Ok(args) };
    let mut named = Vec::new();
    for (name, value) in call.arguments[first..].iter().zip(args.split_off(first)) {
        let Some(name) = name else {
            return invalid("a positional argument cannot follow a named one");
        };
        match parameters.iter().position(|it| it.0.eq_ignore_ascii_case(name)) {
            Some(nth) if first <= nth && named.iter().all(|(other, _)| *other != nth) => {
                named.push((nth, value));
            }
            _ => return invalid(format!("{}: unexpected argument {name}", call.name)),
        }
    }
    for (nth, (_, text)) in parameters.iter().enumerate().skip(first) {
        args.push(match (named.iter().position(|it| it.0 == nth), text) {
            (Some(given), _) => named.remove(given).1,
            (None, Some(text)) => default(text),
            (None, None) if named.is_empty() => break,
            (None, None) => {
                return invalid(format!("{}: argument {} is missing", call.name, nth + 1));
            }
        });
    }
    Ok(args)
}

/// Makes a call one of an overload. Returns the type of its result, whose Arrow type is `to`.
fn assign(call: &mut Call, function: Function, to: DataType, args: &mut [Value]) -> SqlType {
    let name = function.name();
    let first = args.first().and_then(|it| it.own.format());
    let format = first.filter(|own| result_formats(name).any(|it| it == *own));
    let format = format.or_else(|| result_formats(name).next()).map(SqlType::Formatted);
    let own = format.iter().fold(SqlType::of(&to), SqlType::with_text);
    let own = super::calls::with_selected(own, name, args);
    for (arg, parameter) in args.iter_mut().zip(function.parameters()) {
        if arg.class() == Class::Exact && *parameter == Type::Numeric {
            arg.make_exact();
        }
        documents::check_format(arg);
        // A kernel reads a `numeric` from its text.
        printing::trim(arg);
    }
    call.evaluator = Evaluator::Library(function, to);
    own
}

impl Types<'_> {
    /// Returns whether a call of `array_sort` is PostgreSQL's. The catalog's takes words such as
    /// `'DESC'`, and puts NULLs first.
    pub(super) fn sorts_as_postgresql(&self, args: &[Value]) -> bool {
        let [array, order @ ..] = args else { return false };
        let is_word = |it: &Value| it.string().is_some_and(|it| it.to_lowercase().ends_with("sc"));
        let is_boolean = |it: &Value| it.own == SqlType::BOOLEAN;
        order.first().map_or(self.is_revised(), |it| {
            is_boolean(it) || (self.is_postgresql() && !is_word(it))
        }) && 0 < array.own.depth()
            && !array.own.innermost().is_document()
            && overload("array_sorted", args).is_some()
    }

    /// Types a call of a scalar function that the library has. Returns `None` if it is the
    /// catalog's.
    pub(super) fn of_library(
        &self,
        name: &'static str,
        call: &Call,
        args: &mut Vec<Value>,
    ) -> Result<Option<Value>> {
        let mut types = types_of(args);
        // The catalog would read the text as a timestamp too, and return a template as it is.
        if let ("to_char", [value @ Type::Text, _]) = (name, &mut types[..]) {
            *value = Type::Unknown;
        }
        let other = self.signature(call, args).map(|it| it.result);
        let function = resolved(name, &types);
        let by = match (&other, &function) {
            _ if call.arguments.iter().any(Option::is_some) => Choice::Catalog,
            (None, _) => Choice::Library,
            (Some(_), Err(_)) => Choice::Catalog,
            _ if self.is_postgresql() && matches!(name, "to_char" | "to_date" | "to_timestamp") => {
                Choice::Library
            }
            _ => choice(name, args),
        };
        if by == Choice::Catalog {
            return Ok(None);
        }
        let function = function?;
        let own = function.data_type(&args.first().map_or(DataType::Null, Value::data_type));
        let holds_result = |to: &DataType| {
            !to.is_null()
                && to.is_floating() == own.is_floating()
                && !(self.is_postgresql() && own.is_temporal())
        };
        let to = other.filter(holds_result).unwrap_or(own);
        let is_unsized = self.is_revised() && matches!(name, "numeric_series" | "random_between");
        let strftime =
            (by == Choice::ByFormat).then(|| self.with_strftime(call, args)).transpose()?;
        let mut call = Call { arguments: vec![None; args.len()], ..call.clone() };
        let own = assign(&mut call, function, to, args).unsized_if(is_unsized);
        let result = Value::of(Kind::Call(Box::new(call)), args.drain(..), own);
        match strftime {
            Some([test, other]) => self.case(false, vec![test, other, result]).map(Some),
            None => Ok(Some(result)),
        }
    }

    /// Returns whether the format of a call is one of strftime, and the catalog's result for that.
    fn with_strftime(&self, call: &Call, args: &[Value]) -> Result<[Value; 2]> {
        let mut nodes = 0..COPIED_NODES_MAX;
        if args.iter().any(|arg| arg.expr.any(&mut |_| nodes.next().is_none())) {
            let hint = "compute them in a subquery";
            return invalid(format!("the arguments of {} are too complex; {hint}", call.name));
        }
        let expr = Expr::call_of_catalog("contains", [args[1].expr.clone(), Expr::text("%")]);
        Ok([Value { expr, own: SqlType::BOOLEAN }, self.declared(call.clone(), args.to_vec())])
    }

    /// Resolves an aggregate that the library has. Returns `None` if it is the catalog's.
    pub(super) fn library_aggregate(
        &self,
        name: &'static str,
        call: &mut Call,
        args: &mut [Value],
    ) -> Result<Option<SqlType>> {
        let is_ordered_set = alluvium_functions::kind_of(name) == Some(CallKind::OrderedSet);
        if is_ordered_set && (call.order.is_empty() || args.iter().skip(1).any(reads_column)) {
            return match self.catalog.callee(&call.name).is_own {
                true => Ok(None),
                false => invalid(format!("{name} needs WITHIN GROUP, and constant arguments")),
            };
        }
        let function = resolved(name, &types_of(args))?;
        let own = || function.data_type(&args.first().map_or(DataType::Null, Value::data_type));
        let to = self.signature(call, args).map_or_else(own, |it| it.result);
        Ok(Some(assign(call, function, to, args)))
    }
}
