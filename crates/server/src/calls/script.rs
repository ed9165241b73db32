//! `Admin.RunSql`: runs a script, and returns a bounded result for each statement as text.

use std::time::Duration;

use alluvium_engine::{Class, Control, Statement, statements};
use alluvium_proto::v1;
use alluvium_rows::text::{LargeIntegers, flatten};
use alluvium_types::ErrorKind;
use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use prost::Message as _;
use tokio::time::Instant;
use tonic::Status;

use super::{Calls, invalid};
use crate::deadline::until;
use crate::failures::status;
use crate::formats::type_name;
use crate::limits::{
    TEXT_RESULT_BYTES_MAX, TEXT_ROWS_DEFAULT, TEXT_ROWS_MAX, TEXT_VALUE_BYTES_MAX,
};
use crate::returned;

impl Calls {
    /// Checks a script as a whole, then runs each statement as the stream is read. Each statement
    /// may take `limit`.
    pub(crate) fn run_script(
        self,
        mut request: v1::RunSqlRequest,
        limit: Duration,
    ) -> Result<BoxStream<'static, Result<v1::SqlResult, Status>>, Status> {
        let script = statements(&std::mem::take(&mut request.sql));
        let script = script.map_err(|error| self.failed(&error.into()))?;
        check(&script, &request)?;
        let state = (self, request, script.into_iter());
        let results = stream::try_unfold(state, move |(calls, request, mut script)| async move {
            let Some((statement, class)) = script.next() else { return Ok(None) };
            let result =
                until(limit, calls.run_statement(statement, class, &request, limit)).await?;
            Ok(Some((result, (calls, request, script))))
        });
        Ok(results.boxed())
    }

    async fn run_statement(
        &self,
        statement: Statement,
        class: Class,
        request: &v1::RunSqlRequest,
        limit: Duration,
    ) -> Result<v1::SqlResult, Status> {
        let text = format!("{}{}", if request.explain { "EXPLAIN " } else { "" }, statement.text());
        let (started, sql) = (Instant::now(), text.clone());
        let mut result = TextResult::new(request.max_rows);
        if class == Class::Change {
            let caller = request.caller.clone();
            let done = self.execute(v1::ExecuteRequest { caller, sql }).await?;
            if !done.arrow_stream.is_empty() {
                let (schema, batches) = returned::of_stream(&done.arrow_stream)?;
                result.set_columns(&schema);
                batches.iter().try_for_each(|batch| result.push(batch))?;
            }
            let message = &mut result.message;
            (message.index, message.count) = (done.index, done.count);
            message.statement = Some(done.statement);
        } else {
            let (as_of, local) = (request.as_of, request.local);
            let query = v1::QueryRequest { sql, as_of, local, ..v1::QueryRequest::default() };
            let mut query = self.query_batches(query, limit).await?;
            result.message.index = query.index().0;
            result.set_columns(&query.schema());
            while !result.message.truncated
                && let Some(batch) = query.try_next().await.map_err(|error| self.failed(&error))?
            {
                result.push(&batch)?;
            }
        }
        let elapsed_ms = started.elapsed().as_secs_f64() * 1e3;
        Ok(v1::SqlResult { sql: text, elapsed_ms, ..result.message })
    }
}

/// Refuses a script before its first statement runs, so that `BEGIN; DELETE ..; ROLLBACK` deletes
/// nothing.
fn check(script: &[(Statement, Class)], request: &v1::RunSqlRequest) -> Result<(), Status> {
    if script.is_empty() {
        return Err(invalid("no SQL statement given"));
    }
    let writes = script.iter().filter(|it| it.1 == Class::Change).count();
    if request.as_of.is_some() && 0 < writes {
        return Err(invalid("a statement that changes data cannot run as of an earlier index"));
    }
    if request.explain && 0 < writes {
        return Err(invalid("only queries can be explained; no statement was run"));
    }
    if 1 < writes && request.caller.as_ref().is_some_and(|caller| caller.session.is_some()) {
        return Err(invalid("a sequence number identifies one write, and the script has several"));
    }
    let runs = |class: &Class| {
        matches!(class, Class::Query | Class::Change | Class::Session(Control::Show { .. }))
    };
    let Some((refused, _)) = script.iter().find(|it| !runs(&it.1)) else { return Ok(()) };
    let start: String = refused.text().chars().take(40).collect();
    let message = format!("{start:?} needs a connection with a session; no statement was run");
    let hint = "each statement commits by itself here; use the PostgreSQL protocol for \
                transactions, cursors, COPY and SET";
    Err(status(ErrorKind::InvalidArgument, message, Some(hint.to_owned())))
}

/// A result that takes rows until it reaches its limit of rows or bytes.
struct TextResult {
    message: v1::SqlResult,
    rows_max: usize,
    bytes: usize,
}

impl TextResult {
    fn new(max_rows: u32) -> Self {
        let rows_max = match usize::try_from(max_rows).unwrap_or(usize::MAX) {
            0 => TEXT_ROWS_DEFAULT,
            requested => requested.min(TEXT_ROWS_MAX),
        };
        Self { message: v1::SqlResult::default(), rows_max, bytes: 0 }
    }

    fn set_columns(&mut self, schema: &Schema) {
        let columns = schema.fields().iter().map(|field| v1::ResultColumn {
            name: field.name().clone(),
            r#type: type_name(field.data_type()),
            sql_type: alluvium_engine::sql_type_name(field),
            numeric: field.data_type().is_numeric(),
        });
        self.message.columns = columns.collect();
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<(), Status> {
        self.push_rows(batch).map_err(|error| {
            let message = format!("cannot write the result as text: {error}");
            status(ErrorKind::InvalidArgument, message, Some("cast the column".to_owned()))
        })
    }

    fn push_rows(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        if self.message.truncated {
            return Ok(());
        }
        let len = batch.num_rows().min(self.rows_max - self.message.rows.len());
        self.message.truncated = len < batch.num_rows();
        let batch = flatten(&batch.slice(0, len), LargeIntegers::Strings)?;
        let options = FormatOptions::new().with_display_error(false);
        let mut columns = Vec::new();
        for column in batch.columns() {
            columns.push((ArrayFormatter::try_new(column, &options)?, column.logical_nulls()));
        }
        for at in 0..len {
            let mut row = v1::ResultRow::default();
            for (texts, nulls) in &columns {
                row.values.push(match nulls.as_ref().is_some_and(|nulls| nulls.is_null(at)) {
                    true => v1::ResultValue::default(),
                    false => value(texts.value(at).try_to_string()?),
                });
            }
            self.bytes += row.encoded_len();
            if TEXT_RESULT_BYTES_MAX < self.bytes {
                self.message.truncated = true;
                break;
            }
            self.message.rows.push(row);
        }
        Ok(())
    }
}

fn value(mut text: String) -> v1::ResultValue {
    let truncated = TEXT_VALUE_BYTES_MAX < text.len();
    text.truncate(text.floor_char_boundary(TEXT_VALUE_BYTES_MAX));
    v1::ResultValue { text: Some(text), truncated }
}
