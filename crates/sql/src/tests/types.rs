//! The types of results and of parameters, and the conversions that follow from them.

use alluvium_types::Dialect;

use super::{Tables, parsed};
use crate::{
    Bound, Columns, Expr, Internal, Kind, Op, Options, SqlType, WriteOptions, bind_query,
    bind_write,
};

const DEFAULT: Dialect = Dialect::Alluvium;
const POSTGRESQL: Dialect = Dialect::Postgresql;

fn query(sql: &str, dialect: Dialect) -> Bound {
    let sqlparser::ast::Statement::Query(query) = parsed(sql) else { panic!("{sql} is no query") };
    bind_query(&query, &mut Tables::default(), Options { dialect, ..Options::default() })
        .expect(sql)
}

fn name(sql_type: &SqlType) -> String {
    match sql_type {
        SqlType::Plain(it) if crate::is_vector(it) => "vector".to_owned(),
        SqlType::Plain(it) if it.is_decimal() => format!("{it}"),
        SqlType::Character { length, .. } => format!("varchar {length:?}"),
        SqlType::Formatted(format) => format.name().to_owned(),
        SqlType::Implied(format) => format!("implied {}", format.name()),
        SqlType::Array(element) => format!("{}[]", name(element)),
        other => other.for_library().to_string(),
    }
}

fn check_types(dialect: Dialect, cases: &[(&str, &str)]) {
    for (value, expected) in cases {
        let Bound { rel, columns, .. } = query(&format!("SELECT {value} FROM mixed"), dialect);
        assert_eq!(name(&columns[rel.columns()[0]].sql_type), *expected, "{value}");
    }
}

fn parameters(sql: &str, dialect: Dialect) -> String {
    let columns: Columns = if sql.starts_with("SELECT") {
        query(sql, dialect).columns
    } else {
        let (options, write) =
            (Options { dialect, ..Options::default() }, WriteOptions { is_copy: false });
        bind_write(&parsed(sql), &mut Tables::default(), options, write).expect(sql).columns
    };
    let numbers = (1..).take_while(|number| sql.contains(&format!("${number}")));
    Vec::from_iter(numbers.map(|it| columns.parameter(it).map_or("?".to_owned(), name))).join(", ")
}

fn count(sql: &str, is_meant: impl Fn(&Expr) -> bool) -> usize {
    let mut count = 0;
    query(sql, POSTGRESQL).rel.each(&mut |rel| {
        for expr in rel.op.exprs() {
            expr.each(&mut |it| count += usize::from(is_meant(it)));
        }
    });
    count
}

#[test]
fn an_expression_has_its_type_after_implicit_casts() {
    check_types(
        POSTGRESQL,
        &[
            ("day + interval '1 day'", "timestamp"),
            ("n + day", "date"),
            ("day - day", "int"),
            ("at - day", "interval"),
            ("at + '1 day'", "timestamp"),
            ("date_trunc('month', day)", "timestamptz"),
            ("CASE WHEN a = 0 THEN 0 ELSE price END", "Decimal128(12, 2)"),
            ("coalesce(day, at)", "timestamp"),
            ("price * 1.5", "Decimal128(13, 3)"),
            ("price / 12", "Decimal128(24, 16)"),
            ("sum(a)", "Decimal128(30, 0)"),
            ("n + a", "bigint"),
            ("doc || '{}'::json", "jsonb"),
            ("1 > v <=> '[1]'", "boolean"),
            ("v <=> '[1]'", "float8"),
            ("(SELECT 'a')", "text"),
        ],
    );
    check_types(
        DEFAULT,
        &[
            ("day + interval '1 day'", "date"),
            ("day + interval '1 hour'", "timestamp"),
            ("day - day", "bigint"),
            ("coalesce(price, 1.125)", "Decimal128(11, 3)"),
            ("n * 1.5", "float8"),
        ],
    );
}

