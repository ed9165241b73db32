//! A whole query: its body with `WITH`, `ORDER BY` and `LIMIT`, and its use as a subquery.

use alluvium_types::LockMode;
use arrow::datatypes::FieldRef;
use sqlparser::ast::{self, SetExpr};

use super::Binder;
use super::scope::Clause;
use super::select_list::Item;
use crate::error::{Error, Result, invalid, refuse, unsupported};
use crate::expr::{Expr, Internal, Kind, SortKey, SubqueryKind};
use crate::rel::{Computed, Op, Rel};

/// A query before its final projection, which depends on how it is used.
#[derive(Clone)]
pub(super) struct Output {
    pub(super) rel: Rel,
    pub(super) items: Vec<Item>,
    /// Columns of `rel`. They become a sort only where the order has an effect.
    pub(super) order: Vec<SortKey>,
    /// Whether `rel` is in that order already.
    pub(super) is_sorted: bool,
}

impl Binder<'_> {
    pub(super) fn query(&mut self, query: &ast::Query) -> Result<Output> {
        self.query_around(query, &mut Self::body)
    }

    /// Binds the clauses around the body of a query.
    pub(super) fn query_around(
        &mut self,
        query: &ast::Query,
        bind_body: &mut dyn FnMut(&mut Self, &SetExpr) -> Result<Output>,
    ) -> Result<Output> {
        self.query_into(query, &[], bind_body)
    }

    /// As [`Self::query_around`], for a query whose result is assigned to some columns.
    pub(super) fn query_into(
        &mut self,
        query: &ast::Query,
        assigned: &[FieldRef],
        bind_body: &mut dyn FnMut(&mut Self, &SetExpr) -> Result<Output>,
    ) -> Result<Output> {
        let ast::Query {
            with,
            body,
            order_by,
            limit_clause,
            fetch,
            locks,
            for_clause,
            settings,
            format_clause,
            pipe_operators,
        } = query;
        refuse(&[
            (for_clause.is_some(), "FOR XML, FOR JSON or FOR BROWSE"),
            (settings.is_some(), "SETTINGS"),
            (format_clause.is_some(), "FORMAT"),
            (!pipe_operators.is_empty(), "a pipe operator"),
        ])?;
        let order = match order_by {
            None => &[][..],
            Some(ast::OrderBy { kind: ast::OrderByKind::Expressions(keys), interpolate: None }) => {
                keys
            }
            Some(other) => return unsupported(other.to_string()),
        };
        // They change no result. The caller makes its commit depend on the rows.
        let modes = locks.iter().map(|lock| match lock.lock_type {
            ast::LockType::Share => LockMode::Shared,
            ast::LockType::Update => LockMode::Exclusive,
        });
        self.write.lock = self.write.lock.max(modes.max());
        let visible = self.ctes.len();
        with.iter().try_for_each(|with| self.with(with))?;
        let mut output = match body.as_ref() {
            SetExpr::Select(select) => {
                self.nested(|binder| binder.select(select, order, assigned))?
            }
            _ if order.is_empty() => bind_body(self, body)?,
            SetExpr::Query(inner)
                if inner.body.as_select().is_some()
                    && inner.order_by.is_none()
                    && inner.limit_clause.is_none()
                    && inner.fetch.is_none() =>
            {
                self.query(&ast::Query { order_by: order_by.clone(), ..inner.as_ref().clone() })?
            }
            _ => {
                let unsorted = bind_body(self, body)?;
                self.nested(|binder| binder.select_all(unsorted, order))?
            }
        };
        self.nested(|binder| binder.limit(&mut output, limit_clause.as_ref(), fetch.as_ref()))?;
        self.ctes.truncate(visible);
        Ok(output)
    }

    pub(super) fn body(&mut self, body: &SetExpr) -> Result<Output> {
        match body {
            SetExpr::Select(select) => self.nested(|binder| binder.select(select, &[], &[])),
            SetExpr::Query(query) => self.query(query),
            SetExpr::Values(values) => self.nested(|binder| binder.values(values)),
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                let sides = [self.body(left)?, self.body(right)?];
                self.set_operation(*op, *set_quantifier, sides)
            }
            SetExpr::Table(_) => unsupported("TABLE; use SELECT * FROM"),
            SetExpr::Insert(_) => Err(Error::NotAQuery { statement: "INSERT within a query" }),
            SetExpr::Update(_) => Err(Error::NotAQuery { statement: "UPDATE within a query" }),
            SetExpr::Delete(_) => Err(Error::NotAQuery { statement: "DELETE within a query" }),
            SetExpr::Merge(_) => Err(Error::NotAQuery { statement: "MERGE within a query" }),
        }
    }

    fn limit(
        &mut self,
        output: &mut Output,
        limit: Option<&ast::LimitClause>,
        fetch: Option<&ast::Fetch>,
    ) -> Result<()> {
        let (count, offset) = match limit {
            None => (None, None),
            Some(ast::LimitClause::OffsetCommaLimit { offset, limit }) => {
                (Some(limit), Some(offset))
            }
            Some(ast::LimitClause::LimitOffset { limit, offset, limit_by }) => {
                refuse(&[(!limit_by.is_empty(), "LIMIT BY")])?;
                (limit.as_ref(), offset.as_ref().map(|it| &it.value))
            }
        };
        let mut bind = |name, value: Option<&ast::Expr>| {
            let count = value.map(|it| self.expr_in(Clause::plain(name), it)).transpose()?;
            Ok::<_, Error>(count.map(|it| {
                if let Kind::Literal(crate::Literal::Int(rows)) = it.kind {
                    Expr::integer(rows.into())
                } else {
                    it
                }
            }))
        };
        let (mut count, offset) = (bind("LIMIT", count)?, bind("OFFSET", offset)?);
        let mut has_ties = false;
        if let Some(ast::Fetch { with_ties, percent, quantity }) = fetch {
            refuse(&[
                (*percent, "FETCH with PERCENT"),
                (count.is_some(), "FETCH together with LIMIT"),
                (*with_ties && offset.is_some(), "FETCH WITH TIES together with OFFSET"),
                (*with_ties && output.order.is_empty(), "FETCH WITH TIES without ORDER BY"),
            ])?;
            (count, has_ties) =
                (bind("FETCH", quantity.as_ref())?.or(Some(Expr::integer(1))), *with_ties);
        }
        if count.is_none() && offset.is_none() {
            return Ok(());
        }
        refuse(&[(
            count.iter().chain(&offset).any(Expr::is_volatile),
            "a volatile LIMIT or OFFSET",
        )])?;
        output.is_sorted = !has_ties && count.iter().chain(&offset).all(Expr::is_constant);
        output.rel = if output.is_sorted {
            output.rel.add(Op::Sort, output.order.clone());
            Op::Limit { offset, count }.over([output.rel.take()])
        } else {
            let rank = Expr::ranking(
                if has_ties { "rank" } else { "row_number" },
                Vec::new(),
                &output.order,
            );
            output.rel.take().ranked((self.columns.hidden("number"), rank), offset, count)
        };
        Ok(())
    }

    /// Returns the columns of some rows as a query.
    pub(super) fn output_of(&self, rel: Rel) -> Output {
        let items = rel.columns().into_iter().map(|id| self.item_of(id)).collect();
        Output { rel, items, order: Vec::new(), is_sorted: false }
    }

    /// Returns a new column for each item.
    pub(super) fn projection(&mut self, items: Vec<Item>) -> Vec<Computed> {
        let computed = items.into_iter().map(|Item { expr, name, second_name, .. }| {
            let id = self.column_for(&name, &expr);
            self.columns[id].second_name = second_name;
            (id, expr)
        });
        computed.collect()
    }

    /// Returns the rows of a query, in no order.
    pub(super) fn projected(&mut self, output: Output) -> Rel {
        Op::Project(self.projection(output.items)).over([output.rel])
    }

    pub(super) fn subquery_rows(&mut self, query: &ast::Query) -> Result<Rel> {
        let level = self.levels.len() - 1;
        if let Some((_, earlier)) =
            self.levels[level].subqueries.iter().flatten().find(|it| it.0 == *query)
        {
            return self.copies.of(earlier);
        }
        let output = self.query(query)?;
        let rel = self.projected(output);
        if let Some(bound) = &mut self.levels[level].subqueries
            && !rel.any(&mut |it| it.op.is_volatile())
        {
            bound.push((query.clone(), rel.clone()));
        }
        Ok(rel)
    }

    /// `operand` is what `IN`, `ANY` or `ALL` compares.
    pub(super) fn subquery(
        &mut self,
        kind: SubqueryKind,
        operand: Option<Expr>,
        query: &ast::Query,
    ) -> Result<Expr> {
        let rel = self.subquery_rows(query)?;
        let width = rel.columns().len();
        let operands = match operand {
            Some(row) if row.as_row().is_some() && width != 1 => row.args,
            value => Vec::from_iter(value),
        };
        match (width, operands.len().max(1)) {
            (found, wanted) if found != wanted && kind != SubqueryKind::Exists => {
                invalid(format!("subquery returns {found} columns instead of {wanted}"))
            }
            _ => Ok(Kind::Subquery(kind, Box::new(rel)).of(operands)),
        }
    }

    /// Binds `ARRAY(query)`.
    pub(super) fn array_subquery(&mut self, query: &ast::Query) -> Result<Expr> {
        let Output { rel, items, order, .. } = self.query(query)?;
        let [element] = &items[..] else { return invalid("subquery must return only one column") };
        let mut call = Expr::aggregate("array_agg", element.expr.clone());
        call.add_order(&order);
        let (elements, array) = (self.column_for("array", &call), self.column_for("array", &call));
        let list = vec![(array, Kind::Internal(Internal::OrEmpty).of([elements.into()]))];
        let rel = Op::Project(list).over([rel.total(vec![(elements, call)])]);
        Ok(Kind::Subquery(SubqueryKind::Scalar, Box::new(rel)).of([]))
    }
}
