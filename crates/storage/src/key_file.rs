//! The keys of a store in a file of this machine, which can be changed at any time.
//!
//! Must not: keep a key, or show a byte of the file in an error. Invariant: a file that others can read is refused, as its keys would be
//! anybody's.

use std::fmt;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;

use crate::durable_local::blocking;
use crate::error::Error;

/// Bytes of such a file: three lines.
const BYTES_MAX: u64 = 16 * 1024;
/// Permissions that a file of secrets does not give. Its group may read a mounted Secret.
const OTHERS: u32 = 0o037;

/// See the module.
pub(crate) struct KeyFile {
    path: PathBuf,
}

impl KeyFile {
    pub(crate) fn new(path: &Path) -> Self {
        Self { path: path.to_owned() }
    }
}

impl fmt::Debug for KeyFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyFile({})", self.path.display())
    }
}

#[async_trait]
impl CredentialProvider for KeyFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let path = self.path.clone();
        blocking(move || {
            read(&path).map(Arc::new).map_err(|reason| Error::Keys { path, reason }.into())
        })
        .await
    }
}

fn read(path: &Path) -> Result<AwsCredential, String> {
    let plain = |error: io::Error| error.kind().to_string();
    let metadata = std::fs::metadata(path).map_err(plain)?;
    if !metadata.is_file() || BYTES_MAX < metadata.len() {
        return Err(format!("it must be a regular file of at most {BYTES_MAX} bytes"));
    }
    if metadata.mode() & OTHERS != 0 {
        return Err("other users have access to it; run chmod 600 on it".to_owned());
    }
    let text = std::fs::read_to_string(path).map_err(plain)?;
    parse(&text)
}

/// Reads lines of the form `NAME=VALUE`, as a shell and other programs take them.
pub(crate) fn parse(text: &str) -> Result<AwsCredential, String> {
    let value = |name: &str| {
        let lines = text.lines().map(|line| line.trim().trim_start_matches("export ").trim_start());
        let found = lines.filter_map(|line| line.strip_prefix(name)?.strip_prefix('=')).next_back();
        found.map(|value| value.trim_matches(['"', '\'']).to_owned())
    };
    // `object_store` panics on a key that does not fit into a header.
    let is_printable = |value: &String| value.bytes().all(|byte| byte.is_ascii_graphic());
    let legal = |name: &str| match value(name) {
        Some(value) if !is_printable(&value) => {
            Err(format!("{name} must be printable ASCII without spaces"))
        }
        value => Ok(value.filter(|value| !value.is_empty())),
    };
    let needed = |name: &str| legal(name)?.ok_or_else(|| format!("{name} is missing or empty"));
    Ok(AwsCredential {
        key_id: needed("AWS_ACCESS_KEY_ID")?,
        secret_key: needed("AWS_SECRET_ACCESS_KEY")?,
        token: legal("AWS_SESSION_TOKEN")?,
    })
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn write(path: &Path, text: &str, mode: u32) {
        let mut file = std::fs::File::create(path).expect("makes it");
        file.write_all(text.as_bytes()).expect("writes");
        file.set_permissions(std::fs::Permissions::from_mode(mode)).expect("sets them");
    }

    #[tokio::test]
    async fn keys_are_those_that_the_file_has_now_and_no_error_shows_one() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("keys");
        let keys = KeyFile::new(&path);
        let failure = async || {
            let error = keys.get_credential().await.expect_err("refused");
            let said = format!("{error} {error:?}");
            assert!(!said.contains("hush"), "{said}");
            said
        };
        assert!(failure().await.contains("not found"));
        write(&path, "AWS_SECRET_ACCESS_KEY=hush\n", 0o600);
        assert!(failure().await.contains("AWS_ACCESS_KEY_ID is missing or empty"));
        write(&path, "AWS_ACCESS_KEY_ID=\nAWS_SECRET_ACCESS_KEY=hush\n", 0o600);
        assert!(failure().await.contains("AWS_ACCESS_KEY_ID is missing or empty"));
        let both = "# of the lake\nexport AWS_ACCESS_KEY_ID=me\nAWS_SECRET_ACCESS_KEY=\"hush\"\n";
        write(&path, both, 0o644);
        assert!(failure().await.contains("other users have access"));
        write(&path, &format!("{both}AWS_SESSION_TOKEN=hush\0\0\n"), 0o600);
        assert!(failure().await.contains("AWS_SESSION_TOKEN must be printable"));
        write(&path, both, 0o640);
        let found = keys.get_credential().await.expect("reads");
        assert_eq!((found.key_id.as_str(), found.secret_key.as_str()), ("me", "hush"));
        write(&path, &both.replace("hush", "new").replace("=me", "=you"), 0o600);
        let found = keys.get_credential().await.expect("reads");
        assert_eq!((found.key_id.as_str(), found.secret_key.as_str()), ("you", "new"));
    }
}
