//! Numbers with a decimal comma or grouped thousands.

use std::borrow::Cow;

use crate::DecimalMark;
use crate::numbers::Numeral;

const CURRENCY_SIGNS: [char; 12] = ['$', '€', '£', '¥', '₹', '₩', '₽', '₺', '₪', '₫', '₱', '฿'];
const SPACES: [char; 4] = [' ', '\'', '\u{a0}', '\u{202f}'];

/// Returns an amount without its currency sign and the spaces between its thousands, and with a
/// minus sign for its brackets. Only the type of a column can tell that such a text is a number.
pub(crate) fn bare_number(text: &str) -> Cow<'_, str> {
    if text.bytes().all(|it| it.is_ascii_digit() || b".,-".contains(&it)) {
        return Cow::Borrowed(text);
    }
    let (mut rest, mut sign, mut has_currency) = (text, "", false);
    loop {
        let unmarked = rest.strip_prefix(CURRENCY_SIGNS).or(rest.strip_suffix(CURRENCY_SIGNS));
        let bracketed = rest.strip_prefix('(').and_then(|it| it.strip_suffix(')'));
        let unsigned = bracketed.or(rest.strip_prefix(['-', '\u{2212}']));
        match (unmarked, unsigned) {
            (Some(inner), _) if !has_currency => (rest, has_currency) = (inner.trim(), true),
            (_, Some(inner)) if sign.is_empty() => (rest, sign) = (inner.trim(), "-"),
            _ => break,
        }
    }
    let mut groups = rest.split(SPACES);
    let is_digits = |it: &str| it.bytes().all(|byte| byte.is_ascii_digit());
    let is_spaced = groups.next().is_some_and(|it| (1..=3).contains(&it.len()) && is_digits(it))
        && groups.all(|it| it.len() == 3 && is_digits(it));
    Cow::Owned(
        sign.to_owned() + &if is_spaced { rest.replace(SPACES, "") } else { rest.to_owned() },
    )
}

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
    let is_group = |it: char| it == group || (!fraction.is_empty() && SPACES.contains(&it));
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
