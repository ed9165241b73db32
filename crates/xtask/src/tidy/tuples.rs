//! Refuses new tuple parameters outside tests: they get around the limit on arguments, and leave
//! the arguments unnamed at the call.

use std::collections::BTreeMap;

use super::Violation;
use crate::source::Source;
use crate::tree::Tree;

/// How many each crate may have; any other has none. Only ever lower a number.
const CEILINGS: [(&str, usize); 27] = [
    ("crates/bench", 3),
    ("crates/cli", 3),
    ("crates/client", 1),
    ("crates/engine", 8),
    ("crates/import", 7),
    ("crates/ingest", 3),
    ("crates/lance", 2),
    ("crates/materialize", 1),
    ("crates/metastore", 1),
    ("crates/parquet", 2),
    ("crates/peer", 1),
    ("crates/postgres", 7),
    ("crates/query", 79),
    ("crates/relations", 14),
    ("crates/rows", 1),
    ("crates/scan", 8),
    ("crates/semantics", 2),
    ("crates/server", 6),
    ("crates/sql", 4),
    ("crates/state-machine", 5),
    ("crates/stdx", 2),
    ("crates/storage", 2),
    ("crates/system-tables", 5),
    ("jepsen/harness", 5),
    ("jepsen/world", 3),
    ("raft", 4),
    ("wal", 1),
];

pub(super) fn check(tree: &Tree) -> Vec<Violation> {
    let mut by_crate = BTreeMap::<&str, Vec<(&str, usize)>>::new();
    for source in tree.sources.iter().filter(|source| !source.is_generated()) {
        let name = source.path.split_once("/src/").map_or(source.path.as_str(), |(name, _)| name);
        let lines = tuple_parameters(source).into_iter().filter(|it| !source.is_test_line(*it));
        by_crate.entry(name).or_default().extend(lines.map(|line| (source.path.as_str(), line)));
    }
    let mut found = Vec::new();
    for (name, places) in by_crate {
        let ceiling = CEILINGS.iter().find(|(own, _)| *own == name).map_or(0, |(_, most)| *most);
        if ceiling < places.len() {
            let message = format!(
                "{} tuple parameters in {name}, at most {ceiling}: use parameters or a struct",
                places.len()
            );
            found.extend(places.iter().map(|(path, line)| Violation::new(path, *line, &message)));
        }
    }
    found
}

/// Returns the line of each parameter whose type is a tuple.
fn tuple_parameters(source: &Source) -> Vec<usize> {
    let code = source.masked.code.as_str();
    let mut lines = Vec::new();
    for (start, _) in code.match_indices("fn ") {
        let (before, signature) = code.split_at(start);
        if before.ends_with(|c: char| c == '_' || c.is_alphanumeric()) {
            continue;
        }
        for offset in tuple_offsets(signature) {
            lines.push(code.split_at(start + offset).0.matches('\n').count() + 1);
        }
    }
    lines
}

/// Returns where the types of a function's tuple parameters begin. `signature` starts at its `fn`.
fn tuple_offsets(signature: &str) -> Vec<usize> {
    let (mut offsets, mut generics, mut depth, mut previous) = (Vec::new(), 0, 0, b' ');
    for (offset, byte) in signature.bytes().enumerate() {
        match byte {
            b'<' if depth == 0 => generics += 1,
            b'>' if depth == 0 && previous != b'-' => generics -= 1,
            _ if 0 < generics => {}
            b'(' | b'[' | b'{' => {
                let is_unit = signature.split_at(offset).1.starts_with("()");
                if byte == b'(' && depth == 1 && previous == b':' && !is_unit {
                    offsets.push(offset);
                }
                depth += 1;
            }
            b')' | b']' | b'}' if depth <= 1 => break,
            b')' | b']' | b'}' => depth -= 1,
            _ => {}
        }
        if !byte.is_ascii_whitespace() {
            previous = byte;
        }
    }
    offsets
}

#[cfg(test)]
mod tests {
    use super::{CEILINGS, check};
    use crate::tidy::assert_caught;

    #[test]
    fn a_parameter_of_a_tuple_type_is_caught() {
        let cases: [(&str, &[&str]); 7] = [
            ("fn a(\n    (b, c): (u8, u8),\n) {}\n", &["a.rs:2: 1 tuple parameters in crates/a"]),
            ("fn a<F: Fn(u8) -> u8>(f: F, b: (u8, u8)) {}\n", &["at most 0"]),
            ("fn a(b: u8) -> (u8, u8) { let c: (u8, u8) = (b, b); c }\n", &[]),
            ("fn a(b: &[(u8, u8)], c: Option<(u8, u8)>, (): ()) {}\n", &[]),
            ("fn a((dataset, file): FileKey) {}\n", &[]),
            ("// fn a(b: (u8, u8))\n", &[]),
            ("#[cfg(test)]\nfn a(b: (u8, u8)) {}\n", &[]),
        ];
        for (text, expected) in cases {
            assert_caught(check, &[("crates/a/src/a.rs", text)], expected);
        }
    }

    #[test]
    fn a_crate_may_have_as_many_as_its_ceiling() {
        let (name, ceiling) = CEILINGS[0];
        let (path, function) = (format!("{name}/src/a.rs"), "fn a(b: (u8, u8)) {}\n");
        assert_caught(check, &[(&path, &function.repeat(ceiling))], &[]);
        let expected = vec!["tuple parameters"; ceiling + 1];
        assert_caught(check, &[(&path, &function.repeat(ceiling + 1))], &expected);
    }
}
