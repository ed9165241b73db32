//! The fast paths for decimals and for conjunctions give the results of the general ones.

use crate::lake::Lake;

#[tokio::test]
async fn decimal_arithmetic_is_exact_on_both_sides_of_64_bits() {
    let lake = Lake::new();
    let sql = |a: &str, b: &str| {
        format!(
            "SELECT a + b, a - b, a * b FROM (VALUES ('{a}'::decimal(30, 0), '{b}'::decimal(20, 2)), \
             (NULL, '1'::decimal(20, 2))) t(a, b)"
        )
    };
    let cents = |it: i128| {
        format!("{}{}.{:02}", if it < 0 { "-" } else { "" }, it.abs() / 100, it.abs() % 100)
    };
    let (min, max) = (i128::from(i64::MIN), i128::from(i64::MAX));
    for (a, b) in [(-3, 25), (max, max), (min, min), (max + 1, -7), (2, min - 1), (1 << 64, 1)] {
        let rows = lake.sql(&sql(&a.to_string(), &cents(b))).await;
        let exact = [a * 100 + b, a * 100 - b, a * b].map(cents).join("|");
        assert_eq!(rows, [exact.as_str(), "||"]);
    }
    let plan = lake.sql(&format!("EXPLAIN {}", sql("1", "1"))).await.concat();
    assert!(plan.contains("decimal_multiply"), "{plan}");
    let error = lake.error(&sql(&"9".repeat(30), &"9".repeat(18))).await;
    assert!(matches!(error, alluvium_query::Error::Evaluation { .. }), "{error:?}");
}

#[tokio::test]
async fn merged_comparisons_drop_nulls_and_keep_the_other_conditions() {
    let mut lake = Lake::new();
    lake.create_as("t", "SELECT i, nullif(i % 5, 2), i % 2 FROM generate_series(0, 99) s(i)").await;
    let sql = "SELECT id FROM t WHERE v = '1' AND n > 0 AND id < 20 AND n <> 4";
    assert_eq!(lake.sql(sql).await, ["1", "11", "13", "3"]);
    assert!(lake.sql(&format!("EXPLAIN {sql}")).await.concat().contains("all_of"));
}
