//! Numeric literals with more digits than a double holds. They become decimals, as in PostgreSQL.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    CastKind, DataType, ExactNumberInfo, Expr, Value, ValueWithSpan, VisitMut, VisitorMut,
};

use alluvium_rows::cast::plain_decimal;

use crate::parse::walk::WalkMut as _;

/// Digits that every floating-point number keeps.
const FLOAT_DIGITS: usize = 15;
/// Digits that a decimal has at most.
const DECIMAL_DIGITS: usize = 38;
/// Decimal places of a `NUMERIC` that specifies none.
const NUMERIC_PLACES: usize = 10;

/// Makes decimals of the numbers that would lose digits.
pub(super) fn widen(part: &mut impl VisitMut) {
    part.walk_all(&mut Digits);
}

struct Digits;

impl VisitorMut for Digits {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Value(ValueWithSpan { value: Value::Number(text, _), .. }) = expr
            && let Some(size) = size_of(text)
        {
            let text = Box::new(Expr::value(Value::SingleQuotedString(text.clone())));
            let data_type = DataType::Decimal(size);
            *expr = Expr::Cast {
                kind: CastKind::Cast,
                expr: text,
                data_type,
                array: false,
                format: None,
            };
        }
        if let Expr::Cast { expr: value, data_type, .. } = expr {
            let is_plain = matches!(
                data_type,
                DataType::Numeric(ExactNumberInfo::None) | DataType::Decimal(ExactNumberInfo::None)
            );
            let wider = numeric_for(value).filter(|_| is_plain);
            *data_type = wider.unwrap_or_else(|| exact_float(data_type.clone()));
        }
        ControlFlow::Continue(())
    }
}

/// `FLOAT` alone has as many digits as there are, as in Postgres; DataFusion takes it for the short one.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other types are as they are")]
pub(crate) fn exact_float(data_type: DataType) -> DataType {
    /// Bits that the short one holds.
    const SHORT: u64 = 24;
    match data_type {
        DataType::Float(ExactNumberInfo::None) => DataType::DoublePrecision,
        DataType::Float(ExactNumberInfo::Precision(bits)) if SHORT < bits => {
            DataType::DoublePrecision
        }
        other => other,
    }
}

/// Returns the type that keeps all decimal places of a constant which is cast to plain `NUMERIC`.
#[expect(clippy::wildcard_enum_match_arm, reason = "nothing else is a constant")]
fn numeric_for(constant: &Expr) -> Option<DataType> {
    let text = match constant {
        Expr::Value(value) => match &value.value {
            Value::Number(text, _) | Value::SingleQuotedString(text) => text,
            _ => return None,
        },
        Expr::Cast { expr, data_type: DataType::Decimal(_), .. }
        | Expr::UnaryOp { expr, .. }
        | Expr::Nested(expr) => return numeric_for(expr),
        _ => return None,
    };
    let places = plain_decimal(text)?.split_once('.')?.1.len();
    let size = ExactNumberInfo::PrecisionAndScale(DECIMAL_DIGITS as u64, places.try_into().ok()?);
    (NUMERIC_PLACES + 1..=DECIMAL_DIGITS).contains(&places).then_some(DataType::Decimal(size))
}

/// Returns how many digits a decimal needs for a number, if no other type keeps them.
pub fn size_of(text: &str) -> Option<ExactNumberInfo> {
    let (whole, behind) = text.split_once('.').unwrap_or((text, ""));
    let is_plain = |part: &str| part.bytes().all(|letter| letter.is_ascii_digit());
    // One without a point is an integer as long as there are such.
    let is_kept = match behind {
        "" => whole.parse::<u64>().is_ok(),
        _ => [whole, behind].concat().trim_start_matches('0').len() <= FLOAT_DIGITS,
    };
    let digits = whole.trim_start_matches('0').len() + behind.len();
    let is_decimal = is_plain(whole) && is_plain(behind) && digits <= DECIMAL_DIGITS;
    let behind = i64::try_from(behind.len()).ok()?;
    (is_decimal && !is_kept)
        .then(|| ExactNumberInfo::PrecisionAndScale(digits.max(1) as u64, behind))
}
