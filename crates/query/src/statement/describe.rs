//! The parameter types and result columns of a prepared statement. No row is read.

#![expect(clippy::wildcard_enum_match_arm, reason = "few statements and types are special")]

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use datafusion::logical_expr::LogicalPlan;

use alluvium_relations::lower;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::sql::Statement;
use alluvium_semantics::error::Error;
use alluvium_sql::parser::{Literal, PointKind};
use alluvium_sql::{Columns, SqlType};
use alluvium_types::TextFormat;

use super::Change;
use super::ddl::DdlAction;
use super::writes::Work;
use crate::plan::bound::BoundQuery;
use crate::plan::columns::result_columns;
use crate::plan::{Input, Planner};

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

    /// As [`Self::UUID`], for `jsonb`. Only the PostgreSQL dialect has such parameters.
    pub const JSONB: DataType = DataType::Utf8View;
    /// As [`Self::JSONB`], for `json`.
    pub const JSON: DataType = DataType::BinaryView;

    /// Returns the OID of a result column's type, if its Arrow type stands for another.
    #[must_use]
    pub fn type_oid(column: &Field) -> Option<u32> {
        lower::result::type_oid(column)
    }

    /// Returns PostgreSQL's type modifier of a result column, if the size of its type was declared.
    #[must_use]
    pub fn type_modifier(column: &Field) -> Option<i32> {
        lower::result::type_modifier(column)
    }

    /// Returns the OID of the table that a result column comes from, and its number there.
    #[must_use]
    pub fn source(column: &Field) -> Option<(i32, i16)> {
        lower::result::source(column)
    }

    /// Returns whether a result column is a `numeric` without a size, or an array of them. Its text
    /// has no trailing zeros.
    #[must_use]
    pub fn is_unsized(column: &Field) -> bool {
        SqlType::of_field(column).is_unsized()
    }

    /// Returns whether a parameter of this type is an `oid[]`.
    #[must_use]
    pub fn is_oid_array(parameter: &DataType) -> bool {
        lower::result::is_oid_array(parameter)
    }
}

fn parameter_type(sql_type: &SqlType) -> DataType {
    match sql_type {
        SqlType::Array(element) => DataType::new_list(parameter_type(element), true),
        _ => match sql_type.format() {
            Some(TextFormat::Uuid) => Described::UUID,
            Some(TextFormat::Json) => Described::JSON,
            Some(TextFormat::Jsonb) => Described::JSONB,
            None => sql_type.data_type(),
        },
    }
}

fn point_type(kind: PointKind) -> DataType {
    match kind {
        PointKind::Index => DataType::Int64,
        PointKind::Time => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        PointKind::Tag => DataType::Utf8,
    }
}

/// Returns any query of a change. Those of one write have the same parameters.
fn query_of(change: &Change) -> Option<&Statement> {
    match change {
        Change::Insert(new) => Some(&new.rows),
        Change::Modify(it) => it.query.as_ref().or(it.proposed.as_ref().map(|it| &it.rows)),
        Change::With(steps) => match &steps.first()?.work {
            Work::Query(query) => Some(query),
            Work::Write(change) => query_of(change),
        },
        Change::Define(ddl) => ddl.actions.iter().find_map(|action| {
            let DdlAction::CreateTable(table) = action else { return None };
            table.rows.as_ref()
        }),
        _ => None,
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
        let mut described = Box::pin(self.described(sql, scope, memory_bytes)).await?;
        let Some(columns) = described.columns.as_mut() else { return Ok(described) };
        if scope.mode.is_postgresql()
            || described.parameters.iter().all(Option::is_some)
            || columns.fields().iter().all(|it| !it.name().contains('$'))
        {
            return Ok(described);
        }
        // The released name of a column shows a parameter without a type as cast to text.
        let values = (1..).zip(&described.parameters).map(|(number, inferred)| {
            let text = || Literal::Parameter { number, sql_type: "VARCHAR".to_owned() };
            sql.sql().value(number).cloned().or_else(|| inferred.is_none().then(text))
        });
        let as_text = sql.with_values(values.collect());
        // If an expression takes no text, the statement reports that once it has its values.
        if let Ok(Described { columns: Some(named), .. }) =
            Box::pin(self.described(&as_text, scope, memory_bytes)).await
        {
            let fields = columns.fields().iter().zip(named.fields());
            let fields = fields.map(|(own, it)| own.as_ref().clone().with_name(it.name()));
            *columns =
                Schema::new_with_metadata(Vec::from_iter(fields), columns.metadata().clone())
                    .into();
        }
        Ok(described)
    }

    async fn described(
        &self,
        sql: &Statement,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Described, Error> {
        let count = sql.open_parameters()?;
        if let Some((sql, points)) = sql.sql().with_open_points(scope.at.0) {
            let mut described = Box::pin(self.described(&sql.into(), scope, memory_bytes)).await?;
            described.parameters.resize(count, None);
            for (number, kind) in points {
                let own = number.checked_sub(1).and_then(|it| described.parameters.get_mut(it));
                own.into_iter().for_each(|it| *it = it.take().or_else(|| Some(point_type(kind))));
            }
            return Ok(described);
        }
        let change = sql.is_change().then(|| sql.sql().parse()).transpose()?;
        if change.as_ref().is_some_and(|it| !it.has_typed_parameters()) {
            return Ok(Described { parameters: vec![None; count], columns: None });
        }
        let explained = Box::pin(self.explained_write(sql, scope, memory_bytes)).await?;
        let (query, has_result) = match (explained, change) {
            (None, Some(tree)) => {
                let change = self.change(sql, tree, scope, memory_bytes);
                let change = Box::pin(change).await?;
                (change.result().or(query_of(&change)).cloned(), change.result().is_some())
            }
            (explained, _) => (explained.or(Some(sql.clone())), true),
        };
        let write = query.as_ref().and_then(Statement::bound::<BoundQuery>);
        let planned = match query.filter(|_| has_result || (0 < count && write.is_none())) {
            Some(query) => Some(Box::pin(self.plan(&query, scope, memory_bytes)).await?),
            None => None,
        };
        let bound = write.as_ref().map(|it| &it.binding.columns);
        let bound = bound.or(planned.as_ref().map(|it| &it.bound));
        let parameters = (1..=count).map(|number| bound?.parameter(number).map(parameter_type));
        let parameters = parameters.collect();
        Ok(Described { parameters, columns: planned.filter(|_| has_result).map(|it| it.columns) })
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
        let (lowered, _) = Box::pin(self.lowered(input, &scope, memory_bytes)).await?;
        let all = result_columns(&lowered, scope.mode.dialect);
        let shown = all.fields()[..all.fields().len() - hidden].to_vec();
        Ok(Planned {
            columns: Schema::new_with_metadata(shown, all.metadata().clone()).into(),
            plan: lowered.plan,
            bound: lowered.bound,
        })
    }
}

/// A plan, and the columns of its result.
pub(crate) struct Planned {
    pub(crate) plan: LogicalPlan,
    pub(super) columns: SchemaRef,
    bound: Columns,
}
