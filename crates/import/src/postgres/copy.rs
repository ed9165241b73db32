//! The rows of a query, read with `COPY` in text format.

use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;

use super::connection::Connection;
use crate::Error;
use crate::layout::RowBuilder;
use crate::source::{Pending, RowReader, Sink, send};

pub(super) struct CopyReader {
    pub(super) connection: Connection,
    pub(super) query: String,
}

impl RowReader for CopyReader {
    fn read<'a>(&'a mut self, builder: &'a mut RowBuilder, sink: &'a Sink) -> Pending<'a, ()> {
        Box::pin(async move {
            let copy = format!("COPY ({}) TO STDOUT", self.query);
            self.connection.send(|out| frontend::query(&copy, out)).await?;
            let mut unescaped = String::new();
            loop {
                let message = self.connection.receive().await?;
                if let Message::ReadyForQuery(_) = message {
                    return Ok(());
                }
                // The server sends one message for each row.
                if let Message::CopyData(row) = message {
                    push_row(row.data(), builder, &mut unescaped)?;
                }
                if builder.is_full() && !send(builder, sink).await? {
                    return Ok(());
                }
            }
        })
    }
}

fn push_row(row: &[u8], builder: &mut RowBuilder, unescaped: &mut String) -> Result<(), Error> {
    let malformed = || Error::connection("the server sent a malformed row");
    let mut rest = std::str::from_utf8(row).ok().ok_or_else(malformed)?;
    for column in 0..builder.width() {
        let mut has_escapes = false;
        let end = rest.bytes().position(|byte| {
            has_escapes |= byte == b'\\';
            matches!(byte, b'\t' | b'\n')
        });
        let (field, after) = rest.split_at(end.ok_or_else(malformed)?);
        rest = after.get(1..).unwrap_or_default();
        let text = match field {
            _ if !has_escapes => Some(field),
            "\\N" => None,
            _ => Some(unescape(field, unescaped)),
        };
        builder.push(column, text)?;
    }
    builder.end_row();
    rest.is_empty().then_some(()).ok_or_else(malformed)
}

fn unescape<'a>(field: &str, out: &'a mut String) -> &'a str {
    out.clear();
    let mut characters = field.chars();
    while let Some(character) = characters.next() {
        out.push(match (character == '\\').then(|| characters.next()).flatten() {
            Some('b') => '\u{8}',
            Some('f') => '\u{c}',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('t') => '\t',
            Some('v') => '\u{b}',
            escaped => escaped.unwrap_or(character),
        });
    }
    out
}
