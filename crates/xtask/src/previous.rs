//! Builds of earlier revisions, for upgrade tests. Each is built once and kept in the target
//! directory.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::binary::{Build, CLI, release_cargo};
use crate::child;
use crate::jepsen::{keep, kept};

mod shared_dependencies;

/// The releases, which every later one must be able to upgrade from.
const FIRST_RELEASE: &str = "63615a1";
const SECOND_RELEASE: &str = "356b83f5";
const THIRD_RELEASE: &str = "9db9ac46";
/// The release whose dependencies the others reuse.
const NEWEST_RELEASE: &str = THIRD_RELEASE;
/// The unity build of RocksDB, which the first release lacks, and what it needs in the manifest.
const ROCKSDB_SCRIPT: &str = "crates/metastore/build.rs";
const ROCKSDB_DEPENDENCIES: &str = r#"
[build-dependencies.cc]
version = "1"
[dependencies.librocksdb-sys]
version = "0.17"
default-features = false
[dependencies.lz4-sys]
version = "1"
"#;
/// What the third release's engine needs to compile with Rust 1.100.
const ENGINE_ROOT: &str = "crates/engine/src/lib.rs";
const RECURSION_LIMIT: &str = "#![recursion_limit = \"256\"]\n";
/// Programs that use the stable Rust API. They must compile against the second release too.
const API_PROGRAMS: &str = "tests/integration/tests/it/api";
/// Where they are compiled in a checkout of that release, and the root of that example.
const API_EXAMPLE: &str = "tests/integration/examples/api";
const API_MAIN: &str = "#[path = \"mod.rs\"]\nmod api;\nfn main() {}\n";
/// What they use beyond the dependencies that the integration tests had in that release.
const API_DEPENDENCIES: &str = "
[dev-dependencies.alluvium-client]
workspace = true
[dev-dependencies.alluvium-lance]
workspace = true
";

/// Returns the directory that has an unoptimized binary of each release, named
/// `alluvium-<commit>-debug`. Fails if the API programs do not compile against the second release.
pub(crate) fn released() -> Result<PathBuf> {
    build_first_release()?;
    build_second_release()?;
    build_third_release()?;
    kept("")
}

fn build_first_release() -> Result<()> {
    if kept_binary(FIRST_RELEASE)?.exists() {
        return Ok(());
    }
    let tree = Worktree::of_release(FIRST_RELEASE)?;
    tree.write(ROCKSDB_SCRIPT, &Worktree::of_newest_release()?.read(ROCKSDB_SCRIPT)?)?;
    tree.append("crates/metastore/Cargo.toml", ROCKSDB_DEPENDENCIES)?;
    build_release(&tree, FIRST_RELEASE, &[]).with_context(|| format!("build {FIRST_RELEASE}"))
}

/// Builds the binary and the API programs, unless it was done with the same programs.
#[expect(clippy::disallowed_methods, reason = "a lost file costs only a rebuild")]
fn build_second_release() -> Result<()> {
    let stamp = kept(&format!("api-{SECOND_RELEASE}.txt"))?;
    let programs = read_sources(&child::root()?.join(API_PROGRAMS), Path::new(""))?;
    let content = format!("{programs:?}");
    let is_checked = fs::read_to_string(&stamp).is_ok_and(|built| built == content);
    if is_checked && kept_binary(SECOND_RELEASE)?.exists() {
        return Ok(());
    }
    let tree = Worktree::of_release(SECOND_RELEASE)?;
    tree.add_api_example(&programs)?;
    build_release(&tree, SECOND_RELEASE, &["--example=api"])
        .with_context(|| format!("build {SECOND_RELEASE}, and {API_PROGRAMS} against it"))?;
    fs::write(&stamp, content).with_context(|| format!("write {}", stamp.display()))
}

fn build_third_release() -> Result<()> {
    if kept_binary(THIRD_RELEASE)?.exists() {
        return Ok(());
    }
    let tree = Worktree::of_release(THIRD_RELEASE)?;
    tree.write(ENGINE_ROOT, &(RECURSION_LIMIT.to_owned() + &tree.read(ENGINE_ROOT)?))?;
    build_release(&tree, THIRD_RELEASE, &[]).with_context(|| format!("build {THIRD_RELEASE}"))
}

