//! Sums, of one part and of several, that fit or not.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray as _, BooleanArray, Decimal128Array, Int64Array, UInt64Array,
};
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Int64Type, UInt64Type};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator as _};

use alluvium_query::internals::{DistinctSumAccumulator, Groups, SumAccumulator, sum_of};

#[test]
fn a_batch_is_summed_without_wrapping_around_whatever_its_values_are() {
    let (high, low) = (i64::MAX, i64::MIN);
    for values in [vec![1, 2, 3], vec![high, high, 1], vec![low, low], vec![low, high], vec![-1]] {
        let exact: i128 = values.iter().map(|value| i128::from(*value)).sum();
        let sum = sum_of::<Int64Type>(&Int64Array::from(values.clone()));
        assert_eq!(sum, Some(exact), "{values:?}");
    }
    let large = UInt64Array::from(vec![Some(u64::MAX), None, Some(u64::MAX)]);
    assert_eq!(sum_of::<UInt64Type>(&large), Some(2 * i128::from(u64::MAX)));
    // The largest values that go the fast way, and the first that do not.
    for bits in 40..64 {
        let value = (1_i64 << (bits - 1)) - 1;
        let many = Int64Array::from(vec![value; 8_192]);
        assert_eq!(sum_of::<Int64Type>(&many), Some(8_192 * i128::from(value)), "{bits} bits");
    }
    let most = 10_i128.pow(38) - 1;
    let sum = |values: Vec<i128>| sum_of::<Decimal128Type>(&Decimal128Array::from(values));
    assert_eq!(sum(vec![most, -most, -1]), Some(-1));
    assert_eq!(sum(vec![most, most]), None);
}

fn array(values: &[i64]) -> ArrayRef {
    Arc::new(Int64Array::from(values.to_vec()))
}

#[test]
fn a_sum_that_fits_again_when_rows_leave_it_is_told() {
    let mut sum = SumAccumulator::<Int64Type>::new(DataType::Int64);
    sum.update_batch(&[array(&[i64::MAX])]).expect("one");
    sum.update_batch(&[array(&[1])]).expect("two");
    let refused = sum.evaluate().expect_err("it does not fit").to_string();
    assert!(refused.contains("out of range for int64"), "{refused}");
    sum.retract_batch(&[array(&[i64::MAX])]).expect("it leaves");
    assert_eq!(sum.evaluate().expect("it fits"), ScalarValue::Int64(Some(1)));
    sum.retract_batch(&[array(&[1])]).expect("it leaves");
    assert_eq!(sum.evaluate().expect("nothing"), ScalarValue::Int64(None));
}

#[test]
fn a_sum_of_different_values_counts_each_once_while_it_has_a_row() {
    let mut sum = DistinctSumAccumulator::<Int64Type>::new(DataType::Int64);
    sum.update_batch(&[array(&[5, 5, i64::MAX])]).expect("three rows");
    let refused = sum.evaluate().expect_err("it does not fit").to_string();
    assert!(refused.contains("out of range for int64"), "{refused}");
    sum.retract_batch(&[array(&[i64::MAX, 5])]).expect("they leave");
    assert_eq!(sum.evaluate().expect("it fits"), ScalarValue::Int64(Some(5)));
    sum.retract_batch(&[array(&[5])]).expect("it leaves");
    assert_eq!(sum.evaluate().expect("nothing"), ScalarValue::Int64(None));
}

/// Returns the states of a part as the whole gets them.
fn sent(part: &mut dyn Accumulator) -> Vec<ArrayRef> {
    let states = part.state().expect("a part need not fit");
    states.iter().map(|state| state.to_array().expect("an array")).collect()
}

#[test]
fn parts_that_do_not_fit_make_a_sum_that_does() {
    let mut parts =
        [SumAccumulator::<Int64Type>::new(DataType::Int64), SumAccumulator::new(DataType::Int64)];
    parts[0].update_batch(&[array(&[i64::MAX, i64::MAX])]).expect("above");
    parts[1].update_batch(&[array(&[i64::MIN, i64::MIN])]).expect("below");
    let mut whole = SumAccumulator::<Int64Type>::new(DataType::Int64);
    for part in &mut parts {
        whole.merge_batch(&sent(part)).expect("they are added");
    }
    assert_eq!(whole.evaluate().expect("it fits"), ScalarValue::Int64(Some(-2)));

    let mut part = DistinctSumAccumulator::<Int64Type>::new(DataType::Int64);
    part.update_batch(&[array(&[i64::MAX, 1, 1])]).expect("above");
    let mut whole = DistinctSumAccumulator::<Int64Type>::new(DataType::Int64);
    whole.update_batch(&[array(&[-1, 1])]).expect("a part of its own");
    whole.merge_batch(&sent(&mut part)).expect("they are added");
    assert_eq!(whole.evaluate().expect("it fits"), ScalarValue::Int64(Some(i64::MAX)));
}

#[test]
fn parts_of_groups_that_do_not_fit_make_sums_that_do() {
    let new = || Groups::<Int64Type>::new(DataType::Int64);
    let rows = [array(&[i64::MAX, 7, 1, i64::MAX])];
    let groups = [0, 1, 0, 2];
    let filter = BooleanArray::from(vec![true, true, true, false]);

    let mut part = new();
    part.update_batch(&rows, &groups, Some(&filter), 3).expect("above");
    let mut whole = new();
    whole.update_batch(&[array(&[-2])], &[0], None, 1).expect("below");
    let states = part.state(EmitTo::All).expect("a part need not fit");
    whole.merge_batch(&states, &[0, 1, 2], None, 3).expect("they are added");
    let expected = Int64Array::from(vec![Some(i64::MAX - 1), Some(7), None]);
    let sums = whole.evaluate(EmitTo::All).expect("they fit");
    assert_eq!(sums.as_primitive::<Int64Type>(), &expected);

    // Rows that go on as parts, each for itself.
    let states = new().convert_to_state(&rows, Some(&filter)).expect("parts");
    whole.merge_batch(&states, &groups, None, 3).expect("they are added");
    let refused = whole.evaluate(EmitTo::All).expect_err("the first does not fit").to_string();
    assert!(refused.contains("out of range for int64"), "{refused}");
}
