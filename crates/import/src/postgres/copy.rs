//! The rows of a query, read with `COPY` in text format.

use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;

use super::catalog::regclass;
use super::connection::Connection;
use super::{Encoding, identifier, survey};
use crate::layout::RowBuilder;
use crate::source::{Pending, RowReader, Sink, send};
use crate::{Error, Followed};

pub(super) struct CopyReader {
    pub(super) connection: Connection,
    pub(super) query: String,
}

impl RowReader for CopyReader {
    fn select<'a>(&'a mut self, table: &'a str, owner: &'a str) -> Pending<'a, Followed> {
        Box::pin(async move {
            let connection = &mut self.connection;
            connection.query("ROLLBACK TO unlocked").await?;
            let found = survey::read(connection, &[table.to_owned()], owner).await?.pop();
            let found = found.ok_or_else(|| Error::NoTable { table: table.to_owned() })??;
            let Encoding { oid, name, partitions, .. } = &found.encoding;
            let columns = found.description.columns.iter().map(|it| identifier(&it.name));
            self.query = format!("SELECT {} FROM {name}", columns.collect::<Vec<_>>().join(", "));
            connection.query(&format!("LOCK {name} IN ACCESS SHARE MODE")).await?;
            // DDL ignores snapshots: a table that was rewritten before this lock would look empty.
            let ids =
                partitions.iter().chain([oid]).map(u32::to_string).collect::<Vec<_>>().join(", ");
            let changed = format!(
                "SELECT 1 FROM pg_class WHERE oid IN ({ids}) \
                 AND relfilenode <> coalesce(pg_relation_filenode(oid), 0) \
                 UNION SELECT 1 FROM pg_partition_tree({oid}) HAVING greatest(count(*), 1) <> {} \
                 UNION SELECT 1 WHERE {} IS DISTINCT FROM {oid}",
                partitions.len() + 1,
                regclass(name)
            );
            match connection.value(&changed).await? {
                Some(_) => Err(Error::busy(format!("table {name} was altered while it was read"))),
                None => Ok(found.into()),
            }
        })
    }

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
