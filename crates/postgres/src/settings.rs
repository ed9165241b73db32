//! The run-time parameters (settings) of a session that drivers and tools read and set.
//!
//! A value that would change a result is implemented or rejected. Settings that only tune
//! PostgreSQL's planner or memory are validated and have no effect.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_engine::{DateOrder, Distribution, Modes, Node, TextStyle};

use crate::date_style;
use crate::failure::{Failure, state};

/// The settings of a session that override the defaults.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Settings {
    /// What the client set when it connected, to which `RESET` returns.
    startup: BTreeMap<String, String>,
    changed: BTreeMap<String, String>,
    /// The values of `SET LOCAL`, which override the others until the transaction ends.
    local: BTreeMap<String, String>,
}

/// The values that a setting accepts.
#[derive(Debug, Clone, Copy)]
enum Accepts {
    /// Any value, without validation.
    Any,
    /// One of these values, ignoring case.
    Choice(&'static [&'static str]),
    /// The same, and each stands for the default.
    One(&'static [&'static str]),
    /// A duration. A number without a unit is in milliseconds.
    Time,
    /// A timeout that is not implemented, so only a duration of zero.
    Disabled,
    /// An amount of memory. A number without a unit is in kilobytes.
    Size,
    /// `ISO` and an order of day, month and year.
    DateStyle,
    /// A time zone.
    Zone,
    /// `on` or `off`.
    Switch,
    /// `on`, `off` or `auto`.
    SwitchOrAuto,
    /// A transaction isolation level.
    Isolation,
    /// An integer from a minimum to a maximum.
    Number(i32, i32),
    /// Only the default: the setting is read-only.
    Nothing,
}

/// The setting that names the branch of a session.
pub(crate) const BRANCH: &str = "alluvium.branch";

const DATE_STYLE: &str = "datestyle";
const FLOAT_DIGITS: &str = "extra_float_digits";
const DISTRIBUTED: &str = "distributed";
const DEFAULT_ISOLATION: &str = "default_transaction_isolation";
const DEFAULT_READ_ONLY: &str = "default_transaction_read_only";

/// The two isolation levels. The weaker ones run as the first.
const REPEATABLE_READ: &str = "repeatable read";
const SERIALIZABLE: &str = "serializable";

