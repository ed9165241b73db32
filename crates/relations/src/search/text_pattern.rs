//! The syntax of a full-text query: words, `"phrases"` that a text must have, and `-words` or
//! `-"phrases"` that it must not have. Any other character is punctuation, so no query is invalid.

use alluvium_materialize::lance::index::Tokenizer;
use alluvium_semantics::error::Error;

const WORDS_MAX: usize = 1_024;

/// Words with their positions, ascending.
type Words = Vec<(usize, String)>;

/// A parsed query.
#[derive(Debug, Default)]
pub(super) struct TextPattern {
    /// The distinct words that score, sorted. A text must have one of them.
    pub(super) terms: Vec<String>,
    required: Vec<Words>,
    excluded: Vec<Words>,
}

impl TextPattern {
    pub(super) fn parse(query: &str, tokenizer: &mut dyn Tokenizer) -> Result<Self, Error> {
        let query = query.replace(['“', '”', '„'], "\"");
        let (mut pattern, mut rest) = (Self::default(), query.as_str());
        while !rest.trim_start().is_empty() {
            let begins_word = rest.len() == query.len() || rest.starts_with(char::is_whitespace);
            rest = rest.trim_start();
            // Not the sign of a number, a dash or an option such as `--all`.
            let is_operand = |it: &&str| it.starts_with(|it: char| it == '"' || it.is_alphabetic());
            let negated = rest.strip_prefix('-').filter(|it| begins_word && is_operand(it));
            let start = negated.unwrap_or(rest);
            let quoted = start.strip_prefix('"').and_then(|it| it.split_once('"'));
            let text;
            (text, rest) = quoted.unwrap_or_else(|| split_word(start));
            if negated.is_none() {
                tokenizer.words(text, &mut |word, _| pattern.terms.push(word.to_owned()));
            }
            let words = words_of(text, tokenizer);
            match (negated, quoted) {
                _ if words.is_empty() => {}
                (Some(_), _) => pattern.excluded.push(words),
                (None, Some(_)) => pattern.required.push(words),
                (None, None) => {}
            }
        }
        pattern.terms.sort_unstable();
        pattern.terms.dedup();
        let in_conditions = pattern.required.iter().chain(&pattern.excluded).map(Vec::len).sum();
        match pattern.terms.len().max(in_conditions) {
            ..=WORDS_MAX => Ok(pattern),
            value => {
                Err(Error::TooComplex { what: "words in a text search", value, limit: WORDS_MAX })
            }
        }
    }

    /// Returns whether a text that has a term can still fail to match.
    pub(super) fn has_conditions(&self) -> bool {
        !self.required.is_empty() || !self.excluded.is_empty()
    }

    /// Returns whether a text has all required phrases and no excluded one.
    pub(super) fn allows(&self, text: &str, tokenizer: &mut dyn Tokenizer) -> bool {
        if !self.has_conditions() {
            return true;
        }
        let words = words_of(text, tokenizer);
        let has = |phrase: &Words| has_phrase(&words, phrase);
        self.required.iter().all(has) && !self.excluded.iter().any(has)
    }
}

/// Splits a text before the next space or quote. A quote that it begins with is never closed.
fn split_word(text: &str) -> (&str, &str) {
    let text = text.trim_start_matches('"');
    text.split_at(text.find(|it: char| it == '"' || it.is_whitespace()).unwrap_or(text.len()))
}

fn words_of(text: &str, tokenizer: &mut dyn Tokenizer) -> Words {
    let mut words = Vec::new();
    tokenizer
        .words(text, &mut |word, position| words.extend(position.map(|it| (it, word.to_owned()))));
    words
}

/// A stop word within the phrase stands for any one word.
fn has_phrase(text: &Words, phrase: &Words) -> bool {
    let (first_position, first_word) = &phrase[0];
    let word_at =
        |position| text.binary_search_by_key(&position, |it| it.0).map(|nth| &text[nth].1);
    text.iter().filter(|(_, word)| word == first_word).any(|(start, _)| {
        phrase.iter().all(|(position, word)| word_at(start + position - first_position) == Ok(word))
    })
}
