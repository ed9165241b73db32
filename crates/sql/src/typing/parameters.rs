//! The types of parameters. A cast decides first, then the column that is assigned, and then the
//! outermost operand or argument.
//!
//! The default dialect has fewer rules. Its clients send text for the other parameters, and must go
//! on doing so.

use std::collections::BTreeMap;

use alluvium_functions::Type;
use alluvium_types::TextFormat;
use arrow::datatypes::{DataType, TimeUnit};
use sqlparser::ast::BinaryOperator;

use super::operators::{function_of, is_comparison, is_distance, operand_beside};
use super::relations::values_of;
use super::{Coercion, Types};
use crate::ASSIGN;
use crate::bind::CatalogType;
use crate::columns::{ColumnId, Parameter};
use crate::expr::{Call, Expr, Kind, Unary};
use crate::rel::{Op, Rel};
use crate::sql_type::{SqlType, any_vector, is_vector};
use crate::types::INTERVAL;

/// The functions of operators whose parameters are text in the default dialect.
const TAKE_TEXT: [&str; 4] = ["interval_div", "interval_mul", "json_at_path", "json_at_path_text"];
/// The functions that take an `integer` in PostgreSQL, and a `bigint` in the catalog.
const TAKE_INTEGERS: [&str; 8] =
    ["chr", "left", "lpad", "overlay", "repeat", "right", "rpad", "split_part"];

struct Inference<'a> {
    types: Types<'a>,
    /// In the order of their precedence.
    found: Vec<(usize, Parameter)>,
}

impl Coercion<'_> {
    /// Types the parameters of a plan, some of whose columns are assigned to those of a table.
    pub(super) fn parameters(&mut self, root: &Rel, mut assigned: BTreeMap<ColumnId, SqlType>) {
        let types = Types { is_for_parameters: true, ..self.types() };
        let mut inference = Inference { types, found: Vec::new() };
        if !assigned.is_empty() {
            root.each(&mut |rel| inference.assign(rel, &mut assigned));
        }
        root.each(&mut |rel| inference.rel(rel));
        for (number, parameter) in inference.found {
            self.columns.add_parameter(number, parameter);
        }
    }
}

fn has_parameter(value: &Expr) -> bool {
    value.as_parameter().is_some() || value.as_row().is_some_and(|it| it.iter().any(has_parameter))
}

/// Returns the position of each argument among the parameters of a function of the library.
fn positions(call: &Call) -> Vec<usize> {
    let named = |name: &String| {
        let parameters = alluvium_functions::parameters(&call.name)?;
        parameters.iter().position(|it| it.0.eq_ignore_ascii_case(name))
    };
    let each = call.arguments.iter().enumerate();
    each.map(|(nth, name)| name.as_ref().and_then(named).unwrap_or(nth)).collect()
}

/// Returns a type without the kinds of text that a parameter cannot have.
fn plain(own: &SqlType) -> SqlType {
    SqlType::of(&own.data_type())
}

