//! Tells a cover sheet or a sheet of notes from one with data.

use calamine::Data;

/// The most rows of a cover.
const ROWS_MAX: usize = 30;
/// A cell with this many words is a sentence.
const SENTENCE_WORDS: usize = 5;
const NAMES: [&str; 8] =
    ["about", "contents", "cover", "info", "instructions", "notes", "readme", "title"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    /// Titles, sentences and lines such as `Author:`.
    Cover,
    /// Several rows with several cells.
    Table,
    /// Anything else, such as a list.
    Other,
}

/// The first rows of a sheet that have a value.
#[derive(Default)]
pub(super) struct Outline(Vec<Line>);

struct Line {
    row: usize,
    cells: usize,
    /// Of its first cell.
    words: usize,
    has_colon: bool,
}

impl Outline {
    /// Takes the cells that have a value, in order.
    pub(super) fn observe(&mut self, row: usize, value: &Data) {
        if let Some(line) = self.0.last_mut().filter(|it| it.row == row) {
            line.cells += 1;
        } else if self.0.len() <= ROWS_MAX {
            let text = if let Data::String(text) = value { text.trim_end() } else { "" };
            let words = text.split_whitespace().count();
            self.0.push(Line { row, cells: 1, words, has_colon: text.ends_with(':') });
        }
    }

    pub(super) fn content(&self, name: &str) -> Content {
        let [first, rest @ ..] = &self.0[..] else { return Content::Other };
        let name = name.to_lowercase();
        let name = name.trim().trim_end_matches(" sheet").trim_end_matches(" page");
        let is_named = NAMES.contains(&name) && first.cells == 1;
        let is_prose = |it: &Line| it.cells == 1 || (it.cells == 2 && (it.has_colon || is_named));
        // A list has a short header, and its values directly below it.
        let is_list = !is_named
            && !first.has_colon
            && first.words < SENTENCE_WORDS
            && rest.first().is_some_and(|it| it.row == first.row + 1 && !it.has_colon)
            && (first.words < 2 || rest.iter().all(|it| it.words < SENTENCE_WORDS));
        if self.0.len() <= ROWS_MAX && self.0.iter().all(is_prose) && !is_list {
            return Content::Cover;
        }
        match self.0.iter().filter(|it| 1 < it.cells).count() {
            0 | 1 => Content::Other,
            _ => Content::Table,
        }
    }
}
