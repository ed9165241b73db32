//! Regular expressions, in Rust's syntax or in PostgreSQL's.
//!
//! PostgreSQL's are translated, and the `regex` crate finds where a match begins. It chooses among
//! the matches at that position as Perl does, so [`posix`] corrects its choice. That also matches
//! look-around, which the crate lacks, and [`references`] matches back references.

use std::ops::Range;

use regex::Regex;
use regex_automata::{Anchored, Input, MatchKind, meta};

use self::posix::Matcher;
use self::syntax::{Node, Options, Preference};
use crate::budget::Budget;
use crate::error::{Error, Result, invalid_parameter, with_state};
use crate::limits::LENGTHS_PRODUCT_MAX;

mod parser;
mod posix;
mod references;
mod syntax;

/// Precedes a pattern that has PostgreSQL's syntax. No valid pattern begins with it.
pub const POSTGRESQL_SYNTAX: &str = "(?postgresql)";

/// The bytes of a match, and then those of each group.
pub(crate) type Spans = Vec<Option<Range<usize>>>;

/// Returns a pattern in Rust's syntax that matches the same texts as one in PostgreSQL's. Returns
/// `None` if there is none, or if the pattern is invalid.
#[must_use]
pub fn linear_pattern(pattern: &str) -> Option<String> {
    let tree = parser::parse(pattern, Options::default()).ok()?;
    tree.root.fits_crate().then(|| tree.to_string())
}

fn invalid(why: impl std::fmt::Display) -> Error {
    with_state("2201B", format!("invalid regular expression: {why}"))
}

pub(crate) struct Pattern {
    engine: Engine,
    groups: usize,
    len_bytes: usize,
}

enum Engine {
    /// The crate's match is the right one.
    Direct(Regex),
    /// The crate's match begins at the right position. If the pattern takes its longest match, it
    /// has an automaton that finds the end of that.
    Refined(Regex, Node, Option<meta::Regex>),
    /// It has look-around, or is too large for the crate.
    Positions(Node),
    References(Node),
}

impl Pattern {
    /// A pattern that PostgreSQL refuses and Rust accepts, such as `\p{L}`, keeps Rust's meaning.
    pub(crate) fn new(pattern: &str, flags: &str) -> Result<Self> {
        let Some(pattern) = pattern.strip_prefix(POSTGRESQL_SYNTAX) else {
            return Self::of_rust(pattern, flags);
        };
        match Options::of_flags(flags).and_then(|options| parser::parse(pattern, options)) {
            Ok(tree) => Self::of_tree(tree, pattern.len()),
            Err(error) => {
                let flags = format!("s{}", flags.replace('m', "n"));
                Self::of_rust(pattern, &flags).or(Err(error))
            }
        }
    }

    fn of_rust(written: &str, flags: &str) -> Result<Self> {
        let mut pattern = String::new();
        for flag in flags.chars() {
            match flag {
                'i' | 'm' | 's' | 'u' | 'x' | 'R' | 'U' => pattern.push_str(&format!("(?{flag})")),
                'c' => pattern.push_str("(?-i)"),
                'n' => pattern.push_str("(?m-s)"),
                'p' => pattern.push_str("(?-ms)"),
                't' => pattern.push_str("(?-x)"),
                'w' => pattern.push_str("(?ms)"),
                'q' => {}
                _ => return Err(invalid_flag(flag)),
            }
        }
        match flags.contains('q') {
            true => pattern.push_str(&regex::escape(written)),
            false => pattern.push_str(written),
        }
        let regex = Regex::new(&pattern).map_err(|why| with_state("2201B", why.to_string()))?;
        let (groups, len_bytes) = (regex.captures_len() - 1, written.len());
        Ok(Self { engine: Engine::Direct(regex), groups, len_bytes })
    }

