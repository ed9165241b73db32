//! Arrow Flight SQL: queries, prepared statements, bulk ingestion and catalog metadata.
//!
//! A handle contains its whole statement, so any node accepts it and the server keeps no state
//! between calls. Incoming rows are validated as in every other protocol.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use alluvium_engine::{Described, Identity, Node};
use alluvium_stdx::boxed_impl;
use alluvium_types::ErrorKind;
use arrow::datatypes::{DataType, Field, Schema};
use arrow_flight::sql::server::{FlightSqlService, PeekableFlightDataStream};
use arrow_flight::sql::{
    ActionCancelQueryRequest, ActionCancelQueryResult, ActionClosePreparedStatementRequest,
    ActionCreatePreparedStatementRequest, ActionCreatePreparedStatementResult, CommandGetCatalogs,
    CommandGetCrossReference, CommandGetDbSchemas, CommandGetExportedKeys, CommandGetImportedKeys,
    CommandGetPrimaryKeys, CommandGetSqlInfo, CommandGetTableTypes, CommandGetTables,
    CommandGetXdbcTypeInfo, CommandPreparedStatementQuery, CommandPreparedStatementUpdate,
    CommandStatementIngest, CommandStatementQuery, CommandStatementUpdate,
    DoPutPreparedStatementResult, ProstMessageExt, SqlInfo, TicketStatementQuery,
};
use arrow_flight::{
    Action, ActionType, FlightData, FlightDescriptor, FlightInfo, HandshakeRequest,
    HandshakeResponse, Ticket,
};
use futures::StreamExt as _;
use futures::stream::{self, Stream};
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, Streaming};

use crate::failures::status;
use crate::parameters::literals;
use crate::{access, deadline};

mod cancel;
mod catalog;
mod execute;
mod ingest;
mod keys;
mod results;
mod rows;
mod service;
mod statement;
mod types;

use cancel::{ActiveQueries, CANCEL};
use execute::without_session;
use results::{as_sent, info, sent, sent_whole};
pub(crate) use service::FlightSql;
use statement::Handle;

/// Who is written into the log when nobody says who they are.
const ACTOR: &str = "flight-sql";

/// The node behind the service.
#[derive(Debug, Clone)]
pub(crate) struct Flight {
    node: Node,
    active: Arc<ActiveQueries>,
}

/// Rows of an answer, as messages.
type Rows = Pin<Box<dyn Stream<Item = Result<FlightData, Status>> + Send>>;

/// The answer to an action.
type ActionResults = Pin<Box<dyn Stream<Item = Result<arrow_flight::Result, Status>> + Send>>;

/// The answer to a handshake.
type HandshakeResponses = Pin<Box<dyn Stream<Item = Result<HandshakeResponse, Status>> + Send>>;

fn internal(error: impl std::fmt::Display) -> Status {
    status(ErrorKind::Internal, error.to_string(), None)
}

fn misuse(message: impl Into<String>) -> Status {
    status(ErrorKind::InvalidArgument, message, None)
}

impl Flight {
    /// Returns the service. Its own handle of the node does nothing: each call brings one.
    fn new(node: &Node) -> Self {
        Self { node: node.acting_for(Identity::nobody()), active: Arc::default() }
    }

    /// Returns the service as the one who calls may use it.
    fn admitted<T>(&self, request: &Request<T>) -> Result<Self, Status> {
        Ok(Self { node: access::admitted(request.extensions())?, active: Arc::clone(&self.active) })
    }
}

fn count(rows: u64) -> i64 {
    i64::try_from(rows).unwrap_or(i64::MAX)
}

fn limit(metadata: &MetadataMap) -> Duration {
    deadline::of(metadata)
}

