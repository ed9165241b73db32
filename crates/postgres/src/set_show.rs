//! `SET`, `SHOW` and `RESET`, and their equivalents in queries: `set_config`, `current_setting` and
//! `pg_settings`.

use alluvium_engine::SqlMode;
use alluvium_engine::Statement;
use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_engine::{Discard, Isolation, Modes, Setting};
use pgwire::error::PgWireError;

use crate::failure::{Failure, Stop, state};
use crate::session::{Block, Session};
use crate::settings::BRANCH;
use crate::statement::{Outcome, done};

/// The server version reported to `pg_dump`, which refuses a server that is newer than itself.
const PG_DUMP_VERSION: &str = "14.0";

impl Session {
    /// Changes a setting. `name` must be lowercase.
    pub(crate) fn set(
        &mut self,
        name: &str,
        value: Option<&str>,
        is_local: bool,
    ) -> Result<(), Failure> {
        match name {
            BRANCH if value.is_none_or(|value| value == self.node.branch()) => Ok(()),
            // Connection pools reset settings, which must not switch the session to `main`.
            BRANCH => {
                let message = "the branch of a session cannot be changed";
                let hint = "connect with options='-c alluvium.branch=NAME'";
                Err(Failure::new(state::BAD_VALUE, message).with_hint(hint))
            }
            "dialect" => {
                let message = "the dialect is a setting of the cluster";
                Err(Failure::new(state::BAD_VALUE, message)
                    .with_hint("use ALTER SYSTEM SET dialect"))
            }
            _ if is_local => self.settings.set_local(name, value),
            _ => self.settings.set(name, value),
        }
    }

    pub(crate) fn mode(&self) -> Result<SqlMode, Failure> {
        let style = self.settings.text_style();
        Ok(SqlMode::new(self.node.dialect()?, self.zone(), style))
    }

    /// Returns the time zone, unless it is UTC.
    fn zone(&self) -> Option<Arc<str>> {
        crate::time_zone::name(self.settings.get("timezone").expect("it is a setting"))
    }

    /// Passes the settings that statements depend on to the node, if any has changed.
    pub(crate) fn sync_names(&mut self) {
        if self.synced_settings.as_ref() == Some(&self.settings) {
            return;
        }
        self.node.set_sql_distribution(self.settings.distribution());
        self.node.set_sql_lock_timeout(self.settings.lock_timeout());
        self.node.set_sql_time_zone(self.zone().as_deref());
        self.node.set_sql_text_style(self.settings.text_style());
        let path = self.settings.get("search_path").expect("it is a setting");
        self.node.set_sql_names(schemas_in(path, &self.caller.actor), self.database.clone());
        self.node.set_sql_settings(self.settings.changeable());
        self.synced_settings = Some(self.settings.clone());
    }

    /// Outside a transaction block, discards the value of a `SET LOCAL` and sends a warning.
    pub(crate) async fn warn_of_local(&mut self, is_local: bool) -> Result<(), PgWireError> {
        if !is_local || !matches!(self.block, Block::None) {
            return Ok(());
        }
        self.settings.end_local();
        self.warn(state::NO_TRANSACTION, "SET LOCAL has no effect outside a transaction block")
            .await
    }

    pub(crate) fn reset_all(&mut self) -> Result<Outcome, Stop> {
        self.settings.reset();
        done("RESET")
    }

    /// Runs `DISCARD`, which with `ALL` returns the session to its state after startup.
    pub(crate) async fn discard(&mut self, target: Discard) -> Result<Outcome, Stop> {
        let tag = match target {
            Discard::All => "DISCARD ALL",
            Discard::Plans => "DISCARD PLANS",
            Discard::Sequences => "DISCARD SEQUENCES",
            Discard::Temp => "DISCARD TEMP",
        };
        if matches!(target, Discard::All | Discard::Sequences) {
            self.node.forget_sequence_values();
        }
        // A session caches no plans.
        if !matches!(target, Discard::All | Discard::Temp) {
            return done(tag);
        }
        if matches!(&self.block, Block::Open(open) if !open.is_implicit) {
            let message = format!("{tag} cannot run inside a transaction block");
            return Err(Failure::new(state::ACTIVE_TRANSACTION, message).into());
        }
        self.node.drop_temporary_tables();
        if target == Discard::All {
            self.node.release_advisory_locks(true).await;
            self.cursors.close_all();
            self.prepared.clear();
            self.settings.reset();
        }
        done(tag)
    }

