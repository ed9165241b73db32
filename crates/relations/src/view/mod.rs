//! Views: a projection, a row filter and redactions over a table or another view.
//!
//! A query's own expressions are evaluated only on what the view shows. The current definition also
//! applies to `AS OF` queries, so that an older one cannot reveal what has been redacted since. It
//! reads the same table at every index, and fails where the columns that it uses were not the same.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema as ArrowSchema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::tree_node::TreeNode as _;
use datafusion::common::{Column, DFSchema};
use datafusion::datasource::TableType;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::{Cast, Expr, Operator, TableProviderFilterPushDown, binary_expr};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::FilterExec;
use xxhash_rust::xxh3::Xxh3Default;

use alluvium_scan::cache::results::Versions;
use alluvium_scan::delegate_scan;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::sql::Statement;
use alluvium_scan::table::DatasetTable;
use alluvium_semantics::corrections::{guarded_filter, is_slotted, slot_of};
use alluvium_semantics::error::Error;
use alluvium_semantics::mode::SqlMode;
use alluvium_state_machine::catalog::ColumnUses;
use alluvium_state_machine::record::ViewRecord;
use alluvium_state_machine::{View, catalog};
use alluvium_types::Rules;
use alluvium_types::{
    DatasetName, Footing, LogIndex, Redaction, TextFormat, ViewColumn, ViewDefinition,
};

use crate::condition::condition;
use crate::condition::{with_declared_types, with_marks};
use crate::identity::{source_at, unmet_use};
use crate::lower::{columns_of, result::declared_types};

pub mod compiled;
pub mod query;
pub mod redaction;
pub mod settings;

use redaction::{Redactor, Shown, ViewExec};
pub use redaction::{redaction, redaction_clause};

/// A view over its base at an index.
pub struct ViewAt {
    pub name: DatasetName,
    pub record: ViewRecord,
    base: Base,
    /// Its columns.
    pub arrow: SchemaRef,
}

enum Base {
    Dataset(Box<DatasetAt>),
    View(Box<ViewAt>),
}

impl ViewAt {
    /// Finds a view by its exact name.
    pub fn find(scope: &QueryScope, name: &str, at: LogIndex) -> Result<Option<Self>, Error> {
        let Ok(name) = name.parse::<DatasetName>() else { return Ok(None) };
        let read = || catalog::view_named(scope.sources.view.as_ref(), &name);
        let mut current = read()?;
        while let Some(record) = current {
            let found = Self::of(scope, name.clone(), record.clone(), at);
            // After a rename in between, the name of its base may have meant another table.
            current = read()?;
            if current.as_ref() == Some(&record) {
                return found.map(Some);
            }
        }
        Ok(None)
    }

    /// Finds what a view is over.
    pub fn of(
        scope: &QueryScope,
        name: DatasetName,
        record: ViewRecord,
        at: LogIndex,
    ) -> Result<Self, Error> {
        let broken = |reason: String| Error::ViewBroken { view: name.to_string(), reason };
        scope.stats.note_view(&record);
        let over = record.definition.base.as_str();
        // The log refuses piles of views that are high, and circles.
        let base = match Self::find(scope, over, at)? {
            Some(view) => Base::View(Box::new(view)),
            None => {
                Base::Dataset(Box::new(base_table(&record.definition, at, scope)?.map_err(broken)?))
            }
        };
        let columns = base.columns();
        let shown = |column: &ViewColumn| {
            let source = columns.field_with_name(&column.source);
            let missing =
                |_| broken(format!("{over:?} has no column {:?} at index {at}", column.source));
            source.map_err(missing).map(|source| shown(column, source))
        };
        let fields = record.definition.columns.iter().map(shown).collect::<Result<Vec<_>, _>>()?;
        let filtered = record.definition.filter.iter().flat_map(|filter| &filter.columns);
        for column in filtered {
            if columns.index_of(column).is_err() {
                return Err(broken(format!("{over:?} has no column {column:?} at index {at}")));
            }
        }
        let view = Self { name, record, base, arrow: Arc::new(ArrowSchema::new(fields)) };
        view.check(&ColumnUses::new(), scope)?;
        Ok(view)
    }

    /// Returns what it uses of [`Self::dataset`]. `above` is what another view uses of it.
    pub fn uses(&self, above: &ColumnUses) -> ColumnUses {
        let uses = catalog::view_uses(&self.record.definition, above);
        match &self.base {
            Base::View(view) => view.uses(&uses),
            Base::Dataset(_) => uses,
        }
    }

