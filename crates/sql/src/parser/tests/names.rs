//! Tokens, places and names, without a catalog.

use sqlparser::ast::{Expr, UnaryOperator};

use crate::parser::{Error, Sql};
use crate::syntax::walk::Walk as _;
use crate::syntax::{Names, Relation, VersionedName, tables_in};

fn relations_of(sql: &str) -> Vec<(String, Option<u64>)> {
    let parsed = Sql::from(sql).query().unwrap_or_else(|error| panic!("{sql}: {error:?}"));
    let name = |relation: &Relation| {
        let VersionedName { name, version } = relation.name();
        (name, version.map(|version| version.to_string().parse().expect("an index")))
    };
    tables_in(&parsed.body).iter().map(name).collect()
}

#[test]
fn a_version_follows_its_table_and_nothing_else() {
    type Expected = [(&'static str, Option<u64>)];
    let cases: [(&str, &Expected); 8] = [
        ("SELECT 1 FROM t AS OF 5", &[("t", Some(5))]),
        ("SELECT 1 FROM t /* x */ AS -- y\n OF 5 AS a, u", &[("t", Some(5)), ("u", None)]),
        ("SELECT 1 FROM \"T\" VERSION AS OF 7", &[("T", Some(7))]),
        ("SELECT 1 FROM t FOR SYSTEM_VERSION AS OF 7 x", &[("t", Some(7))]),
        ("SELECT 1 FROM version AS OF 7", &[("version", Some(7))]),
        ("SELECT id AS of FROM t", &[("t", None)]),
        ("SELECT 'x AS OF 5' FROM t", &[("t", None)]),
        ("WITH c AS (SELECT 1 FROM t AS OF 2) SELECT 1 FROM c", &[("t", Some(2))]),
    ];
    for (sql, expected) in cases {
        let expected: Vec<_> = expected.iter().map(|(n, v)| ((*n).to_owned(), *v)).collect();
        assert_eq!(relations_of(sql), expected, "{sql}");
    }
}

#[test]
fn the_marker_of_versions_cannot_be_typed() {
    let error = Sql::from("SELECT 1 FROM \"t\u{1}5\"").query().expect_err("refused");
    assert!(matches!(error, Error::Syntax { line: 1, .. }), "{error:?}");
}

#[test]
fn text_is_never_folded() {
    let mut names = Names::default();
    names.add("UserId");
    let sql = Sql::from("SELECT USERID, 'USERID', \"userid\", Other FROM T");
    let mut tree = sql.query().expect("parses").body;
    names.fold(&mut tree);
    assert_eq!(tree.to_string(), "SELECT UserId, 'USERID', \"userid\", other FROM t");
}

#[test]
fn a_keyword_is_a_name_where_nothing_else_can_stand() {
    for text in [
        "INSERT INTO table (select, a) VALUES (1, 2) ON CONFLICT(a) DO UPDATE SET a = excluded.null",
        "INSERT INTO local SELECT 1",
        "UPDATE replace SET a = interval + -1, b = not - 1, trim = trim + 1 WHERE exists = 1",
    ] {
        let tree = Sql::from(text).parse().expect(text);
        let tree = tree.body().expect("it is a write");
        let is_other = |it: &Expr| {
            matches!(it, Expr::Interval(_) | Expr::CompoundFieldAccess { .. })
                || matches!(it, Expr::UnaryOp { op: UnaryOperator::Not, .. })
        };
        assert!(tree.to_string() == text && !tree.any_expr(is_other), "{tree:?}");
    }
}
