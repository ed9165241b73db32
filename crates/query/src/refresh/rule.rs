//! How a view follows the changes of its sources, as far as its bound plan tells.

use datafusion::arrow::ARROW_VERSION;
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::BinaryOperator;
use xxhash_rust::xxh3::xxh3_64;

use alluvium_relations::lower::columns_read;
use alluvium_sql::{
    Aggregate, ColumnId, ColumnSet, Columns, Computed, Evaluator, Expr, Internal, JoinKind, Kind,
    Literal, Op, Order, Rel, Sharing, Unary, pass_on,
};

use super::merge::Accumulator;
use super::run::Run;

/// Raise it when the hash or the state that a rule stores changes its meaning.
const RULES_VERSION: u32 = 1;

/// The aggregates whose result does not depend on the order of their rows, unless it is a float.
const EXACT_AGGREGATES: [&str; 11] = [
    "count", "sum", "avg", "wide_avg", "min", "max", "bool_and", "bool_or", "bit_and", "bit_or",
    "bit_xor",
];

pub(super) enum Rule {
    /// It evaluates its whole query, for this reason.
    Full(&'static str),
    /// The change of its result follows from those of its sources. A row's group is the rows that are
    /// identical to it.
    Rows,
    /// It replaces the rows of the groups whose input has changed.
    Groups(Box<Groups>),
}

/// A plan in which only operators on single rows are above one on groups.
pub(super) struct Groups {
    /// Those above, from the bottom up.
    above: Vec<Op>,
    /// An aggregate, a window or `DISTINCT`.
    pub(super) op: Op,
    pub(super) input: Rel,
    /// What the rows of a group have in common, in `input`.
    pub(super) keys: Vec<Expr>,
    /// The keys, and then the parts of the state, in the result of `op`.
    carried: Vec<Computed>,
    pub(super) merge: Option<Merge>,
}

/// How the stored state of a group and its changes give its new rows, without its other input.
pub(super) enum Merge {
    /// The state has the results of the aggregates. The last one counts the rows.
    Add(Vec<Accumulator>),
    /// It shows the first row in some order. The state has the sort keys of that row.
    First(Vec<Expr>, Vec<SortOptions>),
}

impl Rule {
    /// Chooses the rule for a plan without a volatile function, and rewrites the plan for it.
    pub(super) fn of(root: &mut Rel, columns: &mut Columns) -> Self {
        if let Some(reason) = obstacle(root) {
            return Self::Full(reason);
        }
        let (mut plan, read) = (root.clone(), columns_read(root));
        plan.each_mut(&mut simplify);
        let (mut above, mut rel) = (Vec::new(), &mut plan);
        while matches!(rel.op, Op::Project(_) | Op::Extend(_) | Op::Filter(_) | Op::Unnest(_)) {
            above.insert(0, rel.op.clone());
            rel = &mut rel.inputs[0];
        }
        let keys = partition_of(rel);
        let below = if keys.is_some() { &mut rel.inputs[0] } else { &mut *rel };
        if let Some(reason) = make_repeatable(below, columns, &read) {
            return Self::Full(reason);
        }
        let Some(keys) = keys else {
            *root = plan;
            return Self::Rows;
        };
        let groups = Groups::of(above, rel, keys, columns);
        match (&groups.op, groups.keys.is_empty() && groups.merge.is_none()) {
            (Op::Window(_), true) => Self::Full("its window functions have no common PARTITION BY"),
            (_, true) => Self::Full(
                "it aggregates all rows by more than count, min, max and sums of exact numbers",
            ),
            (_, false) => {
                *root = groups.result(groups.op.clone().over([groups.input.clone()]));
                Self::Groups(Box::new(groups))
            }
        }
    }

    /// Returns a hash of all that decides the internal columns of the view's rows.
    pub(super) fn layout(&self, run: &Run<'_>) -> u64 {
        let own = match self {
            Self::Full(_) => return 0,
            Self::Rows => String::new(),
            Self::Groups(it) => format!("{} {}", it.keys.len(), it.carried.len()),
        };
        xxh3_64(format!("{RULES_VERSION} {ARROW_VERSION} {own} {:?}", run.types).as_bytes())
    }
}

impl Groups {
    fn of(above: Vec<Op>, rel: &Rel, keys: Vec<Expr>, columns: &mut Columns) -> Self {
        let (mut op, input) = (rel.op.clone(), rel.inputs[0].clone());
        let (carried, merge): (Vec<Expr>, _) = match &mut op {
            Op::Aggregate(aggregate) => {
                let merge = accumulators(aggregate, columns);
                let calls = aggregate.calls.iter().filter(|_| merge.is_some());
                let ids = aggregate.keys.iter().chain(calls).map(|it| it.0.into());
                (ids.collect(), merge.map(Merge::Add))
            }
            Op::Window(calls) => {
                let first = first_row_order(calls, &above);
                let order = first.iter().flat_map(|it| it.0.clone());
                let carried = keys.iter().cloned().chain(order).collect();
                (carried, first.map(|(keys, orders)| Merge::First(keys, orders)))
            }
            _ => (keys.clone(), None),
        };
        let carried = carried.into_iter().map(|it| (columns.hidden("carried"), it)).collect();
        Self { above, op, input, keys, carried, merge }
    }