    /// Refuses a table whose columns are not those that the view, and one above it, depend on.
    pub fn check(&self, above: &ColumnUses, scope: &QueryScope) -> Result<(), Error> {
        let table = self.dataset();
        let defined = (Some(&table.record.name), LogIndex::MAX);
        match unmet_use(table, &self.uses(above), defined, scope)? {
            Some(reason) => Err(Error::ViewBroken { view: self.name.to_string(), reason }),
            None => Ok(()),
        }
    }

    /// Adds the view, and whatever it is over, to the state that a question is about.
    pub fn add_to(&self, state: &mut Versions, view: &dyn View) -> Result<(), Error> {
        state.add_view(&self.name, self.record.changed_at);
        match &self.base {
            Base::View(base) => base.add_to(state, view),
            Base::Dataset(dataset) => state.add_dataset(view, dataset),
        }
    }

    /// Returns what a view over this one stands on.
    pub fn footing(&self) -> Footing {
        let mut views = vec![self.record.changed_at];
        let mut base = &self.base;
        loop {
            match base {
                Base::View(view) => {
                    views.push(view.record.changed_at);
                    base = &view.base;
                }
                Base::Dataset(dataset) => return Footing { views, ..dataset.footing() },
            }
        }
    }

    /// Returns the view as DataFusion sees it.
    pub fn table(self, scope: &Arc<QueryScope>) -> Arc<dyn TableProvider> {
        let Self { name, record, base, arrow } = self;
        let base = match base {
            Base::View(view) => view.table(scope),
            Base::Dataset(dataset) => Arc::new(DatasetTable::new(*dataset, Arc::clone(scope))),
        };
        Arc::new(ViewTable { name, record, base, searching: None, arrow })
    }
}

impl ViewAt {
    /// Returns the table at the bottom.
    pub fn dataset(&self) -> &DatasetAt {
        match &self.base {
            Base::View(view) => view.dataset(),
            Base::Dataset(dataset) => dataset,
        }
    }

    /// Returns a hash of what it shows of that table. Cursors of the change feed have it, so it must
    /// be the same in every version.
    pub fn fingerprint(&self) -> u64 {
        let (definition, mut hash) = (&self.record.definition, Xxh3Default::new());
        let mut add = |part: &[u8]| {
            hash.update(&(part.len() as u64).to_le_bytes());
            hash.update(part);
        };
        for ViewColumn { name, source, redaction } in &definition.columns {
            add(name.as_bytes());
            // A column of the table may be renamed.
            match (&self.base, self.dataset().schema.field(source)) {
                (Base::Dataset(_), Some(field)) => add(&field.id.0.to_le_bytes()),
                _ => add(source.as_bytes()),
            }
            match redaction {
                None => add(&[]),
                Some(Redaction::Null) => add(&[0]),
                Some(Redaction::Mask { prefix, suffix }) => add(&[*prefix, *suffix]),
                Some(Redaction::Hash) => add(&self.record.hash_key),
            }
        }
        add(definition.filter.as_ref().map_or("", |it| it.predicate.as_str()).as_bytes());
        if let Base::View(view) = &self.base {
            add(&view.fingerprint().to_le_bytes());
        }
        hash.digest()
    }

    /// Applies the view to other rows with the columns of [`Self::dataset`]. The columns `extra` are
    /// passed through, and so are the rows for which the SQL condition `always` over them holds.
    pub fn over(
        self,
        rows: Arc<dyn TableProvider>,
        (extra, always): (&[&str], &str),
    ) -> PlanResult<Arc<dyn TableProvider>> {
        let Self { name, mut record, base, .. } = self;
        let base = match base {
            Base::View(view) => view.over(rows, (extra, always))?,
            Base::Dataset(_) => rows,
        };
        let names = || extra.iter().map(|name| (*name).to_owned());
        let columns = &mut record.definition.columns;
        let plain = names().map(|name| ViewColumn { source: name.clone(), name, redaction: None });
        *columns = plain.chain(std::mem::take(columns)).collect();
        let (below, mut fields) = (base.schema(), Vec::new());
        for column in &*columns {
            fields.push(shown(column, below.field_with_name(&column.source)?));
        }
        if let Some(filter) = &mut record.definition.filter {
            let (rules, own) = Rules::of_stored(&filter.predicate);
            filter.predicate = rules.stored(&format!("{always} OR ({own}\n)"));
            filter.columns.extend(names());
        }
        let arrow = Arc::new(ArrowSchema::new(fields));
        Ok(Arc::new(ViewTable { name, record, base, searching: None, arrow }))
    }
}

impl Base {
    fn columns(&self) -> &SchemaRef {
        match self {
            Self::Dataset(dataset) => &dataset.arrow,
            Self::View(view) => &view.arrow,
        }
    }
}

