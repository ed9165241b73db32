//! The keys of a join's build side prune its probe side, and change no result.

use alluvium_types::SchemaChange;

use crate::lake::{Lake, ids};

/// `facts` has three files with 100 values of `n` each, ten rows for each value, and one NULL.
async fn lake() -> Lake {
    let mut lake = Lake::new();
    let facts = lake.create_as("facts", "VALUES (-1, NULL, '')").await;
    for range in ["0, 999", "1000, 1999", "2000, 2999"] {
        lake.insert(facts, &format!("SELECT i, i / 10, '' FROM generate_series({range}) s(i)"))
            .await;
    }
    lake.tombstone(facts, &ids(&[1100]));
    lake.evolve(facts, SchemaChange::Rename { column: "n".to_owned(), to: "k".to_owned() });
    lake.create_as("few", "VALUES (1, 110, ''), (2, 190, ''), (3, NULL, '')").await;
    lake
}

#[tokio::test]
async fn scans_skip_what_is_out_of_range_and_aggregations_get_only_matching_rows() {
    let lake = lake().await;
    let sql =
        "SELECT k, c FROM (SELECT k, count(*) AS c FROM facts GROUP BY k) g JOIN few ON k = n";
    assert_eq!(lake.sql(sql).await, ["110|9", "190|10"]);
    assert_eq!(lake.metric(sql, "tombstones=positions", "output_rows").await, [999.0]);
    assert!(800.0 < lake.metric(sql, "RuntimeFilterExec", "rows_dropped").await[0]);
}

#[tokio::test]
async fn rows_that_matter_without_a_match_are_not_filtered() {
    let lake = lake().await;
    for (from, expected) in [
        ("facts JOIN few ON k IS NOT DISTINCT FROM n", "20"),
        ("facts LEFT JOIN few ON k = n", "3000"),
        ("facts FULL JOIN few ON k = n", "3001"),
        ("facts WHERE NOT EXISTS (SELECT 1 FROM few WHERE k = n)", "2981"),
        ("few WHERE n + 1000 NOT IN (SELECT k FROM facts)", "0"),
        ("(SELECT k FROM facts ORDER BY id LIMIT 1104) f JOIN few ON k = n", "3"),
        ("(SELECT k, count(*) OVER () AS c FROM facts) f JOIN few ON k = n AND c = 3000", "19"),
        (
            "(WITH f AS MATERIALIZED (SELECT k FROM facts) \
          SELECT k FROM f JOIN few ON k = n UNION ALL SELECT k FROM f) u",
            "3019",
        ),
        (
            "(WITH RECURSIVE r(i) AS (SELECT 0::bigint UNION ALL \
          SELECT id + 700 FROM r JOIN facts ON id = i) SELECT * FROM r) u",
            "6",
        ),
    ] {
        assert_eq!(lake.sql(&format!("SELECT count(*) FROM {from}")).await, [expected], "{from}");
    }
}

#[tokio::test]
async fn a_shared_query_computes_only_the_rows_that_one_of_its_readers_keeps() {
    let lake = lake().await;
    let sql = |second: &str| {
        format!(
            "WITH g AS (SELECT k, count(*) AS c FROM facts GROUP BY k) \
         SELECT sum(c) FROM g WHERE k = 110 AND c > 1 UNION ALL SELECT sum(c) FROM g WHERE {second}"
        )
    };
    for (second, sum, scanned) in
        [("k IN (120, 121)", "20", 999.0), ("c = 1", "1", 3_000.0), ("true", "3000", 3_000.0)]
    {
        assert_eq!(lake.sql(&sql(second)).await, [sum, "9"]);
        let rows = lake.metric(&sql(second), "tombstones=positions", "output_rows").await;
        assert_eq!(rows.iter().sum::<f64>(), scanned, "{second}");
    }
}

#[tokio::test]
async fn a_single_minimum_skips_the_files_that_cannot_lower_it() {
    let mut lake = Lake::new();
    let rows = |from: usize| {
        format!("SELECT i, nullif(i / 100, 0), 'v' FROM generate_series({from}, {from} + 99) s(i)")
    };
    // The ordered index would serve the minimum of a key.
    let mut schema = crate::lake::keyed_schema();
    schema.key_columns.clear();
    let t = lake.register("t", schema);
    for file in 0..12 {
        lake.insert(t, &rows(100 * file)).await;
    }
    assert_eq!(lake.sql("SELECT min(id) FROM t").await, ["0"]);
    let read = lake.metric("SELECT min(id) FROM t", "DataSourceExec", "output_rows").await;
    assert!(matches!(read[..], [rows] if rows <= 600.0), "{read:?}");
    assert_eq!(
        lake.sql("SELECT min(id), max(n), min(n), max(id + 1) FROM t").await,
        ["0|11|1|1200"]
    );
    assert_eq!(lake.sql("SELECT min(n) FROM t").await, ["1"]);
    for bound in ["SELECT max(n) m FROM t", "SELECT n m FROM t ORDER BY n DESC NULLS LAST LIMIT 1"]
    {
        let step = format!("SELECT k + 1 FROM r, ({bound}) x WHERE k < m");
        let sql =
            format!("WITH RECURSIVE r(k) AS (SELECT 1 UNION ALL {step}) SELECT count(*) FROM r");
        assert_eq!(lake.sql(&sql).await, ["11"], "{bound}");
    }
}
