//! The options of `COPY`: the list in parentheses, and the older syntax that psql's users write.

use sqlparser::tokenizer::Token;

use super::{CopyColumns, CopyFormat};
use crate::parser::cursor::Cursor;
use crate::parser::error::Error;
use crate::parser::session::unsupported;
use crate::syntax::normalized;

/// The value of an option.
enum Value {
    Absent,
    Text(String),
    Columns(CopyColumns),
}

/// The name of an option in uppercase, and its value.
type Named = (String, Value);

/// Reads the options to the end of the statement. The binary format is `None`.
pub(super) fn parse(words: &mut Cursor<'_>, is_out: bool) -> Result<Option<CopyFormat>, Error> {
    words.take("WITH");
    let mut options = if words.sign(&Token::LParen) { words.list(option)? } else { Vec::new() };
    while words.next().is_some() {
        options.push(legacy_option(words)?);
    }
    let mut kind = "text".to_owned();
    for (nth, (name, value)) in options.iter().enumerate() {
        if options[..nth].iter().any(|(earlier, _)| earlier == name) {
            return unsupported(format!("COPY with more than one {name}"));
        }
        if name == "FORMAT" {
            kind = text(name, value)?.to_lowercase();
        }
    }
    if !["text", "csv", "binary"].contains(&kind.as_str()) {
        return unsupported(format!("COPY format {kind:?}"));
    }
    let mut format = CopyFormat::new(kind == "csv");
    for (name, value) in &options {
        set(&mut format, name, value)?;
        let (needs_csv, needs_out) = match name.as_str() {
            "FORCE_QUOTE" => (true, Some(true)),
            "FORCE_NULL" | "FORCE_NOT_NULL" => (true, Some(false)),
            "HEADER" if format.matches_header => (false, Some(false)),
            _ => (false, None),
        };
        let fits_binary = ["FORMAT", "ENCODING", "FREEZE"].contains(&name.as_str())
            || (name == "HEADER" && !format.has_header);
        if (needs_csv && !format.is_csv) || (kind == "binary" && !fits_binary) {
            return unsupported(format!("{kind} COPY with {name}"));
        }
        if needs_out == Some(!is_out) {
            let direction = if is_out { "TO" } else { "FROM" };
            let value = if name == "HEADER" { " match" } else { "" };
            return unsupported(format!("COPY {direction} with {name}{value}"));
        }
    }
    if !options.iter().any(|(name, _)| name == "ESCAPE") {
        format.escape = format.quote;
    }
    Ok((kind != "binary").then_some(format))
}

fn option(words: &mut Cursor<'_>) -> Result<Named, Error> {
    let name = words.ident()?.value.to_uppercase();
    let value = if matches!(words.next(), Some(Token::Comma | Token::RParen)) {
        Value::Absent
    } else if words.sign(&Token::Mul) {
        Value::Columns(CopyColumns::All)
    } else if words.sign(&Token::LParen) {
        Value::Columns(CopyColumns::Named(words.list(column)?))
    } else {
        literal(words)?
    };
    Ok((name, value))
}

fn legacy_option(words: &mut Cursor<'_>) -> Result<Named, Error> {
    for forced in [&["FORCE", "QUOTE"][..], &["FORCE", "NULL"], &["FORCE", "NOT", "NULL"]] {
        if !words.take_all(forced) {
            continue;
        }
        if words.sign(&Token::Mul) {
            return Ok((forced.join("_"), Value::Columns(CopyColumns::All)));
        }
        let mut names = vec![column(words)?];
        while words.sign(&Token::Comma) {
            names.push(column(words)?);
        }
        return Ok((forced.join("_"), Value::Columns(CopyColumns::Named(names))));
    }
    let name = words.ident()?.value.to_uppercase();
    match name.as_str() {
        "BINARY" | "CSV" => Ok(("FORMAT".to_owned(), Value::Text(name))),
        "HEADER" | "FREEZE" => Ok((name, Value::Absent)),
        "DELIMITER" | "NULL" | "QUOTE" | "ESCAPE" | "ENCODING" => {
            words.take("AS");
            Ok((name, literal(words)?))
        }
        _ => unsupported(format!("COPY with {name}")),
    }
}

fn column(words: &mut Cursor<'_>) -> Result<String, Error> {
    if let Some(Token::SingleQuotedString(name)) = words.next().cloned() {
        words.at += 1;
        return Ok(name);
    }
    Ok(normalized(&words.ident()?))
}

fn literal(words: &mut Cursor<'_>) -> Result<Value, Error> {
    let text = match words.next() {
        Some(Token::Word(word)) => word.value.clone(),
        Some(Token::DollarQuotedString(text)) => text.value.clone(),
        Some(
            Token::SingleQuotedString(text)
            | Token::EscapedStringLiteral(text)
            | Token::UnicodeStringLiteral(text)
            | Token::Number(text, _),
        ) => text.clone(),
        _ => return Err(words.expected("the value of a COPY option")),
    };
    words.at += 1;
    Ok(Value::Text(text))
}

fn set(format: &mut CopyFormat, name: &str, value: &Value) -> Result<(), Error> {
    let is_any = |names: &[&str]| matches!(value, Value::Text(text) if names.iter().any(|it| it.eq_ignore_ascii_case(text)));
    let is_off = is_any(&["false", "off", "0"]);
    let is_on = matches!(value, Value::Absent) || is_any(&["true", "on", "1"]);
    let columns = || match value {
        Value::Columns(columns) => Ok(columns.clone()),
        Value::Absent | Value::Text(_) => Err(invalid(name, "needs a list of columns or *")),
    };
    match name {
        "FORMAT" => {}
        "FREEZE" if is_off => {}
        "ENCODING" if is_any(&["utf8", "utf-8"]) => {}
        "ENCODING" => return unsupported(format!("COPY with ENCODING '{}'", text(name, value)?)),
        "HEADER" if is_any(&["match"]) => (format.has_header, format.matches_header) = (true, true),
        "HEADER" if is_on || is_off => format.has_header = is_on,
        "HEADER" => return Err(invalid(name, "needs a Boolean value or match")),
        "NULL" => text(name, value)?.clone_into(&mut format.null),
        "DELIMITER" => format.delimiter = character(name, value)?,
        "QUOTE" => format.quote = character(name, value)?,
        "ESCAPE" => format.escape = character(name, value)?,
        "FORCE_QUOTE" => format.force_quote = columns()?,
        "FORCE_NULL" => format.force_null = columns()?,
        "FORCE_NOT_NULL" => format.force_not_null = columns()?,
        _ => return unsupported(format!("COPY with {name}")),
    }
    Ok(())
}

fn text<'a>(name: &str, value: &'a Value) -> Result<&'a str, Error> {
    let Value::Text(text) = value else { return Err(invalid(name, "needs a value")) };
    Ok(text)
}

fn character(name: &str, value: &Value) -> Result<char, Error> {
    match text(name, value)?.as_bytes() {
        [only] => Ok(char::from(*only)),
        _ => unsupported(format!("a COPY {name} that is not one ASCII character")),
    }
}

fn invalid(name: &str, problem: &str) -> Error {
    Error::InvalidStatement { message: format!("COPY option {name} {problem}") }
}
