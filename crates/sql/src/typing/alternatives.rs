//! The common type of the alternatives for one value, as in `CASE`, `coalesce`, `VALUES` and `UNION`.

use alluvium_rows::cast::ArrayLiteral;
use alluvium_rows::formatted::canonical_text;
use alluvium_types::TextFormat;
use arrow::datatypes::{DataType, TimeUnit};

use super::times::{is_date, is_span, is_time, is_timestamp};
use super::value::{Class, Value, has};
use super::{Types, comparisons, numbers, times, vectors};
use crate::error::Result;
use crate::expr::{Call, Expr, Kind};
use crate::sql_type::SqlType;
use crate::types::INTERVAL;

fn wider_plain(one: &DataType, other: &DataType) -> DataType {
    match (one, other) {
        _ if one.is_numeric() && other.is_numeric() => numbers::wider(one, other),
        _ if is_span(one) && is_span(other) => INTERVAL,
        (DataType::Timestamp(unit, zone), DataType::Timestamp(other_unit, other_zone)) => {
            DataType::Timestamp(*unit.max(other_unit), zone.clone().or_else(|| other_zone.clone()))
        }
        (DataType::Date32 | DataType::Date64, DataType::Timestamp(..))
        | (DataType::Time32(_), DataType::Time64(_)) => other.clone(),
        _ => one.clone(),
    }
}

/// Returns the type in which text is read beside a date or a time.
fn beside_text(time: &SqlType) -> SqlType {
    match time.data_type() {
        DataType::Timestamp(_, zone) => {
            SqlType::Plain(DataType::Timestamp(TimeUnit::Nanosecond, zone))
        }
        _ => time.clone(),
    }
}

/// Returns the type that holds the values of two. If there is none, the engine reports that.
pub(super) fn wider(one: SqlType, other: &SqlType) -> SqlType {
    use SqlType::{Array, Character, Row, Unknown};
    match (one, other) {
        (one, _) if one == *other || *other == Unknown => one,
        (Unknown, _) => other.clone(),
        (Array(one), Array(other)) => wider(*one, other).array(),
        (Row(fields), Row(others)) if fields.len() == others.len() => {
            let pairs = fields.into_iter().zip(others);
            Row(pairs.map(|((name, own), (_, other))| (name, wider(own, other))).collect())
        }
        (Character { is_fixed, .. }, Character { .. }) => Character { is_fixed, length: None },
        (one, _) if one.format().is_some() && one.format() == other.format() => one.implied(),
        (one, _) if one.is_text() && other.is(DataType::is_temporal) => beside_text(other),
        (one, _) if other.is_text() && one.is(DataType::is_temporal) => beside_text(&one),
        (one, _) if one.is_text() || other.is_text() => SqlType::TEXT,
        (one, _) if one.is(|_| true) && other.is(|_| true) => {
            let to = SqlType::Plain(wider_plain(&one.data_type(), &other.data_type()));
            to.unsized_if(one.is_unsized() || other.is_unsized())
        }
        (one, _) => one,
    }
}

/// Returns the type of some values of one type, and a string or a parameter.
fn with_untyped(own: SqlType, string: Option<&str>) -> SqlType {
    let is_valid = |format| string.is_none_or(|it| canonical_text(it, format).is_ok());
    match own {
        SqlType::Unknown if string.is_some() => SqlType::TEXT,
        SqlType::Character { is_fixed, .. } => SqlType::Character { is_fixed, length: None },
        SqlType::Formatted(format) | SqlType::Implied(format) if !is_valid(format) => SqlType::TEXT,
        _ if own.is(DataType::is_numeric) && string.is_some() => SqlType::TEXT,
        _ => own.implied(),
    }
}

/// Returns whether a value, or each element of it, is of a format or can be read in it.
pub(super) fn fits(value: &Value, format: TextFormat) -> bool {
    match (value.string(), value.own.innermost()) {
        (Some(text), _) => canonical_text(text, format).is_ok(),
        (None, other) => !other.is_text() || other.format() == Some(format),
    }
}

fn is_parameter(value: &Value) -> bool {
    matches!(value.expr.kind, Kind::Parameter(_))
}

fn common(values: &[Value]) -> SqlType {
    let (mut common, mut untyped, mut arrays) = (SqlType::Unknown, Vec::new(), Vec::new());
    for value in values {
        match (&value.expr.kind, &value.own) {
            (Kind::Coerced, _) => {
                arrays.extend(value.expr.args[0].args.first().and_then(Expr::as_text))
            }
            (Kind::Parameter(_), own)
                if own.is_text()
                    && values.iter().any(|it| {
                        !is_parameter(it) && (it.own.is_text() || it.own.is_nested())
                    }) =>
            {
                untyped.push(None);
            }
            (_, SqlType::Unknown) if value.string().is_some() || is_parameter(value) => {
                untyped.push(value.string());
            }
            (_, own) => common = wider(common, own),
        }
    }
    if let Some(format) = common.innermost().format() {
        let elements = arrays.into_iter().flat_map(ArrayLiteral::parse).flat_map(|it| it.elements);
        if elements.flatten().any(|it| canonical_text(&it, format).is_err()) {
            common = SqlType::of(&common.data_type());
        }
    }
    untyped.into_iter().fold(common, with_untyped)
}