/// Returns the table of a view at an index, or why the view cannot be read there.
fn base_table(
    definition: &ViewDefinition,
    at: LogIndex,
    scope: &QueryScope,
) -> Result<Result<DatasetAt, String>, Error> {
    let (metadata, over) = (scope.sources.view.as_ref(), definition.base.as_str());
    let key = catalog::view_source(metadata, &definition.base)?;
    if key.is_none() && catalog::named_on_main(metadata, &definition.base)?.is_some() {
        return Ok(Err(format!("a branch has no simple view of materialized view {over:?}")));
    }
    let table = key.map(|key| source_at(key, Some(definition.base.clone()), at, scope));
    let missing = || format!("table {over:?} does not exist at index {at}");
    Ok(table.transpose()?.flatten().ok_or_else(missing))
}

/// Returns the column that is shown in the place of another.
fn shown(column: &ViewColumn, source: &Field) -> Field {
    let data_type = match column.redaction {
        Some(Redaction::Hash) => DataType::Utf8,
        None | Some(Redaction::Null | Redaction::Mask { .. }) => source.data_type().clone(),
    };
    let is_nullable = source.is_nullable() || column.redaction == Some(Redaction::Null);
    Field::new(&column.name, data_type, is_nullable)
}

/// A view, as DataFusion sees it.
#[derive(Clone)]
pub struct ViewTable {
    name: DatasetName,
    record: ViewRecord,
    base: Arc<dyn TableProvider>,
    /// The base with an index scan. It ranks rows, so it is used only if it sees every filter.
    searching: Option<Arc<dyn TableProvider>>,
    arrow: SchemaRef,
}

impl ViewTable {
    pub fn base(&self) -> &Arc<dyn TableProvider> {
        &self.base
    }

    /// Returns the column of the base that a column shows without redaction.
    pub fn source_of(&self, column: &str) -> Option<&str> {
        let shown = self.record.definition.columns.iter().find(|shown| shown.name == column)?;
        shown.redaction.is_none().then_some(&shown.source)
    }

    pub fn has_filter(&self) -> bool {
        self.record.definition.filter.is_some()
    }

    pub(crate) fn searching(&self, base: Arc<dyn TableProvider>) -> Self {
        Self { searching: Some(base), ..self.clone() }
    }

    /// Returns a condition as one on the base, if it may be evaluated there.
    fn below(&self, condition: &Expr) -> Option<Expr> {
        leakproof(condition, &|column| self.source_of(&column).map(str::to_owned))
    }
}

/// Returns the format of a stored column, also through views that do not redact it.
pub fn stored_format(table: &dyn TableProvider, column: &str) -> Option<TextFormat> {
    match table.downcast_ref::<ViewTable>() {
        Some(view) => stored_format(view.base.as_ref(), view.source_of(column)?),
        None => table.downcast_ref::<DatasetTable>()?.dataset().format_of(column),
    }
}

/// Plans a condition on the rows of a table, whose columns have their SQL types in it.
pub fn row_filter(
    table: &Arc<dyn TableProvider>,
    planner: &SessionState,
    mode: &SqlMode,
    text: &Statement,
) -> PlanResult<Expr> {
    let (schema, columns) = (table.schema(), columns_of(table, planner)?);
    let formats = |column: &str| {
        stored_format(table.as_ref(), column)
            .or_else(|| columns.types[schema.index_of(column).ok()?].format())
    };
    let marked =
        with_declared_types(&with_marks(&schema, &formats), &declared_types(&columns.schema));
    let filter = condition((planner, mode), &schema, marked, text)?;
    guarded_filter(filter, schema.try_into()?, planner, mode)
}

/// Returns a condition over the sources of its columns, if it cannot fail and compares only columns
/// that have one. Anything else could reveal rows and values that a view hides.
fn leakproof(condition: &Expr, source_of: &dyn Fn(String) -> Option<String>) -> Option<Expr> {
    let plain = |expr: &Expr| {
        let Expr::Column(column) = expr else { return None };
        Some(Expr::Column(Column::from_name(source_of(column.name.clone())?)))
    };
    // Beside a slot, the optimizer leaves the cast of a column. A kept plan shows no error.
    let has_slot = matches!(condition.exists(|it| Ok(slot_of(it).is_some())), Ok(true));
    let column = |expr: &Expr| {
        let Expr::Cast(it) = expr else { return plain(expr) };
        let is_wider =
            it.field.data_type().is_integer() || *it.field.data_type() == DataType::Utf8View;
        let below = plain(&it.expr).filter(|_| has_slot && is_wider)?;
        Some(Expr::Cast(Cast::new_from_field(below.into(), Arc::clone(&it.field))))
    };
    let is_literal = |expr: &Expr| matches!(expr, Expr::Literal(..)) || is_slotted(expr);
    #[expect(clippy::wildcard_enum_match_arm, reason = "few expressions cannot fail")]
    match condition {
        Expr::BinaryExpr(binary) if is_comparison(binary.op) => {
            let mut below = binary.clone();
            if is_literal(&binary.right) {
                *below.left = column(&binary.left)?;
            } else if is_literal(&binary.left) {
                *below.right = column(&binary.right)?;
            } else {
                return None;
            }
            Some(Expr::BinaryExpr(below))
        }
        Expr::BinaryExpr(binary) if matches!(binary.op, Operator::And | Operator::Or) => {
            Some(binary_expr(
                leakproof(&binary.left, source_of)?,
                binary.op,
                leakproof(&binary.right, source_of)?,
            ))
        }
        Expr::IsNull(expr) => Some(Expr::IsNull(Box::new(column(expr)?))),
        Expr::IsNotNull(expr) => Some(Expr::IsNotNull(Box::new(column(expr)?))),
        Expr::InList(list) if list.list.iter().all(is_literal) => {
            let mut below = list.clone();
            *below.expr = column(&list.expr)?;
            Some(Expr::InList(below))
        }
        _ => None,
    }
}

