//! `MERGE`: one join of the source with the target, and one `CASE` that selects each row's action.

use std::collections::BTreeMap;

use sqlparser::ast::{self, BinaryOperator, MergeAction, MergeClauseKind, MergeInsertKind};

use super::assignments::Assigned;
use super::changes::{Selection, action_number};
use super::returning::Others;
use super::target::Target;
use crate::bind::Binder;
use crate::bind::from::Source;
use crate::bind::scope::{Clause, Scope};
use crate::columns::ColumnId;
use crate::error::{Result, malformed, unsupported};
use crate::expr::{Expr, Internal, Kind, Unary};
use crate::markers::NOTHING;
use crate::rel::{JoinKind, Op, Rel, Sharing};
use crate::statement::{ActionKind, Effect, Write};

/// The kinds of rows, as positions in arrays. The last two also stand for the side that has them.
const SOURCE_ONLY: usize = 0;
const TARGET_ONLY: usize = 1;
const MATCHED: usize = 2;

/// The join of the source with the target.
struct Joined {
    rel: Rel,
    /// The names of the source, and those of the target.
    scopes: [Scope; 2],
    /// For the rows of only one side, if they are among others: a column that is NULL in them.
    missing: [Option<ColumnId>; 2],
    /// The kind of the remaining rows.
    rest: usize,
}

/// The clauses for one kind of row.
#[derive(Default)]
struct Arms {
    /// Conditions, each followed by the number of its action. Zero is `DO NOTHING`.
    conditional: Vec<Expr>,
    otherwise: Option<Expr>,
}

/// Returns whether a condition only compares columns and constants, and so cannot fail.
fn is_comparison(condition: &Expr) -> bool {
    use BinaryOperator::{And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or};
    match &condition.kind {
        Kind::Column(_) => true,
        Kind::Binary(And | Or | Eq | NotEq | Lt | LtEq | Gt | GtEq)
        | Kind::Unary(Unary::Not | Unary::IsNull | Unary::IsNotNull)
        | Kind::Between { .. }
        | Kind::InList { .. } => condition.args.iter().all(is_comparison),
        _ => condition.is_constant() && !condition.is_volatile(),
    }
}

impl Arms {
    /// Returns conditions of which each row with an action satisfies one, if there are safe ones.
    fn conditions(&self) -> Option<Vec<Expr>> {
        let does_nothing = |number: &Expr| *number == Expr::integer(0);
        let arms = self.conditional.as_chunks::<2>().0.iter().filter(|arm| !does_nothing(&arm[1]));
        let all = arms.map(|arm| is_comparison(&arm[0]).then(|| arm[0].clone())).collect();
        if self.otherwise.as_ref().is_none_or(does_nothing) { all } else { None }
    }

    fn choice(self) -> Expr {
        let otherwise = self.otherwise.unwrap_or(Expr::integer(0));
        match self.conditional.is_empty() {
            true => otherwise,
            false => Expr::case([self.conditional, vec![otherwise]].concat()),
        }
    }
}

fn kind_of(clause: &ast::MergeClause) -> usize {
    match clause.clause_kind {
        MergeClauseKind::Matched => MATCHED,
        MergeClauseKind::NotMatched | MergeClauseKind::NotMatchedByTarget => SOURCE_ONLY,
        MergeClauseKind::NotMatchedBySource => TARGET_ONLY,
    }
}

fn does_nothing(action: &MergeAction) -> bool {
    match action {
        MergeAction::Insert(it) => it.columns.iter().any(|name| name.to_string() == NOTHING),
        MergeAction::Update(it) => it.assignments.iter().any(|it| it.target.to_string() == NOTHING),
        MergeAction::Delete { .. } => false,
    }
}

