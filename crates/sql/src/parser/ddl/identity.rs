//! Serial and identity columns. sqlparser's tree has no place for their clauses, so each is a
//! default that calls a [marker](crate::parser::markers).

use sqlparser::ast::Expr;
use sqlparser::tokenizer::Token;

use alluvium_types::{Generated, SequenceOptions};

use super::sequence::SequenceClauses;
use crate::parser::cursor::Cursor;
use crate::parser::error::Error;
use crate::parser::markers::{IDENTITY, clause_of, marked};
use crate::parser::tokens;

/// What a statement does to the identity of a column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IdentityChange {
    /// Gives the column a sequence. A serial column has no kind.
    Add(Option<Generated>, SequenceClauses),
    /// Changes the kind, the sequence, or both.
    Alter(Option<Generated>, SequenceClauses),
    Drop {
        if_exists: bool,
    },
}

impl IdentityChange {
    /// Reads the default that stands for one.
    ///
    /// # Errors
    /// If its clause is invalid, or it is an ordinary default.
    pub fn of(default: &Expr) -> Result<Self, Error> {
        let tokens = tokens::words(&clause_of(IDENTITY, default).unwrap_or_default())?;
        let (words, mut clauses) = (&mut Cursor::new(&tokens), SequenceClauses::default());
        let change = if words.take("SERIAL") || words.take("ADD") {
            let kind = generated(words);
            if words.take_all(&["AS", "IDENTITY"]) && words.sign(&Token::LParen) {
                clauses = SequenceClauses::read(words)?;
                words.expect_sign(&Token::RParen, ")")?;
            }
            Self::Add(kind, clauses)
        } else if words.take_all(&["DROP", "IDENTITY"]) {
            Self::Drop { if_exists: words.take_all(&["IF", "EXISTS"]) }
        } else {
            let mut kind = None;
            while words.next().is_some() {
                words.take("SET");
                match generated(words) {
                    Some(new) => kind = Some(new),
                    None if clauses.take(words)? => {}
                    None => words.end()?,
                }
            }
            Self::Alter(kind, clauses)
        };
        words.end().map(|()| change)
    }
}

/// Returns whether a default stands for an [`IdentityChange`].
#[must_use]
pub fn is_change(default: &Expr) -> bool {
    clause_of(IDENTITY, default).is_some()
}

/// Returns the default that makes a serial column.
#[must_use]
pub fn serial() -> Expr {
    marked(IDENTITY, "SERIAL")
}

/// Returns the default that makes an identity column.
#[must_use]
pub fn with_options(kind: Generated, options: SequenceOptions) -> Expr {
    let SequenceOptions { increment, min, max, start, cache, cycles, .. } = options;
    let (kind, no) = (
        if kind == Generated::Always { "ALWAYS" } else { "BY DEFAULT" },
        if cycles { "" } else { "NO" },
    );
    let cache = match cache {
        1 => String::new(),
        values => format!("CACHE {}", values.max(1)),
    };
    let clause = format!(
        "ADD GENERATED {kind} AS IDENTITY (INCREMENT {increment} MINVALUE {min} MAXVALUE {max} \
         START {start} {cache} {no} CYCLE)"
    );
    marked(IDENTITY, &clause)
}

fn generated(words: &mut Cursor<'_>) -> Option<Generated> {
    match words.take_all(&["GENERATED", "ALWAYS"]) {
        true => Some(Generated::Always),
        false => words.take_all(&["GENERATED", "BY", "DEFAULT"]).then_some(Generated::ByDefault),
    }
}