    fn of_tree(tree: syntax::Tree, len_bytes: usize) -> Result<Self> {
        let regex = tree.root.fits_crate().then(|| Regex::new(&tree.to_string()));
        let engine = match regex.transpose().map_err(invalid)? {
            Some(regex) if tree.root.is_flat() => Engine::Direct(regex),
            Some(regex) => {
                let mut builder = meta::Builder::new();
                builder.configure(meta::Config::new().match_kind(MatchKind::All));
                let is_longest = tree.root.preference() != Some(Preference::Shortest);
                let longest = is_longest.then(|| builder.build(regex.as_str()).map_err(invalid));
                Engine::Refined(regex, tree.root, longest.transpose()?)
            }
            None if tree.root.has_reference() => Engine::References(tree.root),
            None => Engine::Positions(tree.root),
        };
        Ok(Self { engine, groups: tree.groups, len_bytes })
    }

    pub(crate) fn groups(&self) -> usize {
        self.groups
    }

    pub(crate) fn is_match(&self, text: &str, budget: &Budget<'_>) -> Result<bool> {
        if LENGTHS_PRODUCT_MAX < text.len().saturating_mul(self.len_bytes) {
            let why = format!("the product of their lengths exceeds {LENGTHS_PRODUCT_MAX}");
            return Err(with_state("54000", format!("a text and its pattern are too long: {why}")));
        }
        match &self.engine {
            Engine::Direct(regex) | Engine::Refined(regex, ..) => Ok(regex.is_match(text)),
            _ => Ok(self.find(&Matcher::new(text, budget), 0, false)?.is_some()),
        }
    }

    /// Returns the matches after `skipped` characters, with or without the spans of their groups.
    /// As in PostgreSQL, an empty match may directly follow another match.
    pub(crate) fn matches<'a>(
        &'a self,
        text: &'a str,
        skipped: usize,
        with_groups: bool,
        budget: &'a Budget<'a>,
    ) -> impl Iterator<Item = Result<Spans>> {
        let mut start = text.char_indices().map(|it| it.0).chain([text.len()]).nth(skipped);
        let (matcher, with_groups) = (Matcher::new(text, budget), with_groups && 0 < self.groups);
        std::iter::from_fn(move || {
            let found = self.find(&matcher, start.take()?, with_groups).transpose()?;
            if let Ok([Some(whole), ..]) = found.as_deref() {
                start = match whole.is_empty() {
                    true => text[whole.end..].chars().next().map(|it| whole.end + it.len_utf8()),
                    false => Some(whole.end),
                };
            }
            Some(found)
        })
    }

    fn find(&self, matcher: &Matcher<'_>, from: usize, with_groups: bool) -> Result<Option<Spans>> {
        let (text, groups) = (matcher.text, if with_groups { self.groups } else { 0 });
        match &self.engine {
            Engine::Direct(regex) if with_groups => {
                let found = regex.captures_at(text, from);
                Ok(found.map(|all| all.iter().map(|it| Some(it?.range())).collect()))
            }
            Engine::Direct(regex) => Ok(regex.find_at(text, from).map(|it| vec![Some(it.range())])),
            Engine::Refined(regex, root, longest) => {
                let Some(start) = regex.find_at(text, from).map(|it| it.start()) else {
                    return Ok(None);
                };
                matcher.budget.spend(1)?;
                let rest = Input::new(text).range(start..).anchored(Anchored::Yes);
                match longest.as_ref().and_then(|it| it.search_half(&rest)) {
                    Some(end) => matcher.spans(root, start..end.offset(), groups).map(Some),
                    None => matcher.preferred(root, start, groups).map(Some),
                }
            }
            Engine::Positions(root) => {
                let start = matcher.starts(root, from)?.next();
                start.map(|it| matcher.preferred(root, it, groups)).transpose()
            }
            Engine::References(root) => {
                let at = |start| references::preferred(matcher, root, start, self.groups);
                matcher.starts(root, from)?.find_map(|it| at(it).transpose()).transpose()
            }
        }
    }
}

fn invalid_flag(flag: char) -> Error {
    invalid_parameter(format!("invalid regular expression flag {flag:?}"))
}
