//! Reads the password that a reference names.

use std::io::Read as _;

use alluvium_types::PasswordRef;

use crate::Error;
use crate::limits::PASSWORD_BYTES_MAX;

/// No error repeats the reference: a user may have given the password in its place.
pub(crate) fn read(reference: &PasswordRef) -> Result<Option<String>, Error> {
    let failed = |reason: &str| Error::Password { reason: reason.to_owned() };
    match reference {
        PasswordRef::None => Ok(None),
        PasswordRef::Variable(name) => {
            // The other variables of a node, such as its S3 keys, must not be sent anywhere.
            let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            if !is_plain || !(name.contains("PASS") || name.contains("PWD")) {
                return Err(failed("the name of its variable must contain PASS or PWD"));
            }
            let unset = || failed("its variable is not set in the environment of this node");
            std::env::var(name).ok().ok_or_else(unset).map(Some)
        }
        PasswordRef::File(path) => {
            let path = std::path::Path::new(path);
            if !path.is_absolute() || !path.is_file() {
                return Err(failed("its file must exist on this node, and have an absolute path"));
            }
            let mut text = String::new();
            std::fs::File::open(path)
                .and_then(|file| file.take(PASSWORD_BYTES_MAX as u64 + 1).read_to_string(&mut text))
                .map_err(|error| failed(&format!("its file is unreadable: {error}")))?;
            let line = text.trim_end_matches(['\r', '\n']);
            match text.len() <= PASSWORD_BYTES_MAX && !line.contains('\n') {
                true => Ok(Some(line.to_owned())),
                false => Err(failed("its file must have one line of at most 32 KiB")),
            }
        }
    }
}
