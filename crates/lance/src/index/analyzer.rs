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

use super::stop_words;
use crate::error::library;

/// The accents that remain after folding, because they have no precomposed letter.
const DIACRITICS: std::ops::RangeInclusive<char> = '\u{300}'..='\u{36f}';

/// Replaces a half-width or full-width form, such as `ｶ`, with the usual character.
fn usual_width(character: char) -> char {
    match character {
        '\u{ff00}'..='\u{ffef}' => character.nfkc().next().unwrap_or(character),
        _ => character,
    }
}

/// Returns the parameters of export segments, which must give the words of release 356b83f5.
pub(super) fn standard_params(language: &str) -> Result<InvertedIndexParams, LanceError> {
    let params = InvertedIndexParams::default().with_position(false);
    if language == "simple" {
        return Ok(params.stem(false).remove_stop_words(false));
    }
    let (initial, rest) = language.split_at_checked(1).unwrap_or_default();
    let params = params.custom_stop_words(stop_words::of(language));
    params.language(&(initial.to_uppercase() + rest)).map_err(library)
}

/// Returns the second stage. ICU has dictionaries for the scripts that are written without spaces.
pub(super) fn segment_params(language: &str) -> Result<InvertedIndexParams, LanceError> {
    Ok(standard_params(language)?
        .base_tokenizer("icu".to_owned())
        .remove_stop_words(false)
        .custom_stop_words(None))
}

pub(crate) fn tokenizer(language: &str) -> Result<Box<dyn Tokenizer>, LanceError> {
    Ok(Box::new(Analyzer::new(language)?))
}

pub(super) struct Analyzer {
    /// Removes case, stop words and accents, in this order.
    folder: Box<dyn LanceTokenizer>,
    stemmer: Box<dyn LanceTokenizer>,
}

impl Analyzer {
    pub(super) fn new(language: &str) -> Result<Self, LanceError> {
        let params = standard_params(language)?.base_tokenizer("whitespace".to_owned());
        let folder = params.stem(false).max_token_length(None).build().map_err(library)?;
        Ok(Self { folder, stemmer: segment_params(language)?.build().map_err(library)? })
    }

    /// The first stage. Returns the words with a space between them, and one more for each stop word.
    ///
    /// A stemmer knows some endings only with their accents, such as `-ção` and `-ções`. So each
    /// word that has another stem as it was written follows once more, on a line of its own.
    pub(super) fn normalize(&mut self, text: &str) -> String {
        let mut is_in_word = false;
        let separate = |character: char| {
            is_in_word =
                character.is_alphanumeric() || (is_in_word && is_combining_mark(character));
            if is_in_word { character } else { ' ' }
        };
        let separated: String = match text.is_ascii() {
            true => text.chars().map(separate).collect(),
            false => text.chars().map(usual_width).nfc().map(separate).collect(),
        };
        let (mut normalized, mut position) = (String::with_capacity(text.len()), 0);
        let (mut words, mut accented) =
            (self.folder.token_stream_for_doc(&separated), String::new());
        let mut stem =
            |word: &str| self.stemmer.token_stream_for_doc(word).next().map(|it| it.text.clone());
        while let Some(word) = words.next() {
            normalized.extend(std::iter::repeat_n(' ', word.position - position));
            position = word.position;
            let (start, written) = (normalized.len(), &separated[word.offset_from..word.offset_to]);
            let letters = word.text.chars().filter(|it| !DIACRITICS.contains(it));
            // Lance lowercases every capital sigma to the form within a word.
            normalized.extend(letters.map(|it| if it == 'ς' { 'σ' } else { it }));
            let folded = &normalized[start..];
            if !written.eq_ignore_ascii_case(folded) && stem(written) != stem(folded) {
                accented.extend(["\n", written]);
            }
        }
        normalized + &accented
    }
}

impl Tokenizer for Analyzer {
    fn words(&mut self, text: &str, each: &mut dyn FnMut(&str, Option<usize>)) {
        let text = self.normalize(text);
        let first_line = text.find('\n').unwrap_or(text.len());
        let (mut words, mut end, mut stop_words) = (self.stemmer.token_stream_for_doc(&text), 0, 0);
        while let Some(word) = words.next() {
            let gap = &text.as_bytes()[end..word.offset_from];
            stop_words += gap.windows(2).filter(|pair| pair == b"  ").count();
            end = word.offset_to;
            each(&word.text, (end <= first_line).then_some(word.position + stop_words));
        }
    }
}
