//! Small files of the data directory that hold one value: a line with a version and a CRC-32C,
//! and then JSON.

use std::io::ErrorKind;
use std::path::Path;

use alluvium_stdx::durable;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::Error;
use crate::store::data_dir::unusable;

const BYTES_MAX: u64 = 1024 * 1024;

/// What a state file has.
pub(crate) enum Stored<T> {
    Absent,
    /// It cannot be read, or is corrupt.
    Unusable,
    Value(T),
}

fn header(json: &str) -> String {
    format!("1 {:08x}", crc32c::crc32c(json.as_bytes()))
}

pub(crate) fn read<T: DeserializeOwned>(path: &Path) -> Stored<T> {
    let decode = |bytes: Vec<u8>| {
        let (first, json) = str::from_utf8(&bytes).ok()?.split_once('\n')?;
        serde_json::from_str(json).ok().filter(|_| first == header(json))
    };
    let value = match durable::read_bounded(path, BYTES_MAX) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Stored::Absent,
        read => read.ok().and_then(decode),
    };
    value.map_or_else(
        || {
            tracing::warn!(path = %path.display(), "ignoring a file that is unreadable or corrupt");
            Stored::Unusable
        },
        Stored::Value,
    )
}

/// Replaces the file, durably. It blocks.
pub(crate) fn write(path: &Path, value: &impl Serialize) -> Result<(), Error> {
    let json = serde_json::to_string(value).expect("it is plain data");
    let text = format!("{}\n{json}", header(&json));
    durable::write(path, text.as_bytes()).map_err(|source| unusable(path, source))
}
