//! Hashes with PostgreSQL's values, and random numbers.

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::BigInt;

use super::Scalars;
use crate::call::Call;
use crate::error::{Result, invalid_parameter, out_of_range};
use crate::value::Value;

/// The scale of a `numeric` result.
const RANDOM_SCALE_MAX: i64 = 10;

pub(super) const FUNCTIONS: Scalars = &[
    ("hashtext(text) int", |call| {
        Ok(Value::Integer(lookup3(call[0].bytes(), 0)[2].cast_signed().into()))
    }),
    ("hashtextextended(text, bigint) bigint", |call| {
        let [_, high, low] = lookup3(call[0].bytes(), call[1].integer());
        Ok(Value::Integer((i64::from(high) << 32) | i64::from(low)))
    }),
    // `random(low, high)`, with the text of a random UUID. A kernel has no randomness of its own.
    ("random_between(int, int, text) int", between),
    ("random_between(bigint, bigint, text) bigint", between),
    ("random_between(numeric, numeric, text) numeric", between),
];

/// Returns the final state of Bob Jenkins' hash `lookup3`, with PostgreSQL's initial state.
fn lookup3(bytes: &[u8], seed: i64) -> [u32; 3] {
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    let mut state = [0x9e37_79b9_u32.wrapping_add(3_923_095).wrapping_add(length); 3];
    if seed != 0 {
        let mut block = [0; 12];
        block[..8].copy_from_slice(&seed.rotate_left(32).to_le_bytes());
        mix(&mut state, &block);
    }
    let (blocks, rest) = bytes.as_chunks();
    blocks.iter().for_each(|block| mix(&mut state, block));
    // The ninth byte of the last block stays zero.
    let mut last = [0; 12];
    rest.iter().enumerate().for_each(|(nth, byte)| last[nth + nth / 8] = *byte);
    absorb(&mut state, &last);
    for (round, bits) in [14, 11, 25, 16, 4, 14, 24].into_iter().enumerate() {
        let (own, other) = ((round + 2) % 3, state[(round + 1) % 3]);
        state[own] = (state[own] ^ other).wrapping_sub(other.rotate_left(bits));
    }
    state
}

fn absorb(state: &mut [u32; 3], block: &[u8; 12]) {
    for (word, bytes) in state.iter_mut().zip(block.as_chunks().0) {
        *word = word.wrapping_add(u32::from_le_bytes(*bytes));
    }
}

fn mix(state: &mut [u32; 3], block: &[u8; 12]) {
    absorb(state, block);
    for (round, bits) in [4, 6, 8, 16, 19, 4].into_iter().enumerate() {
        let [own, next, other] = [0, 1, 2].map(|it| (round + it) % 3);
        state[own] = state[own].wrapping_sub(state[other]) ^ state[other].rotate_left(bits);
        state[other] = state[other].wrapping_add(state[next]);
    }
}

/// The result has as many decimal places as the bounds.
fn between<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let bounds = [call[0].numeric()?, call[1].numeric()?];
    let scale = bounds.iter().map(BigDecimal::fractional_digit_count).fold(0, i64::max);
    let [low, high] = bounds.map(|it| it.with_scale(scale).into_bigint_and_exponent().0);
    if high < low {
        return Err(invalid_parameter("lower bound must be less than or equal to upper bound"));
    }
    // The digits of the version and the variant are not random.
    let digits = call[2].text().chars().filter_map(|it| it.to_digit(16)).enumerate();
    let digits = digits.filter(|it| !matches!(it.0, 12 | 16));
    let random = digits.fold(BigInt::ZERO, |all, (_, digit)| all * 16 + digit);
    let count: BigInt = high - &low + 1;
    if RANDOM_SCALE_MAX < scale || 100 < count.bits() {
        let limits = format!("30 digits, and {RANDOM_SCALE_MAX} decimal places");
        return Err(invalid_parameter(format!("a random number has at most {limits}")));
    }
    let number = low + random % count;
    match call[0] {
        Value::Integer(_) => number.try_into().map(Value::Integer).or(Err(out_of_range("bigint"))),
        _ => Ok(Value::Numeric(BigDecimal::new(number, scale))),
    }
}
