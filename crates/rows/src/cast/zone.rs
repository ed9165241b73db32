//! Time zones as SQL names them.

use arrow::array::timezone::Tz;
use chrono::{DateTime, FixedOffset, NaiveDateTime, Offset as _, TimeDelta, TimeZone as _};
use chrono_tz::OffsetComponents as _;

/// Abbreviations by their offset in hours. Unlike the zones of the same name, they have no
/// daylight saving time. Those with several common meanings, such as `IST`, are left out.
const ABBREVIATIONS: [(i32, &str); 16] = [
    (-10, "HST"),
    (-9, "AKST"),
    (-8, "PST AKDT"),
    (-7, "MST PDT"),
    (-6, "CST MDT"),
    (-5, "EST CDT"),
    (-4, "EDT"),
    (0, "Z UT UTC GMT WET ZULU"),
    (1, "CET MET BST"),
    (2, "EET CEST"),
    (3, "EEST"),
    (9, "JST KST"),
    (10, "AEST"),
    (11, "AEDT"),
    (12, "NZST"),
    (13, "NZDT"),
];

/// A time zone.
#[derive(Debug, Clone, Copy)]
pub enum Zone {
    /// A constant offset from UTC.
    Fixed(FixedOffset),
    /// A zone of the IANA database.
    Named(Tz),
}

/// A zone of the IANA database at one instant.
#[derive(Debug, Clone)]
pub struct ZoneState {
    /// Its IANA name.
    pub name: &'static str,
    /// Such as `JST` or `+04`.
    pub abbreviation: String,
    /// East of Greenwich.
    pub offset_seconds: i32,
    /// Whether it has daylight saving time.
    pub is_summer: bool,
}

impl Zone {
    /// Returns each zone of the IANA database at a time in UTC.
    pub fn all_at(utc: NaiveDateTime) -> impl Iterator<Item = ZoneState> {
        chrono_tz::TZ_VARIANTS.iter().map(move |zone| {
            let offset = zone.offset_from_utc_datetime(&utc);
            ZoneState {
                name: zone.name(),
                abbreviation: offset.to_string(),
                offset_seconds: offset.fix().local_minus_utc(),
                is_summer: !offset.dst_offset().is_zero(),
            }
        })
    }

    /// Returns whether an abbreviation is also the IANA name of a zone with daylight saving time.
    pub(super) fn hides_other_zone(name: &str) -> bool {
        matches!(name, "CET" | "EET" | "MET" | "WET")
    }

    /// Reads an abbreviation or an IANA name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let has_name = |names: &str| names.split(' ').any(|it| it.eq_ignore_ascii_case(name));
        match ABBREVIATIONS.into_iter().find(|(_, names)| has_name(names)) {
            Some((hours, _)) => FixedOffset::east_opt(hours * 3_600).map(Self::Fixed),
            None if name.starts_with(['+', '-']) => None,
            None => Self::iana_name(name)?.parse().ok().map(Self::Named),
        }
    }

    /// Returns the spelling of an IANA name that is written in any case.
    #[must_use]
    pub fn iana_name(name: &str) -> Option<&'static str> {
        let mut names = chrono_tz::TZ_VARIANTS.iter().map(|zone| zone.name());
        name.starts_with(char::is_alphabetic)
            .then(|| names.find(|it| it.eq_ignore_ascii_case(name)))?
    }

    /// Reads a POSIX zone without daylight saving time, such as `UTC+2`, `<+03>-3` or `+02:00`. Its
    /// offset is west of Greenwich.
    #[must_use]
    pub fn of_posix(text: &str) -> Option<Self> {
        let west = match text.strip_prefix('<') {
            Some(quoted) => quoted.split_once('>')?.1,
            None => text.trim_start_matches(|it: char| it.is_ascii_alphabetic()),
        };
        let (sign, digits) = match west.strip_prefix('-') {
            Some(digits) => ('+', digits),
            None => ('-', west.strip_prefix('+').unwrap_or(west)),
        };
        Self::of_offset(&format!("{sign}{digits}"))
            .filter(|_| digits.len() <= 2 || digits.contains(':'))
    }

    /// Reads an offset east of Greenwich: `+2`, `-08:00` or `+0530`.
    #[must_use]
    pub fn of_offset(text: &str) -> Option<Self> {
        let digits = text.strip_prefix(['+', '-'])?;
        let parts: Vec<&str> = match digits.len() {
            3 | 4 if !digits.contains(':') => {
                <[_; 2]>::from(digits.split_at_checked(digits.len() - 2)?).into()
            }
            _ => digits.splitn(3, ':').collect(),
        };
        let mut seconds = 0;
        for (part, (unit, end)) in parts.into_iter().zip([(3_600, 16), (60, 60), (1, 60)]) {
            seconds += unit * i32::from(part.parse::<u8>().ok().filter(|it| *it < end)?);
        }
        FixedOffset::east_opt(if text.starts_with('-') { -seconds } else { seconds })
            .map(Self::Fixed)
    }

    /// Returns the offset at a time in UTC.
    #[must_use]
    pub fn offset_at(self, utc: NaiveDateTime) -> FixedOffset {
        match self {
            Self::Fixed(offset) => offset,
            Self::Named(zone) => zone.offset_from_utc_datetime(&utc).fix(),
        }
    }

    /// Returns the instant of a local time. As in PostgreSQL, a repeated time is the later one, and
    /// a skipped one has the offset from before the change.
    #[must_use]
    pub fn instant(self, local: NaiveDateTime) -> Option<DateTime<FixedOffset>> {
        if let Self::Named(zone) = self
            && let Some(instant) = zone.from_local_datetime(&local).latest()
        {
            return Some(instant.fixed_offset());
        }
        let before = self.offset_at(local.checked_sub_signed(TimeDelta::days(1))?);
        before.from_local_datetime(&local).single()
    }
}
