//! The values that `RETURNING` reads besides the changed row: columns of other tables, and
//! `merge_action()`. The actions compute them, and they follow each row as further columns.

#![expect(clippy::wildcard_enum_match_arm, reason = "few nodes name a column or a table")]

use crate::snapshot::DatasetAt;
use crate::snapshot::uncommitted::BoundColumns;
use alluvium_types::{Field, Schema};
use datafusion::sql::sqlparser::ast::AccessExpr;
use datafusion::sql::sqlparser::tokenizer::Span;
use std::ops::ControlFlow;
use std::sync::Arc;

use alluvium_types::FieldId;
use datafusion::sql::sqlparser::ast::{
    Expr, Ident, JoinConstraint, JoinOperator, SelectItem,
    SelectItemQualifiedWildcardKind as Qualified, TableFactor, TableWithJoins, VisitorMut,
};

use super::create_table::bound_columns;
use super::modify::{Modification, RETURNED_TABLE, Target};
use crate::error::{Error, unsupported};
use crate::parse::build::{self, Rows};
use crate::parse::walk::WalkMut as _;
use crate::parse::{Names, Relation};
use crate::plan::Planner;
use crate::scope::QueryScope;

/// Begins the name of each further column.
pub(super) const CAPTURED: &str = "?captured ";

const UNKNOWN_STAR: &str =
    "RETURNING * over USING, NATURAL or a subquery without an alias; list the columns";

pub(super) fn is_merge_action(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(call) if call.to_string().eq_ignore_ascii_case("merge_action()"))
}

fn captured_name(nth: usize) -> String {
    format!("{CAPTURED}{nth}")
}

fn star_of(table: &Ident) -> SelectItem {
    SelectItem::QualifiedWildcard(
        Qualified::ObjectName(vec![table.clone()].into()),
        Default::default(),
    )
}

/// Returns the names of some tables, if `*` is all columns of each in turn.
fn names_of(tables: &[TableWithJoins]) -> Option<Vec<Ident>> {
    use JoinOperator::{CrossJoin, FullOuter, Inner, Join, Left, LeftOuter, Right, RightOuter};
    let mut names = Vec::new();
    for table in tables {
        for join in &table.joins {
            let (Join(on) | Inner(on) | Left(on) | LeftOuter(on) | Right(on) | RightOuter(on)
            | FullOuter(on) | CrossJoin(on)) = &join.join_operator
            else {
                return None;
            };
            matches!(on, JoinConstraint::On(_) | JoinConstraint::None).then_some(())?;
        }
        for factor in [&table.relation].into_iter().chain(table.joins.iter().map(|it| &it.relation))
        {
            match factor {
                TableFactor::Table { name, alias: None, .. } => {
                    let relation = Relation::of(name)?;
                    names.push(Ident {
                        value: relation.name().name,
                        ..relation.parts.last()?.clone()
                    });
                }
                TableFactor::NestedJoin { table_with_joins, alias: None } => {
                    names.extend(names_of(std::slice::from_ref(table_with_joins))?)
                }
                TableFactor::Table { alias, .. }
                | TableFactor::Derived { alias, .. }
                | TableFactor::Function { alias, .. }
                | TableFactor::NestedJoin { alias, .. }
                | TableFactor::UNNEST { alias, .. } => names.push(alias.as_ref()?.name.clone()),
                _ => return None,
            }
        }
    }
    Some(names)
}

