//! The extended query protocol: prepared statements, and portals that return their rows on demand.
//!
//! A result must have the columns that were described. Invariant: after an error, messages are
//! discarded until the client's next `Sync`.

use alluvium_engine::Statement;
use alluvium_engine::{Class, Control, Described, Dialect, Literal, Modes, statements};
use arrow::datatypes::SchemaRef;
use pgwire::api::Type;
use pgwire::api::portal::{Format, Portal as Bound};
use pgwire::api::stmt::StoredStatement;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete,
    PortalSuspended,
};
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};
use pgwire::messages::{PgWireBackendMessage, PgWireFrontendMessage};

use crate::cursor::duplicate_cursor;
use crate::failure::{Failure, Stop, state};
use crate::parameters::{self, typed_parameter};
use crate::rows::{Rows, description, fields, text_schema};
use crate::session::{Block, Session};
use crate::statement::{Outcome, failed_transaction};
use crate::types;

/// The maximum number of prepared statements in a session, and likewise of portals and cursors.
pub(crate) const NAMES_MAX: usize = 4_096;
/// The maximum total size of their SQL text, including bound parameter values.
const TEXT_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The total size of the texts whose syntax trees are kept. A tree is some hundred times larger.
const CACHED_BYTES_MAX: usize = 128 * 1024;
/// The byte with which `Describe` and `Close` select a prepared statement instead of a portal.
const STATEMENT: u8 = b'S';
/// The message type byte of `Sync`.
const SYNC: u8 = b'S';

/// A prepared statement.
#[derive(Debug, Clone, Default)]
pub(crate) struct Prepared {
    statement: Statement,
    /// Whether its portals share the tokens and the tree of `statement`.
    is_cached: bool,
    /// The kind of statement, or `None` for an empty query string.
    pub(crate) class: Option<Class>,
    pub(crate) parameters: Vec<Type>,
    /// The dialect in which it was described.
    pub(crate) dialect: Dialect,
    /// The parameters that were declared with an unknown OID. Their types are inferred instead.
    unknown_types: Vec<(usize, u32)>,
    pub(crate) columns: Option<SchemaRef>,
}

/// A portal: a prepared statement with its parameter values bound.
pub(crate) struct Portal {
    prepared: Prepared,
    /// The statement with its parameter values, and their size.
    statement: Statement,
    value_bytes: usize,
    format: Format,
    progress: Progress,
}

impl Prepared {
    pub(crate) fn for_portal(&self) -> Statement {
        if self.is_cached { self.statement.clone() } else { self.statement.text().into() }
    }
}

impl Portal {
    /// Returns whether execution has started and rows can still be fetched.
    pub(crate) fn is_running(&self) -> bool {
        matches!(self.progress, Progress::Running { .. })
    }

    /// Returns the rows that have not been sent, if it is running.
    pub(crate) fn rows(&mut self) -> Option<&mut Rows> {
        let Progress::Running { rows, .. } = &mut self.progress else { return None };
        Some(rows)
    }
}

enum Progress {
    Bound,
    Running { rows: Rows, tag: &'static str },
    Ended,
}

impl Session {
    /// Handles one message of the extended query protocol.
    #[expect(clippy::wildcard_enum_match_arm, reason = "few messages have a place here")]
    pub(crate) async fn extended(&mut self, message: PgWireFrontendMessage) -> Result<(), Stop> {
        match message {
            PgWireFrontendMessage::Parse(parse) => Box::pin(self.parse(parse)).await,
            PgWireFrontendMessage::Bind(bind) => self.bind(&bind).await,
            PgWireFrontendMessage::Describe(describe) => self.describe(&describe).await,
            PgWireFrontendMessage::Execute(execute) => self.execute(&execute).await,
            PgWireFrontendMessage::Close(close) => self.close(&close).await,
            PgWireFrontendMessage::Flush(_) => Ok(futures::SinkExt::flush(&mut self.socket).await?),
            // Left over from a `COPY` that has already ended.
            PgWireFrontendMessage::CopyData(_)
            | PgWireFrontendMessage::CopyDone(_)
            | PgWireFrontendMessage::CopyFail(_) => Ok(()),
            _ => Err(Failure::new(state::PROTOCOL, "unexpected protocol message").into()),
        }
    }

