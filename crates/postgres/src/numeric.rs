//! The binary format of `numeric`.
//!
//! Decoding never rounds, and rejects values that no column can hold: a few bytes could otherwise
//! expand to a hundred thousand zeros. Invariant: the decoded text has every digit that was sent.

use bytes::{BufMut as _, BytesMut};

/// Decimal digits per group. A group is one base-10,000 digit.
const GROUP_DIGITS: usize = 4;
/// The largest value of a group.
const GROUP_MAX: u16 = 9_999;
/// The weight of the largest 64-bit float. No column holds a larger value.
const WEIGHT_MAX: i16 = 77;
/// The most digits that a 64-bit float can have after the decimal point.
const SCALE_MAX: u16 = 1_074;

/// Decodes a binary `numeric` to text. Its fields are the number of groups, the weight (the power
/// of 10,000 of the first group), the sign, the scale (digits after the decimal point) and the
/// groups. Returns `None` if it is malformed, or if no column could hold it.
pub(crate) fn spelled(bytes: &[u8]) -> Option<String> {
    let (pairs, []) = bytes.as_chunks::<2>() else { return None };
    let words: Vec<u16> = pairs.iter().map(|pair| u16::from_be_bytes(*pair)).collect();
    let [count, weight, sign, scale, groups @ ..] = words.as_slice() else { return None };
    let sign = match sign {
        0 => "",
        0x4000 => "-",
        0xc000 => return Some("NaN".to_owned()),
        0xd000 => return Some("Infinity".to_owned()),
        0xf000 => return Some("-Infinity".to_owned()),
        _ => return None,
    };
    let weight = weight.cast_signed();
    let is_whole = groups.len() == usize::from(*count);
    let is_held = weight <= WEIGHT_MAX && *scale <= SCALE_MAX;
    if !is_whole || !is_held || groups.iter().any(|group| GROUP_MAX < *group) {
        return None;
    }
    // Leading and trailing zero groups are not sent.
    let digits = |place: i32| {
        let group = usize::try_from(place).ok().and_then(|place| groups.get(place));
        format!("{:04}", group.copied().unwrap_or_default())
    };
    let (weight, scale) = (i32::from(weight), usize::from(*scale));
    let whole: String = (0..=weight).map(digits).collect();
    let behind: String = (weight + 1..).take(scale.div_ceil(GROUP_DIGITS)).map(digits).collect();
    let whole = match whole.trim_start_matches('0') {
        "" => "0",
        whole => whole,
    };
    Some(match behind.get(..scale) {
        Some("") | None => format!("{sign}{whole}"),
        Some(behind) => format!("{sign}{whole}.{behind}"),
    })
}

/// Writes a number in the binary format. `text` is in plain decimal notation with fewer than
/// 32,768 digits, or is `NaN`, `Infinity` or `-Infinity`.
pub(crate) fn write(text: &str, out: &mut BytesMut) {
    let (sign, digits) = match text {
        "NaN" => (0xc000, ""),
        "Infinity" => (0xd000, ""),
        "-Infinity" => (0xf000, ""),
        _ => text.strip_prefix('-').map_or((0, text), |digits| (0x4000, digits)),
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let value = |group: &[u8]| {
        let padded = group.iter().chain(std::iter::repeat(&b'0'));
        padded.take(GROUP_DIGITS).fold(0, |sum, digit| sum * 10 + u16::from(digit - b'0'))
    };
    let whole = format!("{whole:0>width$}", width = whole.len().next_multiple_of(GROUP_DIGITS));
    let groups = [whole.as_bytes(), fraction.as_bytes()].map(|part| part.chunks(GROUP_DIGITS));
    let groups: Vec<u16> = groups.into_iter().flatten().map(value).collect();
    // Leading and trailing zero groups are not sent.
    let start = groups.iter().position(|group| *group != 0).unwrap_or(0);
    let end = groups.iter().rposition(|group| *group != 0).map_or(0, |last| last + 1);
    let short = |count: usize| i16::try_from(count).expect("the text is short enough");
    out.put_i16(short(end - start));
    out.put_i16(if end == 0 { 0 } else { short(whole.len() / GROUP_DIGITS) - 1 - short(start) });
    out.put_u16(if end == 0 && sign == 0x4000 { 0 } else { sign });
    out.put_i16(short(fraction.len()));
    groups[start..end].iter().for_each(|group| out.put_u16(*group));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(words: &[u16], expect: Option<&str>) {
        let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_be_bytes()).collect();
        assert_eq!(spelled(&bytes).as_deref(), expect, "{words:x?}");
    }

    #[test]
    fn every_digit_of_what_psycopg_sends_is_there() {
        check(&[0, 0, 0, 0], Some("0"));
        check(&[1, 0, 0x4000, 0, 1], Some("-1"));
        check(&[1, 0xffff, 0, 4, 1], Some("0.0001"));
        check(&[1, 0xfffe, 0, 8, 1_234], Some("0.00001234"));
        check(&[1, 1, 0, 0, 100], Some("1000000"));
        check(&[1, 0xffff, 0x4000, 1, 5_000], Some("-0.5"));
        check(&[2, 0, 0, 2, 1, 1_000], Some("1.10"));
        check(&[4, 1, 0, 5, 9, 9_999, 9_999, 9_000], Some("99999.99999"));
        let long = [12, 3_456, 7_890, 1_234, 5_678, 9_012, 3_456, 7_890, 1_234, 5_678];
        let words: Vec<u16> = [10, 9, 0, 0].into_iter().chain(long).collect();
        check(&words, Some("12345678901234567890123456789012345678"));
        check(&[0, 0, 0xc000, 0], Some("NaN"));
    }

    #[test]
    fn a_written_number_reads_back() {
        let (long, small) = ("9".repeat(76), format!("-0.{}1", "0".repeat(75)));
        let texts = ["0", "0.00", "-1.10", "10000", "0.0001", "12345.678901", "NaN", "-Infinity"];
        for text in texts.into_iter().chain([long.as_str(), small.as_str()]) {
            let mut bytes = BytesMut::new();
            write(text, &mut bytes);
            assert_eq!(spelled(&bytes).as_deref(), Some(text));
        }
    }

    #[test]
    fn what_is_no_number_is_none() {
        for words in [&[][..], &[1, 0, 0, 0], &[1, 0, 7, 0, 1], &[1, 0, 0, 0, 10_000]] {
            check(words, None);
        }
        assert_eq!(spelled(&[0; 9]), None);
    }

    #[test]
    fn a_few_bytes_do_not_become_more_digits_than_a_column_holds() {
        let zeros = |count| "0".repeat(count);
        check(&[1, 77, 0, 0, 1], Some(&format!("1{}", zeros(308))));
        check(&[0, 0, 0, 1_074], Some(&format!("0.{}", zeros(1_074))));
        for words in [[1, 78, 0, 0, 1], [1, 32_767, 0, 0, 1], [1, 0, 0, 0x3fff, 1]] {
            check(&words, None);
        }
    }
}
