//! The simple query protocol: the statements of a `Query` message run in order.
//!
//! Invariant: several writes in one query string form one transaction, so the string is not applied
//! partially.

use alluvium_engine::{Class, Control, Modes, Statement, statements};
use pgwire::api::portal::Format;
use pgwire::messages::PgWireBackendMessage;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};

use crate::failure::{Failure, Stop};
use crate::session::{Block, Session};
use crate::statement::Outcome;

impl Session {
    /// Runs the query string of a `Query` message and sends the results.
    pub(crate) async fn simple(&mut self, text: &str) -> Result<(), Stop> {
        let script = statements(text).map_err(|error| Failure::of_text(&error.into(), text))?;
        if script.is_empty() {
            let empty = PgWireBackendMessage::EmptyQueryResponse(EmptyQueryResponse::new());
            return Ok(self.feed(empty).await?);
        }
        let last = script.len() - 1;
        for (place, (sql, class)) in script.iter().enumerate() {
            let is_plain = matches!(
                class,
                Class::Query | Class::Change | Class::Session(Control::Execute { .. })
            );
            if place < last && is_plain && matches!(self.block, Block::None) {
                self.begin(&Modes::default(), true).await?;
            }
            self.answer(sql, class, place == last).await?;
        }
        Ok(())
    }

    async fn answer(&mut self, sql: &Statement, class: &Class, is_last: bool) -> Result<(), Stop> {
        let tag = match Box::pin(self.run(sql, class, (None, &Format::UnifiedText))).await? {
            Outcome::Rows { mut rows, tag } => {
                self.feed(PgWireBackendMessage::RowDescription(rows.description())).await?;
                self.send(&mut rows, None).await?;
                format!("{tag} {}", rows.sent)
            }
            Outcome::Done(tag) => tag,
        };
        if is_last {
            // The implicit transaction must commit before the last `CommandComplete` is sent.
            self.commit_together().await?;
        }
        Ok(self.feed(PgWireBackendMessage::CommandComplete(CommandComplete::new(tag))).await?)
    }
}