/// The name, default and accepted values of each setting, by name.
const KNOWN: [(&str, &str, Accepts); 62] = [
    (BRANCH, "main", Accepts::Nothing),
    ("application_name", "", Accepts::Any),
    ("bytea_output", "hex", Accepts::One(&["hex"])),
    ("check_function_bodies", "on", Accepts::Switch),
    ("client_encoding", "UTF8", Accepts::One(&["utf8", "utf-8", "unicode", "sql_ascii"])),
    ("client_min_messages", "notice", Accepts::Any),
    (DATE_STYLE, "ISO, MDY", Accepts::DateStyle),
    ("default_table_access_method", "heap", Accepts::One(&["heap"])),
    ("default_tablespace", "", Accepts::One(&["pg_default"])),
    ("default_text_search_config", "pg_catalog.english", Accepts::One(&["english"])),
    ("default_toast_compression", "pglz", Accepts::One(&["lz4"])),
    (DEFAULT_ISOLATION, REPEATABLE_READ, Accepts::Isolation),
    (DEFAULT_READ_ONLY, "off", Accepts::Switch),
    ("default_with_oids", "off", Accepts::One(&["false"])),
    ("dialect", "alluvium", Accepts::Nothing),
    (DISTRIBUTED, "auto", Accepts::SwitchOrAuto),
    ("effective_cache_size", "4GB", Accepts::Size),
    ("enable_bitmapscan", "on", Accepts::Switch),
    ("enable_indexscan", "on", Accepts::Switch),
    ("enable_seqscan", "on", Accepts::Switch),
    ("escape_string_warning", "on", Accepts::Switch),
    // Every positive value selects the shortest exact text. The others round.
    (FLOAT_DIGITS, "1", Accepts::Number(-15, 3)),
    ("hnsw.ef_search", "0", Accepts::Number(0, 10_000)),
    // A search here always continues until it has enough rows, and returns them in order.
    ("hnsw.iterative_scan", "off", Accepts::Choice(&["off", "relaxed_order", "strict_order"])),
    ("hnsw.max_scan_tuples", "20000", Accepts::Number(1, i32::MAX)),
    ("hnsw.scan_mem_multiplier", "1", Accepts::Any),
    ("idle_in_transaction_session_timeout", "1h", Accepts::Time),
    ("idle_session_timeout", "0", Accepts::Disabled),
    ("in_hot_standby", "off", Accepts::Nothing),
    ("integer_datetimes", "on", Accepts::Nothing),
    ("intervalstyle", "postgres", Accepts::One(&["postgres"])),
    ("is_superuser", "on", Accepts::Nothing),
    ("ivfflat.iterative_scan", "off", Accepts::Choice(&["off", "relaxed_order"])),
    ("ivfflat.max_probes", "32768", Accepts::Number(1, 32_768)),
    ("ivfflat.probes", "0", Accepts::Number(0, 32_768)),
    ("ivfpq.probes", "0", Accepts::Number(0, 32_768)),
    ("jit", "off", Accepts::Any),
    ("lc_collate", "C", Accepts::Nothing),
    ("lc_ctype", "C", Accepts::Nothing),
    ("lock_timeout", "0", Accepts::Time),
    ("maintenance_work_mem", "64MB", Accepts::Size),
    ("max_identifier_length", "128", Accepts::Nothing),
    ("max_parallel_maintenance_workers", "2", Accepts::Number(0, 1_024)),
    ("max_parallel_workers", "8", Accepts::Number(0, 1_024)),
    ("max_parallel_workers_per_gather", "2", Accepts::Number(0, 1_024)),
    ("row_security", "off", Accepts::One(&["off"])),
    ("search_path", "public", Accepts::Any),
    ("server_encoding", "UTF8", Accepts::Nothing),
    ("server_version", "16.6", Accepts::Nothing),
    ("server_version_num", "160006", Accepts::Nothing),
    ("session_authorization", "alluvium", Accepts::Nothing),
    ("standard_conforming_strings", "on", Accepts::One(&["on", "true"])),
    ("statement_timeout", "0", Accepts::Time),
    ("synchronize_seqscans", "off", Accepts::Switch),
    // Every commit is durable on a majority, which is more than the weaker levels promise.
    ("synchronous_commit", "on", Accepts::One(&["true", "off", "false", "local", "remote_write"])),
    ("temp_buffers", "8MB", Accepts::Size),
    ("timezone", "UTC", Accepts::Zone),
    ("transaction_isolation", "repeatable read", Accepts::Nothing),
    ("transaction_read_only", "off", Accepts::Nothing),
    ("transaction_timeout", "0", Accepts::Disabled),
    ("work_mem", "4MB", Accepts::Size),
    ("xmloption", "content", Accepts::One(&["content"])),
];

/// The size of the settings of a session, beyond which it can add none of its own.
const CUSTOM_BYTES_MAX: usize = 1 << 20;

/// Settings that the planner reads.
const OF_PLANNER: [&str; 4] =
    ["enable_indexscan", "ivfflat.probes", "hnsw.ef_search", "ivfpq.probes"];

/// The settings that `ParameterStatus` reports at startup, in PostgreSQL's spelling.
pub(crate) const REPORTED: [&str; 13] = [
    "application_name",
    "client_encoding",
    "DateStyle",
    "default_transaction_read_only",
    "in_hot_standby",
    "integer_datetimes",
    "IntervalStyle",
    "is_superuser",
    "server_encoding",
    "server_version",
    "session_authorization",
    "standard_conforming_strings",
    "TimeZone",
];

/// Those of [`REPORTED`] that a session can change. Each change is reported too.
pub(crate) const REPORTED_CHANGES: [&str; 4] =
    ["application_name", "DateStyle", DEFAULT_READ_ONLY, "TimeZone"];

