//! `WITH` queries. Each is bound once, and copied to where it is used.

use sqlparser::ast::{self, CteAsMaterialized, SetExpr, SetOperator, SetQuantifier};

use super::Binder;
use super::from::Source;
use super::query::Output;
use super::search::{self, Search};
use crate::columns::ColumnId;
use crate::error::{Result, invalid, malformed, refuse};
use crate::rel::{Op, Rel, Sharing};

pub(super) struct Cte {
    name: String,
    /// `None` for a write without `RETURNING`.
    output: Option<Output>,
    is_used: bool,
    /// The last columns, which `SEARCH` and `CYCLE` add, as the recursive term reads them.
    added: Vec<ColumnId>,
}

impl Cte {
    fn new(alias: &ast::TableAlias, output: Option<Output>) -> Self {
        Self { name: alias.name.value.clone(), output, is_used: false, added: Vec::new() }
    }
}

impl Binder<'_> {
    pub(super) fn with(
        &mut self,
        ast::With { with_token: _, recursive, cte_tables }: &ast::With,
    ) -> Result<()> {
        let first = self.ctes.len();
        for cte in cte_tables {
            self.check_new_cte(cte, first)?;
            self.add_cte(cte, *recursive)?;
        }
        Ok(())
    }

    /// `first` is the position of the first query of its `WITH` clause.
    pub(super) fn check_new_cte(&self, cte: &ast::Cte, first: usize) -> Result<()> {
        refuse(&[(cte.from.is_some(), "FROM after a WITH query")])?;
        let name = &cte.alias.name.value;
        match self.ctes[first..].iter().any(|other| other.name == *name) {
            true => invalid(format!("WITH query name {name:?} specified more than once")),
            false => Ok(()),
        }
    }

    pub(super) fn add_cte(&mut self, cte: &ast::Cte, is_recursive: bool) -> Result<()> {
        let ast::Cte { alias, query, from: _, materialized, closing_paren_token: _ } = cte;
        let clauses = search::clauses(query);
        let output = if !clauses.is_empty() {
            let query = ast::Query { order_by: None, ..query.as_ref().clone() };
            let output = self.query_around(&query, &mut |binder, body| {
                binder.recursion(alias, body, &clauses)
            })?;
            if !is_recursive || !matches!(output.rel.op, Op::Recursive { .. }) {
                return invalid("SEARCH and CYCLE need a recursive query");
            }
            output
        } else if is_recursive {
            self.query_around(query, &mut |binder, body| binder.recursion(alias, body, &[]))?
        } else {
            self.query(query)?
        };
        let mut output = self.named(output, alias)?;
        if let Some(sharing) = sharing(&output.rel, materialized.as_ref()) {
            output.rel = output.rel.shared(self.copies.new_id(), sharing);
        }
        self.ctes.push(Cte::new(alias, Some(output)));
        Ok(())
    }

    /// Makes the name of a `WITH` query mean some rows.
    pub(super) fn define_cte(
        &mut self,
        alias: &ast::TableAlias,
        rows: Option<Output>,
    ) -> Result<()> {
        let output = rows.map(|it| self.named(it, alias)).transpose()?;
        self.ctes.push(Cte::new(alias, output));
        Ok(())
    }

    /// Removes the `WITH` query that was added last, and returns its rows.
    pub(super) fn take_cte(&mut self) -> Output {
        self.ctes.pop().and_then(|it| it.output).expect("a query was just added")
    }

    /// Returns a copy of the innermost `WITH` query of a name.
    pub(super) fn cte(&mut self, name: &[String]) -> Result<Option<Source>> {
        let Some(nth) = self.ctes.iter().rposition(|cte| name == [cte.name.as_str()]) else {
            return Ok(None);
        };
        let cte = &mut self.ctes[nth];
        let Some(output) = &cte.output else {
            return malformed(format!(
                "WITH query {:?} does not have a RETURNING clause",
                cte.name
            ));
        };
        if std::mem::replace(&mut cte.is_used, true) {
            self.copies.count_rel(&output.rel)?;
        }
        let (output, count) = (output.clone(), output.items.len() - cte.added.len());
        let mut source = self.derived(output);
        self.ctes[nth].added = source.scope.columns.split_off(count);
        Ok(Some(source))
    }

    /// Computes the items of a query as columns with the names of an alias.
    fn named(&mut self, output: Output, alias: &ast::TableAlias) -> Result<Output> {
        let mut source = self.derived(output);
        self.alias(&mut source, alias)?;
        let items = source.scope.columns.iter().map(|id| self.item_of(*id)).collect();
        Ok(Output { rel: source.rel, items, order: source.order, is_sorted: false })
    }

    fn recursion(
        &mut self,
        alias: &ast::TableAlias,
        body: &SetExpr,
        clauses: &[Search<'_>],
    ) -> Result<Output> {
        let (left, quantifier, right) = match body {
            SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier, right } => {
                (left, *set_quantifier, right)
            }
            SetExpr::Query(query) => {
                return self.query_around(query, &mut |binder, body| {
                    binder.recursion(alias, body, clauses)
                });
            }
            _ => return self.body(body),
        };
        let (mut first, id) = (self.body(left)?, self.copies.new_id());
        let names = first.items.iter().enumerate().map(|(nth, it)| {
            alias.columns.get(nth).map_or(&it.name, |given| &given.name.value).clone()
        });
        let own = Vec::from_iter(
            names.zip(first.items.iter().map(|it| self.types().of_value(&it.expr).data_type())),
        );
        self.add_search(&mut first, clauses, &own, &[])?;
        let columns =
            Vec::from_iter(self.projection(first.items.clone()).into_iter().map(|it| it.0));
        // The step may return any text.
        for id in &columns {
            self.columns[*id].sql_type = self.columns[*id].sql_type.clone().implied();
        }
        let added = columns[own.len()..].to_vec();
        let output = self.named(self.output_of(Op::WorkTable { id, columns }.over([])), alias)?;
        self.ctes.push(Cte { added, ..Cte::new(alias, Some(output)) });
        let mut step = self.body(right)?;
        let added = self.ctes.pop().map(|it| it.added).unwrap_or_default();
        if !added
            .iter()
            .all(|id| step.items.len() == own.len() && step.rel.column_set().contains(id))
        {
            return invalid(
                "SEARCH and CYCLE need a plain SELECT from the query as its recursive term",
            );
        }
        self.add_search(&mut step, clauses, &own, &added)?;
        let step_rows = self.projected(step.clone());
        if !step_rows.any(&mut |it| matches!(it.op, Op::WorkTable { id: read, .. } if read == id)) {
            return self.set_operation(SetOperator::Union, quantifier, [first, step]);
        }
        refuse(&[(
            super::set_operations::is_by_name(quantifier),
            "UNION BY NAME in a recursive query",
        )])?;
        if first.items.len() != step.items.len() {
            return invalid("each UNION query must have the same number of columns");
        }
        first
            .items
            .iter_mut()
            .zip(&step.items)
            .for_each(|(own, next)| self.widen_for_step(&mut own.expr, &next.expr));
        let terms = [self.projected(first), step_rows];
        terms[0].columns().into_iter().for_each(|id| self.columns[id].merge());
        Ok(self
            .output_of(Op::Recursive { id, is_all: quantifier == SetQuantifier::All }.over(terms)))
    }
}

/// Returns why a `WITH` query is computed once, if it is. Otherwise each use reads only the rows and
/// columns that it needs.
fn sharing(rel: &Rel, asked: Option<&CteAsMaterialized>) -> Option<Sharing> {
    if rel.reads_work_table() {
        return None;
    }
    if asked == Some(&CteAsMaterialized::Materialized) || picks_rows(rel) {
        return Some(Sharing::Required);
    }
    let is_costly =
        rel.any(&mut |it| matches!(it.op, Op::Join(..) | Op::Intersect { .. } | Op::Except { .. }));
    // Shared rows lose their order, and a recursion may rely on a reader that stops early.
    let must_stream = rel.any(&mut |it| matches!(it.op, Op::Sort(_) | Op::Recursive { .. }));
    (asked.is_none() && is_costly && !must_stream && rel.outer_columns().is_empty())
        .then_some(Sharing::Optional)
}

/// Returns whether chance, ties or the order of a sum may decide what a query returns.
fn picks_rows(rel: &Rel) -> bool {
    rel.any(&mut |part| {
        matches!(part.op, Op::Limit { .. } | Op::Window(_) | Op::Aggregate(_))
            || part.op.is_volatile()
    })
}
