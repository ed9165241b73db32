//! Estimates of the tables that a plan scans. Deleted rows count until they are compacted away.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::catalog::TableProvider;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::functions_table::generate_series::{GenerateSeriesTable, GenericSeriesState};
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan};

use alluvium_relations::view::ViewTable;
use alluvium_relations::view::query::QueryViewTable;
use alluvium_scan::table::DatasetTable;
use alluvium_semantics::cancellation::check_cancelled;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{DatasetKey, Field, LogIndex, StatValue};

use super::distinct::distinct_values;
use super::estimate::{ColumnEstimate, Estimate};

/// The rows of a system table, a table function or the work table of a recursion.
const OTHER_ROWS: f64 = 1_000.0;
/// The files of a table whose statistics are read.
const SAMPLED_FILES_MAX: usize = 2_048;

type TableId = (DatasetKey, LogIndex);

/// The rows of each stored table, and its columns by name.
pub(super) struct Tables(BTreeMap<TableId, (f64, BTreeMap<String, ColumnEstimate>)>);

fn id_of(table: &DatasetTable) -> TableId {
    (table.dataset().key(), table.dataset().at)
}

impl Tables {
    pub(super) async fn of(
        plan: &LogicalPlan,
        mut may_read: bool,
        config: &ConfigOptions,
    ) -> PlanResult<Self> {
        let (mut wanted, mut found) = (Wanted::default(), BTreeMap::new());
        wanted.add(plan)?;
        for (id, table) in &wanted.tables {
            let (files, rows) = table.files_and_rows()?;
            let step = files.live.len().div_ceil(SAMPLED_FILES_MAX).max(1);
            let files =
                Vec::from_iter(files.live.iter().rev().step_by(step).rev().map(AsRef::as_ref));
            let (rows, mut columns) = (rows.max(1) as f64, BTreeMap::new());
            let fields = table.dataset().schema.fields.iter();
            for field in Vec::from_iter(fields.filter(|it| wanted.names.contains(&it.name))) {
                let mut column = attested(field, (&files, step), rows);
                if table.key_columns() == std::slice::from_ref(&field.name) {
                    column.distinct = Some(column.domain);
                } else if may_read && column.nulls.is_some() {
                    check_cancelled(config)?;
                    match Box::pin(distinct_values(table, &files, field, rows)).await {
                        Ok(distinct) => column.distinct = distinct.map(|it| it.min(column.domain)),
                        // The scan reports it, if it needs that file.
                        Err(error) => {
                            tracing::debug!(%error, "could not sample a column");
                            may_read = false;
                        }
                    }
                }
                column.domain = column.distinct.unwrap_or(column.domain);
                columns.insert(field.name.clone(), column);
            }
            found.insert(*id, (rows, columns));
        }
        Ok(Self(found))
    }

    /// Ignores the scan's filters, which the operator above it repeats.
    pub(super) fn scan(&self, scan: &TableScan) -> Estimate {
        let Ok(table) = source_as_provider(&scan.source) else {
            return Estimate::unknown(OTHER_ROWS);
        };
        let rows = self.rows(table.as_ref()).max(1.0);
        let columns = scan.projected_schema.columns().into_iter().map(|name| {
            let column = self.column(table.as_ref(), &name.name);
            (name, column.unwrap_or(ColumnEstimate::unknown(rows)))
        });
        Estimate { rows, columns: columns.collect() }.with_rows(rows)
    }

    fn rows(&self, table: &dyn TableProvider) -> f64 {
        if let Some(table) = table.downcast_ref::<DatasetTable>() {
            self.0.get(&id_of(table)).map_or(OTHER_ROWS, |it| it.0)
        } else if let Some(view) = table.downcast_ref::<ViewTable>() {
            let rows = self.rows(view.base().as_ref());
            if view.has_filter() { magnitude(rows) } else { rows }
        } else if let Some(view) = table.downcast_ref::<QueryViewTable>() {
            magnitude(self.largest_scan(&view.plan))
        } else {
            table.downcast_ref().and_then(series_rows).unwrap_or(OTHER_ROWS)
        }
    }

    /// Stands in for the estimate of a plan that is not optimized yet, whose joins have no keys.
    fn largest_scan(&self, plan: &LogicalPlan) -> f64 {
        match plan {
            LogicalPlan::TableScan(scan) => self.scan(scan).rows,
            _ => plan.inputs().into_iter().map(|it| self.largest_scan(it)).fold(1.0, f64::max),
        }
    }

