//! The build side of semi joins.

use crate::lake::{Lake, keyed_schema, rows};

#[tokio::test]
async fn a_join_filtered_by_groups_is_streamed_past_them() {
    let mut lake = Lake::new();
    let t = lake.register("t", keyed_schema());
    lake.append(t, &rows(&[(1, Some(7), None), (2, Some(7), None), (3, Some(8), None)]));
    let sql = "SELECT a.id FROM t a JOIN t b ON a.id = b.id \
               WHERE a.n IN (SELECT n FROM t GROUP BY n HAVING count(*) > 1) ORDER BY a.id";
    let plan = lake.sql(&format!("EXPLAIN ANALYZE {sql}")).await.join("\n");
    assert!(plan.contains("join_type=RightSemi"), "{plan}");
    assert_eq!(lake.sql(sql).await, ["1", "2"]);
}
