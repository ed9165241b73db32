//! The parts of a `Cargo.toml` that tidy checks.
//!
//! Manifests are parsed directly because `cargo metadata` resolves workspace inheritance, which is
//! what the rules are about.

use anyhow::{Context as _, Result};
use toml::de::{DeTable, DeValue};

const DEPENDENCY_TABLES: [&str; 3] = ["dependencies", "dev-dependencies", "build-dependencies"];

#[derive(Debug)]
pub(crate) struct Manifest {
    pub(crate) path: String,
    package: Option<String>,
    /// It has a `[workspace]` table.
    pub(crate) is_workspace: bool,
    /// It has `[lints] workspace = true`.
    pub(crate) inherits_lints: bool,
    /// It has `[lib] doctest = false`.
    pub(crate) disables_doctests: bool,
    /// It has `[lib] test = false`.
    pub(crate) disables_unit_tests: bool,
    /// Normal, dev, build and target-specific dependencies.
    pub(crate) dependencies: Vec<Dependency>,
}

#[derive(Debug)]
pub(crate) struct Dependency {
    pub(crate) name: String,
    pub(crate) line: usize,
    /// It has `workspace = true` and no other key than `optional`.
    pub(crate) is_inherited: bool,
}

impl Manifest {
    pub(crate) fn parse(path: &str, text: &str) -> Result<Self> {
        let root = DeTable::parse(text).with_context(|| format!("parse {path}"))?;
        let root = DeValue::Table(root.into_inner());
        let value = |table: &str, key: &str| field(field(&root, table)?, key);
        let targets = field(&root, "target").and_then(DeValue::as_table).into_iter().flatten();
        let dependencies = std::iter::once(&root)
            .chain(targets.map(|(_, target)| target.get_ref()))
            .flat_map(|scope| DEPENDENCY_TABLES.map(|table| field(scope, table)?.as_table()))
            .flatten()
            .flatten()
            .map(|(key, value)| {
                let line = 1 + text.bytes().take(key.span().start).filter(|b| *b == b'\n').count();
                Dependency::new(key.get_ref(), value.get_ref(), line)
            })
            .collect();
        Ok(Self {
            path: path.to_owned(),
            package: value("package", "name").and_then(DeValue::as_str).map(str::to_owned),
            is_workspace: field(&root, "workspace").is_some(),
            inherits_lints: value("lints", "workspace").and_then(DeValue::as_bool) == Some(true),
            disables_doctests: value("lib", "doctest").and_then(DeValue::as_bool) == Some(false),
            disables_unit_tests: value("lib", "test").and_then(DeValue::as_bool) == Some(false),
            dependencies,
        })
    }

    pub(crate) fn package(&self) -> Option<&str> {
        self.package.as_deref()
    }
}

impl Dependency {
    fn new(key: &str, value: &DeValue<'_>, line: usize) -> Self {
        let has_only = |allowed: [&str; 2]| {
            let mut keys = value.as_table().into_iter().flatten();
            keys.all(|(key, _)| allowed.contains(&key.get_ref().as_ref()))
        };
        // The simulators substitute one of our crates for another. Cargo cannot rename an inherited
        // dependency, and a bare path has no version or features to disagree about.
        if let Some(package) = field(value, "package").and_then(DeValue::as_str)
            && package.starts_with("alluvium-")
            && has_only(["package", "path"])
        {
            return Self { name: package.to_owned(), line, is_inherited: true };
        }
        let is_inherited = field(value, "workspace").and_then(DeValue::as_bool) == Some(true)
            && has_only(["workspace", "optional"]);
        Self { name: key.to_owned(), line, is_inherited }
    }
}

fn field<'a, 'text>(table: &'a DeValue<'text>, key: &str) -> Option<&'a DeValue<'text>> {
    Some(table.get(key)?.get_ref())
}

#[cfg(test)]
mod tests {
    use super::Manifest;

    fn parse(text: &str) -> Manifest {
        Manifest::parse("a/Cargo.toml", text).expect("valid TOML")
    }

    fn check(text: &str, expected: &[(&str, bool)]) {
        let manifest = parse(text);
        let seen: Vec<(&str, bool)> =
            manifest.dependencies.iter().map(|d| (d.name.as_str(), d.is_inherited)).collect();
        assert_eq!(seen, expected, "dependencies of {text:?}");
    }

    #[test]
    fn every_shape_of_dependency_is_seen() {
        check("[dependencies]\na.workspace = true\n", &[("a", true)]);
        check("[dev-dependencies]\na = { workspace = true }\n", &[("a", true)]);
        check("[dependencies]\na = { workspace = true, optional = true }\n", &[("a", true)]);
        check("[dependencies]\na = { workspace = true, features = [\"x\"] }\n", &[("a", false)]);
        let renamed = "[dependencies]\na = { package = \"alluvium-b\", path = \"../b\" }\n";
        check(renamed, &[("alluvium-b", true)]);
        check(&renamed.replace("alluvium-", ""), &[("a", false)]);
        check("[build-dependencies]\na = \"1\"\n", &[("a", false)]);
        check("[dependencies.a]\nversion = \"1\"\noptional = true\n", &[("a", false)]);
        check("[target.'cfg(unix)'.dependencies]\nlibc.workspace = true\n", &[("libc", true)]);
        check("[package]\nname = \"x\"\n[features]\ny = []\n", &[]);
        check("[workspace.dependencies]\na = \"1\"\n", &[]);
    }

    #[test]
    fn the_package_name_and_the_line_of_a_dependency_are_read() {
        let manifest = parse(
            "[package]\nname = \"x\"\n[lib]\nname = \"y\"\n[dependencies]\na.workspace = true\n",
        );
        assert_eq!(manifest.package(), Some("x"));
        assert_eq!(manifest.dependencies[0].line, 6);
    }

    #[test]
    fn invalid_toml_is_an_error_that_names_the_file() {
        let error = Manifest::parse("a/Cargo.toml", "[package\n").expect_err("invalid TOML");
        assert_eq!(error.to_string(), "parse a/Cargo.toml");
    }
}
