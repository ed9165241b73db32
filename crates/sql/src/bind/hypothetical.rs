//! Hypothetical-set aggregates, as counts of the rows that precede the hypothetical one.

use arrow::datatypes::DataType;
use sqlparser::ast::BinaryOperator::{Divide, Gt, Lt, Or, Plus};

use super::Binder;
use crate::error::{Result, invalid, refuse};
use crate::expr::{Call, Expr, Kind, Literal, SortKey, Unary};

pub(super) const RANKS: [&str; 4] = ["cume_dist", "dense_rank", "percent_rank", "rank"];

/// Returns whether a row sorts before some values, or else `is_peer_counted` if it has them all.
fn precedes(keys: &[SortKey], values: Vec<Expr>, is_peer_counted: bool) -> Expr {
    let mut arms = Vec::new();
    for ((key, order), value) in keys.iter().zip(values) {
        let by_null = if order.has_nulls_first { key } else { &value }.clone().unary(Unary::IsNull);
        arms.push(Kind::IsDistinct { is_negated: false }.of([key.clone(), value.clone()]));
        arms.push(
            key.clone().binary(if order.is_ascending { Lt } else { Gt }, value).binary(Or, by_null),
        );
    }
    arms.push(Literal::Boolean(is_peer_counted).into());
    Expr::case(arms)
}

impl Binder<'_> {
    pub(super) fn hypothetical(
        &mut self,
        call: &Call,
        mut values: Vec<Expr>,
        keys: &[SortKey],
    ) -> Result<Expr> {
        let (name, filter) =
            (call.name.as_str(), values.pop_if(|_| call.has_filter).unwrap_or(Expr::TRUE));
        if values.len() != keys.len() || call.is_distinct {
            return invalid(format!(
                "{name} takes one argument for each sort key, and no DISTINCT"
            ));
        }
        refuse(&[(
            !values.iter().all(Expr::is_constant),
            "a hypothetical row that is not constant",
        )])?;
        let is_before = filter.clone().and(precedes(keys, values, name == "cume_dist"));
        refuse(&[(
            is_before.is_volatile(),
            "a volatile function in a hypothetical-set aggregate",
        )])?;
        self.copies.count_expr(&is_before)?;
        let row = Expr::call("struct", Vec::from_iter(keys.iter().map(|it| it.0.clone())));
        let mut count = |condition| {
            let count = Call {
                name: "count".to_owned(),
                arguments: vec![None],
                has_filter: true,
                is_distinct: name == "dense_rank",
                ..Call::default()
            };
            self.add_aggregate(Kind::Aggregate(Box::new(count)).of([row.clone(), condition]))
        };
        let (before, next) = (count(is_before)?, |it: Expr| it.binary(Plus, Expr::integer(1)));
        let result = match name {
            "cume_dist" => {
                next(before).cast(DataType::Float64).binary(Divide, next(count(filter)?))
            }
            "percent_rank" => before
                .cast(DataType::Float64)
                .binary(Divide, Expr::call("greatest", [count(filter)?, Expr::integer(1)])),
            _ => next(before),
        };
        Ok(Kind::Named(name.to_owned()).of([result]))
    }
}
