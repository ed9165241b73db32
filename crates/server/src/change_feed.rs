//! The change feed of a table or a consumer, for gRPC and for server-sent events.
//!
//! It reads only when the client takes the next message, so a stalled client stalls nothing else.

use alluvium_engine::{ChangeFeed, ConsumerCursor, ConsumerFeed, FeedCursor, Node};
use alluvium_proto::v1;
use alluvium_types::{ErrorKind, Role};
use arrow::array::RecordBatch;
use axum::http::HeaderMap;
use bytes::Bytes;
use futures::future::{BoxFuture, Shared};
use futures::stream::{self, BoxStream, StreamExt as _};
use tonic::Status;

use crate::access::{Gate, Needs};
use crate::failures::{engine_status, status};
use crate::formats::{Format, Writer};

/// Starts feeds.
#[derive(Debug, Clone)]
pub(crate) struct Feeds {
    pub(crate) gate: Gate,
    pub(crate) shutdown: Shared<BoxFuture<'static, ()>>,
}

/// The feed of one client.
struct Follower {
    gate: Gate,
    /// The request's headers, with its credentials.
    headers: HeaderMap,
    node: Node,
    /// With the cursor of the last message.
    request: v1::FollowChangesRequest,
    feed: Feed,
}

enum Feed {
    Table(ChangeFeed),
    Consumer(ConsumerFeed),
}

/// The next message of either kind of feed.
pub(crate) struct Changes {
    pub(crate) cursor: String,
    pub(crate) rows: Option<RecordBatch>,
}

const NEEDS: Needs = Needs::On(Role::Reader);

impl Feeds {
    /// Returns the feed once it has its first message, so that a bad request fails as a whole.
    pub(crate) async fn follow(
        &self,
        headers: HeaderMap,
        request: v1::FollowChangesRequest,
    ) -> Result<BoxStream<'static, Result<Changes, Status>>, Status> {
        let feed = open(&request)?;
        let (gate, node) = (self.gate.clone(), self.gate.admit(NEEDS, &headers).await?);
        let mut follower = Follower { gate, headers, node, request, feed };
        let first = follower.next().await?;
        let rest = stream::try_unfold(follower, async |mut follower| {
            Ok(Some((follower.next().await?, follower)))
        });
        // An open stream would hold up a graceful shutdown.
        Ok(stream::iter([Ok(first)]).chain(rest).take_until(self.shutdown.clone()).boxed())
    }
}

impl Follower {
    /// Authenticates again after each read, so that no change after a revocation is sent.
    async fn next(&mut self) -> Result<Changes, Status> {
        loop {
            let changes = match &mut self.feed {
                Feed::Table(feed) => {
                    let next = self.node.next_changes(feed).await;
                    next.map(|it| Changes { cursor: it.cursor.to_string(), rows: it.rows })
                }
                Feed::Consumer(feed) => {
                    let next = self.node.next_consumer_changes(feed).await;
                    next.map(|it| Changes { cursor: it.cursor.to_string(), rows: it.rows })
                }
            };
            let changes = changes.map_err(|error| engine_status(&self.node, &error))?;
            let node = self.gate.admit(NEEDS, &self.headers).await?;
            if node.who() == self.node.who() {
                self.request.cursor = Some(changes.cursor.clone());
                return Ok(changes);
            }
            if matches!(self.feed, Feed::Consumer(_)) {
                // Its cursor is before a write of which the client may have a part.
                let message = "the privileges of the user have changed; reconnect".to_owned();
                return Err(status(ErrorKind::Unavailable, message, None));
            }
            (self.node, self.feed) = (node, open(&self.request)?);
        }
    }
}

fn open(request: &v1::FollowChangesRequest) -> Result<Feed, Status> {
    let v1::FollowChangesRequest { name, cursor, filter, consumer } = request;
    let invalid = |message: String| status(ErrorKind::InvalidArgument, message, None);
    let Some(consumer) = consumer else {
        let feed = ChangeFeed::new(name, cursor.as_deref().map(parse_cursor).transpose()?);
        return Ok(Feed::Table(filter.iter().fold(feed, ChangeFeed::with_filter)));
    };
    if filter.is_some() || !name.is_empty() {
        return Err(invalid("the feed of a consumer takes no table and no filter".to_owned()));
    }
    let cursor = cursor.as_deref().map(str::parse::<ConsumerCursor>).transpose();
    let cursor = cursor.map_err(|error| invalid(error.to_string()))?;
    Ok(Feed::Consumer(ConsumerFeed::new(consumer, cursor)))
}

fn parse_cursor(text: &str) -> Result<FeedCursor, Status> {
    text.parse().map_err(|_not_a_number| {
        let hint = "use a log index, or the _cursor of the last change that was consumed";
        status(
            ErrorKind::InvalidArgument,
            format!("invalid cursor {text:?}"),
            Some(hint.to_owned()),
        )
    })
}

/// Returns rows as one complete document.
pub(crate) fn encode(rows: &RecordBatch, format: Format) -> Result<Bytes, Status> {
    let mut writer = Writer::begin(format, &rows.schema(), 0)?;
    writer.write(rows)?;
    writer.end()
}

/// Returns changes as a gRPC message.
pub(crate) fn message(
    changes: Result<Changes, Status>,
    is_filtered: bool,
) -> Result<v1::ChangeBatch, Status> {
    let Changes { cursor, rows } = changes?;
    let arrow_stream = rows.map(|rows| encode(&rows, Format::ArrowStream)).transpose()?;
    Ok(v1::ChangeBatch { cursor, arrow_stream: arrow_stream.unwrap_or_default(), is_filtered })
}
