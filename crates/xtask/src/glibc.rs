//! Checks that a binary runs on the glibc that its wheel names.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::child;

/// Fails if a binary needs a symbol of a later glibc than `version`, such as `2.28`.
pub(crate) fn check(binary: &Path, version: &str) -> Result<()> {
    check_headers(&child::output(Command::new("objdump").arg("-p").arg(binary))?, version)
}

fn check_headers(headers: &str, version: &str) -> Result<()> {
    let allowed = numbers(version).filter(|it| it.len() == 2);
    let allowed = allowed.with_context(|| format!("`{version}` is not a version such as 2.28"))?;
    let needed = headers.split_whitespace().filter_map(|word| word.strip_prefix("GLIBC_"));
    // A named version, such as `ABI_DT_RELR`, counts as newer than any number.
    let order = |it: &str| numbers(it).unwrap_or_else(|| vec![u32::MAX]);
    let newest = needed.max_by_key(|it| order(it)).context("the binary does not link glibc")?;
    ensure!(order(newest) <= allowed, "the binary needs glibc {newest}, not {version}");
    Ok(())
}

fn numbers(version: &str) -> Option<Vec<u32>> {
    version.split('.').map(|part| part.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::check_headers;

    #[test]
    fn the_newest_symbol_version_decides() {
        let headers = "0x0d 0x00 09 GLIBC_2.3.4\n0x06 0x00 04 GLIBC_2.28\n0x02 0x00 03 GLIBCXX_3.4";
        let error = |version| check_headers(headers, version).err().map(|it| it.to_string());
        assert_eq!([error("2.28"), error("2.36")], [None, None]);
        assert_eq!(error("2.9").as_deref(), Some("the binary needs glibc 2.28, not 2.9"));
        assert_eq!(error("new").as_deref(), Some("`new` is not a version such as 2.28"));
        assert!(check_headers("GLIBC_2.28 GLIBC_ABI_DT_RELR", "2.28").is_err());
    }
}
