//! The records of sequences, of views over queries, and of the properties of tables and views.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use alluvium_types::{
    Constraint, DatasetKey, DatasetName, FieldId, LogIndex, QueryView, SequenceOptions,
    SequencePosition,
};

/// A view over any query.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct QueryViewRecord {
    /// Its definition.
    pub view: QueryView,
    /// The salt of its owner; `None` without one, and once a later user has taken the owner's name.
    pub owner_salt: Option<[u8; 16]>,
    /// The index of the entry that defined or renamed it.
    pub changed_at: LogIndex,
}

/// The properties of a table or view. Columns have their present names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Properties {
    /// Its comment.
    pub comment: Option<String>,
    /// The comments of columns.
    pub comments: BTreeMap<String, String>,
    /// The defaults of columns, as SQL expressions.
    pub defaults: BTreeMap<String, String>,
    /// Whether writes must keep its key unique.
    pub is_key_enforced: bool,
    /// See [`alluvium_types::Property::DeclaredType`].
    pub declared_types: BTreeMap<String, String>,
    /// Its clustering and TTL.
    pub layout: super::Layout,
    /// Its constraints, in the order of their names.
    pub constraints: Vec<Constraint>,
}

/// A sequence.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SequenceRecord {
    /// Its name.
    pub name: DatasetName,
    /// Its options.
    pub options: SequenceOptions,
    /// The end of the last block that a node has allocated.
    pub position: SequencePosition,
    /// The column with which it is dropped.
    pub owner: Option<(DatasetKey, FieldId)>,
    /// Whether only dropped tables need it. It has no name then, until one of them is undropped.
    pub is_dropped: bool,
    /// The index of its last change other than an allocation. Nodes discard earlier blocks.
    pub changed_at: LogIndex,
}

/// The fields of [`Properties`] that format 13 has. Each later one is a record of its own.
pub(crate) type PropertiesRecord =
    (Option<String>, BTreeMap<String, String>, BTreeMap<String, String>, bool);
