//! The ways to write a `tsquery`: with operators, as plain words, or as in a search engine.

use std::str::FromStr;

use crate::query::{Connective, DEPTH_MAX, DISTANCE_MAX, Node, Query, TERMS_MAX, Term};
use crate::scanner::Scanner;
use crate::{Configuration, Error, TSQUERY};

const OPERATORS: &str = "!&|()<";

/// A part of a query without its stop words. They still count in the distances of a phrase.
#[derive(Default)]
struct Part {
    node: Option<Node>,
    /// The positions of the stop words at its ends. Without a node, both are its width.
    before: u16,
    after: u16,
}

impl Part {
    fn joined(self, connective: Connective, right: Self) -> Self {
        let Connective::FollowedBy(distance) = connective else {
            return match (&self.node, &right.node) {
                (None, None) if self.after != right.before => Self::default(),
                (None, _) => right,
                (_, None) => self,
                _ => Self {
                    node: Query(self.node).joined(connective, Query(right.node)).0,
                    ..Self::default()
                },
            };
        };
        let gap = (self.after + distance + right.before).min(DISTANCE_MAX);
        Self {
            before: if self.node.is_some() { self.before } else { gap },
            after: if right.node.is_some() { right.after } else { gap },
            node: Query(self.node).joined(Connective::FollowedBy(gap), Query(right.node)).0,
        }
    }

    fn negated(self) -> Self {
        Self { node: Query(self.node).negated().0, ..self }
    }
}

struct Parser<'a> {
    input: Scanner<'a>,
    /// Without one, the operands are lexemes already.
    configuration: Option<&'a Configuration>,
    terms: usize,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, configuration: Option<&'a Configuration>) -> Self {
        Self { input: Scanner::new(TSQUERY, text), configuration, terms: 0 }
    }

    /// Returns the lexemes of a text with the flags of `like`, as a phrase or else joined by `&`.
    fn words(&mut self, text: &str, like: &Term, is_phrase: bool) -> Result<Part, Error> {
        let (mut all, mut previous) = (Query::default(), 0);
        let mut add = |lexeme, position: usize| {
            let phrase = Connective::followed_by(position - previous).ok().filter(|_| is_phrase);
            (self.terms, previous) = (self.terms + 1, position);
            let term = (self.terms <= TERMS_MAX).then_some(Node::Term(Term { lexeme, ..*like }));
            all = std::mem::take(&mut all).joined(phrase.unwrap_or(Connective::And), Query(term));
        };
        match self.configuration {
            Some(configuration) => configuration.lexemes(text, add),
            None => add(text.to_owned(), 1),
        }
        let part = Part { node: all.0, ..Part::default() };
        if self.terms <= TERMS_MAX { Ok(part) } else { Err(Error::TooComplex) }
    }

    fn whole(mut self) -> Result<Query, Error> {
        if self.input.skip_spaces().rest.is_empty() {
            return Ok(Query::default());
        }
        let query = Query(self.expression(0, 0)?.node);
        if self.input.rest.is_empty() { Ok(query) } else { Err(self.input.error()) }
    }

    /// Reads operands that are joined by operators of at least this precedence.
    fn expression(&mut self, floor: u8, depth: usize) -> Result<Part, Error> {
        let mut left = self.operand(depth)?;
        loop {
            let start = self.input.skip_spaces().rest;
            let Some(next) = self.connective()?.filter(|it| floor <= it.precedence()) else {
                self.input.rest = start;
                return Ok(left);
            };
            left = left.joined(next, self.expression(next.precedence() + 1, depth)?);
        }
    }

    fn connective(&mut self) -> Result<Option<Connective>, Error> {
        if !self.input.take('<') {
            let all = [('|', Connective::Or), ('&', Connective::And)];
            return Ok(all.into_iter().find(|it| self.input.take(it.0)).map(|it| it.1));
        }
        let distance = if self.input.take('-') { 1 } else { self.input.number()? };
        let phrase = Connective::followed_by(distance)?;
        if self.input.take('>') { Ok(Some(phrase)) } else { Err(self.input.error()) }
    }

    fn operand(&mut self, depth: usize) -> Result<Part, Error> {
        if DEPTH_MAX < depth {
            return Err(Error::TooComplex);
        }
        if self.input.skip_spaces().take('!') {
            return self.operand(depth + 1).map(Part::negated);
        }
        if self.input.take('(') {
            let inner = self.expression(0, depth + 1)?;
            return if self.input.take(')') { Ok(inner) } else { Err(self.input.error()) };
        }
        if self.input.take(':') {
            return Err(self.input.error());
        }
        let (text, mut flags) = (self.input.lexeme(OPERATORS)?, Term::default());
        let mut has_flags = self.input.take(':');
        while has_flags {
            match self.input.weight() {
                Some(weight) => flags.weights |= 1 << weight,
                None if self.input.take('*') => flags.is_prefix = true,
                None => has_flags = false,
            }
        }
        self.words(&text, &flags, true)
    }

    /// Reads a word or a quoted phrase after any minus signs. Also returns whether it is `or`.
    fn web_operand(&mut self) -> Result<(Part, bool), Error> {
        let is_separator = |it: char| it.is_whitespace() || it == ':' || OPERATORS.contains(it);
        let signs = self.input.take_until(|it| it != '-' && !is_separator(it)).matches('-').count();
        let is_quoted = self.input.take('"');
        let text = self.input.take_until(|it| it == '"' || (!is_quoted && is_separator(it)));
        if is_quoted {
            self.input.take('"');
        }
        let is_or = signs == 0 && !is_quoted && text.eq_ignore_ascii_case("or");
        let part = self.words(text, &Term::default(), true)?;
        let negations = if signs < 2 { signs } else { 2 - signs % 2 };
        Ok(((0..negations).fold(part, |part, _| part.negated()), is_or))
    }
}

impl Query {
    /// `to_tsquery`.
    ///
    /// # Errors
    /// A syntax error, or a query that is too large.
    pub fn of(text: &str, configuration: &Configuration) -> Result<Self, Error> {
        Parser::new(text, Some(configuration)).whole()
    }

    /// `plainto_tsquery`.
    ///
    /// # Errors
    /// If it has too many words.
    pub fn of_words(text: &str, configuration: &Configuration) -> Result<Self, Error> {
        Ok(Self(Parser::new(text, Some(configuration)).words(text, &Term::default(), false)?.node))
    }

    /// `phraseto_tsquery`.
    ///
    /// # Errors
    /// If it has too many words.
    pub fn of_phrase(text: &str, configuration: &Configuration) -> Result<Self, Error> {
        Ok(Self(Parser::new(text, Some(configuration)).words(text, &Term::default(), true)?.node))
    }

    /// `websearch_to_tsquery`.
    ///
    /// # Errors
    /// If it has too many words.
    pub fn of_web_search(text: &str, configuration: &Configuration) -> Result<Self, Error> {
        let mut parser = Parser::new(text.trim_end(), Some(configuration));
        let (mut any, mut all) = (Self::default(), None::<Self>);
        while !parser.input.rest.is_empty() {
            let (part, is_or) = parser.web_operand()?;
            match all.take_if(|_| is_or && !parser.input.rest.is_empty()) {
                Some(alternative) => any = any.joined(Connective::Or, alternative),
                None => {
                    all = Some(all.unwrap_or_default().joined(Connective::And, Self(part.node)))
                }
            }
        }
        Ok(any.joined(Connective::Or, all.unwrap_or_default()))
    }
}

impl FromStr for Query {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Parser::new(text, None).whole()
    }
}
