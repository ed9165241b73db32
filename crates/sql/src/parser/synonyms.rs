//! PostgreSQL syntax that the parser lacks, replaced by a synonym that it knows.
//!
//! Each rule sees only a few tokens. If the result does not parse, the text is parsed as written,
//! so that such a word can still be a name.

#![expect(clippy::wildcard_enum_match_arm, reason = "each rule concerns a few tokens")]

mod clauses;

use crate::markers;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

/// The keywords that a name or an operand follows.
const BEFORE_OPERAND: &str = "add all alter and as between by case column distinct drop else exists \
    from having ilike into join like not on or rename returning select set table then to update \
    using view when where with";

/// The keywords that can follow the name of a table.
const AFTER_TABLE: &str = "as cross except full group inner intersect join left limit natural on order \
    returning right set union using where";

/// Returns whether a token is one of some keywords.
pub(super) fn is(token: &Token, keywords: &str) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none()
        && keywords.split(' ').any(|it| it.eq_ignore_ascii_case(&word.value)))
}

fn ends_operand(token: &Token) -> bool {
    match token {
        Token::Word(_) => !is(token, BEFORE_OPERAND),
        Token::RParen | Token::RBracket | Token::Number(..) | Token::Placeholder(_) => true,
        Token::SingleQuotedString(_)
        | Token::EscapedStringLiteral(_)
        | Token::DollarQuotedString(_) => true,
        _ => false,
    }
}

/// Parses tokens with their synonyms replaced, or else as they are.
pub(crate) fn parse<T, E>(
    tokens: Vec<TokenWithSpan>,
    parse: impl Fn(Vec<TokenWithSpan>) -> Result<T, E>,
) -> Result<T, E> {
    let moved = clauses::moved(&tokens);
    match replaced(moved.as_ref().unwrap_or(&tokens)).or(moved) {
        Some(replaced) => parse(replaced).or_else(|error| parse(tokens).or(Err(error))),
        None => parse(tokens),
    }
}

fn replaced(tokens: &[TokenWithSpan]) -> Option<Vec<TokenWithSpan>> {
    let solid = tokens
        .iter()
        .map(|it| &it.token)
        .enumerate()
        .filter(|it| !matches!(it.1, Token::Whitespace(_)));
    let (positions, solid): (Vec<_>, Vec<_>) = solid.unzip();
    let (mut out, mut copied) = (Vec::new(), 0);
    for (nth, at) in positions.iter().copied().enumerate() {
        if let Some((count, new)) = synonym(&solid[..nth], &solid[nth..]).filter(|_| copied <= at) {
            out.extend_from_slice(&tokens[copied..at]);
            out.extend(new.into_iter().map(|token| TokenWithSpan::new(token, tokens[at].span)));
            copied = positions[nth + count - 1] + 1;
        }
    }
    (0 < copied).then(|| [&out, &tokens[copied..]].concat())
}

/// Returns how many tokens of `rest` are replaced, and by what.
fn synonym(before: &[&Token], rest: &[&Token]) -> Option<(usize, Vec<Token>)> {
    let word = Token::make_keyword;
    Some(match (before, rest) {
        ([first], [Token::LParen, options @ ..]) if is(first, "explain") => {
            explain_options(options)?
        }
        ([.., Token::SingleQuotedString(_)], [Token::DoubleColon, to, side, ..])
            if is(to, "interval") && is(side, "preceding following") =>
        {
            (2, Vec::new())
        }
        ([.., Token::LParen | Token::Comma, Token::Word(_)], [Token::Assignment, ..]) => {
            (1, vec![Token::RArrow])
        }
        ([.., Token::RParen, Token::Period], [Token::Mul, ..]) => {
            (1, vec![Token::make_word(markers::ALL_FIELDS, Some('"'))])
        }
        (_, [first, ..]) if !matches!(first, Token::Word(_)) => return None,
        _ if let Some(found) = modifier(before, rest) => found,
        ([.., Token::LParen, side], [from, ..])
            if is(from, "from") && is(side, "both leading trailing") =>
        {
            (1, Vec::new())
        }
        ([.., trim, Token::LParen], [from, ..]) if is(from, "from") && is(trim, "trim") => {
            (1, Vec::new())
        }
        // Other databases reserve these names.
        (_, [name @ Token::Word(own), next @ ..])
            if is(name, "sample top") && !next.first().is_some_and(|it| begins_amount(it)) =>
        {
            (1, vec![Token::Word(Word { keyword: Keyword::NoKeyword, ..own.clone() })])
        }
        (_, [operator, Token::LParen, schema, Token::Period, name, Token::RParen, any, ..])
            if is(operator, "operator") && is(schema, "pg_catalog") && is(any, "all any some") =>
        {
            (6, vec![(*name).clone()])
        }
        (_, [_, Token::LParen | Token::LBracket | Token::Lt | Token::Period, ..]) => return None,
        ([.., last], [test, ..]) if is(test, "isnull") && ends_operand(last) => {
            (1, vec![word("IS"), word("NULL")])
        }
        ([.., last], [array, ..]) if is(array, "array") && ends_operand(last) => {
            (1, vec![Token::LBracket, Token::RBracket])
        }
        (_, [exclude, no, others, ..])
            if is(exclude, "exclude") && is(no, "no") && is(others, "others") =>
        {
            (3, Vec::new())
        }
        (_, [table, Token::Word(_), ..])
            if is(table, "table") && before.last().is_none_or(|it| precedes_query(it)) =>
        {
            (1, vec![word("SELECT"), Token::Mul, word("FROM")])
        }
        _ => return None,
    })
}

