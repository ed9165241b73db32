//! A statement with writes in its `WITH` clause, as steps whose results the later ones read.

use datafusion::sql::sqlparser::ast::{Query, SetExpr, Statement as SqlStatement, With};

use crate::error::{Error, invalid};
use crate::parse::build::{self, Rows};
use crate::parse::statement::Statement;
use crate::parse::{normalized, uses_of};
use crate::scope::QueryScope;

/// The parts of one statement. All read the tables as they were before it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Steps {
    /// The `WITH` queries up to the last write, each with the table that holds its result.
    pub first: Vec<(String, Statement)>,
    /// The rest of the statement.
    pub last: Statement,
}

/// Returns whether a query returns rows, if it is a write.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are no writes")]
fn has_returning(query: &Query) -> Option<bool> {
    match query.body.as_ref() {
        SetExpr::Insert(SqlStatement::Insert(it)) => Some(it.returning.is_some()),
        SetExpr::Update(SqlStatement::Update(it)) => Some(it.returning.is_some()),
        SetExpr::Delete(SqlStatement::Delete(it)) => Some(it.returning.is_some()),
        SetExpr::Merge(SqlStatement::Merge(it)) => Some(it.output.is_some()),
        _ => None,
    }
}

pub(super) fn steps(statement: &SqlStatement, scope: &QueryScope) -> Result<Option<Steps>, Error> {
    let SqlStatement::Query(whole) = statement else { return Ok(None) };
    let Some(with) = &whole.with else { return Ok(None) };
    let Some(end) = with.cte_tables.iter().rposition(|it| has_returning(&it.query).is_some())
    else {
        return Ok(None);
    };
    let (mut done, mut first) = (Vec::new(), Vec::new());
    let after = |done: &[_], own: &[_], query: Query| {
        let clause = With { cte_tables: [done, own].concat(), ..with.clone() };
        scope.derive(Query { with: Some(clause).filter(|it| !it.cte_tables.is_empty()), ..query })
    };
    for (nth, cte) in with.cte_tables[..=end].iter().enumerate() {
        let (table, name) = (format!("_alluvium_with_{nth}"), normalized(&cte.alias.name));
        let all_of = |name| Rows::of(build::table(vec![name], None)).all();
        let own = cte.query.with.as_ref().map_or(&[][..], |it| &it.cte_tables);
        if own.iter().any(|it| has_returning(&it.query).is_some()) {
            return Err(invalid("a WITH clause with a write must be at the top level"));
        }
        first.push((
            table.clone(),
            match has_returning(&cte.query) {
                Some(_) => after(&done, own, cte.query.as_ref().clone()),
                None => after(&done, std::slice::from_ref(cte), all_of(cte.alias.name.clone())),
            },
        ));
        if has_returning(&cte.query) != Some(false) {
            done.push(cte.clone());
            *done.last_mut().expect("it was just added").query = all_of(build::name(&table));
        } else if uses_of(&SqlStatement::Query(cte.query.clone()), &name)
            < uses_of(statement, &name)
        {
            return Err(invalid(format!("WITH query {name:?} does not have a RETURNING clause")));
        }
    }
    Ok(Some(Steps {
        first,
        last: after(&done, &with.cte_tables[end + 1..], whole.as_ref().clone()),
    }))
}
