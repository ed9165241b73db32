//! `regclass`, `regtype` and `regnamespace`: OIDs that are read and written as names.

use arrow::datatypes::DataType;
use sqlparser::ast::BinaryOperator;

use super::Binder;
use super::catalog_types::{CatalogType, oid_alias};
use crate::expr::{Expr, Kind};

/// Each has a function of its name that returns the OID.
const ALIASES: [&str; 3] = ["regclass", "regnamespace", "regtype"];

/// Returns the alias that a cast or a call results in.
pub(super) fn alias_of(value: &Expr) -> Option<&'static str> {
    let name = match &value.kind {
        Kind::Cast { to, .. } => oid_alias(to)?,
        Kind::Named(_) => return alias_of(&value.args[0]),
        _ => value.function().trim_start_matches("to_"),
    };
    ALIASES.into_iter().find(|it| *it == name)
}

/// Converts the names in an array that is written out and cast to `regtype[]` or the like.
fn look_up_elements(cast: &mut Expr, is_name: impl Fn(&Expr) -> bool) {
    if let (Kind::Cast { to, is_try: false }, [array]) = (&cast.kind, &mut cast.args[..])
        && let DataType::List(element) = to.data_type()
        && let Some(alias) = oid_alias(element).filter(|it| ALIASES.contains(it))
        && array.kind == Kind::Array
        && array.args.iter().any(&is_name)
    {
        for value in array.args.iter_mut().filter(|it| it.as_text().is_some() || is_name(it)) {
            *value = Expr::call(alias, [value.take()]);
        }
    }
}

impl Binder<'_> {
    /// Replaces a value of an alias by the name of its object.
    pub(super) fn write_as_name(&self, value: &mut Expr) {
        if let Some(CatalogType::OidAlias(alias)) = self.catalog_type(value) {
            *value = match alias {
                "regtype" => Expr::call("format_type", [value.take(), Expr::integer(-1)]),
                _ => Expr::call(&format!("{alias}out"), [value.take()]),
            };
        }
    }

    /// Converts between names and OIDs where a cast or a text function needs it.
    pub(super) fn on_oid_aliases(&self, mut expr: Expr) -> Expr {
        let is_name = |value: &Expr| match value.as_text() {
            Some(text) => text.parse::<u32>().is_err(),
            None => matches!(value.kind, Kind::Parameter(_)),
        };
        let is_text = |value: &Expr| self.type_of(value).is_text();
        if !self.is_condition {
            look_up_elements(&mut expr, is_name);
        }
        let takes_names = match &expr.kind {
            _ if self.is_condition => false,
            Kind::Cast { to, is_try: false } => match (alias_of(&expr), &expr.args[0]) {
                (Some("regclass"), _) => return Expr::call("regclass", expr.args),
                (Some(alias), value) if is_name(value) || is_text(value) => {
                    return Kind::Named("oid".to_owned()).of([Expr::call(alias, expr.args)]);
                }
                // The catalog shows a function by its name.
                (None, value)
                    if oid_alias(to) == Some("regproc")
                        && (is_name(value)
                            || self.catalog_type(value) == Some(CatalogType::Regproc)) =>
                {
                    let short = value.as_text().map(|it| it.trim_start_matches("pg_catalog."));
                    return short.map_or_else(|| value.clone(), Expr::text);
                }
                _ => *to.data_type() == DataType::Utf8,
            },
            Kind::Binary(BinaryOperator::StringConcat) => {
                expr.args.iter().any(|it| self.catalog_type(it).is_some())
                    && expr.args.iter().all(|it| self.depth_of(it) == 0)
            }
            _ => matches!(expr.function(), "concat" | "concat_ws" | "format"),
        };
        if takes_names {
            expr.args.iter_mut().for_each(|it| self.write_as_name(it));
        }
        expr
    }
}
