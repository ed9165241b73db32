//! Text analysis, in two stages: normalization, then segmentation and stemming.
//!
//! Lance stems before it removes accents and stop words, and that order is fixed. So a segment is
//! built from normalized texts, and has only the second stage as its tokenizer.

use alluvium_materialize::lance::backend::LanceError;
use alluvium_materialize::lance::index::Tokenizer;
use lance_index::scalar::InvertedIndexParams;
use lance_index::scalar::inverted::document_tokenizer::LanceTokenizer;
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

use crate::error::library;

/// The accents that remain after folding, because they have no precomposed letter.
const DIACRITICS: std::ops::RangeInclusive<char> = '\u{300}'..='\u{36f}';

fn of_language(language: &str) -> Result<InvertedIndexParams, LanceError> {
    let params = InvertedIndexParams::default().with_position(false);
    if language == "simple" {
        return Ok(params.stem(false).remove_stop_words(false));
    }
    let (initial, rest) = language.split_at_checked(1).unwrap_or_default();
    params.language(&(initial.to_uppercase() + rest)).map_err(library)
}

/// Returns the second stage. ICU has dictionaries for the scripts that are written without spaces.
pub(super) fn segment_params(language: &str) -> Result<InvertedIndexParams, LanceError> {
    Ok(of_language(language)?.base_tokenizer("icu".to_owned()).remove_stop_words(false))
}

pub(crate) fn tokenizer(language: &str) -> Result<Box<dyn Tokenizer>, LanceError> {
    let stemmer = segment_params(language)?.build().map_err(library)?;
    Ok(Box::new(Analyzer { normalizer: Normalizer::new(language)?, stemmer }))
}

/// The first stage: it removes punctuation, case, stop words and accents, in this order.
pub(super) struct Normalizer(Box<dyn LanceTokenizer>);

impl Normalizer {
    pub(super) fn new(language: &str) -> Result<Self, LanceError> {
        let params = of_language(language)?.base_tokenizer("whitespace".to_owned());
        Ok(Self(params.stem(false).max_token_length(None).build().map_err(library)?))
    }

    /// Returns the words with a space between them, and one more for each stop word there.
    pub(super) fn normalize(&mut self, text: &str) -> String {
        let mut is_in_word = false;
        let separate = |character: char| {
            is_in_word =
                character.is_alphanumeric() || (is_in_word && is_combining_mark(character));
            if is_in_word { character } else { ' ' }
        };
        let separated: String = match text.is_ascii() {
            true => text.chars().map(separate).collect(),
            false => text.nfc().map(separate).collect(),
        };
        let (mut normalized, mut position) = (String::with_capacity(text.len()), 0);
        let mut words = self.0.token_stream_for_doc(&separated);
        while let Some(word) = words.next() {
            normalized.extend(std::iter::repeat_n(' ', word.position - position));
            normalized.extend(word.text.chars().filter(|it| !DIACRITICS.contains(it)));
            position = word.position;
        }
        normalized
    }
}

struct Analyzer {
    normalizer: Normalizer,
    stemmer: Box<dyn LanceTokenizer>,
}

impl Tokenizer for Analyzer {
    fn words(&mut self, text: &str, each: &mut dyn FnMut(&str, usize)) {
        let text = self.normalizer.normalize(text);
        let (mut words, mut end, mut stop_words) = (self.stemmer.token_stream_for_doc(&text), 0, 0);
        while let Some(word) = words.next() {
            let gap = &text.as_bytes()[end..word.offset_from];
            stop_words += gap.windows(2).filter(|pair| pair == b"  ").count();
            end = word.offset_to;
            each(&word.text, word.position + stop_words);
        }
    }
}
