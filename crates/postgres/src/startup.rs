//! The parameters of a startup message: the database, and the initial settings of the session.

use alluvium_engine::Dialect;
use pgwire::messages::startup::Startup;

use crate::date_style;
use crate::failure::{Failure, Stop, state};
use crate::session::Session;
use crate::settings::{BRANCH, settings_in};

/// The name of the only database, unless the server is given another.
const DATABASE: &str = "alluvium";

impl Session {
    /// Refuses another database than `required`. Without that, any name opens the only database,
    /// and another than its own gets a warning.
    pub(crate) async fn check_database(&mut self, required: Option<&str>) -> Result<(), Stop> {
        let own = required.unwrap_or(DATABASE);
        let Some(named) = self.database.clone().filter(|it| !it.is_empty()) else {
            self.database = required.map(str::to_owned);
            return Ok(());
        };
        if named == own {
            return Ok(());
        }
        if required.is_some() {
            let message = format!("database {named:?} does not exist");
            let hint = format!("the only database of this cluster is {own:?}");
            return Err(Failure::new(state::NO_DATABASE, message).with_hint(hint).into());
        }
        let message = format!(
            "database {named:?} is not a separate database: this connection reads and changes \
             the tables of database {own:?}"
        );
        Ok(self.warn(state::WARNING, &message).await?)
    }

    /// Applies the settings of a startup message, to which `RESET` then returns.
    pub(crate) async fn apply_startup(&mut self, startup: &Startup) -> Result<(), Stop> {
        // JDBC sends the zone of its machine. Released versions ignore that, and so does their dialect.
        let takes_zone = self.node.dialect().map_err(Failure::from)? == Dialect::Postgresql;
        for (name, value) in &startup.parameters {
            match name.to_lowercase().as_str() {
                "timezone" if !takes_zone => {}
                "datestyle" => self.start_with_date_style(value).await?,
                // Drivers send parameters of their own accord, so unsupported ones are ignored.
                // `ParameterStatus` reports the values in effect.
                name => drop(self.set(name, Some(value), false)),
            }
        }
        // `options` comes from the user, so each setting in it is either applied or rejected.
        let options = startup.parameters.get("options").map_or("", String::as_str);
        let mut settings = settings_in(options)?;
        let branch = startup.parameters.iter().find(|(name, _)| name.eq_ignore_ascii_case(BRANCH));
        settings.extend(branch.map(|(_, value)| (BRANCH.to_owned(), value.clone())));
        for (name, value) in settings {
            match name.eq_ignore_ascii_case(BRANCH) {
                true => self.node = self.node.on_branch(&value).await.map_err(Failure::from)?,
                false => self.set(&name, Some(&value), false)?,
            }
        }
        self.settings.end_startup();
        Ok(())
    }

    /// libpq sends `PGDATESTYLE`, with which released versions connect whatever its output format
    /// is. Its order decides what is stored, so that is never ignored.
    async fn start_with_date_style(&mut self, value: &str) -> Result<(), Stop> {
        if value.is_empty() || self.set("datestyle", Some(value), false).is_ok() {
            return Ok(());
        }
        self.set("datestyle", Some(&date_style::with_iso(value)), false)?;
        let (_, shown) = self.shown("datestyle")?;
        let message = format!("DateStyle {value:?} is not supported; this session uses {shown:?}");
        Ok(self.warn(state::WARNING, &message).await?)
    }
}
