//! The system views `pg_user`, `pg_stat_user_indexes` and `pg_timezone_names`.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array, IntervalMonthDayNanoArray, new_null_array};
use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano, TimeUnit};

use alluvium_rows::cast::{Zone, nanos_per};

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
    let tables = Vec::from_iter(relations.iter().filter(|it| it.is_stored()));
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

/// Lists each time zone with its present offset.
pub(super) fn time_zones(now_ms: u64) -> Columns {
    let now = chrono::DateTime::from_timestamp_millis(now_ms.cast_signed()).unwrap_or_default();
    let all = Vec::from_iter(Zone::all_at(now.naive_utc()));
    let nanos = all.iter().map(|it| i64::from(it.offset_seconds) * nanos_per(TimeUnit::Second));
    let offsets = nanos.map(|it| IntervalMonthDayNano::new(0, 0, it));
    vec![
        ("name", texts(all.iter().map(|it| it.name))),
        ("abbrev", texts(all.iter().map(|it| &it.abbreviation))),
        ("utc_offset", Arc::new(IntervalMonthDayNanoArray::from_iter_values(offsets))),
        ("is_dst", flags(all.iter().map(|it| it.is_summer))),
    ]
}
