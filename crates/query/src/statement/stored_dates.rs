//! Ambiguous dates in SQL that is stored: views, constraints, generated columns and defaults.
//!
//! Stored SQL is read in the default date order. The dates of an author with another `DateStyle`
//! are rewritten with the year first, or refused (ADR 0091).

#![expect(clippy::wildcard_enum_match_arm, reason = "few expressions are strings")]

use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, CastKind, DataType as SqlType, Expr, Query, TimezoneInfo, TypedString, Value,
    ValueWithSpan, VisitMut, VisitorMut,
};

use alluvium_relations::lower;
use alluvium_rows::cast::{DateOrder, holds_dates};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::sql::Statement;
use alluvium_semantics::corrections::date_order::TypedLiterals;
use alluvium_semantics::error::Error;
use alluvium_sql::parser::{Fragment, compose};
use alluvium_sql::syntax::walk::WalkMut as _;
use alluvium_types::Dialect;

use super::exact_name;
use crate::exec::error_mapping::from_datafusion;
use crate::plan::Planner;

/// The memory of a session that only plans.
const PLANNING_BYTES: usize = 16 * 1024 * 1024;

impl Planner {
    /// Rewrites the ambiguous dates in the query of a new view.
    pub(super) async fn rewrite_view_dates(
        &self,
        view: &mut Query,
        scope: &Arc<QueryScope>,
    ) -> Result<(), Error> {
        if scope.mode.style.date_order == DateOrder::default() {
            return Ok(());
        }
        let query = scope.statement(view.clone());
        let scope = Arc::new(QueryScope { bound: Arc::default(), ..QueryScope::clone(scope) });
        let names = self.resolve(&query, &scope)?.1;
        Box::pin(self.bind_views(&Vec::from_iter(names.tables()), &scope, PLANNING_BYTES)).await?;
        let literals = self.typed_literals(&query, &scope)?;
        each_string(view, &mut |text| literals.rewrite(text))
    }

    /// Rewrites the ambiguous dates in an expression of type `to`, which may read a row of a table.
    pub(super) fn rewrite_dates(
        &self,
        (table, scope): (Option<&DatasetAt>, &QueryScope),
        (expr, to): (&mut Expr, &DataType),
    ) -> Result<(), Error> {
        let order = scope.mode.style.date_order;
        if order == DateOrder::default() || rewrite_constant(expr, holds_dates(to), order) {
            return Ok(());
        }
        let from = table.map(|it| compose(" FROM {}", [Fragment::path(&exact_name(it.name()))]));
        let value = Fragment::expr(cast_to_dates(expr.clone(), to));
        let query = compose("SELECT {} AS value{}", [value, from.unwrap_or_default()]);
        let query = scope.statement(query.into_query());
        let literals = self.typed_literals(&query, &Arc::new(scope.clone()))?;
        each_string(expr, &mut |text| literals.rewrite(text))
    }

    fn typed_literals(
        &self,
        query: &Statement,
        scope: &Arc<QueryScope>,
    ) -> Result<TypedLiterals, Error> {
        let (statement, _) = self.resolve(query, scope)?;
        lower::statement(&statement, &self.state(scope, PLANNING_BYTES)?)
            .and_then(|it| TypedLiterals::of(&it.plan, scope.mode.style.date_order))
            .map_err(|error| from_datafusion(error, &scope.stats, PLANNING_BYTES))
    }
}

/// Spells out the conversion that storing a value in a column of dates or timestamps implies.
pub(super) fn cast_to_dates(value: Expr, column: &DataType) -> Expr {
    fn sql_type(column: &DataType) -> Option<SqlType> {
        match column {
            DataType::Date32 | DataType::Date64 => Some(SqlType::Date),
            DataType::Timestamp(_, None) => Some(SqlType::Timestamp(None, TimezoneInfo::None)),
            DataType::Timestamp(_, Some(_)) => Some(SqlType::Timestamp(None, TimezoneInfo::Tz)),
            DataType::List(element) => {
                let element = Box::new(sql_type(element.data_type())?);
                Some(SqlType::Array(ArrayElemTypeDef::SquareBracket(element, None)))
            }
            _ => None,
        }
    }
    let Some(data_type) = sql_type(column) else { return value };
    let (kind, expr) = (CastKind::Cast, Box::new(value));
    Expr::Cast { kind, expr, data_type, array: false, format: None }
}

/// Returns whether a value is a string within any casts. Rewrites it if it is read as a date, by
/// one of those or because `is_date`.
pub(super) fn rewrite_constant(value: &mut Expr, is_date: bool, order: DateOrder) -> bool {
    let names_date = |name: &SqlType| {
        is_date || lower::data_type(name, Dialect::default()).is_ok_and(|it| holds_dates(&it))
    };
    let (literal, is_date) = match value {
        Expr::Nested(inner) => return rewrite_constant(inner, is_date, order),
        Expr::Cast { expr, data_type, .. } => {
            return rewrite_constant(expr, names_date(data_type), order);
        }
        Expr::Array(array) => {
            let each = array.elem.iter_mut().map(|it| rewrite_constant(it, is_date, order));
            return each.filter(|is_constant| !is_constant).count() == 0;
        }
        Expr::TypedString(TypedString { data_type, value, .. }) => (value, names_date(data_type)),
        Expr::Value(literal) => (literal, is_date),
        _ => return false,
    };
    let Some(text) = string_of(&mut literal.value) else { return false };
    if let Some(rewritten) = order.unambiguous(text).filter(|_| is_date) {
        *text = rewritten;
    }
    true
}

fn string_of(value: &mut Value) -> Option<&mut String> {
    match value {
        Value::SingleQuotedString(text)
        | Value::EscapedStringLiteral(text)
        | Value::NationalStringLiteral(text)
        | Value::UnicodeStringLiteral(text) => Some(text),
        Value::DollarQuotedString(text) => Some(&mut text.value),
        _ => None,
    }
}

type Edit<'a> = dyn FnMut(&mut String) -> Result<(), Error> + 'a;

fn each_string(tree: &mut impl VisitMut, edit: &mut Edit<'_>) -> Result<(), Error> {
    struct Strings<'a, 'e>(&'a mut Edit<'e>);
    impl VisitorMut for Strings<'_, '_> {
        type Break = Error;

        fn pre_visit_value(&mut self, value: &mut ValueWithSpan) -> ControlFlow<Error> {
            match string_of(&mut value.value).map(&mut *self.0) {
                Some(Err(error)) => ControlFlow::Break(error),
                _ => ControlFlow::Continue(()),
            }
        }
    }
    tree.walk_mut(&mut Strings(edit)).break_value().map_or(Ok(()), Err)
}
