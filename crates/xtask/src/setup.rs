//! Installs what the demonstration and the tests need on a machine that has only Rust.
//!
//! It reports what is missing and why before installing it, and prompts for a password only on a
//! terminal. If a system package cannot be installed, the error has the command to run by hand.

use crate::checks::Extent;
use crate::pins::{
    DUCKDB_PINS, KUBERNETES_PINS, LONG_PINS, PACKAGE_PINS, PYTHON_PINS, SPARK_PINS, TPCDS_PINS,
};
use crate::{child, node, ollama, ui};
use anyhow::{Context as _, Result, bail, ensure};
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::Command;

const NEXTEST_VERSION: &str = "0.9.143";
const DENY_VERSION: &str = "0.19.0";

/// What npm installs, each package with its hash; beside it is the list of those that are asked for.
const NODE_LOCK: &str = "tests/integration/clients/package-lock.json";

/// A Debian package, why it is needed, and how to see that it is there.
struct Need {
    package: &'static str,
    reason: &'static str,
    is_present: fn() -> bool,
}

const CXX: Need = Need {
    package: "g++",
    reason: "RocksDB is written in C++",
    is_present: || child::probe("c++", &["--version"]).is_some(),
};
const LIBCLANG: Need = Need {
    package: "libclang-dev",
    reason: "RocksDB's Rust bindings are generated from its header at build time",
    is_present: has_libclang,
};
const PROTOC: Need = Need {
    package: "protobuf-compiler",
    reason: "Lance generates its file metadata from protobuf files at build time",
    is_present: || is_protoc_given() || child::probe("protoc", &["--version"]).is_some(),
};
const PROTOBUF_TYPES: Need = Need {
    package: "libprotobuf-dev",
    reason: "Lance's protobuf files import the standard types",
    is_present: || is_protoc_given() || has_protobuf_types(),
};
/// What every build of the binary needs.
const BUILD: [Need; 4] = [CXX, LIBCLANG, PROTOC, PROTOBUF_TYPES];

const DPKG_DEV: Need = Need {
    package: "dpkg-dev",
    reason: "it finds the libraries that the .deb depends on",
    is_present: || child::probe("dpkg-shlibdeps", &["--version"]).is_some(),
};

const PYTHON: Need = Need {
    package: "python3",
    reason: "the tests use third-party Parquet readers and an S3 server written in Python",
    is_present: || child::probe("python3", &["--version"]).is_some(),
};
const PYTHON_VENV: Need = Need {
    package: "python3-venv",
    reason: "the Python packages are installed in a virtual environment",
    is_present: || child::probe("python3", &["-c", "import venv, ensurepip"]).is_some(),
};

const PSQL: Need = Need {
    package: "postgresql-client",
    reason: "the tests connect with psql",
    is_present: || child::probe("psql", &["--version"]).is_some(),
};
const CURL: Need = Need {
    package: "curl",
    reason: "the tests run the commands of the manual",
    is_present: || child::probe("curl", &["--version"]).is_some(),
};
const POSTGRESQL: Need = Need {
    package: "postgresql",
    reason: "the tests compare SQL results with those of PostgreSQL, and import from it",
    is_present: has_initdb,
};
const MARIADB: Need = Need {
    package: "mariadb-server-core",
    reason: "the tests import from MariaDB",
    is_present: || Path::new("/usr/sbin/mariadbd").exists(),
};
const MARIADB_CLIENT: Need = Need {
    package: "mariadb-client",
    reason: "it has tools that create and dump a MariaDB database",
    is_present: || child::probe("mariadb-dump", &["--version"]).is_some(),
};
const OPENSSL: Need = Need {
    package: "openssl",
    reason: "it makes the certificates of the databases that the tests import from",
    is_present: || child::probe("openssl", &["version"]).is_some(),
};
const CHROMIUM: Need = Need {
    package: "chromium",
    reason: "the tests drive the web console in a browser",
    is_present: || {
        std::env::var_os("ALLUVIUM_TEST_CHROMIUM").is_some()
            || Path::new("/usr/bin/chromium").exists()
    },
};
const SYSTEMD: Need = Need {
    package: "systemd",
    reason: "systemd-analyze checks the unit file",
    is_present: || child::probe("systemd-analyze", &["--version"]).is_some(),
};
const JAVA: Need = Need {
    package: "default-jdk-headless",
    reason: "the tests compile a JDBC client and run Spark",
    is_present: || child::probe("javac", &["-version"]).is_some(),
};
const JDBC: Need = Need {
    package: "libpostgresql-jdbc-java",
    reason: "the tests connect with the JDBC driver",
    is_present: || Path::new("/usr/share/java/postgresql.jar").exists(),
};
const WORDNET: Need = Need {
    package: "wordnet-base",
    reason: "the tests embed and search its definitions",
    is_present: || Path::new("/usr/share/wordnet/data.noun").exists(),
};

