//! `UNION`, `INTERSECT`, `EXCEPT` and `VALUES`.

use crate::expr::Literal;
use alluvium_types::{Dialect, Rules};
use sqlparser::ast::{self, SetOperator, SetQuantifier};

use super::Binder;
use super::query::Output;
use super::scope::Clause;
use super::select_list::Item;
use super::untyped::{Role, SAMPLES_MAX};
use crate::error::{Result, invalid, refuse};
use crate::expr::{Expr, Kind};
use crate::rel::{Op, Rel};

pub(super) fn is_by_name(quantifier: SetQuantifier) -> bool {
    matches!(
        quantifier,
        SetQuantifier::ByName | SetQuantifier::AllByName | SetQuantifier::DistinctByName
    )
}

/// Gives both sides the columns of either, with NULL for those that one lacks.
fn align(sides: &mut [Output; 2]) -> Result<()> {
    let mut names: Vec<String> = Vec::new();
    for item in sides.iter().flat_map(|side| &side.items) {
        names.extend((!names.contains(&item.name)).then(|| item.name.clone()));
    }
    for side in sides {
        let mut rest = std::mem::take(&mut side.items);
        for name in &names {
            let found = rest.iter().position(|it| it.name == *name).map(|nth| rest.remove(nth));
            side.items.push(found.unwrap_or_else(|| Item::named(name, Expr::NULL)));
        }
        if let Some(repeated) = rest.first() {
            return invalid(format!("column {:?} of UNION BY NAME is ambiguous", repeated.name));
        }
    }
    Ok(())
}

fn width_of(rows: &[Vec<Expr>]) -> Result<usize> {
    match rows.first().map_or(0, Vec::len) {
        width if 0 < width && rows.iter().all(|row| row.len() == width) => Ok(width),
        _ => invalid("VALUES lists must all be the same length, and not empty"),
    }
}

impl Binder<'_> {
    pub(super) fn set_operation(
        &mut self,
        op: SetOperator,
        quantifier: SetQuantifier,
        mut sides: [Output; 2],
    ) -> Result<Output> {
        if is_by_name(quantifier) {
            refuse(&[(op != SetOperator::Union, "BY NAME without UNION")])?;
            align(&mut sides)?;
        }
        if sides[0].items.len() != sides[1].items.len() {
            return invalid(format!("each {op} query must have the same number of columns"));
        }
        if sides[0].items.is_empty() {
            // Rows without columns are all equal.
            sides.iter_mut().for_each(|it| it.items.push(Item::named("row", Expr::TRUE)));
            return Ok(Output { items: Vec::new(), ..self.set_operation(op, quantifier, sides)? });
        }
        let [mut left, mut right] = sides;
        for (one, other) in left.items.iter_mut().zip(&mut right.items) {
            self.unify_text_search(vec![&mut one.expr, &mut other.expr]);
            self.unify(vec![&mut one.expr, &mut other.expr], Role::Alternative);
        }
        let inputs = [self.operand(left), self.projected(right)];
        let types = (op == SetOperator::Union).then(|| self.types().of_union(&inputs));
        let mut types = types.into_iter().flatten();
        for (first, second) in inputs[0].columns().into_iter().zip(inputs[1].columns()) {
            let other = self.columns[second].catalog_type;
            let first = &mut self.columns[first];
            first.catalog_type.take_if(|own| Some(*own) != other);
            first.merge();
            if let Some(common) = types.next() {
                first.sql_type = common;
            }
        }
        let is_all = matches!(quantifier, SetQuantifier::All | SetQuantifier::AllByName);
        Ok(self.output_of(match op {
            SetOperator::Union if is_all => Op::UnionAll.over(inputs),
            SetOperator::Union => Op::Distinct.over([Op::UnionAll.over(inputs)]),
            SetOperator::Intersect => Op::Intersect { is_all, keys: Vec::new() }.over(inputs),
            SetOperator::Except | SetOperator::Minus => {
                Op::Except { is_all, keys: Vec::new() }.over(inputs)
            }
        }))
    }

    /// A chain of unions gets no projections in between, so that it can become one operator.
    fn operand(&mut self, side: Output) -> Rel {
        let below = if side.rel.op == Op::Distinct { &side.rel.inputs[0] } else { &side.rel };
        let items = side.items.iter().map(|item| item.expr.as_column());
        match below.op == Op::UnionAll && items.eq(below.columns().into_iter().map(Some)) {
            true => side.rel,
            false => self.projected(side),
        }
    }

    pub(super) fn values(
        &mut self,
        ast::Values { explicit_row: _, value_keyword, rows }: &ast::Values,
    ) -> Result<Output> {
        refuse(&[(*value_keyword, "VALUE; write VALUES")])?;
        self.level().clause = Clause::plain("VALUES");
        let written = rows;
        let mut rows =
            rows.iter().map(|row| self.exprs(&row.content)).collect::<Result<Vec<_>>>()?;
        for nth in 0..width_of(&rows)? {
            // A double would round such an integer, so the fractions beside it are exact.
            let is_long = |cell: &Expr| matches!(cell.kind, Kind::Literal(Literal::Integer(it)) if 1 << f64::MANTISSA_DIGITS < it.unsigned_abs());
            if rows.iter().any(|row| is_long(&row[nth])) {
                for (row, written) in rows.iter_mut().zip(written) {
                    if let Kind::Literal(Literal::Double(_)) = row[nth].kind {
                        row[nth] = self.in_dialect(
                            Rules::new(Dialect::Postgresql, self.options.revision),
                            |it| it.expr(&written[nth]),
                        )?;
                    }
                }
            }
        }
        self.rows_of(rows)
    }

    /// Returns bound `VALUES` lists as a query.
    pub(super) fn rows_of(&mut self, mut rows: Vec<Vec<Expr>>) -> Result<Output> {
        let mut columns = Vec::new();
        for nth in 0..width_of(&rows)? {
            let catalog_type =
                self.unify_text_search(rows.iter_mut().map(|row| &mut row[nth]).collect());
            self.unify(rows.iter_mut().map(|row| &mut row[nth]).collect(), Role::Alternative);
            let id = self.column_for(&format!("column{}", nth + 1), &Expr::NULL);
            self.columns[id].catalog_type = catalog_type;
            let cells =
                Vec::from_iter(rows.iter().map(|row| &row[nth]).filter(|it| **it != Expr::NULL));
            // A list may be long, and is mostly of one type. A kind of text must hold for all.
            self.columns[id].sql_type =
                match self.types().common(&cells[..cells.len().min(SAMPLES_MAX)]) {
                    plain if plain.is(|_| true) => plain,
                    _ => self.types().common(&cells),
                };
            columns.push(id);
        }
        if rows.iter().flatten().all(|it| matches!(it.kind, Kind::Literal(_)) || it.is_constant()) {
            return Ok(self.output_of(Op::Values { columns, rows }.over([])));
        }
        let mut inputs = Vec::from_iter(rows.into_iter().map(|row| {
            let ids = columns.iter().map(|id| self.columns.like(*id));
            Op::Project(ids.zip(row).collect()).over([Rel::UNIT])
        }));
        Ok(self.output_of(if inputs.len() == 1 {
            inputs.remove(0)
        } else {
            Op::UnionAll.over(inputs)
        }))
    }
}