fn known(name: &str) -> Result<&'static (&'static str, &'static str, Accepts), Failure> {
    let exact = KNOWN.binary_search_by_key(&name, |it| it.0).ok().map(|nth| &KNOWN[nth]);
    let found = exact.or_else(|| KNOWN.iter().find(|it| it.0.eq_ignore_ascii_case(name)));
    found.ok_or_else(|| {
        Failure::new(state::NO_SETTING, format!("unrecognized configuration parameter {name:?}"))
    })
}

/// Returns whether a name is that of an application's own setting, such as `app.tenant`. A prefix
/// of the server is not, so that a misspelled name is an error.
fn is_custom(name: &str) -> bool {
    let is_word =
        |it: &str| !it.is_empty() && it.chars().all(|it| it == '_' || it.is_alphanumeric());
    let is_reserved = |prefix: &str| {
        ["alluvium", "datafusion"].contains(&prefix)
            || KNOWN.iter().any(|it| it.0.split_once('.').is_some_and(|own| own.0 == prefix))
    };
    name.split_once('.').is_some_and(|it| !is_reserved(it.0)) && name.split('.').all(is_word)
}

/// Validates a value for a setting, and returns it in the form that `SHOW` displays. A `DateStyle`
/// that names no order keeps `order`.
fn checked(name: &str, value: &str, order: DateOrder) -> Result<String, Failure> {
    let (name, default, takes) = known(name)?;
    let folded = value.to_lowercase();
    let is_default = default.eq_ignore_ascii_case(value);
    let computed;
    let shown = match (takes, folded.as_str()) {
        (Accepts::Any, _) => Some(value),
        (Accepts::One(values), other) => {
            (is_default || values.contains(&other)).then_some(*default)
        }
        (Accepts::Choice(values), other) => values.contains(&other).then_some(other),
        (Accepts::Zone, _) => {
            computed = crate::time_zone::shown(value);
            computed.as_deref()
        }
        (Accepts::DateStyle, _) => {
            computed = date_style::order(value, order).map(date_style::shown);
            computed.as_deref()
        }
        (Accepts::Time, _) => time(value).map(|_| value),
        (Accepts::Disabled, _) => time(value).filter(Duration::is_zero).map(|_| *default),
        (Accepts::Size, _) => is_size(value).then_some(value),
        (Accepts::SwitchOrAuto, "auto") => Some("auto"),
        (Accepts::Switch | Accepts::SwitchOrAuto, "on" | "true" | "yes" | "1") => Some("on"),
        (Accepts::Switch | Accepts::SwitchOrAuto, "off" | "false" | "no" | "0") => Some("off"),
        (Accepts::Isolation, SERIALIZABLE) => Some(SERIALIZABLE),
        (Accepts::Isolation, REPEATABLE_READ | "read committed" | "read uncommitted") => {
            Some(REPEATABLE_READ)
        }
        (Accepts::Switch | Accepts::SwitchOrAuto | Accepts::Isolation, _) => None,
        (Accepts::Number(min, max), _) => {
            value.parse().is_ok_and(|number: i32| (*min..=*max).contains(&number)).then_some(value)
        }
        (Accepts::Nothing, _) => is_default.then_some(*default),
    };
    shown.map(str::to_owned).ok_or_else(|| {
        let expected = match takes {
            Accepts::Choice(values) => values.join(" or "),
            Accepts::Time => "a duration such as 500ms, 5s or 2min".to_owned(),
            Accepts::Zone => "a zone such as Europe/Berlin, or a number of hours".to_owned(),
            Accepts::DateStyle => "ISO, with the order MDY, DMY or YMD".to_owned(),
            Accepts::Switch => "on or off".to_owned(),
            Accepts::SwitchOrAuto => "auto, on or off".to_owned(),
            Accepts::Isolation => "an isolation level".to_owned(),
            Accepts::Number(min, max) => format!("a whole number from {min} to {max}"),
            Accepts::Disabled => "0, because this timeout is not supported".to_owned(),
            Accepts::Size => "a size such as 512kB, 64MB or 1GB".to_owned(),
            Accepts::Any | Accepts::One(_) | Accepts::Nothing => format!("{default:?}"),
        };
        let message =
            format!("invalid value {value:?} for parameter {name:?}: expected {expected}");
        Failure::new(state::BAD_VALUE, message)
    })
}

