//! `@@`: whether a document, or a range of its positions, matches a query.

use std::collections::BTreeSet;
use std::ops::{Bound, Not, RangeInclusive};

use crate::query::{Connective, Node, Query, Term};
use crate::vector::{Occurrence, Vector};

impl Term {
    /// Returns the lexemes of a document that it stands for.
    pub(crate) fn entries<'a>(
        &'a self,
        document: &'a Vector,
    ) -> impl Iterator<Item = (&'a String, &'a Vec<Occurrence>)> {
        let from = document.0.range::<str, _>((Bound::Included(&*self.lexeme), Bound::Unbounded));
        from.take_while(|(lexeme, _)| match self.is_prefix {
            true => lexeme.starts_with(&self.lexeme),
            false => **lexeme == self.lexeme,
        })
    }

    pub(crate) fn accepts(&self, occurrence: Occurrence) -> bool {
        self.weights == 0 || self.weights >> occurrence.weight & 1 == 1
    }
}

/// The positions at which a part of a phrase begins.
struct Starts {
    listed: BTreeSet<i64>,
    /// Whether it begins at all other positions instead.
    is_inverted: bool,
    /// The distance from its first word to its last.
    width: i64,
}

impl Not for Starts {
    type Output = Self;

    fn not(self) -> Self {
        Self { is_inverted: !self.is_inverted, ..self }
    }
}

impl Starts {
    fn exist(&self) -> bool {
        self.is_inverted || !self.listed.is_empty()
    }

    fn intersection(&self, other: &Self) -> Self {
        let listed = match (self.is_inverted, other.is_inverted) {
            (false, false) => &self.listed & &other.listed,
            (false, true) => &self.listed - &other.listed,
            (true, false) => &other.listed - &self.listed,
            (true, true) => &self.listed | &other.listed,
        };
        let is_inverted = self.is_inverted && other.is_inverted;
        Self { listed, is_inverted, width: self.width.max(other.width) }
    }

    fn joined(self, connective: Connective, right: Self) -> Self {
        match (connective, self.exist(), right.exist()) {
            (Connective::Or, true, true) => !(!self).intersection(&!right),
            (Connective::Or, true, false) => self,
            (Connective::Or, false, true) => right,
            (Connective::And, true, true) => self.intersection(&right),
            (Connective::FollowedBy(distance), true, true) => {
                let offset = self.width + i64::from(distance);
                let listed = right.listed.iter().map(|start| start - offset).collect();
                self.intersection(&Self { listed, width: offset + right.width, ..right })
            }
            _ => Self { listed: BTreeSet::new(), is_inverted: false, width: 0 },
        }
    }
}

/// A document, or only some of its positions.
pub(crate) struct Excerpt<'a> {
    pub(crate) document: &'a Vector,
    pub(crate) range: Option<RangeInclusive<u16>>,
}

impl Excerpt<'_> {
    fn positions<'a>(&'a self, term: &'a Term) -> impl Iterator<Item = u16> {
        let all = term.entries(self.document).flat_map(|it| it.1).filter(|it| term.accepts(**it));
        all.map(|it| it.position)
            .filter(|it| self.range.as_ref().is_none_or(|own| own.contains(it)))
    }

    /// Returns whether it has a term without positions, which matches any weight and no phrase.
    fn has_stripped(&self, term: &Term) -> bool {
        self.range.is_none() && term.entries(self.document).any(|it| it.1.is_empty())
    }

    pub(crate) fn matches(&self, node: &Node) -> bool {
        match (node, node.connective()) {
            (Node::Term(term), _) => {
                self.positions(term).next().is_some() || self.has_stripped(term)
            }
            (Node::Not(only), _) => !self.matches(only),
            (_, Some(Connective::Or)) => node.operands().any(|it| self.matches(it)),
            (_, Some(Connective::And)) => node.operands().all(|it| self.matches(it)),
            _ => self.starts(node).is_some_and(|it| it.exist()),
        }
    }

    fn starts(&self, node: &Node) -> Option<Starts> {
        match node {
            Node::Term(term) if self.has_stripped(term) => None,
            Node::Term(term) => {
                let listed = self.positions(term).map(i64::from).collect();
                Some(Starts { listed, is_inverted: false, width: 0 })
            }
            Node::Not(only) => self.starts(only).map(Starts::not),
            Node::Chain(first, rest) => rest.iter().try_fold(self.starts(first)?, |left, right| {
                Some(left.joined(right.0, self.starts(&right.1)?))
            }),
        }
    }
}

impl Query {
    /// `@@`.
    #[must_use]
    pub fn matches(&self, document: &Vector) -> bool {
        self.0.as_ref().is_some_and(|root| Excerpt { document, range: None }.matches(root))
    }
}
