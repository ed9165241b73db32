//! Signs that a CSV column whose values all read as numbers is text.

use std::collections::BTreeMap;

use crate::csv_records::Cell;

/// The most distinct values with a comma that are compared.
const COMPARED_MAX: usize = 1_024;

#[derive(Debug, Clone, Default)]
pub(super) struct Identifiers {
    pub(super) has_unquoted: bool,
    has_quoted: bool,
    /// Whether a separator in a value explains its quotes.
    needs_quotes: bool,
    /// The length of each value with a comma, by its text without final zeros.
    lengths: BTreeMap<String, usize>,
    /// Whether a decimal comma would make two texts equal, such as the lists `4,2` and `4,20`.
    pub(super) has_collision: bool,
}

impl Identifiers {
    #[inline]
    pub(super) fn observe_quotes(&mut self, Cell { text, is_quoted }: Cell<'_>) {
        if !self.has_unquoted && !text.is_empty() {
            (self.has_unquoted, self.has_quoted) = (!is_quoted, is_quoted);
            self.needs_quotes |= text.contains(',');
        }
    }

    pub(super) fn observe_number(&mut self, text: &str) {
        if !text.contains(',') {
            return;
        }
        let key = text.trim_end_matches('0');
        match self.lengths.get(key) {
            Some(length) => self.has_collision |= *length != text.len(),
            None if self.lengths.len() < COMPARED_MAX => {
                self.lengths.insert(key.to_owned(), text.len());
            }
            None => {}
        }
    }

    /// Returns whether its writer has quoted every value, as it does with text.
    pub(super) fn is_quoted(&self) -> bool {
        self.has_quoted && !self.needs_quotes
    }
}
