//! Series of instants in a zone with summer time. The catalog's ends at a skipped local time.

use arrow::datatypes::DataType;

use super::library::overload;
use super::times::constant_interval;
use super::value::Value;
use super::zones::is_local;
use crate::expr::{Call, Evaluator, Kind};
use crate::sql_type::SqlType;

/// Returns the series for typed arguments, unless the catalog's is right.
pub(super) fn local_series(args: &[Value]) -> Option<Value> {
    let [first, last, step, rest @ ..] = args else { return None };
    let (DataType::Timestamp(unit, Some(zone)), DataType::Timestamp(other, _)) =
        (first.data_type(), last.data_type())
    else {
        return None;
    };
    let mut args = args.to_vec();
    if rest.is_empty() {
        let is_time =
            constant_interval(&step.expr).is_some_and(|it| (it.months, it.days) == (0, 0));
        args.push((is_local(&zone) && !is_time).then(|| Value::text(format!(":{zone}")))?);
    }
    let to = DataType::new_list(DataType::Timestamp(unit.min(other), Some(zone)), true);
    let function = overload("local_series", &args)?;
    let call = Call::named(function.name(), args.len());
    let own = SqlType::of(&to);
    let call = Call { evaluator: Evaluator::Library(function, to), ..call };
    Some(Value::of(Kind::Call(Box::new(call)), args, own))
}