    fn column(&self, table: &dyn TableProvider, name: &str) -> Option<ColumnEstimate> {
        match table.downcast_ref::<ViewTable>() {
            Some(view) if view.has_filter() => None,
            Some(view) => self.column(view.base().as_ref(), view.source_of(name)?),
            None => self.0.get(&id_of(table.downcast_ref()?))?.1.get(name).copied(),
        }
    }
}

/// Rounds down to a power of ten. The order of a result shows which side a join has built, so
/// nothing else about the rows that a view hides may enter an estimate.
fn magnitude(rows: f64) -> f64 {
    10_f64.powf(rows.log10().floor())
}

fn series_rows(series: &GenerateSeriesTable) -> Option<f64> {
    let generator = series.as_generator(1).ok()?;
    let generator = generator.read();
    let series = generator.as_any().downcast_ref::<GenericSeriesState<i64>>()?;
    Some((*series.end() as f64 - *series.start() as f64) / *series.step() as f64 + 1.0)
}

/// Returns what the statistics of every `step`th file tell about a column of so many rows.
fn attested(field: &Field, (files, step): (&[&FileRecord], usize), rows: f64) -> ColumnEstimate {
    let (mut column, mut covered, mut nulls) = (ColumnEstimate::unknown(rows), 0.0, 0.0);
    let mut is_discrete = false;
    for file in files.iter().filter_map(|it| it.attested()) {
        let Some(stats) = file.stats.iter().find(|it| it.field == field.id) else { continue };
        covered += file.rows as f64;
        nulls += stats.null_count as f64;
        for bound in stats.min.iter().chain(&stats.max) {
            let value;
            (value, is_discrete) = match *bound {
                StatValue::Int(value) => (value as f64, true),
                StatValue::UInt(value) => (value as f64, true),
                StatValue::Decimal(value) => (value as f64, true),
                StatValue::Float(bits) => (f64::from_bits(bits), false),
                _ => continue,
            };
            let (low, high) = column.range.unwrap_or((value, value));
            column.range = Some((low.min(value), high.max(value)));
        }
    }
    if covered * (step as f64) < rows / 2.0 {
        return ColumnEstimate::unknown(rows);
    }
    if let Some((low, high)) = column.range.filter(|_| is_discrete) {
        column.domain = rows.min(high - low + 1.0);
    }
    ColumnEstimate { nulls: Some(nulls / covered), ..column }
}

/// The stored tables of a plan, and the names of the columns that it compares or groups by.
#[derive(Default)]
struct Wanted {
    tables: BTreeMap<TableId, DatasetTable>,
    names: BTreeSet<String>,
}

impl Wanted {
    /// Visits an operator before its inputs, so that it can follow a name to its source.
    fn add(&mut self, plan: &LogicalPlan) -> PlanResult<()> {
        let visit = |node: &LogicalPlan| {
            match node {
                LogicalPlan::Join(join) => join.on.iter().for_each(|(a, b)| self.add_names([a, b])),
                LogicalPlan::Filter(filter) => self.add_names([&filter.predicate]),
                LogicalPlan::Aggregate(aggregate) => self.add_names(&aggregate.group_expr),
                LogicalPlan::Projection(projection) => {
                    for (expr, field) in projection.expr.iter().zip(projection.schema.fields()) {
                        self.add_names(self.names.contains(field.name()).then_some(expr));
                    }
                }
                LogicalPlan::TableScan(scan) => {
                    self.add_table(source_as_provider(&scan.source)?.as_ref())?
                }
                _ => {}
            }
            Ok(TreeNodeRecursion::Continue)
        };
        plan.apply_with_subqueries(visit).map(drop)
    }

    fn add_names<'a>(&mut self, exprs: impl IntoIterator<Item = &'a Expr>) {
        self.names.extend(exprs.into_iter().flat_map(Expr::column_refs).map(|it| it.name.clone()));
    }

    fn add_table(&mut self, table: &dyn TableProvider) -> PlanResult<()> {
        if let Some(table) = table.downcast_ref::<DatasetTable>() {
            self.tables.insert(id_of(table), table.clone());
        } else if let Some(view) = table.downcast_ref::<ViewTable>() {
            let sources = Vec::from_iter(self.names.iter().filter_map(|it| view.source_of(it)));
            self.names.extend(sources.into_iter().map(str::to_owned));
            self.add_table(view.base().as_ref())?;
        } else if let Some(view) = table.downcast_ref::<QueryViewTable>() {
            self.add(&view.plan)?;
        }
        Ok(())
    }
}
