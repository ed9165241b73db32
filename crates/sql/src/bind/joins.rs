//! Joins, and the columns that `USING` merges.

use alluvium_functions::Type;
use sqlparser::ast::{self, JoinConstraint, JoinOperator};

use super::from::Source;
use super::scope::{Clause, Scope};
use super::{Binder, parts_of};
use crate::columns::ColumnId;
use crate::error::{Result, invalid, refuse, unsupported};
use crate::expr::Expr;
use crate::rel::{Computed, JoinKind, Op, Rel};

/// A join operator. A right join is a left join with its inputs swapped.
#[derive(Clone, Copy)]
struct Join<'s> {
    kind: JoinKind,
    is_swapped: bool,
    constraint: &'s JoinConstraint,
}

fn join_of(join: &ast::Join) -> Result<Join<'_>> {
    use JoinOperator as Written;
    let ast::Join { relation: _, global, join_operator } = join;
    refuse(&[(*global, "GLOBAL JOIN")])?;
    let (kind, is_swapped, constraint) = match join_operator {
        Written::Join(it) | Written::Inner(it) | Written::CrossJoin(it) => {
            (JoinKind::Inner, false, it)
        }
        Written::Left(it) | Written::LeftOuter(it) => (JoinKind::Left, false, it),
        Written::Right(it) | Written::RightOuter(it) => (JoinKind::Left, true, it),
        Written::FullOuter(it) => (JoinKind::Full, false, it),
        Written::LeftSemi(it) => (JoinKind::Semi, false, it),
        Written::RightSemi(it) => (JoinKind::Semi, true, it),
        Written::LeftAnti(it) => (JoinKind::Anti, false, it),
        Written::RightAnti(it) => (JoinKind::Anti, true, it),
        _ => return unsupported(join.to_string().trim()),
    };
    if kind != JoinKind::Inner && *constraint == JoinConstraint::None {
        return invalid("this join needs ON or USING");
    }
    Ok(Join { kind, is_swapped, constraint })
}