impl Planner {
    /// Has `RETURNING` read [`RETURNED_TABLE`], if it needs more than the target.
    pub(super) async fn capture(
        &self,
        (change, target): (&mut Modification, &mut Target),
        items: Option<&[SelectItem]>,
        others: &[TableWithJoins],
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<(), Error> {
        let Some(items) = items.filter(|_| !others.is_empty()) else { return Ok(()) };
        let (own, is_merge) = (target.called().clone(), change.statement == "MERGE");
        let rows = Rows::of(target.from.clone()).beside(others.iter().cloned());
        let mut list = Vec::new();
        for item in items {
            let tables = match item {
                SelectItem::Wildcard(_) => {
                    let mut tables = names_of(others).ok_or_else(|| unsupported(UNKNOWN_STAR))?;
                    tables.insert(if is_merge { tables.len() } else { 0 }, own.clone());
                    tables
                }
                SelectItem::QualifiedWildcard(Qualified::ObjectName(name), _) => {
                    Vec::from_iter(super::relation_of(name)?.parts.pop())
                }
                _ => {
                    list.push(item.clone());
                    continue;
                }
            };
            for table in tables.chunks(1) {
                let all = self
                    .plan(
                        &target.query(rows.clone().select([star_of(&table[0])])),
                        scope,
                        memory_bytes,
                    )
                    .await?;
                list.extend(
                    all.columns
                        .fields()
                        .iter()
                        .map(|it| build::item(build::column(table, it.name()), it.name())),
                );
            }
        }
        let mut capture = Capture { target, is_merge, values: Vec::new(), fields: Vec::new() };
        list.iter_mut().for_each(|item| capture.item(item));
        target.captured = capture.values;
        if target.captured.is_empty() {
            return Ok(());
        }
        let typed = target
            .captured
            .iter()
            .map(|it| if is_merge_action(it) { build::text("") } else { it.clone() });
        let typed =
            rows.select(typed.enumerate().map(|(nth, it)| build::item(it, &captured_name(nth))));
        let captured =
            bound_columns(&self.plan(&target.query(typed), scope, memory_bytes).await?.columns)?;
        let mut declared_types = scope.declared_types(&target.dataset)?;
        declared_types.extend(captured.declared_types);
        let schema = appended(&target.dataset, captured.schema);
        change.returned = Some(BoundColumns { schema, declared_types });
        change.returning = Some(scope.derive(
            Rows::of(build::table(vec![build::name(RETURNED_TABLE)], Some(own))).select(list),
        ));
        Ok(())
    }
}

/// Returns the columns of a table, followed by others.
fn appended(table: &DatasetAt, others: Schema) -> Schema {
    let ids = (table.record.next_field..).map(FieldId);
    let others = others.fields.into_iter().zip(ids).map(|(field, id)| Field { id, ..field });
    Schema {
        fields: table.schema.fields.iter().cloned().chain(others).collect(),
        key_columns: Vec::new(),
    }
}

struct Capture<'a> {
    target: &'a Target,
    is_merge: bool,
    values: Vec<Expr>,
    /// Where the names of fields stand, as in `(row).field`.
    fields: Vec<Span>,
}

impl Capture<'_> {
    /// Returns whether the changed row lacks a value.
    fn is_foreign(&self, expr: &Expr) -> bool {
        let parts = match expr {
            Expr::Identifier(name) => std::slice::from_ref(name),
            Expr::CompoundIdentifier(parts) => parts,
            _ => return self.is_merge && is_merge_action(expr),
        };
        let (dataset, called) = (&self.target.dataset, self.target.called());
        let is = |one: &Ident, other: &Ident| one.value.eq_ignore_ascii_case(&other.value);
        let column = super::column(dataset, &vec![parts[0].clone()].into())
            .ok()
            .and_then(|it| dataset.arrow.field_with_name(&it).ok());
        let schema =
            Ident::new(dataset.name().split_once('.').map_or(crate::parse::MAIN, |it| it.0));
        let is_own = column.is_some_and(|it| parts.len() == 1 || it.data_type().is_nested())
            || is(&parts[0], called)
            || parts.windows(2).any(|it| is(&it[0], &schema) && is(&it[1], called));
        !is_own && !self.fields.contains(&parts[0].span)
    }

    fn item(&mut self, item: &mut SelectItem) {
        let (written, before) = (item.clone(), self.values.len());
        item.walk_all(self);
        if let (SelectItem::UnnamedExpr(mut written), SelectItem::UnnamedExpr(expr)) =
            (written, &*item)
            && before < self.values.len()
        {
            Names::default().fold(&mut written);
            *item = build::item(expr.clone(), &alluvium_sql::postgres_name(&written));
        }
    }
}

impl VisitorMut for Capture<'_> {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let Expr::CompoundFieldAccess { root, access_chain } = expr else {
            return ControlFlow::Continue(());
        };
        // The parser reads `t.list[1]` as the field `list` of `t`.
        if let (Expr::Identifier(table), [AccessExpr::Dot(Expr::Identifier(column)), _, ..]) =
            (&**root, &access_chain[..])
        {
            **root = Expr::CompoundIdentifier(vec![table.clone(), column.clone()]);
            access_chain.remove(0);
        }
        for access in access_chain {
            if let AccessExpr::Dot(Expr::Identifier(field)) = access {
                self.fields.push(field.span);
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if self.is_foreign(expr) {
            let column = build::column(&[], &captured_name(self.values.len()));
            self.values.push(std::mem::replace(expr, column));
        }
        ControlFlow::Continue(())
    }
}