    async fn parse(&mut self, parse: Parse) -> Result<(), Stop> {
        let declared = Vec::from_iter(parse.type_oids.iter().map(|oid| types::from_oid(*oid)));
        let mut unknown_types = Vec::from_iter(parse.type_oids.iter().copied().enumerate());
        unknown_types.retain(|(nth, oid)| *oid != 0 && declared[*nth].is_none());
        let name = parse.name.unwrap_or_default();
        self.add_prepared(name, &parse.query, &declared, unknown_types).await?;
        Ok(self.feed(PgWireBackendMessage::ParseComplete(ParseComplete::new())).await?)
    }

    pub(crate) fn prepared_named(&self, name: &str) -> Result<Prepared, Failure> {
        self.prepared.get(name).cloned().ok_or_else(|| {
            Failure::new(state::NO_STATEMENT, format!("prepared statement {name:?} does not exist"))
        })
    }

    /// Returns whether a statement writes or locks in a way that a transaction can hold.
    fn has_effect(&self, statement: &Statement, class: &Class) -> bool {
        match class {
            Class::Change => statement.is_transactional(),
            Class::Query => statement.takes_advisory_lock(),
            Class::Session(Control::Execute { name, .. }) => {
                self.prepared.get(name).is_some_and(|it| match &it.class {
                    Some(own @ (Class::Change | Class::Query)) => {
                        self.has_effect(&it.statement, own)
                    }
                    Some(Class::Session(_)) | None => false,
                })
            }
            Class::Session(_) => false,
        }
    }

    pub(crate) async fn described(&mut self, typed: &Statement) -> Result<Described, Stop> {
        let described = match &self.block {
            Block::Open(open) => open.transaction.describe_prepared(typed).await,
            Block::None => self.node.describe_prepared(typed).await,
            Block::Failed(_) => return Err(failed_transaction().into()),
        };
        Ok(described.map_err(|error| Failure::of_text(&error, typed.text()))?)
    }

    pub(crate) async fn add_prepared(
        &mut self,
        name: String,
        text: &str,
        declared: &[Option<Type>],
        unknown_types: Vec<(usize, u32)>,
    ) -> Result<(), Stop> {
        if !name.is_empty() && self.prepared.contains_key(&name) {
            let message = format!("prepared statement {name:?} already exists");
            return Err(Failure::new(state::DUPLICATE_STATEMENT, message).into());
        }
        if self.prepared.len() >= NAMES_MAX && !self.prepared.contains_key(&name) {
            let message =
                format!("too many prepared statements in this session (limit {NAMES_MAX})");
            return Err(Failure::new("53000", message).into());
        }
        let script = statements(text).map_err(|error| Failure::of_text(&error.into(), text))?;
        let mut prepared = match script.as_slice() {
            [] => Prepared::default(),
            [(statement, class)] => self.prepare(statement, class, declared).await?,
            [_, _, ..] => {
                let message = "a prepared statement cannot contain multiple statements";
                return Err(Failure::new(state::SYNTAX, message).into());
            }
        };
        prepared.is_cached = self.check_room(prepared.statement.text().len())? <= CACHED_BYTES_MAX;
        prepared.statement = prepared.for_portal();
        self.prepared.insert(name, Prepared { unknown_types, ..prepared });
        Ok(())
    }

    async fn prepare(
        &mut self,
        statement: &Statement,
        class: &Class,
        declared: &[Option<Type>],
    ) -> Result<Prepared, Stop> {
        let (text, dialect) = (statement.text(), self.mode()?.dialect);
        let prepared = |parameters, columns| Prepared {
            unknown_types: Vec::new(),
            statement: statement.clone(),
            class: Some(class.clone()),
            parameters,
            dialect,
            columns,
            ..Prepared::default()
        };
        let count = || statement.open_parameters().map_err(|it| Failure::of_text(&it.into(), text));
        let planned = match class {
            Class::Query | Class::Change => statement.clone(),
            Class::Session(Control::Declare { query, .. }) if 0 < count()? => query.into(),
            Class::Session(Control::Show { name }) => {
                let (name, _) = self.shown(name)?;
                return Ok(prepared(Vec::new(), Some(text_schema(&name))));
            }
            Class::Session(Control::Fetch { name, .. }) => {
                return Ok(prepared(Vec::new(), self.result_of(name)?.0));
            }
            Class::Session(Control::Execute { name, .. }) => {
                return Ok(prepared(Vec::new(), self.prepared_named(name)?.columns));
            }
            Class::Session(_) => return Ok(prepared(Vec::new(), None)),
        };
        let told = |(index, declared): (usize, &Option<Type>)| {
            typed_parameter(index, declared.as_ref()?, dialect)
        };
        let count = count()?;
        let mut casts: Vec<Option<Literal>> = declared.iter().enumerate().map(told).collect();
        casts.resize(count.max(casts.len()), None);
        let described = self.described(&planned.with_values(casts)).await?;
        let inferred = |place: usize| {
            let found = described.parameters.get(place)?.as_ref()?;
            types::parameter_type(found)
        };
        let parameter = |place: usize| {
            let declared = declared.get(place).cloned().flatten();
            declared.filter(|declared| *declared != Type::UNKNOWN).or_else(|| inferred(place))
        };
        let all = 0..count.max(declared.len());
        let parameters = all.map(|place| parameter(place).unwrap_or(Type::TEXT)).collect();
        Ok(prepared(parameters, described.columns.filter(|_| !matches!(class, Class::Session(_)))))
    }

