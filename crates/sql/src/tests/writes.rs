//! The plans of writes.

use alluvium_types::LockMode;

use super::{Tables, parsed};
use crate::error::Result;
use crate::statement::{BoundStatement, Changes, Effect, Part, Write};
use crate::{JoinKind, Op, Options, Rel, WriteOptions, bind_write};

fn bind(sql: &str) -> Result<BoundStatement> {
    let statement = parsed(sql);
    let write = WriteOptions { is_copy: false };
    bind_write(&statement, &mut Tables::default(), Options::default(), write)
}

fn write(sql: &str) -> Write {
    let Part::Write(write) = bind(sql).expect(sql).last else { panic!("{sql} is a query") };
    *write
}

fn changes(sql: &str) -> Changes {
    let Effect::Change(changes) = write(sql).effect else { panic!("{sql} changes no row") };
    changes
}

fn count(rel: &Rel, is_meant: impl Fn(&Op) -> bool) -> usize {
    let mut count = 0;
    rel.each(&mut |it| count += usize::from(is_meant(&it.op)));
    count
}

fn scans(rel: &Rel) -> usize {
    count(rel, |op| matches!(op, Op::Scan { .. }))
}

#[test]
fn a_merge_is_the_one_join_that_its_clauses_need() {
    let [matched, new, gone] = [
        "WHEN MATCHED THEN DELETE",
        "WHEN NOT MATCHED THEN INSERT VALUES (s.id)",
        "WHEN NOT MATCHED BY SOURCE THEN DELETE",
    ];
    for (clauses, kind) in [
        (&[matched][..], JoinKind::Inner),
        (&[new], JoinKind::Anti),
        (&[gone], JoinKind::Anti),
        (&[matched, new], JoinKind::Left),
        (&[matched, gone], JoinKind::Left),
        (&[new, gone], JoinKind::Full),
        (&[matched, new, gone], JoinKind::Full),
    ] {
        let bound = changes(&format!("MERGE INTO t USING s ON t.id = s.id {}", clauses.join(" ")));
        let joins = count(&bound.plan.rel, |op| matches!(op, Op::Join(own, _) if *own == kind));
        assert_eq!((joins, scans(&bound.plan.rel)), (1, 2), "{clauses:?}");
        assert_eq!(bound.actions.len(), clauses.len());
    }
}

#[test]
fn a_condition_of_a_merge_stands_once_in_its_plan() {
    let bound = changes(
        "MERGE INTO t USING s ON t.id = s.id WHEN MATCHED AND random() < 1 THEN DELETE
         WHEN MATCHED THEN UPDATE SET a = 1, b = 2 WHEN NOT MATCHED THEN INSERT VALUES (s.id)",
    );
    assert_eq!(count(&bound.plan.rel, Op::is_volatile), 1);
    assert_eq!(bound.plan.rel.columns().len(), 1 + 3 + 2 + 1);
}

#[test]
fn the_subquery_of_a_column_list_is_not_copied() {
    for condition in ["s.a < 0", "s.id = t.id"] {
        let sql = format!("UPDATE t SET (a, b) = (SELECT count(*), 7 FROM s WHERE {condition})");
        let bound = changes(&sql);
        assert_eq!((scans(&bound.plan.rel), bound.is_row_by_row), (2, false), "{sql}");
    }
    assert!(changes("UPDATE t SET (a, b) = (b, a) WHERE id < 3").is_row_by_row);
}

#[test]
fn returning_captures_only_what_it_reads_of_other_tables() {
    let width = |list| {
        let sql = format!("DELETE FROM t USING s WHERE t.id = s.id RETURNING {list}");
        changes(&sql).plan.rel.columns().len() - 1 - 3
    };
    assert_eq!(["a, t.b", "s.a, s.a + 1", "*", "(SELECT s.b)"].map(width), [0, 1, 3, 1]);
}

#[test]
fn only_a_whole_replacement_is_an_upsert() {
    let is_upsert = |columns, set| {
        let sql =
            format!("INSERT INTO t {columns} SELECT * FROM s ON CONFLICT (id) DO UPDATE SET {set}");
        matches!(write(&sql).effect, Effect::Upsert(_))
    };
    assert!(is_upsert("", "a = excluded.a, b = excluded.b"));
    assert!(is_upsert("(b, a, id)", "(a, b) = (excluded.a, excluded.b)"));
    assert!(!is_upsert("", "a = excluded.b, b = excluded.a"));
    assert!(!is_upsert("", "a = excluded.a"));
    assert!(!is_upsert("", "a = excluded.a, b = excluded.b WHERE t.a < 0"));
}

#[test]
fn a_with_query_that_two_plans_read_runs_first() {
    let steps = |query, rest| {
        let sql = format!("WITH w AS ({query}) INSERT INTO t SELECT v FROM w {rest}");
        bind(&sql).expect("it is valid").steps.len()
    };
    let [returning, update] =
        ["RETURNING (SELECT v FROM w)", "ON CONFLICT (id) DO UPDATE SET a = (SELECT v FROM w)"];
    let [volatile, limited] = ["SELECT random() AS v", "SELECT a AS v FROM s LIMIT 1"];
    assert_eq!(
        [steps(volatile, returning), steps(volatile, update), steps(limited, returning)],
        [1; 3]
    );
    assert_eq!([steps(volatile, "RETURNING a"), steps("SELECT 1 AS v", returning)], [0; 2]);
}

#[test]
fn a_row_lock_belongs_to_its_step() {
    let sql = "WITH w AS (DELETE FROM t WHERE id IN (SELECT id FROM s FOR SHARE)) SELECT * FROM s";
    let BoundStatement { steps, last: Part::Query(last), .. } = bind(sql).expect("it is valid")
    else {
        panic!("it ends with a query");
    };
    let Part::Write(first) = &steps[0].part else { panic!("it begins with a write") };
    assert!(matches!(&first.effect, Effect::Change(it) if it.plan.lock == Some(LockMode::Shared)));
    assert_eq!(last.lock, None);
}

#[test]
fn a_clause_sees_only_its_own_tables() {
    for (sql, message) in [
        ("MERGE INTO t USING s ON true WHEN NOT MATCHED THEN INSERT VALUES (t.id)", "column id"),
        (
            "MERGE INTO t USING s ON true WHEN NOT MATCHED BY SOURCE THEN UPDATE SET a = s.a",
            "column a",
        ),
        ("INSERT INTO t VALUES (id)", "column id"),
        ("INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING RETURNING excluded.b", "column b"),
        ("WITH w AS (DELETE FROM t) SELECT * FROM w", "RETURNING"),
        ("UPDATE t SET a = DEFAULT + 1", "DEFAULT"),
    ] {
        let error = bind(sql).expect_err(sql).to_string();
        assert!(error.contains(message), "{sql}: {error}");
    }
}
