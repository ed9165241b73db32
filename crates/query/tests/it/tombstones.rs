//! The positions of deleted rows.

use std::sync::Arc;

use datafusion::datasource::physical_plan::parquet::{ParquetAccessPlan, RowGroupAccess};
use datafusion::parquet::arrow::arrow_reader::RowSelector;

use alluvium_query::internals::Resolved;
use alluvium_types::LogIndex;

#[test]
fn one_entry_answers_for_every_index_up_to_its_own() {
    let resolved = Resolved::nothing_hidden(LogIndex(3))
        .extended(LogIndex(8), vec![(7, 0), (5, 2), (5, 4)], Arc::from([6]))
        .extended(LogIndex(12), vec![(12, 5)], Arc::from([6]));
    let at = |index| resolved.hidden(LogIndex(index)).positions.iter().collect::<Vec<_>>();
    assert_eq!(at(4), [0_u32; 0]);
    assert_eq!(at(5), [2, 4]);
    assert_eq!(at(7), [0, 2, 4]);
    assert_eq!(at(12), [0, 2, 4, 5]);
}

#[test]
fn an_access_plan_selects_exactly_the_rows_that_are_left() {
    let found = [3_u32, 4, 9, 10, 11, 20].map(|position| (1, position)).to_vec();
    let resolved = Resolved::nothing_hidden(LogIndex(0)).extended(
        LogIndex(1),
        found,
        Arc::from([5, 4, 3, 10]),
    );
    let plan = resolved.hidden(LogIndex(1)).access_plan().expect("rows are hidden");
    let select = |row_count| RowSelector { row_count, skip: false };
    let skip = |row_count| RowSelector { row_count, skip: true };
    let selection = |list: Vec<RowSelector>| RowGroupAccess::Selection(list.into());
    let expected = ParquetAccessPlan::new(vec![
        selection(vec![select(3), skip(2)]),
        RowGroupAccess::Scan,
        RowGroupAccess::Skip,
        selection(vec![select(8), skip(1), select(1)]),
    ]);
    assert_eq!(plan, expected);
}
