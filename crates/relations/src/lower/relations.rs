//! Bound operators as DataFusion's.
//!
//! A column of a table keeps its name, under the unique name of its scan. Any other has its id in
//! its name.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::arrow::datatypes::Schema;
use datafusion::common::{
    Column, DFSchema, JoinConstraint, JoinType, NullEquality, TableReference, UnnestOptions,
    internal_err, plan_err,
};
use datafusion::datasource::cte_worktable::CteWorkTable;
use datafusion::datasource::provider_as_source;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{
    Aggregate, Expr, Filter, GroupingSet, Join, LogicalPlan, LogicalPlanBuilder as Builder,
    Projection, Sort, Union, Window,
};
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;

use alluvium_semantics::corrections::without_ids;
use alluvium_sql::{CatalogType, ColumnId, Columns, Computed, JoinKind, Kind, Op, Rel, Sharing};

use super::catalog::SessionCatalog;
use super::expressions::{Exprs, Purpose, sort_key};
use super::result::{MARK, with_catalog_type};
use super::shared::Shared;
use super::usage::Usage;
use super::{ForStoring, Provider, is_catalog_scan};

/// The letters of a column's name that its name in a plan keeps.
const NAME_LETTERS_MAX: usize = 24;

/// Numbers the queries: those of views become parts of one plan.
static QUERIES: AtomicUsize = AtomicUsize::new(0);

pub(super) struct Relations<'a> {
    catalog: &'a SessionCatalog<'a>,
    columns: &'a Columns,
    pub(super) are_parameters_typed: bool,
    usage: Usage,
    query: usize,
    /// The columns of the scans and `VALUES` lists that have been lowered.
    scanned: RefCell<BTreeMap<ColumnId, Column>>,
    /// The scan of each recursive query whose step is being lowered.
    work_tables: RefCell<BTreeMap<usize, LogicalPlan>>,
}

fn project(input: LogicalPlan, exprs: impl IntoIterator<Item = Expr>) -> PlanResult<LogicalPlan> {
    Projection::try_new(exprs.into_iter().collect(), input.into()).map(LogicalPlan::Projection)
}

fn extend(input: LogicalPlan, added: Vec<Expr>) -> PlanResult<LogicalPlan> {
    if added.is_empty() {
        return Ok(input);
    }
    let kept = input.schema().columns().into_iter().map(Expr::Column);
    project(input, kept.chain(added))
}

/// The binder leaves text beside a number, and nested values, as they are.
fn union(mut inputs: Vec<LogicalPlan>) -> PlanResult<LogicalPlan> {
    let types = |it: &LogicalPlan| {
        Vec::from_iter(it.schema().fields().iter().map(|it| it.data_type().clone()))
    };
    let is_mixed = inputs.windows(2).any(|pair| types(&pair[0]) != types(&pair[1]));
    if is_mixed {
        inputs = inputs.into_iter().map(without_ids).collect::<PlanResult<_>>()?;
    }
    let union = Union::try_new_with_loose_types(inputs.into_iter().map(Arc::new).collect())?;
    if is_mixed { TypeCoercionRewriter::coerce_union(union) } else { Ok(LogicalPlan::Union(union)) }
}

impl<'a> Relations<'a> {
    pub(super) fn new(
        root: &Rel,
        (columns, are_parameters_typed): (&'a Columns, bool),
        catalog: &'a SessionCatalog<'a>,
    ) -> Self {
        Self {
            catalog,
            columns,
            are_parameters_typed,
            usage: Usage::of(root),
            query: QUERIES.fetch_add(1, Ordering::Relaxed),
            scanned: RefCell::default(),
            work_tables: RefCell::default(),
        }
    }

    pub(super) fn column(&self, id: ColumnId) -> Column {
        self.scanned.borrow().get(&id).cloned().unwrap_or_else(|| {
            // Some of DataFusion's rules parse a name, and fold it.
            let letters = self.columns[id]
                .name
                .chars()
                .take_while(|it| it.is_ascii_alphanumeric() || *it == '_');
            let name = String::from_iter(letters.take(NAME_LETTERS_MAX)).to_lowercase();
            Column::new_unqualified(format!("_{name}#{}", id.0))
        })
    }

    fn over<'e>(&'e self, schema: &'e DFSchema) -> Exprs<'e> {
        Exprs {
            state: self.catalog.state,
            mode: &self.catalog.mode,
            schema,
            columns: self.columns,
            purpose: Purpose::Plan(self),
        }
    }

    fn named(&self, value: Expr, id: ColumnId) -> Expr {
        let column = self.column(id);
        if value.try_as_col() == Some(&column) {
            value
        } else {
            value.alias_qualified(column.relation, column.name)
        }
    }

    fn computed<'l>(
        &self,
        list: impl IntoIterator<Item = &'l Computed>,
        input: &LogicalPlan,
    ) -> PlanResult<Vec<Expr>> {
        let exprs = self.over(input.schema());
        list.into_iter().map(|(id, value)| Ok(self.named(exprs.lower(value)?, *id))).collect()
    }

