//! What a statement in the binlog means for a followed table.
//!
//! Only statements that are known to leave a table's rows alone are ignored. Any other can reach
//! every table through a trigger, a view or a function.

use super::tokens::{Token, after, has_phrase, tokenize};

/// The bytes of a statement that are read.
const TEXT_BYTES_MAX: usize = 256 * 1024;
/// The statements that change no row of any table.
const HARMLESS: [&str; 12] = [
    "savepoint",
    "release",
    "analyze",
    "optimize",
    "repair",
    "flush",
    "grant",
    "revoke",
    "install",
    "uninstall",
    "set password",
    "set default role",
];
/// What DDL applies to. The first of these words in a statement decides.
const OBJECTS: [&str; 18] = [
    "table",
    "tables",
    "index",
    "database",
    "schema",
    "temporary",
    "view",
    "trigger",
    "procedure",
    "function",
    "event",
    "package",
    "sequence",
    "user",
    "role",
    "server",
    "tablespace",
    "instance",
];
/// The clauses of `ALTER TABLE` that change no value. `ALTER` sets a default or a visibility.
const HARMLESS_CLAUSES: [&str; 12] = [
    "alter",
    "add index",
    "add key",
    "drop index",
    "drop key",
    "rename index",
    "comment",
    "auto_increment",
    "algorithm",
    "lock",
    "disable keys",
    "enable keys",
];

/// What a statement does to its transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Control {
    Begin,
    Commit,
    /// It may undo or defer the row events so far.
    Unclear,
}

/// What a statement does to a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Nothing,
    /// It changes the definition, and no value.
    Redefines,
    /// It changes the definition, and perhaps values.
    Alters,
    MayWrite,
    Truncates,
    /// It writes, drops or replaces the table.
    Invalidates,
}

pub(super) struct Statement<'a> {
    tokens: Vec<Token>,
    /// The database in which it ran.
    current: &'a str,
    is_cut: bool,
    /// Whether it has characters of another encoding than UTF-8.
    is_foreign: bool,
}

/// The qualified name of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TableName<'a> {
    pub(super) database: &'a str,
    pub(super) name: &'a str,
}

impl<'a> Statement<'a> {
    pub(super) fn new(text: &[u8], current: &'a str, is_utf8: bool) -> Self {
        let tokens = tokenize(&String::from_utf8_lossy(&text[..text.len().min(TEXT_BYTES_MAX)]));
        Self {
            tokens,
            current,
            is_cut: TEXT_BYTES_MAX < text.len(),
            is_foreign: !is_utf8 && !text.is_ascii(),
        }
    }

    pub(super) fn control(&self) -> Option<Control> {
        let kinds = [
            ("begin", Control::Begin),
            ("xa start", Control::Begin),
            ("commit", Control::Commit),
            ("rollback", Control::Unclear),
            ("xa", Control::Unclear),
        ];
        kinds.into_iter().find(|(phrase, _)| after(&self.tokens, phrase).is_some()).map(|it| it.1)
    }

    /// `table` is a database and a name.
    pub(super) fn effect(&self, table: TableName<'_>) -> Effect {
        let tokens = self.tokens.as_slice();
        let may_be_misread =
            self.is_foreign && !(table.database.is_ascii() && table.name.is_ascii());
        if starts_with_any(tokens, &HARMLESS) {
            Effect::Nothing
        } else if starts_with_any(tokens, &["create", "alter", "drop", "rename", "truncate"]) {
            if self.is_cut || may_be_misread { Effect::Alters } else { self.effect_of_ddl(table) }
        } else {
            let verbs = ["insert into", "replace into", "delete from", "update"];
            match verbs.iter().find_map(|verb| self.name_at(after(tokens, verb)?)) {
                Some((name, _)) if is_like(name, table) => Effect::Invalidates,
                // The heartbeat of a managed server. These tables cannot have triggers.
                Some((TableName { database: "mysql", .. }, _)) if !self.mentions(table) => {
                    Effect::Nothing
                }
                Some(_) | None => Effect::MayWrite,
            }
        }
    }

    fn effect_of_ddl(&self, table: TableName<'_>) -> Effect {
        let tokens = self.tokens.as_slice();
        let when = |condition, effect| if condition { effect } else { Effect::Nothing };
        if let Some(rest) = after(tokens, "truncate table").or(after(tokens, "truncate")) {
            return match self.name_at(rest) {
                // Exactly, because a name that differs in case may be that of another table.
                Some((name, _)) if name == table => Effect::Truncates,
                Some((name, _)) => when(is_like(name, table), Effect::Invalidates),
                None => Effect::MayWrite,
            };
        }
        let object = |(at, token): (usize, &Token)| {
            Some((*OBJECTS.iter().find(|it| token.is(it))?, &tokens[at + 1..]))
        };
        let Some((object, rest)) = tokens.iter().enumerate().find_map(object) else {
            return Effect::MayWrite;
        };
        let removes = starts_with_any(tokens, &["drop", "rename", "create or replace"]);
        let target = self.name_at(after(rest, "if exists").unwrap_or(rest));
        let own = target.filter(|(name, _)| is_like(*name, table));
        match object {
            "database" | "schema" => when(
                removes
                    && target.is_none_or(|(it, _)| {
                        is_like(TableName { database: it.name, ..table }, table)
                    }),
                Effect::Invalidates,
            ),
            "index" => when(self.mentions(table), Effect::Redefines),
            "table" if tokens[0].is("alter") => {
                self.effect_of_alter(own.map(|(_, clauses)| clauses), table)
            }
            "table" if tokens[0].is("create") && own.is_some() => Effect::Invalidates,
            "table" | "temporary" if tokens[0].is("create") => {
                when(has_phrase(rest, "select"), Effect::MayWrite)
            }
            "table" | "tables" => when(self.mentions(table), Effect::Invalidates),
            _ => Effect::Nothing,
        }
    }

