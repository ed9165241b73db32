//! Calls that load files and import databases with their lineage, and those on connectors.

use std::time::Duration;

use alluvium_engine::import::{Address, Import, Imported, SchemaImport, Selection};
use alluvium_engine::{Caller, Error, LoadMode, Loaded, Loader, RegisterOptions};
use alluvium_proto::v1;
use alluvium_types::{PasswordRef, SchemaConnector, codec};
use arrow::array::RecordBatch;
use futures::future::Either;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use tonic::Status;

use super::{Calls, bad_message, invalid, new_schema};
use crate::failures::rows_status;
use crate::{convert, ingest};

impl Calls {
    /// Loads a stream of encoded rows atomically.
    pub(crate) async fn load(
        &self,
        mut requests: impl Stream<Item = Result<v1::LoadRequest, Status>> + Unpin,
    ) -> Result<v1::LoadResponse, Status> {
        use v1::load_request::Part;
        let first = requests.next().await.transpose()?.and_then(|request| request.part);
        let Some(Part::Target(target)) = first else {
            return Err(invalid("the first message of a load must be its target"));
        };
        let decoded = requests.map(|request| match request?.part {
            Some(Part::ArrowStream(bytes)) => {
                Ok(stream::iter(ingest::decode(&bytes)?.into_iter().map(Ok)))
            }
            Some(Part::Target(_)) | None => {
                Err(invalid("a later message of a load must have rows"))
            }
        });
        self.load_batches(target, decoded.try_flatten()).await
    }

    /// Loads decoded rows atomically. An error from `batches` aborts the write.
    pub async fn load_batches<E: From<Status>>(
        &self,
        target: v1::LoadTarget,
        batches: impl Stream<Item = Result<RecordBatch, E>> + Unpin,
    ) -> Result<v1::LoadResponse, E> {
        let table = v1::LoadTable { target: Some(target), ..v1::LoadTable::default() };
        self.load_parts(
            stream::iter([Ok(Either::Left(table))]).chain(batches.map_ok(Either::Right)),
        )
        .await
    }

    /// Loads a stream of tables and their encoded rows atomically.
    pub(crate) async fn load_tables(
        &self,
        mut requests: tonic::Streaming<v1::LoadTablesRequest>,
    ) -> Result<v1::LoadResponse, Status> {
        use v1::load_tables_request::Part;
        let first = requests.message().await?;
        let frame = match first.as_ref().and_then(|it| it.part.as_ref()) {
            Some(Part::Frame(frame)) => {
                Some(v1::AlteringFrame { frame: Some(frame.clone()), ..Default::default() })
            }
            Some(Part::AlteringFrame(frame)) => Some(frame.clone()),
            Some(Part::Table(_) | Part::ArrowStream(_)) | None => None,
        };
        if let Some(frame) = frame {
            return Box::pin(self.load_frame(frame, requests.boxed())).await;
        }
        let decoded = stream::iter(first.map(Ok)).chain(requests).map(|request| {
            let parts: Vec<Result<_, Status>> = match request?.part {
                Some(Part::Table(table)) => vec![Ok(Either::Left(table))],
                Some(Part::ArrowStream(bytes)) => {
                    ingest::decode(&bytes)?.into_iter().map(Either::Right).map(Ok).collect()
                }
                Some(Part::Frame(_) | Part::AlteringFrame(_)) | None => {
                    return Err(invalid("a message of a load must have a table or rows"));
                }
            };
            Ok(stream::iter(parts))
        });
        self.load_parts(decoded.try_flatten()).await
    }

    /// Loads tables atomically, each followed by its rows. An error from `parts` aborts the write.
    pub async fn load_parts<E: From<Status>>(
        &self,
        mut parts: impl Stream<Item = Result<Either<v1::LoadTable, RecordBatch>, E>> + Unpin,
    ) -> Result<v1::LoadResponse, E> {
        let (mut load, no_table) =
            (None, || invalid("the first message of a load must be a table"));
        let mut rejected = 0;
        while let Some(part) = parts.next().await.transpose()? {
            match part {
                Either::Left(table) => {
                    let (caller, mut loader) = Box::pin(self.begin_table(load, table)).await?;
                    rejected += match Box::pin(super::rejects::record(&mut loader)).await {
                        Ok(count) => count,
                        Err(error) => {
                            return Err(error.into_status(&self.node, &caller).await.into());
                        }
                    };
                    load = Some((caller, loader));
                }
                Either::Right(batch) => {
                    let (caller, loader) = load.as_mut().ok_or_else(no_table)?;
                    if let Err(error) = Box::pin(super::rejects::push(loader, batch)).await {
                        return Err(error.into_status(&self.node, caller).await.into());
                    }
                }
            }
        }
        let (caller, loader) = load.ok_or_else(no_table)?;
        let loaded = Box::pin(loader.finish()).await;
        Ok(v1::LoadResponse { rejected, ..loaded_to(self.done(&caller, loaded).await?) })
    }