    async fn bind(&mut self, bound: &Bind) -> Result<(), Stop> {
        let name = bound.statement_name.clone().unwrap_or_default();
        let prepared = self.prepared_named(&name)?;
        let stored = StoredStatement::new(String::new(), (), Vec::new());
        let portal = Bound::try_new(bound, std::sync::Arc::new(stored)).map_err(Failure::from)?;
        let is_binary = |nth: usize| match &portal.parameter_format {
            Format::Individual(codes) => codes.get(nth) == Some(&1),
            unified @ (Format::UnifiedText | Format::UnifiedBinary) => unified.is_binary(nth),
        };
        if let Some((_, oid)) = prepared.unknown_types.iter().find(|(nth, _)| is_binary(*nth)) {
            let message = format!("binary parameters of the type with OID {oid} are not supported");
            return Err(Failure::new(state::NOT_SUPPORTED, message).into());
        }
        let value_bytes = bound.parameters.iter().flatten().map(bytes::Bytes::len).sum();
        let statement = parameters::bound(
            &prepared.for_portal(),
            &portal,
            &prepared.parameters,
            prepared.dialect,
        )?;
        let (format, progress) = (portal.result_column_format.clone(), Progress::Bound);
        let name = bound.portal_name.clone().unwrap_or_default();
        if self.cursors.get(&name).is_some() {
            return Err(duplicate_cursor(&name).into());
        }
        if self.portals.len() >= NAMES_MAX && !self.portals.contains_key(&name) {
            let message = format!("too many portals in this session (limit {NAMES_MAX})");
            return Err(Failure::new("53000", message).into());
        }
        self.portals.remove(&name);
        self.check_room(statement.text().len() + value_bytes)?;
        self.portals.insert(name, Portal { prepared, statement, value_bytes, format, progress });
        Ok(self.feed(PgWireBackendMessage::BindComplete(BindComplete::new())).await?)
    }

    /// Returns the size of the prepared statements and portals with `bytes` more, within the limit.
    pub(crate) fn check_room(&self, bytes: usize) -> Result<usize, Failure> {
        let prepared = self.prepared.values().map(|prepared| prepared.statement.text().len());
        let portals = self.portals.values();
        let portals = portals.map(|portal| portal.statement.text().len() + portal.value_bytes);
        let kept: usize = prepared.chain(portals).chain([self.cursors.text_bytes()]).sum();
        match kept + bytes <= TEXT_BYTES_MAX {
            true => Ok(kept + bytes),
            false => {
                let message = format!(
                    "prepared statements and portals exceed the limit of {TEXT_BYTES_MAX} bytes \
                     per session"
                );
                Err(Failure::new("53000", message).with_hint("close or deallocate unused ones"))
            }
        }
    }

    /// Returns the columns and the format of a portal or a cursor.
    fn result_of(&self, name: &str) -> Result<(Option<SchemaRef>, Format), Failure> {
        if let Some(cursor) = self.cursors.get(name) {
            return Ok((Some(SchemaRef::clone(&cursor.schema)), cursor.format()));
        }
        let portal = self.portals.get(name).ok_or_else(|| no_portal(name))?;
        Ok((portal.prepared.columns.clone(), portal.format.clone()))
    }

