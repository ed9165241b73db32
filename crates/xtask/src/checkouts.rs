//! Incremental compilation across the checkouts that share a target directory.
//!
//! rustc discards its incremental cache when the working directory changes, unless a
//! `--remap-path-prefix` hides that directory. It also discards the cache when those flags change.
//! So every checkout passes the same flags: one for each checkout that has used the target
//! directory. A new checkout compiles our crates from scratch once; after that, switching is cheap.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context as _, Result};

use crate::child;

/// The file in the target directory that lists the checkouts, oldest first.
const LIST: &str = "checkouts.txt";
/// Deleted checkouts stay listed, because continuous integration clones to the same path again.
const CHECKOUTS_MAX: usize = 16;

/// Returns the flags for rustc, which are the same in every known checkout.
pub(crate) fn remap_flags() -> Result<Vec<String>> {
    let checkouts = register(&child::target_dir()?, &child::root()?.to_string_lossy())?;
    Ok(checkouts.iter().map(|path| format!("--remap-path-prefix={path}=.")).collect())
}

/// Adds `checkout` to the list in `target`, and returns the list.
#[expect(clippy::disallowed_methods, reason = "a lost list costs only a rebuild")]
fn register(target: &Path, checkout: &str) -> Result<Vec<String>> {
    let list = target.join(LIST);
    let mut known: Vec<String> = match fs::read_to_string(&list) {
        Ok(text) => text.lines().map(str::to_owned).collect(),
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(error).with_context(|| format!("read {}", list.display())),
    };
    if !known.iter().any(|path| path == checkout) {
        known.push(checkout.to_owned());
        known.drain(..known.len().saturating_sub(CHECKOUTS_MAX));
        fs::create_dir_all(target).with_context(|| format!("create {}", target.display()))?;
        fs::write(&list, known.join("\n")).with_context(|| format!("write {}", list.display()))?;
    }
    // Of the prefixes that match, rustc takes the last: that must be the innermost checkout.
    known.sort();
    Ok(known)
}

#[cfg(test)]
mod tests {
    use super::{CHECKOUTS_MAX, register};

    #[test]
    fn known_checkouts_get_the_same_list_and_the_oldest_is_evicted() {
        let target = std::env::temp_dir().join(format!("alluvium-list-{}", std::process::id()));
        let register = |checkout: &str| register(&target, checkout).expect("a list");
        assert_eq!(register("/b/inner"), ["/b/inner"]);
        assert_eq!(register("/b"), ["/b", "/b/inner"]);
        assert_eq!(register("/b/inner"), ["/b", "/b/inner"]);
        let mut last = Vec::new();
        for number in 1..CHECKOUTS_MAX {
            last = register(&format!("/c{number}"));
        }
        std::fs::remove_dir_all(&target).expect("is removed");
        assert_eq!(last.len(), CHECKOUTS_MAX);
        assert_eq!(last[..2], ["/b", "/c1"]);
    }
}
