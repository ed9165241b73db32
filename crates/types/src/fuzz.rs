//! Entry points for the fuzz targets and for a seeded test: one function for each kind of input.
//!
//! Each returns whether it accepted the bytes, and panics unless accepted input encodes to the same
//! bytes again. They are not for production.

use std::fmt::{Debug, Display};
use std::str::FromStr;

use bytes::Bytes;

use crate::limits::NAME_CHARS_MAX;
use crate::{
    Blob, BucketName, BucketPlace, DataType, DatasetName, Entry, Envelope, Error, KeyBlock,
    KeyBlockBuilder, Response, Role, Schema, SecretName, UserName, codec,
};

/// Bytes before the header of an entry.
const FRAME_BYTES: usize = 64;
/// The longest message that says what is wrong with a text that somebody wrote.
const MESSAGE_BYTES_MAX: usize = 1_024;

/// Reads bytes as an entry of the log, as they are and with right checksums.
///
/// # Panics
/// When reading does, or takes what would be written in another way.
#[must_use]
pub fn entry(bytes: &[u8]) -> bool {
    let is_taken = is_entry(Bytes::copy_from_slice(bytes));
    is_entry(sealed(bytes).into()) || is_taken
}

fn is_entry(bytes: Bytes) -> bool {
    let Ok(entry) = Entry::parse(bytes.clone()) else { return false };
    let version = u16::from_le_bytes([bytes[4], bytes[5]]);
    let again = Entry::frame(entry.kind(), version, entry.header(), &entry.body());
    assert_eq!(again.as_ref(), Ok(&entry), "an entry that would be written in another way");
    if let Ok(envelope) = entry.envelope() {
        let again = Entry::command(&envelope, &entry.body()).expect("it came in an entry");
        assert_eq!(again.header(), entry.header(), "{envelope:?}");
    }
    true
}

/// Returns bytes with the checksums that an entry of them would have: a search does not guess them.
#[must_use]
pub fn sealed(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let length = |bytes: &[u8]| bytes.get(8..12).map(|four| [four[0], four[1], four[2], four[3]]);
    let header = length(&bytes).map_or(0, u32::from_le_bytes) as usize;
    let header_end = FRAME_BYTES.saturating_add(header);
    let body_start = header_end.next_multiple_of(codec::ALIGNMENT);
    if let Some(body) = bytes.get(body_start..) {
        let hash = xxhash_rust::xxh3::xxh3_128(body).to_le_bytes();
        bytes[16..32].copy_from_slice(&hash);
        let frame = crc32c::crc32c(&bytes[..32]);
        let checksum = crc32c::crc32c_append(frame, &bytes[FRAME_BYTES..header_end]);
        bytes[32..36].copy_from_slice(&checksum.to_le_bytes());
    }
    bytes
}

/// Decodes bytes as a command with its envelope, as a response, a schema and the place of a bucket.
///
/// # Panics
/// When decoding does, or takes what encodes to other bytes; when a schema that is legal lacks a key column.
#[must_use]
pub fn value(bytes: &[u8]) -> bool {
    let schema = encoded_again::<Schema>(bytes);
    if let Some(schema) = schema.as_ref().filter(|schema| schema.validate().is_ok()) {
        assert_eq!(schema.key_fields().len(), schema.key_columns.len());
    }
    let place = encoded_again::<BucketPlace>(bytes);
    let is_place = place.is_some_and(|place| place.validate().is_ok());
    encoded_again::<Envelope>(bytes).is_some()
        || encoded_again::<Response>(bytes).is_some()
        || schema.is_some()
        || is_place
}

fn encoded_again<T: bincode::Encode + bincode::Decode<()> + Debug>(bytes: &[u8]) -> Option<T> {
    let value: T = codec::decode(bytes).ok()?;
    assert_eq!(codec::encode(&value).as_deref(), Ok(bytes), "{value:?}");
    Some(value)
}

/// Reads bytes as a block of keys.
///
/// # Panics
/// When reading does, or takes a block whose keys are not in order, not found, or would be written in another way.
#[must_use]
pub fn key_block(bytes: &[u8]) -> bool {
    let Ok(block) = KeyBlock::parse(Bytes::copy_from_slice(bytes)) else { return false };
    let mut again = KeyBlockBuilder::default();
    for (row, key) in (0..).zip(block.iter()) {
        assert!(block.contains(key), "a key of the block is not found: {key:?}");
        again.push(key.to_vec(), row).expect("no longer than it was");
    }
    assert_eq!(block.bounds().is_none(), block.is_empty());
    assert_eq!(again.build_unique().as_ref(), Ok(&block), "it would be written in another way");
    true
}

/// Reads a text as each kind of name that the log keeps.
///
/// # Panics
/// When reading does, changes a name, takes one that is a path, or refuses one with an endless message.
#[must_use]
pub fn name(bytes: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(bytes) else { return false };
    let is_dataset = is_name::<DatasetName>(text);
    if is_dataset {
        let is_path = text.contains(['/', '\\', '\0', '%']) || text.contains("..");
        assert!(!is_path && text.chars().count() <= NAME_CHARS_MAX, "{text:?} names a dataset");
    }
    let words =
        [is_name::<UserName>(text), is_name::<SecretName>(text), is_name::<BucketName>(text)];
    is_dataset || words.contains(&true) || is_read::<Role>(text) || Blob::check_name(text).is_ok()
}

/// Says whether a text is a name, which is then the same text wherever it is shown and after it was kept.
fn is_name<T>(text: &str) -> bool
where
    T: FromStr<Err = Error> + bincode::Encode + bincode::Decode<()> + Debug + Display + PartialEq,
{
    if !is_read::<T>(text) {
        return false;
    }
    let kept = codec::encode(&text.to_owned()).expect("a name is short");
    let name: T = codec::decode(&kept).expect("what is read is also decoded");
    assert_eq!(codec::encode(&name), Ok(kept));
    true
}

fn is_read<T: FromStr<Err = Error> + Display>(text: &str) -> bool {
    match text.parse::<T>() {
        Ok(read) => {
            assert_eq!(read.to_string(), text);
            true
        }
        Err(error) => {
            let message = error.to_string();
            assert!(message.len() <= MESSAGE_BYTES_MAX, "{message}");
            false
        }
    }
}

/// Reads a text as a column's type.
///
/// # Panics
/// When reading does, or what it took is shown as a text that is another type or none.
#[must_use]
pub fn type_text(bytes: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(bytes) else { return false };
    let Some(data_type) = DataType::from_text(text) else { return false };
    let shown = data_type.to_string();
    assert_eq!(DataType::from_text(&shown), Some(data_type), "{text:?} is shown as {shown:?}");
    true
}

#[cfg(test)]
mod tests;
