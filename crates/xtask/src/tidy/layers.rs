//! The order of the modules inside the large crates, and the boundary of the engine's facade.
//!
//! `lib.rs` declares the top-level modules from the top layer down, and each may name only those
//! declared after it. Tests are exempt.

use super::Violation;
use crate::source::Source;
use crate::tree::Tree;

const LAYERED: [&str; 6] = [
    "crates/engine/src/",
    "crates/query/src/",
    "crates/system-tables/src/",
    "crates/relations/src/",
    "crates/scan/src/",
    "crates/semantics/src/",
];
const TOP_LEVEL_FILES_MAX: usize = 20;
const ENGINE: &str = LAYERED[0];

pub(super) fn check(tree: &Tree) -> Vec<Violation> {
    let mut found = Vec::new();
    for root in LAYERED {
        let Some(lib) = tree.source(&format!("{root}lib.rs")) else { continue };
        let order = declared_modules(lib);
        let mut top_level_files = 0;
        for source in &tree.sources {
            let Some(path) = source.path.strip_prefix(root) else { continue };
            top_level_files += usize::from(!path.contains('/'));
            found.extend(upward_paths(source, path, &order));
            if root == ENGINE && !path.starts_with("node/") {
                found.extend(node_impls(source));
            }
        }
        if TOP_LEVEL_FILES_MAX < top_level_files {
            let message =
                format!("{top_level_files} top-level files, at most {TOP_LEVEL_FILES_MAX}");
            found.push(Violation::new(&lib.path, 0, message));
        }
    }
    found
}

fn declared_modules(lib: &Source) -> Vec<&str> {
    let lines = lib.product_code().map(|(_, line)| line.trim_start_matches("pub "));
    lines.filter_map(|line| line.strip_prefix("mod ")?.strip_suffix(';')).collect()
}

/// Checks each path that starts at the crate root. `path` is relative to `src/`.
fn upward_paths(source: &Source, path: &str, order: &[&str]) -> Vec<Violation> {
    let modules: Vec<&str> =
        path.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
    let Some(layer) = order.iter().position(|module| *module == modules[0]) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    for (line, code) in source.product_code() {
        for prefix in ["crate::".to_owned(), "super::".repeat(modules.len())] {
            for rest in code.split(&prefix).skip(1) {
                let name = rest.split(|c: char| !c.is_alphanumeric() && c != '_').next();
                let name = name.unwrap_or_default();
                let message = match order.iter().position(|module| *module == name) {
                    Some(target) if layer <= target => continue,
                    Some(_) => format!("`{}` uses `{name}`, which is above it", modules[0]),
                    None => "name the module, not a re-export of the crate root".to_owned(),
                };
                found.push(Violation::new(&source.path, line, message));
            }
        }
    }
    found
}

fn node_impls(source: &Source) -> impl Iterator<Item = Violation> {
    let impls = source.product_code().filter(|(_, code)| code.starts_with("impl Node "));
    let message = "`impl Node` outside node/: put the method on a component, and delegate to it";
    impls.map(move |(line, _)| Violation::new(&source.path, line, message))
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::tidy::assert_caught;

    const LIB: (&str, &str) =
        ("crates/engine/src/lib.rs", "mod node;\n\npub mod files;\n\nmod log;\n");

    #[test]
    fn a_module_may_use_only_itself_and_those_below_it() {
        let cases: [(&str, &str, &[&str]); 7] = [
            ("files/a.rs", "use crate::log::A;\nuse crate::files::b;\nuse super::B;\n", &[]),
            ("files/a.rs", "#[cfg(test)]\nmod tests {\n    use crate::Node;\n}\n", &[]),
            ("log.rs", "fn a() { crate::files::b() }\n", &["log.rs:1: `log` uses `files`"]),
            ("files/mod.rs", "use super::node::A;\n", &["`files` uses `node`"]),
            ("files/a.rs", "use super::super::node::A;\n", &["`files` uses `node`"]),
            ("files/a.rs", "use crate::Node;\n", &["not a re-export"]),
            ("files/a.rs", "use crate::{log, node};\n", &["not a re-export"]),
        ];
        for (path, text, expected) in cases {
            assert_caught(check, &[LIB, (&format!("crates/engine/src/{path}"), text)], expected);
        }
    }

    #[test]
    fn node_is_implemented_only_in_its_folder() {
        assert_caught(check, &[LIB, ("crates/engine/src/node/a.rs", "impl Node {\n}\n")], &[]);
        let outside = ("crates/engine/src/log/a.rs", "impl Node {\n}\n");
        assert_caught(check, &[LIB, outside], &["a.rs:1: `impl Node` outside"]);
    }

    #[test]
    fn too_many_top_level_files_are_caught() {
        let paths: Vec<String> = (0..20).map(|n| format!("crates/engine/src/m{n}.rs")).collect();
        let files: Vec<_> = paths.iter().map(|path| (path.as_str(), "")).chain([LIB]).collect();
        assert_caught(check, &files[1..], &[]);
        assert_caught(check, &files, &["21 top-level files, at most 20"]);
    }
}
