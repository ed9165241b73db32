//! Arithmetic on the elements of vectors of equal length.
//!
//! Distances are summed in single precision, as in pgvector. The order of the additions is fixed,
//! so a distance is the same on every node and in every batch.

/// Independent partial sums. The compiler may not reorder one sum, but it can put these in SIMD
/// registers.
pub const LANES: usize = 32;

#[inline]
fn sum_of(left: &[f32], right: &[f32], term: impl Fn(f32, f32) -> f32) -> f64 {
    let ((left, left_rest), (right, right_rest)) =
        (left.as_chunks::<LANES>(), right.as_chunks::<LANES>());
    let mut lanes = [0.0_f32; LANES];
    for (left, right) in left.iter().zip(right) {
        for lane in 0..LANES {
            lanes[lane] += term(left[lane], right[lane]);
        }
    }
    let rest = left_rest.iter().zip(right_rest).map(|(left, right)| term(*left, *right));
    lanes.into_iter().chain(rest).fold(0.0, |sum: f32, term| sum + term).into()
}

/// Returns the dot product.
pub fn inner_product(left: &[f32], right: &[f32]) -> f64 {
    sum_of(left, right, |left, right| left * right)
}

/// Returns the Euclidean distance.
pub fn l2_distance(left: &[f32], right: &[f32]) -> f64 {
    sum_of(left, right, |left, right| (left - right) * (left - right)).sqrt()
}

/// Returns the Manhattan distance.
pub fn l1_distance(left: &[f32], right: &[f32]) -> f64 {
    sum_of(left, right, |left, right| (left - right).abs())
}

/// Returns NaN if either vector is zero.
pub fn cosine_distance(left: &[f32], right: &[f32]) -> f64 {
    let norms = (inner_product(left, left) * inner_product(right, right)).sqrt();
    // Rounding can take the similarity slightly beyond its range.
    1.0 - (inner_product(left, right) / norms).clamp(-1.0, 1.0)
}

/// Returns the Euclidean norm. It is summed in double precision, which cannot overflow.
pub(super) fn norm(vector: &[f32]) -> f64 {
    vector.iter().map(|element| f64::from(*element) * f64::from(*element)).sum::<f64>().sqrt()
}

/// Appends the vector of length 1 in the same direction. A zero vector stays as it is.
pub(super) fn normalize(vector: &[f32], out: &mut Vec<f32>) {
    let norm = Some(norm(vector)).filter(|norm| 0.0 < *norm).unwrap_or(1.0);
    out.extend(vector.iter().map(|element| rounded(f64::from(*element) / norm)));
}

#[expect(clippy::cast_possible_truncation, reason = "the cast rounds to the nearest")]
pub(super) fn rounded(double: f64) -> f32 {
    double as f32
}
