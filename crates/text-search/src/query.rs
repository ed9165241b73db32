//! `tsquery`: lexemes, combined by Boolean and phrase operators.

use std::fmt;
use std::mem::discriminant;

use crate::Error;
use crate::scanner::{LABELS, write_lexeme};

pub(crate) const TERMS_MAX: usize = 4_096;
pub(crate) const DEPTH_MAX: usize = 64;
pub(crate) const DISTANCE_MAX: u16 = 16_384;

/// A binary operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Connective {
    Or,
    And,
    /// The right operand begins this many positions after the left one ends.
    FollowedBy(u16),
}

impl Connective {
    /// Returns the phrase operator for a distance.
    ///
    /// # Errors
    /// If the distance is out of range.
    pub fn followed_by(distance: impl TryInto<u16>) -> Result<Self, Error> {
        let distance = distance.try_into().ok().filter(|it| *it <= DISTANCE_MAX);
        let error = Error::Parameter("the distance in a phrase must be from 0 to 16384");
        distance.map(Self::FollowedBy).ok_or(error)
    }

    pub(crate) fn precedence(self) -> u8 {
        match self {
            Self::Or => 0,
            Self::And => 1,
            Self::FollowedBy(_) => 2,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Term {
    pub(crate) lexeme: String,
    pub(crate) is_prefix: bool,
    /// A bit for each weight that matches; zero for any.
    pub(crate) weights: u8,
}

#[derive(Debug, Clone)]
pub(crate) enum Node {
    Term(Term),
    Not(Box<Node>),
    /// At least two operands, with operators of one precedence. A long list needs no recursion.
    Chain(Box<Node>, Vec<(Connective, Node)>),
}

impl Node {
    pub(crate) fn joined(mut self, connective: Connective, right: Self) -> Self {
        if let Self::Chain(_, rest) = &mut self
            && discriminant(&rest[0].0) == discriminant(&connective)
        {
            rest.push((connective, right));
            return self;
        }
        Self::Chain(Box::new(self), vec![(connective, right)])
    }

    pub(crate) fn connective(&self) -> Option<Connective> {
        if let Self::Chain(_, rest) = self { Some(rest[0].0) } else { None }
    }

    pub(crate) fn operands(&self) -> impl Iterator<Item = &Self> {
        let (first, rest) = match self {
            Self::Term(_) => (None, &[][..]),
            Self::Not(only) => (Some(&**only), &[][..]),
            Self::Chain(first, rest) => (Some(&**first), &rest[..]),
        };
        first.into_iter().chain(rest.iter().map(|it| &it.1))
    }

    pub(crate) fn terms(&self) -> Vec<&Term> {
        let Self::Term(term) = self else { return self.operands().flat_map(Self::terms).collect() };
        vec![term]
    }

    fn size(&self) -> usize {
        self.operands().map(Self::size).sum::<usize>() + self.operands().skip(1).count().max(1)
    }

    fn required(&self) -> Vec<Vec<String>> {
        let each = self.operands().map(Self::required);
        match (self, self.connective()) {
            (Self::Term(term), _) if !term.is_prefix => vec![vec![term.lexeme.clone()]],
            (_, None) => Vec::new(),
            (_, Some(Connective::Or)) => {
                let one_of_each: Option<Vec<_>> = each.map(|mut it| it.pop()).collect();
                Vec::from_iter(one_of_each.map(|it| it.concat()))
            }
            (_, Some(_)) => each.flatten().collect(),
        }
    }

    /// Writes parentheses if its precedence is below `floor`.
    fn write(&self, f: &mut fmt::Formatter<'_>, floor: u8) -> fmt::Result {
        match self {
            Self::Term(Term { lexeme, is_prefix, weights }) => {
                write_lexeme(f, lexeme)?;
                let labels = (0..4).rev().filter(|it| weights >> it & 1 == 1).map(|it| LABELS[it]);
                let flags = String::from_iter(is_prefix.then_some('*').into_iter().chain(labels));
                if flags.is_empty() { Ok(()) } else { write!(f, ":{flags}") }
            }
            Self::Not(only) => f.write_str("!").and_then(|()| only.write(f, u8::MAX)),
            Self::Chain(first, rest) => {
                let own = rest[0].0.precedence();
                f.write_str(if own < floor { "( " } else { "" })?;
                first.write(f, own)?;
                for (connective, operand) in rest {
                    match connective {
                        Connective::Or => f.write_str(" | "),
                        Connective::And => f.write_str(" & "),
                        Connective::FollowedBy(1) => f.write_str(" <-> "),
                        Connective::FollowedBy(distance) => write!(f, " <{distance}> "),
                    }?;
                    operand.write(
                        f,
                        own + u8::from(matches!(connective, Connective::FollowedBy(_))),
                    )?;
                }
                f.write_str(if own < floor { " )" } else { "" })
            }
        }
    }
}

/// A query. An empty one matches nothing.
#[derive(Debug, Clone, Default)]
pub struct Query(pub(crate) Option<Node>);

impl Query {
    /// `&&`, `||` and `<->`.
    #[must_use]
    pub fn joined(self, connective: Connective, right: Self) -> Self {
        Self(self.0.into_iter().chain(right.0).reduce(|left, right| left.joined(connective, right)))
    }

    /// `!!`.
    #[must_use]
    pub fn negated(self) -> Self {
        Self(self.0.map(|it| Node::Not(Box::new(it))))
    }

    /// `numnode`.
    #[must_use]
    pub fn size(&self) -> usize {
        self.0.as_ref().map_or(0, Node::size)
    }

    /// Returns lists of lexemes such that a matching document has one from each.
    #[must_use]
    pub fn required(&self) -> Vec<Vec<String>> {
        self.0.as_ref().map_or_else(|| vec![Vec::new()], Node::required)
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|root| root.write(f, 0))
    }
}
