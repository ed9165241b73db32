//! `to_char` and `to_number` of numbers, with the symbols of the C locale.

use bigdecimal::{BigDecimal, RoundingMode, ToPrimitive as _, Zero as _};

use super::{Case, Token, ordinal_suffix, roman, template};
use crate::call::Call;
use crate::error::{Result, invalid_parameter, invalid_text, out_of_range};
use crate::value::Value;

const PATTERNS: &str = "9 0 . D , G FM PR PL SG S MI L RN TH V EEEE B C";
/// The most digits of a template.
const DIGITS_MAX: u16 = 1_000;

/// What a template says about the whole number.
#[derive(Default)]
struct Layout {
    /// The digits before and after the point.
    whole: u16,
    fraction: u16,
    /// The digits after `V`, which multiplies by ten for each.
    shift: u16,
    /// The first digit before the point that is written even if it is a leading zero.
    first_zero: Option<u16>,
    /// The digits after the point that `FM` keeps.
    kept: u16,
    /// The other patterns, with the digits before each.
    others: Vec<(&'static str, Case, u16)>,
}

impl Layout {
    fn of(tokens: &[Token]) -> Result<Self> {
        let mut layout = Self::default();
        for token in tokens {
            let Token::Field(field) = token else { continue };
            let (is_zero, digits) = (field.pattern == "0", layout.whole + layout.fraction);
            match if field.pattern == "D" { "." } else { field.pattern } {
                "9" | "0" if digits == DIGITS_MAX => {
                    return Err(invalid_parameter(format!(
                        "a template exceeds {DIGITS_MAX} digits"
                    )));
                }
                "9" | "0" if layout.has(".") => {
                    layout.fraction += 1;
                    layout.kept = if is_zero { layout.fraction } else { layout.kept };
                }
                "9" | "0" => {
                    layout.first_zero = layout.first_zero.or(is_zero.then_some(digits));
                    layout.whole += 1;
                    layout.shift += u16::from(layout.has("V"));
                }
                "." | "V" if layout.has(".") || layout.has("V") => {
                    return Err(invalid_parameter("a template has at most one decimal point or V"));
                }
                other if !layout.has(other) => layout.others.push((other, field.case, digits)),
                _ => {}
            }
        }
        Ok(layout)
    }

    fn find(&self, pattern: &str) -> Option<(Case, u16)> {
        self.others.iter().find(|it| it.0 == pattern).map(|it| (it.1, it.2))
    }

    fn has(&self, pattern: &str) -> bool {
        self.find(pattern).is_some()
    }

    fn blank(&self) -> &'static str {
        if self.has("FM") { "" } else { " " }
    }

    /// Returns the signs that stand right before and after the digits.
    fn signs(&self, is_negative: bool) -> (&'static str, &'static str) {
        let sign = if is_negative { "-" } else { "+" };
        match (self.find("S"), self.has("PR"), is_negative) {
            _ if self.has("MI") || self.has("SG") => ("", ""),
            (Some((_, before)), ..) if before < self.whole => (sign, ""),
            (Some(_), ..) => ("", sign),
            (None, true, true) => ("<", ">"),
            (None, true, false) => (self.blank(), self.blank()),
            (None, false, true) => (sign, ""),
            (None, false, false) => (self.blank(), ""),
        }
    }

    /// Returns a number as it is rounded. A float has no more places than it holds.
    fn rounded(&self, number: &Value<'_>) -> String {
        if let Value::Numeric(number) = number {
            let shifted = number * BigDecimal::new(1.into(), -i64::from(self.shift));
            return shifted
                .with_scale_round(self.fraction.into(), RoundingMode::HalfUp)
                .to_plain_string();
        }
        let digits: usize = if let Value::Real(_) = number { 6 } else { 15 };
        let shifted = number.double() * 10_f64.powi(self.shift.into());
        let places = digits.saturating_sub(format!("{:.0}", shifted.abs()).len());
        format!("{shifted:.*}", places.min(self.fraction.into())).replace("inf", "Infinity")
    }

    /// Returns the text for each digit and the point of the template. `None` is a leading blank.
    fn cells(&self, whole: &str, fraction: &str) -> Vec<Option<String>> {
        let shown = match self.has("FM") {
            true => fraction.trim_end_matches('0').len().max(self.kept.into()),
            false => fraction.len(),
        };
        // A lone zero is left out before a fraction.
        let whole = if whole == "0" && 0 < shown { "" } else { whole };
        let padding = (0..self.whole).take(usize::from(self.whole) - whole.len());
        let padding = padding.map(|nth| self.first_zero.filter(|it| *it <= nth).map(|_| '0'));
        let point = (!fraction.is_empty()).then_some('.');
        let rest = whole.chars().chain(point).chain(fraction.chars().take(shown));
        padding.chain(rest.map(Some)).map(|cell| cell.map(String::from)).collect()
    }
}