    /// Sets the modes of the current transaction, or with `is_for_all` the defaults for later ones.
    pub(crate) fn set_modes(&mut self, modes: &Modes, is_for_all: bool) -> Result<Outcome, Stop> {
        if is_for_all {
            self.settings.set_modes(modes)?;
            return done("SET");
        }
        let isolation = self.isolation(modes);
        let Block::Open(open) = &mut self.block else { return done("SET") };
        if !open.is_fresh && open.transaction.isolation() != isolation {
            let message =
                "the isolation level must be set before the first query of the transaction";
            return Err(Failure::new(state::ACTIVE_TRANSACTION, message).into());
        }
        open.transaction.set_isolation(isolation);
        open.is_read_only = modes.is_read_only.unwrap_or(open.is_read_only);
        done("SET")
    }

    fn is_pg_dump(&self) -> bool {
        self.settings.get("application_name").is_ok_and(|name| name == "pg_dump")
    }

    /// Returns the name and value of a setting, as `SHOW` reports them.
    pub(crate) fn shown(&self, name: &str) -> Result<(String, String), Failure> {
        let name = match name {
            "transaction isolation level" => "transaction_isolation",
            "time zone" => "timezone",
            name => name,
        };
        let isolation = match &self.block {
            Block::Open(open) => open.transaction.isolation(),
            Block::None | Block::Failed(_) => self.isolation(&Modes::default()),
        };
        let value = match name {
            "transaction_isolation" if isolation == Isolation::Serializable => "serializable",
            "transaction_read_only" if self.is_read_only() => "on",
            "server_version" if self.is_pg_dump() => PG_DUMP_VERSION,
            BRANCH => self.node.branch(),
            "dialect" => self.node.dialect()?.name(),
            "session_authorization" => &self.caller.actor,
            name => self.settings.get(name)?,
        };
        Ok((name.to_owned(), value.to_owned()))
    }

    /// Returns the settings of the session, if a query or the planner needs them.
    pub(crate) fn settings_for(
        &self,
        query: &Statement,
    ) -> Result<Option<Arc<BTreeMap<String, String>>>, Failure> {
        let reads_cursors = query.reads(&["pg_cursors"]);
        // Any query can reach `nextval` through a view.
        let is_needed = self.is_read_only()
            || self.settings.affect_plans()
            || reads_cursors
            || query.reads(&["pg_settings"])
            || query.calls(&["current_setting", "set_config"]);
        if !is_needed {
            return Ok(None);
        }
        let mut found = self
            .settings
            .names()
            .map(|name| self.shown(name))
            .collect::<Result<BTreeMap<_, _>, _>>()?;
        if reads_cursors {
            self.cursors.add_to(&mut found);
        }
        Ok(Some(Arc::new(found)))
    }

    /// Applies the calls of `set_config` that a query has made: all of them, or none.
    pub(crate) fn apply(&mut self, calls: Vec<Setting>) -> Result<(), Failure> {
        let before = self.settings.clone();
        for Setting { name, value, is_local } in calls {
            if let Err(failure) = self.set(&name, value.as_deref(), is_local) {
                self.settings = before;
                return Err(failure);
            }
        }
        if matches!(self.block, Block::None) {
            self.settings.end_local();
        }
        Ok(())
    }
}

/// Returns the schemas of a search path, unless it is the default.
fn schemas_in(path: &str, user: &str) -> Option<Vec<String>> {
    let schema = |name: &str| match name.trim().trim_matches('"') {
        "$user" => user.to_owned(),
        unquoted if unquoted == name.trim() => unquoted.to_lowercase(),
        quoted => quoted.to_owned(),
    };
    Some(path.split(',').map(schema).collect())
        .filter(|schemas: &Vec<String>| *schemas != ["public"])
}
