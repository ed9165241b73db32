//! `ALTER TABLE ... SET` and `RESET`, and `ALTER SYSTEM PAUSE JOB` and `RESUME JOB`.

use std::sync::Arc;

use datafusion::arrow::compute::kernels::cast_utils::{
    IntervalParseConfig, IntervalUnit, parse_interval_month_day_nano_config,
};
use datafusion::sql::sqlparser::ast::{Ident, ObjectName};
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_types::{PolicySetting, TablePolicy};

use super::Change;
use crate::error::Error;
use crate::parse::cursor::{Cursor, words};
use crate::plan::Planner;
use crate::scope::QueryScope;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// A maintenance statement, before its table is looked up.
#[derive(Debug, PartialEq, Eq)]
pub enum ParsedMaintenance {
    /// `ALTER TABLE` with `SET` or `RESET`.
    Policy {
        /// The parts of the table's name.
        table: Vec<Ident>,
        /// The new values.
        settings: Vec<PolicySetting>,
    },
    /// Pauses or resumes a job.
    Pause {
        /// The job's name.
        job: String,
        /// True to pause it.
        is_paused: bool,
    },
}

impl ParsedMaintenance {
    /// Parses a statement if it is one of these.
    pub fn read(sql: &str) -> Result<Option<Self>, Error> {
        let tokens = words(sql)?;
        let mut words = Cursor::new(&tokens);
        if !words.take("ALTER") {
            return Ok(None);
        }
        let text = match words.take("SYSTEM") {
            true => pause(&mut words)?,
            false => policy(&mut words)?,
        };
        text.map(|text| words.end().map(|()| text)).transpose()
    }
}

fn pause(words: &mut Cursor<'_>) -> Result<Option<ParsedMaintenance>, Error> {
    let is_paused = words.take("PAUSE");
    if !is_paused && !words.take("RESUME") {
        return Err(words.expected("PAUSE JOB or RESUME JOB"));
    }
    words.expect("JOB")?;
    Ok(Some(ParsedMaintenance::Pause { job: words.ident()?.value.to_lowercase(), is_paused }))
}

fn policy(words: &mut Cursor<'_>) -> Result<Option<ParsedMaintenance>, Error> {
    if !words.take("TABLE") {
        return Ok(None);
    }
    let Ok(table) = words.name() else { return Ok(None) };
    let is_set = words.take("SET");
    if !(is_set || words.take("RESET")) || !words.sign(&Token::LParen) {
        return Ok(None);
    }
    let settings = words.list(if is_set { assignment } else { default })?;
    Ok(Some(ParsedMaintenance::Policy { table, settings }))
}

/// Reads the name of a setting, and returns it with its default value.
fn default(words: &mut Cursor<'_>) -> Result<PolicySetting, Error> {
    let TablePolicy { seal_after_ms, auto_compact, retention_ms } = TablePolicy::DEFAULT;
    let all = [
        ("seal_after", PolicySetting::SealAfter(seal_after_ms)),
        ("auto_compact", PolicySetting::AutoCompact(auto_compact)),
        ("retention", PolicySetting::Retention(retention_ms)),
        ("lance", PolicySetting::Lance(false)),
    ];
    let found = all.into_iter().find(|(name, _)| words.take(name)).map(|(_, setting)| setting);
    found.ok_or_else(|| words.expected("seal_after, auto_compact, retention or lance"))
}

/// Reads `name = value`.
pub(super) fn assignment(words: &mut Cursor<'_>) -> Result<PolicySetting, Error> {
    let setting = default(words)?;
    words.expect_sign(&Token::Eq, "=")?;
    words.take("INTERVAL");
    let value = match words.next() {
        Some(Token::SingleQuotedString(text)) => text.trim().to_lowercase(),
        other => other.map(Token::to_string).unwrap_or_default().to_lowercase(),
    };
    let is_off = matches!(value.as_str(), "off" | "false");
    let is_switch = is_off || matches!(value.as_str(), "on" | "true");
    let duration = || match duration_ms(&value) {
        None if !is_off => Err(words.expected("off, or an interval of at least '1 second'")),
        ms => Ok(ms),
    };
    let setting = match setting {
        PolicySetting::SealAfter(_) => PolicySetting::SealAfter(duration()?),
        PolicySetting::Retention(_) => PolicySetting::Retention(duration()?),
        PolicySetting::AutoCompact(_) if is_switch => PolicySetting::AutoCompact(!is_off),
        PolicySetting::AutoCompact(_) => return Err(words.expected("true or false")),
        PolicySetting::Lance(_) if is_switch => PolicySetting::Lance(!is_off),
        PolicySetting::Lance(_) => return Err(words.expected("on or off")),
    };
    words.at += 1;
    Ok(setting)
}

/// Parses an interval. A month counts 31 days, so that a retention is never shorter than is meant.
pub(super) fn duration_ms(text: &str) -> Option<u64> {
    // Arrow would give a bare number a unit.
    text.ends_with(char::is_alphabetic).then_some(())?;
    let config = IntervalParseConfig::new(IntervalUnit::Second);
    let interval = parse_interval_month_day_nano_config(text, config).ok()?;
    let days = u64::try_from(interval.months).ok()? * 31 + u64::try_from(interval.days).ok()?;
    let ms = days * DAY_MS + u64::try_from(interval.nanoseconds).ok()? / 1_000_000;
    (TablePolicy::DURATION_MS_MIN <= ms).then_some(ms)
}

impl Planner {
    /// Resolves the table of a maintenance statement.
    pub(crate) fn maintenance_change(
        &self,
        text: ParsedMaintenance,
        scope: &Arc<QueryScope>,
    ) -> Result<Change, Error> {
        Ok(match text {
            ParsedMaintenance::Pause { job, is_paused } => Change::PauseJob { job, is_paused },
            ParsedMaintenance::Policy { table, settings } => {
                let name = self.dataset(&ObjectName::from(table), scope)?.name().to_owned();
                Change::SetPolicy { name, settings }
            }
        })
    }
}
