//! Splits a text into its statements.

use sqlparser::tokenizer::Token;

use super::error::Error;
use super::limits;
use super::session::Control;
use super::sql::{Class, Sql};
use super::tokens::{offsets, tokens_of, without_whitespace};

/// The query for `SHOW ALL`.
const ALL_SETTINGS: &str = "SELECT name, setting, short_desc AS description \
                            FROM pg_catalog.pg_settings ORDER BY name";

/// Returns the statements of a text, without their semicolons.
///
/// # Errors
/// If the text has no valid tokens, or an invalid statement of a session.
pub fn split(text: &str) -> Result<Vec<(Sql, Class)>, Error> {
    let tokens = without_whitespace(tokens_of(text)?);
    let ends = tokens.iter().filter(|token| token.token == Token::SemiColon);
    let mut cuts = offsets(text, ends.map(|token| token.span.start));
    cuts.push(text.len());
    let (mut tokens, mut found, mut next) = (tokens.into_iter(), Vec::new(), 0);
    for cut in cuts {
        let own = Vec::from_iter(tokens.by_ref().take_while(|it| it.token != Token::SemiColon));
        let part = text.get(next..cut).expect("a semicolon is a character").trim_start();
        let (start, part) = (cut - part.len(), part.trim_end());
        next = cut + 1;
        if own.is_empty() {
            continue;
        }
        // The locations in a statement count from its own start.
        let is_usable =
            start == 0 && limits::check_bytes(part).and(limits::check_tokens(&own)).is_ok();
        let sql = if is_usable { Sql::of_tokens(part.into(), own) } else { Sql::from(part) };
        let before = text.get(..start).expect("a statement begins with a character");
        found.push(match sql.class().map_err(|error| after(before, error))? {
            Class::Session(Control::Show { name }) if name == "all" => {
                (ALL_SETTINGS.into(), Class::Query)
            }
            class => (sql, class),
        });
    }
    Ok(found)
}

/// Moves the location of an error behind a text.
fn after(text: &str, mut error: Error) -> Error {
    if let Error::Syntax { line, column, .. } = &mut error {
        if *line == 1 {
            *column += text.chars().rev().take_while(|it| *it != '\n').count() as u64;
        }
        *line += text.matches('\n').count() as u64;
    }
    error
}
