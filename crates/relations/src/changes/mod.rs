//! The table function `changes(table, after [, upto])`: what happened to a table or view in a range
//! of the log (ADR 0059).
//!
//! Invariant: the rows of one entry, and their order, do not depend on the range, on the node, or on
//! whether they are read from the log or from files.

use std::collections::BTreeMap;
use std::sync::Arc;

use cursor::{FeedCursor, FeedIdentity, followed};
use datafusion::arrow::array::Int64Array;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{Session, TableFunctionArgs, TableFunctionImpl, TableProvider};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{plan_datafusion_err, plan_err};
use datafusion::datasource::TableType;
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, ScalarUDF};
use datafusion::sql::sqlparser::ast::Ident;
use reader::{Before, ChangeScan};

use alluvium_scan::delegate_scan;
use alluvium_scan::key_lookup::KEYS_MAX;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::{DatasetAt, RetentionGuard};
use alluvium_scan::table::search_exec::{Plan, SearchExec};
use alluvium_scan::table::{DatasetTable, written_rows};
use alluvium_semantics::error::{Error, unsupported};
use alluvium_semantics::functions::Plain;
use alluvium_sql::syntax::{Relation, Version, normalized};
use alluvium_state_machine::catalog::{self, TableChange};
use alluvium_state_machine::{Table, ViewError};
use alluvium_types::{Incarnation, LogIndex};

use crate::name_lookup::{TableOrView, spelled};
use crate::view_sources::{Source, argument, of_argument, with_columns};

pub mod consumer;
pub mod cursor;
mod deleted;
mod reader;
mod rewrite;
pub mod selection;

/// The column of the change feed with the log index of a change.
pub const CHANGE_INDEX_COLUMN: &str = "_index";
/// The column with its kind: `insert`, `delete`, `truncate`, `erase`, `schema` or `create`.
pub const CHANGE_COLUMN: &str = "_change";

const FUNCTION: &str = "changes";
const USAGE: &str = "changes(table, after_index [, up_to_index])";
/// The changes that are not about one row. A view's filter does not apply to them.
const IS_OF_TABLE: &str = "_change <> 'insert' AND _change <> 'delete'";
/// With more deleted keys than this, their rows are found by a scan.
const LOOKUPS_MAX: usize = 4_096;

/// Adds the function to the session of one query.
pub fn install(state: &mut SessionState, scope: &Arc<QueryScope>) {
    state.register_udtf(FUNCTION, Arc::new(ChangesFunction(Arc::clone(scope))));
}

/// Returns `log_index()`: the index at which a statement reads, and after which its changes begin.
pub fn log_index(scope: &QueryScope) -> ScalarUDF {
    let at = i64::try_from(scope.default_index().0).unwrap_or(i64::MAX);
    let call = Plain::new(("log_index", 0..=0), DataType::Int64, move |_, rows| {
        Ok(Arc::new(Int64Array::from_value(at, rows)))
    });
    call.stable().into()
}

/// Returns whether a plan calls the function.
pub fn is_read_by(plan: &LogicalPlan) -> PlanResult<bool> {
    let is_call = |name: &str| name.strip_prefix(FUNCTION).is_some_and(|it| it.starts_with('('));
    let walk = plan.apply_with_subqueries(|node| {
        Ok(match matches!(node, LogicalPlan::TableScan(scan) if is_call(scan.table_name.table())) {
            true => TreeNodeRecursion::Stop,
            false => TreeNodeRecursion::Continue,
        })
    })?;
    Ok(walk == TreeNodeRecursion::Stop)
}

#[derive(Debug)]
struct ChangesFunction(Arc<QueryScope>);

impl TableFunctionImpl for ChangesFunction {
    fn call_with_args(
        &self,
        arguments: TableFunctionArgs<'_, '_>,
    ) -> PlanResult<Arc<dyn TableProvider>> {
        let (scope, arguments) = (&self.0, arguments.exprs());
        if !(2..=3).contains(&arguments.len()) {
            return plan_err!("wrong number of arguments: expected {USAGE}");
        }
        let Some(name) = arguments[0].as_literal().and_then(|it| it.try_as_str().flatten()) else {
            return plan_err!("argument 1 of {USAGE} must be a name in single quotes");
        };
        // They are not constants while a prepared statement is described.
        let (cursor, end) = (self.cursor(&arguments[1])?, scope.default_index());
        let upto = match arguments.get(2) {
            Some(upto) => self.cursor(upto)?.map(|upto| upto.index.min(end)),
            None => Some(end),
        };
        let after = cursor.map(|cursor| cursor.index);
        if after.zip(upto).is_some_and(|(after, upto)| upto < after) {
            return plan_err!("the range of {USAGE} ends before it begins");
        }
        let source = self.table(name, cursor, upto.unwrap_or(end))?;
        if let Some(after) = after {
            source.check_since(after, scope)?;
        }
        // The text of a view stays the same in a restored cluster.
        if let Some(cursor) = cursor.filter(|_| scope.within.is_none())
            && FeedIdentity::of(&source.found, scope)?.fault(cursor, LogIndex(0)).is_some()
        {
            let table = source.found.name().to_owned();
            return Err(Error::OtherFeed { table, at: cursor.index }.into());
        }
        changes_of(source, upto.and(after), scope)
    }
}

