//! What a statement in the binlog means for a followed table.
//!
//! Statements are not parsed. Any that names the table and could change it without row events leads
//! to a new copy, which is right whatever it did.

/// The meaning of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Meaning {
    Begin,
    Commit,
    /// It may undo or defer row events of its transaction.
    Unclear,
    Truncate,
    /// It may change the table.
    Change,
    Nothing,
}

/// Classifies a statement that ran in the database `current`.
pub(super) fn meaning(statement: &str, current: &str, (database, table): (&str, &str)) -> Meaning {
    let text = without_leading_comments(statement).to_lowercase().replace(['`', '"'], "");
    // Exactly, because a name that differs in case may be that of another table.
    let last = statement.split_whitespace().last().unwrap_or_default().replace(['`', '"'], "");
    let ends_with_table =
        (current == database && last == table) || last == format!("{database}.{table}");
    let (database, table) = (database.to_lowercase(), table.to_lowercase());
    let is_word = |it: char| it.is_alphanumeric() || "_$".contains(it);
    let has = |name: &str| {
        text.match_indices(name).any(|(at, _)| {
            let (before, after) = (text.get(..at), text.get(at + name.len()..));
            !before.is_some_and(|it| it.ends_with(is_word))
                && !after.is_some_and(|it| it.starts_with(is_word))
        })
    };
    let is_here = current.to_lowercase() == database;
    let words: Vec<&str> = text.split_whitespace().take(5).collect();
    match words[..] {
        ["begin"] | ["xa", "start", ..] => Meaning::Begin,
        ["commit"] => Meaning::Commit,
        ["rollback", ..] | ["xa", ..] => Meaning::Unclear,
        ["savepoint" | "analyze" | "optimize" | "flush" | "grant" | "revoke", ..]
        | ["create" | "drop", "index", ..]
        | ["create", "unique", "index", ..] => Meaning::Nothing,
        ["truncate", _] | ["truncate", "table", _] if ends_with_table => Meaning::Truncate,
        _ if has(&table) && (is_here || has(&database)) => Meaning::Change,
        ["drop", "database" | "schema", ..] if has(&database) => Meaning::Change,
        _ => Meaning::Nothing,
    }
}

fn without_leading_comments(mut statement: &str) -> &str {
    loop {
        statement = statement.trim_start();
        // `/*!` and `/*M!` are executed.
        let comment = statement.strip_prefix("/*").filter(|it| !it.starts_with(['!', 'M']));
        match comment.and_then(|comment| comment.split_once("*/")) {
            Some((_, rest)) => statement = rest,
            None => return statement,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_statements_that_name_the_table_concern_it() {
        for (statement, current, expected) in [
            ("TRUNCATE TABLE `orders`", "shop", Meaning::Truncate),
            ("/* by a tool */ truncate shop.orders", "", Meaning::Truncate),
            ("TRUNCATE orders", "other", Meaning::Nothing),
            ("TRUNCATE Orders", "shop", Meaning::Change),
            ("TRUNCATE other.orders", "shop", Meaning::Change),
            ("ALTER TABLE orders DROP PARTITION p0", "shop", Meaning::Change),
            ("ALTER TABLE orders_old ADD x INT", "shop", Meaning::Nothing),
            ("RENAME TABLE new TO `shop`.`orders`", "", Meaning::Change),
            ("UPDATE orders SET n = 1", "shop", Meaning::Change),
            ("DROP DATABASE shop", "", Meaning::Change),
            ("CREATE INDEX i ON orders (n)", "shop", Meaning::Nothing),
            ("ROLLBACK TO `a`", "shop", Meaning::Unclear),
        ] {
            assert_eq!(meaning(statement, current, ("shop", "orders")), expected, "{statement}");
        }
        assert_eq!(meaning("TRUNCATE orders", "shop", ("shop", "Orders")), Meaning::Change);
    }
}
