//! From a lowered plan to the steps of a kept one, through the ordinary optimizer.

mod expressions;
mod scans;

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::common::{DFSchema, JoinType, NullEquality};
use datafusion::error::DataFusionError;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::{self as logical, Expr, FetchType, LogicalPlan, SkipType};

use alluvium_relations::lower::inlining::inline;
use alluvium_relations::lower::{Lowered, result::restored_schema};
use alluvium_relations::search::first_rows::limit_scans;
use alluvium_scan::scope::QueryScope;
use alluvium_types::LogIndex;

use super::aggregate::{Aggregation, Call};
use super::join::Join;
use super::plan::{Computed, KeptPlan, Keys, Pipeline, Source, Step, UNIT};
use crate::plan::session::SharedSession;

/// The most operators that are compiled for one plan. Each order of a join counts.
const OPERATORS_MAX: usize = 128;

/// Why a statement has no kept plan.
#[derive(Debug)]
pub(super) enum Unkept {
    /// It may read many rows, or has an operator or a function that needs a whole plan.
    Never,
    /// It fails, perhaps only with these values.
    Failed,
}

impl<E: Into<DataFusionError>> From<E> for Unkept {
    fn from(_error: E) -> Self {
        Self::Failed
    }
}

type Compiled<T> = Result<T, Unkept>;

/// Expressions over an operator's rows, each of which equals a key on the outer side of a join.
type Joined = Vec<(Expr, Keys)>;

pub(super) struct Compiler<'a> {
    session: &'a SharedSession,
    scope: &'a QueryScope,
    /// The number of the statement's own slots.
    given: usize,
    computed: Vec<Computed>,
    /// The expression of each computed slot that has one, and its placeholder.
    known: Vec<(Expr, Expr)>,
    operators: usize,
    joins: usize,
    is_heavy: bool,
    literal_bytes: usize,
    held_bytes: usize,
}

impl Pipeline {
    fn of(source: Source) -> Self {
        Self { source, steps: Vec::new() }
    }

    fn then(mut self, step: Step) -> Self {
        self.steps.push(step);
        self
    }
}

fn arrow(schema: &DFSchema) -> SchemaRef {
    Arc::clone(schema.inner())
}

impl<'a> Compiler<'a> {
    pub(super) fn new(session: &'a SharedSession, scope: &'a QueryScope, given: usize) -> Self {
        let (computed, known, operators, joins, is_heavy, literal_bytes) = Default::default();
        Self {
            session,
            scope,
            given,
            computed,
            known,
            operators,
            joins,
            is_heavy,
            literal_bytes,
            held_bytes: 0,
        }
    }

    pub(super) fn plan(
        mut self,
        lowered: Lowered,
        state: &SessionState,
        defined_at: LogIndex,
    ) -> Compiled<KeptPlan> {
        let columns = lowered.described(lowered.plan.schema().inner(), self.scope.mode.dialect);
        let (rows, schema) = self.query(lowered.plan, Vec::new(), state)?;
        let Self { computed, joins, is_heavy, literal_bytes, scope, .. } = self;
        let (schema, read) = (restored_schema(&schema, &columns), scope.stats.read_names());
        Ok(KeptPlan { defined_at, computed, rows, joins, schema, read, is_heavy, literal_bytes })
    }

    fn query(
        &mut self,
        plan: LogicalPlan,
        joined: Joined,
        state: &SessionState,
    ) -> Compiled<(Pipeline, SchemaRef)> {
        let plan = inline(alluvium_relations::view::query::inline(plan)?, |_| true)?;
        let plan = state.analyzer().execute_and_check(plan, state.config_options(), |_, _| {})?;
        self.analyzed(plan, joined, state)
    }

    fn analyzed(
        &mut self,
        plan: LogicalPlan,
        joined: Joined,
        state: &SessionState,
    ) -> Compiled<(Pipeline, SchemaRef)> {
        let plan = self.with_variables(plan, state)?;
        let plan = limit_scans(state.optimizer().optimize(plan, state, |_, _| {})?)?;
        Ok((self.operator(&plan, joined, state)?, arrow(plan.schema())))
    }

    fn operator(
        &mut self,
        node: &LogicalPlan,
        joined: Joined,
        state: &SessionState,
    ) -> Compiled<Pipeline> {
        self.operators += 1;
        if OPERATORS_MAX < self.operators {
            return Err(Unkept::Never);
        }
        let schema = arrow(node.schema());
        let (input, joined) = match node {
            LogicalPlan::TableScan(scan) => return self.scan(scan, joined, state),
            LogicalPlan::Join(join) => return self.join(join, joined, state),
            LogicalPlan::Values(values) => return self.values(values, state),
            LogicalPlan::EmptyRelation(empty) => {
                let rows = if empty.produce_one_row {
                    UNIT.clone()
                } else {
                    RecordBatch::new_empty(schema)
                };
                let is_plain = !empty.produce_one_row || empty.schema.fields().is_empty();
                return is_plain.then(|| Pipeline::of(Source::Rows(rows))).ok_or(Unkept::Never);
            }
            LogicalPlan::Union(union) => {
                let inputs = union.inputs.iter().map(|it| self.operator(it, Vec::new(), state));
                return Ok(Pipeline::of(Source::Union(inputs.collect::<Compiled<_>>()?, schema)));
            }
            LogicalPlan::SubqueryAlias(alias) => {
                let columns =
                    Vec::from_iter(alias.input.schema().columns().into_iter().map(Expr::from));
                return self.operator(
                    &alias.input,
                    scans::below(joined, node.schema(), &columns),
                    state,
                );
            }
            LogicalPlan::Filter(it) => (&it.input, joined),
            LogicalPlan::Projection(it) => (&it.input, scans::below(joined, &it.schema, &it.expr)),
            LogicalPlan::Aggregate(it) => {
                (&it.input, scans::below(joined, &it.schema, &it.group_expr))
            }
            LogicalPlan::Sort(it) => (&it.input, Vec::new()),
            LogicalPlan::Limit(it) => (&it.input, Vec::new()),
            _ => return Err(Unkept::Never),
        };
        let rows = self.operator(input, joined, state)?;
        self.step(rows, node, input.schema(), state)
    }

