//! `CREATE`, `ALTER` and `DROP CONSUMER`.

use alluvium_relations::changes::consumer::ConsumerCursor;
use alluvium_relations::name_lookup::object;
use alluvium_relations::schemas::is_temporary;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::parser::ddl::ParsedConsumer;
use alluvium_sql::syntax::Relation;
use alluvium_state_machine::catalog;
use alluvium_types::{ConsumerAction, ConsumerChange, DatasetKey, Object};
use datafusion::sql::sqlparser::ast::Ident;

use super::ddl::{Ddl, DdlAction};

/// The hold of a consumer that names none.
const HOLD_MS_DEFAULT: u64 = 7 * 24 * 60 * 60 * 1_000;

pub(super) fn ddl(name: String, parsed: ParsedConsumer, scope: &QueryScope) -> Result<Ddl, Error> {
    let view = scope.sources.view.as_ref();
    if view.branch().is_some() {
        return Err(unsupported("a consumer on a branch"));
    }
    let statement = match parsed {
        ParsedConsumer::Create { .. } => "CREATE CONSUMER",
        ParsedConsumer::Advance { .. } | ParsedConsumer::SetHold(_) => "ALTER CONSUMER",
        ParsedConsumer::Drop { .. } => "DROP CONSUMER",
    };
    let found = catalog::consumer(view, &name)?;
    let found = found.filter(|it| it.tables.iter().all(|table| scope.can_read(*table)));
    let change = match (parsed, found) {
        (ParsedConsumer::Create { if_absent: true, .. }, Some(_))
        | (ParsedConsumer::Drop { if_exists: true }, None) => None,
        (ParsedConsumer::Create { tables, has_snapshot, hold_ms, .. }, _) => {
            Some(ConsumerChange::Create {
                tables: tables.into_iter().map(|it| table(it, scope)).collect::<Result<_, _>>()?,
                needs_snapshot: has_snapshot,
                hold_ms: hold_ms.unwrap_or(HOLD_MS_DEFAULT),
                owner: None,
            })
        }
        (_, None) => {
            return Err(Error::refused("42704", format!("consumer {name:?} does not exist")));
        }
        (ParsedConsumer::Drop { .. }, Some(found)) => {
            Some(ConsumerChange::Alter(found.created_at, ConsumerAction::Drop))
        }
        (ParsedConsumer::SetHold(hold_ms), Some(found)) => {
            Some(ConsumerChange::Alter(found.created_at, ConsumerAction::SetHold(hold_ms)))
        }
        (ParsedConsumer::Advance { from, to }, Some(found)) => {
            let own = ConsumerCursor::of(scope.sources.system.cluster_id(), &name, &found);
            let position = |text: &str| {
                let cursor =
                    text.parse::<ConsumerCursor>().map_err(|it| invalid(it.to_string()))?;
                Ok::<_, Error>(cursor.check(own, &name)?.position)
            };
            let (from, to) = (position(&from)?, position(&to)?);
            if to.needs_snapshot {
                return Err(invalid("a consumer cannot advance to the start of its snapshot"));
            }
            let advance = ConsumerAction::Advance { from, to: to.index };
            Some(ConsumerChange::Alter(found.created_at, advance))
        }
    };
    Ok(Ddl { statement, actions: Vec::from_iter(change.map(|it| DdlAction::Consumer(name, it))) })
}

fn table(parts: Vec<Ident>, scope: &QueryScope) -> Result<DatasetKey, Error> {
    match object(&Relation { parts }, scope)? {
        (name, Object::Dataset(table)) if !is_temporary(&name) => Ok(table),
        _ => Err(unsupported("a consumer of a view or of a temporary table")),
    }
}