const ETCD: Need = Need {
    package: "etcd-server",
    reason: "the cluster benchmarks measure against it",
    is_present: || child::probe("etcd", &["--version"]).is_some(),
};
const NATS: Need = Need {
    package: "nats-server",
    reason: "the benchmark of replicated appends measures against it",
    is_present: || {
        std::env::var_os("ALLUVIUM_NATS").is_some()
            || Path::new("/usr/sbin/nats-server").exists()
            || child::probe("nats-server", &["--version"]).is_some()
    },
};

/// Makes sure that the workspace can be built.
pub(crate) fn build_tools() -> Result<()> {
    system_packages(&[])
}

/// Installs what the build needs. If sudo may prompt for a password, also the system packages of
/// the tests: the prompt would be lost in the output of the build.
pub(crate) fn before_build(extent: Extent) -> Result<()> {
    if privilege() == Some(&["sudo"]) { test_packages(extent) } else { build_tools() }
}

fn test_packages(extent: Extent) -> Result<()> {
    let mut needs = vec![PYTHON, PYTHON_VENV, PSQL, CURL, POSTGRESQL, CHROMIUM];
    needs.extend([MARIADB, MARIADB_CLIENT, OPENSSL]);
    if extent == Extent::All {
        needs.extend([JAVA, JDBC, WORDNET, SYSTEMD]);
    }
    system_packages(&needs)
}

/// Makes sure that the packages can be built.
pub(crate) fn dist_tools() -> Result<()> {
    system_packages(&[DPKG_DEV, PYTHON, PYTHON_VENV])
}

/// Makes sure that `cargo deny` can run.
pub(crate) fn cargo_deny() -> Result<()> {
    cargo_plugin("deny", DENY_VERSION, "checks the licenses and sources of dependencies")
}

/// Makes sure that the tests of `extent` can run; returns the Python interpreter for the
/// interoperability tests.
pub(crate) fn test_tools(extent: Extent) -> Result<PathBuf> {
    test_packages(extent)?;
    cargo_plugin("nextest", NEXTEST_VERSION, "runs each test in its own process")?;
    let interpreter = python()?;
    if given_python().is_none() {
        add_pins(&interpreter, &PACKAGE_PINS)?;
        crate::client_tools::install_dbt(&interpreter)?;
    }
    if extent == Extent::Quick {
        return Ok(interpreter);
    }
    ollama::install()?;
    if given_python().is_none() {
        add_pins(&interpreter, &LONG_PINS)?;
        add_pins(&interpreter, &SPARK_PINS)?;
        add_pins(&interpreter, &KUBERNETES_PINS)?;
        node_packages()?;
        crate::client_tools::install(&interpreter)?;
    }
    Ok(interpreter)
}

/// Makes sure that every peer of the benchmarks can run; returns the Python interpreter that has them.
pub(crate) fn bench_tools() -> Result<PathBuf> {
    system_packages(&[PYTHON, PYTHON_VENV, POSTGRESQL, MARIADB, MARIADB_CLIENT, OPENSSL])?;
    let interpreter = python()?;
    if given_python().is_none() {
        add_pins(&interpreter, &LONG_PINS)?;
        add_pins(&interpreter, &TPCDS_PINS)?;
        add_pins(&interpreter, &PACKAGE_PINS)?;
    }
    Ok(interpreter)
}

