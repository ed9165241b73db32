//! Limits on the length and depth of a statement. A stack overflow in planning would abort the
//! process.
//!
//! The parser's own limit counts only parentheses. Chains of operators, joins and CTEs become trees
//! that are as deep as they are long.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Query, SetExpr, SetOperator,
    TableFactor, Visit, Visitor,
};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::parser::error::Error;
use crate::syntax::walk::Walk as _;

/// Bytes of a statement or predicate.
const TEXT_BYTES_MAX: usize = 1024 * 1024;
/// Tokens that can make a tree deeper: all but literals, commas, brackets and spaces, so that a
/// list of values may be as long as the text.
const TOKENS_MAX: usize = 10_000;
/// Levels of the tree that a statement becomes: what is evaluated on a task's stack of 2 MiB in a
/// debug build, with a margin.
const LEVELS_MAX: usize = 200;
/// Levels that one table counts for: the planner's work grows with more than the square of joined
/// tables.
const TABLE_LEVELS: usize = 2;
/// Levels that EXCEPT and INTERSECT count for: each is a join. UNION is flattened to one operator.
const JOINED_SET_LEVELS: usize = 3;
/// Brackets that follow a bracket: dimensions of an array's type, which no visitor counts.
const DIMENSIONS_MAX: usize = 32;
/// Brackets within brackets: the parser tries each in more than one way, and the ways multiply once
/// it meets an error or its own limit inside.
const NESTED_MAX: usize = 8;
/// BETWEEN within BETWEEN: each becomes two comparisons, with a copy of the operand in both.
const BETWEENS_MAX: usize = 8;
/// Likewise for the operands of `coalesce` but the last, which become a test and a result.
const COALESCES_MAX: usize = 14;

/// The stack that the parser may need for a token, at least, and at most.
const TOKEN_STACK_BYTES: usize = if cfg!(debug_assertions) { 64 * 1024 } else { 8 * 1024 };
const STACK_BYTES_MIN: usize = 256 * 1024;
const STACK_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Runs a parser of so many tokens, on a stack of its own if the caller's is too small. A tree that
/// is too deep is dropped there too.
pub(super) fn with_stack<T>(tokens: usize, parse: impl FnOnce() -> T) -> T {
    let bytes = (STACK_BYTES_MIN + tokens * TOKEN_STACK_BYTES).min(STACK_BYTES_MAX);
    stacker::maybe_grow(bytes, bytes, parse)
}

pub(super) fn check_bytes(text: &str) -> Result<(), Error> {
    check_length(text.len())
}

pub(super) fn check_length(bytes: usize) -> Result<(), Error> {
    check_value("bytes", bytes, TEXT_BYTES_MAX)
}

pub(super) fn check_tokens(tokens: &[TokenWithSpan]) -> Result<(), Error> {
    let deepens = |token: &&TokenWithSpan| {
        !matches!(
            token.token,
            Token::Whitespace(_)
                | Token::Number(..)
                | Token::Placeholder(_)
                | Token::SingleQuotedString(_)
                | Token::Comma
                | Token::LParen
                | Token::RParen
                | Token::EOF
        )
    };
    let deepening: Vec<_> = tokens.iter().filter(deepens).map(|token| &token.token).collect();
    check_value(
        "keywords, identifiers and operators",
        deepening.len() - in_parameter_casts(tokens),
        TOKENS_MAX,
    )?;
    let is_dimension = |pair: &&[&Token]| matches!(pair, [Token::RBracket, Token::LBracket]);
    let dimensions = deepening.windows(2).filter(is_dimension).count();
    check_value("array dimensions", dimensions, DIMENSIONS_MAX)?;
    check_value("levels of nested square brackets", nested(&deepening), NESTED_MAX)
}

/// Counts the tokens of the casts in a list such as `$1::int, $2::double precision`.
fn in_parameter_casts(tokens: &[TokenWithSpan]) -> usize {
    use Keyword::{PRECISION, TIME, VARYING, WITH, WITHOUT, ZONE};
    const IN_TYPES: [Keyword; 6] = [PRECISION, TIME, VARYING, WITH, WITHOUT, ZONE];
    let items = tokens.split(|it| matches!(it.token, Token::Comma | Token::LParen | Token::RParen));
    let of_item = |item: &[TokenWithSpan]| {
        let mut solid =
            item.iter().map(|it| &it.token).filter(|it| !matches!(it, Token::Whitespace(_)));
        matches!((solid.next()?, solid.next()?), (Token::Placeholder(_), Token::DoubleColon))
            .then_some(())?;
        solid.next().filter(|it| matches!(it, Token::Word(_)))?;
        solid.try_fold(2, |count, it| {
            matches!(it, Token::Word(word) if IN_TYPES.contains(&word.keyword)).then_some(count + 1)
        })
    };
    items.filter_map(of_item).sum()
}