    /// Checks in a debug build that the numbers and times of a result have the binder's types.
    fn check_types(&self, root: &Rel, plan: &LogicalPlan) -> PlanResult<()> {
        if !cfg!(debug_assertions) || self.columns.has_parameters() {
            return Ok(());
        }
        for (id, field) in root.columns().into_iter().zip(plan.schema().fields()) {
            let (bound, planned) = (self.columns[id].sql_type.data_type(), field.data_type());
            if bound != *planned
                && [&bound, planned].iter().any(|it| it.is_numeric() || it.is_temporal())
            {
                return internal_err!(
                    "{} is bound as {bound} and planned as {planned}",
                    field.name()
                );
            }
        }
        Ok(())
    }

    /// Gives the columns of a plan new names, by position.
    fn renamed(&self, plan: LogicalPlan, ids: &[ColumnId]) -> PlanResult<LogicalPlan> {
        let columns = plan.schema().columns().into_iter().zip(ids);
        project(plan, columns.map(|(column, id)| self.named(column.into(), *id)))
    }

    /// Lowers the projection at the root, with the names of the result.
    pub(super) fn result(&self, root: &Rel, is_view: bool) -> PlanResult<LogicalPlan> {
        let (input, mut taken, mut list) =
            (self.lower(&root.inputs[0])?, BTreeSet::new(), Vec::new());
        for (id, value) in root.columns().into_iter().zip(root.op.exprs()) {
            let (name, value) = (&self.columns[id].name, self.over(input.schema()).lower(value)?);
            let item = match (taken.insert(name), value.try_as_col()) {
                (false, _) => value.alias(format!("{name}{MARK}{}", list.len())),
                (true, Some(column)) if column.name == *name => value,
                (true, _) => value.alias(name),
            };
            // The metadata of a view would survive a cast in the query that reads it.
            let is_marked = |it: &CatalogType| !is_view || it.declared_name().is_none();
            list.push(with_catalog_type(item, self.columns[id].catalog_type.filter(is_marked)));
        }
        let plan = project(input, list)?;
        self.check_types(root, &plan).map(|()| plan)
    }

    /// Returns a table as a scan with some columns reads it.
    fn provider(&self, table: &Provider, columns: &[ColumnId]) -> PlanResult<Provider> {
        let stored = (0..columns.len()).filter(|it| self.columns[columns[*it]].is_stored);
        let stored = Vec::from_iter(stored);
        match self.catalog.state.config().get_extension::<ForStoring>() {
            Some(adapt) if !stored.is_empty() => adapt.0(table, stored),
            Some(_) | None => Ok(Arc::clone(table)),
        }
    }

    pub(super) fn lower(&self, rel: &Rel) -> PlanResult<LogicalPlan> {
        let input = |nth: usize| self.lower(&rel.inputs[nth]);
        let copied = |nth: usize| without_ids(input(nth)?);
        let (leaf, ids) = match &rel.op {
            Op::Unit => return Builder::empty(true).build(),
            Op::Scan { table, columns, .. } => {
                let scan = &self.catalog.scans[*table];
                // Tools join many wide catalog tables, and each column slows planning.
                let is_pruned = is_catalog_scan(&scan.name);
                let (positions, kept): (Vec<usize>, Vec<ColumnId>) = columns
                    .iter()
                    .copied()
                    .enumerate()
                    .filter(|(nth, id)| !is_pruned || *nth == 0 || self.usage.read.contains(id))
                    .unzip();
                let source = provider_as_source(self.provider(&scan.provider, columns)?);
                (Builder::scan(scan.name.clone(), source, is_pruned.then_some(positions))?, kept)
            }
            Op::Values { columns, rows } => {
                let name = TableReference::bare(format!("*values*{}", columns[0].0));
                (self.values(rows)?.alias(name)?, columns.clone())
            }
            Op::WorkTable { id, columns } => {
                return self.renamed(self.work_tables.borrow()[id].clone(), columns);
            }
            Op::Recursive { id, is_all } => return self.recursive(rel, *id, *is_all),
            Op::Join(kind, on) => {
                // The right side may have a copy of the left one that scans other tables.
                let (left, ids) = (copied(0)?, rel.inputs[0].columns());
                let names = Vec::from_iter(ids.into_iter().map(|id| (id, self.column(id))));
                let right = copied(1)?;
                self.scanned.borrow_mut().extend(names);
                return self.join(*kind, [left, right], on);
            }
            Op::Intersect { is_all, keys } => {
                return self.by_keys(Builder::intersect(copied(0)?, copied(1)?, *is_all)?, keys);
            }
            Op::Except { is_all, keys } => {
                return self.by_keys(Builder::except(copied(0)?, copied(1)?, *is_all)?, keys);
            }
            Op::UnionAll => {
                // Its columns lose the qualifiers of a scan.
                let all = union((0..rel.inputs.len()).map(input).collect::<PlanResult<_>>()?)?;
                (Builder::from(all), rel.columns())
            }
            op @ (Op::Aggregate(_) | Op::Window(_)) => return self.unary(op, copied(0)?),
            op => return self.unary(op, input(0)?),
        };
        self.scanned.borrow_mut().extend(ids.into_iter().zip(leaf.schema().columns()));
        leaf.build()
    }

