//! Installs programs that Debian lacks from conda-forge, each in a prefix in the cache directory.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::{child, ui};

/// A package, and the program that is needed from it.
pub(crate) struct Program {
    pub(crate) name: &'static str,
    pub(crate) binary: &'static str,
    pub(crate) version: &'static str,
    /// A pattern for the package's build string.
    pub(crate) build: &'static str,
    /// Further packages, which it needs and does not depend on.
    pub(crate) companions: &'static [&'static str],
    pub(crate) reason: &'static str,
    /// The environment variable that names a binary to use instead.
    pub(crate) variable: &'static str,
}

impl Program {
    /// Installs the program if it is missing, and returns its path.
    pub(crate) fn install(&self) -> Result<PathBuf> {
        let Self { name, binary, version, build, companions, reason, variable } = self;
        if let Some(given) = std::env::var_os(variable) {
            return Ok(given.into());
        }
        let prefix = child::cache_dir()?.join(name);
        let program = prefix.join("bin").join(binary);
        // Not `--version`, for which Ollama contacts a server.
        let is_installed = || {
            let records = std::fs::read_dir(prefix.join("conda-meta")).into_iter().flatten();
            let mut names = records.flatten().map(|record| record.file_name());
            program.exists()
                && names.any(|it| it.to_string_lossy().starts_with(&format!("{name}-{version}-")))
        };
        if !is_installed() {
            ui::warn(&format!("missing: {name} {version} in {} ({reason})", prefix.display()));
            ensure!(
                child::probe("micromamba", &["--version"]).is_some(),
                "micromamba not found: it installs {name} from conda-forge. Install micromamba, or \
                 set {variable} to the path of the `{binary}` binary, then try again"
            );
            let mut create = Command::new("micromamba");
            create.args(["create", "--quiet", "--yes", "--override-channels"]);
            create.args(["--channel", "conda-forge", "--prefix"]).arg(&prefix);
            child::run(create.arg(format!("{name}={version}={build}")).args(*companions))?;
            ensure!(is_installed(), "micromamba succeeded but {} has no {name}", prefix.display());
        }
        Ok(program)
    }
}
