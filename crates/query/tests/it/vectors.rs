//! Vector columns and distance kernels.

use datafusion::arrow::array::{Array as _, FixedSizeListArray};
use datafusion::arrow::datatypes::Float32Type;

use alluvium_query::internals::{
    LANES, any_type, build, cosine_distance, inner_product, l1_distance, l2_distance,
};
use alluvium_query::vector::Vectors;

#[test]
fn a_slice_of_either_type_reads_back_what_was_built() {
    let rows: [&[f32]; 4] = [&[1.0, 2.0], &[], &[3.0, 4.0], &[5.0, 6.0]];
    for data_type in [alluvium_rows::vector::data_type(2), any_type()] {
        let write = |row: usize, out: &mut Vec<f32>| {
            out.extend_from_slice(rows[row]);
            Ok(())
        };
        let array = build(&data_type, rows.len(), write).unwrap().slice(1, 2);
        assert_eq!(array.data_type(), &data_type);
        let vectors = Vectors::new(&array).unwrap();
        assert_eq!([0, 1].map(|row| vectors.get(row).unwrap()), [None, Some(rows[2])]);
    }
}

#[test]
fn a_null_element_is_an_error_unless_its_vector_is_null() {
    let rows = [None, Some([Some(1.0), None])];
    let array = FixedSizeListArray::from_iter_primitive::<Float32Type, _, _>(rows, 2);
    let vectors = Vectors::new(&array).unwrap();
    assert_eq!(vectors.get(0).unwrap(), None);
    let error = vectors.get(1).unwrap_err().to_string();
    assert!(error.ends_with("NULL not allowed in vector (element 2)"), "{error}");
}

#[test]
fn distances_match_double_precision_at_every_length_around_the_lanes() {
    for length in (1..=3 * u16::try_from(LANES).unwrap() + 1).chain([768, 16_000]) {
        let wave = |step: f32| (1..=length).map(move |at| (f32::from(at) * step).sin());
        let (left, right): (Vec<f32>, Vec<f32>) = (wave(0.7).collect(), wave(1.9).collect());
        let sum = |term: fn(f64, f64) -> f64| -> f64 {
            left.iter().zip(&right).map(|(a, b)| term((*a).into(), (*b).into())).sum()
        };
        let (dot, norms) = (sum(|a, b| a * b), (sum(|a, _| a * a) * sum(|_, b| b * b)).sqrt());
        for (name, found, expected, scale) in [
            ("dot", inner_product(&left, &right), dot, norms),
            ("l2", l2_distance(&left, &right), sum(|a, b| (a - b).powi(2)).sqrt(), norms.sqrt()),
            ("l1", l1_distance(&left, &right), sum(|a, b| (a - b).abs()), norms),
            ("cosine", cosine_distance(&left, &right), 1.0 - dot / norms, 1.0),
        ] {
            let error = (found - expected).abs() / scale;
            assert!(error < 1e-5, "{name} of {length}: {found}, not {expected}");
        }
    }
}

#[test]
fn cosine_distance_stays_in_its_range_and_is_nan_for_a_zero_vector() {
    assert_eq!(cosine_distance(&[3.0, 3.0], &[0.7, 0.7]).min(0.0), 0.0);
    assert_eq!(cosine_distance(&[3.0, 3.0], &[-0.7, -0.7]).max(2.0), 2.0);
    assert!(cosine_distance(&[3.0, 3.0], &[0.0, 0.0]).is_nan());
}
