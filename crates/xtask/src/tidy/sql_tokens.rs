//! Who may read SQL tokens (ADR 0095). All other code works on syntax trees.
//!
//! `edges` keeps DataFusion out of `crates/sql`. Tests are exempt.

use super::Violation;
use crate::tree::Tree;

/// The parser, the shell's editor, and the reader of MySQL's binlog.
const READERS: [&str; 4] = [
    "crates/sql/src/parser",
    "crates/cli/src/statements.rs",
    "crates/cli/src/commands/shell/",
    "crates/import/src/mysql/",
];
/// What other code may name in sqlparser: its trees, and the positions in them.
const ALLOWED: [&str; 3] = ["::ast", "::tokenizer::Location", "::tokenizer::Span"];

pub(super) fn check(tree: &Tree) -> Vec<Violation> {
    let mut found = Vec::new();
    let is_reader = |path: &str| READERS.iter().any(|reader| path.starts_with(reader));
    for source in tree.sources.iter().filter(|source| !is_reader(&source.path)) {
        for (line, _) in source.product_code().filter(|(_, code)| names_tokens(code)) {
            let message = "only the parser in crates/sql reads SQL tokens: name `sqlparser::ast`, \
                           and add to `alluvium_sql::parser` what its tree lacks";
            found.push(Violation::new(&source.path, line, message));
        }
    }
    found
}

/// A group or an alias counts too, since it could hide a path.
fn names_tokens(code: &str) -> bool {
    let leaves = |root: &str, allowed: &[&str]| {
        code.split(root).skip(1).any(|rest| !allowed.iter().any(|it| rest.starts_with(it)))
    };
    leaves("sqlparser", &ALLOWED) || leaves("datafusion::sql", &["::sqlparser", "::TableReference"])
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::tidy::assert_caught;

    #[test]
    fn tokens_are_caught_outside_the_parser() {
        for bad in [
            "use sqlparser::tokenizer::Token;\n",
            "use sqlparser::{ast, keywords::Keyword};\n",
            "use sqlparser as grammar;\n",
            "use datafusion::sql::parser::DFParser;\n",
            "fn a() { datafusion::sql::sqlparser::parser::Parser::new(); }\n",
        ] {
            assert_caught(check, &[("crates/query/src/a.rs", bad)], &["reads SQL tokens"]);
            assert_caught(check, &[("crates/sql/src/bind.rs", bad)], &["reads SQL tokens"]);
            assert_caught(check, &[("crates/sql/src/parser/a.rs", bad)], &[]);
        }
    }

    #[test]
    fn trees_and_positions_are_for_all() {
        let text =
            "use datafusion::sql::sqlparser::ast::Expr;\nuse sqlparser::tokenizer::Location;\n";
        assert_caught(check, &[("crates/query/src/a.rs", text)], &[]);
    }
}