/// Makes sure that the recall benchmark has its data and its peer.
pub(crate) fn bench_recall_tools() -> Result<()> {
    system_packages(&[WORDNET])?;
    crate::client_tools::PGVECTOR.install()?;
    ollama::install()
}

/// Makes sure that the peers of the replicated appends can run.
pub(crate) fn bench_events_tools() -> Result<()> {
    system_packages(&[ETCD, NATS])
}

/// Makes sure that the peers of the cluster benchmarks can run.
pub(crate) fn bench_cluster_tools() -> Result<()> {
    system_packages(&[ETCD])
}

/// Installs what is missing of [`BUILD`] and of `more`.
fn system_packages(more: &[Need]) -> Result<()> {
    let missing: Vec<&Need> =
        BUILD.iter().chain(more).filter(|need| !(need.is_present)()).collect();
    if missing.is_empty() {
        return Ok(());
    }
    for need in &missing {
        ui::warn(&format!("missing: {} ({})", need.package, need.reason));
    }
    let packages: Vec<&str> = missing.iter().map(|need| need.package).collect();
    let by_hand = format!("apt-get update && apt-get install -y {}", packages.join(" "));
    ensure!(
        child::probe("apt-get", &["--version"]).is_some(),
        manual(&by_hand, "apt-get not found")
    );
    let Some(prefix) = privilege() else {
        bail!(manual(&by_hand, "installing packages needs root"))
    };
    let update = apt(prefix, &["update"]);
    let mut install = vec!["install", "-y", "--no-install-recommends"];
    install.extend(&packages);
    update
        .and_then(|()| apt(prefix, &install))
        .with_context(|| manual(&by_hand, "apt-get failed"))?;
    let absent = missing.iter().find(|need| !(need.is_present)());
    ensure!(
        absent.is_none(),
        "installed, but still not found: {}",
        absent.map_or("", |n| n.package)
    );
    Ok(())
}

fn manual(command: &str, why: &str) -> String {
    format!("{why}: run `{command}` as root (or the equivalent for your system), then try again")
}

/// Returns what to put before `apt-get`: nothing for root, `sudo` where it can work.
fn privilege() -> Option<&'static [&'static str]> {
    let is_root = child::probe("id", &["-u"]).is_some_and(|id| id.trim() == "0");
    if is_root {
        return Some(&[]);
    }
    if child::probe("sudo", &["-n", "true"]).is_some() {
        return Some(&["sudo", "-n"]);
    }
    let can_ask = std::io::stdin().is_terminal() && child::probe("sudo", &["--version"]).is_some();
    can_ask.then_some(&["sudo"])
}

fn apt(prefix: &[&str], args: &[&str]) -> Result<()> {
    // `env` carries the variable through sudo, which clears the environment.
    let words = [prefix, &["env", "DEBIAN_FRONTEND=noninteractive", "apt-get"], args].concat();
    let (program, rest) = words.split_first().context("a command has a first word")?;
    child::run(Command::new(program).args(rest))
}

/// Whether the user chose a compiler of protobuf files, in the variable that Lance's build reads.
fn is_protoc_given() -> bool {
    std::env::var_os("PROTOC").is_some()
}

/// Whether protoc finds the standard types, wherever it is installed.
fn has_protobuf_types() -> bool {
    child::probe("protoc", &["--descriptor_set_out=/dev/null", "google/protobuf/empty.proto"])
        .is_some()
}

/// Whether any version of the PostgreSQL server is installed. Debian keeps it off the `PATH`.
fn has_initdb() -> bool {
    let versions = Path::new("/usr/lib/postgresql");
    names_in(versions).iter().any(|version| versions.join(version).join("bin/initdb").exists())
}

