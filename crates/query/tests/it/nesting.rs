//! Long and deeply nested statements: they run on a task's stack or are rejected, and never
//! overflow it.

use std::time::Duration;

use alluvium_query::{Error, QueryRequest};
use alluvium_types::ErrorKind;

use crate::lake::{Lake, small};

/// The stack of a task of the runtime.
const TASK_STACK_BYTES: usize = 2 * 1024 * 1024;

/// A text of so many parts.
type Text = fn(usize) -> String;

fn chain(first: &str, parts: usize, next: impl Fn(usize) -> String) -> String {
    (1..parts).fold(first.to_owned(), |text, part| text + &next(part))
}

const TEXTS: [(&str, Text); 12] = [
    ("plus", |n| format!("SELECT {} FROM t", chain("id", n, |_| "+1".to_owned()))),
    ("or", |n| {
        let next = |i: usize| format!(" OR {} = {i}", if i.is_multiple_of(2) { "id" } else { "n" });
        format!("SELECT id FROM t WHERE {}", chain("id = 0", n, next))
    }),
    ("and", |n| {
        format!("SELECT id FROM t WHERE {}", chain("id <> 9", n, |i| format!(" AND id <> 9{i}")))
    }),
    ("concat", |n| format!("SELECT {} FROM t", chain("v", n, |_| "||v".to_owned()))),
    ("cast", |n| {
        let next = |i: usize| if i.is_multiple_of(2) { "::int" } else { "::text" }.to_owned();
        format!("SELECT {} FROM t", chain("id", n, next))
    }),
    ("is null", |n| format!("SELECT {} FROM t", chain("id", n, |_| " IS NULL".to_owned()))),
    ("array type", |n| format!("SELECT CAST(NULL AS {})", chain("int", n, |_| "[]".to_owned()))),
    ("union", |n| chain("SELECT id FROM t", n, |_| " UNION ALL SELECT id FROM t".to_owned())),
    ("except", |n| chain("SELECT id FROM t", n, |i| format!(" EXCEPT SELECT {i}"))),
    ("join", |n| {
        let next = |i| format!(" JOIN t t{i} ON t{i}.id = t0.id");
        chain("SELECT 1 FROM t t0", n, next)
    }),
    ("with", |n| {
        let next = |i| format!(", c{i} AS (SELECT id + 1 AS id FROM c{})", i - 1);
        let last = n - 1;
        format!("WITH {} SELECT * FROM c{last}", chain("c0 AS (SELECT id FROM t)", n, next))
    }),
    ("subscript", |n| format!("SELECT {} FROM t", chain("v", n, |_| "[1]".to_owned()))),
];

/// Runs a text on a thread with the stack of a task.
fn run(text: String) -> Result<(), Error> {
    let work = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime").block_on(async {
            let (lake, _) = small().await;
            // These tests are about stack depth. On a loaded machine a deep plan takes minutes.
            let request =
                QueryRequest { timeout: Some(Duration::MAX), ..QueryRequest::at(lake.at) };
            lake.engine.run(&text, request).await?.collect().await.map(|_| ())
        })
    };
    let thread = alluvium_stdx::spawn::deep_thread("task", TASK_STACK_BYTES, work);
    thread.expect("a thread").join().expect("no panic")
}

fn refused_for(error: &Error) -> Option<&'static str> {
    let Error::TooComplex { what, value, limit } = error else {
        assert_eq!(error.kind(), ErrorKind::InvalidArgument, "{error:?}");
        return None;
    };
    assert_eq!(error.kind(), ErrorKind::ResourceExhausted, "{error:?}");
    assert!(limit < value, "{error:?}");
    Some(what)
}

/// The texts that nest relations.
const RELATIONS: [&str; 4] = ["union", "except", "join", "with"];

#[test]
fn the_deepest_expression_that_is_accepted_is_answered_on_the_stack_of_a_task() {
    check_deepest(|name| !RELATIONS.contains(&name));
}

#[test]
fn the_deepest_text_that_is_accepted_is_answered_on_the_stack_of_a_task() {
    check_deepest(|name| RELATIONS.contains(&name));
}

