//! The search for a key in the pages and rows of a file.

use std::sync::Arc;

use alluvium_query::internals::{KeyIndex, KeyRange, OVERLAP_MAX, Page, Pages};
use alluvium_query::{Literal, QueryRequest, Statement};
use alluvium_types::SchemaChange;

use crate::lake::{Lake, keyed_schema, lines, rows, small};

#[test]
fn every_layout_finds_the_rows_that_a_search_of_all_finds() {
    for keys in ["ka ka", "ka kb kb kc", "kc ka kb ka", "k ka kaa kb", "kb k kaa k", "a", "a b"] {
        let keys: Vec<&[u8]> = keys.split(' ').map(str::as_bytes).collect();
        let Ok(index) = KeyIndex::new(&keys, Vec::new()) else { panic!("{keys:?}") };
        let bounds = ["", "a", "b", "k", "ka", "kaa", "kb", "kc", "kd", "z"].map(str::as_bytes);
        for (start, end) in bounds.iter().flat_map(|start| bounds.map(|end| (*start, end))) {
            let mut expected =
                Vec::from_iter((0..keys.len()).filter(|row| (start..end).contains(&keys[*row])));
            expected.sort_by_key(|row| keys[*row]);
            let range = KeyRange { start: start.to_vec(), end: end.to_vec() };
            let found = Vec::from_iter(index.within(&range).map(|rank| index.row(rank)));
            assert_eq!(found, expected, "{range:?} in {keys:?}");
        }
    }
}

/// Returns the numbers of the pages that may have a key, unless the file needs a run.
fn candidates(pages: &[(u8, u8)], key: u8) -> Option<Vec<usize>> {
    let page = |(row, (min, max)): (usize, &(u8, u8))| Page {
        keys: KeyRange { start: vec![*min], end: vec![*max + 1] },
        rows: row..row + 1,
    };
    let pages = Pages::new(pages.iter().enumerate().map(page).collect())?;
    Some(pages.within(&KeyRange::of_prefix(&[key])).map(|it| it.rows.start).collect())
}

#[test]
fn pages_are_selected_in_any_order_unless_many_overlap() {
    let shuffled = [(20, 29), (0, 9), (30, 49), (10, 39)];
    assert_eq!(candidates(&shuffled, 5), Some(vec![1]));
    assert_eq!(candidates(&shuffled, 29), Some(vec![3, 0]));
    assert_eq!(candidates(&shuffled, 35), Some(vec![3, 2]));
    assert_eq!(candidates(&shuffled, 50), Some(Vec::new()));
    assert_eq!(candidates(&[(0, 9); OVERLAP_MAX], 10), Some(Vec::new()));
    assert_eq!(candidates(&[(0, 9); OVERLAP_MAX + 1], 5), None);
}

#[tokio::test]
async fn random_keys_that_exceed_a_few_pages_are_found_without_a_scan() {
    let (mut lake, mut schema) = (Lake::new(), keyed_schema());
    (schema.key_columns, schema.fields[2].nullable) = (vec!["v".to_owned()], false);
    let t = lake.register("t", schema);
    let key = |number: &str| format!("repeat(md5(({number})::text), 30)");
    let rows = format!("SELECT i, 0, {} FROM generate_series(1, 56000) s(i)", key("i % 55990"));
    lake.insert(t, &rows).await;
    let before = lake.at;
    lake.tombstone(
        t,
        &lake.try_sql(&format!("SELECT {} AS v", key("77"))).await.expect("a key")[0],
    );
    let query = |table: &str, number| format!("SELECT id FROM {table} WHERE v = {}", key(number));
    for (sql, expected) in [
        (query("t", "1"), &["1", "55991"][..]),
        (query("t", "10"), &["10", "56000"]),
        (query("t", "40000"), &["40000"]),
        (query("t", "-1"), &[]),
        (query("t", "77"), &[]),
    ] {
        assert_eq!(lake.sql(&sql).await, expected);
        assert!(
            lake.sql(&format!("EXPLAIN {sql}")).await.concat().contains("KeyLookupExec"),
            "{sql}"
        );
    }
    assert_eq!(lake.sql(&query(&format!("t AS OF {before}"), "77")).await, ["77"]);
    let mut runs = std::fs::read_dir(lake.spill.path().join("runs")).expect("exists").flatten();
    assert!(runs.next().is_some());
}

