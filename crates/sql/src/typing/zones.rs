//! The time zone of a session in calls. An engine applies it to casts.
//!
//! Values stay instants. Only an operand whose local time is read gets a type that names the zone.

use std::sync::Arc;

use alluvium_functions::Type;
use alluvium_rows::cast::with_zone;
use alluvium_types::Dialect;
use arrow::datatypes::{DataType, TimeUnit};

use super::Types;
use super::library::overload;
use super::value::Value;
use crate::catalog::Callee;
use crate::expr::Kind;

/// Returns the zone that a type of instants, or of lists of them, names.
#[must_use]
pub fn zone_named_by(data_type: &DataType) -> Option<&str> {
    match data_type {
        DataType::Timestamp(_, zone) => zone.as_deref(),
        DataType::List(element) => zone_named_by(element.data_type()),
        _ => None,
    }
}

pub(super) fn is_local(zone: &str) -> bool {
    !matches!(zone, "UTC" | "+00:00")
}

/// Returns the zone in which a session reads and computes the instants of a type, unless that is
/// the one that the type names.
#[must_use]
pub fn local_zone(
    data_type: &DataType,
    dialect: Dialect,
    session: Option<&str>,
) -> Option<Arc<str>> {
    let is_postgresql = dialect == Dialect::Postgresql;
    let zone = match (zone_named_by(data_type)?, session) {
        (own, _) if !is_local(own) => session,
        (own, Some(zone)) => (is_postgresql || own == zone).then_some(zone),
        (_, None) => is_postgresql.then_some("UTC"),
    };
    zone.map(Arc::from)
}

/// Casts a date, a local time or text to an instant.
pub(super) fn to_instant(value: &mut Value) {
    let unit = match value.data_type() {
        DataType::Timestamp(unit, None) => unit,
        DataType::Date32 | DataType::Date64 | DataType::Utf8 => TimeUnit::Microsecond,
        _ => return,
    };
    value.cast_to(&DataType::Timestamp(unit, Some("UTC".into())));
}

impl Types<'_> {
    pub(super) fn zone_for(&self, data_type: &DataType) -> Option<Arc<str>> {
        local_zone(data_type, self.dialect, self.zone)
    }

    /// The PostgreSQL dialect ignores the zone that the type of a column names.
    pub(super) fn without_named_zone(&self, mut value: Value) -> Value {
        if self.is_postgresql() && matches!(value.expr.kind, Kind::Column(_) | Kind::Subquery(..)) {
            let own = value.data_type();
            if zone_named_by(&own).is_some_and(is_local) {
                value.cast_to(&with_zone(&own, &"UTC".into()));
            }
        }
        value
    }

    /// Has the types of some instants name the session's zone.
    pub(super) fn name_zone(&self, values: &mut [Value]) {
        for value in values.iter_mut().filter(|_| self.zone.is_some()) {
            let own = value.data_type();
            if let Some(zone) = self.zone_for(&own) {
                value.cast_to(&with_zone(&own, &zone));
            }
        }
    }

    /// Has a function read the local times of its arguments in the session's zone.
    pub(super) fn localize(&self, callee: &mut Callee, args: &mut Vec<Value>) {
        let Some(zone) = self.zone else { return };
        let named = Value::text(format!(":{zone}"));
        let is_local = |it: &Value| self.zone_for(&it.data_type()).is_some();
        let is_strftime = |it: &Value| it.string().is_some_and(|it| it.contains('%'));
        match (callee.library.unwrap_or(&callee.name), &mut args[..]) {
            ("date_trunc", [_, time]) if is_local(time) => args.push(named),
            ("make_timestamptz", [_, _, _, _, _, _]) => args.push(named),
            ("to_timestamp", [_, format]) if self.is_postgresql() || !is_strftime(format) => {
                *callee = self.catalog.callee("to_timestamp_in");
                args.push(named);
            }
            ("age", all) => {
                for time in all.iter_mut().filter(|it| is_local(it)) {
                    time.cast_to(&DataType::Timestamp(TimeUnit::Microsecond, None));
                }
            }
            ("date_bin", [_, time, origin]) if is_local(time) => to_instant(origin),
            ("timezone", [_, day]) if day.data_type() == DataType::Date32 => to_instant(day),
            ("to_char", [day, _]) if self.is_revised() && day.data_type() == DataType::Date32 => {
                to_instant(day);
                self.name_zone(args);
            }
            ("array_to_string" | "to_local_time", all) => self.name_zone(all),
            (_, _) if callee.library.is_none() => {}
            (name, all) => {
                let function = overload(name, all);
                let each = all.iter_mut().zip(function.iter().flat_map(|it| it.parameters()));
                each.filter(|(_, to)| **to == Type::Timestamptz).for_each(|(it, _)| to_instant(it));
                self.name_zone(all);
            }
        }
    }
}