pub(super) fn to_char<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let tokens = template(call, PATTERNS)?;
    let layout = Layout::of(&tokens)?;
    if layout.has("EEEE") {
        return scientific(&call[0], layout.fraction).map(Value::from);
    }
    let number = layout.rounded(&call[0]);
    let (is_negative, unsigned) = (number.starts_with('-'), number.trim_start_matches('-'));
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let fits = whole.len() <= layout.whole.into();
    let mut cells = match fits {
        true => layout.cells(whole, fraction),
        false => {
            let places =
                if call[0].double().is_finite() { fraction.len() } else { layout.fraction.into() };
            layout.cells(&"#".repeat(layout.whole.into()), &"#".repeat(places))
        }
    };
    let (before, after) = layout.signs(is_negative);
    cells.iter_mut().flatten().take(1).for_each(|first| first.insert_str(0, before));
    cells.iter_mut().flatten().rev().take(1).for_each(|last| last.push_str(after));
    let (mut cells, mut out, mut is_within) = (cells.into_iter(), String::new(), false);
    for token in tokens.iter() {
        let field = match token {
            Token::Field(field) => field,
            Token::Text(text) => {
                out.push_str(text);
                continue;
            }
        };
        match (field.pattern, is_negative) {
            ("9" | "0" | "." | "D", _) => {
                let cell = cells.next();
                is_within = matches!(cell, Some(Some(_)));
                out.extend(cell.map(|it| it.unwrap_or_else(|| layout.blank().to_owned())));
            }
            ("," | "G", _) if is_within => out.push(','),
            ("MI" | "SG", true) => out.push('-'),
            ("PL" | "SG", false) => out.push('+'),
            ("," | "G" | "MI" | "PL", _) => out.push_str(layout.blank()),
            ("L", _) => out.push(' '),
            ("RN", _) => {
                let number = number.parse().ok().filter(|it| (1..4_000).contains(it));
                let text = field.case.apply(&number.map_or_else(|| "#".repeat(15), roman));
                out.push_str(&format!("{text:>0$}", 15 * layout.blank().len()));
            }
            _ => {}
        }
        let ordinal = field.ordinal.or((field.pattern == "TH").then_some(field.case));
        let ordinal = ordinal.filter(|_| fits && !is_negative && !layout.has("."));
        out.extend(ordinal.map(|case| ordinal_suffix(whole, case)));
    }
    Ok(out.into())
}

fn scientific(number: &Value<'_>, places: u16) -> Result<String> {
    let exact = number.numeric()?;
    let (mantissa, exponent) = if let Value::Numeric(_) = number {
        let digits = exact.digits().to_i64().unwrap_or(0);
        let exponent =
            if exact.is_zero() { 0 } else { digits - exact.fractional_digit_count() - 1 };
        let mantissa = exact * BigDecimal::new(1.into(), exponent);
        (mantissa.with_scale_round(places.into(), RoundingMode::HalfUp).to_plain_string(), exponent)
    } else {
        let text = format!("{:.*e}", places.into(), number.double());
        let (mantissa, exponent) = text.split_once('e').expect("the number is finite");
        (mantissa.to_owned(), exponent.parse().expect("an exponent"))
    };
    Ok(format!("{}{mantissa}e{exponent:+03}", if mantissa.starts_with('-') { "" } else { " " }))
}

/// The state of `to_number`. Each digit of the template consumes one character, whatever it is.
struct Reader<'t> {
    input: std::iter::Peekable<std::str::Chars<'t>>,
    sign: Option<char>,
    number: String,
}

impl Reader<'_> {
    fn take_sign(&mut self, signs: &str) {
        self.sign = self.sign.or_else(|| self.input.next_if(|it| signs.contains(*it)));
    }

    fn skip_symbol(&mut self) {
        self.input.next_if(|it| !it.is_ascii_digit() && !".,+-".contains(*it));
    }

    fn take_digit(&mut self, layout: &Layout) {
        self.input.next_if_eq(&' ');
        if self.number.is_empty() {
            self.take_sign(if layout.has("PR") { "+-<" } else { "+-" });
        }
        let places = self.number.split_once('.').map(|(_, fraction)| fraction.len());
        match self.input.next() {
            Some(digit @ '0'..='9') if places != Some(layout.fraction.into()) => {
                self.number.push(digit)
            }
            Some('.') if places.is_none() && layout.has(".") => self.number.push('.'),
            Some(sign @ ('+' | '-')) if ["MI", "PL", "SG"].iter().any(|it| layout.has(it)) => {
                self.sign.get_or_insert(sign);
            }
            _ => return,
        }
        if layout.has("S") {
            self.take_sign("+-");
        }
    }
}

pub(super) fn to_number<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (text, tokens) = (call[0].text(), template(call, PATTERNS)?);
    let layout = Layout::of(&tokens)?;
    if tokens.is_empty() {
        return Ok(Value::Null);
    }
    let mut reader = Reader { input: text.chars().peekable(), sign: None, number: String::new() };
    for token in tokens.iter() {
        match token {
            Token::Text(text) => drop(reader.input.nth(text.chars().count() - 1)),
            Token::Field(field) => match field.pattern {
                "9" | "0" | "." | "D" => reader.take_digit(&layout),
                "," | "G" if !layout.has("FM") => drop(reader.input.next_if_eq(&',')),
                "MI" | "PL" | "SG" if matches!(reader.input.peek(), Some('+' | '-')) => {
                    reader.take_sign("+-")
                }
                "MI" | "PL" | "SG" | "L" => reader.skip_symbol(),
                "RN" | "EEEE" => {
                    return Err(invalid_parameter("to_number supports neither RN nor EEEE"));
                }
                _ => {}
            },
        }
    }
    let invalid = |_empty| invalid_text(format!("invalid input syntax for type numeric: {text:?}"));
    let number: BigDecimal = reader.number.parse().map_err(invalid)?;
    if BigDecimal::new(1.into(), -i64::from(layout.whole)) <= number {
        return Err(out_of_range("numeric"));
    }
    let sign = if let Some('-' | '<') = reader.sign { -1 } else { 1 };
    Ok(Value::Numeric(number * BigDecimal::new(sign.into(), layout.shift.into())))
}