impl Binder<'_> {
    pub(super) fn from(&mut self, tables: &[ast::TableWithJoins]) -> Result<Source> {
        let Some((first, others)) = tables.split_first() else {
            return Ok(Source { rel: Rel::UNIT, scope: Scope::default(), order: Vec::new() });
        };
        let first = self.joined(first)?;
        self.cross_joined(first, others)
    }

    pub(super) fn cross_joined(
        &mut self,
        first: Source,
        others: &[ast::TableWithJoins],
    ) -> Result<Source> {
        let cross =
            Join { kind: JoinKind::Inner, is_swapped: false, constraint: &JoinConstraint::None };
        others
            .iter()
            .try_fold(first, |left, next| self.join(left, cross, &|binder| binder.joined(next)))
    }

    pub(super) fn joined(
        &mut self,
        ast::TableWithJoins { relation, joins }: &ast::TableWithJoins,
    ) -> Result<Source> {
        let first = self.factor(relation)?;
        joins.iter().try_fold(first, |left, next| {
            self.join(left, join_of(next)?, &|binder| binder.factor(&next.relation))
        })
    }

    fn join(
        &mut self,
        left: Source,
        join: Join<'_>,
        right: &dyn Fn(&mut Self) -> Result<Source>,
    ) -> Result<Source> {
        let Join { kind, is_swapped, constraint } = join;
        self.level().lateral.push(left.scope.clone());
        let right = right(self)?;
        self.level().lateral.pop();
        self.check_names(&left.scope, &right.scope)?;
        if (is_swapped || kind == JoinKind::Full) && right.rel.depends_on(&left.rel.column_set()) {
            return invalid("a LATERAL reference needs an INNER or LEFT JOIN");
        }
        self.level().scope = left.scope.clone().beside(&right.scope);
        let pairs = self.common_columns(constraint, [&left.scope, &right.scope])?;
        let on = match constraint {
            JoinConstraint::On(condition) => {
                self.expr_in(Clause::plain("JOIN conditions"), condition)?.conjuncts()
            }
            _ => pairs.iter().map(|[one, other]| Expr::from(*one).equals(*other)).collect(),
        };
        self.level().scope = Scope::default();
        let (mut sides, kept) = ([left, right], usize::from(is_swapped));
        for (nth, side) in sides.iter_mut().enumerate() {
            if kind == JoinKind::Full || (kind == JoinKind::Left && nth != kept) {
                self.mark_presence(side);
            }
        }
        let mut rel = Op::Join(kind, on).over([sides[kept].rel.take(), sides[1 - kept].rel.take()]);
        let scope = if matches!(kind, JoinKind::Semi | JoinKind::Anti) {
            std::mem::take(&mut sides[kept].scope)
        } else {
            let mut scope = std::mem::take(&mut sides[0].scope).beside(&sides[1].scope);
            rel.add(Op::Extend, self.merge(&mut scope, &pairs, join));
            scope
        };
        Ok(Source { rel, scope, order: Vec::new() })
    }

    /// Two tables may have one name as long as their columns differ.
    pub(super) fn check_names(&self, left: &Scope, right: &Scope) -> Result<()> {
        for table in right.tables.iter().filter(|it| !it.name.is_empty()) {
            let namesakes = left.tables.iter().filter(|other| other.name == table.name);
            let mut names = namesakes.flat_map(|it| &it.columns).map(|id| &self.columns[*id].name);
            if names.any(|name| table.columns.iter().any(|id| self.columns[*id].name == *name)) {
                return invalid(format!(
                    "table name {:?} specified more than once",
                    table.name.join(".")
                ));
            }
        }
        Ok(())
    }

    /// Adds a column that is NULL only where an outer join has no row of a side.
    pub(super) fn mark_presence(&mut self, side: &mut Source) -> ColumnId {
        let presence = self.column_for("present", &Expr::TRUE);
        side.scope
            .tables
            .iter_mut()
            .for_each(|table| table.presence = table.presence.or(Some(presence)));
        side.rel.add(Op::Extend, vec![(presence, Expr::TRUE)]);
        presence
    }

    /// Returns the left and the right column for each name of `USING` or `NATURAL`.
    fn common_columns(
        &mut self,
        constraint: &JoinConstraint,
        sides: [&Scope; 2],
    ) -> Result<Vec<[ColumnId; 2]>> {
        let names_in = |side: &Scope| {
            Vec::from_iter(side.columns.iter().map(|id| self.columns[*id].name.clone()))
        };
        let names: Vec<String> = match constraint {
            JoinConstraint::On(_) | JoinConstraint::None => Vec::new(),
            JoinConstraint::Using(names) => {
                names.iter().map(|it| Ok(parts_of(it)?.join("."))).collect::<Result<_>>()?
            }
            JoinConstraint::Natural => {
                let [left, right] = sides.map(names_in);
                left.into_iter().filter(|name| right.contains(name)).collect()
            }
        };
        let mut pairs = Vec::new();
        for name in names {
            let [left, right] = sides.map(|side| self.only_named(side.columns.iter(), &name));
            let (Some(left), Some(right)) = (left?, right?) else {
                return invalid(format!("column {name:?} of USING does not exist on both sides"));
            };
            if pairs.contains(&[left, right]) {
                return invalid(format!("column {name:?} appears more than once in USING"));
            }
            pairs.push([left, right]);
            self.referenced.insert(name);
        }
        Ok(pairs)
    }

    /// Replaces each pair by one column, which `*` has first. Returns those that must be computed.
    fn merge(
        &mut self,
        scope: &mut Scope,
        pairs: &[[ColumnId; 2]],
        join: Join<'_>,
    ) -> Vec<Computed> {
        let mut computed = Vec::new();
        for (nth, pair) in pairs.iter().enumerate() {
            let mut merged = pair[usize::from(join.is_swapped)];
            let [one, other] = pair.map(|id| self.columns[id].sql_type.data_type());
            let is_mixed = self.is_revised()
                && ((one.is_numeric() && other.is_numeric())
                    || (one.is_temporal() && other.is_temporal()))
                && Type::of(&one, None) != Type::of(&other, None);
            if join.kind == JoinKind::Full || is_mixed {
                let mut sides = pair.map(Expr::from);
                sides.rotate_left(usize::from(join.is_swapped && join.kind != JoinKind::Full));
                let value = Expr::call("coalesce", sides);
                merged = self.columns.like(merged);
                self.columns[merged].sql_type = self.type_of(&value);
                self.columns[merged].qualifier.clear();
                self.columns[merged].merge();
                computed.push((merged, value));
            }
            scope.columns.retain(|id| !pair.contains(id));
            scope.columns.insert(nth, merged);
            // In a stored view, it stays with the table whose name sorts first.
            let positions = scope.stored.iter().filter(|(id, _)| pair.contains(id)).map(|it| it.1);
            let first = positions.min_by_key(|id| {
                let qualifier = &self.columns[*id].qualifier;
                (qualifier.len(), qualifier)
            });
            scope.stored.retain(|(id, position)| !pair.contains(id) || Some(*position) == first);
            scope.stored.iter_mut().filter(|it| Some(it.1) == first).for_each(|it| it.0 = merged);
        }
        computed
    }
}
