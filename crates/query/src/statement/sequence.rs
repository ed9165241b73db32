//! `CREATE SEQUENCE`, `ALTER SEQUENCE` and `DROP SEQUENCE`.

use datafusion::sql::sqlparser::ast::Ident;

use alluvium_relations::schemas::{is_temporary, new_name};
use alluvium_relations::sequences::{self, Found};
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::parser::ddl::{ParsedSequence, SequenceClauses};
use alluvium_sql::syntax::Relation;
use alluvium_state_machine::catalog;
use alluvium_types::{
    DatasetKey, DatasetName, Definition, Object, Property, SequenceChange, SequencePosition,
};

use super::ddl::{DdlAction, NewSequence};
use super::spelled;
use crate::plan::Planner;

/// Returns the change of a sequence's options and position, if there is one.
pub(super) fn alteration(clauses: &SequenceClauses, (id, record): &Found) -> Option<DdlAction> {
    let options = clauses.options(Some(record.options));
    let at = |value: Option<i64>| SequencePosition {
        value: value.unwrap_or(options.start),
        is_called: false,
    };
    let change = SequenceChange::Alter(options, clauses.restart.map(at));
    (options != record.options || clauses.restart.is_some())
        .then_some(DdlAction::Define(Definition::Sequence(*id, change)))
}

/// Returns the catalog's name of a sequence that a statement creates.
pub(super) fn name_of(parts: Vec<Ident>, scope: &QueryScope) -> Result<DatasetName, Error> {
    let name = new_name(&Relation { parts }, scope)?;
    name.parse().map_err(|error: alluvium_types::Error| invalid(error.to_string()))
}

fn changeable(
    parts: Vec<Ident>,
    if_exists: bool,
    scope: &QueryScope,
) -> Result<Option<Found>, Error> {
    let relation = Relation { parts };
    let found = match sequences::existing(&relation, scope) {
        Err(Error::Refused { .. } | Error::SchemaNotFound { .. }) if if_exists => return Ok(None),
        found => found?,
    };
    sequences::check_main(Some(found.0), scope).map(|()| Some(found))
}

impl Planner {
    pub(super) fn sequence_ddl(
        &self,
        parsed: ParsedSequence,
        scope: &QueryScope,
    ) -> Result<(&'static str, Vec<DdlAction>), Error> {
        let (view, mut actions) = (scope.sources.view.as_ref(), Vec::new());
        let statement = match parsed {
            ParsedSequence::Create { name, if_absent, clauses } => {
                let name = name_of(name, scope)?;
                if !is_temporary(name.as_str()) {
                    sequences::check_main(None, scope)?;
                }
                let owner = self.owner(&name, clauses.owner.clone().unwrap_or_default(), scope)?;
                let is_done = if_absent && catalog::sequence_named(view, name.as_str())?.is_some();
                let new =
                    NewSequence { name, options: clauses.options(None), owner, default: None };
                actions.extend((!is_done).then_some(DdlAction::CreateSequence(new)));
                "CREATE SEQUENCE"
            }
            ParsedSequence::Alter { name, if_exists, clauses } => {
                if let Some(found) = changeable(name, if_exists, scope)? {
                    actions.extend(alteration(&clauses, &found));
                    if let Some(column) = clauses.owner {
                        let change =
                            SequenceChange::Own(self.owner(&found.1.name, column, scope)?);
                        actions.push(DdlAction::Define(Definition::Sequence(found.0, change)));
                    }
                }
                "ALTER SEQUENCE"
            }
            ParsedSequence::Drop { names, if_exists, cascades } => {
                for name in names {
                    let Some((id, _)) = changeable(name, if_exists, scope)? else { continue };
                    for (table, column) in catalog::sequence_users(view, id)? {
                        let is_here =
                            !table.dropped && catalog::branch_of(view, table.dataset)?.is_none();
                        let drop = Definition::SetProperty(
                            Object::Dataset(table.dataset),
                            Property::Default(column, None),
                        );
                        actions.extend((cascades && is_here).then_some(DdlAction::Define(drop)));
                    }
                    actions.push(DdlAction::Define(Definition::Sequence(id, SequenceChange::Drop)));
                }
                "DROP SEQUENCE"
            }
        };
        Ok((statement, actions))
    }

    /// Finds the column of `OWNED BY`.
    fn owner(
        &self,
        sequence: &DatasetName,
        mut parts: Vec<Ident>,
        scope: &QueryScope,
    ) -> Result<Option<(DatasetKey, String)>, Error> {
        let Some(column) = parts.pop() else { return Ok(None) };
        if parts.is_empty() {
            return Err(invalid("OWNED BY needs table.column or NONE"));
        }
        let table = self.dataset(&parts.into(), scope)?;
        if is_temporary(table.name()) != is_temporary(sequence.as_str()) {
            return Err(unsupported("OWNED BY between a temporary and a permanent object"));
        }
        Ok(Some((table.key(), spelled(&table.arrow, &column)?)))
    }
}
