//! The grammar of `FETCH` and `MOVE`. Cursors only go forward.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{Control, unsupported};
use crate::parser::cursor::Cursor;
use crate::parser::error::Error;
use crate::syntax::normalized;

const SCROLLING: [&str; 6] = ["ABSOLUTE", "BACKWARD", "FIRST", "LAST", "PRIOR", "RELATIVE"];

/// Parses `{FETCH | MOVE} [direction] [FROM | IN] name`.
pub(super) fn parse(tokens: &[TokenWithSpan]) -> Result<Control, Error> {
    let mut words = Cursor { tokens, at: 1 };
    let verb = if words.is(0, "MOVE") { "MOVE" } else { "FETCH" };
    // A single word is the name, even if it is spelled like a direction.
    let count = if tokens.len() == 2 { Some(1) } else { count(&mut words, verb)? };
    words.at += usize::from(words.is(words.at, "FROM") || words.is(words.at, "IN"));
    let name = normalized(&words.ident()?);
    words.end()?;
    Ok(if verb == "MOVE" { Control::Move { name, count } } else { Control::Fetch { name, count } })
}

/// Reads a direction as a number of rows, or `None` for all of them.
fn count(words: &mut Cursor<'_>, verb: &str) -> Result<Option<u64>, Error> {
    if let Some(direction) = SCROLLING.into_iter().find(|it| words.is(words.at, it)) {
        return unsupported(format!("{verb} {direction}"));
    }
    if words.take("NEXT") {
        return Ok(Some(1));
    }
    words.take("FORWARD");
    if words.take("ALL") {
        return Ok(None);
    }
    if words.sign(&Token::Minus) {
        return unsupported(format!("{verb} with a negative count"));
    }
    let Some(Token::Number(digits, _)) = words.next() else { return Ok(Some(1)) };
    let count = digits.parse().map_err(|_invalid| words.expected("a number of rows"))?;
    words.at += 1;
    Ok(Some(count))
}
