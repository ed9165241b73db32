//! The tree of a regular expression in PostgreSQL's syntax, and its text in Rust's.

use std::cell::OnceCell;
use std::fmt::{self, Write as _};
use std::rc::Rc;

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, HirKind};

use crate::error::Result;
use crate::limits::COMPILED_BYTES_MAX;

/// The flags of a function, and those at the start of a pattern.
#[derive(Clone, Copy, Default)]
pub(super) struct Options {
    /// `None` leaves it to the operator.
    pub(super) ignores_case: Option<bool>,
    /// Whether `.` and `[^x]` match no newline.
    pub(super) stops_at_newline: bool,
    /// Whether `^` and `$` also match at a newline.
    pub(super) anchors_at_newline: bool,
    /// Whether white space and comments are ignored.
    pub(super) is_expanded: bool,
    pub(super) is_literal: bool,
}

impl Options {
    pub(super) fn of_flags(flags: &str) -> Result<Self> {
        flags.chars().try_fold(Self::default(), Self::with)
    }

    pub(super) fn with(mut self, flag: char) -> Result<Self> {
        match flag {
            'c' | 'i' => self.ignores_case = Some(flag == 'i'),
            'm' | 'n' | 'p' | 's' | 'w' => {
                self.stops_at_newline = !matches!(flag, 's' | 'w');
                self.anchors_at_newline = !matches!(flag, 's' | 'p');
            }
            't' | 'x' => self.is_expanded = flag == 'x',
            'q' => self.is_literal = true,
            _ => return Err(super::invalid_flag(flag)),
        }
        Ok(self)
    }
}

pub(super) struct Tree {
    pub(super) root: Node,
    pub(super) groups: usize,
    pub(super) ignores_case: Option<bool>,
}

pub(super) enum Node {
    Set(Set),
    Anchor(Anchor),
    Look {
        is_ahead: bool,
        is_negated: bool,
        body: Box<Node>,
    },
    Reference {
        group: usize,
        ignores_case: bool,
    },
    /// With its number, if it captures.
    Group(Option<usize>, Box<Node>),
    Repeat(Box<Repeat>),
    Sequence(Vec<Node>),
    Alternatives(Vec<Node>),
}

pub(super) type Members = Rc<OnceCell<ClassUnicode>>;

/// One character of a set.
pub(super) struct Set {
    /// In Rust's syntax.
    source: String,
    ignores_case: bool,
    /// Equal sets of one pattern share them.
    members: Members,
}

#[derive(Clone, Copy)]
pub(super) enum Anchor {
    TextStart,
    TextEnd,
    LineStart,
    LineEnd,
    WordStart,
    WordEnd,
    Boundary,
    NoBoundary,
}

pub(super) struct Repeat {
    pub(super) body: Node,
    pub(super) min: usize,
    pub(super) max: Option<usize>,
    /// `None` for `{n}`, which has the preference of its body.
    pub(super) preference: Option<Preference>,
}

/// Which of its matches at one position a part of a pattern takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Preference {
    Longest,
    Shortest,
}

impl Repeat {
    pub(super) fn is_lazy(&self) -> bool {
        self.preference == Some(Preference::Shortest)
    }
}

impl Set {
    pub(super) fn new(source: String, options: Options, members: Members) -> Self {
        Self { source, ignores_case: options.ignores_case == Some(true), members }
    }

    pub(super) fn contains(&self, symbol: char) -> bool {
        let ranges = self.members.get_or_init(|| self.parsed()).ranges();
        let nearest = ranges.get(ranges.partition_point(|it| it.end() < symbol));
        nearest.is_some_and(|it| it.start() <= symbol)
    }

    fn parsed(&self) -> ClassUnicode {
        let mut builder = regex_syntax::ParserBuilder::new();
        let parsed = builder.case_insensitive(self.ignores_case).build().parse(&self.source);
        match parsed.expect("a set is written in Rust's syntax").into_kind() {
            HirKind::Class(Class::Unicode(class)) => class,
            HirKind::Literal(only) => {
                let only = String::from_utf8_lossy(&only.0);
                ClassUnicode::new(only.chars().map(|it| ClassUnicodeRange::new(it, it)))
            }
            _ => ClassUnicode::empty(),
        }
    }
}