#[test]
fn a_kind_of_text_follows_its_values() {
    check_types(
        DEFAULT,
        &[
            ("doc -> 'a'", "jsonb"),
            ("doc ->> 'a'", "text"),
            ("doc || '{}'", "jsonb"),
            ("doc || 'no document'", "text"),
            ("doc || note", "text"),
            ("coalesce(doc, NULL)", "jsonb"),
            ("coalesce(doc, '{}')", "implied jsonb"),
            ("coalesce(doc, note)", "text"),
            ("lag(doc) OVER ()", "implied jsonb"),
            ("array_prepend(doc, ARRAY[doc])", "implied jsonb[]"),
            ("coalesce(array_agg(doc), '{}')", "implied jsonb[]"),
            ("jsonb_array_elements(doc)", "jsonb"),
            ("unnest(ARRAY[doc])", "implied jsonb"),
            ("array_prepend(note, ARRAY[doc])", "text[]"),
            ("coalesce(array_agg(u), '{none}')", "text[]"),
            ("(mixed).doc", "implied jsonb"),
            ("(SELECT NULL UNION ALL SELECT u FROM mixed)", "implied uuid"),
            ("code", "varchar Some(7)"),
            ("coalesce(code, 'x')", "varchar None"),
        ],
    );
}

#[test]
fn a_parameter_has_the_type_of_its_place() {
    // The types in the PostgreSQL dialect, and then in the default one.
    for (condition, expected) in [
        ("day + interval '12 hours' < $1", ["timestamp", "timestamp"]),
        ("at + $1 < at AND at - $2 > '1 day'", ["interval, timestamp"; 2]),
        ("$1 = a AND $1::int = 1 AND $2", ["int, boolean"; 2]),
        ("u = $1 AND u = ANY($2) AND $3 = ANY($4)", ["uuid, uuid[], ?, text[]"; 2]),
        ("a IN (SELECT $1::int + $2) LIMIT $3", ["int, int, bigint"; 2]),
        ("$1 > v <=> $2", ["float8, vector"; 2]),
        ("$1 = ANY(ints)", ["int", "?"]),
        ("(day, a) > ($1, $2)", ["date, bigint", "?, ?"]),
        ("doc #> $1 = doc", ["text[]", "?"]),
        (
            "CASE WHEN $1 THEN n WHEN $2 THEN a ELSE $3 END = 1",
            ["boolean, boolean, bigint", "boolean, boolean, int"],
        ),
    ] {
        let sql = format!("SELECT id FROM mixed WHERE {condition}");
        assert_eq!([POSTGRESQL, DEFAULT].map(|it| parameters(&sql, it)), expected, "{condition}");
    }
}

#[test]
fn an_assigned_parameter_has_the_type_of_its_column() {
    for sql in [
        "INSERT INTO mixed (day, u) VALUES ($1, $2)",
        "INSERT INTO mixed (day, u) VALUES ($1, NULL), (NULL, $2)",
        "INSERT INTO mixed (day, u) SELECT $1, NULL UNION ALL SELECT NULL, $2",
        "UPDATE mixed SET day = $1, u = $2",
        "UPDATE mixed SET (day, u) = (SELECT $1, $2)",
        "MERGE INTO mixed USING (VALUES ($1, $2)) s (x, y) ON id = 1 \
         WHEN MATCHED THEN UPDATE SET day = x WHEN NOT MATCHED THEN INSERT (u) VALUES (y)",
    ] {
        assert_eq!(parameters(sql, DEFAULT), "date, uuid", "{sql}");
    }
}

#[test]
fn documents_are_compared_by_their_keys() {
    let is_key = |it: &Expr| matches!(it.kind, Kind::Internal(Internal::DocumentKey { .. }));
    for (sql, keys) in [
        ("SELECT id FROM mixed WHERE doc = '1.0'", 2),
        ("SELECT id FROM mixed WHERE (doc, id) > ('9', 1)", 4),
        ("SELECT id FROM mixed WHERE doc = note", 0),
        ("SELECT id FROM mixed ORDER BY doc, note", 1),
        ("SELECT DISTINCT doc, u FROM mixed", 1),
        ("SELECT count(DISTINCT doc) FROM mixed GROUP BY doc -> 'a'", 2),
    ] {
        assert_eq!(count(sql, is_key), keys, "{sql}");
    }
}

#[test]
fn a_random_value_is_a_column_below_its_reader() {
    let sql = "SELECT coalesce(random(), 0) FROM t JOIN s ON random() < 0.5 \
               GROUP BY floor(random()) ORDER BY random()";
    let mut draws = 0;
    query(sql, POSTGRESQL).rel.each(&mut |rel| {
        for expr in rel.op.exprs().into_iter().filter(|it| it.is_volatile()) {
            assert!(matches!(rel.op, Op::Extend(_)) && expr.function() == "random", "{expr:?}");
            draws += 1;
        }
    });
    assert_eq!(draws, 4);
}