boxed_impl!(
    /// The commands of Flight SQL.
    impl FlightSqlService for Flight {
        type FlightService = Self;

        /// Gives back what the client showed, as the one text that it sends from then on.
        async fn do_handshake(
            &self,
            request: Request<Streaming<HandshakeRequest>>,
        ) -> Result<Response<HandshakeResponses>, Status> {
            self.admitted(&request)?;
            let answer = HandshakeResponse { protocol_version: 0, payload: bytes::Bytes::new() };
            let answer: HandshakeResponses = stream::iter([Ok(answer)]).boxed();
            let mut response = Response::new(answer);
            if let Some(token) = access::token(request.metadata().as_ref())? {
                let bearer = format!("Bearer {token}").parse();
                let bearer = bearer
                    .map_err(|_unsendable| misuse("the secret is not valid in an HTTP header"))?;
                response.metadata_mut().insert("authorization", bearer);
            }
            Ok(response)
        }

        async fn get_flight_info_statement(
            &self,
            query: CommandStatementQuery,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            let flight = self.admitted(&request)?;
            refuse_transaction(query.transaction_id.as_ref())?;
            flight.ask(Handle::new(query.query), request).await
        }

        async fn do_get_statement(
            &self,
            ticket: TicketStatementQuery,
            request: Request<Ticket>,
        ) -> Result<Response<Rows>, Status> {
            let flight = self.admitted(&request)?;
            if let Some((schema, batches)) = statement::rows_of(&ticket.statement_handle)? {
                return Ok(sent(schema, stream::iter(batches.into_iter().map(Ok))));
            }
            let handle = Handle::read(&ticket.statement_handle)?;
            flight.answer(&handle, limit(request.metadata())).await
        }

        async fn do_put_statement_update(
            &self,
            ticket: CommandStatementUpdate,
            request: Request<PeekableFlightDataStream>,
        ) -> Result<i64, Status> {
            let flight = self.admitted(&request)?;
            refuse_transaction(ticket.transaction_id.as_ref())?;
            let limit = limit(request.metadata());
            Ok(count(
                without_session(limit, flight.change(&ticket.query.as_str().into())).await?.count,
            ))
        }

        async fn do_action_create_prepared_statement(
            &self,
            query: ActionCreatePreparedStatementRequest,
            request: Request<Action>,
        ) -> Result<ActionCreatePreparedStatementResult, Status> {
            let flight = self.admitted(&request)?;
            refuse_transaction(query.transaction_id.as_ref())?;
            let described = flight.node.describe_statement(&query.query).await;
            let described = described.map_err(|error| flight.failed(&error))?;
            // Drivers run a statement without result columns as an update.
            let columns = described.columns.map_or_else(Schema::empty, |columns| as_sent(&columns));
            let is_json = |it: &DataType| [Described::JSON, Described::JSONB].contains(it);
            let parameters =
                (1..).zip(&described.parameters).map(|(number, data_type): (usize, _)| {
                    // JSON is sent as text.
                    let mut data_type = data_type.clone().unwrap_or(DataType::Utf8);
                    if is_json(&data_type) {
                        data_type = DataType::Utf8;
                    } else if matches!(&data_type, DataType::List(of) if is_json(of.data_type())) {
                        data_type = DataType::new_list(DataType::Utf8, true);
                    }
                    Field::new(format!("${number}"), data_type, true)
                });
            let parameters = Schema::new(parameters.collect::<Vec<_>>());
            Ok(ActionCreatePreparedStatementResult {
                prepared_statement_handle: Handle::new(query.query).to_bytes(),
                dataset_schema: rows::schema_bytes(&columns)?,
                parameter_schema: rows::schema_bytes(&parameters)?,
            })
        }

        async fn do_action_close_prepared_statement(
            &self,
            _query: ActionClosePreparedStatementRequest,
            _request: Request<Action>,
        ) -> Result<(), Status> {
            // There is nothing to close.
            Ok(())
        }

        async fn do_put_prepared_statement_query(
            &self,
            query: CommandPreparedStatementQuery,
            request: Request<PeekableFlightDataStream>,
        ) -> Result<DoPutPreparedStatementResult, Status> {
            self.admitted(&request)?;
            let handle = Handle::read(&query.prepared_statement_handle)?;
            let mut rows = rows::all(request.into_inner()).await?;
            rows.retain(|it| 0 < it.num_rows());
            let bound = match literals(&rows)?.len() {
                0 => handle,
                1 => handle.bound(rows.remove(0)),
                _ => return Err(misuse("a query takes exactly one row of parameters")),
            };
            Ok(DoPutPreparedStatementResult { prepared_statement_handle: Some(bound.to_bytes()) })
        }

        async fn get_flight_info_prepared_statement(
            &self,
            query: CommandPreparedStatementQuery,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            let flight = self.admitted(&request)?;
            let handle = Handle::read(&query.prepared_statement_handle)?;
            flight.ask(handle, request).await
        }

        async fn do_put_prepared_statement_update(
            &self,
            query: CommandPreparedStatementUpdate,
            request: Request<PeekableFlightDataStream>,
        ) -> Result<i64, Status> {
            let flight = self.admitted(&request)?;
            let handle = Handle::read(&query.prepared_statement_handle)?;
            let limit = limit(request.metadata());
            let changed = async {
                let values = literals(&rows::all(request.into_inner()).await?)?;
                flight.change_each(&handle.statement()?, values).await
            };
            Ok(count(without_session(limit, changed).await?))
        }

        async fn do_put_statement_ingest(
            &self,
            ticket: CommandStatementIngest,
            request: Request<PeekableFlightDataStream>,
        ) -> Result<i64, Status> {
            let flight = self.admitted(&request)?;
            let limit = limit(request.metadata());
            let taken = ingest::take(&flight.node, ticket, request.into_inner());
            Ok(count(without_session(limit, taken).await?))
        }

        async fn get_flight_info_catalogs(
            &self,
            query: CommandGetCatalogs,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            let schema = query.into_builder().schema();
            info(&schema, &query.as_any(), request)
        }

        async fn do_get_catalogs(
            &self,
            query: CommandGetCatalogs,
            _request: Request<Ticket>,
        ) -> Result<Response<Rows>, Status> {
            sent_whole(catalog::catalogs(query))
        }

        async fn get_flight_info_schemas(
            &self,
            query: CommandGetDbSchemas,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            let schema = query.clone().into_builder().schema();
            info(&schema, &query.as_any(), request)
        }

        async fn do_get_schemas(
            &self,
            query: CommandGetDbSchemas,
            _request: Request<Ticket>,
        ) -> Result<Response<Rows>, Status> {
            sent_whole(catalog::schemas(query))
        }

        async fn get_flight_info_tables(
            &self,
            query: CommandGetTables,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            let schema = query.clone().into_builder().schema();
            info(&schema, &query.as_any(), request)
        }

        async fn do_get_tables(
            &self,
            query: CommandGetTables,
            request: Request<Ticket>,
        ) -> Result<Response<Rows>, Status> {
            let flight = self.admitted(&request)?;
            let tables =
                catalog::tables(&flight.node).await.map_err(|error| flight.failed(&error))?;
            sent_whole(catalog::listed(query, &tables))
        }

        async fn get_flight_info_table_types(
            &self,
            query: CommandGetTableTypes,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            let schema = query.into_builder().schema();
            info(&schema, &query.as_any(), request)
        }

        async fn do_get_table_types(
            &self,
            query: CommandGetTableTypes,
            _request: Request<Ticket>,
        ) -> Result<Response<Rows>, Status> {
            sent_whole(catalog::table_types(query))
        }

        async fn get_flight_info_primary_keys(
            &self,
            query: CommandGetPrimaryKeys,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            info(&keys::primary_schema(), &query.as_any(), request)
        }

        async fn do_get_primary_keys(
            &self,
            query: CommandGetPrimaryKeys,
            request: Request<Ticket>,
        ) -> Result<Response<Rows>, Status> {
            let flight = self.admitted(&request)?;
            let keys = keys::primary(&flight.node, &query).await;
            sent_whole(Ok(keys.map_err(|error| flight.failed(&error))?))
        }

        async fn get_flight_info_exported_keys(
            &self,
            query: CommandGetExportedKeys,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            info(&keys::foreign().schema(), &query.as_any(), request)
        }

        async fn do_get_exported_keys(
            &self,
            _query: CommandGetExportedKeys,
            _request: Request<Ticket>,
        ) -> Result<Response<Rows>, Status> {
            sent_whole(Ok(keys::foreign()))
        }

        async fn get_flight_info_imported_keys(
            &self,
            query: CommandGetImportedKeys,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            info(&keys::foreign().schema(), &query.as_any(), request)
        }

        async fn do_get_imported_keys(
            &self,
            _query: CommandGetImportedKeys,
            _request: Request<Ticket>,
        ) -> Result<Response<Rows>, Status> {
            sent_whole(Ok(keys::foreign()))
        }

        async fn get_flight_info_cross_reference(
            &self,
            query: CommandGetCrossReference,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            info(&keys::foreign().schema(), &query.as_any(), request)
        }

        async fn do_get_cross_reference(
            &self,
            _query: CommandGetCrossReference,
            _request: Request<Ticket>,
        ) -> Result<Response<Rows>, Status> {
            sent_whole(Ok(keys::foreign()))
        }

        async fn get_flight_info_sql_info(
            &self,
            query: CommandGetSqlInfo,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            let schema = query.clone().into_builder(&catalog::server()).schema();
            info(&schema, &query.as_any(), request)
        }

        async fn do_get_sql_info(
            &self,
            query: CommandGetSqlInfo,
            _request: Request<Ticket>,
        ) -> Result<Response<Rows>, Status> {
            sent_whole(query.into_builder(&catalog::server()).build())
        }

        async fn get_flight_info_xdbc_type_info(
            &self,
            query: CommandGetXdbcTypeInfo,
            request: Request<FlightDescriptor>,
        ) -> Result<Response<FlightInfo>, Status> {
            let schema = query.into_builder(&types::all()).schema();
            info(&schema, &query.as_any(), request)
        }

        async fn do_get_xdbc_type_info(
            &self,
            query: CommandGetXdbcTypeInfo,
            _request: Request<Ticket>,
        ) -> Result<Response<Rows>, Status> {
            sent_whole(query.into_builder(&types::all()).build())
        }

        async fn list_custom_actions(&self) -> Option<Vec<Result<ActionType, Status>>> {
            let description = "Cancels a query whose result is being streamed.".to_owned();
            Some(vec![Ok(ActionType { r#type: CANCEL.to_owned(), description })])
        }

        async fn do_action_cancel_query(
            &self,
            query: ActionCancelQueryRequest,
            request: Request<Action>,
        ) -> Result<ActionCancelQueryResult, Status> {
            self.admitted(&request)?;
            let result = self.active.cancel_query(query.info)?;
            Ok(ActionCancelQueryResult { result })
        }

        async fn do_action_fallback(
            &self,
            request: Request<Action>,
        ) -> Result<Response<ActionResults>, Status> {
            self.admitted(&request)?;
            let Action { r#type: name, body } = request.into_inner();
            match name == CANCEL {
                true => {
                    let result = arrow_flight::Result { body: self.active.cancel(body)? };
                    Ok(Response::new(stream::iter([Ok(result)]).boxed()))
                }
                false => Err(misuse(format!("unknown action {name:?}"))),
            }
        }

        async fn register_sql_info<'a>(&self, _id: i32, _result: &'a SqlInfo) {
            // What the server is does not change while it runs.
        }
    }
);

/// Transactions would have to be kept between calls.
fn refuse_transaction(id: Option<&bytes::Bytes>) -> Result<(), Status> {
    match id {
        Some(id) if !id.is_empty() => {
            let message = "Flight SQL transactions are not supported; use the PostgreSQL protocol";
            Err(misuse(message))
        }
        Some(_) | None => Ok(()),
    }
}