impl Node {
    pub(super) fn children(&self) -> &[Self] {
        match self {
            Self::Set(_) | Self::Anchor(_) | Self::Reference { .. } => &[],
            Self::Look { body, .. } | Self::Group(_, body) => std::slice::from_ref(body),
            Self::Repeat(repeat) => std::slice::from_ref(&repeat.body),
            Self::Sequence(all) | Self::Alternatives(all) => all,
        }
    }

    pub(super) fn any(&self, test: &dyn Fn(&Self) -> bool) -> bool {
        test(self) || self.children().iter().any(|it| it.any(test))
    }

    /// Returns whether the `regex` crate can express and compile it.
    pub(super) fn fits_crate(&self) -> bool {
        !self.any(&|it| matches!(it, Self::Look { .. } | Self::Reference { .. }))
            && self.compiled_bytes() <= COMPILED_BYTES_MAX
    }

    /// Estimates its size in that crate, which copies a part for each repetition.
    fn compiled_bytes(&self) -> usize {
        let parts = self.children().iter().map(Self::compiled_bytes).fold(0, usize::saturating_add);
        match self {
            Self::Set(set) if set.source.contains(r"\p") => 60_000,
            Self::Set(set) if set.source.starts_with(['[', '(', '.']) => 1_000,
            Self::Repeat(it) => parts.saturating_mul(it.max.unwrap_or(it.min + 1)),
            _ => parts.max(32),
        }
    }

    pub(super) fn has_reference(&self) -> bool {
        self.any(&|it| matches!(it, Self::Reference { .. }))
    }

    pub(super) fn captures(&self) -> bool {
        self.any(&|it| matches!(it, Self::Group(Some(_), _)))
    }

    /// Returns whether it has no alternatives, and repeats only single characters, greedily. Perl's
    /// match is then the longest, and so is each of its groups.
    pub(super) fn is_flat(&self) -> bool {
        match self {
            Self::Alternatives(_) => false,
            Self::Repeat(it) => matches!(it.body, Self::Set(_)) && !it.is_lazy(),
            _ => self.children().iter().all(Self::is_flat),
        }
    }

    /// Returns the preference of the first part that has one.
    pub(super) fn preference(&self) -> Option<Preference> {
        match self {
            Self::Alternatives(_) => Some(Preference::Longest),
            Self::Look { .. } => None,
            Self::Repeat(it) if it.max == Some(0) => None,
            Self::Repeat(it) if it.preference.is_some() => it.preference,
            _ => self.children().iter().find_map(Self::preference),
        }
    }
}

impl fmt::Display for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = self.ignores_case.map_or("", |it| if it { "(?i)" } else { "(?-i)" });
        write!(f, "{flags}{}", self.root)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set(set) => f.write_str(&set.source),
            Self::Anchor(anchor) => f.write_str(match anchor {
                Anchor::TextStart => "^",
                Anchor::TextEnd => "$",
                Anchor::LineStart => "(?m:^)",
                Anchor::LineEnd => "(?m:$)",
                Anchor::WordStart => r"\<",
                Anchor::WordEnd => r"\>",
                Anchor::Boundary => r"\b",
                Anchor::NoBoundary => r"\B",
            }),
            Self::Look { .. } | Self::Reference { .. } => unreachable!("the crate lacks them"),
            Self::Group(Some(_), body) => write!(f, "({body})"),
            Self::Group(None, body) => write!(f, "(?:{body})"),
            Self::Repeat(repeat) => {
                let max = repeat.max.map(|it| it.to_string()).unwrap_or_default();
                write!(f, "{}{{{},{max}}}", repeat.body, repeat.min)?;
                f.write_str(if repeat.is_lazy() { "?" } else { "" })
            }
            Self::Sequence(all) => all.iter().try_for_each(|it| it.fmt(f)),
            Self::Alternatives(all) => all.iter().enumerate().try_for_each(|(nth, it)| {
                if 0 < nth {
                    f.write_char('|')?;
                }
                it.fmt(f)
            }),
        }
    }
}