impl Settings {
    /// Returns the settings of a new session on a node.
    pub(crate) fn of(node: &Node) -> Self {
        let changed =
            BTreeMap::from([(DISTRIBUTED.to_owned(), node.distribution().name().to_owned())]);
        Self { changed, ..Self::default() }
    }

    pub(crate) fn distribution(&self) -> Option<Distribution> {
        Distribution::named(self.get(DISTRIBUTED).ok()?)
    }

    fn date_order(&self) -> DateOrder {
        let value = self.get(DATE_STYLE).expect("it is a setting");
        let mut orders = [DateOrder::Dmy, DateOrder::Ymd].into_iter();
        orders.find(|it| value.ends_with(it.name())).unwrap_or_default()
    }

    pub(crate) fn text_style(&self) -> TextStyle {
        let digits = self.get(FLOAT_DIGITS).expect("it is a setting").parse().ok();
        let mut style = TextStyle::default();
        style.date_order = self.date_order();
        style.extra_float_digits = digits.filter(|it| *it <= 0);
        style
    }

    /// Returns the value of a setting.
    pub(crate) fn get(&self, name: &str) -> Result<&str, Failure> {
        let mut layers = [&self.local, &self.changed, &self.startup].into_iter();
        if is_custom(name)
            && let Some(value) = layers.find_map(|it| it.get(name))
        {
            return Ok(value);
        }
        let (name, default, _) = known(name)?;
        let found = [&self.local, &self.changed, &self.startup].iter().find_map(|it| it.get(*name));
        Ok(found.map_or(default, String::as_str))
    }

