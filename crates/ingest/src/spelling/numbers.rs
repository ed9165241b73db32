//! Numbers with a decimal comma or grouped thousands.

use std::borrow::Cow;

use crate::DecimalMark;
use crate::numbers::Numeral;

/// Returns a number with a decimal point and without grouping, if it is valid with this mark.
pub(crate) fn plain_number(text: &str, mark: DecimalMark) -> Option<Cow<'_, str>> {
    if let Some(rest) = text.strip_prefix('\u{2212}') {
        return plain_number(&format!("-{rest}"), mark).map(|plain| Cow::Owned(plain.into()));
    }
    let (point, group) = match mark {
        DecimalMark::Point => ('.', ','),
        DecimalMark::Comma => (',', '.'),
    };
    let (whole, fraction) = text.split_at(text.find(point).unwrap_or(text.len()));
    // Spaces and apostrophes group thousands too, but without a fraction that is a phone number.
    let is_group =
        |it: char| it == group || (!fraction.is_empty() && " '\u{a0}\u{202f}".contains(it));
    let plain = match (whole.contains(is_group), mark) {
        (false, DecimalMark::Point) => Cow::Borrowed(text),
        (is_grouped, _) => {
            let mut groups = whole.strip_prefix(['-', '+']).unwrap_or(whole).split(is_group);
            let first = groups.next()?;
            let has_thousands = (1..=3).contains(&first.len())
                && !first.starts_with('0')
                && groups
                    .all(|group| group.len() == 3 && group.bytes().all(|it| it.is_ascii_digit()));
            if (is_grouped && !has_thousands) || fraction.contains(group) {
                return None;
            }
            Cow::Owned(whole.replace(is_group, "") + &fraction.replacen(point, ".", 1))
        }
    };
    Numeral::parse(&plain).is_some().then_some(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_have_three_digits_and_precede_the_mark() {
        let both = |text| [DecimalMark::Point, DecimalMark::Comma].map(|it| plain_number(text, it));
        for (text, point, comma) in [
            ("1,5", None, Some("1.5")),
            ("-1.234,50", None, Some("-1234.50")),
            ("1 234,5", None, Some("1234.5")),
            ("1,234", Some("1234"), Some("1.234")),
            ("0,234", None, Some("0.234")),
            ("1,234,567.8", Some("1234567.8"), None),
            ("1,5e3", None, Some("1.5e3")),
            ("12.5", Some("12.5"), None),
            ("\u{2212}7", Some("-7"), Some("-7")),
            ("1,2,3", None, None),
            ("555 123 456", None, None),
            (",", None, None),
        ] {
            assert_eq!(both(text), [point, comma].map(|it| it.map(Cow::from)), "{text}");
        }
    }
}