/// Builds a release's binary and `targets` in our target directory, with our flags and profiles
/// and the newest release's features, so that each version of a dependency is compiled once.
#[expect(clippy::disallowed_methods, reason = "a lost file costs only a rebuild")]
fn build_release(tree: &Worktree, commit: &str, targets: &[&str]) -> Result<()> {
    tree.tell_apart(commit)?;
    tree.adopt_profiles()?;
    tree.share_dependencies()?;
    // Cargo starts in our checkout, and so reads our configuration.
    let mut build = child::cargo(&["build", "--locked", "--workspace", "--bin=alluvium"])?;
    build.arg("--manifest-path").arg(tree.path.join("Cargo.toml")).env("CARGO_INCREMENTAL", "0");
    // The released binary takes the place of ours, if we have one.
    let (binary, kept) = (Build::Dev.path("alluvium")?, kept_binary(commit)?);
    let ours = binary.with_extension("current");
    drop(fs::rename(&binary, &ours));
    let built = child::run(build.args(targets))
        .and_then(|()| fs::rename(&binary, kept).context("keep the binary"));
    drop(fs::rename(ours, &binary).or_else(|_| fs::remove_file(&binary)));
    built
}

fn read_ours(path: &str) -> Result<String> {
    fs::read_to_string(child::root()?.join(path)).with_context(|| format!("read {path}"))
}

fn kept_binary(commit: &str) -> Result<PathBuf> {
    kept(&format!("alluvium-{commit}-debug"))
}

/// Returns the text of each file below `directory`, by its path from `root`.
fn read_sources(root: &Path, directory: &Path) -> Result<BTreeMap<PathBuf, String>> {
    let (listed, mut sources) = (root.join(directory), BTreeMap::new());
    for entry in fs::read_dir(&listed).with_context(|| format!("list {}", listed.display()))? {
        let entry = entry?;
        let name = directory.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            sources.extend(read_sources(root, &name)?);
        } else {
            let text = fs::read_to_string(entry.path());
            sources.insert(name, text.with_context(|| format!("read {}", entry.path().display()))?);
        }
    }
    Ok(sources)
}

/// Builds the program of an earlier revision, unless that was done before. It has a worktree of its own for as long as that
/// takes, and the same target directory: libraries that both revisions have in the same version are compiled once.
pub(crate) fn build(revision: &str) -> Result<PathBuf> {
    let commit = format!("{revision}^{{commit}}");
    let named = ["rev-parse", "--verify", "--quiet", "--end-of-options", &commit];
    let commit = child::output(git()?.args(named))
        .with_context(|| format!("`{revision}` is not a git revision"))?;
    let commit = commit.trim();
    let name = format!("alluvium-{commit}");
    let copy = kept(&name)?;
    if copy.exists() {
        return Ok(copy);
    }
    let tree = Worktree::add(kept("previous")?, commit)?;
    tree.tell_apart(commit)?;
    let mut build = release_cargo(&[CLI])?;
    if !tree.path.join(ROCKSDB_SCRIPT).exists() {
        // That revision has no unity build, and may inherit the configuration that selects it.
        build.env("ROCKSDB_COMPILE", "1");
    }
    child::run(build.current_dir(&tree.path))?;
    keep("release", &name)
}

fn git() -> Result<Command> {
    let mut git = Command::new("git");
    git.current_dir(child::root()?);
    Ok(git)
}

/// A checkout of an earlier revision. It is removed when it is dropped.
struct Worktree {
    path: PathBuf,
}

impl Worktree {
    fn add(path: PathBuf, commit: &str) -> Result<Self> {
        let tree = Self { path };
        // What a run that was killed left.
        tree.remove();
        child::run(git()?.args(["worktree", "add", "--detach"]).arg(&tree.path).arg(commit))?;
        Ok(tree)
    }

    fn of_release(commit: &str) -> Result<Self> {
        Self::of_release_in("released", commit)
    }

    fn of_newest_release() -> Result<Self> {
        Self::of_release_in("newest", NEWEST_RELEASE)
    }

    fn of_release_in(directory: &str, commit: &str) -> Result<Self> {
        Self::add(kept(directory)?, commit).with_context(|| {
            format!("check out {commit}; a shallow clone needs `git fetch --unshallow`")
        })
    }

    /// Replaces the revision's profiles with ours. Cargo compiles a dependency once for each.
    fn adopt_profiles(&self) -> Result<()> {
        let (rest, _) = split_profiles(&self.read("Cargo.toml")?);
        let (_, profiles) = split_profiles(&read_ours("Cargo.toml")?);
        self.write("Cargo.toml", &(rest + &profiles))
    }

