//! Serial and identity columns. Each has a default that calls a sequence of its own.

use alluvium_relations::schemas;
use alluvium_relations::sequences;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::parser::ddl::SequenceClauses;
use alluvium_sql::parser::ddl::identity::IdentityChange;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{
    DataType, DatasetName, Definition, Generated, Object, Property, SequenceChange,
    SequenceDefault, SequencePosition,
};

use super::ddl::{DdlAction, NewSequence};
use super::sequence::{alteration, name_of};

/// The characters of a table's and a column's name in that of their sequence.
const STEM_CHARS_MAX: usize = 110;

/// Returns the steps that change a column's identity.
pub(super) fn actions(
    (table, column): (&DatasetAt, String),
    change: IdentityChange,
    scope: &QueryScope,
) -> Result<Vec<DdlAction>, Error> {
    super::generated::check_ordinary(table, &column, scope)?;
    let (view, object) = (scope.sources.view.as_ref(), Object::Dataset(table.key()));
    let default = catalog::properties(view, &object)?.defaults.remove(&column);
    let fault = |what: &str| {
        Error::refused("55000", format!("column {column:?} of table {:?} {what}", table.name()))
    };
    let (kind, clauses, if_exists) = match change {
        IdentityChange::Add(..) if default.is_some() => {
            return Err(fault("already has a default or an identity"));
        }
        IdentityChange::Add(kind, clauses) => {
            return Ok(vec![create((table, &column), kind, clauses, scope)?]);
        }
        IdentityChange::Alter(kind, clauses) => (kind, Some(clauses), false),
        IdentityChange::Drop { if_exists } => (None, None, if_exists),
    };
    let own =
        default.as_deref().and_then(SequenceDefault::of_stored).filter(|it| it.identity.is_some());
    let set = |default: Option<SequenceDefault>| {
        let property = Property::Default(column.clone(), default.map(SequenceDefault::stored));
        DdlAction::Define(Definition::SetProperty(object.clone(), property))
    };
    let Some(mut own) = own else {
        return if if_exists { Ok(Vec::new()) } else { Err(fault("is not an identity column")) };
    };
    let id = own.sequence;
    let Some(clauses) = clauses else {
        let is_shared =
            1 < catalog::sequence_users(view, id)?.iter().filter(|it| !it.0.dropped).count();
        let is_dropped = !is_shared && view.branch().is_none();
        let drop =
            is_dropped.then_some(DdlAction::Define(Definition::Sequence(id, SequenceChange::Drop)));
        return Ok([set(None)].into_iter().chain(drop).collect());
    };
    own.identity = kind.or(own.identity);
    let altered = catalog::sequence(view, id)?.and_then(|it| alteration(&clauses, &(id, it)));
    altered.iter().try_for_each(|_| sequences::check_main(Some(id), scope))?;
    Ok([set(Some(own))].into_iter().chain(altered).collect())
}

fn create(
    (table, column): (&DatasetAt, &str),
    identity: Option<Generated>,
    mut clauses: SequenceClauses,
    scope: &QueryScope,
) -> Result<DdlAction, Error> {
    clauses.bits = Some(match table.schema.field(column).map(|field| &field.data_type) {
        Some(DataType::Int16) => 16,
        Some(DataType::Int32) => 32,
        Some(DataType::Int64) => 64,
        _ => {
            let message = format!("identity column {column:?} must be smallint, integer or bigint");
            return Err(Error::refused("22023", message));
        }
    });
    let name = match clauses.name.take() {
        Some(parts) => name_of(parts, scope)?,
        None => free_name(table.name(), column, scope)?,
    };
    if schemas::is_temporary(name.as_str()) != schemas::is_temporary(table.name()) {
        return Err(unsupported("SEQUENCE NAME between a temporary and a permanent object"));
    }
    let owner = Some((table.key(), column.to_owned()));
    Ok(DdlAction::CreateSequence(NewSequence {
        name,
        options: clauses.options(None),
        owner,
        default: Some(identity),
    }))
}

/// Returns `table_column_seq`, with a number if that is taken. A column's name may have characters
/// that a table's cannot, and is left out then.
fn free_name(table: &str, column: &str, scope: &QueryScope) -> Result<DatasetName, Error> {
    let view = scope.sources.view.as_ref();
    let stems = [format!("{table}_{column}"), table.to_owned()];
    let stems = stems.map(|stem| String::from_iter(stem.chars().take(STEM_CHARS_MAX)));
    for number in 0..u16::MAX {
        let suffix = if number == 0 { String::new() } else { number.to_string() };
        let mut names =
            stems.iter().map(|stem| format!("{stem}_seq{suffix}").parse::<DatasetName>());
        let Some(name) = names.find_map(Result::ok) else { break };
        if catalog::sequence_named(view, name.as_str())?.is_none()
            && catalog::key_of(view, &name, scope.at)?.is_none()
            && catalog::view_changed_at(view, &name)?.is_none()
        {
            return Ok(name);
        }
    }
    Err(invalid(format!("column {column:?} needs a SEQUENCE NAME")))
}

/// Returns the steps of `RESTART IDENTITY` for a table.
pub(super) fn restarts(table: &DatasetRecord, scope: &QueryScope) -> Result<Vec<DdlAction>, Error> {
    let (view, mut actions) = (scope.sources.view.as_ref(), Vec::new());
    for (id, sequence) in catalog::sequences(view)? {
        let Some((owner, _)) = sequence.owner else { continue };
        let mut users = catalog::sequence_users(view, id)?;
        users.retain(|(user, _)| !user.dropped);
        if owner != table.dataset && users.iter().all(|(user, _)| user.dataset != table.dataset) {
            continue;
        }
        if users.iter().any(|(user, _)| user.dataset != table.dataset) {
            return Err(unsupported(format!(
                "RESTART IDENTITY while another table, a clone or a branch uses sequence \"{}\"; \
                 use ALTER SEQUENCE .. RESTART if they may get values twice",
                sequence.name
            )));
        }
        let start = SequencePosition { value: sequence.options.start, is_called: false };
        actions.push(DdlAction::Define(Definition::Sequence(id, SequenceChange::Set(start))));
    }
    Ok(actions)
}