/// Whether both libclang and its own C headers are installed; the library alone cannot parse anything.
fn has_libclang() -> bool {
    if std::env::var_os("LIBCLANG_PATH").is_some() {
        return true;
    }
    let mut libraries: Vec<PathBuf> =
        ["/usr/lib", "/usr/lib64", "/usr/local/lib"].iter().map(PathBuf::from).collect();
    let mut headers: Vec<PathBuf> = vec!["/usr/lib/clang".into(), "/usr/lib64/clang".into()];
    for name in names_in(Path::new("/usr/lib")) {
        let directory = Path::new("/usr/lib").join(&name);
        if name.starts_with("llvm-") {
            libraries.push(directory.join("lib"));
            headers.push(directory.join("lib/clang"));
        } else if name.ends_with("-linux-gnu") {
            libraries.push(directory);
        }
    }
    let has_header = |directory: &PathBuf| {
        let versions = names_in(directory);
        versions.iter().any(|version| directory.join(version).join("include/stddef.h").exists())
    };
    libraries.iter().any(|directory| names_in(directory).iter().any(|name| is_libclang(name)))
        && headers.iter().any(has_header)
}

fn is_libclang(name: &str) -> bool {
    let is_library = name.starts_with("libclang.so") || name.starts_with("libclang-");
    is_library && name.contains(".so") && !name.starts_with("libclang-cpp")
}

fn names_in(directory: &Path) -> Vec<String> {
    let Ok(entries) = std::fs::read_dir(directory) else { return Vec::new() };
    entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// Installs `cargo-<name>` from source, unless any version of it is present.
fn cargo_plugin(name: &str, version: &str, reason: &str) -> Result<()> {
    let present = child::cargo(&[name, "--version"])?.output();
    if present.is_ok_and(|output| output.status.success()) {
        return Ok(());
    }
    let package = format!("cargo-{name}");
    ui::warn(&format!("missing: {package} ({reason})"));
    child::run(&mut child::cargo(&["install", &package, "--locked", "--version", version])?)
}

/// Returns the interpreter that somebody chose: nothing is installed for it, nor beside it.
fn given_python() -> Option<PathBuf> {
    std::env::var_os("ALLUVIUM_PYTHON").map(PathBuf::from)
}

/// Returns an interpreter with the pinned readers, from a virtual environment in the cache directory.
fn python() -> Result<PathBuf> {
    if let Some(given) = given_python() {
        return Ok(given);
    }
    let directory = child::cache_dir()?.join("venv");
    let interpreter = directory.join("bin/python");
    let apart = directory.join("duckdb-delta");
    let is_apart = |(name, version): &(&str, &str)| {
        apart.join(format!("{}-{version}.dist-info", name.replace('-', "_"))).exists()
    };
    if has_pins(&interpreter, &PYTHON_PINS) && DUCKDB_PINS.iter().all(is_apart) {
        return Ok(interpreter);
    }
    let wanted = requirements(&PYTHON_PINS).join(" ");
    ui::warn(&format!("missing: {wanted} in {}", directory.display()));
    child::run(Command::new("python3").args(["-m", "venv", "--clear"]).arg(&directory))?;
    pip_install(&interpreter, &PYTHON_PINS)?;
    let mut install = Command::new(&interpreter);
    install.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--target"]);
    child::run(install.arg(&apart).args(requirements(&DUCKDB_PINS)))?;
    Ok(interpreter)
}

/// Installs the locked npm packages of the client tests in the Python environment.
fn node_packages() -> Result<()> {
    let environment = child::cache_dir()?.join("venv");
    let lock = child::root()?.join(NODE_LOCK);
    if has_locked(&environment, &lock)? {
        return Ok(());
    }
    let packages = environment.join("node_modules");
    ui::warn(&format!("missing: the packages of {NODE_LOCK} in {}", packages.display()));
    if packages.exists() {
        // Else those of another lock would be taken for those of this one when npm fails.
        std::fs::remove_dir_all(&packages).context("remove the old npm packages")?;
    }
    for file in [lock.with_file_name("package.json"), lock.clone()] {
        let name = file.file_name().context("a file has a name")?;
        std::fs::copy(&file, environment.join(name))
            .with_context(|| format!("copy {}", file.display()))?;
    }
    let mut install = node::npm()?;
    install.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefix"]);
    child::run(install.arg(&environment))?;
    ensure!(
        has_locked(&environment, &lock)?,
        "npm succeeded but wrote no package list in {}",
        packages.display()
    );
    Ok(())
}

/// Whether npm has installed all that the lock names: it writes its own list last.
fn has_locked(environment: &Path, lock: &Path) -> Result<bool> {
    let asked = std::fs::read(lock).with_context(|| format!("read {}", lock.display()))?;
    let installed = std::fs::read(environment.join("package-lock.json"));
    let is_whole = environment.join("node_modules/.package-lock.json").exists();
    Ok(is_whole && installed.is_ok_and(|installed| installed == asked))
}

/// Installs `pins` in the interpreter's environment, unless it has them.
pub(crate) fn add_pins(interpreter: &Path, pins: &[(&str, &str)]) -> Result<()> {
    if has_pins(interpreter, pins) {
        return Ok(());
    }
    ui::warn(&format!("missing: {} for {}", requirements(pins).join(" "), interpreter.display()));
    pip_install(interpreter, pins)
}

fn pip_install(interpreter: &Path, pins: &[(&str, &str)]) -> Result<()> {
    let mut install = Command::new(interpreter);
    install.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]);
    child::run(install.args(requirements(pins)))?;
    let found = has_pins(interpreter, pins);
    ensure!(
        found,
        "pip succeeded but {} cannot find {}",
        interpreter.display(),
        requirements(pins).join(" ")
    );
    Ok(())
}

