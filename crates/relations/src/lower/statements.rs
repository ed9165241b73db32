//! The statements that return rows: queries, `EXPLAIN`, `DESCRIBE` and `SHOW`.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::plan_err;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::{
    DescribeTable, ExplainOption, LogicalPlan, LogicalPlanBuilder, ident, lit,
};
use datafusion::sql::sqlparser::ast::{
    self, DescribeAlias, ShowStatementFilter, ShowStatementOptions, Statement as Sql,
};

use alluvium_semantics::error::{Error, unsupported};
use alluvium_sql::parser::{ParsedQuery, stored_query};
use alluvium_sql::syntax::normalized;

use super::Lowered;
use super::catalog::provider;
use super::result::with_output_names;

const NO_OPTIONS: ShowStatementOptions = ShowStatementOptions {
    show_in: None,
    starts_with: None,
    limit: None,
    limit_from: None,
    filter_position: None,
};

/// A row for each signature that has parameters.
const FUNCTIONS: &str = "
    WITH signatures AS (
        SELECT specific_name AS function_name,
            max(data_type) FILTER (WHERE parameter_mode = 'OUT') AS return_type,
            array_agg(parameter_name) FILTER (WHERE parameter_mode = 'IN') AS parameters,
            array_agg(data_type) FILTER (WHERE parameter_mode = 'IN') AS parameter_types
        FROM (SELECT DISTINCT * FROM information_schema.parameters ORDER BY ordinal_position)
        GROUP BY specific_name, rid HAVING count(DISTINCT parameter_mode) = 2)
    SELECT DISTINCT signatures.*, function_type, description, syntax_example
    FROM signatures JOIN information_schema.routines ON routine_name = function_name";

pub fn statement(whole: &ParsedQuery, state: &SessionState) -> PlanResult<Lowered> {
    let option = explain_option(whole)?;
    let lowered = match &whole.body {
        Sql::Query(query) => super::query(query, None, state)?,
        other => shown(other, state)?.into(),
    };
    match option {
        Some(option) => lowered.explained(option),
        None => Ok(lowered),
    }
}

/// Plans `DESCRIBE` or `SHOW`.
fn shown(inner: &Sql, state: &SessionState) -> PlanResult<LogicalPlan> {
    match inner {
        Sql::ExplainTable { table_name, .. } => {
            described(&provider(&parts_of(table_name), state)?.schema())
        }
        Sql::Explain {
            describe_alias: DescribeAlias::Describe | DescribeAlias::Desc,
            statement,
            ..
        } => {
            let Sql::Query(it) = statement.as_ref() else {
                return plan_err!("DESCRIBE takes a table or a query");
            };
            described(super::query(it, None, state)?.plan.schema().inner())
        }
        Sql::ShowTables {
            terse: false,
            history: false,
            extended: false,
            full: false,
            external: false,
            show_options,
        } if *show_options == NO_OPTIONS => {
            listing("SELECT * FROM information_schema.tables", state)?.build()
        }
        Sql::ShowColumns { extended, full, show_options }
            if ShowStatementOptions { show_in: None, ..show_options.clone() } == NO_OPTIONS =>
        {
            let table = show_options.show_in.as_ref().and_then(|it| it.parent_name.as_ref());
            let Some(table) = table else {
                return plan_err!("SHOW COLUMNS needs FROM and a table");
            };
            columns(&parts_of(table), *extended || *full, state)
        }
        Sql::ShowFunctions { filter: None } => own(FUNCTIONS, state)?.build(),
        Sql::ShowFunctions { filter: Some(ShowStatementFilter::Like(pattern)) } => {
            own(FUNCTIONS, state)?.filter(ident("function_name").like(lit(pattern)))?.build()
        }
        Sql::ShowVariable { variable } => {
            settings(variable.iter().map(normalized).collect(), state)
        }
        Sql::ShowTables { .. }
        | Sql::ShowColumns { .. }
        | Sql::ShowFunctions { .. }
        | Sql::ShowVariables { .. } => Err(unsupported("this form of SHOW").into()),
        _ => Err(Error::NotAQuery { statement: "EXPLAIN".to_owned() }.into()),
    }
}