    /// Returns the names of all settings.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        let set = [&self.local, &self.changed, &self.startup].into_iter().flat_map(BTreeMap::keys);
        KNOWN.iter().map(|it| it.0).chain(set.map(String::as_str).filter(|it| is_custom(it)))
    }

    /// Returns the value of each setting that `SET` can change.
    pub(crate) fn changeable(&self) -> BTreeMap<String, String> {
        let is_fixed = |name: &str| matches!(known(name), Ok((_, _, Accepts::Nothing)));
        let names = self.names().filter(|it| !is_fixed(it));
        names.filter_map(|it| Some((it.to_owned(), self.get(it).ok()?.to_owned()))).collect()
    }

    /// Returns the new value of an application's own setting, if the session has room for it.
    fn custom_value(&self, name: &str, value: Option<&str>) -> Result<String, Failure> {
        let value = value.or(self.startup.get(name).map(String::as_str)).unwrap_or_default();
        let others = self.local.iter().chain(&self.changed).filter(|it| it.0 != name);
        let bytes = others.map(|(name, value)| name.len() + value.len()).sum::<usize>();
        match bytes + name.len() + value.len() <= CUSTOM_BYTES_MAX {
            true => Ok(value.to_owned()),
            false => Err(Failure::new(
                "53000",
                format!("the settings of a session are limited to {CUSTOM_BYTES_MAX} bytes"),
            )),
        }
    }

    /// Changes a setting; without a value it returns to its startup value.
    pub(crate) fn set(&mut self, name: &str, value: Option<&str>) -> Result<(), Failure> {
        if is_custom(name) {
            self.changed.insert(name.to_owned(), self.custom_value(name, value)?);
            self.local.remove(name);
            return Ok(());
        }
        let (name, ..) = known(name)?;
        match value.map(|it| checked(name, it, self.date_order())).transpose()? {
            Some(value) => self.changed.insert((*name).to_owned(), value),
            None => self.changed.remove(*name),
        };
        self.local.remove(*name);
        Ok(())
    }

    /// Changes a setting until the end of the transaction.
    pub(crate) fn set_local(&mut self, name: &str, value: Option<&str>) -> Result<(), Failure> {
        if is_custom(name) {
            self.local.insert(name.to_owned(), self.custom_value(name, value)?);
            return Ok(());
        }
        let (name, default, _) = known(name)?;
        let startup = self.startup.get(*name).map_or(*default, String::as_str);
        let value = checked(name, value.unwrap_or(startup), self.date_order())?;
        self.local.insert((*name).to_owned(), value);
        Ok(())
    }

    /// Makes the values set so far the startup values.
    pub(crate) fn end_startup(&mut self) {
        self.startup = std::mem::take(&mut self.changed);
    }

    /// Returns whether new transactions are serializable by default.
    pub(crate) fn is_serializable(&self) -> bool {
        self.get(DEFAULT_ISOLATION).is_ok_and(|level| level == SERIALIZABLE)
    }

    /// Returns whether new transactions are read-only by default.
    pub(crate) fn is_read_only(&self) -> bool {
        self.get(DEFAULT_READ_ONLY).is_ok_and(|switch| switch == "on")
    }

    /// Sets the session's default for each transaction mode that `modes` specifies.
    pub(crate) fn set_modes(&mut self, modes: &Modes) -> Result<(), Failure> {
        if let Some(is_serializable) = modes.is_serializable {
            let level = if is_serializable { SERIALIZABLE } else { REPEATABLE_READ };
            self.set(DEFAULT_ISOLATION, Some(level))?;
        }
        let switch = modes.is_read_only.map(|is_on| is_on.to_string());
        switch.map_or(Ok(()), |switch| self.set(DEFAULT_READ_ONLY, Some(&switch)))
    }

    /// Returns whether a setting that the planner reads was changed.
    pub(crate) fn affect_plans(&self) -> bool {
        let layers = [&self.local, &self.changed, &self.startup];
        OF_PLANNER.iter().any(|name| layers.iter().any(|it| it.contains_key(*name)))
    }

    /// Discards the values of `SET LOCAL`.
    pub(crate) fn end_local(&mut self) {
        self.local.clear();
    }

    /// Returns every setting to its startup value.
    pub(crate) fn reset(&mut self) {
        (self.changed, self.local) = (BTreeMap::new(), BTreeMap::new());
    }

    /// Returns the session's `statement_timeout`, unless it is disabled.
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.limit("statement_timeout")
    }

    /// Returns how long a transaction may be idle between statements. There is a limit because a
    /// transaction retains the data files that were replaced since it began.
    pub(crate) fn idle_timeout(&self) -> Option<Duration> {
        self.limit("idle_in_transaction_session_timeout")
    }

    /// Returns the session's `lock_timeout`, unless it is disabled.
    pub(crate) fn lock_timeout(&self) -> Option<Duration> {
        self.limit("lock_timeout")
    }

    fn limit(&self, name: &str) -> Option<Duration> {
        let value = self.get(name).expect("it is a setting");
        time(value).filter(|time| !time.is_zero())
    }
}

/// Parses the `options` startup parameter, whose settings are `-c name=value` or `--name=value`.
pub(crate) fn settings_in(options: &str) -> Result<Vec<(String, String)>, Failure> {
    let mut words = words(options).into_iter();
    let mut found = Vec::new();
    while let Some(word) = words.next() {
        let said = match word.strip_prefix("--").or_else(|| word.strip_prefix("-c")) {
            Some("") => words.next(),
            said => said.map(str::to_owned),
        };
        let Some((name, value)) = said.as_deref().and_then(|said| said.split_once('=')) else {
            let message = format!("invalid connection option {word:?}: expected -c name=value");
            return Err(Failure::new(state::SYNTAX, message));
        };
        found.push((name.replace('-', "_").to_lowercase(), value.to_owned()));
    }
    Ok(found)
}

