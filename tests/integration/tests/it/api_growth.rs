//! A check that no public type of a stable crate is exhaustive by accident (ADR 0064).

use std::collections::BTreeSet;
use std::path::Path;

const STABLE_CRATES: [&str; 4] = ["client", "engine", "lance", "types"];

/// Returns the public types in formatted source that cannot gain a variant or a field.
fn exhaustive_types(source: &str) -> Vec<&str> {
    let lines: Vec<&str> = source.lines().collect();
    let mut found = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        let rest = line.strip_prefix("pub enum ").or_else(|| line.strip_prefix("pub struct "));
        let Some(rest) = rest else { continue };
        let mut above = lines[..at].iter().rev().take_while(|line| !line.is_empty());
        let is_marked = above.any(|line| *line == "#[non_exhaustive]");
        if !is_marked && (line.starts_with("pub enum ") || !has_private_field(&lines[at..])) {
            found.extend(rest.split(|c: char| !c.is_alphanumeric()).next());
        }
    }
    found
}

fn has_private_field(lines: &[&str]) -> bool {
    if !lines[0].ends_with('{') {
        return lines[0].contains('(') && !lines[0].contains("(pub ");
    }
    let body = lines.iter().take_while(|line| **line != "}");
    body.filter_map(|line| line.strip_prefix("    ")).any(|field| {
        field.starts_with(|c: char| c.is_lowercase() || c == '_') && !field.starts_with("pub ")
    })
}

fn sources(directory: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).expect("a source directory") {
        let path = entry.expect("a readable directory").path();
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(std::fs::read_to_string(path).expect("a readable file"));
        }
    }
    found
}

#[test]
fn a_new_public_type_can_grow() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../crates");
    for name in STABLE_CRATES {
        let lines = include_str!("api_exhaustive.txt").lines();
        let lists = lines.filter_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        let listed: BTreeSet<&str> = lists.flat_map(str::split_whitespace).collect();
        let sources = sources(&crates.join(name).join("src"));
        let found: BTreeSet<&str> = sources.iter().flat_map(|it| exhaustive_types(it)).collect();
        let new: Vec<_> = found.difference(&listed).collect();
        assert!(new.is_empty(), "crates/{name}: {new:?} need #[non_exhaustive] or a private field");
        let gone: Vec<_> = listed.difference(&found).collect();
        assert!(gone.is_empty(), "crates/{name}: {gone:?} were removed or made non-exhaustive");
    }
}

#[test]
fn only_types_that_cannot_grow_are_found() {
    let source = [
        "pub enum Closed {\n    A,\n}",
        "#[non_exhaustive]\n#[derive(Debug)]\npub enum Marked {\n    A,\n}",
        "pub struct Public<'a> {\n    /// A text.\n    pub a: &'a str,\n}",
        "pub struct Mixed {\n    pub a: u8,\n    pub(crate) b: u8,\n}",
        "pub struct Number(pub u8);",
        "pub struct Opaque(u8);",
        "pub struct Unit;",
        "pub(crate) enum Internal {\n    A,\n}",
    ];
    assert_eq!(exhaustive_types(&source.join("\n\n")), ["Closed", "Public", "Number", "Unit"]);
}
