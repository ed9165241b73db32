//! Statements from templates.

use sqlparser::ast::{BinaryOperator, Expr, SetExpr};

use crate::parser::{Fragment, Sql, compose, parse_predicate};

#[test]
fn the_text_of_a_statement_parses_to_its_tree_whatever_is_in_the_holes() {
    for value in ["a", "A b", "\"", "\"\"", "'", "''", "\\", "a'; --", "{}", "$1", "select"] {
        let filter = Fragment::row_condition("b = E'\\'' -- comment").expect("it is one");
        let parts = [Fragment::name(value), Fragment::string(value), filter];
        let sql = Sql::from(compose("SELECT {}, {} FROM t WHERE ({}) LIMIT 1", parts));
        assert_eq!(sql.query().expect(value), Sql::from(&**sql.text()).query().expect(value));
    }
}

#[test]
fn an_expression_stays_one_operand() {
    let sum = parse_predicate("a + $1").expect("it parses").expr;
    let query = compose("SELECT 1 WHERE {} * 2", [Fragment::expr(sum.clone())]).into_query();
    let SetExpr::Select(select) = *query.body else { panic!("it is a SELECT") };
    let Some(Expr::BinaryOp { left, op, .. }) = select.selection else { panic!("it has a filter") };
    assert_eq!((*left, op), (sum, BinaryOperator::Multiply));
}

#[test]
fn a_condition_cannot_end_its_query() {
    for text in ["true; DROP TABLE t", "true WITH REDACTION (a NULL)", "true /*", "a = '"] {
        Fragment::condition(text).expect_err(text);
    }
    for text in ["true) OR (true", "a IN (SELECT 1)", "a b"] {
        Fragment::row_condition(text).expect_err(text);
    }
}
