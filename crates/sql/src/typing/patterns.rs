//! Regular expressions in the PostgreSQL dialect, which have PostgreSQL's syntax.

use alluvium_functions::{POSTGRESQL_SYNTAX, linear_pattern};
use arrow::datatypes::DataType;
use sqlparser::ast::BinaryOperator as Op;

use super::value::Value;
use super::{Types, library};
use crate::error::Result;
use crate::expr::{Call, Expr, Kind};
use crate::sql_type::SqlType;

fn prefix(pattern: &mut Value, text: &str) {
    *pattern = match pattern.string() {
        Some(own) => Value::text(format!("{text}{own}")),
        None => Value {
            expr: Expr::text(text).binary(Op::StringConcat, pattern.expr.take()),
            own: SqlType::TEXT,
        },
    };
}

/// Has `.` match a newline in Rust's syntax, unless flags among the further arguments turn that off.
/// The first revision has nothing else of PostgreSQL's syntax.
fn match_newlines(pattern: &mut Value, rest: &mut [Value]) {
    if !is_text(pattern) || pattern.string().is_some_and(|it| !it.contains('.')) {
        return;
    }
    let Some(flags) = rest.iter_mut().rfind(|it| is_text(it)) else {
        return prefix(pattern, "(?s)");
    };
    *flags = match flags.string() {
        Some(own) => Value::text(own.replace('m', "n")),
        None => {
            let args = [flags.expr.take(), Expr::text("m"), Expr::text("n")];
            Value { expr: Expr::call_of_catalog("translate", args), own: SqlType::TEXT }
        }
    };
    prefix(flags, "s");
}

fn is_text(value: &Value) -> bool {
    value.data_type().is_string()
}

impl Types<'_> {
    /// Types `~` or a relative. A constant pattern that Rust's syntax can express stays with the
    /// operator, by which a scan prunes files.
    pub(super) fn regex_match(&self, op: &Op, mut sides: [Value; 2]) -> Result<Value> {
        let translated = sides[1].string().and_then(linear_pattern);
        let is_typed =
            is_text(&sides[1]) && (is_text(&sides[0]) || sides[0].own == SqlType::Unknown);
        if self.is_postgresql() && !self.is_revised() {
            match_newlines(&mut sides[1], &mut []);
        }
        if !self.is_revised() || translated.is_some() || !is_typed {
            if let Some(pattern) = translated.filter(|_| self.is_revised()) {
                sides[1] = Value::text(pattern);
            }
            return Ok(Value::of(Kind::Binary(op.clone()), sides, SqlType::BOOLEAN));
        }
        let flags = if matches!(op, Op::PGRegexIMatch | Op::PGRegexNotIMatch) { "i" } else { "" };
        let is_negated = matches!(op, Op::PGRegexNotMatch | Op::PGRegexNotIMatch);
        let args = sides.into_iter().chain([Value::text(flags)]).collect();
        let Value { expr, own } = self.call_of("regexp_like", args)?;
        Ok(Value { expr: expr.negated_if(is_negated), own })
    }

    /// Marks the pattern among the arguments of a function, which is the second.
    pub(super) fn mark_pattern(&self, call: &Call, args: &mut Vec<Value>) -> Result<()> {
        let takes_pattern = call.name.starts_with("regexp_") || call.name == "substr";
        if !self.is_postgresql() || !takes_pattern || !args.get(1).is_some_and(is_text) {
            return Ok(());
        }
        if !self.is_revised() {
            match (call.name.as_str(), &mut args[1..]) {
                ("substr", [_, _, ..]) => {}
                ("regexp_replace", [pattern, _, rest @ ..]) | (_, [pattern, rest @ ..]) => {
                    match_newlines(pattern, rest)
                }
                (_, []) => {}
            }
            return Ok(());
        }
        let is_positional = call.arguments.iter().all(Option::is_none);
        match (call.name.as_str(), args.len()) {
            ("regexp_like", 2) if is_positional => args.push(Value::text("")),
            // The catalog's function has its flags there.
            ("regexp_instr", 5..) if args[4].decimal().is_some() => {
                args[4].read_as(&DataType::Int32)
            }
            ("substr", 3) if is_text(&args[2]) => {
                let similar = args.split_off(1);
                args.push(self.call_of("similar_to_escape", similar)?);
            }
            _ => {}
        }
        if is_positional && library::takes(&call.name, args) {
            prefix(&mut args[1], POSTGRESQL_SYNTAX);
        } else if call.name != "substr" {
            // PostgreSQL lacks this form, so it keeps Rust's syntax.
            prefix(&mut args[1], "(?s)");
        }
        Ok(())
    }
}
