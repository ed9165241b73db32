//! The syntax of writes that the parser lacks, replaced by tokens that it takes.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::markers::{ELEMENT, NOTHING, OVERRIDING};

use super::cursor::Cursor;

/// Replaces so many tokens at a position.
pub(super) type Edit = (usize, usize, Vec<Token>);

/// Takes tokens without whitespace.
pub(super) fn adapt(tokens: &mut Vec<TokenWithSpan>) {
    let words = Cursor::new(tokens);
    let mut edits = match ["MERGE", "WITH", "EXPLAIN"].iter().any(|verb| words.is(0, verb)) {
        true => merge(&words),
        false => column_names(words).unwrap_or_default(),
    };
    let words = Cursor::new(tokens);
    edits.extend(super::markers::edits(&words).into_iter().chain(weak_locks(&words)));
    edits.extend((1..tokens.len()).filter_map(|at| overriding(Cursor { tokens, at })));
    edits.extend(assigned_elements(&words));
    edits.sort_by_key(|edit| edit.0);
    for (at, count, new) in edits.into_iter().rev() {
        let span = tokens[at].span;
        tokens.splice(at..at + count, new.into_iter().map(|it| TokenWithSpan::new(it, span)));
    }
}

/// Makes `OVERRIDING SYSTEM VALUE` a last column of the list before it, if it is next.
#[expect(clippy::wildcard_enum_match_arm, reason = "only a list ends in a parenthesis")]
fn overriding(mut words: Cursor<'_>) -> Option<Edit> {
    let (at, column) = (words.at, Token::make_keyword(OVERRIDING));
    words.take_all(&["OVERRIDING", "SYSTEM", "VALUE"]).then(|| match words.tokens[at - 1].token {
        _ if words.is(words.at, "DEFAULT") => (at, 3, Vec::new()),
        Token::RParen => (at - 1, 4, vec![Token::Comma, column, Token::RParen]),
        _ => (at, 3, vec![Token::LParen, column, Token::RParen]),
    })
}

/// Moves the subscripts of each target of `SET` behind its `=`: see [`ELEMENT`].
fn assigned_elements(words: &Cursor<'_>) -> Vec<Edit> {
    let token = |at: usize| words.tokens.get(at).map(|it| &it.token);
    let (mut edits, mut depth, mut list_depth, mut pending) = (Vec::new(), 0, None, Vec::new());
    let mut is_update = words.is(0, "UPDATE");
    for at in 2..words.tokens.len() {
        let own = &words.tokens[at].token;
        if *own == Token::LBracket
            && list_depth == Some(depth)
            && (words.is(at - 2, "SET") || token(at - 2) == Some(&Token::Comma))
        {
            pending = vec![(at, 1, vec![Token::Eq, Token::make_keyword(ELEMENT), Token::LParen])];
        }
        depth += i32::from(matches!(own, Token::LParen | Token::LBracket));
        depth -= i32::from(matches!(own, Token::RParen | Token::RBracket));
        if list_depth == Some(depth) && !pending.is_empty() {
            match token(at + 1) {
                Some(Token::LBracket) => pending.push((at, 2, vec![Token::Comma])),
                Some(Token::Eq) => {
                    edits.append(&mut pending);
                    edits.push((at, 2, vec![Token::RParen, Token::make_keyword("OR")]));
                }
                _ => pending.clear(),
            }
        }
        let ends = words.which(at, &["FROM", "RETURNING", "WHERE"]).is_some()
            && !words.is(at - 1, "DISTINCT");
        list_depth = list_depth.filter(|it| *it < depth || (*it == depth && !ends));
        is_update |= words.is(at - 1, "UPDATE") && !words.is(at - 2, "FOR");
        if is_update && words.is(at, "SET") && token(at - 1) != Some(&Token::Period) {
            (is_update, list_depth) = (false, list_depth.or(Some(depth)));
        }
    }
    edits
}

/// Makes each weaker row lock the next stronger one.
fn weak_locks(words: &Cursor<'_>) -> Vec<Edit> {
    let clauses = [
        (&["FOR", "NO", "KEY", "UPDATE"][..], &["FOR", "UPDATE"]),
        (&["FOR", "KEY", "SHARE"], &["FOR", "SHARE"]),
    ];
    let edit = |at| {
        let (old, new) =
            clauses.iter().find(|(old, _)| Cursor { tokens: words.tokens, at }.take_all(old))?;
        Some((at, old.len(), new.iter().map(|word| Token::make_keyword(word)).collect()))
    };
    (0..words.tokens.len()).filter_map(edit).collect()
}

fn merge(words: &Cursor<'_>) -> Vec<Edit> {
    use Token::{Eq, LParen, RParen};
    let (word, mut inserts, mut edits) = (Token::make_keyword, false, Vec::new());
    for at in 1..words.tokens.len() {
        if words.is(at - 1, "MERGE") && words.is(at, "INTO") {
            edits.extend(joined_source(words, at).into_iter().flatten());
        } else if words.is(at, "MATCHED") {
            inserts = words.is(at - 1, "NOT") && !words.is(at + 2, "SOURCE");
        } else if words.is(at - 1, "THEN") && words.is(at, "DO") && words.is(at + 1, "NOTHING") {
            edits.push((
                at,
                2,
                match inserts {
                    true => vec![
                        word("INSERT"),
                        LParen,
                        word(NOTHING),
                        RParen,
                        word("VALUES"),
                        LParen,
                        word("NULL"),
                        RParen,
                    ],
                    false => vec![word("UPDATE"), word("SET"), word(NOTHING), Eq, word("NULL")],
                },
            ));
        } else if words.is(at - 1, "INSERT")
            && words.is(at, "DEFAULT")
            && words.is(at + 1, "VALUES")
        {
            edits.push((at, 2, vec![word("VALUES"), LParen, word("DEFAULT"), RParen]));
        }
    }
    edits
}

/// Puts the source of a `MERGE` in parentheses, if it is a join.
fn joined_source(words: &Cursor<'_>, start: usize) -> Option<[Edit; 2]> {
    let mut depth = 0;
    let outermost = (start..words.tokens.len()).filter(|at| {
        let token = &words.tokens[*at].token;
        depth += i32::from(*token == Token::LParen) - i32::from(*token == Token::RParen);
        depth == 0
    });
    let head = Vec::from_iter(outermost.take_while(|at| !words.is(*at, "MATCHED")));
    let find = |word| head.iter().copied().filter(move |at| words.is(*at, word));
    let (using, join, on) = (find("USING").next()?, find("JOIN").next()?, find("ON").next_back()?);
    (using < join && join < on)
        .then(|| [(using + 1, 0, vec![Token::LParen]), (on, 0, vec![Token::RParen])])
}

/// Gives the type [`NOTHING`] to each name in `CREATE TABLE t (a, b) AS`.
fn column_names(mut words: Cursor<'_>) -> Option<Vec<Edit>> {
    words.at = (1..4).find(|at| words.is(0, "CREATE") && words.is(*at, "TABLE"))? + 1;
    words.take_all(&["IF", "NOT", "EXISTS"]);
    words.name().and_then(|_| words.expect_sign(&Token::LParen, "(")).ok()?;
    let ends = words.list(|words| words.ident().map(|_| words.at)).ok()?;
    words
        .take("AS")
        .then(|| ends.into_iter().map(|at| (at, 0, vec![Token::make_keyword(NOTHING)])).collect())
}