/// Returns the changes of a table or view above an index, up to the one at which it was found.
pub fn changes_of(
    Source { found, columns }: Source,
    after: Option<LogIndex>,
    scope: &Arc<QueryScope>,
) -> PlanResult<Arc<dyn TableProvider>> {
    let dataset = match &found {
        TableOrView::Dataset(dataset) => dataset.clone(),
        TableOrView::View(view) => view.dataset().clone(),
    };
    let extra = [CHANGE_INDEX_COLUMN, CHANGE_COLUMN];
    let is_taken =
        |name: &&&str| dataset.arrow.index_of(name).is_ok() || found.arrow().index_of(name).is_ok();
    if let Some(name) = extra.iter().find(is_taken) {
        return plan_err!("cannot read the changes of a table that has a column {name}");
    }
    scope.stats.note_dataset(dataset.key(), dataset.name());
    scope.stats.note_name(found.name(), dataset.at, scope.at);
    let table = Arc::new(ChangesTable {
        schema: schema_of(&dataset),
        name: found.name().to_owned(),
        dataset: Arc::new(dataset),
        after,
        scope: Arc::clone(scope),
    });
    let table = match found {
        TableOrView::Dataset(_) => table,
        TableOrView::View(view) => view.over(table, (&extra, IS_OF_TABLE))?,
    };
    let extra = extra.map(str::to_owned).to_vec();
    with_columns(table, columns.map(|columns| [extra, columns].concat()))
}

impl ChangesFunction {
    fn cursor(&self, argument: &Expr) -> PlanResult<Option<FeedCursor>> {
        let Some(value) = argument.as_literal().filter(|it| !it.is_null()) else { return Ok(None) };
        let cursor: FeedCursor = value.to_string().parse().map_err(|_not_a_number| {
            plan_datafusion_err!("{value} is not a log index; expected {USAGE}")
        })?;
        if 0 < cursor.skip() {
            return plan_err!("cursor {value} is within a write; only a stream can resume there");
        }
        self.0.read_index(Some(&Version::Index(cursor.index)))?;
        Ok(Some(cursor))
    }

    /// Returns the table or view as it was at the end of the range.
    fn table(
        &self,
        text: &str,
        after: Option<FeedCursor>,
        upto: LogIndex,
    ) -> Result<Source, Error> {
        let (mut argument, scope) = (argument(text, &self.0)?, &self.0);
        if argument.name().version.is_some() {
            return Err(unsupported(format!("AS OF in the first argument of {USAGE}")));
        }
        if let (Some(cursor), None) = (after, &scope.within) {
            let name = spelled(&argument.name().name, argument.is_quoted(), scope.at, scope)?;
            let name = name.unwrap_or_else(|| normalized(&argument.parts[0]));
            let word = Ident::with_quote('"', followed(&name, cursor, scope)?);
            argument = Relation { parts: vec![word] };
        }
        let current = of_argument(&argument, scope.default_index(), scope)?;
        let (view, dataset) = (&scope.sources.view, current.found.dataset());
        if dataset.incarnation == Incarnation::UNMADE {
            return Err(unsupported("reading the changes of a table that is not committed"));
        }
        if let Some(FeedCursor { index: at, .. }) = after {
            RetentionGuard { view, dataset, name: current.found.name(), at }.guard(|_| Ok(()))?;
        }
        if upto == scope.default_index() {
            Ok(current)
        } else {
            of_argument(&argument, upto, scope)
        }
    }
}

fn schema_of(dataset: &DatasetAt) -> SchemaRef {
    let mut fields = vec![
        Field::new(CHANGE_INDEX_COLUMN, DataType::UInt64, false),
        Field::new(CHANGE_COLUMN, DataType::Utf8, false),
    ];
    let shown = dataset.shown(&dataset.arrow);
    fields.extend(shown.fields().iter().map(|it| Field::clone(it).with_nullable(true)));
    Arc::new(Schema::new(fields))
}

/// The changes of a table, without a view's filter and redactions.
#[derive(Debug)]
pub struct ChangesTable {
    /// The table at the end of the range.
    pub dataset: Arc<DatasetAt>,
    /// The name that the query has for it, which may be a view's.
    name: String,
    after: Option<LogIndex>,
    schema: SchemaRef,
    pub scope: Arc<QueryScope>,
}