/// Splits text at whitespace that is not escaped with a backslash.
fn words(text: &str) -> Vec<String> {
    let (mut words, mut letters) = (vec![String::new()], text.chars());
    while let Some(letter) = letters.next() {
        let last = words.last_mut().expect("there is one from the beginning");
        match letter {
            '\\' => last.extend(letters.next()),
            blank if blank.is_whitespace() => words.push(String::new()),
            letter => last.push(letter),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

/// Splits a value into a number that is not negative and a unit.
fn quantity(value: &str) -> Option<(f64, &str)> {
    let value = value.trim();
    let digits = value.find(|it: char| !it.is_ascii_digit() && it != '.').unwrap_or(value.len());
    let (number, unit) = value.split_at(digits);
    Some((number.parse().ok()?, unit.trim()))
}

fn is_size(value: &str) -> bool {
    quantity(value).is_some_and(|(_, unit)| ["", "B", "kB", "MB", "GB", "TB"].contains(&unit))
}

/// Parses a duration in PostgreSQL's syntax: a number with the unit `us`, `ms` (the default), `s`,
/// `min`, `h` or `d`.
fn time(value: &str) -> Option<Duration> {
    let (number, unit) = quantity(value)?;
    let unit_seconds = match unit {
        "us" => 0.000_001,
        "" | "ms" => 0.001,
        "s" => 1.0,
        "min" => 60.0,
        "h" => 3_600.0,
        "d" => 86_400.0,
        _ => return None,
    };
    Duration::try_from_secs_f64(number * unit_seconds).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_takes_what_the_session_keeps_to() {
        let mut settings = Settings::default();
        settings.set("DateStyle", Some("iso")).expect("it is that");
        assert_eq!(settings.get("datestyle").expect("known"), "ISO, MDY");
        assert!(settings.set("timezone", Some("Europe/Nowhere")).is_err());
        assert!(settings.set("nonsense", Some("1")).is_err());
        settings.set("application_name", Some("psql")).expect("any");
        assert_eq!(settings.get("application_name").expect("known"), "psql");
        settings.set("application_name", None).expect("any");
        assert_eq!(settings.get("application_name").expect("known"), "");
    }

    #[test]
    fn what_is_set_for_a_transaction_ends_with_it() {
        let mut settings = Settings::default();
        settings.set("jit", Some("on")).expect("any");
        settings.set_local("jit", None).expect("it is what it was at first");
        assert_eq!(settings.get("jit").expect("known"), "off");
        settings.end_local();
        assert_eq!(settings.get("jit").expect("known"), "on");
        settings.set_local("jit", Some("off")).expect("any");
        settings.set("jit", Some("auto")).expect("any");
        assert_eq!(settings.get("jit").expect("known"), "auto", "what is said later holds");
    }

    #[test]
    fn times_have_units() {
        let of = |text| time(text).map(|time| time.as_millis());
        assert_eq!(
            (of("250"), of("5s"), of("2 min"), of("x")),
            (Some(250), Some(5_000), Some(120_000), None)
        );
        let mut settings = Settings::default();
        settings.set("statement_timeout", Some("0")).expect("a time");
        assert_eq!((settings.timeout(), settings.lock_timeout()), (None, None));
        settings.set("lock_timeout", Some("1.5s")).expect("a time");
        assert_eq!(settings.lock_timeout(), Some(Duration::from_millis(1_500)));
        assert_eq!(settings.idle_timeout(), Some(Duration::from_secs(3_600)));
    }

    #[test]
    fn options_of_a_connection_say_settings() {
        let check = |options: &str, expect: &[(&str, &str)]| {
            let found = settings_in(options).expect(options);
            let found: Vec<_> = found.iter().map(|(name, value)| (&name[..], &value[..])).collect();
            assert_eq!(found, expect, "{options}");
        };
        check("", &[]);
        check(
            "-c statement_timeout=5s  -cTimeZone=UTC",
            &[("statement_timeout", "5s"), ("timezone", "UTC")],
        );
        check(r"--statement-timeout=2\ min", &[("statement_timeout", "2 min")]);
        for bad in ["-c", "-c jit", "statement_timeout=5s", "-d 5"] {
            let state = settings_in(bad).expect_err(bad).into_info().code;
            assert_eq!(state, state::SYNTAX, "{bad}");
        }
    }

    #[test]
    fn what_clients_are_told_is_known() {
        let settings = Settings::default();
        assert!(REPORTED.iter().all(|name| settings.get(name).is_ok()));
    }
}
