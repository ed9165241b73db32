//! Which columns of a bound query are read, and how often each shared operator occurs.
//!
//! A column that any copy of an operator needs is kept in all, so shared rows suit every reader.

use std::collections::BTreeMap;

use alluvium_sql::{ColumnId, ColumnSet, Computed, Expr, Internal, Kind, Op, Rel};

#[derive(Default)]
pub(super) struct Usage {
    pub(super) read: ColumnSet,
    pub(super) copies: BTreeMap<usize, usize>,
}

impl Usage {
    pub(super) fn of(root: &Rel) -> Self {
        let (mut usage, mut pending) = (Self::default(), root.columns());
        let mut renamed: BTreeMap<ColumnId, Vec<ColumnId>> = BTreeMap::new();
        root.each(&mut |rel| match &rel.op {
            Op::Project(list) | Op::Extend(list) => {
                for (id, value) in list {
                    match value.as_column() {
                        Some(source) => renamed.entry(*id).or_default().push(source),
                        None => add_columns(value, &mut pending),
                    }
                }
            }
            Op::Distinct
            | Op::UnionAll
            | Op::Intersect { .. }
            | Op::Except { .. }
            | Op::Recursive { .. } => {
                pending.extend(rel.inputs.iter().flat_map(Rel::columns));
            }
            Op::Shared(id, _) => *usage.copies.entry(*id).or_default() += 1,
            op => op.exprs().into_iter().for_each(|expr| add_columns(expr, &mut pending)),
        });
        while let Some(id) = pending.pop() {
            usage.read.insert(id);
            pending.extend(renamed.remove(&id).into_iter().flatten());
        }
        usage
    }

    /// An expression that nothing reads is still planned, for its errors and its parameters.
    pub(super) fn keeps(&self, (id, value): &Computed) -> bool {
        self.read.contains(id)
            || !matches!(
                value.kind,
                Kind::Column(_) | Kind::Literal(_) | Kind::Internal(Internal::Positions)
            )
    }
}

fn add_columns(expr: &Expr, found: &mut Vec<ColumnId>) {
    expr.each(&mut |part| match &part.kind {
        Kind::Subquery(_, rel) => found.extend(rel.columns()),
        _ => found.extend(part.as_column()),
    });
}

/// Returns the columns that the result of a plan depends on.
#[must_use]
pub fn columns_read(root: &Rel) -> ColumnSet {
    Usage::of(root).read
}
