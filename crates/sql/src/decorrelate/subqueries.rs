//! Subqueries in expressions, as joins with the rows that the expressions read.
//!
//! `IN`, `ANY` and `ALL` are written with `EXISTS`. That is a semi or anti join where it is a whole
//! condition, and otherwise a scalar subquery that counts rows.

use std::collections::BTreeMap;

use arrow::datatypes::DataType;
use sqlparser::ast::BinaryOperator;

use super::{Decorrelator, has_one_row, take_order};
use crate::columns::ColumnSet;
use crate::error::{Result, invalid};
use crate::expr::{Expr, Internal, Kind, Literal, SubqueryKind, Unary};
use crate::rel::{JoinKind, Op, Rel, Sharing, pass_on};

/// A test of the rows of a subquery.
struct Search {
    /// The rows that pass it.
    matches: Rel,
    /// Whether the result is NULL if there are none.
    is_unknown: Option<Expr>,
    is_negated: bool,
}

/// Returns the input and the values of a subquery's projection.
fn split(mut subquery: Rel) -> (Rel, Vec<Expr>) {
    let values = subquery.op.exprs_mut().into_iter().map(Expr::take).collect();
    (subquery.inputs.remove(0), values)
}

fn literal_limit(rel: &Rel) -> Option<i64> {
    match rel.op {
        Op::Limit {
            count: Some(Expr { kind: Kind::Literal(Literal::Integer(count)), .. }),
            ..
        } => Some(count),
        _ => None,
    }
}

