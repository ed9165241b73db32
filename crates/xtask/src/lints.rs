//! The lints of rustc and clippy, for all Rust code of the workspace.
//!
//! The dev build lints what it compiles. The packages that it omits are checked against the
//! libraries of that build, without generating code: `cargo clippy` would first check DataFusion
//! again. Cargo has no such mode, so xtask wraps the compiler and asks it for metadata only.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context as _, Result, ensure};

use crate::binary::{self, EVERY_TARGET};
use crate::checks::Extent;

/// Set when xtask is Cargo's compiler wrapper: name prefixes of the packages that are only linted.
pub(crate) const LINT_ONLY: &str = "ALLUVIUM_LINT_ONLY";
/// Fuzz targets link only with libFuzzer, so no dev build has them.
const FUZZ: &str = "alluvium-fuzz";
const FUZZ_FEATURES: &str = "--features=alluvium-fuzz/targets,alluvium-fuzz-heavy/targets";
/// The libraries that only the simulated transport uses.
const TURMOIL: &str = "alluvium-turmoil-";

/// Fails if rustc or clippy warns. The build of `extent` must be up to date; Cargo repeats its
/// warnings.
pub(crate) fn check(extent: Extent) -> Result<()> {
    ensure!(binary::has_clippy(), "clippy is not installed: run `rustup component add clippy`");
    let mut packages = vec![FUZZ];
    if extent == Extent::Quick {
        packages.extend(binary::ONLY_WITH_ALL.into_iter().chain([TURMOIL]));
    }
    let mut build = extent.build().cargo(&EVERY_TARGET)?;
    build.env("RUSTC_WRAPPER", extent.build().path("alluvium-xtask")?);
    build.env(LINT_ONLY, packages.join(","));
    run(build.args([FUZZ_FEATURES, "--keep-going"]))
}

/// Runs a build, and fails with its diagnostics if it has any.
fn run(build: &mut Command) -> Result<()> {
    let output = build.args(["--quiet", "--message-format=json-diagnostic-short"]).output();
    let output = output.context("start Cargo")?;
    let messages = String::from_utf8_lossy(&output.stdout);
    let found = diagnostics(&messages);
    ensure!(found.is_empty(), "rustc and clippy report:\n{}", found.join("\n"));
    ensure!(output.status.success(), "Cargo failed:\n{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Returns the first line of each diagnostic in Cargo's JSON lines.
fn diagnostics(messages: &str) -> Vec<&str> {
    let lines = messages.lines().filter(|line| line.contains(r#""reason":"compiler-message""#));
    let texts = lines.map(|line| line.split_once(r#""rendered":""#).map_or(line, |(_, text)| text));
    texts.map(|text| text.split_once("\\n").map_or(text, |(first, _)| first)).collect()
}

/// Runs the compiler command `words` for Cargo. A package that starts with one of the
/// comma-separated `prefixes` is only checked.
pub(crate) fn wrap_compiler(prefixes: &str, mut words: Vec<String>) -> Result<ExitCode> {
    let package = std::env::var("CARGO_PKG_NAME").unwrap_or_default();
    let is_build_script = words.iter().any(|word| word.starts_with("build_script_"));
    if !is_build_script && prefixes.split(',').any(|prefix| package.starts_with(prefix)) {
        // Cargo builds a target again if its output is missing, but would trust an outdated one.
        for output in outputs(&words).into_iter().filter(|output| output.exists()) {
            std::fs::remove_file(&output)
                .with_context(|| format!("remove {}", output.display()))?;
        }
        words = words.iter().map(|word| for_check(word)).collect();
    }
    let (compiler, arguments) = words.split_first().context("no compiler to run")?;
    let status = Command::new(compiler).args(arguments).status();
    let status = status.with_context(|| format!("start {compiler}"))?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns where a compiler command would write an executable or a library.
fn outputs(words: &[String]) -> Vec<PathBuf> {
    let after = |flag: &str| words.iter().skip_while(|word| *word != flag).nth(1);
    let suffix = words.iter().find_map(|word| word.strip_prefix("extra-filename="));
    let suffix = suffix.unwrap_or_default();
    let (Some(name), Some(directory)) = (after("--crate-name"), after("--out-dir")) else {
        return Vec::new();
    };
    let files = [format!("{name}{suffix}"), format!("lib{name}{suffix}.rlib")];
    files.iter().map(|file| Path::new(directory).join(file)).collect()
}

/// Changes one argument of a build into that of a check.
fn for_check(word: &str) -> String {
    if word.starts_with("--emit=") {
        "--emit=dep-info,metadata".to_owned()
    } else if word.starts_with("incremental=") {
        // A check and a build would discard each other's cache.
        format!("{word}/lints")
    } else if let Some(library) = word.strip_suffix(".rlib") {
        format!("{library}.rmeta")
    } else {
        word.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::{PathBuf, for_check, outputs, run};
    use crate::binary::Build;

    #[test]
    fn a_build_becomes_a_check_whose_outputs_are_known() {
        let build = "clippy-driver rustc --crate-name a --emit=dep-info,link -C extra-filename=-1 \
            --out-dir /t/deps -C incremental=/t/inc --extern b=/t/deps/libb-2.rlib";
        let check = "clippy-driver rustc --crate-name a --emit=dep-info,metadata -C extra-filename=-1 \
            --out-dir /t/deps -C incremental=/t/inc/lints --extern b=/t/deps/libb-2.rmeta";
        let words: Vec<String> = build.split(' ').map(str::to_owned).collect();
        assert_eq!(words.iter().map(|word| for_check(word)).collect::<Vec<_>>().join(" "), check);
        assert_eq!(outputs(&words), ["/t/deps/a-1", "/t/deps/liba-1.rlib"].map(PathBuf::from));
        assert_eq!(outputs(&["rustc".to_owned(), "-vV".to_owned()]), [] as [PathBuf; 0]);
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "files that only this test reads")]
    fn a_denied_lint_of_clippy_builds_and_is_counted_also_when_nothing_is_compiled() {
        let directory = std::env::temp_dir().join(format!("alluvium-lint-{}", std::process::id()));
        std::fs::create_dir_all(directory.join("src")).expect("a directory");
        let package = "name = \"a\"\nversion = \"0.1.0\"\n";
        let lints = "[lints.clippy]\nunwrap_used = \"deny\"\n";
        for (name, text) in [
            ("Cargo.toml", format!("[package]\n{package}edition = \"2024\"\n{lints}[workspace]\n")),
            ("Cargo.lock", format!("version = 4\n\n[[package]]\n{package}")),
            ("src/lib.rs", "pub fn f(n: Option<u8>) -> u8 { n.unwrap() }".to_owned()),
        ] {
            std::fs::write(directory.join(name), text).expect("a file");
        }
        let build = || {
            let mut build = Build::Dev.cargo(&["build"]).expect("a command");
            build.current_dir(&directory).env("CARGO_TARGET_DIR", directory.join("target"));
            build
        };
        let reports = [(); 2].map(|()| run(&mut build()).expect_err("a lint").to_string());
        let is_built = build().output().expect("Cargo starts").status.success();
        std::fs::remove_dir_all(&directory).expect("is removed");
        assert!(is_built);
        for report in reports {
            let lines: Vec<&str> = report.lines().skip(1).collect();
            assert!(matches!(lines[..], [line] if line.starts_with("src/lib.rs:1:")), "{report}");
        }
    }
}