    fn step(
        &mut self,
        rows: Pipeline,
        node: &LogicalPlan,
        input: &DFSchema,
        state: &SessionState,
    ) -> Compiled<Pipeline> {
        let schema = arrow(node.schema());
        Ok(match node {
            LogicalPlan::Filter(it) => {
                rows.then(Step::Filter(self.value(&it.predicate, input, state)?))
            }
            LogicalPlan::Projection(it) => {
                rows.then(Step::Project(self.list(&it.expr, input, state)?, schema))
            }
            LogicalPlan::Sort(sort) => {
                let keys = sort.expr.iter().map(|key| {
                    let options =
                        SortOptions { descending: !key.asc, nulls_first: key.nulls_first };
                    Ok((self.value(&key.expr, input, state)?, options))
                });
                let sorted = rows.then(Step::Sort(keys.collect::<Compiled<_>>()?));
                sorted.then(Step::Limit { skip: 0, fetch: sort.fetch })
            }
            LogicalPlan::Limit(limit) => match (limit.get_skip_type()?, limit.get_fetch_type()?) {
                (SkipType::Literal(skip), FetchType::Literal(fetch)) => {
                    rows.then(Step::Limit { skip, fetch })
                }
                _ => return Err(Unkept::Never),
            },
            LogicalPlan::Aggregate(it) => {
                let keys = self.list(&it.group_expr, input, state)?;
                let calls = it.aggr_expr.iter().map(|call| {
                    Call::of(self.hoisted(call, state)?, input, state)?.ok_or(Unkept::Never)
                });
                let calls = calls.collect::<Compiled<_>>()?;
                rows.then(Step::Aggregate(Aggregation { keys, calls, schema }))
            }
            _ => return Err(Unkept::Never),
        })
    }

    fn values(&mut self, values: &logical::Values, state: &SessionState) -> Compiled<Pipeline> {
        let schema = arrow(&values.schema);
        let rows = values.values.iter().map(|row| {
            let row =
                Step::Project(self.list(row, &DFSchema::empty(), state)?, Arc::clone(&schema));
            Ok(Pipeline::of(Source::Rows(UNIT.clone())).then(row))
        });
        match <[_; 1]>::try_from(rows.collect::<Compiled<Vec<_>>>()?) {
            Ok([only]) => Ok(only),
            Err(rows) => Ok(Pipeline::of(Source::Union(rows, schema))),
        }
    }

    fn join(
        &mut self,
        join: &logical::Join,
        joined: Joined,
        state: &SessionState,
    ) -> Compiled<Pipeline> {
        let (kind, inputs) = (join.join_type, [&join.left, &join.right]);
        let outer_sides: &[usize] = match kind {
            _ if join.null_aware => &[],
            JoinType::Inner => &[0, 1],
            JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti => &[0],
            _ => &[],
        };
        let (number, matches_nulls) =
            (self.joins, join.null_equality == NullEquality::NullEqualsNull);
        self.joins += 1;
        let keys: [Vec<Expr>; 2] = <(_, _)>::into(join.on.iter().cloned().unzip());
        let mut sides = |outer: usize| {
            let side = |nth: usize| {
                // A row of a padded side must not be left out.
                let mut own = joined.clone();
                own.retain(|it| {
                    (nth == 0 || kind == JoinType::Inner)
                        && it.0.column_refs().iter().all(|it| inputs[nth].schema().has_column(it))
                });
                if nth != outer && !matches_nulls {
                    own.extend(keys[nth].iter().cloned().zip((0..).map(|key| (number, key))));
                }
                let rows = self.operator(inputs[nth], own, state)?;
                Ok::<_, Unkept>((rows, self.list(&keys[nth], inputs[nth].schema(), state)?))
            };
            let [left, right] = [0, 1].map(side);
            Some((outer, [left.ok()?, right.ok()?]))
        };
        let (outer, sides) = outer_sides.iter().find_map(|it| sides(*it)).ok_or(Unkept::Never)?;
        let both = join.left.schema().join(join.right.schema())?;
        let filter = join.filter.as_ref().map(|it| self.value(it, &both, state)).transpose()?;
        let fields = both.fields().iter().map(|it| Field::clone(it).with_nullable(true));
        let paired = Arc::new(Schema::new(Vec::from_iter(fields)));
        let join = Join { number, kind, sides, outer, matches_nulls, filter, paired };
        Ok(Pipeline::of(Source::Join(Box::new(join))))
    }
}
