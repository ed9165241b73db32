//! PostgreSQL syntax that DataFusion lacks: `FETCH FIRST`, `LOCALTIMESTAMP`, `mod(a, b)`, `a ^ b`
//! and `age(t)`.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType, Expr, Fetch, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentList, FunctionArguments, Ident, LimitClause, ObjectName, Query, TimezoneInfo,
    UnaryOperator, Value, VisitMut, VisitorMut,
};
use datafusion::sql::sqlparser::parser::Parser;

use crate::parse::DIALECT;
use crate::parse::walk::WalkMut as _;
use crate::semantics::power_and_age::POWER;

/// Says it as DataFusion does.
pub fn expand(part: &mut impl VisitMut) {
    part.walk_all(&mut PowerPrecedence);
    part.walk_all(&mut Synonyms);
}

/// Takes powers from left to right, and signs before them: `-2 ^ 2` is 4. The parser takes what is behind a sign together first.
struct PowerPrecedence;

impl VisitorMut for PowerPrecedence {
    type Break = ();

    #[expect(clippy::wildcard_enum_match_arm, reason = "the rest is in order")]
    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let ordered = match &*expr {
            Expr::UnaryOp { op, expr: powers }
                if matches!(op, UnaryOperator::Minus | UnaryOperator::Plus) && is_power(powers) =>
            {
                signed(*op, powers.as_ref().clone())
            }
            Expr::BinaryOp { left, op: BinaryOperator::PGExp, right } if is_power(right) => {
                raised(left.as_ref().clone(), right.as_ref().clone())
            }
            _ => return ControlFlow::Continue(()),
        };
        *expr = ordered;
        ControlFlow::Continue(())
    }
}

/// Says whether it is a power that is not in parentheses.
fn is_power(expr: &Expr) -> bool {
    matches!(expr, Expr::BinaryOp { op: BinaryOperator::PGExp, .. })
}

/// Puts a sign before the first of some powers.
fn signed(op: UnaryOperator, powers: Expr) -> Expr {
    if let Expr::BinaryOp { left, op: BinaryOperator::PGExp, right } = powers {
        let left = Box::new(signed(op, *left));
        return Expr::BinaryOp { left, op: BinaryOperator::PGExp, right };
    }
    Expr::UnaryOp { op, expr: Box::new(powers) }
}

/// Puts a base before the first of some powers.
#[expect(clippy::wildcard_enum_match_arm, reason = "the rest is no power")]
fn raised(base: Expr, powers: Expr) -> Expr {
    let (left, right) = match powers {
        Expr::BinaryOp { left, op: BinaryOperator::PGExp, right } => {
            (Box::new(raised(base, *left)), right)
        }
        exponent => (Box::new(base), Box::new(exponent)),
    };
    Expr::BinaryOp { left, op: BinaryOperator::PGExp, right }
}

struct Synonyms;

impl VisitorMut for Synonyms {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let Some(Fetch { with_ties: false, percent: false, quantity }) = &query.fetch else {
            return ControlFlow::Continue(());
        };
        let one = || Expr::value(Value::Number("1".to_owned(), false));
        let wanted = quantity.clone().unwrap_or_else(one);
        let clause = query.limit_clause.get_or_insert(LimitClause::LimitOffset {
            limit: None,
            offset: None,
            limit_by: Vec::new(),
        });
        if let LimitClause::LimitOffset { limit: limit @ None, .. } = clause {
            *limit = Some(wanted);
            query.fetch = None;
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "the rest has the same words")]
        let spelled = match &*expr {
            Expr::BinaryOp { left, op: BinaryOperator::PGExp, right } => {
                Some(call(POWER, vec![left.as_ref().clone(), right.as_ref().clone()]))
            }
            Expr::Function(function) => called(function),
            // DataFusion would put the sign before the first field of the text only.
            Expr::UnaryOp { op: UnaryOperator::Minus, expr } if has_several_fields(expr) => {
                let expr = Box::new(Expr::Nested(expr.clone()));
                Some(Expr::UnaryOp { op: UnaryOperator::Minus, expr })
            }
            _ => None,
        };
        if let Some(spelled) = spelled {
            *expr = spelled;
        }
        ControlFlow::Continue(())
    }
}

fn has_several_fields(expr: &Expr) -> bool {
    let Expr::Interval(interval) = expr else { return false };
    interval
        .value
        .to_string()
        .split(char::is_alphabetic)
        .filter(|part| part.contains(|sign: char| sign.is_ascii_digit()))
        .count()
        > 1
}

fn called(function: &Function) -> Option<Expr> {
    let [name] = function.name.0.as_slice() else { return None };
    let name = name.as_ident()?.value.to_lowercase();
    let is_plain = function.over.is_none() && function.filter.is_none();
    match (name.as_str(), &function.args) {
        ("localtimestamp", FunctionArguments::None) => {
            Some(now_as(DataType::Timestamp(None, TimezoneInfo::None)))
        }
        ("localtime", FunctionArguments::None) => {
            Some(now_as(DataType::Time(None, TimezoneInfo::None)))
        }
        ("mod", FunctionArguments::List(list)) if is_plain => {
            let [left, right]: [Expr; 2] = values(list)?.try_into().ok()?;
            let (left, right) = (Box::new(left), Box::new(right));
            Some(Expr::BinaryOp { left, op: BinaryOperator::Modulo, right })
        }
        // Since midnight.
        ("age", FunctionArguments::List(list)) if is_plain => {
            let [since]: [Expr; 1] = values(list)?.try_into().ok()?;
            Some(call("age", vec![call("current_date", Vec::new()), since]))
        }
        _ => None,
    }
}

/// Returns the arguments of a plain call.
pub(crate) fn arguments(call: &Function) -> Option<Vec<Expr>> {
    let FunctionArguments::List(list) = &call.args else { return None };
    values(list).filter(|_| call.over.is_none() && call.filter.is_none())
}

/// Returns the arguments of a call, when they are nothing but values.
fn values(list: &FunctionArgumentList) -> Option<Vec<Expr>> {
    let value = |argument: &FunctionArg| {
        let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = argument else { return None };
        Some(value.clone())
    };
    let is_plain = list.duplicate_treatment.is_none() && list.clauses.is_empty();
    list.args.iter().map(value).collect::<Option<Vec<Expr>>>().filter(|_| is_plain)
}

fn now_as(data_type: DataType) -> Expr {
    let expr = Box::new(call("now", Vec::new()));
    Expr::Cast { kind: CastKind::Cast, expr, data_type, array: false, format: None }
}

pub(crate) fn call(name: &str, arguments: Vec<Expr>) -> Expr {
    let value = |argument| FunctionArg::Unnamed(FunctionArgExpr::Expr(argument));
    let list = FunctionArgumentList {
        duplicate_treatment: None,
        args: arguments.into_iter().map(value).collect(),
        clauses: Vec::new(),
    };
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(list),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}

/// Parses an expression of our own, and puts `value` in the place of each `$1`.
pub(crate) fn template(text: &str, value: &Expr) -> Expr {
    struct Fill<'a>(&'a Expr);
    impl VisitorMut for Fill<'_> {
        type Break = ();

        fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            if matches!(expr, Expr::Value(it) if matches!(it.value, Value::Placeholder(_))) {
                *expr = self.0.clone();
            }
            ControlFlow::Continue(())
        }
    }
    let parsed = Parser::new(&DIALECT).try_with_sql(text).and_then(|mut it| it.parse_expr());
    let mut expr = parsed.expect("a template is valid SQL");
    expr.walk_all(&mut Fill(value));
    expr
}
