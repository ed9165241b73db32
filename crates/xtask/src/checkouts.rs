//! Checkouts that share a target directory.
//!
//! Cargo gives our crates the same artifacts in every checkout and compares only modification times,
//! so it would take the newer build of another checkout for ours. A switch therefore sets the
//! build directories of our crates aside, and a switch back restores them.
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
/// The directory in the target directory that has the builds of the checkout before that one.
const PARKED: &str = "parked";
/// Cargo builds it before the switch, so its build may be of either checkout.
const XTASK: &str = "alluvium-xtask";
/// Deleted checkouts stay listed, because continuous integration clones to the same path again.
const CHECKOUTS_MAX: usize = 16;

/// Keeps the next build from using our crates as another checkout has built them.
pub(crate) fn enter() -> Result<()> {
    let target = child::target_dir()?;
    switch(&target, &child::root()?.to_string_lossy())
        .with_context(|| format!("record the checkout in {}", target.display()))
}

#[expect(clippy::disallowed_methods, reason = "a lost record costs only a rebuild")]
fn switch(target: &Path, checkout: &str) -> std::io::Result<()> {
    let (parked, leaving) = (target.join(PARKED), target.join("parking"));
    let last = fs::read_to_string(target.join(LAST)).unwrap_or_default();
    if last == checkout {
        return Ok(());
    }
    fs::create_dir_all(target)?;
    // If the switch is interrupted, the builds belong to no checkout.
    fs::write(target.join(LAST), "")?;
    remove(&leaving)?;
    move_builds(target, &leaving)?;
    if fs::read_to_string(parked.join(LAST)).is_ok_and(|owner| owner == checkout) {
        move_builds(&parked, target)?;
    }
    remove(&parked)?;
    fs::write(leaving.join(LAST), last)?;
    fs::rename(leaving, parked)?;
    fs::write(target.join(LAST), checkout)
}

/// Moves the build directories of our crates, and removes that of xtask.
#[expect(clippy::disallowed_methods, reason = "a lost build costs only a rebuild")]
fn move_builds(from: &Path, to: &Path) -> std::io::Result<()> {
    for profile in ["debug", "optimized", "release", "distribution"] {
        let [from, to] = [from, to].map(|root| root.join(profile).join("build"));
        fs::create_dir_all(&from)?;
        fs::create_dir_all(&to)?;
        for package in fs::read_dir(&from)? {
            let name = package?.file_name();
            if name == XTASK {
                remove(&from.join(&name))?;
            } else if name.to_string_lossy().starts_with("alluvium-") {
                fs::rename(from.join(&name), to.join(&name))?;
            }
        }
    }
    Ok(())
}

fn remove(directory: &Path) -> std::io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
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
    fn a_checkout_finds_only_its_own_builds_of_our_crates_and_all_of_dependencies() {
        let target = std::env::temp_dir().join(format!("alluvium-switch-{}", std::process::id()));
        let packages = ["alluvium-cli", "alluvium-xtask", "tokio"];
        let paths = packages.map(|it| target.join("release/build").join(it));
        // Each build leaves a directory that is named after its checkout.
        let found = ["a", "a", "b", "a", "c", "b"].map(|checkout| {
            switch(&target, checkout).expect("is recorded");
            let builders = paths.each_ref().map(|path| {
                String::from_iter(["a", "b", "c"].into_iter().filter(|it| path.join(it).exists()))
            });
            for path in &paths {
                fs::create_dir_all(path.join(checkout)).expect("a directory");
            }
            builders.join(",")
        });
        fs::remove_dir_all(&target).expect("is removed");
        assert_eq!(found, [",,", "a,a,a", ",,a", "a,,ab", ",,ab", ",,abc"]);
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
