//! The lock file and the extra workspace member with which a release reuses the compiled
//! dependencies of the newest release.
//!
//! Cargo reuses a dependency only at the same version and with the same features. A release keeps
//! its own versions, because they decide how it encodes files and messages. DataFusion's crates
//! encode neither, so they get the newest release's versions if those are compatible.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Result;

use crate::child;

const PACKAGE: &str = "[[package]]\n";
const MEMBER: &str = "[package]\nname = \"alluvium-features\"\nedition = \"2024\"\n";

/// Returns the lock file `released`, with the packages of `newest` for which it has no compatible
/// version. Cargo removes those that it does not need.
pub(super) fn merge_locks(newest: &str, released: &str) -> String {
    let mut merged = BTreeMap::new();
    for (name, version, entry) in packages(newest) {
        merged.insert((name, series(version)), (version, entry));
    }
    for (name, version, entry) in packages(released) {
        let kept = merged.entry((name, series(version))).or_insert((version, entry));
        if kept.0 != version && !name.starts_with("datafusion") {
            *kept = (version, entry);
        }
    }
    let header = newest.split(PACKAGE).take(1);
    header.chain(merged.values().map(|(_, entry)| *entry)).collect::<Vec<_>>().join(PACKAGE)
}

/// Returns the packages of the lock file `resolved` that `merged` does not have at that version.
pub(super) fn unlocked(merged: &str, resolved: &str) -> Vec<String> {
    let versions = |lock: &str| -> BTreeSet<String> {
        packages(lock).map(|(name, version, _)| format!("{name}@{version}")).collect()
    };
    versions(resolved).difference(&versions(merged)).cloned().collect()
}

/// Returns the manifest of a package that enables `workspace`'s features of the dependencies in
/// `lock`. It is never compiled: `--workspace` unifies the features of all members.
pub(super) fn features_manifest(workspace: &Path, lock: &str) -> Result<String> {
    let mut manifest = MEMBER.to_owned();
    for (edges, table) in [("normal", "dependencies"), ("build", "build-dependencies")] {
        let mut tree = child::cargo(&["tree", "--workspace", "--depth=1", "--no-dedupe"])?;
        tree.args(["--locked", "--prefix=none", "--format={p} {f}", "--edges", edges]);
        tree.arg("--manifest-path").arg(workspace.join("Cargo.toml"));
        manifest += &format!("[{table}]\n{}", requirements(&child::output(&mut tree)?, lock));
    }
    Ok(manifest)
}

/// Returns a line of a manifest for each package of `cargo tree` that `lock` has at that version.
fn requirements(tree: &str, lock: &str) -> String {
    let locked: BTreeSet<_> = packages(lock).map(|(name, version, _)| (name, version)).collect();
    let requirement = |line: &str| {
        let mut words = line.split(' ');
        let (name, version) = (words.next()?, words.next()?.strip_prefix('v')?);
        let version = version.split('+').next().filter(|_| locked.contains(&(name, version)))?;
        let features: Vec<&str> = words.next_back()?.split_terminator(',').collect();
        let options = format!("default-features = false, features = {features:?}");
        Some(format!("{name} = {{ version = \"{version}\", {options} }}\n"))
    };
    tree.lines().filter_map(requirement).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Returns the name, version and entry of each package of a lock file that is not a member.
fn packages(lock: &str) -> impl Iterator<Item = (&str, &str, &str)> {
    lock.split(PACKAGE).filter_map(|entry| {
        let value = |key: &str| entry.lines().find(|line| line.starts_with(key))?.split('"').nth(1);
        value("source = ")?;
        Some((value("name = ")?, value("version = ")?, entry))
    })
}

/// Returns what compatible versions have in common: the numbers up to the first that is not 0.
fn series(version: &str) -> Vec<&str> {
    let zeros = version.split('.').take_while(|number| *number == "0").count();
    version.split('.').take(zeros + 1).collect()
}

#[cfg(test)]
mod tests {
    use super::{PACKAGE, merge_locks, requirements, unlocked};

    fn lock(packages: &str) -> String {
        let entries = packages.split(' ').map(|package| {
            let (name, version) = package.split_once('@').expect("a name and a version");
            format!("{PACKAGE}name = \"{name}\"\nversion = \"{version}\"\nsource = \"r\"\n")
        });
        format!("version = 4\n{}", entries.collect::<String>())
    }

    #[test]
    fn a_release_keeps_its_versions_except_of_a_compatible_datafusion() {
        for (newest, released, merged) in [
            ("lance@11.0.0 parquet@58.5.0", "parquet@58.4.0", "lance@11.0.0 parquet@58.4.0"),
            ("openraft@0.10.2", "openraft@0.10.0-alpha.37", "openraft@0.10.0-alpha.37"),
            ("phf@0.12.1", "phf@0.11.3", "phf@0.11.3 phf@0.12.1"),
            ("datafusion@54.2.0", "datafusion@54.1.0", "datafusion@54.2.0"),
            ("datafusion@56.0.0", "datafusion@54.1.0", "datafusion@54.1.0 datafusion@56.0.0"),
        ] {
            assert_eq!(merge_locks(&lock(newest), &lock(released)), lock(merged));
        }
    }

    #[test]
    fn a_changed_version_is_reported_and_a_removed_package_is_not() {
        let merged = lock("a@1.0.0 b@1.0.0 c@1.0.0");
        assert_eq!(unlocked(&merged, &lock("a@1.0.0 b@1.0.1")), ["b@1.0.1"]);
    }

    #[test]
    fn features_are_enabled_only_for_packages_at_the_same_version() {
        let tree = "ours v0.1.0 (/a) \na v1.0.0+c x,y\n\na v1.0.0+c x,y\nb v2.0.0 (proc-macro) \nc v3.1.0 z\n";
        assert_eq!(
            requirements(tree, &lock("a@1.0.0+c b@2.0.0 c@3.0.0")),
            "a = { version = \"1.0.0\", default-features = false, features = [\"x\", \"y\"] }\n\
             b = { version = \"2.0.0\", default-features = false, features = [] }\n"
        );
    }
}
