//! Constructors for the queries that the engine derives for DDL, defaults, checks and scans.

use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Ident, ObjectName, Query, Select, SelectItem, SetExpr, TableAlias,
    TableFactor, TableWithJoins, Value,
};
use datafusion::sql::sqlparser::parser::Parser;

use super::DIALECT;

/// The nodes whose many other clauses are absent.
static PLAIN: LazyLock<Query> = LazyLock::new(|| template("SELECT * FROM t"));

/// Parses a query of our own, whose parts the caller replaces.
pub(crate) fn template(text: &'static str) -> Query {
    *Parser::new(&DIALECT)
        .try_with_sql(text)
        .and_then(|mut it| it.parse_query())
        .expect("a template is valid SQL")
}

/// Returns the body of a query from this module.
pub(crate) fn select_of(query: &mut Query) -> &mut Select {
    let SetExpr::Select(select) = query.body.as_mut() else {
        unreachable!("it was built as a SELECT")
    };
    select
}

/// The `FROM` and `WHERE` clauses of a query.
#[derive(Clone, Default)]
pub(crate) struct Rows {
    from: Vec<TableWithJoins>,
    condition: Option<Expr>,
}

impl Rows {
    pub(crate) fn of(relation: TableFactor) -> Self {
        Self { from: vec![TableWithJoins { relation, joins: Vec::new() }], condition: None }
    }

    pub(crate) fn filter(mut self, conditions: impl IntoIterator<Item = Expr>) -> Self {
        self.condition =
            self.condition.into_iter().chain(conditions.into_iter().map(nested)).reduce(and);
        self
    }

    pub(crate) fn select(self, items: impl IntoIterator<Item = SelectItem>) -> Query {
        let mut query = PLAIN.clone();
        let select = select_of(&mut query);
        (select.projection, select.from, select.selection) =
            (items.into_iter().collect(), self.from, self.condition);
        query
    }
}

pub(crate) fn name(exact: &str) -> Ident {
    Ident::with_quote('"', exact)
}

pub(crate) fn alias(name: Ident) -> TableAlias {
    TableAlias { explicit: true, name, columns: Vec::new(), at: None }
}

pub(crate) fn table(parts: Vec<Ident>, called: Option<Ident>) -> TableFactor {
    let mut factor = select_of(&mut PLAIN.clone()).from.remove(0).relation;
    if let TableFactor::Table { name, alias: own, .. } = &mut factor {
        (*name, *own) = (ObjectName::from(parts), called.map(alias));
    }
    factor
}

pub(crate) fn subquery(query: Query, called: &str) -> TableFactor {
    TableFactor::Derived {
        lateral: false,
        subquery: query.into(),
        alias: Some(alias(name(called))),
        sample: None,
    }
}

pub(crate) fn column(table: &[Ident], exact: &str) -> Expr {
    match table {
        [] => Expr::Identifier(name(exact)),
        _ => Expr::CompoundIdentifier([table, &[name(exact)]].concat()),
    }
}

pub(crate) fn item(expr: Expr, called: &str) -> SelectItem {
    SelectItem::ExprWithAlias { expr, alias: name(called) }
}

pub(crate) fn text(text: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(text.to_owned()))
}

pub(crate) fn number(number: usize) -> Expr {
    Expr::value(Value::Number(number.to_string(), false))
}

pub(crate) fn nested(expr: Expr) -> Expr {
    Expr::Nested(expr.into())
}

pub(crate) fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    Expr::BinaryOp { left: left.into(), op, right: right.into() }
}

pub(crate) fn and(left: Expr, right: Expr) -> Expr {
    binary(left, BinaryOperator::And, right)
}