    /// Has the join of `INTERSECT` or `EXCEPT` match rows by the binder's keys.
    fn by_keys(
        &self,
        mut plan: LogicalPlan,
        keys: &[alluvium_sql::Expr],
    ) -> PlanResult<LogicalPlan> {
        let LogicalPlan::Join(join) = &mut plan else { return Ok(plan) };
        for ((left, right), pair) in join.on.iter_mut().zip(keys.as_chunks::<2>().0) {
            for ((side, input), key) in
                [(left, &join.left), (right, &join.right)].into_iter().zip(pair)
            {
                // The builder may have renamed the column.
                let column = std::mem::take(side);
                *side = self.over(input.schema()).lower_around(key, &column)?;
            }
        }
        Ok(plan)
    }

    fn values(&self, rows: &[Vec<alluvium_sql::Expr>]) -> PlanResult<Builder> {
        let no_columns = DFSchema::empty();
        let exprs = self.over(&no_columns);
        Builder::values(rows.iter().map(|row| exprs.lower_all(row)).collect::<PlanResult<_>>()?)
    }

    fn unary(&self, op: &Op, input: LogicalPlan) -> PlanResult<LogicalPlan> {
        let exprs = self.over(input.schema());
        match op {
            Op::Filter(conditions) => match exprs.conjunction(conditions)? {
                Some(all) => Filter::try_new(all, input.into()).map(LogicalPlan::Filter),
                None => Ok(input),
            },
            Op::Project(list) | Op::Extend(list) => {
                let list = self.computed(list.iter().filter(|it| self.usage.keeps(it)), &input)?;
                if matches!(op, Op::Project(_)) {
                    project(input, list)
                } else {
                    extend(input, list)
                }
            }
            Op::Window(calls) => self.windows(calls, input),
            Op::Unnest(arrays) => self.unnest(arrays, input),
            Op::Aggregate(aggregate) => self.aggregate(aggregate, input),
            Op::Distinct => Builder::from(input).distinct()?.build(),
            Op::Sort(keys) => {
                let keys = keys.iter().map(|(key, order)| Ok(sort_key(exprs.lower(key)?, *order)));
                Ok(LogicalPlan::Sort(Sort {
                    expr: keys.collect::<PlanResult<_>>()?,
                    input: input.into(),
                    fetch: None,
                }))
            }
            Op::Limit { offset, count } => {
                let [offset, count] =
                    [offset, count].map(|it| it.as_ref().map(|it| exprs.lower(it)).transpose());
                Builder::from(input).limit_by_expr(offset?, count?)?.build()
            }
            // The step of a recursive query runs many times.
            Op::Shared(id, Sharing::Required | Sharing::Optional)
                if self.usage.copies[id] == 1 && self.work_tables.borrow().is_empty() =>
            {
                Ok(input)
            }
            Op::Shared(id, sharing) => Ok(Shared::over((self.query, *id), *sharing, input)),
            _ => unreachable!("the other operators do not have one input"),
        }
    }

    /// The optimizer finds the keys among the conditions.
    fn join(
        &self,
        kind: JoinKind,
        [left, right]: [LogicalPlan; 2],
        on: &[alluvium_sql::Expr],
    ) -> PlanResult<LogicalPlan> {
        let filter = self.over(&left.schema().join(right.schema())?).conjunction(on)?;
        let kind = match kind {
            JoinKind::Inner => JoinType::Inner,
            JoinKind::Left => JoinType::Left,
            JoinKind::Full => JoinType::Full,
            JoinKind::Semi => JoinType::LeftSemi,
            JoinKind::Anti => JoinType::LeftAnti,
        };
        let (constraint, nulls) = (JoinConstraint::On, NullEquality::NullEqualsNothing);
        Join::try_new(left.into(), right.into(), Vec::new(), filter, kind, constraint, nulls, false)
            .map(LogicalPlan::Join)
    }