fn requirements(pins: &[(&str, &str)]) -> Vec<String> {
    pins.iter().map(|(name, version)| format!("{name}=={version}")).collect()
}

fn has_pins(interpreter: &Path, pins: &[(&str, &str)]) -> bool {
    let checks: Vec<String> = pins
        .iter()
        .map(|(name, version)| {
            // What stands in brackets are parts of the package.
            let package = name.split('[').next().unwrap_or(name);
            format!("assert m.version('{package}') == '{version}'")
        })
        .collect();
    let script = format!("import importlib.metadata as m\n{}", checks.join("\n"));
    interpreter.exists() && child::probe(&interpreter.to_string_lossy(), &["-c", &script]).is_some()
}

#[cfg(test)]
mod tests {
    use super::{NODE_LOCK, has_locked, is_libclang};
    use crate::child;

    #[test]
    fn the_c_interface_of_clang_is_told_from_the_cpp_one() {
        for name in ["libclang.so", "libclang.so.1", "libclang-14.so", "libclang-14.so.1"] {
            assert!(is_libclang(name), "{name}");
        }
        for name in ["libclang-cpp.so.14", "libclang-common.a", "libclangAST.so"] {
            assert!(!is_libclang(name), "{name}");
        }
    }

    #[test]
    fn the_packages_of_npm_come_from_the_registry_of_whoever_installs_them() {
        let lock = child::root().expect("the checkout").join(NODE_LOCK);
        let text = std::fs::read_to_string(&lock).expect("the lock");
        assert!(text.contains("\"integrity\": \"sha512-"), "each has its hash");
        assert!(!text.contains("://"), "npm install --omit-lockfile-registry-resolved");
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "files that only this test reads")]
    fn packages_of_another_lock_or_of_a_run_that_was_cut_do_not_count() {
        let directory = std::env::temp_dir().join(format!("alluvium-npm-{}", std::process::id()));
        let asked = directory.join("asked.json");
        std::fs::create_dir_all(directory.join("node_modules")).expect("a directory");
        std::fs::write(&asked, "new").expect("the lock");
        let mut found = Vec::new();
        for (name, text) in [
            ("package-lock.json", "new"),
            ("node_modules/.package-lock.json", "npm's own"),
            ("package-lock.json", "old"),
        ] {
            std::fs::write(directory.join(name), text).expect("a file");
            found.push(has_locked(&directory, &asked).expect("the lock is read"));
        }
        std::fs::remove_dir_all(&directory).expect("is removed");
        assert_eq!(found, [false, true, false]);
    }
}
