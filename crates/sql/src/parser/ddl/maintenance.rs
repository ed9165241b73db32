//! `ALTER TABLE .. SET` and `RESET`, `PIN TABLE` and `UNPIN TABLE`, and `ALTER SYSTEM PAUSE JOB`
//! and `RESUME JOB`.

use arrow::compute::kernels::cast_utils::{
    IntervalParseConfig, IntervalUnit, parse_interval_month_day_nano_config,
};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Token;

use alluvium_types::{PolicySetting, TablePolicy};

use crate::parser::cursor::Cursor;
use crate::parser::error::Error;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// A maintenance statement, before its table is looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParsedMaintenance {
    /// `ALTER TABLE` with `SET` or `RESET`.
    Policy {
        /// The parts of the table's name.
        table: Vec<Ident>,
        /// The new values.
        settings: Vec<PolicySetting>,
    },
    /// `PIN TABLE` or `UNPIN TABLE`.
    Pin {
        /// The parts of the table's name.
        table: Vec<Ident>,
        /// Whether every node keeps its files in memory from now on.
        is_pinned: bool,
    },
    /// Pauses or resumes a job.
    Pause {
        /// The job's name.
        job: String,
        /// True to pause it.
        is_paused: bool,
    },
    /// `ALTER SYSTEM CONFIRM CLOCK`.
    ConfirmClock,
}

/// Reads what follows `ALTER SYSTEM`.
pub(super) fn system(words: &mut Cursor<'_>) -> Result<ParsedMaintenance, Error> {
    if words.take("CONFIRM") {
        words.expect("CLOCK")?;
        return Ok(ParsedMaintenance::ConfirmClock);
    }
    let is_paused = words.take("PAUSE");
    if !is_paused && !words.take("RESUME") {
        return Err(words.expected("PAUSE JOB, RESUME JOB or CONFIRM CLOCK"));
    }
    words.expect("JOB")?;
    Ok(ParsedMaintenance::Pause { job: words.ident()?.value.to_lowercase(), is_paused })
}

/// Reads what follows `PIN` or `UNPIN`.
pub(crate) fn pin(words: &mut Cursor<'_>, is_pinned: bool) -> Result<ParsedMaintenance, Error> {
    words.expect("TABLE")?;
    Ok(ParsedMaintenance::Pin { table: words.name()?, is_pinned })
}

/// Reads `SET (..)` or `RESET (..)`, if one is next.
pub(super) fn policy(words: &mut Cursor<'_>) -> Result<Option<Vec<PolicySetting>>, Error> {
    let is_set = words.take("SET");
    if !(is_set || words.take("RESET")) || !words.sign(&Token::LParen) {
        return Ok(None);
    }
    words.list(if is_set { assignment } else { default }).map(Some)
}

/// Reads the name of a setting, and returns it with its default value.
pub(super) fn default(words: &mut Cursor<'_>) -> Result<PolicySetting, Error> {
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
