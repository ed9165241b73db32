//! What a statement takes and gives, before it runs: for drivers that prepare it.
//!
//! Must not: read a row. Invariant: the columns are those of the answer, unless the catalog changes in between.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;

use crate::Error;
use crate::access::AccessText;
use crate::bind::{Literal, bind, parameters};
use crate::change::write_defaults;
use crate::pins::statement::PinText;
use crate::planner::Planner;
use crate::recover::recover;
use crate::sql::{AnyStatement, ChangeText, as_called, is_change, spell_lists, tell_apart};
use crate::table::QueryScope;
use crate::view::define::ViewText;

/// What a statement takes and gives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Described {
    /// The type of each parameter, where the statement tells.
    pub parameters: Vec<Option<DataType>>,
    /// The columns of its answer; nothing for a statement that has none.
    pub columns: Option<SchemaRef>,
}

impl Planner {
    /// Plans a statement as far as its types are known.
    pub(crate) async fn describe(
        &self,
        sql: &str,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Described, Error> {
        let count = parameters(sql)?;
        let is_ours = ViewText::read(sql)?.is_some()
            || AccessText::read(sql)?.is_some()
            || PinText::read(sql)?.is_some();
        if is_ours {
            return Ok(Described { parameters: vec![None; count], columns: None });
        }
        let text = |number| Literal::Parameter { number, sql_type: "VARCHAR".to_owned() };
        let described = match Box::pin(self.described(sql, scope, memory_bytes)).await {
            // Where nothing tells the type of a parameter, it is text, as in `SELECT $1`.
            Err(Error::Plan { .. }) if count > 0 => {
                let typed = bind(sql, &(1..=count).map(text).map(Some).collect::<Vec<_>>())?;
                Box::pin(self.described(&typed, scope, memory_bytes)).await?
            }
            described => described?,
        };
        if described.parameters.iter().all(Option::is_some) {
            return Ok(described);
        }
        // It was planned as if such a one were NULL, and so was a column that is nothing else.
        let untold = |(place, told): (usize, &Option<DataType>)| match told {
            Some(_) => None,
            None => Some(text(place + 1)),
        };
        let typed: Vec<_> = described.parameters.iter().enumerate().map(untold).collect();
        let typed = bind(sql, &typed)?;
        let typed = Box::pin(self.described(&typed, scope, memory_bytes)).await;
        // What takes no text says so when it has its value.
        Ok(typed.unwrap_or(described))
    }

    async fn described(
        &self,
        sql: &str,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Described, Error> {
        let (plan, answer) = self.plans(sql, scope, memory_bytes).await?;
        let types = |plan: &LogicalPlan| {
            let types = plan.get_parameter_types();
            let types = types.map_err(|error| recover(error, &scope.stats, memory_bytes))?;
            Ok::<_, Error>(types.into_iter().collect::<BTreeMap<_, _>>())
        };
        let planned = [&plan, &answer].into_iter().flatten();
        let known = planned.map(types).collect::<Result<Vec<_>, _>>()?;
        let of = |number: usize| {
            let name = format!("${number}");
            known.iter().find_map(|types| types.get(&name)?.clone())
        };
        let columns = answer.map(|answer| as_called(answer.schema().inner()));
        Ok(Described { parameters: (1..=parameters(sql)?).map(of).collect(), columns })
    }

    /// Plans a change for the types of its parameters, if it has any, and what a statement answers, if it does.
    async fn plans(
        &self,
        sql: &str,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<(Option<LogicalPlan>, Option<LogicalPlan>), Error> {
        if !is_change(sql) {
            return Ok((None, Some(self.plan(sql, scope, memory_bytes).await?)));
        }
        let change = self.change(ChangeText::new(sql)?, scope, memory_bytes).await?;
        let answer = match change.returning() {
            Some((_, question)) => Some(self.plan(question, scope, memory_bytes).await?),
            None => None,
        };
        let plan = match parameters(sql)? {
            0 => None,
            _ => Some(self.plan(sql, scope, memory_bytes).await?),
        };
        Ok((plan, answer))
    }

    /// Plans one statement as DataFusion has it.
    pub(crate) async fn plan(
        &self,
        sql: &str,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<LogicalPlan, Error> {
        let sql = self.session.server.translate(sql);
        let parsed = AnyStatement::new(&sql)?;
        let names = self.names_in(&parsed.relations, scope)?;
        let mut statement: Statement = parsed.resolve(&names)?;
        take_answer(&mut statement);
        tell_apart(&mut statement)?;
        spell_lists(&mut statement)?;
        let state = self.state(scope, memory_bytes)?;
        let plan = state.statement_to_plan(statement).await;
        plan.map_err(|error| recover(error, &scope.stats, memory_bytes))
    }
}

/// Takes what DataFusion does not plan from a change: its answer, which is planned by itself, and what has no values of its own.
/// `DEFAULT` it takes for a name.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other statement has an answer besides")]
fn take_answer(statement: &mut Statement) {
    let Statement::Statement(statement) = statement else { return };
    write_defaults(statement);
    match statement.as_mut() {
        SqlStatement::Insert(insert) => {
            (insert.returning, insert.on, insert.table_alias) = (None, None, None);
        }
        SqlStatement::Update(update) => update.returning = None,
        SqlStatement::Delete(delete) => delete.returning = None,
        _ => {}
    }
}