    async fn begin_table(
        &self,
        load: Option<(Caller, Box<Loader>)>,
        table: v1::LoadTable,
    ) -> Result<(Caller, Box<Loader>), Status> {
        let v1::LoadTarget { caller, name, mode, source } =
            table.target.ok_or_else(|| invalid("a table of a load must have a target"))?;
        let (caller, mut loader) = match (load, caller) {
            (Some(_), Some(_)) => {
                return Err(invalid("only the first table of a load can have a caller"));
            }
            (Some((caller, mut loader)), None) => {
                self.done(&caller, loader.next_table(&name, mode_from(mode)?, &source).await)
                    .await?;
                (caller, loader)
            }
            (None, caller) => {
                let caller = convert::caller_from(caller);
                (
                    caller.clone(),
                    Box::new(self.node.loader(caller, &name, mode_from(mode)?, &source)),
                )
            }
        };
        if !table.columns.is_empty() {
            let mut schema = new_schema(table.columns, table.key_columns)?;
            if let Some(restored) = &table.restored {
                schema.fields =
                    codec::decode(&restored.fields).map_err(|error| rows_status(&error.into()))?;
                schema.fields.iter_mut().for_each(|field| field.id = alluvium_types::FieldId(0));
                schema.validate().map_err(|error| rows_status(&error.into()))?;
            }
            let mut options = RegisterOptions::keyed(&Vec::from_iter(
                schema.key_columns.iter().map(String::as_str),
            ));
            options.bucket = table.bucket.unwrap_or(options.bucket);
            let schema = alluvium_rows::to_arrow(&schema);
            let created = match table
                .restored
                .map(convert::properties_from)
                .transpose()
                .map_err(|error| rows_status(&error.into()))?
            {
                Some(properties) => loader.create_restored(schema, options, properties).await,
                None => loader.create_if_missing(schema, options).await,
            };
            if let Err(error @ Error::FormatTooOld { .. }) = &created {
                // As the older members respond, so that a client has one case to handle.
                return Err(Status::unimplemented(error.to_string()));
            }
            self.done(&caller, created).await?;
        }
        Ok((caller, loader))
    }

    /// Imports a snapshot of a database, or creates a connector.
    pub async fn import(&self, request: v1::ImportRequest) -> Result<v1::ImportResponse, Status> {
        let address: Address =
            request.url.parse().map_err(|error| self.failed(&Error::from(error)))?;
        let password = match (request.password_env.clone(), request.password_file.clone()) {
            (None, None) => PasswordRef::None,
            (Some(variable), None) => PasswordRef::Variable(variable),
            (None, Some(path)) => PasswordRef::File(path),
            (Some(_), Some(_)) => {
                return Err(invalid("a password is in a variable or in a file, not in both"));
            }
        };
        if request.schema.is_some() || request.all_tables || !request.exclude.is_empty() {
            return self.follow_schema(request, password).await;
        }
        let selection = match (request.table, request.query) {
            (Some(table), None) => Selection::Table(table),
            (None, Some(query)) => Selection::Query(query),
            _ => return Err(invalid("an import needs either a table or a query")),
        };
        let mut import = Import::new(request.name, address, selection);
        import.password = password;
        import.columns =
            convert::fields_from(request.columns).map_err(|error| bad_message(&error))?;
        (import.key, import.mode) = (request.key_columns, mode_from(request.mode)?);
        (import.follow, import.dry_run) = (request.follow, request.dry_run);
        let caller = convert::caller_from(request.caller);
        let imported = self.node.import(&caller, &import).await;
        self.done(&caller, imported).await.map(imported_to)
    }