impl ChangesTable {
    /// Returns the changes, and the table before them if it has rows that they can delete.
    fn read(&self, after: LogIndex) -> Result<(Changes, Option<DatasetAt>), Error> {
        let (view, dataset) = (&self.scope.sources.view, self.dataset.key());
        RetentionGuard { view, dataset, name: &self.name, at: after }.guard(|metadata| {
            let changes = catalog::changes(metadata, dataset, after, self.dataset.at)?;
            let is_reshaped = self.check_readable(&changes)?;
            if is_reshaped || after < catalog::created_at(metadata, dataset)? {
                return Ok((changes, None));
            }
            let record = catalog::dataset(metadata, dataset, after)?;
            let record = record.ok_or(ViewError::Dangling { table: Table::Dataset })?;
            Ok((changes, Some(DatasetAt::of(view, record, after)?)))
        })
    }

    /// Refuses a range with rows that its last schema cannot have. Returns whether the table had
    /// such rows before it; the change of the schema has truncated them.
    fn check_readable(&self, changes: &Changes) -> Result<bool, Error> {
        let (view, table) = (self.scope.sources.view.as_ref(), self.dataset.key());
        let has_rows = |it: &TableChange| {
            !matches!(it, TableChange::Create | TableChange::Schema | TableChange::Truncate)
        };
        let (first, mut is_reshaped) =
            (changes.iter().find(|it| has_rows(&it.1)).map(|it| it.0), false);
        for (index, _) in changes.iter().rev().filter(|it| matches!(it.1, TableChange::Schema)) {
            let before = LogIndex(index.0 - 1);
            let Some(record) = catalog::dataset(view, table, before)?
                .filter(|it| !it.schema_version.is_provisional())
            else {
                continue;
            };
            if self.dataset.schema.can_read(&catalog::schema(
                view,
                table,
                record.schema_version,
                before,
            )?) {
                continue;
            }
            if first.is_some_and(|first| first < *index) {
                return Err(unsupported(format!(
                    "reading changes across index {index}, at which table {:?} was rewritten for a new key, type or \
                     NOT NULL; read up to index {before}, and then from there",
                    self.name
                )));
            }
            is_reshaped = true;
        }
        Ok(is_reshaped)
    }

    /// Finds the rows with these keys that the table had before the range, or plans a scan for them.
    async fn before(
        &self,
        state: &dyn Session,
        table: DatasetAt,
        keys: &[Vec<u8>],
    ) -> PlanResult<(Before, Option<Plan>)> {
        let (columns, schema) =
            (Vec::from_iter(0..table.schema.fields.len()), table.schema.clone());
        let lookup = self.scope.key_lookup(&table, &columns).filter(|_| keys.len() <= LOOKUPS_MAX);
        let mut rows = lookup.as_ref().map(|_| Vec::new());
        for keys in keys.chunks(KEYS_MAX / 2) {
            let (Some(lookup), Some(found)) = (&lookup, &mut rows) else { break };
            match lookup.rows(keys).await {
                Ok(more) => found.extend(more),
                Err(_miss) => rows = None,
            }
        }
        if let Some(rows) = rows {
            return Ok((Before { schema, rows }, None));
        }
        let table = DatasetTable::whole(table.clone(), Arc::clone(&self.scope));
        Ok((Before { schema, rows: Vec::new() }, Some(table.scan(state, None, &[], None).await?)))
    }
}

type Changes = Vec<(LogIndex, TableChange)>;

impl TableProvider for ChangesTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    delegate_scan!(ChangesTable);
}

impl ChangesTable {
    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        _filters: &[Expr],
        _limit: Option<usize>,
    ) -> PlanResult<Plan> {
        let Some(after) = self.after else {
            return plan_err!(
                "the indexes of {USAGE} must be constants or parameters, and not NULL"
            );
        };
        let (changes, table) = self.read(after)?;
        let (mut deleted_at, mut deltas) = (BTreeMap::new(), Vec::new());
        for (index, change) in &changes {
            if let TableChange::Delete(keys) = change {
                deleted_at.extend(keys.iter().map(|key| (key.to_vec(), *index)));
            } else if let TableChange::Delta(delta) = change {
                deltas.push((*index, delta.clone()));
            }
        }
        let (mut before, mut input) = (None, None);
        if let Some(table) = table.filter(|_| !deleted_at.is_empty()) {
            // One more than are looked up is enough to tell.
            let mut keys: Vec<Vec<u8>> = deleted_at.keys().take(LOOKUPS_MAX + 1).cloned().collect();
            keys.sort();
            let (rows, scan) = self.before(state, table, &keys).await?;
            (before, input) = (Some(rows), scan);
        }
        let projection =
            projection.cloned().unwrap_or_else(|| (0..self.schema.fields().len()).collect());
        let output = Arc::new(self.schema.project(&projection)?);
        let scan = ChangeScan {
            deltas: written_rows(&self.dataset, &self.scope, deltas)?,
            dataset: Arc::clone(&self.dataset),
            scope: Arc::clone(&self.scope),
            schema: Arc::clone(&self.schema),
            projection,
            after,
            changes,
            deleted_at: Arc::new(deleted_at),
            before,
        };
        Ok(SearchExec::plan(scan, output, input.into_iter().collect()))
    }
}
