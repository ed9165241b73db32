//! `SELECT .. FOR UPDATE`: records the keys of the rows that a query returns (ADR 0080).
//!
//! The keys are selected as further columns, which the result does not show. Where they cannot be,
//! all that the query reads counts as locked.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::{filter_record_batch, is_not_null};
use datafusion::error::Result as PlanResult;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::sql::sqlparser::ast::{
    Expr, GroupByExpr, Ident, Query, SelectItem, SetExpr, Statement as SqlStatement, TableFactor,
};
use futures::StreamExt as _;

use alluvium_relations::name_lookup::TableOrView;
use alluvium_relations::schemas;
use alluvium_rows::KeyEncoder;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::stats::{LockedRows, QueryStats};
use alluvium_semantics::error::{Error, invalid};
use alluvium_sql::markers::LOCKED_KEY;
use alluvium_sql::parser::ParsedQuery;
use alluvium_sql::syntax::walk::Walk as _;
use alluvium_sql::syntax::{MAIN, Relation, exact, locking, normalized, split_version};

use super::Input;
use super::session::SharedSession;

/// Above this many keys, all that the query reads counts as locked.
const KEYS_MAX: usize = 65_536;

/// Begins to record the locks of a query. Returns the tables whose keys are its last columns.
pub(super) fn prepare(
    input: &mut Input,
    session: &SharedSession,
    scope: &QueryScope,
) -> Result<Vec<DatasetAt>, Error> {
    let (mode, tables) = match input {
        Input::Bound(query) if query.explain.is_some() => return Ok(Vec::new()),
        Input::Bound(query) => (query.plan.lock, query.locked.clone()),
        Input::Tree(resolved) => {
            let ParsedQuery { explain: None, body: SqlStatement::Query(query) } = &mut resolved.0
            else {
                return Ok(Vec::new());
            };
            (locking::modes(query).into_iter().max(), add_keys(query, &[], session, scope)?)
        }
    };
    let Some(mode) = mode else { return Ok(Vec::new()) };
    let keys = tables.as_ref().map(|all| all.iter().map(|it| (it.key(), Vec::new())).collect());
    *scope.stats.locked() = Some(LockedRows { mode, keys });
    Ok(tables.unwrap_or_default())
}

/// Adds the key columns of the locked tables to a resolved query, if it can. Returns those tables.
/// `outer` has the names of the `WITH` queries around it.
pub(crate) fn add_keys(
    query: &mut Query,
    outer: &[String],
    session: &SharedSession,
    scope: &QueryScope,
) -> Result<Option<Vec<DatasetAt>>, Error> {
    if query.locks.is_empty()
        || query.locks.len() < locking::modes(query).len()
        || aggregates(query, session)
    {
        return Ok(None);
    }
    let Some(tables) = locked(query, outer, scope)? else { return Ok(None) };
    let SetExpr::Select(select) = query.body.as_mut() else { return Ok(None) };
    let items = &mut select.projection;
    for (called, table) in &tables {
        for column in &table.schema.key_columns {
            let expr = Expr::CompoundIdentifier(vec![called.clone(), exact(column)]);
            let alias = exact(&format!("{LOCKED_KEY}{}", items.len()));
            items.push(SelectItem::ExprWithAlias { expr, alias });
        }
    }
    Ok(Some(tables.into_iter().map(|(_, table)| table).collect()))
}

/// Returns whether the select list or `HAVING` of a query may combine rows.
fn aggregates(query: &Query, session: &SharedSession) -> bool {
    let SetExpr::Select(select) = query.body.as_ref() else { return false };
    let is_aggregate = |expr: &Expr| {
        let Expr::Function(call) = expr else { return false };
        let name = call.name.0.last().and_then(|it| it.as_ident());
        call.over.is_none() && name.is_some_and(|it| session.is_aggregate(&normalized(it)))
    };
    select.having.is_some() || select.projection.any_expr(is_aggregate)
}