    async fn follow_schema(
        &self,
        request: v1::ImportRequest,
        password: PasswordRef,
    ) -> Result<v1::ImportResponse, Status> {
        let is_of_table = request.table.is_some()
            || request.query.is_some()
            || !request.key_columns.is_empty()
            || !request.columns.is_empty();
        if is_of_table || !request.follow || request.schema.is_some() == request.all_tables {
            return Err(invalid(
                "an import of several tables needs follow and either schema or all_tables, and takes no table, query, key or columns",
            ));
        }
        let connector = SchemaConnector {
            url: request.url,
            password,
            schema: request.schema,
            excluded: request.exclude,
        };
        let mut import = SchemaImport::new(request.name, connector);
        (import.mode, import.dry_run) = (mode_from(request.mode)?, request.dry_run);
        let caller = convert::caller_from(request.caller);
        let followed = self.done(&caller, self.node.follow_schema(&caller, &import).await).await?;
        let loaded =
            Some(v1::LoadResponse { index: followed.index.0, ..v1::LoadResponse::default() });
        let mut response = v1::ImportResponse { loaded, ..v1::ImportResponse::default() };
        for (table, imported) in followed.tables {
            let v1::ImportResponse { created, columns, losses, .. } = imported_to(imported);
            response.created |= created;
            response.columns.extend(
                columns
                    .into_iter()
                    .map(|it| v1::ImportedColumn { name: format!("{table}.{}", it.name), ..it }),
            );
            response.losses.extend(losses.iter().map(|loss| format!("table {table}: {loss}")));
            response.tables.push(table);
        }
        Ok(response)
    }

    /// Requests or schedules the verification of a connector's tables.
    pub async fn verify_connector(
        &self,
        request: v1::VerifyConnectorRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let (caller, every) =
            (convert::caller_from(request.caller), request.every_ms.map(Duration::from_millis));
        let requested =
            self.node.verify_connector(&caller, &request.name, request.repair, every).await;
        Ok(v1::WriteResponse { index: self.done(&caller, requested).await?.0, count: 1 })
    }

    /// Resumes the paused connector of a table or schema.
    pub async fn resume_connector(
        &self,
        request: v1::DatasetRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let caller = convert::caller_from(request.caller);
        let resumed = self.node.resume_connector(&caller, &request.name).await;
        Ok(v1::WriteResponse { index: self.done(&caller, resumed).await?.0, count: 1 })
    }

    /// Drops the connector of a table or schema.
    pub async fn drop_connector(
        &self,
        request: v1::DatasetRequest,
    ) -> Result<v1::DropConnectorResponse, Status> {
        let caller = convert::caller_from(request.caller);
        let dropped = self.node.drop_connector(&caller, &request.name).await;
        let (index, warning) = self.done(&caller, dropped).await?;
        Ok(v1::DropConnectorResponse { index: index.0, warning })
    }
}

pub(super) fn mode_from(mode: i32) -> Result<LoadMode, Status> {
    match v1::LoadMode::try_from(mode) {
        Ok(v1::LoadMode::Append) => Ok(LoadMode::Append),
        Ok(v1::LoadMode::Upsert) => Ok(LoadMode::Upsert),
        Ok(v1::LoadMode::Replace) => Ok(LoadMode::Replace),
        Err(_) => Err(invalid("unknown load mode")),
    }
}

pub(super) fn loaded_to(
    Loaded { index, rows, personal, suggested_view, .. }: Loaded,
) -> v1::LoadResponse {
    let personal_columns = personal.into_iter().map(|(name, _)| name).collect();
    v1::LoadResponse { index: index.0, rows, personal_columns, suggested_view, rejected: 0 }
}

fn imported_to(imported: Imported) -> v1::ImportResponse {
    let Imported { loaded, position, created, schema, source_types, losses, .. } = imported;
    let column = |(name, source_type): (String, String)| {
        let field =
            schema.fields.iter().find(|it| it.name.to_lowercase() == name.to_lowercase())?;
        let (r#type, key) = (field.data_type.to_string(), schema.key_columns.contains(&field.name));
        Some(v1::ImportedColumn { name, source_type, r#type, key })
    };
    let columns = source_types.into_iter().filter_map(column).collect();
    v1::ImportResponse {
        loaded: Some(loaded_to(loaded)),
        position,
        created,
        columns,
        losses,
        tables: Vec::new(),
    }
}