    /// Returns the view's rows for some results of [`Self::op`], each with its keys and its state.
    pub(super) fn result(&self, mut rows: Rel) -> Rel {
        rows.add(Op::Extend, self.carried.clone());
        self.above.iter().cloned().fold(rows, |rows, mut op| {
            if let Op::Project(list) = &mut op {
                pass_on(list, self.carried.iter().map(|it| it.0));
            }
            op.over([rows])
        })
    }

    /// Returns whether the view has a row of each group that has any input.
    pub(super) fn stores_all(&self) -> bool {
        let mut conditions = usize::from(matches!(self.merge, Some(Merge::First(..))));
        self.above.iter().all(|op| match op {
            Op::Filter(all) => {
                conditions.checked_sub(all.len()).map(|it| conditions = it).is_some()
            }
            other => !matches!(other, Op::Unnest(_)),
        })
    }
}

fn obstacle(root: &Rel) -> Option<&'static str> {
    let mut found = None;
    root.each(&mut |rel| {
        found = found.or(match &rel.op {
            op if op.exprs().into_iter().any(Expr::has_subquery) => {
                Some("it has a subquery in an expression")
            }
            Op::Limit { .. } => Some("it has LIMIT or OFFSET"),
            Op::Intersect { .. } | Op::Except { .. } => Some("it has INTERSECT or EXCEPT"),
            Op::Recursive { .. } => Some("it is recursive"),
            Op::Join(JoinKind::Full, _) => Some("it has a FULL JOIN"),
            Op::Shared(_, Sharing::Barrier) => Some("it has a WITH query that is MATERIALIZED"),
            Op::Aggregate(it) if !it.sets.is_empty() => Some("it has grouping sets"),
            _ => None,
        });
    });
    found
}

/// Removes what does not change a set of repeatable rows, and gives joins their equalities.
fn simplify(rel: &mut Rel) {
    while matches!(rel.op, Op::Sort(_) | Op::Shared(..)) {
        *rel = rel.inputs[0].take();
    }
    if let Op::Filter(conditions) | Op::Join(JoinKind::Inner, conditions) = &rel.op {
        for equality in conditions.iter().filter(|it| equated(it).is_some()) {
            rel.inputs.iter_mut().for_each(|input| add_equality(input, equality));
        }
    }
}

fn add_equality(rel: &mut Rel, equality: &Expr) {
    let is_own = equality.columns().is_subset(&rel.column_set());
    if let (Op::Join(JoinKind::Inner, conditions), true) = (&mut rel.op, is_own) {
        conditions.push(equality.clone());
    }
}

/// Returns the column that a value is, perhaps as another type of integer.
pub(super) fn plain_column(value: &Expr) -> Option<ColumnId> {
    match &value.kind {
        Kind::Cast { to, is_try: false } if to.data_type().is_integer() => {
            value.args[0].as_column()
        }
        _ => value.as_column(),
    }
}

/// Returns the operands of an equality of two [`plain_column`]s.
pub(super) fn equated(condition: &Expr) -> Option<[&Expr; 2]> {
    let (Kind::Binary(BinaryOperator::Eq), [left, right]) = (&condition.kind, &condition.args[..])
    else {
        return None;
    };
    plain_column(left).and(plain_column(right)).map(|_| [left, right])
}

/// Returns the keys within which an operator combines the rows of its input, if it combines any.
pub(super) fn partition_of(rel: &Rel) -> Option<Vec<Expr>> {
    let of_call = |(_, value): &Computed| match &value.kind {
        Kind::Window(call) => {
            let first = call.arguments.len() + usize::from(call.has_filter);
            value.args[first..value.args.len() - call.order.len()].to_vec()
        }
        _ => Vec::new(),
    };
    match &rel.op {
        Op::Aggregate(it) => Some(it.keys.iter().map(|it| it.1.clone()).collect()),
        Op::Distinct => Some(rel.columns().into_iter().map(Expr::from).collect()),
        Op::Window(calls) => calls.iter().map(of_call).reduce(|mut common, own| {
            common.retain(|it| own.contains(it));
            common
        }),
        _ => None,
    }
}

