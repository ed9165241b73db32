//! Checks that members inherit lints, versions and features from the workspace, that only API
//! crates run doc tests, and that no unit test is in a library that runs none.

use super::Violation;
use crate::manifest::Manifest;
use crate::source::numbered;
use crate::tree::Tree;

/// Crates whose examples are compiled and run.
const DOCTESTED: [&str; 3] = ["alluvium-wal", "alluvium-state-machine", "alluvium-engine"];

/// Replaced by the standard library.
const OBSOLETE: [&str; 3] = ["lazy_static", "once_cell", "mockall"];

pub(super) fn check(tree: &Tree) -> Vec<Violation> {
    let mut found = Vec::new();
    for member in tree.members() {
        if !member.inherits_lints {
            found.push(Violation::new(&member.path, 0, "missing `[lints] workspace = true`"));
        }
        found.extend(doctest(tree, member));
        found.extend(tests_that_never_run(tree, member));
        for dependency in &member.dependencies {
            if !dependency.is_inherited {
                let message = format!(
                    "`{}` must use `.workspace = true`: set version and features in the root manifest",
                    dependency.name
                );
                found.push(Violation::new(&member.path, dependency.line, message));
            }
            if OBSOLETE.contains(&dependency.name.as_str()) {
                let message =
                    format!("`{}` is banned: the standard library has it", dependency.name);
                found.push(Violation::new(&member.path, dependency.line, message));
            }
        }
    }
    found
}

fn doctest(tree: &Tree, member: &Manifest) -> Option<Violation> {
    let library = member.path.replace("Cargo.toml", "src/lib.rs");
    let is_library = tree.paths.contains(&library);
    let is_off = member.disables_doctests;
    let is_boundary = member.package().is_some_and(|name| DOCTESTED.contains(&name));
    match (is_library, is_boundary, is_off) {
        (true, false, false) => Some(Violation::new(
            &member.path,
            0,
            "missing `[lib] doctest = false`: doc tests are slow to link",
        )),
        (true, true, true) => Some(Violation::new(
            &member.path,
            0,
            "this crate runs doc tests: remove `doctest = false`",
        )),
        (true, true, false) | (true, false, true) | (false, _, _) => None,
    }
}

fn tests_that_never_run(tree: &Tree, member: &Manifest) -> Vec<Violation> {
    let directory = member.path.replace("Cargo.toml", "src/");
    let is_affected = |path: &str| member.disables_unit_tests && path.starts_with(&directory);
    let mut found = Vec::new();
    for source in tree.sources.iter().filter(|source| is_affected(&source.path)) {
        let message = "this library sets `test = false`: move the test to `tests/it`";
        let lines = numbered(&source.masked.code)
            .filter(|(_, code)| code.contains("#[test]") || code.contains("#[tokio::test"));
        found.extend(lines.map(|(line, _)| Violation::new(&source.path, line, message)));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::tidy::assert_caught;

    const LINTS: &str = "[lints]\nworkspace = true\n";

    fn caught(manifest: &str, expected: &[&str]) {
        assert_caught(check, &[("crates/a/Cargo.toml", manifest)], expected);
    }

    #[test]
    fn a_member_without_the_lints_is_caught() {
        caught("[package]\nname = \"a\"\n", &["missing `[lints] workspace = true`"]);
        caught(&format!("[package]\nname = \"a\"\n{LINTS}"), &[]);
    }

    #[test]
    fn a_version_in_a_member_is_caught() {
        let base = format!("[package]\nname = \"a\"\n{LINTS}[dependencies]\n");
        caught(&format!("{base}bytes.workspace = true\n"), &[]);
        caught(&format!("{base}bytes = \"1\"\n"), &["`bytes` must use `.workspace = true`"]);
        caught(&format!("{base}lazy_static.workspace = true\n"), &["`lazy_static` is banned"]);
    }

    #[test]
    fn a_unit_test_in_a_library_that_runs_none_is_caught() {
        for (lib, path, expected) in [
            ("[lib]\ntest = false\n", "crates/a/src/b.rs", vec!["move the test to `tests/it`"]),
            ("[lib]\ntest = false\n", "crates/a/tests/it/b.rs", vec![]),
            ("", "crates/a/src/b.rs", vec![]),
        ] {
            let manifest = format!("[package]\nname = \"a\"\n{lib}{LINTS}");
            let files = [("crates/a/Cargo.toml", &*manifest), (path, "#[test]\nfn b() {}\n")];
            assert_caught(check, &files, &expected);
        }
    }

    #[test]
    fn doc_tests_run_at_boundaries_only() {
        let library = ("crates/a/src/lib.rs", "//! A.\n");
        let with = |name: &str, lib: &str| format!("[package]\nname = \"{name}\"\n{lib}{LINTS}");
        let off = "[lib]\ndoctest = false\n";
        for (name, lib, expected) in [
            ("alluvium-query", "", vec!["missing `[lib] doctest = false`"]),
            ("alluvium-query", off, vec![]),
            ("alluvium-wal", off, vec!["remove `doctest = false`"]),
            ("alluvium-wal", "", vec![]),
        ] {
            let manifest = with(name, lib);
            assert_caught(check, &[library, ("crates/a/Cargo.toml", &manifest)], &expected);
        }
    }
}