fn is_comparison(operator: Operator) -> bool {
    use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    matches!(operator, Eq | NotEq | Lt | LtEq | Gt | GtEq)
}

impl fmt::Debug for ViewTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ViewTable({})", self.name)
    }
}

impl TableProvider for ViewTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.arrow)
    }

    fn table_type(&self) -> TableType {
        TableType::View
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> PlanResult<Vec<TableProviderFilterPushDown>> {
        let supports = |filter: &&Expr| match self.below(filter) {
            Some(_) => TableProviderFilterPushDown::Inexact,
            None => TableProviderFilterPushDown::Unsupported,
        };
        Ok(filters.iter().map(supports).collect())
    }

    delegate_scan!(ViewTable);
}

/// A scan of a view, in terms of its base.
pub struct Expansion {
    /// The columns of the base that it reads.
    pub read: Vec<usize>,
    /// The filters for the scan of the base.
    pub filters: Vec<Expr>,
    /// The view's own condition, which is among them.
    pub filter: Option<Expr>,
    pub redactor: Redactor,
}

impl ViewTable {
    pub fn expand(
        &self,
        planner: &SessionState,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
    ) -> PlanResult<Expansion> {
        let (columns, base) = (&self.record.definition.columns, self.base.schema());
        let wanted = projection.cloned().unwrap_or_else(|| (0..columns.len()).collect());
        let mut read: Vec<usize> = Vec::new();
        let mut place = |name: &String| {
            let column = base.index_of(name)?;
            let known = read.iter().position(|read| *read == column);
            Ok::<_, DataFusionError>(known.unwrap_or_else(|| {
                read.push(column);
                read.len() - 1
            }))
        };
        let shown = wanted.iter().map(|column| &columns[*column]);
        let shown = shown.map(|column| {
            Ok(Shown { source: place(&column.source)?, redaction: column.redaction })
        });
        let shown: Vec<Shown> = shown.collect::<PlanResult<_>>()?;
        let mut below: Vec<Expr> = filters.iter().filter_map(|filter| self.below(filter)).collect();
        let filter = match &self.record.definition.filter {
            None => None,
            Some(filter) => {
                for column in &filter.columns {
                    place(column)?;
                }
                // The settings of a reader must not decide which rows they see.
                let (rules, text) = Rules::of_stored(&filter.predicate);
                let mode = SqlMode::from(rules);
                let planner = settings::in_mode(planner, &mode);
                let filter = row_filter(&self.base, &planner, &mode, &Statement::from(text))?;
                below.push(filter.clone());
                Some(filter)
            }
        };
        let (schema, hash_key) = (Arc::new(self.arrow.project(&wanted)?), self.record.hash_key);
        Ok(Expansion {
            read,
            filters: below,
            filter,
            redactor: Redactor { hash_key, shown, schema },
        })
    }

    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        _limit: Option<usize>,
    ) -> PlanResult<Arc<dyn ExecutionPlan>> {
        let planner = state.as_any().downcast_ref::<SessionState>();
        let planner = planner.expect("queries are planned by DataFusion's own session");
        let Expansion { read, filters: below, filter, redactor } =
            self.expand(planner, projection, filters)?;
        let sees_all = filters.iter().all(|it| self.below(it).is_some());
        let source = self.searching.as_ref().filter(|_| sees_all).unwrap_or(&self.base);
        let mut input = source.scan(state, Some(&read), &below, None).await?;
        if let Some(filter) = filter {
            let schema = DFSchema::try_from(input.schema())?;
            let filter = state.create_physical_expr(filter, &schema)?;
            input = Arc::new(FilterExec::try_new(filter, input)?);
        }
        Ok(Arc::new(ViewExec::new(self.name.clone(), input, redactor)))
    }
}
