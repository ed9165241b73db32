//! From a lowered plan to the steps of a kept one, through the ordinary optimizer.

mod expressions;
mod inner_sides;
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
use alluvium_relations::search::first_rows::{limit_joined_scans, limit_scans};
use alluvium_scan::scope::QueryScope;
use alluvium_types::LogIndex;

use super::aggregate::{Aggregation, Call};
use super::join::Join;
use super::plan::{Computed, KeptPlan, Keys, Pipeline, Source, Step, UNIT};
use super::unnest::Unnest;
use super::value::Value;
use crate::plan::session::SharedSession;

pub(crate) use inner_sides::restrict_inner_sides;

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
    /// Whether the operators of an enclosing query are being compiled.
    is_compiling: bool,
    /// Whether a scan may rely on a probe that is likely to find too many rows.
    may_speculate: bool,
    is_heavy: bool,
    literal_bytes: usize,
    held_bytes: usize,
    held_bytes_max: usize,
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

/// Returns the sides of a join that can run first, and limit the other to their keys.
fn outer_sides(join: &logical::Join) -> &'static [usize] {
    match join.join_type {
        _ if join.null_aware => &[],
        JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi => &[0, 1],
        JoinType::Left | JoinType::LeftAnti => &[0],
        JoinType::Right | JoinType::RightAnti => &[1],
        _ => &[],
    }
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
            is_compiling: false,
            may_speculate: false,
            is_heavy,
            literal_bytes,
            held_bytes: 0,
            held_bytes_max: expressions::HELD_BYTES_MAX,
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
        Ok(self.finish(rows, restored_schema(&schema, &columns), defined_at))
    }

    /// Compiles a part of an optimized plan, for one run.
    fn optimized(mut self, plan: LogicalPlan, state: &SessionState) -> Compiled<KeptPlan> {
        self.held_bytes_max = usize::MAX;
        let (plan, at) = (self.with_variables(plan, state)?, self.scope.at);
        let schema = arrow(plan.schema());
        let rows = self.limited(plan, Vec::new(), state)?;
        Ok(self.finish(rows, schema, at))
    }

    fn finish(self, rows: Pipeline, schema: SchemaRef, defined_at: LogIndex) -> KeptPlan {
        let Self { computed, joins, is_heavy, literal_bytes, scope, .. } = self;
        let read = scope.stats.read_names();
        KeptPlan { defined_at, computed, rows, joins, schema, read, is_heavy, literal_bytes }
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
        let plan = state.optimizer().optimize(plan, state, |_, _| {})?;
        let (schema, operators) = (arrow(plan.schema()), self.operators);
        // A view on the inner side of a join must not make that side look like a good outer one.
        let is_nested = std::mem::replace(&mut self.is_compiling, true);
        let mut rows = self.limited(plan.clone(), joined.clone(), state);
        if matches!(rows, Err(Unkept::Never)) && !is_nested {
            (self.may_speculate, self.operators) = (true, operators);
            rows = self.limited(plan, joined, state);
            self.may_speculate = false;
        }
        self.is_compiling = is_nested;
        Ok((rows?, schema))
    }

    fn limited(
        &mut self,
        plan: LogicalPlan,
        joined: Joined,
        state: &SessionState,
    ) -> Compiled<Pipeline> {
        let plan = if self.may_speculate { limit_joined_scans(plan) } else { limit_scans(plan) };
        self.operator(&plan?, joined, state)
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
        let input = match node {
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
            LogicalPlan::SubqueryAlias(it) => &it.input,
            LogicalPlan::Filter(it) => &it.input,
            LogicalPlan::Projection(it) => &it.input,
            LogicalPlan::Aggregate(it) => &it.input,
            LogicalPlan::Sort(it) => &it.input,
            LogicalPlan::Limit(it) => &it.input,
            LogicalPlan::Unnest(it) => &it.input,
            _ => return Err(Unkept::Never),
        };
        let rows = self.operator(input, scans::joined_in(node, 0, joined), state)?;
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
            LogicalPlan::SubqueryAlias(_) => rows,
            LogicalPlan::Unnest(it) => {
                rows.then(Step::Unnest(Unnest::of(it).ok_or(Unkept::Never)?))
            }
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
        if let JoinType::Right | JoinType::RightSemi | JoinType::RightAnti = kind {
            let logical::Join { left, right, on, .. } = join.clone();
            let (on, join_type) = (on.into_iter().map(|it| (it.1, it.0)).collect(), kind.swap());
            let mirrored =
                logical::Join { left: right, right: left, on, join_type, ..join.clone() };
            let rows = self.join(&mirrored, joined, state)?;
            if kind != JoinType::Right {
                return Ok(rows);
            }
            let (first, all) = (join.right.schema().fields().len(), join.schema.fields().len());
            let columns = (first..all).chain(0..first).map(Value::Column).collect();
            return Ok(rows.then(Step::Project(columns, arrow(&join.schema))));
        }
        let (number, matches_nulls) =
            (self.joins, join.null_equality == NullEquality::NullEqualsNull);
        self.joins += 1;
        let keys: [Vec<Expr>; 2] = <(_, _)>::into(join.on.iter().cloned().unzip());
        let mut sides = |outer: usize| {
            let side = |nth: usize| {
                let mut own = scans::joined_in_side(join, nth, joined.clone());
                if nth != outer && !matches_nulls {
                    own.extend(keys[nth].iter().cloned().zip((0..).map(|key| (number, key))));
                }
                let rows = self.operator(inputs[nth], own, state)?;
                Ok::<_, Unkept>((rows, self.list(&keys[nth], inputs[nth].schema(), state)?))
            };
            let [left, right] = [0, 1].map(side);
            Some((outer, [left.ok()?, right.ok()?]))
        };
        let (outer, sides) =
            outer_sides(join).iter().find_map(|it| sides(*it)).ok_or(Unkept::Never)?;
        let both = join.left.schema().join(join.right.schema())?;
        let filter = join.filter.as_ref().map(|it| self.value(it, &both, state)).transpose()?;
        let fields = both.fields().iter().map(|it| Field::clone(it).with_nullable(true));
        let paired = Arc::new(Schema::new(Vec::from_iter(fields)));
        let join = Join { number, kind, sides, outer, matches_nulls, filter, paired };
        Ok(Pipeline::of(Source::Join(Box::new(join))))
    }
}