impl Decorrelator<'_> {
    /// Applies a condition as a semi or anti join if it can. Returns what is left of it.
    pub(super) fn semi_join(
        &mut self,
        mut condition: Expr,
        rows: &mut Rel,
    ) -> Result<Option<Expr>> {
        let Some(Search { matches, is_unknown, is_negated }) = self.search(&mut condition, rows)?
        else {
            return Ok(Some(condition));
        };
        let is_known = is_unknown.filter(|_| is_negated).map(|it| it.unary(Unary::Not));
        if !matches.depends_on(&rows.column_set()) {
            let is_found = self.exists(matches).negated_if(is_negated);
            return Ok(Some(is_known.into_iter().fold(is_found, Expr::and)));
        }
        let kind = if is_negated { JoinKind::Anti } else { JoinKind::Semi };
        let matches = self.rel(matches)?;
        *rows = self.join(kind, [rows.take(), matches], Vec::new(), &[])?;
        Ok(is_known)
    }

    /// As [`Self::value`], where false is as good as NULL.
    pub(super) fn condition(&mut self, expr: &mut Expr, rows: &mut Rel) -> Result<()> {
        if let Kind::Binary(BinaryOperator::And | BinaryOperator::Or) = expr.kind {
            return expr.args.iter_mut().try_for_each(|arg| self.condition(arg, rows));
        }
        if let Some(mut search) = self.search(expr, rows)? {
            search.is_unknown.take_if(|_| !search.is_negated);
            *expr = self.result(search);
        }
        self.value(expr, rows, &[])
    }

    /// Replaces the subqueries of an expression by columns that it adds to `rows`. The expression
    /// is evaluated only for rows that satisfy `guard`.
    pub(crate) fn value(&mut self, expr: &mut Expr, rows: &mut Rel, guard: &[Expr]) -> Result<()> {
        if !expr.has_subquery() {
            return Ok(());
        }
        if let Some(search) = self.search(expr, rows)? {
            *expr = self.result(search);
        }
        if let Kind::Subquery(_, subquery) = &mut expr.kind {
            *expr = self.only_row(subquery.take(), rows, guard)?.remove(0);
            return Ok(());
        }
        let is_plain =
            Vec::from_iter(expr.args.iter().map(|it| !it.has_subquery() && !it.is_volatile()));
        for nth in (0..is_plain.len()).filter(|nth| !is_plain[*nth]) {
            let guard = [guard, &conditions_to_reach(expr, &is_plain[..nth])].concat();
            self.value(&mut expr.args[nth], rows, &guard)?;
        }
        Ok(())
    }

    /// Returns the values of a subquery that has at most one row for each of `rows`, and adds the
    /// columns that they read to those.
    pub(crate) fn only_row(
        &mut self,
        subquery: Rel,
        rows: &mut Rel,
        guard: &[Expr],
    ) -> Result<Vec<Expr>> {
        let is_single = has_one_row(&subquery) || literal_limit(&subquery.inputs[0]) == Some(1);
        let (columns, subquery) = (subquery.columns(), self.rel(subquery)?);
        let is_correlated = !subquery.outer_columns().is_empty();
        if !is_correlated && subquery.reads_work_table() {
            return invalid("a recursive reference must not appear within a subquery");
        }
        if !is_correlated && columns.len() == 1 {
            return Ok(vec![Kind::Subquery(SubqueryKind::Scalar, Box::new(subquery)).of([])]);
        }
        let (right, mut values) = if is_correlated && has_one_row(&subquery) {
            split(subquery)
        } else if is_single {
            (subquery, columns.into_iter().map(Expr::from).collect())
        } else {
            let lists = Vec::from_iter(columns.into_iter().map(|column| {
                (self.columns.hidden("values"), Expr::aggregate("array_agg", column.into()))
            }));
            let only = lists.iter().map(|it| Kind::Internal(Internal::OnlyRow).of([it.0.into()]));
            let only = only.collect();
            (subquery.total(lists), only)
        };
        // A copy of the expression would add the same columns again.
        let read =
            &ColumnSet::from_iter(values.iter().flat_map(Expr::columns)) & &right.column_set();
        let renamed = BTreeMap::from_iter(read.into_iter().map(|id| (id, self.columns.like(id))));
        values.iter_mut().for_each(|value| value.rename(&renamed));
        let mut list = Vec::from_iter(renamed.into_iter().map(|(old, new)| (new, old.into())));
        pass_on(&mut list, rows.columns());
        *rows = Op::Project(list).over([self.join(
            JoinKind::Left,
            [rows.take(), right],
            Vec::new(),
            guard,
        )?]);
        Ok(values)
    }

    /// Takes an expression apart if it is `EXISTS`, `IN`, `ANY` or `ALL`, or the negation of one.
    fn search(&mut self, expr: &mut Expr, rows: &mut Rel) -> Result<Option<Search>> {
        let (op, is_all, subquery) = match &mut expr.kind {
            Kind::Unary(Unary::Not) => {
                let search = self.search(&mut expr.args[0], rows)?;
                return Ok(search.map(|it| Search { is_negated: !it.is_negated, ..it }));
            }
            Kind::Subquery(SubqueryKind::Exists, subquery) => {
                let (mut matches, mut values) = split(subquery.take());
                if matches!(matches.op, Op::Limit { offset: None, .. })
                    && Some(0) < literal_limit(&matches)
                {
                    matches = matches.inputs.remove(0);
                    take_order(&mut matches);
                }
                // The types of parameters are inferred from the plan.
                values.retain(|it| it.any(&mut |part| matches!(part.kind, Kind::Parameter(_))));
                matches.add(
                    Op::Extend,
                    values.into_iter().map(|it| (self.columns.hidden("unused"), it)).collect(),
                );
                return Ok(Some(Search { matches, is_unknown: None, is_negated: false }));
            }
            Kind::Subquery(SubqueryKind::In, subquery) => {
                (BinaryOperator::Eq, false, subquery.take())
            }
            Kind::Subquery(SubqueryKind::Quantified { op, is_all }, subquery) => {
                (op.clone(), *is_all, subquery.take())
            }
            _ => return Ok(None),
        };
        let mut operands = std::mem::take(&mut expr.args);
        for operand in operands.iter_mut().filter(|it| it.is_volatile() || it.has_subquery()) {
            let id = self.columns.add("operand", self.type_of(operand), 0);
            self.value(operand, rows, &[])?;
            rows.add(Op::Extend, vec![(id, std::mem::replace(operand, id.into()))]);
        }
        let (input, candidates) = self.candidates(subquery);
        let copy = self.copies.of(&input)?;
        let is_equality = op == if is_all { BinaryOperator::NotEq } else { BinaryOperator::Eq };
        let pairs =
            operands.iter().zip(&candidates).map(|(one, other)| one.clone().equals(other.clone()));
        let row = |values: &[Expr]| {
            if let [only] = values { only.clone() } else { Expr::call("struct", values) }
        };
        let test = match pairs.reduce(Expr::and) {
            Some(all) if is_equality => all,
            _ => row(&operands).binary(op, row(&candidates)).negated_if(is_all),
        };
        let is_unknown = self.is_unknown(copy, &test, operands, candidates);
        Ok(Some(Search {
            matches: input.filter(test.conjuncts()),
            is_unknown: Some(is_unknown),
            is_negated: is_all,
        }))
    }

    /// Returns the rows of a subquery in a form that can be read twice, and its values. Those stay
    /// expressions if they can, so that a literal among them is compared as one.
    fn candidates(&mut self, subquery: Rel) -> (Rel, Vec<Expr>) {
        let values = Vec::from_iter(subquery.columns().into_iter().map(Expr::from));
        if !subquery.is_repeatable()
            && subquery.outer_columns().is_empty()
            && !subquery.reads_work_table()
        {
            return (subquery.shared(self.copies.new_id(), Sharing::Required), values);
        }
        match subquery.op.is_volatile() || subquery.op.exprs().into_iter().any(Expr::has_subquery) {
            true => (subquery, values),
            false => split(subquery),
        }
    }

    /// Returns whether `test` is NULL for any row.
    fn is_unknown(
        &mut self,
        input: Rel,
        test: &Expr,
        operands: Vec<Expr>,
        candidates: Vec<Expr>,
    ) -> Expr {
        let is_row = 1 < operands.len();
        let [is_operand_null, is_candidate_null] = [operands, candidates].map(|values| {
            let each = values.into_iter().map(|it| it.unary(Unary::IsNull));
            each.reduce(|any, next| any.binary(BinaryOperator::Or, next)).expect("there is a value")
        });
        if is_row {
            // Rows without a NULL are not compared with one another.
            let unknown = test.clone().unary(Unary::IsNull);
            let any = self.exists(input.clone().filter(vec![unknown.clone()]));
            let with_null = self.exists(input.filter(vec![is_candidate_null, unknown]));
            return Expr::case([is_operand_null, any, with_null]);
        }
        // 2 if a candidate is NULL, 1 if none is, and NULL if there is none.
        let worst = Expr::case([is_candidate_null, Expr::integer(2), Expr::integer(1)]);
        let needed = Expr::case([is_operand_null, Expr::integer(1), Expr::integer(2)]);
        self.aggregated(input, Expr::aggregate("max", worst))
            .binary(BinaryOperator::GtEq, needed)
            .unary(Unary::IsTrue)
    }

    fn result(&mut self, Search { matches, is_unknown, is_negated }: Search) -> Expr {
        let or_null = |is_found: Expr, is_unknown: Expr| {
            is_found.binary(BinaryOperator::Or, is_unknown.and(Expr::NULL.cast(DataType::Boolean)))
        };
        is_unknown.into_iter().fold(self.exists(matches), or_null).negated_if(is_negated)
    }

    fn exists(&mut self, mut rows: Rel) -> Expr {
        if rows.outer_columns().is_empty() {
            rows = Op::Limit { offset: None, count: Some(Expr::integer(1)) }.over([rows]);
        }
        let count = self.aggregated(rows, Expr::aggregate("count", Expr::integer(1)));
        count.binary(BinaryOperator::Gt, Expr::integer(0)).unary(Unary::IsTrue)
    }

    /// Returns the scalar subquery for one aggregate.
    fn aggregated(&mut self, rows: Rel, call: Expr) -> Expr {
        let id = self.columns.hidden(call.function());
        Kind::Subquery(SubqueryKind::Scalar, Box::new(rows.total(vec![(id, call)]).keep([id])))
            .of([])
    }
}

