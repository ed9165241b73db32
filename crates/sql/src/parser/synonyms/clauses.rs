//! Clauses that the parser lacks, and whose synonym depends on the parentheses around them.

use crate::markers;
use sqlparser::tokenizer::Token::{self, Comma, LParen, RParen};
use sqlparser::tokenizer::TokenWithSpan;

use super::is;

/// Replaces a number of tokens at a position.
type Edit = (usize, usize, Vec<Token>);

/// The positions of what is in a pair of parentheses, with both, and with those of inner pairs.
struct Group<'a> {
    tokens: &'a [&'a Token],
    own: &'a [usize],
}

/// Returns the tokens with such clauses replaced, if there are any.
pub(super) fn moved(tokens: &[TokenWithSpan]) -> Option<Vec<TokenWithSpan>> {
    tokens.iter().find(|it| is(&it.token, "all any exclude join recursive sets similar some"))?;
    let solid =
        Vec::from_iter(tokens.iter().filter(|it| !matches!(it.token, Token::Whitespace(_))));
    let tokens = &Vec::from_iter(solid.iter().map(|it| &it.token));
    let (mut open, mut edits) = (vec![Vec::new()], Vec::new());
    for (at, token) in tokens.iter().enumerate() {
        open.last_mut()?.push(at);
        if **token == LParen {
            open.push(vec![at]);
        } else if **token == RParen {
            let own = &open.pop()?;
            open.last_mut()?.push(at);
            edits.extend(Group { tokens, own }.edits().unwrap_or_default());
            edits.extend(Group { tokens, own }.nested_joins());
        }
    }
    edits.extend(Group { tokens, own: open.first()? }.nested_joins());
    edits.first()?;
    edits.sort_by_key(|(at, count, _)| (*at, *count));
    let (mut out, mut copied) = (Vec::new(), 0);
    for (at, count, new) in edits {
        out.extend(solid.get(copied..at)?.iter().copied().cloned());
        out.extend(new.into_iter().map(|it| TokenWithSpan::new(it, solid[at].span)));
        copied = at + count;
    }
    out.extend(solid[copied..].iter().copied().cloned());
    Some(out)
}

fn words(text: &str) -> Vec<Token> {
    text.split(' ').map(Token::make_keyword).collect()
}

impl Group<'_> {
    /// Returns whether some keywords are at a position, one after the other.
    fn has(&self, at: usize, phrase: &str) -> bool {
        (at..)
            .zip(phrase.split(' '))
            .all(|(at, word)| self.tokens.get(at).is_some_and(|it| is(it, word)))
    }

    fn find(&self, phrase: &str) -> Option<usize> {
        self.own.iter().copied().rfind(|at| self.has(*at, phrase))
    }

    fn edits(&self) -> Option<Vec<Edit>> {
        let (start, end) = (self.own[0], *self.own.last()?);
        match &self.tokens[..start] {
            [.., grouping, sets] if is(grouping, "grouping") && is(sets, "sets") => {
                let nested = self
                    .own
                    .windows(4)
                    .filter(|it| self.has(it[0], "grouping sets") && *self.tokens[it[2]] == LParen);
                Some(
                    nested
                        .flat_map(|it| [(it[0], 3, Vec::new()), (it[3], 1, Vec::new())])
                        .collect(),
                )
            }
            [.., name] if is(name, "substring") => Some(vec![
                (self.find("similar")?, 1, words("FROM")),
                (self.find("escape")?, 1, words("FOR")),
            ]),
            [.., op, any] if is(any, "all any some") && !matches!(op, Token::Word(_)) => {
                let select =
                    [words("SELECT"), vec![Token::Mul], words("FROM"), vec![LParen]].concat();
                (self.has(start + 1, "values") && *self.tokens[start + 2] == LParen)
                    .then(|| vec![(start + 1, 0, select), (end, 0, vec![RParen])])
            }
            [.., last] if is(last, "as materialized over") => {
                self.exclusion(end).or_else(|| self.search(end))
            }
            _ => None,
        }
    }

    /// Adds the parentheses of `a JOIN (b JOIN c ON x) ON y`.
    fn nested_joins(&self) -> Vec<Edit> {
        let (mut pending, mut latest, mut edits) = (Vec::new(), 0, Vec::new());
        for at in self.own.iter().copied() {
            let mut before = self.tokens[..at]
                .iter()
                .rev()
                .skip_while(|it| is(it, "full inner left outer right"));
            if self.has(at, "join") {
                latest = at;
                pending.extend(
                    before
                        .next()
                        .filter(|it| !is(it, "as cross natural") && ***it != Token::Period)
                        .map(|_| at),
                );
            } else if is(self.tokens[at], "on using")
                && !self.has(at + 1, "conflict")
                && (self.has(at, "on") || self.tokens.get(at + 1) == Some(&&LParen))
                && let Some(join) = pending.pop().filter(|join| *join < latest)
            {
                edits.extend([(join + 1, 0, vec![LParen]), (at, 0, vec![RParen])]);
            }
        }
        edits
    }

    fn exclusion(&self, end: usize) -> Option<Vec<Edit>> {
        let at = self.find("exclude")?;
        let rows = ["current row", "group", "ties"]
            .into_iter()
            .find(|it| self.has(at + 1, it) && at + 1 + it.split(' ').count() == end)?;
        let frame = *self.own.iter().rfind(|at| is(self.tokens[**at], "groups range rows"))?;
        let mut key = self.find("order by").map_or_else(|| words("ORDER BY"), |_| vec![Comma]);
        let rows = Token::SingleQuotedString(rows.trim_start_matches("current ").to_owned());
        key.extend([Token::make_keyword(markers::EXCLUSION), LParen, rows, RParen]);
        Some(vec![(frame, 0, key), (at, end - at, Vec::new())])
    }

    /// Moves `SEARCH` and `CYCLE` into the query that they follow.
    fn search(&self, end: usize) -> Option<Vec<Edit>> {
        let (mut at, mut keys) = (end + 1, Vec::new());
        for (phrase, function, last) in [
            ("search depth first by", markers::SEARCH_DEPTH, "set"),
            ("search breadth first by", markers::SEARCH_BREADTH, "set"),
            ("cycle", markers::CYCLE, "using"),
        ] {
            if !self.has(at, phrase) {
                continue;
            }
            at += phrase.split(' ').count();
            let rest = &self.tokens[at..];
            let length =
                rest.iter().take_while(|it| ***it != LParen).position(|it| is(it, last))? + 2;
            let clause = rest.get(..length)?;
            let has_values = clause.iter().any(|it| is(it, "default"));
            let mut key = vec![Token::make_keyword(function), LParen];
            for token in clause {
                if is(token, "using") && !has_values {
                    key.extend(words("TRUE FALSE").into_iter().flat_map(|it| [Comma, it]));
                }
                key.push(if is(token, "default set to using") { Comma } else { (*token).clone() });
            }
            key.push(RParen);
            keys.push(key);
            at += length;
        }
        keys.first()?;
        Some(vec![(end, at - end, [words("ORDER BY"), keys.join(&Comma), vec![RParen]].concat())])
    }
}
