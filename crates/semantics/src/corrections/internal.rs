//! The calls of the binder's own functions: see [`Internal`].

use datafusion::common::DFSchema;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, lit};

use alluvium_rows::cast::DateOrder;
use alluvium_sql::Internal;

use super::arithmetic::{AsDouble, Nonzero, Power, Quotient, RoundNumeric, Rounded};
use super::arrays::AnyOf;
use super::documents::document_key;
use super::function::Function as _;
use super::instants::{Instant, Seconds, WithoutYearZero};
use super::printing::{Assigned, PrintedElements, RoundedFloats, Trimmed};
use super::rewrite::type_of;
use super::subqueries::{OnlyRow, OrEmpty, Positions, RowCount, RowKey};
use super::zones::LocalSum;
use super::{date_order, floats};
use crate::mode::SqlMode;

pub fn internal_call(
    function: &Internal,
    mut args: Vec<Expr>,
    schema: &DFSchema,
    mode: &SqlMode,
) -> PlanResult<Expr> {
    Ok(match function.clone() {
        Internal::OnlyRow => OnlyRow.call(args),
        Internal::OrEmpty => OrEmpty.call(args),
        Internal::Positions => Positions.call(args),
        Internal::RowCount => RowCount.call(args),
        // An argument without a type would make the key NULL.
        Internal::RowKey => {
            let typed = |arg: Expr| if type_of(&arg, schema).is_null() { lit(true) } else { arg };
            RowKey.call(args.into_iter().map(typed).collect())
        }
        Internal::AnyOf => AnyOf.call(args),
        Internal::DocumentKey { is_by_value } => document_key(args.remove(0), is_by_value),
        Internal::Stored => {
            if mode.style.date_order != DateOrder::Mdy {
                date_order::apply(&mut args[0], schema, DateOrder::Mdy)?;
            }
            args.remove(0)
        }
        Internal::Slot(slot) => super::slots::given(slot, type_of(&args[0], schema)),
        Internal::Assigned(field) => {
            let (column, to) = (field.name().clone(), field.data_type().clone());
            Assigned { column, to, mode: mode.clone() }.apply(&mut args[0])?;
            args.remove(0)
        }
        Internal::Unrounded(_) | Internal::Narrowed { .. } => args.remove(0),
        Internal::Nonzero(to, underflow) => {
            Nonzero { to, underflow }.apply(&mut args[0])?;
            args.remove(0)
        }
        Internal::AsDouble(_) => AsDouble.call(args),
        Internal::RoundNumeric => RoundNumeric.call(args),
        Internal::Rounded(rounding) => Rounded(rounding).call(args),
        Internal::Quotient { to, underflow } => Quotient { to, underflow }.call(args),
        Internal::Power(exponent, to) => Power { exponent, to }.call(args),
        Internal::FloatArithmetic(op) => floats::arithmetic(&op, args),
        Internal::FloatFunction(name) => floats::function(name, args),
        Internal::Instant => Instant.call(args),
        Internal::Seconds { is_total } => Seconds { is_total }.call(args),
        Internal::WithoutYearZero => WithoutYearZero.call(args),
        Internal::LocalSum { zone, is_difference } => LocalSum { zone, is_difference }.call(args),
        Internal::Trimmed => Trimmed.call(args),
        Internal::PrintedElements => PrintedElements(mode.zone.clone()).call(args),
        Internal::RoundedFloats { keeps_type } => {
            RoundedFloats { style: mode.style, keeps_type }.call(args)
        }
    })
}
