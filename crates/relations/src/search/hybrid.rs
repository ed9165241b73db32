//! Hybrid search: reciprocal rank fusion of a full-text search and a vector search.
//!
//! Rows have no identity, so the rankings are joined by content. Rows with equal content have equal
//! ranks, and are paired one to one.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, Float64Array, RecordBatch};
use datafusion::arrow::compute::{concat_batches, interleave};
use datafusion::arrow::datatypes::{Float64Type, SchemaRef};
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::catalog::Session;
use datafusion::common::{DFSchema, ScalarValue, plan_datafusion_err};
use datafusion::error::Result as PlanResult;
use datafusion::execution::TaskContext;
use datafusion::functions::math::expr_fn::nanvl;
use datafusion::logical_expr::{Expr, ident, lit};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::collect;
use datafusion::physical_plan::projection::ProjectionExec;
use futures::{StreamExt as _, stream};

use alluvium_scan::table::index::Nearest;
use alluvium_scan::table::search_exec::{Batches, Plan, Search, SearchExec};
use alluvium_semantics::vector::{QueryVector, Vectors, distance_call};
use alluvium_types::Metric;

use super::functions::{SCORE, best};
use super::text::TextSide;
use super::{filtered, indexes_on, top_k};

/// The constant of reciprocal rank fusion, as in the paper that introduced it.
const RANK_OFFSET: f64 = 60.0;

/// The vector to find the neighbors of.
pub(super) struct VectorSide {
    pub(super) column: usize,
    /// One vector of the column's type.
    pub(super) vector: ArrayRef,
    /// The rows to take from each ranking.
    pub(super) candidates: usize,
}

/// Plans the fused rows: the columns `read`, which include the text and the vector, and the score.
pub(super) async fn plan(
    text: &TextSide<'_>,
    side: &VectorSide,
    state: &dyn Session,
    read: &[usize],
    filters: &[Expr],
) -> PlanResult<Plan> {
    let (table, all, count) = (text.table, text.table.schema(), side.candidates);
    let name = all.field(side.column).name();
    let metric = indexes_on(table, name)?
        .iter()
        .find_map(|it| it.method().metric())
        .unwrap_or(Metric::Cosine);
    let vector = Vectors::new(&side.vector)?.get(0)?;
    let vector = vector
        .ok_or_else(|| plan_datafusion_err!("the vector of a hybrid search cannot be NULL"))?;
    let vector = QueryVector::Constant(vector.to_vec());
    let indexed = top_k::nearest(table, name, Nearest { metric, vector, count, with_ties: false })?;
    let rows = filtered(indexed.as_ref().unwrap_or(table), state, read, filters).await?;
    let distance =
        distance_call(metric, ident(name), lit(ScalarValue::try_from_array(&side.vector, 0)?));
    // Arrow sorts some NaNs first.
    let distance = nanvl(distance, lit(f64::INFINITY));
    let distance = state.create_physical_expr(distance, &DFSchema::try_from(rows.schema())?)?;
    let columns = read.iter().enumerate().map(|(place, column)| {
        let name = all.field(*column).name();
        (Arc::new(Column::new(name, place)) as Arc<dyn PhysicalExpr>, name.clone())
    });
    let columns: Vec<_> = columns.chain([(distance, SCORE.to_owned())]).collect();
    let near = best(Arc::new(ProjectionExec::try_new(columns, rows)?), false, count);
    let matching = best(text.plan(state, read, filters, Some(count)).await?, true, count);
    let schema = matching.schema();
    Ok(SearchExec::plan(
        Fusion { metric, count, schema: Arc::clone(&schema) },
        schema,
        vec![matching, near],
    ))
}

struct Fusion {
    metric: Metric,
    count: usize,
    schema: SchemaRef,
}

/// Returns the rows of a ranking with their ranks, from 1. Equal values share a rank.
fn ranks(values: &Float64Array, descending: bool) -> Vec<(usize, usize)> {
    let signed = |(row, value): (usize, Option<f64>)| {
        value
            .filter(|it| it.is_finite())
            .map(|value| (if descending { -value } else { value }, row))
    };
    let mut sorted: Vec<(f64, usize)> = values.iter().enumerate().filter_map(signed).collect();
    sorted.sort_by(|one, other| one.0.total_cmp(&other.0));
    let rank = |value: f64| sorted.partition_point(|(other, _)| *other < value) + 1;
    sorted.iter().map(|(value, row)| (*row, rank(*value))).collect()
}

impl Fusion {
    async fn fuse(
        self: Arc<Self>,
        inputs: Vec<Plan>,
        context: Arc<TaskContext>,
    ) -> PlanResult<RecordBatch> {
        let (mut rankings, width) = (Vec::new(), self.schema.fields().len() - 1);
        for input in inputs {
            rankings.push(concat_batches(
                &input.schema(),
                &collect(input, Arc::clone(&context)).await?,
            )?);
        }
        let fields = self.schema.fields().iter().take(width);
        let contents =
            RowConverter::new(fields.map(|it| SortField::new(it.data_type().clone())).collect())?;
        // By content and occurrence: where the row is, and its score.
        let mut fused = BTreeMap::new();
        for (side, ranking) in rankings.iter().enumerate() {
            let (rows, mut seen) =
                (contents.convert_columns(&ranking.columns()[..width])?, BTreeMap::new());
            for (row, rank) in ranks(ranking.column(width).as_primitive::<Float64Type>(), side == 0)
            {
                let occurrence =
                    *seen.entry(rows.row(row)).and_modify(|it| *it += 1).or_insert(0_usize);
                let (_, score) =
                    fused.entry((rows.row(row).owned(), occurrence)).or_insert(((side, row), 0.0));
                *score += 1.0 / (RANK_OFFSET + rank as f64);
            }
        }
        let mut fused: Vec<((usize, usize), f64)> = fused.into_values().collect();
        fused.sort_by(|one, other| other.1.total_cmp(&one.1));
        let (places, scores): (Vec<_>, Vec<_>) = fused.into_iter().unzip();
        let column = |column: usize| {
            interleave(
                &rankings.iter().map(|it| it.column(column).as_ref()).collect::<Vec<_>>(),
                &places,
            )
        };
        let mut columns = (0..width).map(column).collect::<Result<Vec<_>, _>>()?;
        columns.push(Arc::new(Float64Array::from(scores)));
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }
}

impl Search for Fusion {
    fn name(&self) -> &'static str {
        "HybridSearchExec"
    }

    fn run(self: Arc<Self>, inputs: Vec<Plan>, context: Arc<TaskContext>) -> Batches {
        stream::once(self.fuse(inputs, context)).boxed()
    }
}

impl fmt::Display for Fusion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "metric={}, candidates={}", self.metric.name(), self.count)
    }
}
