//! The order and the build sides of joins do not depend on how a query is written.

use alluvium_query::QueryRequest;
use alluvium_types::{DataType, DatasetName, Definition, Grant, Object, QueryView, Rights, Role};

use crate::identity::define;
use crate::lake::{Lake, field, lines};

/// `sales.n` refers to `shops`, and `sales.id` to `orders`.
async fn shop() -> Lake {
    let mut lake = Lake::new();
    lake.create_as("sales", "SELECT i, i % 100, i % 2 FROM generate_series(0, 4999) s(i)").await;
    lake.create_as("shops", "SELECT i, i, 'shop ' || i FROM generate_series(0, 99) s(i)").await;
    lake.create_as("orders", "SELECT i, i % 3, i % 2 FROM generate_series(0, 4999) s(i)").await;
    lake
}

#[tokio::test]
async fn the_most_selective_join_comes_first_in_every_written_order() {
    let lake = shop().await;
    for tables in ["sales, orders, shops", "orders, sales, shops", "shops, orders, sales"] {
        // Only the distinct counts of the two text columns tell which filter keeps fewer rows.
        let sql = format!(
            "SELECT count(*), sum(orders.id) FROM {tables} WHERE sales.id = orders.id \
             AND sales.n = shops.id AND shops.v = 'shop 7' AND orders.v = '1'"
        );
        assert_eq!(lake.sql(&sql).await, ["50|122850"]);
        assert_eq!(lake.metric(&sql, "JoinExec", "output_rows").await, [50.0, 50.0], "{tables}");
    }
}

#[tokio::test]
async fn a_join_on_few_values_waits_for_the_other_key() {
    let sql = "SELECT count(*) FROM sales JOIN orders ON sales.v = orders.v \
               JOIN shops ON shops.id = sales.id AND shops.n = orders.id";
    assert_eq!(shop().await.metric(sql, "JoinExec", "output_rows").await, [100.0, 100.0]);
}

#[tokio::test]
async fn every_kind_of_join_builds_on_the_side_that_is_smaller_after_its_filter() {
    let lake = shop().await;
    let few = "(SELECT * FROM sales WHERE id BETWEEN 2000 AND 2009)";
    for (a, b) in [(few, "shops"), ("shops", few)] {
        for join in
            ["JOIN {} b ON (", "LEFT JOIN {} b ON (", "WHERE NOT EXISTS (SELECT 1 FROM {} b WHERE"]
        {
            let sql = format!("SELECT * FROM {a} a {} a.n = b.n)", join.replace("{}", b));
            assert_eq!(lake.metric(&sql, "JoinExec", "build_input_rows").await, [10.0], "{sql}");
        }
    }
}

#[tokio::test]
async fn a_condition_that_can_fail_sees_no_row_that_an_earlier_join_removes() {
    let sql = "SELECT count(*) FROM sales JOIN orders ON sales.id = orders.id + 1 \
               JOIN shops ON shops.id = sales.id AND shops.n / sales.n = 1";
    assert_eq!(shop().await.sql(sql).await, ["99"]);
}

#[tokio::test]
async fn the_bound_of_a_top_k_does_not_prune_another_column_of_its_name() {
    let mut lake = Lake::with(|config| config.target_partitions = 1, |view| view);
    let sales = lake
        .create_as("sales", "SELECT i, 50 + i % 50, 'a' FROM generate_series(1, 20000) s(i)")
        .await;
    lake.insert(sales, "VALUES (30000, 60, 'a')").await;
    lake.insert(sales, "VALUES (40000, 1, 'a')").await;
    lake.create_as("shops", "SELECT i, i, '' FROM generate_series(0, 99) s(i)").await;
    lake.create_as("kinds", "VALUES (1, 1, 'a')").await;
    let sql = "SELECT sales.id, shops.id, kinds.n FROM sales JOIN shops ON shops.id = sales.n \
               JOIN kinds ON reverse(kinds.v) = sales.v ORDER BY shops.id LIMIT 1";
    assert_eq!(lake.sql(sql).await, ["40000|1|1"]);
}

#[tokio::test]
async fn a_view_that_is_planned_apart_can_sort_by_the_build_side() {
    let (mut lake, name) = (shop().await, "ranks".parse::<DatasetName>().expect("a name"));
    let query = "SELECT sales.id, (rank() OVER (ORDER BY shops.v))::bigint AS score \
                 FROM sales JOIN shops ON sales.n = shops.id";
    let columns = ["id", "score"].map(|name| field(name, DataType::Int64, true)).into();
    let view = QueryView { query: query.to_owned(), columns, sources: Vec::new(), owner: None };
    define(&mut lake, Definition::PutQueryView { name: name.clone(), view, replaces: false });
    let rights = Rights::of(None, vec![Grant { object: Object::View(name), role: Role::Reader }]);
    let request = QueryRequest { rights, ..QueryRequest::at(lake.at) };
    let rows = lake.engine.run("SELECT * FROM ranks WHERE id = 10", request).await.expect("plans");
    assert_eq!(lines(&rows.collect().await.expect("runs")), ["10|101"]);
}

#[tokio::test]
async fn the_rows_that_an_outer_join_pads_are_not_taken_for_few() {
    let sql = "SELECT count(*) FROM sales LEFT JOIN shops a ON a.id = sales.id \
               JOIN shops b ON b.id = sales.n WHERE a.id IS NULL";
    assert_eq!(shop().await.metric(sql, "JoinExec", "build_input_rows").await, [100.0, 100.0]);
}

#[tokio::test]
async fn a_with_query_is_joined_once_unless_a_reader_needs_only_some_rows() {
    let lake = shop().await;
    for (hint, filter, joined, sum) in [
        ("", "", 5000.0, "247500"),
        ("NOT MATERIALIZED", "", 10_000.0, "247500"),
        ("", "WHERE id = 7", 5001.0, "7"),
    ] {
        let sql = format!(
            "WITH j AS {hint} (SELECT a.id, b.n FROM sales a JOIN shops b ON a.n = b.id) \
             SELECT (SELECT max(id) FROM j), sum(n) FROM j {filter}"
        );
        assert_eq!(lake.sql(&sql).await, [format!("4999|{sum}")]);
        let rows: f64 = lake.metric(&sql, "JoinExec", "output_rows").await.iter().sum();
        assert_eq!(rows.to_string(), f64::to_string(&joined), "{sql}");
    }
}

#[tokio::test]
async fn a_shared_join_is_no_barrier_to_a_filter_or_a_limit_further_up() {
    let lake = shop().await;
    let with = "WITH j AS (SELECT a.id, 100 / b.n AS r FROM sales a JOIN orders b USING (id))";
    let sql = format!(
        "{with}, g AS (SELECT id, sum(r)::int FROM j GROUP BY id) \
         SELECT * FROM g WHERE id = 1 UNION ALL SELECT * FROM g WHERE id = 2 ORDER BY 1"
    );
    assert_eq!(lake.sql(&sql).await, ["1|100", "2|50"]);
    let plan =
        lake.sql(&format!("EXPLAIN {with} SELECT id FROM j JOIN j k USING (id) LIMIT 1")).await;
    assert!(!plan.concat().contains("SharedExec"), "{plan:?}");
}
