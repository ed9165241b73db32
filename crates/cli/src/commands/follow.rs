//! `alluvium log follow`: prints the change feed, and resumes it when the connection is lost.

use alluvium_client::Connection;
use alluvium_engine::{ChangeFeed, FeedCursor, Node};
use alluvium_proto::v1;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_rows::{StreamLimits, decode_stream};
use alluvium_types::ErrorKind;
use arrow::array::RecordBatch;
use futures::{StreamExt as _, stream};

use crate::backend::{Backend, ReadPoint};
use crate::failure::Failure;
use crate::output::{Format, QueryResult, print_result};
use crate::retry::{Backoff, with_retries};

/// A table, the cursor to continue after, and a filter.
type Start<'a> = (&'a str, Option<FeedCursor>, Option<&'a str>);

pub(super) async fn run(
    start: Start<'_>,
    no_wait: bool,
    backend: &Backend,
    format: Format,
) -> Result<(), Failure> {
    if matches!(format, Format::Csv | Format::SpreadsheetCsv | Format::Arrow) {
        return Err(Failure::usage(
            "changes are printed as JSON lines, because their columns can change",
        )
        .with_hint(
            "for CSV or Arrow, use `alluvium sql` with SELECT * FROM changes('table', INDEX)",
        ));
    }
    let newest = backend.sql("SELECT 1", ReadPoint::default()).await?.index;
    let followed = match backend {
        Backend::Embedded(node) => embedded(node, start, newest).await,
        Backend::Remote(connection) => {
            remote(connection, start, if no_wait { newest } else { u64::MAX }).await
        }
    };
    followed.map_err(Failure::of_read)
}

async fn embedded(node: &Node, (table, from, filter): Start<'_>, end: u64) -> Result<(), Failure> {
    let mut feed = filter.into_iter().fold(ChangeFeed::new(table, from), ChangeFeed::with_filter);
    loop {
        let changes = node.next_changes(&mut feed).await?;
        print(changes.rows.into_iter().collect()).await?;
        if end <= changes.cursor.index.0 {
            return Ok(());
        }
    }
}

async fn remote(
    connection: &Connection,
    (table, mut from, filter): Start<'_>,
    end: u64,
) -> Result<(), Failure> {
    loop {
        let request = v1::FollowChangesRequest {
            name: table.to_owned(),
            cursor: from.map(|it| it.to_string()),
            filter: filter.map(str::to_owned),
            consumer: None,
        };
        let open = || async {
            let opened = connection.call(request.clone(), LakeClient::follow_changes).await;
            opened.map_err(Failure::of_call(connection))
        };
        let mut messages = with_retries(Backoff::STANDARD, true, open).await?;
        // An error that lasts is that of the next request, too.
        while let Ok(Some(message)) = messages.message().await {
            let v1::ChangeBatch { cursor, arrow_stream, is_filtered } = message;
            if filter.is_some() && !is_filtered {
                let message = "the server does not support --where; upgrade it".to_owned();
                return Err(Failure::of_kind(ErrorKind::Precondition, message, None));
            }
            if !arrow_stream.is_empty() {
                print(decode_stream(&arrow_stream, StreamLimits::standard())?.1).await?;
            }
            let malformed = |_| {
                Failure::of_kind(
                    ErrorKind::Internal,
                    format!("the server sent the invalid cursor {cursor:?}"),
                    None,
                )
            };
            if end <= from.insert(cursor.parse().map_err(malformed)?).index.0 {
                return Ok(());
            }
        }
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    }
}

async fn print(batches: Vec<RecordBatch>) -> Result<(), Failure> {
    let Some(schema) = batches.first().map(RecordBatch::schema) else { return Ok(()) };
    let batches = stream::iter(batches.into_iter().map(Ok)).boxed();
    print_result(Format::Jsonl, QueryResult { index: 0, schema, batches }).await.map(drop)
}
