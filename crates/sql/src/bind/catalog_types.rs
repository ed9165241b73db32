//! The types of text search and of the columns of `pg_catalog`, and the system column `tableoid`.
//!
//! Their values are plain text, integers and arrays. The binder tracks the type beside the Arrow
//! type, and adds what differs to each operation.

use arrow::datatypes::{DataType, Field};
use sqlparser::ast::BinaryOperator;

use super::Binder;
use super::oid_aliases::alias_of;
use super::scope::Scope;
use crate::columns::Column;
use crate::expr::{Expr, Kind, SubqueryKind};
use crate::rel::Computed;
use crate::sql_type::SqlType;

/// The metadata of a field of [`crate::Catalog::extension_type`] that names `oid` or an alias of it.
const OID_ALIAS: &str = "pg.oid_alias";

const VECTORS: &str = "indclass indcollation indkey indoption partattrs partclass partcollation \
    prattrs proargtypes stxkeys tgattr";
const FUNCTIONS: &str = "aggcombinefn aggdeserialfn aggfinalfn aggfnoid aggmfinalfn aggminvtransfn \
    aggmtransfn aggserialfn aggtransfn amhandler amproc conproc oprcode oprjoin oprrest prosupport \
    prsend prsheadline prslextype prsstart prstoken rngcanonical rngsubdiff tmplinit tmpllexize \
    trffromsql trftosql typanalyze typinput typmodin typmodout typoutput typreceive typsend \
    typsubscript";

/// A type of PostgreSQL's catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CatalogType {
    /// `"char"`. Only `typtype` has it, for asyncpg; the other such columns are released as text.
    Char,
    /// Text whose subscripts, from zero, are its characters.
    Name,
    Oid,
    /// `regclass` or another OID that converts to the name of its object.
    OidAlias(&'static str),
    OidArray,
    /// The name of a function, which converts to its OID.
    Regproc,
    /// The OIDs of types, which convert to their names.
    RegtypeArray,
    TsQuery,
    TsVector,
    /// `int2vector` or `oidvector`: an array with subscripts from zero, written with spaces.
    Vector,
}

impl CatalogType {
    /// PostgreSQL prefixes the columns of each catalog, so a name is enough.
    fn of_column(column: &Column) -> Option<Self> {
        let is_among = |names: &str| names.split(' ').any(|it| it == column.name);
        Some(match column.name.as_str() {
            "typtype" => Self::Char,
            _ if is_among(VECTORS) => Self::Vector,
            _ if is_among(FUNCTIONS) => Self::Regproc,
            name if name.ends_with("name") => Self::Name,
            name if name.ends_with("id") && column.sql_type == SqlType::INTEGER => Self::Oid,
            _ => return None,
        })
    }

    /// Returns the type of a cast to an array of OIDs.
    #[must_use]
    pub fn of_array(data_type: &DataType) -> Option<Self> {
        let DataType::List(element) = data_type else { return None };
        match oid_alias(element)? {
            "oid" => Some(Self::OidArray),
            "regtype" => Some(Self::RegtypeArray),
            _ => None,
        }
    }
}

pub(super) fn oid_alias(field: &Field) -> Option<&str> {
    field.metadata().get(OID_ALIAS).map(String::as_str)
}

fn vector_text(vector: Expr) -> Expr {
    Expr::call("array_to_string", [vector, Expr::text(" ")])
}

fn plus(value: Expr, amount: i64) -> Expr {
    value.cast(DataType::Int64).binary(BinaryOperator::Plus, Expr::integer(amount))
}

