//! Compares the rows of a literal `INSERT` with those that the planner gives.

use alluvium_engine::internals::{
    literal_insert, new_rows, placed, plan_change, table_rows, target_schema,
};
use alluvium_engine::{Caller, Error, Node, SqlOptions};
use alluvium_types::Schema;
use arrow::array::RecordBatch;

use super::open;

const TYPES: &str = "smallint;bigint;real;double precision;numeric(6, 2);numeric(38, 20);boolean;\
                     text;bytea;date;time;timestamp;timestamptz;int[];vector(2)";

const LITERALS: &str = "NULL;DEFAULT;TRUE;0;-0;-0.0;7;-7;007;32768;16777217;9007199254740993;\
    9223372036854775807;-9223372036854775808;9223372036854775808;1.;.5;2.0;1.005;-2.675;0.1;\
    9999.995;1.00000005960464477539063;0.12345678901234567890125;1e3;'';'7';' 7';'1.5';'it''s';\
    'a''''b';'\\x01ff';'t';'NaN';'2024-02-29';'12:30:00.1234567';'2024-02-29 12:30:00.1234565';\
    '2024-02-29 12:30:00+02';'3000-01-01 00:00:00';'{1,2}';'[1,2]';CAST('-7' AS BIGINT);\
    CAST('0.1' AS DOUBLE);CAST('-0' AS DOUBLE);CAST('2' AS DOUBLE);CAST('0.1' AS REAL);\
    CAST('1.005' AS DECIMAL(4, 3));CAST('1.005' AS DECIMAL(3, 2));CAST('2024-02-29' AS DATE);\
    CAST('2024-02-29 12:30:00.1234565' AS TIMESTAMP);CAST('3000-01-01 00:00:00' AS TIMESTAMP);\
    CAST('2024-02-29 23:30:00-02' AS TIMESTAMP);\
    CAST('2024-02-29 23:30:00-02' AS TIMESTAMP WITH TIME ZONE)";

async fn planned(node: &Node, sql: &str, schema: &Schema) -> Result<RecordBatch, Error> {
    let new = new_rows(plan_change(node, sql).await?.1);
    let batches = node.query(&new.rows, SqlOptions::default()).await?.collect().await?;
    placed(&batches[0], &new.columns, &alluvium_rows::to_arrow(schema), &Default::default())
}

/// Returns whether the statement takes the short path, after checking that it makes no difference.
async fn is_literal(node: &Node, sql: &str) -> bool {
    let Some(insert) = literal_insert(node, sql) else { return false };
    let Ok(schema) = target_schema(node, insert.table()).await else { return false };
    let Some(rows) = table_rows(&insert, &schema, &Default::default()) else { return false };
    let expected = planned(node, sql, &schema).await;
    let expected = expected.unwrap_or_else(|error| panic!("{sql}: {error}"));
    let conformed = |rows| alluvium_rows::conform(rows, &schema).map_err(|it| it.to_string());
    assert_eq!(conformed(&rows.0), conformed(&expected), "{sql}");
    true
}

#[tokio::test(flavor = "multi_thread")]
async fn literals_of_every_kind_give_the_rows_of_the_planner_in_every_type_of_column() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, mut compared) = (open(&root).await, 0);
    for (number, data_type) in TYPES.split(';').enumerate() {
        let create = format!("CREATE TABLE t{number} (c {data_type})");
        node.execute(&Caller::named("test"), &create).await.expect(data_type);
        let mut accepted = Vec::new();
        for literal in LITERALS.split(';') {
            if is_literal(&node, &format!("INSERT INTO t{number} VALUES ({literal})")).await {
                accepted.push(literal);
            }
        }
        compared += accepted.len();
        // The planner types a column of several rows as a whole.
        for pair in accepted.windows(2) {
            let sql = format!("INSERT INTO t{number} VALUES ({}), (NULL), ({})", pair[0], pair[1]);
            compared += usize::from(is_literal(&node, &sql).await);
        }
    }
    assert!(300 < compared, "{compared}");
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_plain_statements_skip_the_planner() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (node, caller) = (open(&root).await, Caller::named("test"));
    let create = r#"CREATE TABLE t (k int PRIMARY KEY, "V" text)"#;
    node.execute(&caller, create).await.expect("creates");
    let queries = node.counters().queries.count;
    let plain = [
        "/* c */ insert into public.t (k) values (1), (2);",
        r#"INSERT INTO "t" ("V", k) VALUES ('a', 3)"#,
        r#"INSERT INTO t VALUES (3, 'b') ON CONFLICT (k) DO UPDATE SET "V" = excluded."V""#,
    ];
    for sql in plain {
        node.execute(&caller, sql).await.expect(sql);
    }
    assert_eq!(node.counters().queries.count, queries);
    let rows = node.sql("SELECT k FROM t", SqlOptions::default()).await.expect("plans");
    let rows = rows.collect().await.expect("reads");
    assert_eq!(rows.iter().map(RecordBatch::num_rows).sum::<usize>(), 3);
    for sql in plain {
        assert!(is_literal(&node, sql).await, "{sql}");
    }
    assert!(is_literal(&node, "INSERT INTO t VALUES (1, '\u{1}')").await);
    for rest in [
        "T VALUES (1, 'a')",
        "other.t VALUES (1, 'a')",
        "t (k, v) VALUES (1, 'a')",
        "t (k, k) VALUES (1, 1)",
        "t VALUES (1)",
        "t VALUES (1, 'a'), (2)",
        "t VALUES (1 + 1, 'a')",
        "t VALUES (1, 'a' 'b')",
        "t VALUES (1, 'a') RETURNING k",
        "t VALUES (1, 'a') LIMIT 0",
        "t VALUES (1, 'a'); DROP TABLE t",
        "t VALUES (1, 'a') ON CONFLICT DO NOTHING",
        "t VALUES (1, 'a') ON CONFLICT (k) DO UPDATE SET k = excluded.k",
        r#"t (k) VALUES (1) ON CONFLICT (k) DO UPDATE SET "V" = excluded."V""#,
        r#"t VALUES (1, 'a') ON CONFLICT ("V") DO UPDATE SET "V" = excluded."V""#,
        r#"t VALUES (1, 'a') ON CONFLICT (k) DO UPDATE SET "V" = excluded."V" WHERE false"#,
    ] {
        assert!(!is_literal(&node, &format!("INSERT INTO {rest}")).await, "{rest}");
    }
    node.shutdown().await.expect("stops");
}
