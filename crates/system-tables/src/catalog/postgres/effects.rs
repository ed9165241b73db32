//! The functions that have an effect: those of sequences and of advisory locks.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, Int64Array};
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::ScalarUDF;

use alluvium_relations::sequences;
use alluvium_rows::cast::cast;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::effects::{Effects, LockCall};
use alluvium_scan::sql::TAKING_LOCKS;
use alluvium_semantics::error::{Error, unsupported};
use alluvium_semantics::functions::Plain;
use alluvium_state_machine::catalog;
use alluvium_types::{AdvisoryKey, LockMode, SequenceId, SequencePosition};

use super::identifiers::named;
use super::sequences::oid_of_sequence;

const RELEASING: [&str; 2] = ["pg_advisory_unlock", "pg_advisory_unlock_shared"];

type Call = fn(&QueryScope, &[Option<&str>]) -> Result<Option<i64>, Error>;

/// Returns whether a call of the function matters although its result is not used.
pub fn has_effect(function: &str) -> bool {
    ["nextval", "setval", "set_config", "pg_advisory_unlock_all"]
        .iter()
        .chain(&TAKING_LOCKS)
        .chain(&RELEASING)
        .any(|it| *it == function)
}

pub fn effect_functions(scope: &Arc<QueryScope>) -> impl Iterator<Item = ScalarUDF> {
    let others: [(_, _, Call); 3] = [
        ("setval", 2..=3, set_value),
        ("currval", 1..=1, |scope, row| {
            row[0].map(|name| last_value(Some(sequence(name, scope)?), scope)).transpose()
        }),
        ("lastval", 0..=0, |scope, _| last_value(None, scope).map(Some)),
    ];
    let others = others.map(|(name, arguments, call)| {
        let scope = Arc::clone(scope);
        let call = move |row: &[Option<&str>]| Ok(call(&scope, row)?.map(|it| it.to_string()));
        Plain::of_texts((name, arguments), call).returning(DataType::Int64)
    });
    let locks = TAKING_LOCKS.into_iter().chain(RELEASING).map(|name| lock(name, Arc::clone(scope)));
    let own = [next_value(Arc::clone(scope)), release_all(Arc::clone(scope))];
    others.into_iter().chain(own).chain(locks).map(|function| function.volatile().into())
}

fn effects(scope: &QueryScope) -> Result<&dyn Effects, Error> {
    scope
        .pending
        .effects
        .as_deref()
        .ok_or_else(|| unsupported("a sequence or a lock in this place"))
}

/// Finds a sequence by its name or its OID, or as a stored default refers to it.
fn sequence(text: &str, scope: &QueryScope) -> Result<SequenceId, Error> {
    if let Some(id) = SequenceId::of_reference(text) {
        return Ok(id);
    }
    let Ok(oid) = text.parse::<i32>() else {
        return Ok(sequences::existing(&named(text)?, scope)?.0);
    };
    let mut all = catalog::sequences(scope.sources.view.as_ref())?.into_iter().map(|it| it.0);
    all.find(|id| oid_of_sequence(*id) == oid).ok_or_else(|| sequences::not_found(text, scope))
}

fn check_writable(function: &str, id: SequenceId, scope: &QueryScope) -> Result<(), Error> {
    if scope.setting("transaction_read_only") == Some("on") {
        let message = format!("cannot execute {function}() in a read-only transaction");
        return Err(Error::refused("25006", message));
    }
    sequences::check_writer(function, id, scope)
}

fn next_value(scope: Arc<QueryScope>) -> Plain {
    Plain::new(("nextval", 1..=1), DataType::Int64, move |arguments, rows| {
        let names = cast(&arguments[0], &DataType::Utf8)?;
        let mut values = Vec::with_capacity(rows);
        for run in Vec::from_iter(names.as_string::<i32>()).chunk_by(|one, other| one == other) {
            let Some(name) = run[0] else {
                values.extend(run.iter().map(|_| None));
                continue;
            };
            let id = sequence(name, &scope)?;
            check_writable("nextval", id, &scope)?;
            let next = effects(&scope)?.next_values(&scope.pending, id, run.len())?;
            values.extend(next.into_iter().map(Some));
        }
        Ok(Arc::new(Int64Array::from(values)) as ArrayRef)
    })
}

fn integer<T: std::str::FromStr>(text: &str) -> Result<T, Error> {
    text.parse().map_err(|_not_one| {
        Error::refused("22003", format!("{text} is not an integer of that size"))
    })
}

fn set_value(scope: &QueryScope, row: &[Option<&str>]) -> Result<Option<i64>, Error> {
    let (Some(name), Some(value), Some(is_called)) =
        (row[0], row[1], row.get(2).copied().unwrap_or(Some("true")))
    else {
        return Ok(None);
    };
    let (id, value) = (sequence(name, scope)?, integer(value)?);
    check_writable("setval", id, scope)?;
    sequences::check_main(Some(id), scope)?;
    let is_called =
        ["t", "true", "on", "yes", "1"].iter().any(|it| it.eq_ignore_ascii_case(is_called));
    effects(scope)?.set_value(&scope.pending, id, SequencePosition { value, is_called })?;
    Ok(Some(value))
}

fn last_value(id: Option<SequenceId>, scope: &QueryScope) -> Result<i64, Error> {
    let message = "nextval() has not been called in this connection yet";
    effects(scope)?.last_value(id).ok_or_else(|| Error::refused("55000", message.to_owned()))
}

/// A function that waits returns `void`, which is shown as an empty text.
fn lock(name: &'static str, scope: Arc<QueryScope>) -> Plain {
    let mode = if name.ends_with("shared") { LockMode::Shared } else { LockMode::Exclusive };
    let (releases, is_for_transaction) = (RELEASING.contains(&name), name.contains("xact"));
    let waits = !releases && !name.contains("try");
    let function = Plain::of_texts((name, 1..=2), move |row| {
        let key = match *row {
            [Some(key)] => AdvisoryKey::One(integer(key)?),
            [Some(one), Some(other)] => AdvisoryKey::Two(integer(one)?, integer(other)?),
            _ => return Ok(None),
        };
        let take = LockCall::Take { lock: (key, mode), is_for_transaction, waits };
        let call = if releases { LockCall::Release((key, mode)) } else { take };
        let is_done = effects(&scope)?.lock(call)?;
        Ok(Some(if waits { String::new() } else { is_done.to_string() }))
    });
    if waits { function } else { function.returning(DataType::Boolean) }
}

fn release_all(scope: Arc<QueryScope>) -> Plain {
    Plain::of_texts(("pg_advisory_unlock_all", 0..=0), move |_| {
        scope.pending.effects.iter().try_for_each(|it| it.lock(LockCall::ReleaseAll).map(drop))?;
        Ok(Some(String::new()))
    })
}