fn nested(tokens: &[&Token]) -> usize {
    let (mut level, mut deepest) = (0_usize, 0);
    for token in tokens {
        if **token == Token::LBracket {
            level += 1;
            deepest = deepest.max(level);
        } else if **token == Token::RBracket {
            level = level.saturating_sub(1);
        }
    }
    deepest
}

/// Checks what a text was parsed to. It stops at the first level too many, so it is never too deep
/// itself.
pub(super) fn check(parsed: &impl Visit) -> Result<(), Error> {
    let mut levels = Levels::default();
    match parsed.walk(&mut levels) {
        ControlFlow::Continue(()) => {
            check_value("levels of nested coalesce", levels.coalesces.deepest, COALESCES_MAX)?;
            check_value("levels of nested BETWEEN", levels.betweens.deepest, BETWEENS_MAX)
        }
        ControlFlow::Break(()) => check_value("levels of nesting", levels.count(), LEVELS_MAX),
    }
}

fn check_value(what: &'static str, value: usize, limit: usize) -> Result<(), Error> {
    match value <= limit {
        true => Ok(()),
        false => Err(Error::TooComplex { what, value, limit }),
    }
}

/// Counts levels. Those of different queries add up: the optimizer merges the expressions of a
/// query into those of the one around it, and one WITH builds on another.
#[derive(Default)]
struct Levels {
    /// Queries, tables and set operations so far.
    relations: usize,
    /// The deepest expression of each query that has ended.
    ended: usize,
    /// The queries that are open, innermost last; the first is for an expression on its own.
    open: Vec<Open>,
    alone: Open,
    betweens: Open,
    coalesces: Open,
    /// The operands that count for `coalesces`.
    copied: BTreeSet<*const Expr>,
}

/// Expressions of one query.
#[derive(Default)]
struct Open {
    level: usize,
    deepest: usize,
}

impl Open {
    fn descend(&mut self) {
        self.level += 1;
        self.deepest = self.deepest.max(self.level);
    }
}

impl Levels {
    fn count(&self) -> usize {
        let open: usize = self.open.iter().map(|open| open.deepest).sum();
        self.relations + self.ended + open + self.alone.deepest
    }

    fn go_on(&self) -> ControlFlow<()> {
        match self.count() <= LEVELS_MAX {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        }
    }

    fn innermost(&mut self) -> &mut Open {
        self.open.last_mut().unwrap_or(&mut self.alone)
    }
}

impl Visitor for Levels {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        self.relations += 1;
        self.open.push(Open::default());
        // Without recursion: this is the chain that would be too deep.
        let mut parts = vec![query.body.as_ref()];
        while let Some(part) = parts.pop() {
            if let SetExpr::SetOperation { op, left, right, .. } = part {
                let flat = matches!(op, SetOperator::Union);
                self.relations += if flat { 1 } else { JOINED_SET_LEVELS };
                parts.extend([left.as_ref(), right.as_ref()]);
            }
        }
        self.go_on()
    }

    fn post_visit_query(&mut self, _query: &Query) -> ControlFlow<()> {
        let open = self.open.pop().expect("every query that ends has begun");
        self.ended += open.deepest;
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, _factor: &TableFactor) -> ControlFlow<()> {
        self.relations += TABLE_LEVELS;
        self.go_on()
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.innermost().descend();
        if let Expr::Function(Function { name, args: FunctionArguments::List(list), .. }) = expr
            && let Some(name) = name.0.last().and_then(|it| it.as_ident())
            && ["coalesce", "ifnull", "nvl"].iter().any(|it| name.value.eq_ignore_ascii_case(it))
        {
            for operand in list.args.iter().rev().skip(1) {
                if let FunctionArg::Unnamed(FunctionArgExpr::Expr(operand)) = operand {
                    self.copied.insert(operand);
                }
            }
        }
        if self.copied.contains(&std::ptr::from_ref(expr)) {
            self.coalesces.descend();
        }
        if matches!(expr, Expr::Between { .. }) {
            self.betweens.descend();
        }
        self.go_on()
    }

    fn post_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.innermost().level -= 1;
        self.coalesces.level -= usize::from(self.copied.remove(&std::ptr::from_ref(expr)));
        self.betweens.level -= usize::from(matches!(expr, Expr::Between { .. }));
        ControlFlow::Continue(())
    }
}