    /// `clauses` is `None` if the statement is on another table.
    fn effect_of_alter(&self, clauses: Option<&[Token]>, table: TableName<'_>) -> Effect {
        let Some(clauses) = clauses else {
            let moves_rows = ["rename", "partition"].iter().any(|it| has_phrase(&self.tokens, it));
            return if moves_rows && self.mentions(table) {
                Effect::Alters
            } else {
                Effect::Nothing
            };
        };
        let mut depth = 0;
        let mut each = clauses.split(|token| {
            depth +=
                i32::from(*token == Token::Symbol('(')) - i32::from(*token == Token::Symbol(')'));
            depth == 0 && *token == Token::Symbol(',')
        });
        match each.all(|it| starts_with_any(it, &HARMLESS_CLAUSES))
            && !has_phrase(&self.tokens, "ignore")
        {
            true => Effect::Redefines,
            false => Effect::Alters,
        }
    }

    /// Returns the table whose name is at the start, and what follows it.
    fn name_at<'t>(&'t self, tokens: &'t [Token]) -> Option<(TableName<'t>, &'t [Token])> {
        match tokens {
            [database, Token::Symbol('.'), name, rest @ ..] => {
                Some((TableName { database: database.name()?, name: name.name()? }, rest))
            }
            [Token::Symbol('.'), name, rest @ ..] | [name, rest @ ..] => {
                Some((TableName { database: self.current, name: name.name()? }, rest))
            }
            [] => None,
        }
    }

    fn mentions(&self, table: TableName<'_>) -> bool {
        let mut rest = self.tokens.as_slice();
        while let Some((_, next)) = rest.split_first() {
            rest = match self.name_at(rest) {
                Some((name, _)) if is_like(name, table) => return true,
                Some((_, after)) => after,
                None => next,
            };
        }
        false
    }
}

fn starts_with_any(tokens: &[Token], phrases: &[&str]) -> bool {
    phrases.iter().any(|phrase| after(tokens, phrase).is_some())
}

/// Whether case matters depends on the server.
fn is_like(one: TableName<'_>, other: TableName<'_>) -> bool {
    one.name.to_lowercase() == other.name.to_lowercase()
        && one.database.to_lowercase() == other.database.to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_statements_that_cannot_change_a_table_are_ignored() {
        for (text, current, expected) in [
            ("TRUNCATE TABLE `orders`", "shop", Effect::Truncates),
            ("/* by a tool */ truncate shop . orders -- now", "", Effect::Truncates),
            ("TRUNCATE orders", "other", Effect::Nothing),
            ("TRUNCATE Orders", "shop", Effect::Invalidates),
            ("TRUNCATE other.orders", "shop", Effect::Nothing),
            ("ALTER TABLE orders DROP PARTITION p0", "shop", Effect::Alters),
            (
                "ALTER TABLE orders ALTER n SET DEFAULT ',', ADD KEY (a, b)",
                "shop",
                Effect::Redefines,
            ),
            ("ALTER TABLE orders ALTER n DROP DEFAULT, DROP a, ADD a INT", "shop", Effect::Alters),
            ("/*!40000 ALTER TABLE `orders` DISABLE KEYS */", "shop", Effect::Redefines),
            ("ALTER TABLE old EXCHANGE PARTITION p WITH TABLE orders", "shop", Effect::Alters),
            ("ALTER TABLE orders_old ADD orders INT", "shop", Effect::Nothing),
            ("CREATE TABLE items (o INT REFERENCES orders (id))", "shop", Effect::Nothing),
            ("CREATE TABLE IF NOT EXISTS orders (id INT)", "shop", Effect::Nothing),
            ("CREATE OR REPLACE TABLE orders (id INT)", "shop", Effect::Invalidates),
            ("CREATE TABLE other AS SELECT f()", "shop", Effect::MayWrite),
            ("CREATE DEFINER=`a`@`%` VIEW v AS SELECT * FROM orders", "shop", Effect::Nothing),
            ("RENAME TABLE new TO `shop`.`orders`", "", Effect::Invalidates),
            ("DROP TABLE `a`,`orders` /* generated by server */", "shop", Effect::Invalidates),
            ("UPDATE orders SET n = 1", "shop", Effect::Invalidates),
            ("INSERT INTO with_trigger VALUES (1)", "other", Effect::MayWrite),
            ("SELECT `other`.`f`(1)", "", Effect::MayWrite),
            ("INSERT INTO mysql.heartbeat VALUES (1)", "", Effect::Nothing),
            ("DROP DATABASE IF EXISTS shop", "", Effect::Invalidates),
            ("CREATE DATABASE IF NOT EXISTS shop", "", Effect::Nothing),
            ("CREATE INDEX i ON orders (n)", "shop", Effect::Redefines),
        ] {
            let statement = Statement::new(text.as_bytes(), current, true);
            assert_eq!(
                statement.effect(TableName { database: "shop", name: "orders" }),
                expected,
                "{text}"
            );
        }
        assert_eq!(Statement::new(b"ROLLBACK TO `a`", "", true).control(), Some(Control::Unclear));
    }

    #[test]
    fn a_name_in_another_encoding_may_be_any_name_beyond_ascii() {
        let statement = Statement::new(b"TRUNCATE caf\xe9", "shop", false);
        assert_eq!(statement.effect(TableName { database: "shop", name: "café" }), Effect::Alters);
        assert_eq!(
            statement.effect(TableName { database: "shop", name: "orders" }),
            Effect::Nothing
        );
    }
}
