//! The tables that a statement reads, told apart from `WITH` queries and table functions.

use std::ops::ControlFlow;

use sqlparser::ast::{ObjectName, Query, TableFactor, Visit, Visitor};
use sqlparser::tokenizer::Location;

use super::Relation;
use super::walk::Walk as _;

/// Returns the tables that a part of a statement names, without its own `WITH` queries.
pub fn tables_in(part: &impl Visit) -> Vec<Relation> {
    Sources::of(part).tables
}

/// The names in the `FROM` clauses of a statement.
#[derive(Default)]
pub(crate) struct Sources {
    /// All of them.
    pub(crate) named: Vec<Relation>,
    /// Those of tables and views.
    pub(crate) tables: Vec<Relation>,
    /// Where table functions are called.
    calls: Vec<Location>,
    /// The `WITH` clause of each query that is being visited, outermost first.
    scopes: Vec<With>,
}

/// The names of one `WITH` clause, in lowercase. Its queries are visited before anything else.
struct With {
    names: Vec<String>,
    /// How many of its queries have been visited.
    done: usize,
    is_recursive: bool,
}

impl With {
    /// A query sees those before it, and itself only if the clause is recursive.
    fn defines(&self, name: &str) -> bool {
        self.names.iter().take(self.done + usize::from(self.is_recursive)).any(|it| it == name)
    }
}

impl Sources {
    pub(crate) fn of(statement: &impl Visit) -> Self {
        let mut sources = Self::default();
        let walked = statement.walk(&mut sources);
        assert!(walked.is_continue(), "collecting names never stops the walk");
        sources
    }
}

impl Visitor for Sources {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let tables = query.with.iter().flat_map(|with| &with.cte_tables);
        self.scopes.push(With {
            names: tables.map(|table| table.alias.name.value.to_lowercase()).collect(),
            done: 0,
            is_recursive: query.with.as_ref().is_some_and(|with| with.recursive),
        });
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _query: &Query) -> ControlFlow<()> {
        self.scopes.pop();
        if let Some(outer) = self.scopes.last_mut() {
            outer.done += 1;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, args: Some(_), .. } = factor {
            let last = name.0.last().and_then(|part| part.as_ident());
            self.calls.extend(last.map(|part| part.span.start));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<()> {
        let Some(relation) = Relation::of(name) else { return ControlFlow::Continue(()) };
        let folded = relation.name().name.to_lowercase();
        let is_defined =
            relation.parts.len() == 1 && self.scopes.iter().any(|with| with.defines(&folded));
        if !is_defined && !self.calls.contains(&relation.location()) {
            self.tables.push(relation.clone());
        }
        self.named.push(relation);
        ControlFlow::Continue(())
    }
}
