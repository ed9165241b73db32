//! The Flight service: arrow-flight's dispatch of Flight SQL commands, plus `GetSchema`, for which
//! that dispatch has no hook.

use alluvium_engine::Node;
use alluvium_stdx::boxed_impl;
use arrow::datatypes::Schema;
use arrow_flight::flight_service_server::FlightService;
use arrow_flight::sql::{Any, Command};
use arrow_flight::{
    Action, Criteria, Empty, FlightData, FlightDescriptor, FlightInfo, HandshakeRequest, PollInfo,
    SchemaResult, Ticket,
};
use prost::Message as _;
use tonic::{Request, Response, Status, Streaming};

use super::statement::Handle;
use super::{Flight, misuse, refuse_transaction, results, rows};

/// What the server registers.
#[derive(Debug, Clone)]
pub(crate) struct FlightSql(Flight);

impl FlightSql {
    pub(crate) fn new(node: &Node) -> Self {
        Self(Flight::new(node))
    }
}

type Reply<T> = Result<Response<T>, Status>;
type HandshakeStream = <Flight as FlightService>::HandshakeStream;
type ListFlightsStream = <Flight as FlightService>::ListFlightsStream;
type DoGetStream = <Flight as FlightService>::DoGetStream;
type DoPutStream = <Flight as FlightService>::DoPutStream;
type DoExchangeStream = <Flight as FlightService>::DoExchangeStream;
type DoActionStream = <Flight as FlightService>::DoActionStream;
type ListActionsStream = <Flight as FlightService>::ListActionsStream;

boxed_impl!(
    /// All but `GetSchema` is passed on.
    impl FlightService for FlightSql {
        type HandshakeStream = HandshakeStream;
        type ListFlightsStream = ListFlightsStream;
        type DoGetStream = DoGetStream;
        type DoPutStream = DoPutStream;
        type DoExchangeStream = DoExchangeStream;
        type DoActionStream = DoActionStream;
        type ListActionsStream = ListActionsStream;

        /// Returns the result schema of a command. A statement is planned and never executed.
        #[expect(clippy::wildcard_enum_match_arm, reason = "other commands have no side effects")]
        async fn get_schema(&self, request: Request<FlightDescriptor>) -> Reply<SchemaResult> {
            let flight = self.0.admitted(&request)?;
            let any = Any::decode(request.get_ref().cmd.clone()).ok();
            let command = any.and_then(|any| Command::try_from(any).ok());
            let statement =
                match command.ok_or_else(|| misuse("the descriptor has no valid command"))? {
                    Command::CommandStatementQuery(query) => {
                        refuse_transaction(query.transaction_id.as_ref())?;
                        query.query.as_str().into()
                    }
                    Command::CommandPreparedStatementQuery(query) => {
                        Handle::read(&query.prepared_statement_handle)?.statement()?
                    }
                    _ => {
                        let schema = self.0.get_flight_info(request).await?.into_inner().schema;
                        return Ok(Response::new(SchemaResult { schema }));
                    }
                };
            let described = flight.node.describe_prepared(&statement).await;
            let columns = described.map_err(|error| flight.failed(&error))?.columns;
            let columns = columns.map_or_else(Schema::empty, |columns| results::as_sent(&columns));
            Ok(Response::new(SchemaResult { schema: rows::schema_bytes(&columns)? }))
        }

        async fn handshake(
            &self,
            request: Request<Streaming<HandshakeRequest>>,
        ) -> Reply<HandshakeStream> {
            self.0.handshake(request).await
        }

        async fn list_flights(&self, request: Request<Criteria>) -> Reply<ListFlightsStream> {
            self.0.list_flights(request).await
        }

        async fn get_flight_info(&self, request: Request<FlightDescriptor>) -> Reply<FlightInfo> {
            self.0.get_flight_info(request).await
        }

        async fn poll_flight_info(&self, request: Request<FlightDescriptor>) -> Reply<PollInfo> {
            self.0.poll_flight_info(request).await
        }

        async fn do_get(&self, request: Request<Ticket>) -> Reply<DoGetStream> {
            self.0.do_get(request).await
        }

        async fn do_put(&self, request: Request<Streaming<FlightData>>) -> Reply<DoPutStream> {
            self.0.do_put(request).await
        }

        async fn do_exchange(
            &self,
            request: Request<Streaming<FlightData>>,
        ) -> Reply<DoExchangeStream> {
            self.0.do_exchange(request).await
        }

        async fn do_action(&self, request: Request<Action>) -> Reply<DoActionStream> {
            self.0.do_action(request).await
        }

        async fn list_actions(&self, request: Request<Empty>) -> Reply<ListActionsStream> {
            self.0.list_actions(request).await
        }
    }
);
