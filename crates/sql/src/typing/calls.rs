//! The types of calls. The catalog answers for its own functions, and the library for the others.

use alluvium_types::TextFormat;
use arrow::datatypes::{DataType, Field};

use super::alternatives::fits;
use super::value::{Class, Value, has};
use super::{Types, comparisons, library, numbers, printing, underflow, vectors};
use crate::ASSIGN;
use crate::bind::exact_number;
use crate::catalog::{Argument, Signature};
use crate::error::{Result, invalid};
use crate::expr::{Call, Evaluator, Expr, Internal, Kind, Literal};
use crate::sql_type::{SqlType, is_vector};

/// The functions whose result consists of values of their first argument, and of others.
#[rustfmt::skip]
const SELECTORS: [&str; 30] = [
    "array_agg", "array_any_value", "array_append", "array_concat", "array_distinct",
    "array_element", "array_except", "array_fill", "array_intersect", "array_pop_back",
    "array_pop_front", "array_remove", "array_remove_all", "array_repeat", "array_replace",
    "array_replace_all", "array_resize", "array_reverse", "array_slice", "array_slices",
    "array_sort", "array_union", "first_value", "flatten", "last_value", "mode", "nth_value",
    "percentile_disc", "trim_array", "array_sorted",
];

/// The functions whose result is a `numeric` in PostgreSQL if no argument is a float.
#[rustfmt::skip]
const NUMERIC: [&str; 14] = [
    "abs", "avg", "ceil", "floor", "max", "min", "round", "stddev", "stddev_pop", "sum", "trunc",
    "var", "var_pop", "var_samp",
];

/// The functions that return a rank or a length, to which the catalog gives no sign.
#[rustfmt::skip]
const COUNTING: [&str; 10] = [
    "approx_distinct", "array_length", "array_ndims", "array_position", "cardinality",
    "dense_rank", "ntile", "rank", "regr_count", "row_number",
];

/// Returns the type of a cast to a format that is written as a call, as in a stored row filter.
fn of_cast(function: &str) -> Option<SqlType> {
    let name = function.strip_prefix("as_")?;
    match name.strip_suffix("_array") {
        Some(element) => TextFormat::named(element).map(|it| SqlType::Implied(it).array()),
        None => TextFormat::named(name).map(SqlType::Formatted),
    }
}

/// Gives the result of a function what Arrow's types do not tell of the values that it selects.
pub(super) fn with_selected(result: SqlType, function: &str, args: &[Value]) -> SqlType {
    let array = match function {
        _ if COUNTING.contains(&function) && result.data_type() == DataType::UInt64 => {
            return SqlType::Count;
        }
        "array_prepend" => 1,
        _ if SELECTORS.contains(&function) => 0,
        _ => return result,
    };
    let is_typed = |it: &&Value| *it.own.innermost() != SqlType::Unknown;
    let source = args.get(array).filter(is_typed).or_else(|| args.iter().find(is_typed));
    // The others check the text that they add once it is read.
    let is_mixed = |format| {
        matches!(function, "array_prepend" | "array_replace_all" | "array_resize" | "array_union")
            && !args.iter().all(|it| fits(it, format))
    };
    match source.map(|it| it.own.innermost()) {
        Some(own) if let Some(format) = own.format().filter(|it| !is_mixed(*it)) => {
            result.with_text(&SqlType::Implied(format))
        }
        // A scalar subquery collects its rows in an array.
        Some(own) if function == "array_agg" && result.element().data_type() == own.data_type() => {
            if own.is(|_| true) {
                own.clone().array()
            } else {
                result
            }
        }
        own => result.unsized_if(own.is_some_and(SqlType::is_unsized)),
    }
}

/// Types `assign_to_column`, which keeps a number exact, and may convert it for a column.
fn assigned(mut args: Vec<Value>) -> Result<Value> {
    let texts = Vec::from_iter(args.iter().skip(1).map(Value::string));
    let target = match texts[..] {
        [] if !args.is_empty() => None,
        [Some(column), Some(to)] if let Ok(to) = to.parse::<DataType>() => {
            Some((column.to_owned(), to))
        }
        _ => {
            return invalid(format!(
                "{ASSIGN} takes a value, and optionally a column's name and type"
            ));
        }
    };
    let mut value = args.swap_remove(0);
    if value.class() == Class::Exact && target.as_ref().is_none_or(|it| it.1 != DataType::Float64) {
        value.make_exact();
    }
    if let Some((column, to)) = target {
        underflow::guard_assigned(&mut value, &to);
        value.wrap(
            Internal::Assigned(Field::new(column, to.clone(), true).into()),
            SqlType::of(&to),
        );
    }
    Ok(value)
}

