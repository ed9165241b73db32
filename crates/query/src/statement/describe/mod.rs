//! The parameter types and result columns of a prepared statement. No row is read.

use crate::parse::sql_statement_mut;
use crate::parse::statement::Statement;
use crate::parse::walk::WalkMut as _;
use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::logical_expr::LogicalPlan;

use super::ParsedChange;
use crate::error::Error;
use crate::lower;
use crate::parse::parameters::Literal;
use crate::plan::formats::result_columns;
use crate::plan::{Input, Planner};
use crate::scope::QueryScope;

pub(crate) mod inference;
mod queries;
mod syntax;

use inference::Inference;

/// What a statement takes and gives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Described {
    /// The type of each parameter, where the statement tells.
    pub parameters: Vec<Option<DataType>>,
    /// The columns of its answer; nothing for a statement that has none.
    pub columns: Option<SchemaRef>,
}

impl Described {
    /// The type of a parameter that is a UUID, which is bound as text. No column has this type.
    pub const UUID: DataType = DataType::LargeUtf8;

    /// Returns the OID of a result column's type, if that is `"char"` or `oid[]`.
    #[must_use]
    pub fn type_oid(column: &arrow::datatypes::Field) -> Option<u32> {
        lower::result::type_oid(column)
    }

    /// Returns whether a parameter of this type is an `oid[]`.
    #[must_use]
    pub fn is_oid_array(parameter: &DataType) -> bool {
        lower::result::is_oid_array(parameter)
    }
}

impl Planner {
    /// Plans a statement as far as its types are known.
    pub(crate) async fn describe(
        &self,
        sql: &Statement,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Described, Error> {
        let count = sql.open_parameters()?;
        if ParsedChange::extension(sql)?.is_some() {
            return Ok(Described { parameters: vec![None; count], columns: None });
        }
        let (mut tree, mut found) = (sql.tree()?, syntax::Parameters::default());
        sql_statement_mut(&mut tree)?.walk_all(&mut found);
        let sql = Statement::derived(&scope.text, tree);
        let planned =
            |as_text| Box::pin(self.described(&sql, (count, as_text), scope, memory_bytes));
        let (inference, columns) = match planned(BTreeSet::new()).await {
            // Some expressions cannot be planned with a parameter of unknown type.
            Err(Error::Plan { .. }) if count > 0 => planned((1..=count).collect()).await?,
            described => described?,
        };
        let type_of = |number| {
            inference
                .type_of(number, found.lists.contains(&number))
                .or_else(|| found.counts.get(&number).and(Some(DataType::Int64)))
        };
        let parameters: Vec<_> = (1..=count).map(type_of).collect();
        let unknown: BTreeSet<_> =
            (1..=count).filter(|number| parameters[number - 1].is_none()).collect();
        if unknown.is_empty() {
            return Ok(Described { parameters, columns });
        }
        // A parameter without a type is text, as in `SELECT $1`, but it was planned as NULL. An
        // expression that takes no text reports that when it has its value.
        let columns = planned(unknown).await.map_or(columns, |(_, columns)| columns);
        Ok(Described { parameters, columns })
    }

    /// Returns the parameter types and the columns, with the parameters in `as_text` cast to text.
    async fn described(
        &self,
        sql: &Statement,
        (count, as_text): (usize, BTreeSet<usize>),
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<(Inference, Option<SchemaRef>), Error> {
        let text = |number| {
            let sql_type = "VARCHAR".to_owned();
            as_text.contains(&number).then_some(Literal::Parameter { number, sql_type })
        };
        let sql = sql.with_values((1..=count).map(text).collect());
        let mut inference = Inference::new(as_text);
        let answer = self.plans((&sql, 0 < count), &mut inference, (scope, memory_bytes)).await?;
        Ok((inference, answer.map(|answer| answer.columns)))
    }

    /// Infers the types of a change's parameters, and plans the result of a statement if it has one.
    async fn plans(
        &self,
        (sql, has_parameters): (&Statement, bool),
        inference: &mut Inference,
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<Option<Planned>, Error> {
        let explained = Box::pin(self.explained_write(sql, scope, memory_bytes)).await?;
        if let Some(query) = explained.as_ref().or((!sql.is_change()).then_some(sql)) {
            let planned = self.plan(query, scope, memory_bytes).await?;
            inference.add(&planned.plan);
            return Ok(Some(planned));
        }
        let change = self.change(ParsedChange::new(sql)?, scope, memory_bytes).await?;
        let mut result = None;
        for (query, types) in queries::of(&change, scope)? {
            let is_result = change.result() == Some(query);
            if has_parameters || is_result {
                let planned = self.plan(query, scope, memory_bytes).await?;
                let width = planned.columns.fields().len();
                for (nth, to) in types.iter().filter(|it| it.0 < width) {
                    inference.add_assigned(&planned.plan, *nth, to);
                }
                inference.add(&planned.plan);
                result = is_result.then_some(planned);
            }
        }
        Ok(result)
    }

    /// Plans a statement that returns rows.
    pub(crate) async fn plan(
        &self,
        sql: &Statement,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Planned, Error> {
        let input = self.input(sql, scope)?;
        let (scope, hidden) = match &input {
            Input::Bound(query) => (query.with_empty_tables(scope), query.lock_columns()),
            Input::Tree(_) => (Arc::clone(scope), 0),
        };
        let (plan, typing, _) = Box::pin(self.lowered(input, &scope, memory_bytes)).await?;
        let all = result_columns(&plan, &typing);
        let shown = all.fields()[..all.fields().len() - hidden].to_vec();
        Ok(Planned {
            columns: Schema::new_with_metadata(shown, all.metadata().clone()).into(),
            plan,
        })
    }
}

/// A plan before typing, and the columns of its result.
pub(crate) struct Planned {
    pub(crate) plan: LogicalPlan,
    pub(super) columns: SchemaRef,
}
