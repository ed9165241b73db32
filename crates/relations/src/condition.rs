//! An expression over one row: the condition of a `DELETE` or a view, or a generated column.
//!
//! It must be immutable: it has the same value for a row on every node and at any time.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::TreeNode as _;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::DataFusionError;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::ExprSchemable as _;
use datafusion::logical_expr::{Expr, Volatility};
use datafusion::sql::sqlparser::ast;

use alluvium_rows::formatted::marked;
use alluvium_scan::sql::Statement;
use alluvium_semantics::error::{Error, PredicateFault};
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::parser::{self, parse_predicate};
use alluvium_sql::syntax::{Names, has_subquery, precedence};
use alluvium_types::TextFormat;

/// Marks the text columns that have a format.
pub fn with_marks(columns: &Schema, format_of: &dyn Fn(&str) -> Option<TextFormat>) -> Schema {
    let fields = columns.fields().iter().map(|it| {
        let format = it.data_type().is_string().then(|| format_of(it.name())).flatten();
        format.map_or_else(|| Arc::clone(it), |format| marked(it.as_ref().clone(), format).into())
    });
    Schema::new(Vec::from_iter(fields))
}

/// Marks the text columns that have a declared type.
pub fn with_declared_types(columns: &Schema, declared: &BTreeMap<String, String>) -> Schema {
    let mut fields = columns.fields().to_vec();
    for field in &mut fields {
        let has_own = field.data_type().is_string()
            || field.data_type().is_decimal()
            || field.data_type().is_list();
        if let Some(name) = declared.get(field.name()).filter(|_| has_own) {
            let marks = Arc::make_mut(field).metadata_mut();
            marks.insert(alluvium_sql::DECLARED_TYPE.to_owned(), name.clone());
        }
    }
    Schema::new(fields)
}

/// Plans a condition over columns. It is the same for a row whoever evaluates it, and whenever.
///
/// `marked` has the columns with their formats and declared types.
/// Errors of ours are inside those of DataFusion.
pub fn condition(
    (state, mode): (&SessionState, &SqlMode),
    columns: &SchemaRef,
    marked: Schema,
    written: &Statement,
) -> Result<Expr, DataFusionError> {
    row_value(
        (state, mode),
        (columns, marked),
        parse_predicate(written.text()).map_err(Error::from)?.expr,
        |data_type| {
            let data_type = (!matches!(data_type, DataType::Boolean | DataType::Null))
                .then(|| alluvium_rows::schema::type_name(data_type))?;
            Some(PredicateFault::NotBoolean { data_type })
        },
    )
}

/// Plans an immutable value of a row. `marked` has the columns with their formats.
pub fn row_value(
    (state, mode): (&SessionState, &SqlMode),
    (columns, marked): (&SchemaRef, Schema),
    mut parsed: ast::Expr,
    fault_of_type: fn(&DataType) -> Option<PredicateFault>,
) -> Result<Expr, DataFusionError> {
    let mut names = Names::default();
    columns.fields().iter().for_each(|field| names.add(field.name()));
    let refused = |reason| Err(Error::Predicate { reason }.into());
    names.prefers_lowercase = mode.is_postgresql();
    names.fold(&mut parsed);
    precedence::restore(&mut parsed);
    if has_subquery(&parsed) {
        return refused(PredicateFault::Subquery);
    }
    let schema = DFSchema::try_from(Arc::clone(columns))?;
    let marked = DFSchema::try_from(marked)?;
    let expr = crate::lower::expr(&parsed, &marked, state, mode)?;
    if let Some(reason) = fault_of(&expr)? {
        return refused(reason);
    }
    if let Some(reason) = fault_of_type(&expr.get_type(&schema)?) {
        return refused(reason);
    }
    Ok(expr)
}

/// Finds the first part of an expression whose value depends on more than one row and its text.
fn fault_of(expr: &Expr) -> Result<Option<PredicateFault>, DataFusionError> {
    let mut fault = None;
    expr.apply(|part| {
        fault = fault_of_part(part);
        Ok(if fault.is_some() { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(fault)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "DataFusion's expressions; the rest are pure")]
fn fault_of_part(part: &Expr) -> Option<PredicateFault> {
    match part {
        Expr::ScalarFunction(call) => {
            // Stable is not enough: `now()` is stable within one query.
            let pure = call.func.signature().volatility == Volatility::Immutable;
            let function = call.func.name().to_owned();
            (!pure).then_some(PredicateFault::Volatile { function })
        }
        Expr::Placeholder(_) => Some(PredicateFault::Parameter),
        Expr::AggregateFunction(_) | Expr::WindowFunction(_) | Expr::GroupingSet(_) => {
            Some(PredicateFault::Aggregate)
        }
        _ => None,
    }
}

/// Refuses unsupported clauses. Those of a view were checked at its creation.
pub fn check_clauses(written: &Statement) -> Result<(), Error> {
    Ok(parser::check_clauses(&parse_predicate(written.text())?.expr)?)
}