/// Returns what holds whenever `CASE` or `coalesce` evaluates an operand. `is_plain` tells, for each
/// operand before it, whether that can be evaluated again.
fn conditions_to_reach(expr: &Expr, is_plain: &[bool]) -> Vec<Expr> {
    let earlier = expr.args.iter().enumerate().take(is_plain.iter().take_while(|it| **it).count());
    let mut arms = Vec::new();
    match expr.kind {
        Kind::Case { has_operand } if !has_operand || is_plain.first() == Some(&true) => {
            let tests = (usize::from(has_operand)..is_plain.len()).step_by(2);
            for nth in tests.take_while(|nth| is_plain[*nth]) {
                let when = expr.args[nth].clone();
                arms.push(if has_operand { expr.args[0].clone().equals(when) } else { when });
                arms.push(Expr::integer((nth + 1 == is_plain.len()).into()));
            }
        }
        _ if expr.function() == "coalesce" => {
            for (_, value) in earlier {
                arms.extend([value.clone().unary(Unary::IsNotNull), Expr::integer(0)]);
            }
        }
        _ => {}
    }
    let Some(last) = arms.last() else { return Vec::new() };
    arms.push(Expr::integer((*last == Expr::integer(0)).into()));
    vec![super::is_one(Expr::case(arms))]
}