/// Returns the locked tables with their aliases, if each row of the result has a key of each.
fn locked(
    query: &Query,
    outer: &[String],
    scope: &QueryScope,
) -> Result<Option<Vec<(Ident, DatasetAt)>>, Error> {
    let SetExpr::Select(select) = query.body.as_ref() else { return Ok(None) };
    if select.distinct.is_some()
        || !matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
    {
        return Ok(None);
    }
    let named = query.locks.iter().map(|it| Relation::of(it.of.as_ref()?)?.parts.pop());
    let (mut named, mut found) = (named.collect::<Option<Vec<_>>>(), Vec::new());
    let is_all = named.is_none();
    let is_cte = |table: &Ident| {
        let own = query.with.iter().flat_map(|it| &it.cte_tables).map(|it| &it.alias.name.value);
        own.chain(outer).any(|it| it.eq_ignore_ascii_case(&table.value))
    };
    let joins = select.from.iter().flat_map(|it| it.joins.iter().map(|join| &join.relation));
    for factor in select.from.iter().map(|it| &it.relation).chain(joins) {
        let TableFactor::Table { name, alias, args: None, .. } = factor else { return Ok(None) };
        let parts = Relation::of(name).map(|it| it.parts).unwrap_or_default();
        // Name lookup has qualified every table but those of `public`.
        let (schema, table) = match &parts[..] {
            [.., schema, table] => (schema.value.as_str(), table),
            [table] if !is_cte(table) => (MAIN, table),
            _ => return Ok(None),
        };
        let called = alias.as_ref().map_or(table, |it| &it.name);
        let is_named = |it: &mut Ident| it.value == called.value || normalized(it) == called.value;
        if named.iter_mut().flat_map(|all| all.extract_if(.., is_named)).count() == 0 && !is_all {
            continue;
        }
        let is_plain = split_version(&table.value).version.is_none()
            && alias.as_ref().is_none_or(|it| it.columns.is_empty());
        match TableOrView::by_name(&schemas::stored(schema, &table.value), scope.at, scope) {
            Ok(Some(TableOrView::Dataset(table)))
                if is_plain
                    && !(table.schema.key_columns.is_empty()
                        || table.schema.is_materialized_view()) =>
            {
                found.push((called.clone(), table));
            }
            Ok(_) | Err(_) => return Ok(None),
        }
    }
    match named.unwrap_or_default().first() {
        Some(name) => {
            Err(invalid(format!("table {name} of FOR UPDATE OF is not in the FROM clause")))
        }
        None => Ok(Some(found)),
    }
}

/// Takes the key columns of [`prepare`] from a result, and records their values.
pub(super) fn record(
    batches: SendableRecordBatchStream,
    tables: Vec<DatasetAt>,
    stats: Arc<QueryStats>,
) -> PlanResult<SendableRecordBatchStream> {
    if tables.is_empty() {
        return Ok(batches);
    }
    let hidden: usize = tables.iter().map(|table| table.schema.key_columns.len()).sum();
    let shown = Vec::from_iter(0..batches.schema().fields().len() - hidden);
    let schema = Arc::new(batches.schema().project(&shown)?);
    let batches = batches.map(move |batch| {
        let batch = batch?;
        let mut columns = batch.columns()[shown.len()..].iter().cloned();
        for table in &tables {
            let keys =
                RecordBatch::try_from_iter(table.schema.key_columns.iter().zip(&mut columns))?;
            // An outer join may have no row of the table.
            note(table, &filter_record_batch(&keys, &is_not_null(keys.column(0))?)?, &stats);
        }
        Ok(batch.project(&shown)?)
    });
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, batches)))
}

fn note(table: &DatasetAt, rows: &RecordBatch, stats: &QueryStats) {
    let mut locked = stats.locked();
    let Some(LockedRows { keys: all, .. }) = locked.as_mut() else { return };
    let Some(keys) = all.as_mut().and_then(|it| it.get_mut(&table.key())) else { return };
    let encoded = KeyEncoder::new(&table.schema).and_then(|encoder| {
        encoder.encode_rows(rows, |_, key| {
            keys.push(key.to_vec());
            Ok(())
        })
    });
    if encoded.is_err() || KEYS_MAX < keys.len() {
        *all = None;
    }
}
