//! Checkouts that share a target directory.
//!
//! Cargo gives our crates the same artifacts in every checkout and compares only modification times,
//! so it would take the newer build of another checkout for ours. A switch therefore removes the
//! build directories of our crates.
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
/// The file in the target directory that names the checkout of the last build.
pub(crate) const LAST: &str = "last-checkout.txt";
/// Deleted checkouts stay listed, because continuous integration clones to the same path again.
const CHECKOUTS_MAX: usize = 16;

/// Makes the next build compile our crates again if the last one came from another checkout.
pub(crate) fn enter() -> Result<()> {
    let target = child::target_dir()?;
    switch(&target, &child::root()?.to_string_lossy())
        .with_context(|| format!("record the checkout in {}", target.display()))
}

#[expect(clippy::disallowed_methods, reason = "a lost record costs only a rebuild")]
fn switch(target: &Path, checkout: &str) -> std::io::Result<()> {
    if fs::read_to_string(target.join(LAST)).is_ok_and(|last| last == checkout) {
        return Ok(());
    }
    for profile in ["debug", "release", "distribution"] {
        let packages = target.join(profile).join("build");
        fs::create_dir_all(&packages)?;
        for package in fs::read_dir(&packages)? {
            let package = package?;
            if package.file_name().to_string_lossy().starts_with("alluvium-") {
                fs::remove_dir_all(package.path())?;
            }
        }
    }
    fs::write(target.join(LAST), checkout)
}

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
    use super::{CHECKOUTS_MAX, fs, register, switch};

    #[test]
    fn only_a_switch_removes_builds_and_only_ours() {
        let target = std::env::temp_dir().join(format!("alluvium-switch-{}", std::process::id()));
        let paths = ["alluvium-cli", "tokio"].map(|it| target.join("release/build").join(it));
        let kept = ["/a", "/a", "/b"].map(|checkout| {
            for path in &paths {
                fs::create_dir_all(path).expect("a directory");
            }
            switch(&target, checkout).expect("is recorded");
            paths.each_ref().map(|path| path.exists())
        });
        fs::remove_dir_all(&target).expect("is removed");
        assert_eq!(kept, [[false, true], [true, true], [false, true]]);
    }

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
        fs::remove_dir_all(&target).expect("is removed");
        assert_eq!(last.len(), CHECKOUTS_MAX);
        assert_eq!(last[..2], ["/b", "/c1"]);
    }
}
