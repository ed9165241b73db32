//! Cardinality estimates of operators. Columns count as independent and uniformly distributed.

use std::collections::BTreeMap;

use datafusion::common::{Column, JoinType};
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{Aggregate, Expr, FetchType, LogicalPlan};

use super::selectivity::{RARE, UNKNOWN, apply_filter};
use super::tables::Tables;

/// The rows that `unnest` and recursion are assumed to make of each input row.
const EXPANSION: f64 = 10.0;

#[derive(Debug, Clone, Copy)]
pub(super) struct ColumnEstimate {
    /// The number of different values, if it was measured.
    pub(super) distinct: Option<f64>,
    /// The number of possible values. Filters on other columns do not lower it.
    pub(super) domain: f64,
    /// The rows of its table, which bound the domain of a key of several columns.
    pub(super) table_rows: f64,
    /// The fraction of NULLs, if it is known.
    pub(super) nulls: Option<f64>,
    pub(super) range: Option<(f64, f64)>,
}

impl ColumnEstimate {
    pub(super) fn unknown(rows: f64) -> Self {
        Self { distinct: None, domain: rows, table_rows: rows, nulls: None, range: None }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Estimate {
    /// At least one.
    pub(super) rows: f64,
    pub(super) columns: BTreeMap<Column, ColumnEstimate>,
}

impl Estimate {
    pub(super) fn unknown(rows: f64) -> Self {
        Self { rows: rows.max(1.0), columns: BTreeMap::new() }
    }

    pub(super) fn of_tree(plan: &LogicalPlan, tables: &Tables) -> Self {
        let inputs = Vec::from_iter(plan.inputs().into_iter().map(|it| Self::of_tree(it, tables)));
        match plan {
            LogicalPlan::TableScan(scan) => tables.scan(scan),
            LogicalPlan::Join(it) => {
                Self::joined([&inputs[0], &inputs[1]], it.join_type, &it.on, it.filter.is_some())
            }
            _ => Self::of(plan, inputs),
        }
    }

    /// Estimates any operator but a scan or a join.
    pub(super) fn of(plan: &LogicalPlan, mut inputs: Vec<Self>) -> Self {
        let rows: f64 = inputs.iter().map(|it| it.rows).sum();
        let mut input = if inputs.is_empty() { Self::unknown(1.0) } else { inputs.swap_remove(0) };
        let renamed = |exprs: &[Expr]| {
            let columns = plan.schema().columns().into_iter().zip(exprs);
            Self { rows, columns: columns.map(|(name, it)| (name, input.value(it))).collect() }
        };
        match plan {
            LogicalPlan::Values(values) => Self::unknown(values.values.len() as f64),
            LogicalPlan::Projection(projection) => renamed(&projection.expr),
            // The inputs of a union usually draw on the same values.
            LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
                renamed(&Vec::from_iter(plan.inputs()[0].schema().iter().map(Expr::from)))
            }
            LogicalPlan::Filter(filter) => {
                apply_filter(&mut input, &filter.predicate);
                input
            }
            LogicalPlan::Aggregate(aggregate) => input.grouped(aggregate),
            LogicalPlan::Sort(sort) => {
                input.with_rows(sort.fetch.map_or(rows, |it| rows.min(it as f64)))
            }
            LogicalPlan::Limit(limit) => match limit.get_fetch_type() {
                Ok(FetchType::Literal(Some(count))) => input.with_rows(rows.min(count as f64)),
                _ => input,
            },
            LogicalPlan::Unnest(_) | LogicalPlan::RecursiveQuery(_) => {
                input.with_rows(rows * EXPANSION)
            }
            _ => input,
        }
    }

    pub(super) fn with_rows(mut self, rows: f64) -> Self {
        self.set_rows(rows);
        self
    }

    pub(super) fn set_rows(&mut self, rows: f64) {
        self.rows = rows.max(1.0);
        for distinct in self.columns.values_mut().filter_map(|it| it.distinct.as_mut()) {
            *distinct = distinct.min(self.rows);
        }
    }

    /// A function of one column has at most as many values as that column.
    pub(super) fn value(&self, expr: &Expr) -> ColumnEstimate {
        let unknown = ColumnEstimate::unknown(self.rows);
        let of = |column| self.columns.get(column).copied().unwrap_or(unknown);
        match expr {
            Expr::Alias(alias) => self.value(&alias.expr),
            Expr::Column(column) => of(column),
            _ => match Vec::from_iter(expr.column_refs())[..] {
                [] => ColumnEstimate { distinct: Some(1.0), domain: 1.0, ..unknown },
                [only] => ColumnEstimate { range: None, nulls: None, ..of(only) },
                _ => unknown,
            },
        }
    }

    fn grouped(&self, aggregate: &Aggregate) -> Self {
        let keys = grouping_set_to_exprlist(&aggregate.group_expr).unwrap_or_default();
        let keys = Vec::from_iter(keys.into_iter().map(|key| self.value(key)));
        let groups: f64 = keys.iter().map(|it| it.distinct.unwrap_or(it.domain)).product();
        let columns = aggregate.schema.columns().into_iter().zip(keys).collect();
        Self { rows: self.rows, columns }.with_rows(groups.min(self.rows))
    }

    /// Returns the number of values that a key is known to have, and the size of its domain.
    fn key<'a>(&self, parts: impl Iterator<Item = &'a Expr>) -> (f64, f64) {
        let (mut distinct, mut domain, mut table_rows) = (1.0, 1.0, self.rows);
        for part in parts.map(|it| self.value(it)) {
            distinct *= part.distinct.unwrap_or(1.0);
            domain *= part.domain;
            table_rows = table_rows.max(part.table_rows);
        }
        (self.rows.min(distinct), table_rows.min(domain))
    }

