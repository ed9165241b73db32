//! The types of the log: IDs, names, schemas, commands, responses, limits and their encoding.
//!
//! Every type encodes to the same bytes on every machine; [`codec`] has the frame, the format
//! version and the golden tests. A [`DatasetName`], [`Schema`] or [`KeyBlock`] that exists is
//! valid. The crate does no I/O, reads no clock, generates no random numbers and does not use
//! Arrow.
//!
//! Start with `command` and `response`. Never reorder the variants or fields of an encoded type,
//! and read `stored_text` before rewording an error.

#![deny(missing_docs)]

mod access;
mod bucket;
mod catalog;
pub mod codec;
mod command;
mod connector;
mod constraint;
mod consumer;
mod definition;
mod dialect;
mod erasure;
mod error;
mod follow;
pub mod fuzz;
mod ids;
mod index;
mod keep;
mod keys;
mod kind;
mod lance;
pub mod limits;
mod lineage;
mod lock;
mod maintenance;
mod materialized;
mod name;
mod profile;
mod recipe;
mod response;
mod rules;
mod schema;
mod script;
mod sequence;
mod stored_text;
mod stream;
mod text_format;
mod ttl;
mod type_text;
mod view;

pub use access::{AccessChange, Grant, Object, Rights, Role, Secret};
pub use bucket::{BucketChange, BucketPlace, Credentials};
pub use catalog::{CatalogChange, CatalogFault, MAIN_BRANCH};
pub use codec::{Entry, EntryKind};
pub use command::{
    Append, Attest, AttestIn, AttestOutcome, Attested, Checkpoint, ColumnStats, Command,
    CommandKind, Compact, Drop, Envelope, Evolve, Expire, Fenced, FileDigest, KeySet, KeyedWrite,
    OpenSession, OpenSessionOf, Register, RegisterWith, RowSource, RowWrite, Seal, SessionRef,
    Share, Stage, StageContent, StatValue, Step, Swept, Tombstone, TombstoneSource, Transaction,
    Upsert,
};
pub use connector::{
    Connector, ConnectorChange, ConnectorFault, PasswordRef, Progress, SourceShape,
};
pub use constraint::{ColumnChange, Constraint, ConstraintKind, ForeignKey, Reshape};
pub use consumer::{ConsumerAction, ConsumerChange, ConsumerPosition};
pub use definition::{
    Definition, DefinitionFault, NamespaceChange, Property, QueryView, TEMPORARY_SCHEMA,
    ViewSource, is_schema_name,
};
pub use dialect::{
    Dialect, UNSIZED_NUMERIC, declared_length, declared_type_format, element_format, time_precision,
};
pub use erasure::{ErasureChange, ErasureTarget};
pub use error::Error;
pub use follow::{
    ColumnRevision, ConnectorName, FollowChange, ListDigest, LogWitness, SchemaConnector,
    SourceRevision, TableProgress, Verification, VerifySchedule,
};
pub use ids::{
    DatasetId, DatasetKey, FieldId, FileId, Incarnation, LogIndex, NodeId, SchemaVersion, Sequence,
    SessionId, Term, UploadId,
};
pub use index::{
    Autotune, IndexChange, IndexFault, IndexMethod, IndexOptions, IndexParams, IndexSetting,
    Measurement, Metric, NewIndex, POSTGRESQL_METHODS, Recall, SearchParams, TEXT_LANGUAGES, Trial,
    TrialRequest, TuningChange,
};
pub use keep::{Blob, BlobChange, Keep, KeepChange, bucket_of, location_in};
pub use keys::{KeyBlock, KeyBlockBuilder, KeyValue, encode_key};
pub use kind::ErrorKind;
pub use lineage::{Origin, OriginKind, PersonalKind};
pub use lock::{AdvisoryKey, AdvisoryLocks, LockMode, RowLocks};
pub use maintenance::{
    FilePart, HoldKind, Maintenance, PlanFile, PolicySetting, Reservation, RewindClock, Setback,
    TablePolicy, is_tag_name,
};
pub use materialized::{INTERNAL_COLUMNS, MaterializedViewChange, ViewRefresh};
pub use name::{BucketName, DatasetName, SecretName, UserName};
pub use profile::{Profile, ProfileChange, ProfileFault, ProfileOptions};
pub use recipe::{Codec, Recipe};
pub use response::{FileFault, LanceFault, MoveFault, Outcome, Rejection, Response, UploadFault};
pub use rules::{Revision, Rules};
pub use schema::{DataType, DatasetOptions, Field, Schema, SchemaChange, TimeUnit};
pub use sequence::{
    Allocation, Generated, SequenceChange, SequenceDefault, SequenceId, SequenceOptions,
    SequencePosition,
};
pub use stream::{POSITION_COLUMN, RunSource, StreamChange, StreamHeads, VersionRun, WrongVersion};
pub use text_format::TextFormat;
pub use ttl::Ttl;
pub use type_text::TYPE_TEXTS;
pub use view::{
    DropView, Footing, PutView, PutViewOver, Redaction, RowFilter, ViewColumn, ViewDefinition,
};