/// Returns whether values of two types are converted without a change of their meaning.
fn are_related(one: &DataType, other: &DataType) -> bool {
    let families: [fn(&DataType) -> bool; 4] =
        [DataType::is_numeric, |it| is_date(it) || is_timestamp(it), is_time, is_span];
    families.iter().any(|is_member| is_member(one) && is_member(other))
}

/// Reads the strings among some values as the first number, as a list or a call requires.
pub(super) fn read_as_numbers(values: &mut [Value]) {
    let is_mixed = has(values, Class::String) && !has(values, Class::Other);
    let number = values.iter().find(|it| it.own.is(DataType::is_numeric)).filter(|_| is_mixed);
    if let Some(to) = number.map(Value::data_type) {
        values.iter_mut().for_each(|it| it.read_as(&to));
    }
}

impl Types<'_> {
    /// Casts numbers, times and strings to their common type, and returns that.
    fn cast_to_common(&self, values: &mut [Value]) -> SqlType {
        let own = common(values);
        let to = own.data_type();
        if let Some(format) = own.format().filter(|_| self.is_revised()) {
            for value in &mut *values {
                if let Some(Ok(text)) = value.string().map(|it| canonical_text(it, format)) {
                    *value = Value::text(text);
                }
            }
        }
        if 0 < own.depth() {
            values.iter_mut().filter(|it| is_parameter(it)).for_each(|it| it.cast_to(&to));
        }
        if to.is_string() || to.is_null() || to.is_nested() {
            return own;
        }
        let own = if to.is_numeric() { numbers::derived(&to, values) } else { own };
        for value in values {
            if (value.own == SqlType::Unknown && (value.expr != Expr::NULL || to.is_binary()))
                || are_related(&value.data_type(), &to)
            {
                value.cast_to(&to);
            }
        }
        own
    }

    /// Gives the results of an expression their common type. Also returns whether that is a decimal
    /// which stands for a double.
    fn unify(&self, values: &mut [Value]) -> (SqlType, bool) {
        // The value of a parameter will bring its own digits.
        if !values.iter().all(is_parameter) {
            let numbers = values.iter_mut().filter(|it| it.own.is(DataType::is_numeric));
            numbers.filter(|it| is_parameter(it)).for_each(|it| it.own = SqlType::Unknown);
        }
        let is_real = |it: &Value| it.data_type() == DataType::Float32;
        let mut floats = values.iter().filter(|it| it.own.is(DataType::is_floating));
        if self.is_revised() && floats.next().is_some_and(is_real) && floats.all(is_real) {
            let decimals = values.iter_mut().filter(|it| it.class() == Class::Decimal);
            decimals.for_each(|it| it.cast_to(&DataType::Float32));
        }
        let is_double = numbers::unify(values);
        times::unify(values);
        vectors::unify(values);
        (self.cast_to_common(values), is_double)
    }

    /// Gives the values of one column their common type. Without a decimal, a fraction is a double.
    pub(super) fn unify_column(&self, values: &mut [Value]) -> SqlType {
        let is_double = has(values, Class::Exact) || has(values, Class::Approximate);
        if is_double
            && [Class::Decimal, Class::Other, Class::String].iter().all(|it| !has(values, *it))
        {
            numbers::to_doubles(values);
            return numbers::derived(&DataType::Float64, values);
        }
        match self.unify(values) {
            (_, true) => {
                numbers::to_doubles(values);
                SqlType::APPROXIMATE
            }
            (own, false) => own,
        }
    }

    /// Returns the common type of the values of a column.
    pub(crate) fn common(&self, values: &[&Expr]) -> SqlType {
        self.unify_column(&mut Vec::from_iter(values.iter().map(|it| self.sample(it))))
    }

    pub(super) fn case(&self, has_operand: bool, mut operands: Vec<Value>) -> Result<Value> {
        let shape = Kind::Case { has_operand }.of(vec![Expr::NULL; operands.len()]);
        let (mut results, mut tests) = (Vec::new(), Vec::new());
        for (nth, operand) in operands.drain(..).enumerate() {
            if shape.is_case_result(nth) { &mut results } else { &mut tests }.push(operand);
        }
        match has_operand {
            true => self.compare(&mut tests, false)?,
            false => tests.iter_mut().for_each(|it| it.read_as(&DataType::Boolean)),
        }
        comparisons::check_alternatives(&results)?;
        let (own, is_double) = self.unify(&mut results);
        let (mut results, mut tests) = (results.into_iter(), tests.into_iter());
        let next = |nth| if shape.is_case_result(nth) { results.next() } else { tests.next() };
        let case = Value::of(shape.kind.clone(), (0..shape.args.len()).filter_map(next), own);
        Ok(if is_double { case.into_double() } else { case })
    }

    pub(super) fn array(&self, mut elements: Vec<Value>) -> Result<Value> {
        read_as_numbers(&mut elements);
        let own = match has(&elements, Class::Decimal) {
            true => self.unify(&mut elements).0,
            false => {
                times::unify(&mut elements);
                vectors::unify(&mut elements);
                self.cast_to_common(&mut elements)
            }
        };
        let own = self.of_mixed(Call::named("make_array", elements.len()), &elements, own);
        Ok(Value::of(Kind::Array, elements, own.implied().array()))
    }

    /// Types `coalesce` or another function that returns one of its arguments.
    pub(super) fn choice(&self, call: Call, mut args: Vec<Value>) -> Value {
        let is_nullif = self.is_revised() && call.name == "nullif";
        // It has the type that its comparison gives the first argument.
        if let ([first, second], true) = (args.as_mut_slice(), is_nullif) {
            let is_exact = |it: &Value| it.own.is(|it| it.is_integer() || it.is_decimal());
            // A real is compared with an exact number as a double.
            if second.data_type() == DataType::Float32 && is_exact(first) {
                first.cast_to(&DataType::Float64);
            } else if first.data_type() == DataType::Float32 && is_exact(second) {
                second.cast_to(&DataType::Float64);
            }
        }
        let first = args[0].own.clone();
        let (mut own, mut is_double) = self.unify(&mut args);
        if own == SqlType::TEXT && has(&args, Class::String) {
            read_as_numbers(&mut args);
            (own, is_double) = self.unify(&mut args);
        }
        own = self.of_mixed(call.clone(), &args, own);
        if matches!(call.name.as_str(), "greatest" | "least") {
            own = own.implied();
        }
        // Its second argument is only compared.
        let is_first = is_nullif
            && are_related(&first.data_type(), &own.data_type())
            && first.is(DataType::is_integer) == own.is(DataType::is_integer)
            && first.is(DataType::is_decimal) == own.is(DataType::is_decimal);
        let chosen = Value::of(Kind::Call(Box::new(call)), args, own);
        if is_first {
            return Value { own: first.clone(), ..chosen.cast(&first.data_type()) };
        }
        if is_double { chosen.into_double() } else { chosen }
    }

    /// Returns the type that a function of the catalog has for values of unrelated types.
    fn of_mixed(&self, call: Call, values: &[Value], common: SqlType) -> SqlType {
        let to = common.data_type();
        let is_unrelated = |it: &Value| {
            let own = it.data_type();
            !(own == to || own.is_null() || own.is_nested() || own.is_string() && to.is_string())
        };
        if !values.iter().any(is_unrelated) {
            return common;
        }
        let result = self.result_of(&call, values);
        if call.name == "make_array" { result.element() } else { result }
    }

    /// Types the value and the default of `lag` or `lead`.
    pub(super) fn shifted_value(&self, args: &mut [Value]) -> SqlType {
        let [value, _, default] = args else {
            return args.first().map_or(SqlType::Unknown, Value::resolved);
        };
        let mut both = [value.take(), default.take()];
        // In the default dialect, an integer keeps its type.
        let is_kept = !self.is_postgresql() && both.iter().all(|it| it.class() == Class::Integer);
        let own = (!has(&both, Class::Float) && !is_kept).then(|| self.unify_column(&mut both));
        numbers::widen_for_default(&mut both);
        [*value, *default] = both;
        // The default is cast to the type of the value.
        let own =
            own.filter(|it| it.data_type() == value.data_type() || value.class() == Class::Null);
        own.unwrap_or_else(|| value.resolved())
    }

    /// Gives a value, and the elements of an array that it is looked for in, one type.
    pub(super) fn unify_element(&self, array: &mut Value, value: &mut Value) {
        let element = array.own.element();
        if array.own.depth() != 1 || element.is_text() || element == SqlType::Unknown {
            return;
        }
        value.read_as(&element.data_type());
        if element.is(DataType::is_numeric) && value.own.is(DataType::is_numeric) {
            let mut both = [Value { expr: Expr::NULL, own: element }, value.take()];
            numbers::compare(&mut both);
            let to = numbers::wider(&both[0].data_type(), &both[1].data_type());
            array.cast_to(&DataType::new_list(to.clone(), true));
            *value = both[1].take().cast(&to);
        }
    }
}
