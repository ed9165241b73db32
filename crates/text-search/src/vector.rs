//! `tsvector`: the distinct lexemes of a document, with their positions.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::scanner::{LABELS, Scanner, write_lexeme};
use crate::{Configuration, Error, TSVECTOR};

/// Every later word has this position.
pub(crate) const POSITION_MAX: u16 = 16_383;
/// The most positions of a lexeme.
const OCCURRENCES_MAX: usize = 255;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Occurrence {
    pub(crate) position: u16,
    /// An index of [`LABELS`].
    pub(crate) weight: u8,
}

impl Occurrence {
    fn new(position: usize, weight: u8) -> Self {
        Self { position: u16::try_from(position).unwrap_or(u16::MAX).min(POSITION_MAX), weight }
    }
}

/// A document. The occurrences of a lexeme are ascending, and it may have none.
#[derive(Debug, Clone, Default)]
pub struct Vector(pub(crate) BTreeMap<String, Vec<Occurrence>>);

impl Vector {
    /// `to_tsvector`.
    #[must_use]
    pub fn of(text: &str, configuration: &Configuration) -> Self {
        Self::of_parts([text], configuration)
    }

    /// `to_tsvector` of several texts. A position between them keeps a phrase from matching across.
    #[must_use]
    pub fn of_parts(
        texts: impl IntoIterator<Item = impl AsRef<str>>,
        configuration: &Configuration,
    ) -> Self {
        let (mut all, mut last) = (Self::default(), 0);
        for text in texts {
            let mut has_lexeme = false;
            last = configuration.lexemes_after(last, text.as_ref(), |lexeme, position| {
                has_lexeme = true;
                all.0.entry(lexeme).or_default().push(Occurrence::new(position, 0));
            });
            last += usize::from(has_lexeme);
        }
        all.normalized(OCCURRENCES_MAX)
    }

    /// Parses a value as a client writes it, or with `is_printed` only as `Display` does.
    ///
    /// # Errors
    /// A syntax error.
    pub fn parse(text: &str, is_printed: bool) -> Result<Self, Error> {
        let (mut input, mut all) = (Scanner::new(TSVECTOR, text), Self::default());
        while !input.skip_spaces().rest.is_empty() {
            if is_printed && !input.rest.starts_with('\'') {
                return Err(input.error());
            }
            let own = all.0.entry(input.lexeme("")?).or_default();
            let mut separator = ':';
            while input.take(separator) {
                let position @ 1.. = input.number()? else { return Err(input.error()) };
                own.push(Occurrence::new(position, input.weight().unwrap_or(0)));
                separator = ',';
            }
            if input.rest.starts_with(|it: char| !it.is_whitespace()) {
                return Err(input.error());
            }
        }
        Ok(all.normalized(OCCURRENCES_MAX + 1))
    }

    fn normalized(mut self, occurrences_max: usize) -> Self {
        for all in self.0.values_mut() {
            all.sort_unstable_by_key(|it| (it.position, Reverse(it.weight)));
            all.dedup_by_key(|it| it.position);
            all.truncate(occurrences_max);
        }
        self
    }

    /// Returns its lexemes in order.
    pub fn lexemes(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// `||`.
    #[must_use]
    pub fn followed_by(mut self, other: Self) -> Self {
        let end = self.0.values().flatten().map(|it| it.position).max().unwrap_or(0);
        for (lexeme, all) in other.0 {
            let moved = all.iter().map(|it| Occurrence::new((end + it.position).into(), it.weight));
            self.0.entry(lexeme).or_default().extend(moved);
        }
        self.normalized(OCCURRENCES_MAX + 1)
    }

    /// `setweight`.
    ///
    /// # Errors
    /// If the label is not that of a weight.
    pub fn with_weight(mut self, label: &str) -> Result<Self, Error> {
        let weight = Scanner::new(TSVECTOR, label).weight();
        let weight = weight.ok_or(Error::Parameter("a weight must be A, B, C or D"))?;
        self.0.values_mut().flatten().for_each(|it| it.weight = weight);
        Ok(self)
    }

    /// `strip`.
    #[must_use]
    pub fn stripped(mut self) -> Self {
        self.0.values_mut().for_each(Vec::clear);
        self
    }
}

impl FromStr for Vector {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::parse(text, false)
    }
}

impl fmt::Display for Vector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (nth, (lexeme, all)) in self.0.iter().enumerate() {
            f.write_str(if nth == 0 { "" } else { " " })?;
            write_lexeme(f, lexeme)?;
            for (nth, Occurrence { position, weight }) in all.iter().enumerate() {
                write!(f, "{}{position}", if nth == 0 { ':' } else { ',' })?;
                if 0 < *weight {
                    LABELS[usize::from(*weight)].fmt(f)?;
                }
            }
        }
        Ok(())
    }
}