    /// Returns the number of pairs of rows that match. The smaller domain counts as a subset of the
    /// larger one, as that of a foreign key is.
    pub(super) fn matches([left, right]: [&Self; 2], on: &[(Expr, Expr)], has_filter: bool) -> f64 {
        let (left_values, left_domain) = left.key(on.iter().map(|it| &it.0));
        let (right_values, right_domain) = right.key(on.iter().map(|it| &it.1));
        let values = left_domain.min(right_domain).max(left_values).max(right_values).max(1.0);
        left.rows * right.rows / values * if has_filter { UNKNOWN } else { 1.0 }
    }

    pub(super) fn joined(
        sides: [&Self; 2],
        kind: JoinType,
        on: &[(Expr, Expr)],
        has_filter: bool,
    ) -> Self {
        let ([left, right], matches) = (sides, Self::matches(sides, on, has_filter));
        let unmatched = |side: &Self| (side.rows - matches).max(side.rows * UNKNOWN);
        let rows = match kind {
            JoinType::Inner => matches,
            JoinType::Left | JoinType::LeftMark => matches.max(left.rows),
            JoinType::Right | JoinType::RightMark => matches.max(right.rows),
            JoinType::Full => matches.max(left.rows).max(right.rows),
            JoinType::LeftSemi => matches.min(left.rows),
            JoinType::RightSemi => matches.min(right.rows),
            JoinType::LeftAnti => unmatched(left),
            JoinType::RightAnti => unmatched(right),
        };
        let mut columns = right.columns.clone();
        columns.extend(left.columns.clone());
        for (padded, by) in [(right, JoinType::Left), (left, JoinType::Right)] {
            let is_padded = kind == by || kind == JoinType::Full;
            for (name, column) in padded.columns.iter().filter(|_| is_padded) {
                let nulls = (1.0 - matches / rows).max(column.nulls.unwrap_or(0.0)).max(RARE);
                columns.insert(name.clone(), ColumnEstimate { nulls: Some(nulls), ..*column });
            }
        }
        for (own, other) in on.iter().filter(|_| kind == JoinType::Inner) {
            let both = left.value(own).distinct.zip(right.value(other).distinct);
            for key in [own, other].into_iter().filter_map(Expr::try_as_col) {
                if let (Some(column), Some((own, other))) = (columns.get_mut(key), both) {
                    column.distinct = Some(own.min(other));
                }
            }
        }
        Self { rows, columns }.with_rows(rows)
    }
}