/// Compares a query with its run as a scan, and returns whether it needed no whole plan.
async fn is_looked_up(lake: &Lake, text: &str, values: &[i64]) -> bool {
    let sql = Statement::from(text)
        .with_values(values.iter().map(|it| Some(Literal::Integer(*it))).collect());
    let (mut results, mut is_complete) = (Vec::new(), false);
    // A plan is kept from the second run, and one with a pinned value from the third.
    for indexes in ["on", "on", "on", "off"] {
        let settings = Some(Arc::new([("enable_indexscan".to_owned(), indexes.to_owned())].into()));
        let result = async {
            let stream = lake
                .engine
                .run(&sql, QueryRequest { settings, ..QueryRequest::at(lake.at) })
                .await?;
            is_complete |= stream.is_complete;
            Ok((Arc::clone(&stream.schema), lines(&stream.collect().await?)))
        };
        results
            .push(Box::pin(result).await.map_err(|error: alluvium_query::Error| error.to_string()));
    }
    results.dedup();
    assert_eq!(results.len(), 1, "{text} with {values:?}: {results:?}");
    is_complete
}

#[tokio::test]
async fn a_kept_plan_gives_what_a_scan_gives() {
    let (mut lake, t) = small().await;
    lake.append(t, &rows(&[(4, Some(i32::MAX), Some(" twice "))]));
    let kept = [
        "SELECT * FROM t WHERE id = $1",
        "SELECT 1 FROM public.t WHERE id = $1",
        "SELECT id, id, n + 1, upper(v) AS u, trim(v), n * 1.50, v || '!' FROM t WHERE id = $1",
        "SELECT x.n AS x_n FROM t AS x WHERE x.id = $1::INTEGER ORDER BY x.n DESC LIMIT 1",
        "SELECT n + $2, $1, coalesce(n, 0), json_build_object('v', v) FROM t WHERE id = $1",
        "SELECT CASE WHEN n > 0 THEN n * n END, n * n FROM t WHERE v IS NOT NULL AND id = $1 AND (n < $2 OR n > 5)",
        "SELECT n FROM t WHERE id = $1 AND id = $2",
        "SELECT n = -2, v FROM t WHERE (n BETWEEN 0 AND 50 AND (id = $1))",
        "SELECT n FROM t WHERE n IS DISTINCT FROM $2 AND id = $1",
        "SELECT n FROM t WHERE id = $1 + 2",
        "SELECT n FROM t WHERE id = $1 OFFSET 1",
        "SELECT count(*) FROM t WHERE id = $1",
        "SELECT 'now'::timestamp IS NULL FROM t WHERE id = $1",
        "SELECT n FROM t WHERE id = $1 AND n = 10 OR id = 3 ORDER BY id, n",
        "SELECT n FROM t WHERE id = $1 AND n IS DISTINCT FROM 10 OR id = 3 ORDER BY id, n",
    ];
    let planned = [
        "SELECT n FROM t WHERE id = $1 OR n = 10",
        "SELECT n FROM t WHERE NOT id = $1",
        "SELECT n FROM t x (n, id) WHERE id = $1",
        "SELECT n FROM t WHERE id = $1 LIMIT 1 FOR UPDATE",
        "SELECT n FROM t WHERE CASE WHEN true AND id = $1 AND true THEN false ELSE true END",
        "SELECT n FROM t x WHERE t.id = $1",
        "SELECT now() IS NULL, current_user FROM t WHERE id = $1",
        "SELECT (SELECT max(n) FROM t) FROM t WHERE id = $1",
        "SELECT 1 / (n - n) FROM t WHERE id = $1",
    ];
    for text in kept.into_iter().chain(planned) {
        assert_eq!(is_looked_up(&lake, text, &[1, 1]).await, kept.contains(&text), "{text}");
        for key in [1, 2, 3, 4, 1 << 40] {
            is_looked_up(&lake, text, &[key, 7]).await;
        }
    }
    // Statements of one shape share a plan, but no constant.
    for (id, limit) in [(1, 0), (1, 99), (2, 0), (2, 99)] {
        let text = format!("SELECT n = {limit} FROM t WHERE n > {limit} AND id = {id}");
        assert!(is_looked_up(&lake, &text, &[]).await, "{text}");
    }
    lake.evolve(t, SchemaChange::Drop { column: "n".to_owned() });
    for text in kept {
        is_looked_up(&lake, text, &[1, 7]).await;
    }
}
