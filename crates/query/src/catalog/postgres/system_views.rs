//! The system views `pg_user` and `pg_stat_user_indexes`.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array, new_null_array};
use datafusion::arrow::datatypes::{DataType, TimeUnit};

use super::functions::{OWNER, OWNER_NUMBER};
use super::relations::Relation;
use super::tables::{Columns, flags, numbers, texts};

fn null_times(rows: usize) -> ArrayRef {
    new_null_array(&DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())), rows)
}

/// Lists the owner of all objects, under the name that `pg_get_userbyid` returns.
pub(super) fn users() -> Columns {
    let no = || flags([false].into_iter());
    vec![
        ("usename", texts([OWNER].iter())),
        ("usesysid", numbers([OWNER_NUMBER].into_iter())),
        ("usecreatedb", no()),
        ("usesuper", no()),
        ("userepl", no()),
        ("usebypassrls", no()),
        ("passwd", texts(["********"].iter())),
        ("valuntil", null_times(1)),
        ("useconfig", new_null_array(&DataType::new_list(DataType::Utf8, true), 1)),
    ]
}

/// Lists each index with its table. Scans are not counted.
pub(super) fn index_statistics(relations: &[Relation]) -> Columns {
    let tables = Vec::from_iter(relations.iter().filter(|it| it.kind == "r"));
    let indexes = relations.iter().filter(|it| it.kind == "i");
    let all = Vec::from_iter(indexes.filter_map(|index| {
        Some((*tables.iter().find(|table| table.object == index.object)?, index))
    }));
    let zeros = || -> ArrayRef { Arc::new(Int64Array::from(vec![0; all.len()])) };
    vec![
        ("relid", numbers(all.iter().map(|(table, _)| table.oid))),
        ("indexrelid", numbers(all.iter().map(|(_, index)| index.oid))),
        ("schemaname", texts(all.iter().map(|(table, _)| table.schema()))),
        ("relname", texts(all.iter().map(|(table, _)| &table.name))),
        ("indexrelname", texts(all.iter().map(|(_, index)| &index.name))),
        ("idx_scan", zeros()),
        ("last_idx_scan", null_times(all.len())),
        ("idx_tup_read", zeros()),
        ("idx_tup_fetch", zeros()),
    ]
}