/// As [`synonym`], for the words that modify a literal, an argument, a table or a key.
fn modifier(before: &[&Token], rest: &[&Token]) -> Option<(usize, Vec<Token>)> {
    use Token::{Comma, LParen, Number, Placeholder, RParen, SingleQuotedString, Word};
    let word = Token::make_keyword;
    Some(match (before, rest) {
        (_, [name, LParen, digits @ Number(..), RParen, text @ SingleQuotedString(_), ..])
            if is(name, "interval") =>
        {
            (
                5,
                vec![
                    word("INTERVAL"),
                    (*text).clone(),
                    word("SECOND"),
                    LParen,
                    (*digits).clone(),
                    RParen,
                ],
            )
        }
        (
            [.., LParen | Comma],
            [name, Word(_) | SingleQuotedString(_) | Placeholder(_) | LParen, ..],
        ) if is(name, markers::VARIADIC) => {
            (1, vec![Token::make_word(markers::VARIADIC, Some('"')), Token::RArrow])
        }
        // No table inherits from another.
        ([.., before], [only, name @ Word(_), ..])
            if is(only, "only")
                && is(before, "from join update using")
                && !is(name, AFTER_TABLE) =>
        {
            (1, Vec::new())
        }
        // Every table is logged, which is more than `UNLOGGED` promises.
        ([first], [unlogged, table, ..])
            if is(first, "create") && is(unlogged, "unlogged") && is(table, "table") =>
        {
            (1, Vec::new())
        }
        (_, [using, Token::Lt, ..]) if is(using, "using") => (2, vec![word("ASC")]),
        (_, [using, Token::Gt, ..]) if is(using, "using") => (2, vec![word("DESC")]),
        ([.., group, by], [all, sets, ..])
            if is(group, "group")
                && is(by, "by")
                && is(all, "all")
                && is(sets, "cube grouping rollup") =>
        {
            (1, Vec::new())
        }
        ([.., group, by], [distinct, ..])
            if is(group, "group") && is(by, "by") && is(distinct, "distinct") =>
        {
            (1, vec![word(markers::DISTINCT_SETS), LParen, RParen, Comma])
        }
        _ => return None,
    })
}

/// Returns whether a token could follow `TOP` or `SAMPLE` in another database.
fn begins_amount(token: &Token) -> bool {
    matches!(token, Token::Number(..) | Token::LParen) || is(token, "bernoulli block row system")
}

fn precedes_query(token: &Token) -> bool {
    matches!(token, Token::LParen | Token::RParen)
        || is(token, "all as except explain intersect union")
}

/// Reads the options in parentheses. Those for details that a plan here lacks have no effect.
fn explain_options(rest: &[&Token]) -> Option<(usize, Vec<Token>)> {
    const SWITCHES: &str = "analyze buffers costs memory settings summary timing verbose wal";
    let (end, mut enabled) = (rest.iter().position(|it| **it == Token::RParen)?, Vec::new());
    for option in rest[..end].split(|it| **it == Token::Comma) {
        match option {
            [name] if is(name, SWITCHES) => enabled.push(name),
            [name, value] if is(name, SWITCHES) && is(value, "true on") => enabled.push(name),
            [name, value] if is(name, SWITCHES) && is(value, "false off") => {}
            [name, value] if is(name, "format") && is(value, "text") => {}
            _ => return None,
        }
    }
    let kept =
        ["ANALYZE", "VERBOSE"].into_iter().filter(|name| enabled.iter().any(|it| is(it, name)));
    Some((end + 2, kept.map(Token::make_keyword).collect()))
}
