//! The column name of `generate_series`, and its use as an array.

use crate::column_names::check;

#[tokio::test]
async fn a_series_has_a_column_of_its_name_where_one_is_asked_for() {
    check("SELECT n, n + 1 FROM generate_series(1, 1) AS n", "n|n.n + Int64(1)", "1|2").await;
    check("SELECT * FROM u JOIN generate_series(1, 3) AS n ON u.a = n", "a|n", "3|3").await;
    check("SELECT n.value FROM generate_series(1, 3) AS n", "value", "1 2 3").await;
    check("SELECT m FROM generate_series(1, 3) AS n (m)", "m", "1 2 3").await;
    check("SELECT * FROM generate_series(1, 3) AS n", "value", "1 2 3").await;
}

#[tokio::test]
async fn a_series_is_an_array_where_one_is_required() {
    check("SELECT unnest(generate_series(1, 3)) AS v", "v", "1 2 3").await;
    check("SELECT cardinality(generate_series(1, 3)) AS v", "v", "3").await;
    check("SELECT generate_series(1, 2) || [7] AS v", "v", "[1, 2, 7]").await;
    check("SELECT 2 = ANY(generate_series(1, 3)) AS v", "v", "true").await;
}