/// Has a plan return the same rows whenever its input is the same, or returns why it cannot. Its
/// earlier rows are computed again in order to remove them.
fn make_repeatable(plan: &mut Rel, columns: &Columns, read: &ColumnSet) -> Option<&'static str> {
    let mut found = None;
    plan.each_mut(&mut |rel| {
        if partition_of(rel).is_some_and(|it| it.is_empty()) {
            found = Some("a subquery aggregates or ranks all its rows");
        }
        let input = rel.inputs.first().map(Rel::columns).unwrap_or_default();
        let (Op::Aggregate(Aggregate { calls, .. }) | Op::Window(calls)) = &mut rel.op else {
            return;
        };
        for (id, call) in calls {
            let is_exact = !columns[*id].sql_type.data_type().is_floating();
            match (&call.kind, call.function()) {
                (Kind::Aggregate(_), "min" | "max") | (Kind::Window(_), "rank" | "dense_rank") => {}
                (Kind::Aggregate(_), name) if is_exact && EXACT_AGGREGATES.contains(&name) => {}
                (Kind::Window(_), "row_number") => {
                    let ties = input.iter().filter(|it| read.contains(it));
                    call.add_order(&Vec::from_iter(ties.map(|it| ((*it).into(), Order::ASCENDING))));
                }
                _ => found = Some("a subquery returns one value, or has a function that depends on the order of rows"),
            }
        }
    });
    found
}

/// Adds the counts with which an aggregate can follow its changes, if it can.
fn accumulators(aggregate: &mut Aggregate, columns: &mut Columns) -> Option<Vec<Accumulator>> {
    let (mut all, mut counts) = (Vec::new(), Vec::new());
    for (id, value) in &aggregate.calls {
        let Kind::Aggregate(call) = &value.kind else { return None };
        let data_type = columns[*id].sql_type.data_type();
        all.push(match call.name.as_str() {
            _ if call.is_distinct || data_type.is_nested() => return None,
            _ if matches!(data_type, DataType::Interval(_)) => return None,
            "count" => Accumulator::Count,
            "min" => Accumulator::Extreme { is_max: false },
            "max" => Accumulator::Extreme { is_max: true },
            "sum" if data_type.is_integer() || data_type.is_decimal() => {
                let mut count = call.clone();
                (count.name, count.evaluator) = ("count".to_owned(), Evaluator::Undecided);
                counts.push(Kind::Aggregate(count).of(value.args.clone()));
                Accumulator::Sum { count: aggregate.calls.len() + counts.len() - 1 }
            }
            _ => return None,
        });
    }
    counts.push(Expr::aggregate("count", Expr::integer(1)));
    all.extend(counts.iter().map(|_| Accumulator::Count));
    aggregate.calls.extend(counts.into_iter().map(|it| (columns.hidden("count"), it)));
    Some(all)
}

/// Returns the order of a `row_number` of which the operators above keep only the first row.
fn first_row_order(calls: &[Computed], above: &[Op]) -> Option<(Vec<Expr>, Vec<SortOptions>)> {
    let [(number, Expr { kind: Kind::Window(call), args })] = calls else { return None };
    let (mut numbers, mut is_first) = (ColumnSet::from([*number]), false);
    for op in above {
        match op {
            Op::Project(list) | Op::Extend(list) => {
                let is_number =
                    |it: &&Computed| it.1.as_column().is_some_and(|it| numbers.contains(&it));
                numbers.extend(Vec::from_iter(list.iter().filter(is_number).map(|it| it.0)));
            }
            Op::Filter(all) => is_first |= all.iter().any(|it| keeps_first(it, &numbers)),
            _ => {}
        }
    }
    let option = |it: &Order| SortOptions::new(!it.is_ascending, it.has_nulls_first);
    let keys = args[args.len() - call.order.len()..].to_vec();
    (is_first && call.name == "row_number" && !keys.is_empty())
        .then(|| (keys, call.order.iter().map(option).collect()))
}

fn keeps_first(condition: &Expr, numbers: &ColumnSet) -> bool {
    fn bare(value: &Expr) -> &Expr {
        match &value.kind {
            Kind::Cast { to, .. } if to.data_type().is_numeric() => bare(&value.args[0]),
            Kind::Internal(Internal::RowCount) | Kind::Unary(Unary::IsNotFalse) | Kind::Coerced => {
                bare(&value.args[0])
            }
            _ => value,
        }
    }
    let Expr { kind: Kind::Binary(BinaryOperator::Eq | BinaryOperator::LtEq), args } =
        bare(condition)
    else {
        return false;
    };
    bare(&args[0]).as_column().is_some_and(|it| numbers.contains(&it))
        && matches!(
            bare(&args[1]).kind,
            Kind::Literal(Literal::Int(1) | Literal::Integer(1) | Literal::Unsigned(1))
        )
}
