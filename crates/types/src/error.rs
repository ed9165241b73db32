//! What is wrong with a value that came from outside. Every variant is the caller's to fix.

use crate::DataType;
use crate::stored_text::shown;

/// An invalid name, schema, key or frame.
///
/// Apply stores the text of some variants: read `stored_text.rs` before rewording one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The name has no characters.
    #[error("a table or view name must not be empty")]
    NameEmpty,
    /// The name is too long.
    #[error("table or view name is too long: {length} characters (limit {limit})")]
    NameTooLong {
        /// The limit.
        limit: usize,
        /// The length found.
        length: usize,
    },
    /// A character that names do not allow.
    #[error(
        "invalid character {character:?} at position {position} of a table or view name; use letters, digits and '_', with '-', single '.' and single spaces only after the first character, and no '.' or space at the end"
    )]
    NameCharacter {
        /// The character.
        character: char,
        /// Its position, in characters from zero.
        position: usize,
    },
    /// Letters of two scripts in one name, where one may be taken for the other.
    #[error(
        "table or view name mixes scripts: {character:?} at position {position} can be confused with a letter of the preceding script"
    )]
    NameMixed {
        /// The first letter of the other script.
        character: char,
        /// Its position, in characters from zero.
        position: usize,
    },
    /// A name of another script that reads as a Latin one.
    #[error("name {name:?} consists only of non-Latin letters that look like Latin ones")]
    NameLookAlike {
        /// The name.
        name: String,
    },
    /// A name that means something else.
    #[error("the name {name:?} is reserved")]
    NameReserved {
        /// The name.
        name: String,
    },
    /// No name of a user or a secret.
    #[error(
        "invalid user or secret name {text:?}: use 1 to 63 lowercase letters, digits, '_' and '-', starting with a letter"
    )]
    Word {
        /// The text, or its beginning.
        text: String,
    },
    /// No name of a bucket that all nodes see.
    #[error("invalid bucket name {text:?}")]
    BucketName {
        /// The text, or its beginning.
        text: String,
    },
    /// No place of a bucket.
    #[error("invalid bucket location: {}", shown(.reason))]
    Place {
        /// What is wrong.
        reason: &'static str,
    },
    /// No name of an object that users keep.
    #[error("invalid object name: {}", shown(.reason))]
    BlobName {
        /// What is wrong.
        reason: &'static str,
    },
    /// No role.
    #[error("role {text:?} does not exist; valid roles are reader, writer and admin")]
    Role {
        /// The text, or its beginning.
        text: String,
    },
    /// A schema without columns.
    #[error("a schema must have at least one column")]
    SchemaEmpty,
    /// Too many columns.
    #[error("too many columns (limit {limit}, found {count})")]
    TooManyColumns {
        /// The limit.
        limit: usize,
        /// The number found.
        count: usize,
    },
    /// Two columns that SQL could not tell apart.
    #[error(
        "column {name:?} is specified more than once (column names must differ by more than case)"
    )]
    DuplicateColumn {
        /// The second of the two.
        name: String,
    },
    /// A column name that is empty, too long, or has control characters.
    #[error("invalid column name {name:?}: {}", shown(.reason))]
    ColumnName {
        /// The name.
        name: String,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// A column name that Alluvium itself uses.
    #[error("column name {name:?} is reserved: the prefix \"_alluvium\" is for system columns")]
    ColumnReserved {
        /// The name.
        name: String,
    },
    /// Types nested too deep.
    #[error("column {name:?} is nested too deeply (limit {limit} levels)")]
    NestedTooDeep {
        /// The column.
        name: String,
        /// The limit.
        limit: usize,
    },
    /// A parameter of a type out of its range.
    #[error("column {name:?} has invalid type {data_type}")]
    IllegalType {
        /// The column.
        name: String,
        /// Its type.
        data_type: DataType,
    },
    /// A vector type with no dimensions, or too many.
    #[error("vector column {name:?} must have 1 to 16,000 dimensions, not {dimensions}")]
    VectorDimensions {
        /// The column.
        name: String,
        /// The number found.
        dimensions: u64,
    },
    /// A vector inside a list or a struct.
    #[error("column {name:?} has a vector inside a list or struct, which is not supported")]
    VectorNested {
        /// The column.
        name: String,
    },
    /// A key column that the schema does not have.
    #[error("key column {name:?} is not a column of the schema")]
    KeyMissing {
        /// The column.
        name: String,
    },
    /// A key column listed twice.
    #[error("key column {name:?} is listed twice")]
    KeyTwice {
        /// The column.
        name: String,
    },
    /// A key column that may be NULL.
    #[error("key column {name:?} must not be nullable")]
    KeyNullable {
        /// The column.
        name: String,
    },
    /// A key column of a type without exact equality.
    #[error("key column {name:?} has type {data_type}, which has no exact equality")]
    KeyType {
        /// The column.
        name: String,
        /// Its type.
        data_type: DataType,
    },
    /// Too many key columns.
    #[error("too many key columns (limit {limit}, found {count})")]
    TooManyKeyColumns {
        /// The limit.
        limit: usize,
        /// The number found.
        count: usize,
    },
    /// A key that is too long.
    #[error("encoded key is too long (limit {limit} bytes, found {length})")]
    KeyTooLong {
        /// The limit.
        limit: usize,
        /// The length found.
        length: usize,
    },
    /// Too many keys in one block.
    #[error("too many keys in one block (limit {limit}, found {count})")]
    TooManyKeys {
        /// The limit.
        limit: u32,
        /// The number found.
        count: u64,
    },
    /// The same key twice in one upsert. People count rows from one, so the text does.
    #[error(
        "duplicate key in one upsert, in rows {} and {}",
        .first.saturating_add(1),
        .second.saturating_add(1)
    )]
    DuplicateKey {
        /// The position of the first row, from zero.
        first: u64,
        /// The position of the second row, from zero.
        second: u64,
    },
    /// A key block whose keys are not sorted, unique and complete.
    #[error("corrupt key block: {}", shown(.reason))]
    KeyBlock {
        /// What was found.
        reason: &'static str,
    },
    /// An entry frame that is not one.
    #[error("corrupt log entry: {reason}")]
    Frame {
        /// What was found.
        reason: &'static str,
    },
    /// A frame written by a newer version.
    #[error("a log entry has format {found}, but this version supports only up to {supported}")]
    NewerFormat {
        /// The version in the frame.
        found: u16,
        /// The newest this program reads.
        supported: u16,
    },
    /// A part of an entry over its limit.
    #[error("the {part} of a log entry is too large: {length} bytes (limit {limit})")]
    TooLarge {
        /// Which part.
        part: &'static str,
        /// The length found.
        length: u64,
        /// The limit.
        limit: u64,
    },
}