/// Its callers must be among the default tests, whose unoptimized build has the largest frames.
fn check_deepest(is_selected: impl Fn(&str) -> bool) {
    for (name, text) in TEXTS.into_iter().filter(|(name, _)| is_selected(name)) {
        // The longest that the limits let through is found from above.
        let lengths = (1..=12).rev().map(|step| step * 17);
        let outcomes = lengths.map(|n| (n, run(text(n))));
        let is_refused = |error: &Error| refused_for(error).is_some();
        let mut accepted = outcomes.skip_while(|(_, o)| o.as_ref().is_err_and(is_refused));
        let (n, outcome) = accepted.next().expect("a short one is accepted");
        let is_sound = match &outcome {
            Ok(()) => true,
            // There is no array in the lake.
            Err(error) => name == "subscript" && refused_for(error).is_none(),
        };
        assert!(is_sound && 30 < n, "{name} of {n}: {outcome:?}");
    }
}

#[test]
fn a_text_that_is_too_long_or_too_deep_is_refused_with_the_limit() {
    check_refused(&[(600, None)]);
}

/// Checks that each text of `n` parts exceeds a limit: the given one, if there is one.
pub(crate) fn check_refused(cases: &[(usize, Option<&str>)]) {
    for (name, text) in TEXTS {
        for &(n, expected) in cases {
            let error = run(text(n)).expect_err(name);
            let found = refused_for(&error);
            let as_expected = found.is_some() && expected.is_none_or(|what| found == Some(what));
            assert!(as_expected, "{name} of {n}: {error:?}");
        }
    }
}

#[test]
fn arrays_in_arrays_are_refused_before_the_parser_multiplies_its_ways() {
    let nested =
        |n: usize, inner: &str| format!("SELECT {}{inner}{}", "ARRAY[".repeat(n), "]".repeat(n));
    run(nested(8, "1")).expect("is shallow");
    for (n, inner) in [(8, "1 1 FROM ("), (9, "1"), (50, "1"), (3_000, "1")] {
        let error = run(nested(n, inner)).expect_err("refused");
        assert_eq!(refused_for(&error).is_some(), n > 8, "{n}: {error:?}");
    }
}

#[test]
fn nested_betweens_are_refused_before_the_plan_doubles_at_each() {
    let nested = |n: usize| {
        let next = |_| " BETWEEN false AND true".to_owned();
        format!("SELECT id FROM t WHERE {}", chain("(id > 1)", n + 1, next))
    };
    run(nested(8)).expect("is shallow");
    for n in [9, 100] {
        let error = run(nested(n)).expect_err("refused");
        assert_eq!(refused_for(&error), Some("levels of nested BETWEEN"), "{n}: {error:?}");
    }
    let side_by_side = chain("id = 0", 20, |i| format!(" OR id BETWEEN {i} AND {i}"));
    run(format!("SELECT id FROM t WHERE {side_by_side}")).expect("is not nested");
}

#[test]
fn a_list_of_values_may_be_as_long_as_the_text() {
    check_flat_lists(600);
}

/// Checks that `IN` and `VALUES` accept `n` values.
pub(crate) fn check_flat_lists(n: usize) {
    let list = chain("0", n, |i| format!(",{i}"));
    run(format!("SELECT id FROM t WHERE id IN ({list})")).expect("is flat");
    let rows = chain("(0)", n, |i| format!(",({i})"));
    run(format!("SELECT * FROM (VALUES {rows}) x")).expect("is flat");
}

#[tokio::test]
async fn a_predicate_has_the_limits_of_a_statement() {
    let (lake, t) = small().await;
    let record = lake.record(t);
    for (n, what) in [
        (300, "levels of nesting"),
        (8_000, "keywords, identifiers and operators"),
        (200_000, "bytes"),
    ] {
        let text = chain("id = 1", n, |i| format!(" OR id = {i}"));
        let error = lake.resolve(&record, lake.at, &text).await;
        let error = error.expect_err("too deep");
        assert_eq!(refused_for(&error), Some(what), "{error:?}");
    }
    let text = chain("id = 1", 150, |i| format!(" OR id = {i}"));
    let resolved = lake.resolve(&record, lake.at, &text).await;
    assert_eq!(resolved.expect("resolves").rows, 3);
}

#[tokio::test]
async fn deep_documents_and_nested_formats_are_refused() {
    let lake = Lake::new();
    let deep = "jsonb_extract_path(repeat('[', 500) || repeat(']', 500), '0')";
    let error = lake.error(&format!("SELECT {deep} @> {deep}")).await;
    assert!(error.to_string().contains("nests deeper"), "{error}");
    let formats = format!("{}'Y'{}", "to_char(now(), ".repeat(15), ")".repeat(15));
    let error = lake.error(&format!("SELECT {formats}")).await;
    assert!(error.to_string().contains("too complex"), "{error}");
}