    async fn describe(&mut self, describe: &Describe) -> Result<(), Stop> {
        let name = describe.name.clone().unwrap_or_default();
        let (columns, format) = match describe.target_type {
            STATEMENT => {
                let prepared = self.prepared.get(&name).cloned().ok_or_else(|| {
                    let message = format!("prepared statement {name:?} does not exist");
                    Failure::new(state::NO_STATEMENT, message)
                })?;
                let types = prepared.parameters.iter().map(Type::oid).collect();
                let types = ParameterDescription::new(types);
                self.feed(PgWireBackendMessage::ParameterDescription(types)).await?;
                (prepared.columns, Format::UnifiedText)
            }
            _ => self.result_of(&name)?,
        };
        let told = match &columns {
            Some(columns) => {
                let fields = fields(columns, &format)?;
                PgWireBackendMessage::RowDescription(description(&fields))
            }
            None => PgWireBackendMessage::NoData(NoData::new()),
        };
        Ok(self.feed(told).await?)
    }

    async fn execute(&mut self, execute: &Execute) -> Result<(), Stop> {
        let name = execute.name.clone().unwrap_or_default();
        let most = u64::try_from(execute.max_rows).ok().filter(|most| 0 < *most);
        let Some(mut portal) = self.portals.remove(&name) else {
            return Box::pin(self.execute_cursor(&name, most)).await;
        };
        if let Progress::Bound = portal.progress {
            let Some(class) = portal.prepared.class.clone() else {
                let empty = PgWireBackendMessage::EmptyQueryResponse(EmptyQueryResponse::new());
                return Ok(self.feed(empty).await?);
            };
            // A lock, too, must last for the statements up to the `Sync`.
            if matches!(self.block, Block::None)
                && !self.is_synced()
                && self.has_effect(&portal.statement, &class)
            {
                Box::pin(self.begin(&Modes::default(), true)).await?;
            }
            let told = (portal.prepared.columns.as_ref(), &portal.format);
            portal.progress = match Box::pin(self.run(&portal.statement, &class, told)).await? {
                Outcome::Rows { rows, tag } => {
                    let rows = match &portal.prepared.columns {
                        Some(told) => rows.described_as(told, &portal.format)?,
                        None => rows,
                    };
                    Progress::Running { rows, tag }
                }
                Outcome::Done(tag) => {
                    self.complete(tag).await?;
                    Progress::Ended
                }
            };
        } else if let Progress::Ended = portal.progress {
            let failure = Failure::new(
                state::NO_PORTAL,
                format!("portal {name:?} has already run to completion"),
            );
            return Err(failure.into());
        } else if let Progress::Running { rows, .. } = &portal.progress {
            rows.check_held(&name)?;
        }
        if let Progress::Running { rows, tag } = &mut portal.progress {
            let is_more = self.send(rows, most).await?;
            match is_more {
                true => {
                    self.feed(PgWireBackendMessage::PortalSuspended(PortalSuspended::new()))
                        .await?;
                }
                false => {
                    let tag = format!("{tag} {}", rows.sent);
                    self.complete(tag).await?;
                    portal.progress = Progress::Ended;
                }
            }
        }
        // It has been planned.
        portal.statement = portal.prepared.statement.clone();
        self.portals.insert(name, portal);
        Ok(())
    }

    /// Handles an `Execute` of a cursor, which the protocol treats as a portal.
    async fn execute_cursor(&mut self, name: &str, most: Option<u64>) -> Result<(), Stop> {
        if matches!(self.block, Block::Failed(_)) && self.cursors.get(name).is_some() {
            return Err(failed_transaction().into());
        }
        let mut rows = self.fetch(name, most, None).await?;
        match self.send(&mut rows, most).await? {
            true => {
                Ok(self.feed(PgWireBackendMessage::PortalSuspended(PortalSuspended::new())).await?)
            }
            false => self.complete(format!("SELECT {}", rows.sent)).await,
        }
    }

    /// Returns whether the next buffered message is `Sync`, in which case a write needs no implicit
    /// transaction. If the `Sync` has not arrived yet, an unnecessary transaction is started.
    fn is_synced(&self) -> bool {
        self.socket.read_buffer().first() == Some(&SYNC)
    }

    async fn complete(&mut self, tag: String) -> Result<(), Stop> {
        Ok(self.feed(PgWireBackendMessage::CommandComplete(CommandComplete::new(tag))).await?)
    }

    async fn close(&mut self, close: &Close) -> Result<(), Stop> {
        let name = close.name.clone().unwrap_or_default();
        match close.target_type {
            STATEMENT => drop(self.prepared.remove(&name)),
            _ => {
                self.cursors.close(&name);
                self.portals.remove(&name);
            }
        }
        Ok(self.feed(PgWireBackendMessage::CloseComplete(CloseComplete::new())).await?)
    }
}

pub(crate) fn no_portal(name: &str) -> Failure {
    Failure::new(state::NO_PORTAL, format!("portal {name:?} does not exist"))
}