/// How the catalog is told of the arguments that have no type.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Untyped {
    /// A string is text, and a parameter NULL.
    Written,
    Text,
    Null,
}

impl Types<'_> {
    pub(super) fn call_of(&self, function: &str, args: Vec<Value>) -> Result<Value> {
        self.scalar(Call::named(function, args.len()), args)
    }

    pub(super) fn call(&self, kind: Kind, mut operands: Vec<Value>) -> Result<Value> {
        let (mut call, is_window) = match kind {
            Kind::Aggregate(call) => (call, false),
            Kind::Window(call) => (call, true),
            Kind::Call(call) => return self.scalar(*call, operands),
            _ => unreachable!("it is a call"),
        };
        self.key_clauses(&call, is_window, &mut operands);
        let mut clauses = operands.split_off(call.arguments.len());
        if call.has_filter {
            clauses[0].read_as(&DataType::Boolean);
        }
        let own = self.aggregate(&mut call, &mut operands)?;
        let kind = if is_window { Kind::Window(call) } else { Kind::Aggregate(call) };
        Ok(Value::of(kind, operands.into_iter().chain(clauses), own))
    }

    /// Types an aggregate or a window function.
    fn aggregate(&self, call: &mut Call, args: &mut [Value]) -> Result<SqlType> {
        let callee = self.catalog.callee(&call.name);
        let callee = self.variant(&callee.name, args).map_or(callee, |it| self.catalog.callee(it));
        (call.name, call.evaluator) = (callee.name, Evaluator::Catalog);
        if printing::is_json(&call.name) {
            self.round_floats(args, true);
            self.name_zone(args);
        }
        if let Some(name) = callee.library
            && let Some(own) = self.library_aggregate(name, call, args)?
        {
            return Ok(own);
        }
        match (call.name.as_str(), &mut *args) {
            (name @ ("avg" | "sum"), [value]) => self.widen_for_total(name, value),
            ("percentile_cont", all) if has(all, Class::Decimal) => numbers::to_doubles(all),
            ("lag" | "lead", all) => return Ok(self.shifted_value(all).implied().settled()),
            ("string_agg", [value, ..]) => printing::trim(value),
            _ => {}
        }
        Ok(self.result_of(call, args))
    }

    fn scalar(&self, mut call: Call, mut args: Vec<Value>) -> Result<Value> {
        let mut callee = self.catalog.callee(&call.name);
        if call.arguments.iter().any(Option::is_some)
            && let Some(parameters) = alluvium_functions::parameters(&call.name)
        {
            args = library::positional(&call, args, &parameters, |it| Value::text(it))?;
            call.arguments = vec![None; args.len()];
        }
        comparisons::check_call(&callee.name, &args)?;
        let finds = ["array_has", "array_position", "array_remove", "array_replace"];
        if finds.iter().any(|it| callee.name.starts_with(it)) {
            let (has_elements, count) = (!callee.name.starts_with("array_has_"), args.len().min(2));
            self.read_beside_array(&mut args[..count], has_elements);
        }
        (call.name, call.evaluator) = (callee.name.clone(), Evaluator::Catalog);
        if let Some(result) = self.special(&call, &mut args)? {
            return Ok(result);
        }
        self.unify_with_array(&call.name, &mut args);
        self.read_strings(&call, &mut args);
        self.mark_pattern(&call, &mut args)?;
        self.text_arguments(&call.name, &mut args)?;
        self.localize(&mut callee, &mut args);
        call.name = callee.name;
        call.arguments.resize(args.len(), None);
        if let Some(name) = callee.library
            && let Some(result) = self.of_library(name, &call, &mut args)?
        {
            return Ok(result);
        }
        if let Some(result) = self.mathematical(&call, &mut args) {
            return Ok(result);
        }
        Ok(match <[Value; 2]>::try_from(args) {
            Ok(both) if call.name == "date_part" => self.date_part(call, both),
            other => self.declared(call, other.map_or_else(|args| args, Vec::from)),
        })
    }

    /// Types the functions whose result no signature describes.
    fn special(&self, call: &Call, args: &mut Vec<Value>) -> Result<Option<Value>> {
        let is_positional = call.arguments.iter().all(Option::is_none);
        let own = match (call.name.as_str(), &mut args[..]) {
            (ASSIGN, _) => return assigned(std::mem::take(args)).map(Some),
            _ if !is_positional => return Ok(None),
            ("coalesce" | "greatest" | "least" | "nullif" | "nvl", [_, ..]) => {
                return Ok(Some(self.choice(call.clone(), std::mem::take(args))));
            }
            ("make_array", _) => return self.array(std::mem::take(args)).map(Some),
            ("row" | "struct", all) => {
                let fields =
                    all.iter().enumerate().map(|(nth, it)| (format!("c{nth}"), it.resolved()));
                SqlType::Row(fields.collect())
            }
            ("named_struct", all) => {
                let name = |pair: &[Value]| pair[0].string().unwrap_or_default().to_owned();
                SqlType::Row(
                    all.as_chunks::<2>().0.iter().map(|it| (name(it), it[1].resolved())).collect(),
                )
            }
            ("get_field", [row, _]) if matches!(row.own, SqlType::Row(_)) => {
                return self.subscript(std::mem::take(args)).map(Some);
            }
            ("pg_typeof", [value]) if let Some(format) = value.own.innermost().format() => {
                let suffix = if 0 < value.own.depth() { "[]" } else { "" };
                let expr = Expr::text(format!("{}{suffix}", format.name())).cast(DataType::Utf8);
                return Ok(Some(Value { expr, own: SqlType::TEXT }));
            }
            ("btrim" | "ltrim" | "rtrim", [bytes, _]) if bytes.own.is(DataType::is_binary) => {
                let function = format!("bytea_{}", call.name);
                return self.call_of(&function, std::mem::take(args)).map(Some);
            }
            ("to_timestamp", [seconds])
                if self.is_revised()
                    && (seconds.own.is(DataType::is_numeric) || seconds.decimal().is_some()) =>
            {
                return Ok(Some(super::times::since_epoch(seconds.take())));
            }
            ("generate_series", all) if !call.is_array => {
                return match self.series(all) {
                    true => self.call_of("numeric_series", std::mem::take(args)).map(Some),
                    false => Ok(super::series::local_series(all)),
                };
            }
            ("trim_scale", [value]) => return self.without_scale(value.take()).map(Some),
            ("array_sort", all) if self.sorts_as_postgresql(all) => {
                return self.call_of("array_sorted", std::mem::take(args)).map(Some);
            }
            (name, _) if let Some(cast) = of_cast(name) => cast,
            _ => return Ok(None),
        };
        Ok(Some(Value::of(Kind::Call(Box::new(call.clone())), args.drain(..), own)))
    }

    /// Gives an array of numbers, and those that a function adds to it or looks for, one type.
    fn unify_with_array(&self, function: &str, args: &mut [Value]) {
        let (array, values) = match (function, args) {
            _ if !self.is_revised() => return,
            ("array_append" | "array_position" | "array_positions", [array, value, ..])
            | ("array_prepend", [value, array]) => (array, std::slice::from_mut(value)),
            ("array_replace" | "array_replace_all", [array, values @ ..]) => (array, values),
            _ => return,
        };
        // The second round gives the first value the digits that a later one has added.
        for nth in (0..values.len()).chain(0..values.len()) {
            let (element, value) = (array.own.element(), &mut values[nth]);
            let is_fraction = matches!(value.class(), Class::Decimal | Class::Float);
            if element.is(DataType::is_integer) && value.data_type() == DataType::Float32 {
                array.cast_to(&DataType::new_list(DataType::Float32, true));
            } else if element.is(DataType::is_decimal)
                || (is_fraction && element.is(DataType::is_integer))
            {
                self.unify_element(array, value);
            }
        }
    }

    /// Reads the strings among the arguments of a call that takes no text there.
    fn read_strings(&self, call: &Call, args: &mut [Value]) {
        if !has(args, Class::String) {
            return;
        }
        let is_number = |it: &Value| self.is_postgresql() && it.decimal().is_some();
        match (call.name.as_str(), &mut *args) {
            ("abs" | "cbrt" | "exp" | "ln" | "log" | "log10" | "power" | "sqrt", all)
            | ("ceil" | "floor" | "round", all @ [_]) => {
                return all.iter_mut().for_each(|it| it.read_as(&DataType::Float64));
            }
            ("round" | "trunc", [value, _]) if value.string().is_some() && is_number(value) => {
                value.make_exact()
            }
            _ => {}
        }
        let required = self.required(call, args);
        for (value, to) in args.iter_mut().zip(required) {
            let (Some(text), SqlType::Plain(to)) = (value.string(), to) else { continue };
            match exact_number(text.trim()) {
                Some(number) if to.is_decimal() => *value = number.into(),
                // The places of `trunc` are exact only as a literal.
                Some(Literal::Int(number))
                    if to.is_integer() && !call.name.starts_with("array_") =>
                {
                    *value = Literal::Integer(number.into()).into();
                }
                _ if to.is_string() || is_vector(&to) => {}
                _ => value.read_as(&to),
            }
        }
    }

    /// Returns a call of a scalar function of the catalog.
    pub(super) fn declared(&self, call: Call, mut args: Vec<Value>) -> Value {
        let mut signature = self.signature(&call, &args);
        if signature.iter().flat_map(|it| &it.parameters).any(is_vector) {
            vectors::cast_each(&mut args);
            signature = self.signature(&call, &args);
        }
        let own = signature.map_or(SqlType::Unknown, |it| Self::of_signature(&it, &args));
        Value::of(Kind::Call(Box::new(Call { evaluator: Evaluator::Catalog, ..call })), args, own)
    }

    /// Returns the type of a call of the catalog. It is `Unknown` if the engine will refuse that.
    pub(super) fn result_of(&self, call: &Call, args: &[Value]) -> SqlType {
        self.signature(call, args).map_or(SqlType::Unknown, |it| Self::of_signature(&it, args))
    }

    fn of_signature(Signature { name, result, .. }: &Signature, args: &[Value]) -> SqlType {
        let own = match name.as_str() {
            "avg" if result.is_decimal() => SqlType::of(result),
            name if NUMERIC.contains(&name) || *result == DataType::UInt64 => {
                numbers::derived(result, args)
            }
            _ => SqlType::of(result),
        };
        with_selected(own, name, args)
    }

    pub(super) fn signature(&self, call: &Call, args: &[Value]) -> Option<Signature> {
        self.signature_with(call, args, Untyped::Written)
    }

    fn signature_with(&self, call: &Call, args: &[Value], untyped: Untyped) -> Option<Signature> {
        let arguments = args.iter().map(|value| match (&value.expr.kind, untyped) {
            (Kind::Literal(Literal::Text(_)), Untyped::Null) => Argument::Of(DataType::Null),
            (Kind::Literal(literal), _) => Argument::Constant(literal),
            (Kind::Parameter(_), Untyped::Text) if value.own == SqlType::Unknown => {
                Argument::Of(DataType::Utf8)
            }
            _ => Argument::Of(value.data_type()),
        });
        self.catalog.signature(call, arguments.collect())
    }

    /// Returns the types that a call requires of its strings and parameters, if they are no text.
    pub(super) fn required(&self, call: &Call, args: &[Value]) -> Vec<SqlType> {
        match (call.name.as_str(), args, self.is_postgresql()) {
            (
                "array_append" | "array_has" | "array_position" | "array_positions",
                [array, element],
                true,
            ) => return vec![element.own.clone().array(), array.own.element()],
            ("array_prepend", [element, array], true) => {
                return vec![array.own.element(), element.own.clone().array()];
            }
            _ => {}
        }
        if call.arguments.iter().any(Option::is_some)
            || self.catalog.callee(&call.name).library.is_some()
            || self.signature_with(call, args, Untyped::Text).is_some()
        {
            return Vec::new();
        }
        let parameters = self.signature_with(call, args, Untyped::Null).map(|it| it.parameters);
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
