//! The names of tables in `FROM`. A table function is scanned under a name that has its arguments.
//!
//! DataFusion compares scans by name, and names a call after its function alone. It would take two
//! subqueries over `generate_series(1, 3)` and `generate_series(1, 5)` for the same one.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{Column, DFSchema, TableReference};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::planner::{
    ExprPlanner, PlannedRelation, PlannerResult, RelationPlanner, RelationPlannerContext,
    RelationPlanning,
};
use datafusion::logical_expr::{Expr, LogicalPlanBuilder};
use datafusion::sql::sqlparser::ast::{FunctionArg, FunctionArgExpr, TableFactor};

use super::literals::Literals;
use super::operand::Scope;
use super::rewrite::edit_up;

#[derive(Debug)]
pub(super) struct NamedCalls;

impl RelationPlanner for NamedCalls {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> PlanResult<RelationPlanning> {
        // Columns keep the qualifier that DataFusion gives them.
        let (function, qualifier, arguments, alias) = match &relation {
            TableFactor::Table { name, args: Some(arguments), alias, .. } => {
                let function = name.0.first().map(ToString::to_string).unwrap_or_default();
                (function.clone(), format!("{function}()"), &arguments.args, alias)
            }
            TableFactor::Function { name, args, alias, .. } => {
                let function = context.object_name_to_table_reference(name.clone())?;
                (function.table().to_owned(), function.table().to_owned(), args, alias)
            }
            _ => return Ok(RelationPlanning::Original(Box::new(relation))),
        };
        let mut values = Vec::new();
        for argument in arguments {
            let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = argument else {
                return Ok(RelationPlanning::Original(Box::new(relation)));
            };
            values.push(context.sql_expr_to_logical_expr(value.clone(), &DFSchema::empty())?);
        }
        let texts: Vec<String> = arguments.iter().map(ToString::to_string).collect();
        let call = TableReference::bare(format!("{function}({})", texts.join(", ")));
        let provider = context.context_provider();
        // A table function evaluates its arguments now, before typing.
        let (mut resolved, literals) = (values.clone(), Literals::default());
        let scope = Scope::over(Vec::new(), &literals);
        for value in &mut resolved {
            edit_up(value, &mut |part| scope.resolve_call(part))?;
        }
        let source = provider.get_table_function_source(&function, resolved);
        if let (Err(_), Some(scalar)) = (&source, provider.get_function_meta(&function)) {
            // A scalar function is a table of one row, whose column has the alias as its name.
            let name = alias.as_ref().map_or(function, |alias| alias.name.value.clone());
            let row = LogicalPlanBuilder::empty(true)
                .project([scalar.call(values).alias(name)])?
                .build()?;
            return Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(
                row,
                alias.clone(),
            ))));
        }
        let source = source?;
        let plan =
            LogicalPlanBuilder::scan(call, source, None)?.alias(TableReference::bare(qualifier))?;
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan.build()?, alias.clone()))))
    }
}

/// The name of the field of an outer column whose type is not known yet.
pub(super) const UNRESOLVED: &str = "unresolved";

/// Reads `a.x` as a column of an enclosing query's table `a`, where DataFusion would take it for a
/// field of a column `a` that has no fields.
#[derive(Debug)]
pub(super) struct OuterAliases;

impl ExprPlanner for OuterAliases {
    fn plan_compound_identifier(
        &self,
        field: &Field,
        _qualifier: Option<&TableReference>,
        nested_names: &[String],
    ) -> PlanResult<PlannerResult<Vec<Expr>>> {
        let ([name], false) = (nested_names, field.data_type().is_nested()) else {
            return Ok(PlannerResult::Original(Vec::new()));
        };
        let column = Column::new(Some(TableReference::bare(field.name().as_str())), name);
        let unknown = Arc::new(Field::new(UNRESOLVED, DataType::Null, true));
        Ok(PlannerResult::Planned(Expr::OuterReferenceColumn(unknown, column)))
    }
}