fn parts_of(name: &ast::ObjectName) -> Vec<String> {
    name.0.iter().filter_map(|part| Some(part.as_ident()?.value.clone())).collect()
}

/// Plans a query of this module.
fn own(sql: &'static str, state: &SessionState) -> PlanResult<LogicalPlanBuilder> {
    super::query(&*stored_query(sql).map_err(Error::from)?, None, state).map(|it| it.plan.into())
}

/// Plans the rows of `SHOW`, whose catalog is the same whichever database the client named.
fn listing(sql: &'static str, state: &SessionState) -> PlanResult<LogicalPlanBuilder> {
    let rows = own(sql, state)?;
    let columns = rows.schema().columns().into_iter().map(|column| match column.name() {
        name @ "table_catalog" => lit(alluvium_sql::syntax::CATALOG).alias(name),
        name => ident(name),
    });
    rows.project(columns)
}

pub fn explain_option(query: &ParsedQuery) -> PlanResult<Option<ExplainOption>> {
    let Some(explain) = &query.explain else { return Ok(None) };
    let (analyze, verbose) = (explain.analyze, explain.verbose);
    let format = match (&explain.format, &query.body) {
        (_, Sql::Explain { describe_alias: DescribeAlias::Explain, .. }) => {
            return plan_err!("EXPLAIN cannot be nested");
        }
        (Some(_), _) if analyze || verbose => {
            return plan_err!("EXPLAIN takes no FORMAT with ANALYZE or VERBOSE");
        }
        (format, _) => format.as_deref().unwrap_or("indent").parse()?,
    };
    Ok(Some(ExplainOption { verbose, analyze, format }))
}

fn described(columns: &SchemaRef) -> PlanResult<LogicalPlan> {
    let output_schema = Arc::new(LogicalPlan::describe_schema().try_into()?);
    Ok(LogicalPlan::DescribeTable(DescribeTable {
        schema: with_output_names(columns),
        output_schema,
    }))
}

fn columns(table: &[String], is_full: bool, state: &SessionState) -> PlanResult<LogicalPlan> {
    const SHORT: [&str; 6] =
        ["table_catalog", "table_schema", "table_name", "column_name", "data_type", "is_nullable"];
    provider(table, state)?;
    let mut rows = listing("SELECT * FROM information_schema.columns", state)?;
    let schema = table.iter().nth_back(1).map_or(alluvium_sql::syntax::MAIN, String::as_str);
    for (column, name) in [("table_schema", schema), ("table_name", &table[table.len() - 1])] {
        rows = rows.filter(ident(column).eq(lit(name)))?;
    }
    if is_full { rows.build() } else { rows.project(SHORT.map(ident))?.build() }
}

/// Shows DataFusion's settings. Those of a PostgreSQL session never get here.
fn settings(mut words: Vec<String>, state: &SessionState) -> PlanResult<LogicalPlan> {
    let mut rows = own(
        "SELECT name, value, description FROM information_schema.df_settings ORDER BY name",
        state,
    )?;
    if words.pop_if(|last| last == "verbose").is_none() {
        rows = rows.project(["name", "value"].map(ident))?;
    }
    let name = words.join(".");
    let name = match name.as_str() {
        "all" => return rows.build(),
        "dialect" => {
            let value =
                lit(alluvium_semantics::mode::SqlMode::of(state).dialect.name()).alias("value");
            return LogicalPlanBuilder::empty(true)
                .project([lit("dialect").alias("name"), value])?
                .build();
        }
        "timezone" | "time.zone" => "datafusion.execution.time_zone",
        name if name.starts_with("datafusion.runtime.") => name,
        name if state.config_options().entries().iter().any(|it| it.key == name) => name,
        name => return plan_err!("unrecognized configuration parameter {name:?}"),
    };
    rows.filter(ident("name").eq(lit(name)))?.build()
}
