//! `tsvector` and `tsquery`. Their values are text, so their casts and operators become calls.

use std::borrow::Borrow;

use alluvium_types::TextFormat;
use arrow::datatypes::Field;
use sqlparser::ast::{BinaryOperator, DataType as Name};

use super::Binder;
use super::catalog_types::CatalogType::{self, TsQuery, TsVector};
use crate::expr::{Expr, Kind};

/// The metadata key under which a field of a [`crate::Table`] has its declared type.
pub const DECLARED_TYPE: &str = "alluvium.declared_type";

const NAMES: [(&str, CatalogType); 2] = [("tsvector", TsVector), ("tsquery", TsQuery)];

impl CatalogType {
    /// Returns its name, if a text column can be declared with it.
    #[must_use]
    pub fn declared_name(self) -> Option<&'static str> {
        NAMES.into_iter().find(|it| it.1 == self).map(|it| it.0)
    }
}

fn type_named(name: &str) -> Option<CatalogType> {
    NAMES.into_iter().find(|it| it.0 == name).map(|it| it.1)
}

pub(super) fn of_field(field: &Field) -> Option<CatalogType> {
    type_named(field.metadata().get(DECLARED_TYPE)?)
}

pub(super) fn of_result(function: &str) -> Option<CatalogType> {
    match function {
        "setweight" | "strip" | "tsvector_concat" | "tsvectorin" => Some(TsVector),
        _ if function.ends_with("to_tsvector") => Some(TsVector),
        _ if function.starts_with("tsquery") || function.ends_with("to_tsquery") => Some(TsQuery),
        _ => None,
    }
}

fn input_function(to: CatalogType) -> &'static str {
    if to == TsVector { "tsvectorin" } else { "tsqueryin" }
}

fn is_untyped(value: &Expr) -> bool {
    value.as_text().is_some() || matches!(value.kind, Kind::Parameter(_))
}

/// Gives the literals and parameters among some values a type.
fn read_as<'a>(values: impl IntoIterator<Item = &'a mut Expr>, to: CatalogType) {
    for value in values.into_iter().filter(|it| is_untyped(it)) {
        *value = Expr::call(input_function(to), [value.take()]);
    }
}

impl Binder<'_> {
    pub(super) fn text_search_type(&self, value: &Expr) -> Option<CatalogType> {
        self.catalog_type(value).filter(|it| matches!(it, TsVector | TsQuery))
    }

    /// Returns the type of alternative values, unless one of them is plain text.
    pub(super) fn common_text_search_type(
        &self,
        values: &[impl Borrow<Expr>],
    ) -> Option<CatalogType> {
        let mut typed = values
            .iter()
            .map(Borrow::<Expr>::borrow)
            .filter(|it| !is_untyped(it) && **it != Expr::NULL);
        let own = self.text_search_type(typed.next()?)?;
        typed.all(|it| self.text_search_type(it) == Some(own)).then_some(own)
    }

    /// Gives the literals and NULLs among alternative values the type of the others.
    pub(super) fn unify_text_search(&self, values: Vec<&mut Expr>) -> Option<CatalogType> {
        let own = self.common_text_search_type(&values)?;
        for value in values.into_iter().filter(|it| is_untyped(it) || **it == Expr::NULL) {
            *value = Expr::call(input_function(own), [value.take()]);
        }
        Some(own)
    }

    /// Binds a cast to `tsvector`, `tsquery` or, from a name, `regconfig`.
    pub(super) fn text_search_cast(&self, value: &mut Expr, to: &Name) -> Option<Expr> {
        let is_candidate = matches!(to, Name::TsVector | Name::TsQuery | Name::Custom(..));
        let name = is_candidate.then(|| to.to_string().to_lowercase())?;
        let is_name = || match value.as_text() {
            Some(text) => text.parse::<u32>().is_err(),
            None => is_untyped(value) || self.type_of(value).is_text(),
        };
        let function = match name.trim_start_matches("pg_catalog.") {
            "regconfig" if is_name() => "regconfigin",
            name => match type_named(name)? {
                own if self.text_search_type(value) == Some(own) => return Some(value.take()),
                other => input_function(other),
            },
        };
        Some(Expr::call(function, [value.take()]))
    }

    /// Adapts an operator or a call to operands of these types.
    pub(super) fn on_text_search(&self, mut expr: Expr) -> Expr {
        use BinaryOperator::{AtAt, Eq, LtDashGt, NotEq, PGOverlap, StringConcat};
        let own = || expr.args.iter().find_map(|it| self.text_search_type(it));
        let (function, operands) = match (&expr.kind, expr.function()) {
            (Kind::Binary(AtAt), _) => return self.text_match(expr),
            (Kind::Binary(op @ (Eq | NotEq | LtDashGt | PGOverlap | StringConcat)), _) => {
                match (op, own()) {
                    (StringConcat, Some(TsVector)) => (Some("tsvector_concat"), TsVector),
                    (StringConcat, Some(TsQuery)) => (Some("tsquery_or"), TsQuery),
                    (PGOverlap, Some(TsQuery)) => (Some("tsquery_and"), TsQuery),
                    (LtDashGt, Some(TsQuery)) => (Some("tsquery_phrase"), TsQuery),
                    (_, Some(own)) => (None, own),
                    (_, None) => return expr,
                }
            }
            (Kind::InList { .. } | Kind::IsDistinct { .. }, _) | (_, "coalesce" | "nullif")
                if let Some(own) = own() =>
            {
                (None, own)
            }
            (_, "length") if own() == Some(TsVector) => (Some("tsvector_length"), TsVector),
            (_, "pg_typeof") if let Some(own) = own() => {
                return Expr::text(input_function(own).trim_end_matches("in"));
            }
            (_, "setweight" | "strip" | "ts_rank" | "ts_rank_cd" | "tsvector_to_array") => {
                // An array of weights may come first.
                let is_weighted = 2 < expr.args.len()
                    && (expr.args[0].as_text().is_some_and(|it| it.starts_with('{'))
                        || self.depth_of(&expr.args[0]) == 1);
                read_as(expr.args.get_mut(usize::from(is_weighted)), TsVector);
                read_as(expr.args.get_mut(2).filter(|_| is_weighted), TsQuery);
                return expr;
            }
            _ => return expr,
        };
        read_as(&mut expr.args, operands);
        match function {
            Some(function) => Expr::call(function, expr.args),
            None => expr,
        }
    }

    fn text_match(&self, mut expr: Expr) -> Expr {
        let types = |expr: &Expr| [0, 1].map(|nth| self.text_search_type(&expr.args[nth]));
        if matches!(types(&expr), [Some(TsQuery), _] | [_, Some(TsVector)]) {
            expr.args.reverse();
            read_as(expr.args.first_mut(), TsVector);
        }
        let function = match (types(&expr), self.type_of(&expr.args[0]).format()) {
            // With JSON, it would be the operator of a JSON path.
            (_, Some(TextFormat::Json | TextFormat::Jsonb))
            | ([Some(TsQuery), _] | [_, Some(TsVector)], _) => return expr,
            ([Some(_), _], _) => "ts_match_vq",
            ([None, Some(_)], _) => "ts_match_tq",
            ([None, None], _) => "ts_match_tt",
        };
        Expr::call(function, expr.args)
    }
}