    fn share_dependencies(&self) -> Result<()> {
        let newest = Self::of_newest_release()?;
        let locks = (newest.read("Cargo.lock")?, self.read("Cargo.lock")?);
        let lock = shared_dependencies::merge_locks(&locks.0, &locks.1);
        let features = shared_dependencies::features_manifest(&newest.path, &lock)?;
        self.write("Cargo.lock", &lock)?;
        self.write("crates/features/Cargo.toml", &features)?;
        self.write("crates/features/src/lib.rs", "")?;
        let mut resolve = child::cargo(&["update", "--workspace", "--quiet", "--manifest-path"])?;
        child::run(resolve.arg(self.path.join("Cargo.toml")))?;
        let changed = shared_dependencies::unlocked(&lock, &self.read("Cargo.lock")?);
        ensure!(
            changed.is_empty(),
            "Cargo chose versions that are not locked: {}",
            changed.join(", ")
        );
        Ok(())
    }

    fn add_api_example(&self, programs: &BTreeMap<PathBuf, String>) -> Result<()> {
        self.append("tests/integration/Cargo.toml", API_DEPENDENCIES)?;
        let example = Path::new(API_EXAMPLE);
        for (name, text) in programs {
            self.write(example.join(name), text)?;
        }
        self.write(example.join("main.rs"), API_MAIN)
    }

    /// Gives the revision's crates a version of their own. Otherwise Cargo would later take their
    /// artifacts for ours.
    fn tell_apart(&self, commit: &str) -> Result<()> {
        let manifest = with_version_of(&self.read("Cargo.toml")?, commit)
            .with_context(|| format!("{commit} has no `workspace.package.version`"))?;
        self.write("Cargo.toml", &manifest)
    }

    fn read(&self, path: &str) -> Result<String> {
        let path = self.path.join(path);
        fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))
    }

    #[expect(clippy::disallowed_methods, reason = "the checkout is gone soon")]
    fn write(&self, path: impl AsRef<Path>, text: &str) -> Result<()> {
        let path = self.path.join(path);
        fs::create_dir_all(path.parent().context("a file is in a directory")?)?;
        fs::write(&path, text).with_context(|| format!("write {}", path.display()))
    }

    fn append(&self, path: &str, text: &str) -> Result<()> {
        self.write(path, &(self.read(path)? + text))
    }

    fn remove(&self) {
        let removed = git()
            .map(|mut git| git.args(["worktree", "remove", "--force"]).arg(&self.path).output());
        // Where there is none, that is what was wanted; what stays is said by the next `add`.
        drop(removed);
    }
}

impl Drop for Worktree {
    fn drop(&mut self) {
        self.remove();
    }
}

/// Returns a workspace's manifest whose crates have a version that names a commit.
fn with_version_of(manifest: &str, commit: &str) -> Option<String> {
    let (before, rest) = manifest.split_once("[workspace.package]")?;
    let (fields, rest) = rest.split_once("\nversion = \"")?;
    let (version, rest) = rest.split_once('"')?;
    let is_own = !fields.contains("\n[");
    is_own.then(|| {
        format!("{before}[workspace.package]{fields}\nversion = \"{version}+{commit}\"{rest}")
    })
}

/// Returns a manifest without its `[profile.*]` tables, and those tables.
fn split_profiles(manifest: &str) -> (String, String) {
    let (mut rest, mut profiles, mut is_profile) = (String::new(), String::new(), false);
    for line in manifest.lines() {
        if line.starts_with('[') {
            is_profile = line.starts_with("[profile.");
        }
        let part = if is_profile { &mut profiles } else { &mut rest };
        part.extend([line, "\n"]);
    }
    (rest, profiles)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profiles_are_split_from_the_tables_around_them() {
        let (rest, profiles) = split_profiles("[a]\nx = 1\n[profile.dev]\ny = 2\n[b]\nz = 3");
        assert_eq!(rest, "[a]\nx = 1\n[b]\nz = 3\n");
        assert_eq!(profiles, "[profile.dev]\ny = 2\n");
    }

    #[test]
    fn the_crates_of_an_earlier_revision_have_a_version_of_their_own() {
        let manifest = |version: &str| {
            format!(
                "[workspace]\n[workspace.package]\nedition = \"2024\"\nversion = \"{version}\"\n[x]\n"
            )
        };
        assert_eq!(with_version_of(&manifest("0.1.0"), "c0ffee"), Some(manifest("0.1.0+c0ffee")));
        let other = "[workspace.package]\nedition = \"2024\"\n[x]\nversion = \"1\"\n";
        assert_eq!(with_version_of(other, "c0ffee"), None);
        let root = child::root().expect("a checkout").join("Cargo.toml");
        let own = fs::read_to_string(root).expect("a manifest");
        assert!(with_version_of(&own, "c0ffee").is_some_and(|text| text.contains("+c0ffee\"")));
    }
}
