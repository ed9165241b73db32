//! Clauses of DDL that the parser lacks, replaced by a default that calls a marker function.

use sqlparser::ast::{Expr, Value};
use sqlparser::tokenizer::Token;

use super::cursor::Cursor;
use super::writes::Edit;
use crate::syntax::calls::{arguments, call, text};

/// A clause of a serial or identity column: `SERIAL`, or its SQL from `GENERATED`, `SET`, `RESTART`
/// or `DROP` on. `ADD` comes before one that makes an identity column.
pub(crate) const IDENTITY: &str = "_alluvium_identity";
/// The SQL after the `LIKE` among the columns of a new table.
pub(crate) const LIKE: &str = "_alluvium_like";
/// As the condition of a `CHECK`, it has a generated column and the expression of that.
pub const GENERATED: &str = "_alluvium_generated";

/// Returns the call of a marker.
pub(crate) fn marked(marker: &str, clause: &str) -> Expr {
    call(marker, vec![text(clause)])
}

/// Returns the clause of a value that is the call of a marker.
pub(crate) fn clause_of(marker: &str, value: &Expr) -> Option<String> {
    let Expr::Function(function) = value else { return None };
    let arguments =
        arguments(function).filter(|_| function.name.to_string().trim_matches('"') == marker)?;
    let [Expr::Value(literal)] = &arguments[..] else { return None };
    if let Value::SingleQuotedString(text) = &literal.value { Some(text.clone()) } else { None }
}

/// Returns the position of the next comma or unmatched parenthesis, or else of the end.
fn item_end(words: &Cursor<'_>, start: usize) -> usize {
    let mut depth = 0;
    let ends = |at: &usize| {
        let token = &words.tokens[*at].token;
        depth += i32::from(*token == Token::LParen) - i32::from(*token == Token::RParen);
        depth < 0 || (depth == 0 && matches!(token, Token::Comma | Token::SemiColon))
    };
    (start..words.tokens.len()).find(ends).unwrap_or(words.tokens.len())
}

/// Returns the end of `GENERATED .. AS IDENTITY` and its options, if that begins at a position.
fn identity_end(words: &Cursor<'_>, at: usize) -> Option<usize> {
    let mut rest = Cursor { tokens: words.tokens, at };
    let is_identity = rest.take("GENERATED")
        && (rest.take("ALWAYS") || rest.take_all(&["BY", "DEFAULT"]))
        && rest.take_all(&["AS", "IDENTITY"]);
    let end = if rest.sign(&Token::LParen) { item_end(words, rest.at) + 1 } else { rest.at };
    is_identity.then_some(end.min(words.tokens.len()))
}

/// Returns the edits for a `CREATE TABLE` or an `ALTER TABLE`.
pub(super) fn edits(words: &Cursor<'_>) -> Vec<Edit> {
    let (mut edits, mut at, mut depth) = (Vec::new(), 1, 0);
    let is_table = (1..4).any(|at| words.is(at, "TABLE"));
    let (creates, alters) = (is_table && words.is(0, "CREATE"), is_table && words.is(0, "ALTER"));
    while (creates || alters) && at < words.tokens.len() {
        let (token, before) = (&words.tokens[at].token, &words.tokens[at - 1].token);
        depth += i32::from(*token == Token::LParen) - i32::from(*token == Token::RParen);
        let follows_column = alters
            && 4 < at
            && (words.is(at - 2, "ALTER")
                || (words.is(at - 2, "COLUMN") && words.is(at - 3, "ALTER")));
        let has = |first: &str, seconds: &[&str]| {
            words.is(at, first) && seconds.iter().any(|second| words.is(at + 1, second))
        };
        let options =
            ["GENERATED", "INCREMENT", "START", "MINVALUE", "MAXVALUE", "NO", "CACHE", "CYCLE"];
        let (end, head, marker, prefix) = if let Some(end) = identity_end(words, at) {
            (end, "DEFAULT", IDENTITY, "ADD ")
        } else if follows_column
            && (has("ADD", &["GENERATED"])
                || has("DROP", &["IDENTITY"])
                || has("SET", &options)
                || words.is(at, "RESTART"))
        {
            (item_end(words, at), "SET DEFAULT", IDENTITY, "")
        } else if creates
            && depth == 1
            && words.is(at, "LIKE")
            && matches!(before, Token::LParen | Token::Comma)
        {
            (item_end(words, at), "_alluvium_like INT DEFAULT", LIKE, "")
        } else {
            at += 1;
            continue;
        };
        let clause = Vec::from_iter(words.tokens[at..end].iter().map(|it| it.token.to_string()));
        let clause = Token::SingleQuotedString(format!("{prefix}{}", clause.join(" ")));
        let mut new = Vec::from_iter(head.split(' ').chain([marker]).map(Token::make_keyword));
        new.extend([Token::LParen, clause, Token::RParen]);
        edits.push((at, end - at, new));
        at = end;
    }
    edits
}