impl Inference<'_> {
    fn is_postgresql(&self) -> bool {
        self.types.is_postgresql()
    }

    fn add(&mut self, value: &Expr, own: &SqlType, is_cast: bool) {
        if let Some(number) = value.as_parameter().filter(|_| *own.innermost() != SqlType::Unknown)
        {
            let keeps_format = match own.innermost() {
                SqlType::Formatted(TextFormat::Uuid) => true,
                other => self.is_postgresql() && other.format().is_some(),
            };
            let sql_type = match own {
                SqlType::Plain(_) => own.clone(),
                _ if keeps_format => own.clone(),
                _ => plain(own),
            };
            self.found.push((number, Parameter { sql_type, is_cast }));
        }
    }

    fn expect(&mut self, value: &Expr, own: &SqlType) {
        self.add(value, own, false);
    }

    fn expect_all<'e>(&mut self, values: impl IntoIterator<Item = &'e Expr>, own: &SqlType) {
        values.into_iter().for_each(|value| self.expect(value, own));
    }

    /// Follows the assigned columns of an operator to their values.
    fn assign(&mut self, rel: &Rel, assigned: &mut BTreeMap<ColumnId, SqlType>) {
        let mut follow = |id: &ColumnId, value: &Expr| {
            let Some(to) = assigned.get(id) else { return };
            let value = if value.function() == ASSIGN { &value.args[0] } else { value };
            self.expect(value, to);
            if let Some((source, to)) = value.as_column().map(|it| (it, to.clone())) {
                assigned.entry(source).or_insert(to);
            }
        };
        match &rel.op {
            Op::Project(list) | Op::Extend(list) => list.iter().for_each(|it| follow(&it.0, &it.1)),
            Op::Values { columns, rows } => {
                rows.iter()
                    .flat_map(|row| columns.iter().zip(row))
                    .for_each(|it| follow(it.0, it.1));
            }
            Op::UnionAll => {
                let (first, others) =
                    (rel.columns(), rel.inputs[1..].iter().flat_map(Rel::columns));
                first.iter().cycle().zip(others).for_each(|(id, other)| follow(id, &other.into()));
            }
            _ => {}
        }
    }

    fn rel(&mut self, rel: &Rel) {
        let exprs = rel.op.exprs();
        match &rel.op {
            Op::Filter(all) if all.len() == 1 => self.expect(&all[0], &SqlType::BOOLEAN),
            Op::Filter(_) | Op::Join(..) => self.conditions(exprs.clone()),
            Op::Limit { .. } => self.expect_all(exprs.clone(), &SqlType::BIGINT),
            Op::Unnest(_) => self.expect_all(exprs.clone(), &SqlType::TEXT.array()),
            Op::Values { rows, .. } => self.columns(rows),
            Op::UnionAll | Op::Intersect { .. } | Op::Except { .. } | Op::Recursive { .. }
                if self.is_postgresql() =>
            {
                self.columns(&Vec::from_iter(rel.inputs.iter().map(values_of)));
            }
            _ => {}
        }
        for expr in exprs {
            expr.each(&mut |part| {
                if part.args.iter().any(has_parameter) {
                    self.node(part);
                }
            });
        }
    }

    fn conditions(&mut self, all: Vec<&Expr>) {
        if self.is_postgresql() || !all.iter().all(|it| has_parameter(it)) {
            self.expect_all(all, &SqlType::BOOLEAN);
        }
    }

    fn columns(&mut self, rows: &[Vec<Expr>]) {
        for nth in (0..rows[0].len()).filter(|nth| rows.iter().any(|it| has_parameter(&it[*nth]))) {
            self.alternatives(rows.iter().map(|row| &row[nth]).collect());
        }
    }

    fn node(&mut self, expr: &Expr) {
        let args = || Vec::from_iter(&expr.args);
        match &expr.kind {
            // Only the Arrow type tells an array of OIDs from one of integers.
            Kind::Cast { to, .. } if CatalogType::of_array(to.data_type()).is_some() => {
                self.add(&expr.args[0], &SqlType::Plain(to.data_type().clone()), true);
            }
            Kind::Cast { to, .. } => self.add(&expr.args[0], &SqlType::of(to.data_type()), true),
            Kind::Format { to, is_array: true } => {
                self.add(&expr.args[0], &SqlType::Formatted(*to).array(), true);
            }
            Kind::Format { to, .. } if *to == TextFormat::Uuid || self.is_postgresql() => {
                self.expect(&expr.args[0], &SqlType::Formatted(*to));
            }
            Kind::Unary(Unary::IsNull | Unary::IsNotNull | Unary::Minus | Unary::Plus) => {}
            Kind::Unary(op) if *op == Unary::Not || self.is_postgresql() => {
                self.expect(&expr.args[0], &SqlType::BOOLEAN);
            }
            Kind::Binary(op) => self.binary(op, &expr.args),
            Kind::IsDistinct { .. } => self.compared(args(), true),
            Kind::InList { .. } => {
                self.compared(args(), self.is_postgresql() || !has_parameter(&expr.args[0]));
            }
            Kind::Between { .. } => self.compared(args(), self.is_postgresql()),
            Kind::Like { .. }
                if self.is_postgresql()
                    && args().iter().any(|it| self.types.of(it).is(DataType::is_binary)) =>
            {
                self.compared(args(), false)
            }
            Kind::Like { .. } => self.expect_all(&expr.args, &SqlType::TEXT),
            Kind::Case { has_operand } => {
                let (results, tests): (Vec<_>, Vec<_>) =
                    expr.args.iter().enumerate().partition(|it| expr.is_case_result(it.0));
                self.alternatives(results.into_iter().map(|it| it.1).collect());
                let tests = tests.into_iter().map(|it| it.1);
                match has_operand {
                    true => self.compared(tests.collect(), self.is_postgresql()),
                    false => self.expect_all(tests, &SqlType::BOOLEAN),
                }
            }
            Kind::Array if self.is_postgresql() => self.alternatives(args()),
            Kind::Quantified { .. } => {
                let [value, array] = [&expr.args[0], &expr.args[1]];
                if self.is_postgresql() {
                    self.expect(value, &self.types.of(array).element());
                }
                self.expect(array, &self.types.of_value(value).array());
                self.expect(array, &SqlType::TEXT.array());
            }
            Kind::Call(call) | Kind::Aggregate(call) | Kind::Window(call) => {
                let args = &expr.args[..call.arguments.len()];
                self.counts(call, args);
                if matches!(expr.kind, Kind::Call(_)) || self.is_postgresql() {
                    self.call(call, args);
                }
            }
            _ => {}
        }
    }

    /// Gives the parameters among some values the type of the first that has one.
    fn compared(&mut self, values: Vec<&Expr>, keeps_format: bool) {
        let width = values.iter().map(|it| Some(it.as_row()?.len())).min().flatten();
        for nth in 0..width.filter(|_| self.is_postgresql()).unwrap_or(0) {
            self.compared(values.iter().map(|row| &row.args[nth]).collect(), keeps_format);
        }
        let mut types = values.iter().map(|it| self.types.of_value(it));
        if let Some(first) = types.find(|it| *it != SqlType::Unknown) {
            self.expect_all(values, &if keeps_format { first } else { plain(&first) });
        }
    }

    fn alternatives(&mut self, values: Vec<&Expr>) {
        match self.is_postgresql() {
            true => self.expect_all(values.clone(), &self.types.common(&values)),
            false => self.compared(values, false),
        }
    }

    fn binary(&mut self, op: &BinaryOperator, sides: &[Expr]) {
        let [left, right] = [&sides[0], &sides[1]].map(|it| self.types.of_value(it));
        if let Some((function, is_swapped)) = function_of(op, [&left, &right]) {
            let mut args = Vec::from_iter(sides);
            args.rotate_left(is_swapped.into());
            return self.library(function, args.into_iter().enumerate().collect());
        }
        let other = if sides[0].as_parameter().is_some() { &right } else { &left };
        match op {
            _ if is_distance(op) || other.is(is_vector) => {
                self.expect_all(sides, &SqlType::Plain(any_vector()));
            }
            _ if is_comparison(op) || *op == BinaryOperator::Spaceship => {
                self.compared(sides.iter().collect(), true)
            }
            BinaryOperator::And | BinaryOperator::Or => self.conditions(sides.iter().collect()),
            BinaryOperator::Overlaps => {
                self.library(
                    "overlaps",
                    sides.iter().flat_map(|it| &it.args).enumerate().collect(),
                );
            }
            BinaryOperator::PGExp if self.is_postgresql() => {
                self.expect_all(sides, &SqlType::DOUBLE)
            }
            BinaryOperator::PGExp => {}
            BinaryOperator::StringConcat if other.is_document() && self.is_postgresql() => {
                self.expect_all(sides, other)
            }
            // Beside an array, its value decides whether it is an element or an array.
            BinaryOperator::StringConcat if !other.is(|it| it.is_binary() || it.is_string()) => {}
            _ => self.expect_all(sides, &plain(&operand_beside(op, other))),
        }
    }

    /// Types the arguments of a function of the library, each of which has its position.
    fn library(&mut self, function: &str, args: Vec<(usize, &Expr)>) {
        if TAKE_TEXT.contains(&function) && !self.is_postgresql() {
            return;
        }
        // A default has no type.
        let mut types = vec![Type::Unknown; args.iter().map(|it| it.0 + 1).max().unwrap_or(0)];
        args.iter().for_each(|(nth, it)| types[*nth] = self.types.of(it).for_library());
        let Some(overload) = alluvium_functions::resolve(function, &types) else { return };
        let parameters = Vec::from_iter(overload.parameters());
        for (nth, value) in args {
            match (parameters[nth], parameters[nth].format()) {
                (Type::Json | Type::Jsonb, Some(format)) if self.is_postgresql() => {
                    self.expect(value, &SqlType::Formatted(format));
                }
                // Text is the default, which another use of the parameter may replace.
                (to, _) if to.data_type().is_string() => {}
                (to, _) => self.expect(value, &SqlType::of(&to.data_type())),
            }
        }
    }

    fn call(&mut self, call: &Call, args: &[Expr]) {
        let is_parameter = |nth: usize| args.get(nth).and_then(Expr::as_parameter).is_some();
        let positioned = || positions(call).into_iter().zip(args).collect();
        match (call.name.as_str(), args) {
            ("coalesce" | "greatest" | "least" | "nullif", _) => {
                self.alternatives(args.iter().collect());
            }
            ("lag" | "lead", _) => self.alternatives(args.iter().step_by(2).collect()),
            ("generate_series", _) if !call.is_array => self.series(args),
            ("as_uuid", _) => self.expect_all(args, &SqlType::Formatted(TextFormat::Uuid)),
            ("to_timestamp", [seconds]) if self.is_postgresql() => {
                self.expect(seconds, &SqlType::DOUBLE);
            }
            (name, _) if !alluvium_functions::is_declared(name) => self.of_catalog(call, args),
            (name, _) if !self.types.catalog.callee(name).is_own => {
                self.library(name, positioned())
            }
            // The value decides among the overloads, and whether `substring` takes a pattern.
            (name, _) if is_parameter(0) || (name == "substr" && is_parameter(1)) => {}
            ("date_part" | "date_trunc", _) => {}
            (name, _) if self.is_postgresql() => {
                self.library(name, positioned());
                self.of_catalog(call, args);
            }
            _ => {}
        }
    }

    fn of_catalog(&mut self, call: &Call, args: &[Expr]) {
        let typed = Vec::from_iter(args.iter().map(|it| self.types.sample(it)));
        let signature = self.types.signature(call, &typed);
        for (value, to) in args.iter().zip(signature.iter().flat_map(|it| &it.parameters)) {
            if is_vector(to) {
                self.expect(value, &SqlType::Plain(any_vector()));
            }
        }
        if !self.is_postgresql() {
            return;
        }
        let is_narrow = TAKE_INTEGERS.contains(&call.name.as_str());
        for (value, to) in args.iter().zip(self.types.required(call, &typed)) {
            match to {
                _ if to.is(DataType::is_string) => {}
                _ if is_narrow && to == SqlType::BIGINT => self.expect(value, &SqlType::INTEGER),
                _ => self.expect(value, &to),
            }
        }
    }

    /// Types the number of rows that a window function takes.
    fn counts(&mut self, call: &Call, args: &[Expr]) {
        let count = match call.name.as_str() {
            "ntile" => args.first(),
            "lag" | "lead" | "nth_value" => args.get(1),
            _ => None,
        };
        self.expect_all(
            count,
            &if self.is_postgresql() { SqlType::INTEGER } else { SqlType::BIGINT },
        );
    }

    fn series(&mut self, args: &[Expr]) {
        let types = Vec::from_iter(args.iter().map(|it| self.types.of(it).data_type()));
        let zones = types.iter().filter_map(|it| match it {
            DataType::Timestamp(_, zone) => Some(zone.is_some()),
            _ => None,
        });
        let zone = zones.max().unwrap_or(self.is_postgresql()).then(|| "UTC".into());
        let (bound, step) = if types.iter().any(DataType::is_temporal) {
            (DataType::Timestamp(TimeUnit::Nanosecond, zone), INTERVAL)
        } else if types.iter().any(|it| it.is_floating() || it.is_decimal()) {
            return self.library("numeric_series", args.iter().enumerate().collect());
        } else {
            (DataType::Int64, DataType::Int64)
        };
        for (value, to) in args.iter().zip([&bound, &bound, &step]) {
            self.expect(value, &SqlType::of(to));
        }
    }
}
