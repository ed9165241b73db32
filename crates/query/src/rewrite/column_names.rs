//! The names of result columns: `SELECT id::TEXT` gives a column `id`, as in PostgreSQL.
//!
//! DataFusion names a cast after its qualified operand, and allows no name twice.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, OrderBy, OrderByKind, Query, SelectItem, SetExpr, VisitMut, VisitorMut,
};

use crate::parse::walk::{Walk as _, WalkMut as _};

/// Between a column's name and its place.
pub const MARK: char = '\u{2}';

/// Gives columns that are cast their names, in a question and those within it.
pub fn name_casts(statement: &mut impl VisitMut) {
    statement.walk_all(&mut NameCasts);
}

struct NameCasts;

impl VisitorMut for NameCasts {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let Query { body, order_by, .. } = query;
        each_select(body, &mut |items| casts(items, order_by.as_ref()));
        ControlFlow::Continue(())
    }
}

/// Gives columns of a question that repeat a name one of their own.
pub fn make_names_unique(query: &mut Query) {
    each_select(&mut query.body, &mut |items| rename_repeats(items));
}

#[expect(clippy::wildcard_enum_match_arm, reason = "others have no list of columns")]
fn each_select(body: &mut SetExpr, name: &mut dyn FnMut(&mut [SelectItem])) {
    match body {
        SetExpr::Select(select) => name(&mut select.projection),
        SetExpr::Query(query) => each_select(&mut query.body, name),
        SetExpr::SetOperation { left, right, .. } => {
            each_select(left, name);
            each_select(right, name);
        }
        _ => {}
    }
}

fn is_all(item: &SelectItem) -> bool {
    matches!(item, SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..))
}

/// Returns the column that an expression is, whatever it is cast to.
#[expect(clippy::wildcard_enum_match_arm, reason = "others are calculated")]
fn column(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Identifier(name) => Some(&name.value),
        Expr::CompoundIdentifier(parts) => parts.last().map(|name| name.value.as_str()),
        Expr::Cast { expr, .. } | Expr::Nested(expr) => column(expr),
        _ => None,
    }
}

fn is_plain(expr: &Expr) -> bool {
    matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
}

fn casts(items: &mut [SelectItem], order: Option<&OrderBy>) {
    let called = |item: &SelectItem| match item {
        SelectItem::UnnamedExpr(expr) => column(expr).map(str::to_owned),
        SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
        SelectItem::ExprWithAliases { .. }
        | SelectItem::Wildcard(_)
        | SelectItem::QualifiedWildcard(..) => None,
    };
    let (names, has_all): (Vec<_>, bool) =
        (items.iter().map(called).collect(), items.iter().any(is_all));
    for (place, item) in items.iter_mut().enumerate() {
        let SelectItem::UnnamedExpr(expr) = item else { continue };
        let Some(name) = column(expr).filter(|_| !is_plain(expr)) else { continue };
        let has_name = |(other, named): (usize, &Option<String>)| {
            other != place && named.as_deref() == Some(name)
        };
        // Behind ORDER BY a name alone is that of the answer's column, and within an expression that of the table's.
        let is_shared = has_all
            || names.iter().enumerate().any(has_name)
            || order.is_some_and(|order| is_within(name, expr, order));
        let alias = if is_shared { marked(name, place) } else { name.to_owned() };
        let (expr, alias) = (expr.clone(), Ident::with_quote('"', alias));
        *item = SelectItem::ExprWithAlias { expr, alias };
    }
}

fn marked(name: &str, place: usize) -> String {
    format!("{name}{MARK}{place}")
}

/// Says whether an answer is ordered by what is calculated from a column, or by one that is called by its table.
fn is_within(name: &str, cast: &Expr, order: &OrderBy) -> bool {
    let OrderByKind::Expressions(parts) = &order.kind else { return false };
    parts.iter().map(|part| &part.expr).any(|expr| {
        let is_column = |part: &Expr| is_plain(part) && column(part) == Some(name);
        !matches!(expr, Expr::Identifier(_)) && expr != cast && expr.any_expr(is_column)
    })
}

/// Names that a list of columns has so far.
#[derive(Default)]
struct Seen {
    /// What is calculated, as a plan calls it, and columns as they are written.
    texts: BTreeSet<String>,
    /// Columns that are called by their tables: two of one name may be of different ones.
    qualified: BTreeSet<String>,
    /// Columns without a table, and names that were given.
    given: BTreeSet<String>,
}

impl Seen {
    /// Adds what is not named; says whether a plan has its name already.
    #[expect(clippy::wildcard_enum_match_arm, reason = "others are calculated")]
    fn add(&mut self, expr: &Expr) -> bool {
        match expr {
            Expr::Identifier(name) => self.give(&name.value),
            Expr::CompoundIdentifier(parts) => {
                let name = parts.last().map(|name| name.value.clone()).unwrap_or_default();
                let is_given = self.given.contains(&name);
                self.qualified.insert(name);
                !self.texts.insert(expr.to_string()) || is_given
            }
            other => !self.texts.insert(without_casts(other)),
        }
    }

    /// Adds a name; says whether it was there.
    fn give(&mut self, name: &str) -> bool {
        !self.given.insert(name.to_owned()) || self.qualified.contains(name)
    }
}

fn rename_repeats(items: &mut [SelectItem]) {
    let has_all = items.iter().any(is_all);
    let mut seen = Seen::default();
    for (place, item) in items.iter_mut().enumerate() {
        let (expr, name) = match item {
            SelectItem::UnnamedExpr(expr) => {
                // A column may be among all, too.
                let is_repeated = seen.add(expr) || (has_all && is_plain(expr));
                if !is_repeated {
                    continue;
                }
                (expr.clone(), column(expr).map_or_else(|| expr.to_string(), str::to_owned))
            }
            SelectItem::ExprWithAlias { expr, alias } if seen.give(&alias.value) => {
                (expr.clone(), alias.value.clone())
            }
            SelectItem::ExprWithAlias { .. }
            | SelectItem::ExprWithAliases { .. }
            | SelectItem::Wildcard(_)
            | SelectItem::QualifiedWildcard(..) => continue,
        };
        let alias = Ident::with_quote('"', marked(&name, place));
        *item = SelectItem::ExprWithAlias { expr, alias };
    }
}

/// Returns an expression as a plan calls it: by what is cast, not by the cast.
fn without_casts(expr: &Expr) -> String {
    let mut bare = expr.clone();
    bare.walk_all(&mut WithoutCasts);
    bare.to_string()
}

struct WithoutCasts;

impl VisitorMut for WithoutCasts {
    type Break = ();

    #[expect(clippy::wildcard_enum_match_arm, reason = "others are called what they are")]
    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let bare = match expr {
            Expr::Cast { expr, .. } | Expr::Nested(expr) => expr.as_ref().clone(),
            Expr::TypedString(typed) => Expr::Value(typed.value.clone()),
            // A subquery has the name of its column, and `count(*)` has the same one in any table.
            Expr::Subquery(query) => match query.body.as_select().map(|it| &it.projection[..]) {
                Some([SelectItem::UnnamedExpr(item)]) => column(item)
                    .map_or_else(|| item.clone(), |name| Expr::Identifier(Ident::new(name))),
                _ => return ControlFlow::Continue(()),
            },
            _ => return ControlFlow::Continue(()),
        };
        *expr = bare;
        ControlFlow::Continue(())
    }
}
