//! Packages of the binary: a tarball, a Debian package and a wheel, for this architecture.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};

use crate::{binary, checkouts, child, conda, glibc, setup, ui, wheel};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const DOCUMENTS: [&str; 2] = ["README.md", "LICENSE"];
const WORKFLOW: &str = ".github/workflows/release.yml";
const ACTIONLINT: conda::Program = conda::Program {
    name: "actionlint",
    binary: "actionlint",
    version: "1.7.12",
    build: "*",
    companions: &[],
    reason: "it checks the release workflow",
    variable: "ALLUVIUM_TEST_ACTIONLINT",
};

struct Packages {
    tarball: PathBuf,
    deb: PathBuf,
    wheel: PathBuf,
}

/// Packages the smallest binary, or one that was built on a system with an older glibc.
pub(crate) fn run(args: &[String]) -> Result<()> {
    let (given, glibc) = match args {
        [] => (None, None),
        [first, binary, second, glibc] if first == "--binary" && second == "--glibc" => {
            let binary = fs::canonicalize(binary).with_context(|| format!("find {binary}"))?;
            glibc::check(&binary, glibc)?;
            (Some(binary), Some(glibc.as_str()))
        }
        _ => bail!("usage: cargo xtask dist [--binary FILE --glibc VERSION]"),
    };
    setup::dist_tools()?;
    let binary = given.map_or_else(binary::distribution, Ok)?;
    check_commit(&binary)?;
    let packages = package(&binary, glibc, &child::target_dir()?.join("dist"))?;
    for path in [&packages.tarball, &packages.deb, &packages.wheel] {
        ui::say(&format!("{} ({} MB)", path.display(), path.metadata()?.len() / 1_000_000));
    }
    let fits = packages.wheel.metadata()?.len() < wheel::BYTES_MAX;
    ensure!(fits, "the wheel is above PyPI's limit of {} bytes", wheel::BYTES_MAX);
    Ok(())
}

/// Refuses a binary of another commit, which plain Cargo may have left in a shared target directory.
fn check_commit(binary: &Path) -> Result<()> {
    let is_checkout = child::root()?.join(".git").exists();
    let commit = child::probe("git", &["rev-parse", "--short=7", "HEAD"]).filter(|_| is_checkout);
    let Some(commit) = commit else { return Ok(()) };
    let version = child::output(Command::new(binary).arg("--version"))?;
    ensure!(
        version.contains(commit.trim()),
        "the release binary is {}, but the checkout is at {}: delete {} and run this again",
        version.trim(),
        commit.trim(),
        child::target_dir()?.join(checkouts::LAST).display()
    );
    Ok(())
}

/// Packages the binary of the tests, and runs the demonstration or an example from each package.
pub(crate) fn check(build: binary::Build) -> Result<()> {
    setup::dist_tools()?;
    let out = child::target_dir()?.join("dist-check");
    let packages = package(&build.binary("alluvium")?, None, &out)?;
    child::run(Command::new("tar").arg("-xf").arg(&packages.tarball).arg("-C").arg(&out))?;
    child::run(Command::new("dpkg-deb").arg("--extract").arg(&packages.deb).arg(out.join("root")))?;
    for installed in [out.join(tarball_name()).join("alluvium"), out.join("root/usr/bin/alluvium")]
    {
        child::run(
            Command::new(installed).arg("demo").env_clear().env("HOME", &out).current_dir(&out),
        )?;
    }
    wheel::check(&packages.wheel, &out)?;
    fs::remove_dir_all(&out).with_context(|| format!("remove {}", out.display()))
}

/// Lints the workflow that builds a release's packages.
pub(crate) fn check_workflow() -> Result<()> {
    child::run(Command::new(ACTIONLINT.install()?).arg(WORKFLOW).current_dir(child::root()?))
}

/// Replaces the directory `out` with one that has the packages of `binary`, which needs `glibc`,
/// or else that of this system.
fn package(binary: &Path, glibc: Option<&str>, out: &Path) -> Result<Packages> {
    if out.exists() {
        fs::remove_dir_all(out).with_context(|| format!("remove {}", out.display()))?;
    }
    let work = out.join("work");
    let contents = work.join(tarball_name());
    let stripped = contents.join("alluvium");
    install(binary, &stripped, "755")?;
    child::run(Command::new("strip").arg(&stripped))?;
    for name in DOCUMENTS {
        install(&child::root()?.join(name), &contents.join(name), "644")?;
    }
    let tarball = out.join(format!("{}.tar.gz", tarball_name()));
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", "--sort=name", "-czf"]).arg(&tarball);
    child::run(tar.arg("-C").arg(&work).arg(tarball_name()))?;
    let deb = deb(&contents, &work, out)?;
    let wheel = wheel::build(&stripped, glibc, &work, out)?;
    fs::remove_dir_all(&work).with_context(|| format!("remove {}", work.display()))?;
    Ok(Packages { tarball, deb, wheel })
}

fn tarball_name() -> String {
    format!("alluvium-{VERSION}-{}-{}", std::env::consts::ARCH, std::env::consts::OS)
}

#[expect(clippy::disallowed_methods, reason = "scratch files need not survive a crash")]
fn deb(contents: &Path, work: &Path, out: &Path) -> Result<PathBuf> {
    let root = work.join("debian/alluvium");
    let binary = root.join("usr/bin/alluvium");
    install(&contents.join("alluvium"), &binary, "755")?;
    install(&contents.join("README.md"), &root.join("usr/share/doc/alluvium/README.md"), "644")?;
    install(&contents.join("LICENSE"), &root.join("usr/share/doc/alluvium/copyright"), "644")?;
    let metadata = root.join("DEBIAN");
    fs::create_dir(&metadata)?;
    // dpkg-deb refuses the mode that a strict umask gives.
    fs::set_permissions(&metadata, fs::Permissions::from_mode(0o755))?;

    // dpkg-shlibdeps works only in what looks like a source package.
    fs::write(
        work.join("debian/control"),
        "Source: alluvium\n\nPackage: alluvium\nArchitecture: any\n",
    )?;
    let depends =
        child::output(Command::new("dpkg-shlibdeps").arg("-O").arg(&binary).current_dir(work))?;
    let depends = depends
        .trim()
        .strip_prefix("shlibs:Depends=")
        .context("dpkg-shlibdeps printed no dependencies")?;
    let architecture = child::output(Command::new("dpkg").arg("--print-architecture"))?;
    let architecture = architecture.trim();
    let kibibytes = binary.metadata()?.len().div_ceil(1024);
    let control = format!(
        "Package: alluvium\n\
         Version: {VERSION}\n\
         Architecture: {architecture}\n\
         Maintainer: The Alluvium project\n\
         Installed-Size: {kibibytes}\n\
         Depends: {depends}\n\
         Section: database\n\
         Priority: optional\n\
         Description: replicated lakehouse on a Raft log\n \
         The server and its command line, in one binary. Start with `alluvium demo`.\n"
    );
    fs::write(metadata.join("control"), control)?;
    let deb = out.join(format!("alluvium_{VERSION}_{architecture}.deb"));
    let mut build = Command::new("dpkg-deb");
    child::run(build.args(["--root-owner-group", "-Zgzip", "--build"]).arg(&root).arg(&deb))?;
    Ok(deb)
}

/// Copies a file and creates its directories, with modes that do not depend on the umask.
fn install(from: &Path, to: &Path, mode: &str) -> Result<()> {
    child::output(Command::new("install").args(["-D", "-m", mode]).arg(from).arg(to)).map(drop)
}
