//! Serial and identity columns. Each has a default that calls a sequence of its own.

use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{
    DataType, DatasetName, Definition, Generated, Object, Property, SequenceChange,
    SequenceDefault, SequencePosition,
};

use super::ddl::{DdlAction, NewSequence};
use super::sequence::{Clauses, name_of};
use crate::error::{Error, invalid, unsupported};
use crate::parse::cursor::{Cursor, words};
use crate::schemas;
use crate::scope::QueryScope;
use crate::sequences;
use crate::snapshot::DatasetAt;

/// The characters of a table's and a column's name in that of their sequence.
const STEM_CHARS_MAX: usize = 110;

fn generated(words: &mut Cursor<'_>) -> Option<Generated> {
    match words.take_all(&["GENERATED", "ALWAYS"]) {
        true => Some(Generated::Always),
        false => words.take_all(&["GENERATED", "BY", "DEFAULT"]).then_some(Generated::ByDefault),
    }
}

/// Returns the steps for a clause of [`crate::parse::markers::IDENTITY`].
pub(super) fn actions(
    (table, column): (&DatasetAt, String),
    clause: &str,
    scope: &QueryScope,
) -> Result<Vec<DdlAction>, Error> {
    super::generated::check_ordinary(table, &column, scope)?;
    let (tokens, view) = (words(clause)?, scope.sources.view.as_ref());
    let (words, object) = (&mut Cursor::new(&tokens), Object::Dataset(table.key()));
    let default = catalog::properties(view, &object)?.defaults.remove(&column);
    let fault = |what: &str| {
        Error::refused("55000", format!("column {column:?} of table {:?} {what}", table.name()))
    };
    if words.take("SERIAL") || words.take("ADD") {
        return match default {
            Some(_) => Err(fault("already has a default or an identity")),
            None => Ok(vec![create((table, &column), words, scope)?]),
        };
    }
    let own =
        default.as_deref().and_then(SequenceDefault::of_stored).filter(|it| it.identity.is_some());
    let set = |default: Option<SequenceDefault>| {
        let property = Property::Default(column.clone(), default.map(SequenceDefault::stored));
        DdlAction::Define(Definition::SetProperty(object.clone(), property))
    };
    let drops = words.take_all(&["DROP", "IDENTITY"]);
    let if_exists = drops && words.take_all(&["IF", "EXISTS"]);
    let Some(mut own) = own else {
        return if if_exists { Ok(Vec::new()) } else { Err(fault("is not an identity column")) };
    };
    let id = own.sequence;
    if drops {
        words.end()?;
        let is_shared =
            1 < catalog::sequence_users(view, id)?.iter().filter(|it| !it.0.dropped).count();
        let is_dropped = !is_shared && view.branch().is_none();
        let drop =
            is_dropped.then_some(DdlAction::Define(Definition::Sequence(id, SequenceChange::Drop)));
        return Ok([set(None)].into_iter().chain(drop).collect());
    }
    let mut clauses = Clauses::default();
    while words.next().is_some() {
        words.take("SET");
        match generated(words) {
            Some(kind) => own.identity = Some(kind),
            None if clauses.take(words)? => {}
            None => words.end()?,
        }
    }
    let altered = catalog::sequence(view, id)?.and_then(|record| clauses.alteration(&(id, record)));
    altered.iter().try_for_each(|_| sequences::check_main(Some(id), scope))?;
    Ok([set(Some(own))].into_iter().chain(altered).collect())
}

fn create(
    (table, column): (&DatasetAt, &str),
    words: &mut Cursor<'_>,
    scope: &QueryScope,
) -> Result<DdlAction, Error> {
    let (identity, mut clauses) = (generated(words), Clauses::default());
    if words.take_all(&["AS", "IDENTITY"]) && words.sign(&Token::LParen) {
        clauses = Clauses::read(words)?;
        words.expect_sign(&Token::RParen, ")")?;
    }
    words.end()?;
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