impl Binder<'_> {
    pub(super) fn merge_statement(&mut self, merge: &ast::Merge) -> Result<Write> {
        #[rustfmt::skip]
        let ast::Merge {
            merge_token: _, optimizer_hints: _, into: _, table, source, on, clauses, output,
        } = merge;
        let items = match output {
            Some(ast::OutputClause::Returning { select_items, .. }) => Some(select_items),
            Some(ast::OutputClause::Output { .. }) => return unsupported("MERGE with OUTPUT"),
            None => None,
        };
        let target = self.target_in(table, &[])?;
        let sides =
            [self.merge_source(source)?, self.rows_as(&target.table, target.qualifier.clone())];
        let is_changed = [SOURCE_ONLY, TARGET_ONLY, MATCHED]
            .map(|kind| clauses.iter().any(|it| kind_of(it) == kind && !does_nothing(&it.action)));
        let joined = self.merge_join(sides, on, is_changed, items.is_some())?;
        let others = Others::Before(joined.scopes[0].clone());
        let selection = self.select_actions(&target, joined, clauses)?;

        let mut verbs = selection.actions.iter().map(|it| Expr::text(it.0.verb()));
        let verb = match selection.choice {
            Some(choice) => {
                let arms = verbs.enumerate().flat_map(|(nth, verb)| [action_number(nth), verb]);
                Kind::Case { has_operand: true }
                    .of(Vec::from_iter([choice.into()].into_iter().chain(arms)))
            }
            None => verbs.next().unwrap_or_else(|| Expr::text("")),
        };
        let verb = (self.column_for("merge_action", &verb), verb);
        self.write.merge_action = Some(verb.0);
        let list = items.map(|it| self.returned(&target, it, &others)).transpose()?;
        self.write.merge_action = None;
        let captured = Vec::from_iter(list.iter().flat_map(|it| it.captured(Some(&verb))));
        let changes = self.changes(selection, captured)?;
        let returning = list.map(|it| self.returning(&target, it, Some(&changes))).transpose()?;
        let (table, effect) = (target.table.id, Effect::Change(changes));
        Ok(Write { verb: "MERGE", table, effect, returning })
    }

    /// The conditions of the statement may rely on those of a query that is its source.
    fn merge_source(&mut self, item: &ast::TableFactor) -> Result<Source> {
        let mut source = self.factor(item)?;
        let removes_rows = source.rel.any(&mut |it| {
            matches!(it.op, Op::Filter(_) | Op::Join(..) | Op::Intersect { .. } | Op::Except { .. })
        });
        if removes_rows && !matches!(item, ast::TableFactor::NestedJoin { .. }) {
            source.rel = source.rel.take().shared(self.copies.new_id(), Sharing::Barrier);
        }
        Ok(source)
    }

    /// Joins the source with the target, for the kinds of rows that are changed.
    fn merge_join(
        &mut self,
        mut sides: [Source; 2],
        on: &ast::Expr,
        is_changed: [bool; 3],
        has_returning: bool,
    ) -> Result<Joined> {
        self.check_names(&sides[0].scope, &sides[1].scope)?;
        self.level().scope = sides[0].scope.clone().beside(&sides[1].scope);
        let on = self.expr_in(Clause::plain("JOIN conditions"), on)?.conjuncts();
        let (kind, first) = match is_changed {
            [false, false, _] => (JoinKind::Inner, TARGET_ONLY),
            [true, false, false] => (JoinKind::Anti, SOURCE_ONLY),
            // `RETURNING` may read the NULLs of the source.
            [false, true, false] if !has_returning => (JoinKind::Anti, TARGET_ONLY),
            [true, false, true] => (JoinKind::Left, SOURCE_ONLY),
            [false, true, _] => (JoinKind::Left, TARGET_ONLY),
            [true, true, _] => (JoinKind::Full, SOURCE_ONLY),
        };
        let mut missing = [SOURCE_ONLY, TARGET_ONLY].map(|own| {
            (is_changed[own] && kind != JoinKind::Anti)
                .then(|| self.mark_presence(&mut sides[1 - own]))
        });
        let inputs = [first, 1 - first].map(|side| sides[side].rel.take());
        let mut scopes = sides.map(|it| it.scope);
        let reads_both = |condition: &Expr| {
            inputs.iter().map(Rel::column_set).all(|side| {
                condition.any(&mut |it| matches!(it.kind, Kind::Subquery(..)) && it.reads(&side))
            })
        };
        let rel = if kind == JoinKind::Full && on.iter().any(reads_both) {
            let (rel, renamed) = self.full_join_in_parts(inputs, on)?;
            scopes.iter_mut().for_each(|scope| scope.rename(&renamed));
            missing = missing.map(|id| id.map(|id| renamed[&id]));
            rel
        } else {
            Op::Join(kind, on).over(inputs)
        };
        Ok(Joined {
            rel,
            scopes,
            missing,
            rest: if kind == JoinKind::Anti { first } else { MATCHED },
        })
    }

    /// Returns a full join as a left join, which can be decorrelated, and the rows of the right
    /// input that it lacks. Also returns the new id of each column.
    fn full_join_in_parts(
        &mut self,
        [left, mut right]: [Rel; 2],
        on: Vec<Expr>,
    ) -> Result<(Rel, BTreeMap<ColumnId, ColumnId>)> {
        let (padded, all) = (left.column_set(), [left.columns(), right.columns()].concat());
        let (number, matched) = (self.columns.hidden("number"), self.columns.hidden("matched"));
        right.add(Op::Window, vec![(number, Expr::ranking("row_number", Vec::new(), &[]))]);
        let right = right.shared(self.copies.new_id(), Sharing::Required);
        let joined = Op::Join(JoinKind::Left, on).over([left, self.copies.of(&right)?]);
        let joined = joined.shared(self.copies.new_id(), Sharing::Required);
        let numbers =
            Op::Project(vec![(matched, number.into())]).over([self.copies.of(&joined)?]);
        let rest = Op::Join(JoinKind::Anti, vec![Expr::from(number).equals(matched)]);
        let renamed = BTreeMap::from_iter(all.iter().map(|id| (*id, self.columns.like(*id))));
        let first = all.iter().map(|id| (renamed[id], Expr::from(*id))).collect();
        let second = all.iter().map(|id| {
            (self.columns.like(*id), if padded.contains(id) { Expr::NULL } else { (*id).into() })
        });
        let second = Op::Project(second.collect()).over([rest.over([right, numbers])]);
        Ok((Op::UnionAll.over([Op::Project(first).over([joined]), second]), renamed))
    }

    /// Binds the `WHEN` clauses, and keeps the rows that have an action.
    fn select_actions(
        &mut self,
        target: &Target,
        Joined { mut rel, scopes: [source, own], missing, rest }: Joined,
        clauses: &[ast::MergeClause],
    ) -> Result<Selection> {
        let (old, both) = (own.columns.clone(), source.clone().beside(&own));
        let (scopes, mut actions) = ([source, own, both], Vec::new());
        let mut arms: [Arms; 3] = Default::default();
        for clause @ ast::MergeClause { predicate, action, when_token: _, clause_kind: _ } in
            clauses
        {
            let arms = &mut arms[kind_of(clause)];
            if arms.otherwise.is_some() {
                return malformed("a WHEN clause follows one of its kind without a condition");
            }
            self.level().scope = scopes[kind_of(clause)].clone();
            let condition = predicate.as_ref().map(|it| self.expr_in(Clause::plain("WHEN"), it));
            let mut number = Expr::integer(0);
            if !does_nothing(action) {
                number = action_number(actions.len());
                actions.push(self.merge_action(target, action)?);
            }
            match condition.transpose()? {
                Some(condition) => arms.conditional.extend([condition, number]),
                None => arms.otherwise = Some(number),
            }
        }
        let first = action_number(0);
        let choice = match (&mut arms[rest], missing) {
            (Arms { conditional, otherwise: Some(number) }, [None, None])
                if conditional.is_empty() && *number == first =>
            {
                None
            }
            // A plain condition can prune files.
            (Arms { conditional, otherwise: None }, [None, None])
                if conditional.len() == 2 && conditional[1] == first =>
            {
                rel.add(Op::Filter, conditional[0].take().conjuncts());
                None
            }
            _ => Some(self.add_choice(&mut rel, arms, missing, rest)),
        };
        let choice = choice.filter(|_| 1 < actions.len());
        Ok(Selection { rel, old, actions, choice, is_joined: true })
    }

    /// Adds the number of each row's action, and removes the rows without one.
    fn add_choice(
        &mut self,
        rel: &mut Rel,
        arms: [Arms; 3],
        missing: [Option<ColumnId>; 2],
        rest: usize,
    ) -> ColumnId {
        // The rows of the clauses, which can prune files and limit what a commit depends on.
        let kinds = (0..arms.len())
            .filter(|kind| *kind == rest || missing.get(*kind).is_some_and(Option::is_some));
        let needed = kinds.map(|kind| arms[kind].conditions()).collect::<Option<Vec<_>>>();
        let any = needed
            .into_iter()
            .flatten()
            .flatten()
            .reduce(|any, next| any.binary(BinaryOperator::Or, next));
        rel.add(Op::Filter, Vec::from_iter(any));
        let mut choices = arms.map(Arms::choice);
        let mut choice = choices[rest].take();
        for (kind, id) in missing.into_iter().enumerate().filter_map(|(nth, it)| Some((nth, it?))) {
            choice =
                Expr::case([Expr::from(id).unary(Unary::IsNull), choices[kind].take(), choice]);
        }
        // No optimizer rule looks into the call, to evaluate a condition for rows of another kind.
        let choice = Kind::Internal(Internal::RowCount).of([choice]);
        let id = self.column_for("action", &Expr::integer(0));
        rel.add(Op::Extend, vec![(id, choice)]);
        rel.add(Op::Filter, vec![Expr::from(id).binary(BinaryOperator::Gt, Expr::integer(0))]);
        id
    }

    fn merge_action(
        &mut self,
        target: &Target,
        action: &MergeAction,
    ) -> Result<(ActionKind, Assigned)> {
        match action {
            MergeAction::Delete { delete_token: _ } => {
                Ok((ActionKind::Delete, Assigned::default()))
            }
            MergeAction::Update(ast::MergeUpdateExpr {
                update_token: _,
                assignments,
                update_predicate: None,
                delete_predicate: None,
            }) => Ok((ActionKind::Update, self.assignments(target, assignments, false)?)),
            MergeAction::Insert(ast::MergeInsertExpr {
                insert_token: _,
                columns,
                kind_token: _,
                kind: MergeInsertKind::Values(ast::Values { rows, .. }),
                insert_predicate: None,
            }) if rows.len() == 1 => {
                let list = target.column_list(columns)?;
                Ok((ActionKind::Insert, self.inserted_row(target, &list, &rows[0])?))
            }
            _ => unsupported("this form of a WHEN clause of MERGE"),
        }
    }
}
