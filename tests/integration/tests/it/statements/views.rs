//! Views: what they show, and that nothing gets around them.

use alluvium_types::{ErrorKind, SchemaChange};

use super::*;

/// Three people, of whom a view shows two, without their pay.
async fn people() -> Lake {
    let lake = Lake::open().await;
    lake.run("CREATE TABLE staff (id INT PRIMARY KEY, name TEXT, mail TEXT, pay INT, site TEXT)")
        .await;
    let rows = "INSERT INTO staff VALUES (1, 'Annabelle', 'a@x.org', 100, 'Ulm'), \
                (2, 'Bo', 'b@x.org', 200, 'Ulm'), (3, 'Christine', 'c@x.org', 300, 'Bonn')";
    lake.run(rows).await;
    let view = "CREATE VIEW Directory AS SELECT id, name, mail AS contact, pay, staff.site FROM Staff WHERE site <> 'Bonn' \
                WITH REDACTION (name MASK(1, 2), contact HASH, pay NULL)";
    assert_eq!(lake.run(view).await, ("CREATE VIEW", 1));
    lake
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_view_shows_its_columns_and_rows_and_redacts_what_it_says() {
    let lake = people().await;
    let shown = "SELECT id, name, pay, site FROM directory ORDER BY id";
    assert_eq!(lake.rows(shown).await, ["1 A***le  Ulm", "2 ***  Ulm"]);
    let mails = lake.rows("SELECT contact FROM directory ORDER BY id").await;
    assert!(mails.iter().all(|mail| mail.len() == 32) && mails[0] != mails[1], "{mails:?}");
    assert_eq!(lake.rows("SELECT count(*) FROM directory").await, ["2"]);
    assert_eq!(lake.run("ALTER VIEW directory ROTATE KEY").await, ("ALTER VIEW", 1));
    let rotated = lake.rows("SELECT contact FROM directory ORDER BY id").await;
    assert!(mails.iter().all(|mail| !rotated.contains(mail)), "{rotated:?}");
    lake.run("DELETE FROM staff WHERE id = 1").await;
    assert_eq!(lake.rows(shown).await, ["2 ***  Ulm"]);
    lake.node.seal(&Caller::named("test"), "staff").await.expect("seals");
    assert_eq!(lake.rows(shown).await, ["2 ***  Ulm"]);
    let joined = "SELECT d.id, s.pay FROM directory d JOIN staff s ON s.id = d.id";
    assert_eq!(lake.rows(joined).await, ["2 200"]);
    let listed = "SELECT name, base, filter, redactions, problem FROM system.views";
    let said = "directory staff site <> 'Bonn' name MASK(1, 2), contact HASH, pay NULL";
    assert_eq!(lake.rows(listed).await, [format!("{said} ")]);
    let tables = "SELECT table_name, table_type FROM information_schema.tables \
                  WHERE table_schema = 'public' ORDER BY table_name";
    assert_eq!(lake.rows(tables).await, ["directory VIEW", "staff BASE TABLE"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn museum_m31_no_way_of_reading_gets_around_a_view() {
    let lake = people().await;
    // A condition that fails on a row or a value that is not shown would tell of it.
    for probe in [
        "SELECT id FROM directory WHERE 1 / (id - 3) < 9 ORDER BY id",
        "SELECT id FROM directory WHERE coalesce(1 / (pay - 200), 0) = 0 ORDER BY id",
        "SELECT id FROM (SELECT id, 1 / (id - 3) AS n FROM directory) WHERE n < 9 ORDER BY id",
    ] {
        assert_eq!(lake.rows(probe).await, ["1", "2"], "{probe}");
    }
    for nothing in [
        "SELECT id FROM directory WHERE site = 'Bonn'",
        "SELECT id FROM directory WHERE pay > 0",
        "SELECT id FROM directory WHERE name LIKE 'Anna%'",
        "SELECT id FROM directory WHERE contact = 'a@x.org'",
        "SELECT max(pay) FROM directory HAVING max(pay) IS NOT NULL",
    ] {
        assert!(lake.rows(nothing).await.is_empty(), "{nothing}");
    }
    lake.run("CREATE TABLE copy (id INT, name TEXT, pay INT)").await;
    lake.run("INSERT INTO copy SELECT id, name, pay FROM directory").await;
    assert_eq!(lake.rows("SELECT * FROM copy ORDER BY id").await, ["1 A***le ", "2 *** "]);
    lake.run("CREATE VIEW names (who) AS SELECT name FROM directory WHERE id < 9").await;
    assert_eq!(lake.rows("SELECT who FROM names ORDER BY who").await, ["***", "A***le"]);
    // The failures of functions have the value, too.
    for filter in [
        "CAST(name AS INT) > 5",
        "factorial(pay) > 0",
        "chr(pay * 100000) > 'x'",
        "regexp_replace(name, concat('(', name), 'x') = 'x'",
    ] {
        lake.run(&format!("CREATE VIEW failing AS SELECT id FROM staff WHERE {filter}")).await;
        lake.run("CREATE VIEW above AS SELECT id FROM failing").await;
        let failed = lake.node.sql("SELECT id FROM above", SqlOptions::default()).await;
        let failed = match failed {
            Ok(answer) => answer.collect().await.map(drop).expect_err("it fails on each value"),
            Err(error) => error,
        };
        let said = format!("{failed:?} {failed}");
        assert!(said.contains("its WHERE condition failed on a row"), "{filter}: {said}");
        let tells = ["Anna", "100", "failing"].iter().any(|hidden| said.contains(hidden));
        assert!(!tells, "{filter}: {said}");
        lake.run("DROP VIEW above").await;
        lake.run("DROP VIEW failing").await;
    }
    // What is hidden now is hidden in the past as well.
    let past = lake.node.applied();
    lake.run(
        "CREATE OR REPLACE VIEW directory AS SELECT id, name FROM staff WITH REDACTION (name NULL)",
    )
    .await;
    let earlier = format!("SELECT id, name FROM directory AS OF {past} ORDER BY id");
    assert_eq!(lake.rows(&earlier).await, ["1 ", "2 ", "3 "]);
    for change in [
        "DELETE FROM directory",
        "UPDATE directory SET name = 'x'",
        "INSERT INTO \"directory\" VALUES (1, 'x')",
    ] {
        lake.refused(change, ErrorKind::InvalidArgument, "changing view \"directory\"").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_no_view_is_refused_and_what_a_view_needs_stays() {
    let lake = people().await;
    for (text, part) in [
        ("CREATE VIEW v AS SELECT id FROM staff LIMIT 3 WITH REDACTION (id NULL)", "redaction in"),
        ("CREATE VIEW v AS SELECT id FROM staff AS OF 3", "AS OF in a view"),
        ("CREATE VIEW v AS SELECT id FROM staff WITH REDACTION (id SECRET)", "NULL, HASH or MASK"),
        ("CREATE VIEW v AS SELECT id FROM staff WITH REDACTION (id MASK)", "cannot mask column"),
        ("CREATE VIEW v (a, b) AS SELECT id FROM staff", "column names (2) does not match"),
    ] {
        lake.refused(text, ErrorKind::InvalidArgument, part).await;
    }
    let missing = "CREATE VIEW v AS SELECT nothing FROM staff";
    lake.refused(missing, ErrorKind::NotFound, "nothing").await;
    lake.refused("DROP VIEW nothing", ErrorKind::NotFound, "nothing").await;
    for (text, part) in [
        ("CREATE VIEW directory AS SELECT id FROM staff", "view \"directory\" already exists"),
        ("CREATE VIEW staff AS SELECT id FROM staff", "table \"staff\" already exists"),
        ("CREATE TABLE directory (id INT)", "view \"directory\" already exists"),
        ("DROP TABLE staff", "views depend on \"staff\": directory"),
    ] {
        lake.refused(text, ErrorKind::Conflict, part).await;
    }
    assert_eq!(lake.run("DROP VIEW IF EXISTS nothing").await, ("DROP VIEW", 0));
    assert_eq!(lake.run("DROP VIEW directory").await, ("DROP VIEW", 1));
    assert_eq!(lake.run("DROP TABLE staff").await, ("DROP TABLE", 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_view_of_what_was_not_there_yet_says_so() {
    let lake = people().await;
    let broken = lake.node.sql("SELECT * FROM directory AS OF 1", SqlOptions::default()).await;
    let broken = broken.expect_err("its table was registered later");
    assert_eq!(broken.kind(), ErrorKind::Precondition, "{broken:?}");
    let said = "cannot read view \"directory\": table \"staff\" does not exist at index 1";
    assert_eq!(broken.to_string(), said);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_that_stood_for_something_else_in_the_past_shows_nothing_of_it() {
    let lake = Lake::open().await;
    lake.run("CREATE TABLE people (id INT PRIMARY KEY, name TEXT, alias TEXT)").await;
    lake.run("INSERT INTO people VALUES (1, 'Annabelle', 'nn')").await;
    let before = lake.node.applied();
    let rename = |column: &str, to: &str| SchemaChange::Rename {
        column: column.to_owned(),
        to: to.to_owned(),
    };
    let renames = vec![rename("name", "legal_name"), rename("alias", "name")];
    lake.node.evolve(&Caller::named("test"), "people", renames).await.expect("other names");
    lake.run("CREATE VIEW public_people AS SELECT id, name FROM people").await;
    assert_eq!(lake.rows("SELECT name FROM public_people").await, ["nn"]);
    let past = async |index| {
        let text = format!("SELECT name FROM public_people AS OF {index}");
        lake.node.sql(&text, SqlOptions::default()).await.map(drop).expect_err("it was another")
    };
    let error = past(before).await;
    assert_eq!(error.kind(), ErrorKind::Precondition, "{error:?}");
    assert!(
        error.to_string().contains("column \"name\" of \"people\" is missing or different"),
        "{error}"
    );
    for text in [
        "DROP VIEW public_people",
        "DROP TABLE people",
        "CREATE TABLE people (id INT PRIMARY KEY, name TEXT)",
        "CREATE VIEW public_people AS SELECT id, name FROM people",
    ] {
        lake.run(text).await;
    }
    let error = past(before).await;
    assert_eq!(error.kind(), ErrorKind::Precondition, "its own table is newer: {error:?}");
}