    fn aggregate(
        &self,
        bound: &alluvium_sql::Aggregate,
        input: LogicalPlan,
    ) -> PlanResult<LogicalPlan> {
        let column = |id: &ColumnId| Expr::Column(self.column(*id));
        let keys = match &bound.sets[..] {
            [] => self.computed(&bound.keys, &input)?,
            sets => {
                let sets = sets.iter().map(|set| set.iter().map(column).collect());
                vec![Expr::GroupingSet(GroupingSet::GroupingSets(sets.collect()))]
            }
        };
        // Some optimizer rules overlook a call under an alias, so a projection names the results.
        let mut results = Vec::from_iter(bound.keys.iter().map(|(id, _)| column(id)));
        let (mut calls, mut taken) = (Vec::new(), BTreeSet::new());
        for (id, call) in &bound.calls {
            let mut call = self.over(input.schema()).lower(call)?;
            if !taken.insert(call.schema_name().to_string()) {
                call = self.named(call, *id);
            }
            results.push(
                self.named(Column::new_unqualified(call.schema_name().to_string()).into(), *id),
            );
            calls.push(call);
        }
        project(LogicalPlan::Aggregate(Aggregate::try_new(input.into(), keys, calls)?), results)
    }

    /// One operator computes the calls with equal keys. Longer keys come first, because their order
    /// may also serve shorter ones.
    fn windows(&self, calls: &[Computed], input: LogicalPlan) -> PlanResult<LogicalPlan> {
        let mut groups: Vec<(_, Vec<Expr>)> = Vec::new();
        for (id, call) in calls {
            let call = self.over(input.schema()).lower(call)?;
            let Expr::WindowFunction(window) = &call else {
                unreachable!("it is a window function")
            };
            let keys = (window.params.partition_by.clone(), window.params.order_by.clone());
            match groups.iter_mut().find(|group| group.0 == keys) {
                Some(group) => group.1.push(self.named(call, *id)),
                None => groups.push((keys, vec![self.named(call, *id)])),
            }
        }
        groups.sort_by_key(|((partition, order), _)| {
            std::cmp::Reverse(partition.len() + order.len())
        });
        groups.into_iter().try_fold(input, |rows, (_, calls)| {
            Window::try_new(calls, rows.into()).map(LogicalPlan::Window)
        })
    }

    fn unnest(&self, arrays: &[Computed], input: LogicalPlan) -> PlanResult<LogicalPlan> {
        let is_needed =
            |it: &&Computed| !matches!(it.1.kind, Kind::Internal(_)) || self.usage.keeps(it);
        let arrays = Vec::from_iter(arrays.iter().filter(is_needed));
        let added = self.computed(arrays.iter().copied(), &input)?;
        let rows = extend(input, added)?;
        let mut types =
            rows.schema().fields().iter().rev().take(arrays.len()).map(|it| it.data_type());
        if let Some(other) = types.find(|it| !it.is_list()) {
            return plan_err!(
                "unnest takes an array, not {}",
                alluvium_rows::schema::type_name(other)
            );
        }
        let columns = arrays.iter().map(|(id, _)| self.column(*id)).collect();
        let options = UnnestOptions::new().with_preserve_nulls(false);
        Builder::from(rows).unnest_columns_with_options(columns, options)?.build()
    }

    fn recursive(&self, rel: &Rel, id: usize, is_all: bool) -> PlanResult<LogicalPlan> {
        // The alias keeps the optimizer from dropping columns that only the step reads.
        let first = Builder::from(without_ids(self.lower(&rel.inputs[0])?)?).alias("first_step")?;
        let name = format!("recursion_{}_{id}", self.query);
        let fields =
            first.schema().fields().iter().map(|it| it.as_ref().clone().with_nullable(true));
        let table =
            Arc::new(CteWorkTable::new(&name, Arc::new(Schema::new(Vec::from_iter(fields)))));
        let scan = Builder::scan(name.as_str(), provider_as_source(table), None)?.build()?;
        self.work_tables.borrow_mut().insert(id, scan);
        let step = alluvium_semantics::corrections::with_nullable_conditions(without_ids(
            self.lower(&rel.inputs[1])?,
        )?)?;
        self.work_tables.borrow_mut().remove(&id);
        self.renamed(first.to_recursive_query(name, step, !is_all)?.build()?, &rel.columns())
    }
}
