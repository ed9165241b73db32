//! JSON paths, and the standard's constructors `json_object` and `json_array`.

use alluvium_types::TextFormat;
use sqlparser::ast::{
    self, BinaryOperator, FunctionArg, FunctionArgExpr, FunctionArgOperator,
    FunctionArgumentClause, JsonNullClause,
};

use super::Binder;
use crate::error::{Result, invalid, refuse, unsupported};
use crate::expr::{Expr, Kind};

const PATH_INPUT: &str = "jsonpathin";

/// Binds a cast to `jsonpath`, whose value is its canonical text.
pub(super) fn path_cast(value: &mut Expr, to: &ast::DataType) -> Option<Expr> {
    let ast::DataType::Custom(name, modifiers) = to else { return None };
    let name = name.to_string().to_lowercase();
    (name.trim_start_matches("pg_catalog.") == "jsonpath" && modifiers.is_empty())
        .then(|| Expr::call(PATH_INPUT, [value.take()]))
}

/// Returns the key and the value of `key: value` or `key VALUE value`.
fn member(argument: &FunctionArg) -> Option<[&ast::Expr; 2]> {
    match argument {
        FunctionArg::ExprNamed {
            name,
            arg: FunctionArgExpr::Expr(value),
            operator: FunctionArgOperator::Colon | FunctionArgOperator::Value,
        } => Some([name, value]),
        _ => None,
    }
}

impl Binder<'_> {
    /// Binds `@?`, and `@@` of a document or a path. Both ignore the errors of a path.
    pub(super) fn path_operator(&self, op: &BinaryOperator, sides: &mut [Expr; 2]) -> Option<Expr> {
        let is_path = || self.type_of(&sides[0]).is_document() || sides[1].function() == PATH_INPUT;
        let function = match op {
            BinaryOperator::AtQuestion => "jsonb_path_exists",
            BinaryOperator::AtAt if is_path() => "jsonb_path_match",
            _ => return None,
        };
        Some(Expr::call(function, [sides[0].take(), sides[1].take(), Expr::text("{}"), Expr::TRUE]))
    }

    /// Binds a constructor. Returns `None` for any other call, such as `json_object(text[])`.
    pub(super) fn json_constructor(&mut self, function: &ast::Function) -> Result<Option<Expr>> {
        let (ast::FunctionArguments::List(list), Some(name)) =
            (&function.args, function.name.0.last().and_then(|it| it.as_ident()))
        else {
            return Ok(None);
        };
        let is_object = name.value.eq_ignore_ascii_case("json_object")
            && list.args.first().is_none_or(|it| member(it).is_some());
        if !is_object && !name.value.eq_ignore_ascii_case("json_array") {
            return Ok(None);
        }
        let is_aggregated = function.over.is_some()
            || function.filter.is_some()
            || function.null_treatment.is_some()
            || !function.within_group.is_empty()
            || list.duplicate_treatment.is_some();
        refuse(&[(is_aggregated, "a clause of an aggregate in a JSON constructor")])?;
        let mut args = Vec::new();
        for argument in &list.args {
            match (member(argument), argument) {
                (Some(both), _) if is_object => args.extend(self.exprs(both)?),
                (_, FunctionArg::Unnamed(FunctionArgExpr::Expr(value))) if !is_object => {
                    args.push(self.expr(value)?);
                }
                _ => return invalid(format!("{name} does not take the argument {argument}")),
            }
        }
        self.all_rows_to_json(&mut args);
        let is_jsonb = |it: &Expr| self.type_of(it).format() == Some(TextFormat::Jsonb);
        let mut to =
            if args.iter().any(is_jsonb) { ast::DataType::JSONB } else { ast::DataType::JSON };
        let mut keeps_nulls = is_object;
        for clause in &list.clauses {
            match clause {
                FunctionArgumentClause::JsonNullClause(it) => {
                    keeps_nulls = *it == JsonNullClause::NullOnNull;
                }
                FunctionArgumentClause::JsonReturningClause(it) => to = it.data_type.clone(),
                other => return unsupported(format!("{other} in this call")),
            }
        }
        let kind = if is_object { "object" } else { "array" };
        let suffix = if keeps_nulls { "" } else { "_without_nulls" };
        let built = Expr::call(&format!("json_build_{kind}{suffix}"), args);
        Ok(Some(match to {
            ast::DataType::JSON => built,
            ast::DataType::JSONB => {
                Kind::Format { to: TextFormat::Jsonb, is_array: false }.of([built])
            }
            ast::DataType::Text => self.convert(built, &to, false)?,
            other => return unsupported(format!("RETURNING {other} in a JSON constructor")),
        }))
    }
}
