//! The tree of a path, and its canonical text.

use std::fmt;

use alluvium_rows::formatted::json_string;

use super::item::Item;
use crate::regexp::Pattern;

pub(crate) struct Path {
    pub(super) is_strict: bool,
    pub(super) root: Node,
}

pub(super) enum Node {
    /// `$`.
    Root,
    /// `@`.
    Current,
    Last,
    Variable(String),
    Literal(Item),
    Accessed(Box<Node>, Vec<Accessor>),
    Signed {
        is_minus: bool,
        operand: Box<Node>,
    },
    Binary(Operator, Box<[Node; 2]>),
    Not(Box<Node>),
    IsUnknown(Box<Node>),
    Exists(Box<Node>),
    LikeRegex(Box<LikeRegex>),
}

pub(super) struct LikeRegex {
    pub(super) operand: Node,
    pub(super) written: String,
    pub(super) flags: String,
    pub(super) pattern: Pattern,
}

pub(super) enum Accessor {
    Member(String),
    Members,
    Elements,
    /// Each with its upper bound, if it is a range.
    Subscripts(Vec<(Node, Option<Node>)>),
    /// The first and the last level.
    Descendants([u32; 2]),
    Filter(Node),
    Method(Method, Vec<i64>),
}

/// The level that `last` stands for.
pub(super) const LAST_LEVEL: u32 = u32::MAX;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Abs,
    Bigint,
    Boolean,
    Ceiling,
    Decimal,
    Double,
    Floor,
    Integer,
    KeyValue,
    Number,
    Size,
    String,
    Type,
}

pub(super) const METHODS: [(&str, Method); 13] = [
    ("abs", Method::Abs),
    ("bigint", Method::Bigint),
    ("boolean", Method::Boolean),
    ("ceiling", Method::Ceiling),
    ("decimal", Method::Decimal),
    ("double", Method::Double),
    ("floor", Method::Floor),
    ("integer", Method::Integer),
    ("keyvalue", Method::KeyValue),
    ("number", Method::Number),
    ("size", Method::Size),
    ("string", Method::String),
    ("type", Method::Type),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Operator {
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    StartsWith,
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
}

/// An operator comes before those that it begins with, and its canonical spelling first.
pub(super) const OPERATORS: [(&str, Operator); 14] = [
    ("||", Operator::Or),
    ("&&", Operator::And),
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    ("<>", Operator::NotEqual),
    ("<=", Operator::LessOrEqual),
    ("<", Operator::Less),
    (">=", Operator::GreaterOrEqual),
    (">", Operator::Greater),
    ("+", Operator::Add),
    ("-", Operator::Subtract),
    ("*", Operator::Multiply),
    ("/", Operator::Divide),
    ("%", Operator::Modulo),
];

/// How tightly an operator binds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Precedence {
    Lowest,
    Or,
    And,
    Comparison,
    Sum,
    Product,
    Sign,
    Primary,
}

impl Operator {
    pub(super) fn precedence(self) -> Precedence {
        match self {
            Self::Or => Precedence::Or,
            Self::And => Precedence::And,
            Self::Add | Self::Subtract => Precedence::Sum,
            Self::Multiply | Self::Divide | Self::Modulo => Precedence::Product,
            _ => Precedence::Comparison,
        }
    }

    pub(super) fn name(self) -> &'static str {
        OPERATORS.iter().find(|it| it.1 == self).map_or("starts with", |it| it.0)
    }
}

impl Method {
    pub(super) fn name(self) -> &'static str {
        METHODS.iter().find(|it| it.1 == self).expect("each has a name").0
    }
}

impl Node {
    pub(super) fn is_predicate(&self) -> bool {
        matches!(self, Self::Not(_) | Self::IsUnknown(_) | Self::Exists(_) | Self::LikeRegex(_))
            || self.precedence() <= Precedence::Comparison
    }

    fn precedence(&self) -> Precedence {
        match self {
            Self::Binary(operator, _) => operator.precedence(),
            Self::Signed { .. } => Precedence::Sign,
            _ => Precedence::Primary,
        }
    }

    /// Writes it as an operand, in parentheses unless it binds more tightly than its operator.
    fn write_within(&self, f: &mut fmt::Formatter<'_>, outer: Precedence) -> fmt::Result {
        let is_operator =
            self.precedence() < Precedence::Primary || matches!(self, Self::LikeRegex(_));
        match is_operator && self.precedence() <= outer {
            true => write!(f, "({self})"),
            false => write!(f, "{self}"),
        }
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_strict { "strict " } else { "" })?;
        self.root.write_within(f, Precedence::Primary)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Root => f.write_str("$"),
            Self::Current => f.write_str("@"),
            Self::Last => f.write_str("last"),
            Self::Variable(name) => write!(f, "${}", json_string(name)),
            Self::Literal(item) => {
                let mut text = String::new();
                item.write(&mut text).or(Err(fmt::Error))?;
                f.write_str(&text)
            }
            Self::Accessed(start, accessors) => {
                match **start {
                    Self::Literal(Item::Number(_)) => write!(f, "({start})")?,
                    _ if start.is_predicate() => write!(f, "({start})")?,
                    _ => start.write_within(f, Precedence::Primary)?,
                }
                accessors.iter().try_for_each(|it| it.fmt(f))
            }
            Self::Signed { is_minus, operand } => {
                f.write_str(if *is_minus { "-" } else { "+" })?;
                operand.write_within(f, Precedence::Sign)
            }
            Self::Binary(operator, sides) => {
                sides[0].write_within(f, operator.precedence())?;
                write!(f, " {} ", operator.name())?;
                sides[1].write_within(f, operator.precedence())
            }
            Self::Not(operand) => write!(f, "!({operand})"),
            Self::IsUnknown(operand) => write!(f, "({operand}) is unknown"),
            Self::Exists(operand) => write!(f, "exists ({operand})"),
            Self::LikeRegex(like) => {
                like.operand.write_within(f, Precedence::Primary)?;
                write!(f, " like_regex {}", json_string(&like.written))?;
                if like.flags.is_empty() { Ok(()) } else { write!(f, " flag \"{}\"", like.flags) }
            }
        }
    }
}

impl fmt::Display for Accessor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let level = |it: &u32| if *it == LAST_LEVEL { "last".to_owned() } else { it.to_string() };
        match self {
            Self::Member(key) => write!(f, ".{}", json_string(key)),
            Self::Members => f.write_str(".*"),
            Self::Elements => f.write_str("[*]"),
            Self::Subscripts(all) => {
                let each = all.iter().map(|(first, last)| match last {
                    Some(last) => format!("{first} to {last}"),
                    None => first.to_string(),
                });
                write!(f, "[{}]", Vec::from_iter(each).join(","))
            }
            Self::Descendants([0, LAST_LEVEL]) => f.write_str(".**"),
            Self::Descendants([first, last]) if first == last => {
                write!(f, ".**{{{}}}", level(last))
            }
            Self::Descendants([first, last]) => {
                write!(f, ".**{{{} to {}}}", level(first), level(last))
            }
            Self::Filter(predicate) => write!(f, "?({predicate})"),
            Self::Method(method, arguments) => {
                let arguments = Vec::from_iter(arguments.iter().map(i64::to_string));
                write!(f, ".{}({})", method.name(), arguments.join(","))
            }
        }
    }
}