impl Binder<'_> {
    /// Types the columns of a catalog table, and hides `tableoid` from `*`.
    pub(super) fn as_catalog_table(&mut self, scope: &mut Scope) {
        let mut columns = std::mem::take(&mut scope.columns);
        for id in &columns {
            self.columns[*id].catalog_type = CatalogType::of_column(&self.columns[*id]);
        }
        let system = columns.pop_if(|id| self.columns[*id].name == "tableoid");
        *scope = Scope::of_table(Vec::new(), columns);
        scope.tables[0].system = system;
    }

    pub(super) fn catalog_type(&self, value: &Expr) -> Option<CatalogType> {
        let first = || self.catalog_type(value.args.first()?);
        let is_kept = |it: &CatalogType| {
            matches!(
                it,
                CatalogType::OidAlias(_)
                    | CatalogType::OidArray
                    | CatalogType::RegtypeArray
                    | CatalogType::TsQuery
                    | CatalogType::TsVector
            )
        };
        match (&value.kind, value.function()) {
            (Kind::Column(id), _) => {
                let column = &self.columns[*id];
                column.catalog_type.or_else(|| self.catalog_type(column.call.as_ref()?))
            }
            (Kind::Subquery(SubqueryKind::Scalar, rel), _) => {
                self.columns[*rel.columns().first()?].catalog_type
            }
            _ if let Some(alias) = alias_of(value) => Some(CatalogType::OidAlias(alias)),
            (Kind::Cast { to, .. }, _) => CatalogType::of_array(to.data_type()),
            (Kind::Case { has_operand }, _) => {
                let arms = value.args.get(usize::from(*has_operand)..)?.chunks(2);
                let mut results = arms.filter_map(<[_]>::last);
                let first = self.catalog_type(results.next()?).filter(is_kept);
                first.or_else(|| results.find_map(|it| self.text_search_type(it)))
            }
            (
                _,
                "any_value" | "first_value" | "lag" | "last_value" | "lead" | "nth_value"
                | "nullif",
            ) => self.text_search_type(value.args.first()?),
            (_, "coalesce") if value.args.first() == Some(&Expr::NULL) => {
                self.common_text_search_type(&value.args)
            }
            (_, "coalesce") => first().filter(is_kept),
            (_, "array_agg") => (first()? == CatalogType::Oid).then_some(CatalogType::OidArray),
            (_, function) => super::text_search::of_result(function),
        }
    }

    /// Returns the first subscript of the array that is the first argument.
    pub(super) fn lower_bound(&self, args: &[Expr]) -> i64 {
        (args.first().and_then(|it| self.catalog_type(it)) != Some(CatalogType::Vector)).into()
    }

    /// Adapts a cast, a subscript, a comparison or a call to the catalog types of its operands.
    pub(super) fn on_catalog_types(&self, expr: Expr) -> Expr {
        use CatalogType::{Name, Regproc, RegtypeArray, Vector};
        let mut expr = self.on_oid_aliases(self.on_text_search(expr));
        if let Kind::Binary(BinaryOperator::Eq | BinaryOperator::NotEq) = expr.kind {
            for (own, other) in [(0, 1), (1, 0)] {
                let value = expr.args[own].take();
                let other = || self.type_of(&expr.args[other]);
                expr.args[own] = match self.catalog_type(&value) {
                    Some(Regproc) if other().is(DataType::is_integer) => {
                        Expr::call("regproc", [value])
                    }
                    Some(Vector)
                        if expr.args[1 - own].as_text().is_some_and(|it| !it.starts_with('{')) =>
                    {
                        vector_text(value)
                    }
                    _ => value,
                };
            }
            return expr;
        }
        let Some(from) = expr.args.first().and_then(|it| self.catalog_type(it)) else {
            return expr;
        };
        match (from, &expr.kind, &mut expr.args[..]) {
            (Name, Kind::Subscript, [name, index]) => {
                return Expr::call(
                    "substr",
                    [name.take(), plus(index.take(), 1), Expr::integer(1)],
                );
            }
            (Vector, Kind::Subscript, [_, index]) => *index = plus(index.take(), 1),
            (Vector, Kind::Call(call), _)
                if matches!(&*call.name, "array_lower" | "array_upper") =>
            {
                return plus(expr, -1).cast(DataType::Int32);
            }
            (_, Kind::Cast { to, .. }, [value]) => {
                let name = self.name_of(value);
                let converted = match (from, to.data_type()) {
                    (Vector, DataType::Utf8) => vector_text(value.take()),
                    (Regproc, to) if to.is_integer() => Expr::call("regproc", [value.take()]),
                    (RegtypeArray, DataType::List(of)) if of.data_type().is_string() => {
                        Expr::call("pg_type_names", [value.take()])
                    }
                    _ => return expr,
                };
                *value = name.into_iter().fold(converted, |it, name| Kind::Named(name).of([it]));
            }
            _ => {}
        }
        expr
    }

    /// Returns a column of the statement's result. It gets its type once the plan is complete.
    pub(super) fn result_column(&mut self, name: &str, mut value: Expr) -> Computed {
        if self.is_postgresql() {
            self.write_as_name(&mut value);
        }
        let (id, catalog_type) = (self.columns.hidden(name), self.catalog_type(&value));
        self.columns[id].catalog_type = catalog_type;
        self.describe_as(id, &value);
        (id, if catalog_type == Some(CatalogType::Vector) { vector_text(value) } else { value })
    }
}
