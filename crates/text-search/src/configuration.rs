//! Text search configurations: the stop words and the stemmer of each language.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use rust_stemmers::{Algorithm, Stemmer};

use crate::{Error, excerpt, tokens};

/// The configuration of a call that names none.
pub const DEFAULT_CONFIGURATION: &str = "english";

/// A longer word is not stemmed.
const STEMMED_BYTES_MAX: usize = 1_000;

/// Each name and stemmer, the code of its stop words, and where PostgreSQL's list differs.
const LANGUAGES: [(&str, Option<Algorithm>, Option<&str>, &str); 17] = [
    ("simple", None, None, ""),
    ("arabic", Some(Algorithm::Arabic), None, ""),
    ("danish", Some(Algorithm::Danish), Some("da"), ""),
    ("dutch", Some(Algorithm::Dutch), Some("nl"), ""),
    (
        "english",
        Some(Algorithm::English),
        Some("en"),
        "ain aren couldn d didn doesn hadn hasn haven isn ll m ma mightn mustn needn o re shan \
         shouldn ve wasn weren won wouldn y",
    ),
    ("finnish", Some(Algorithm::Finnish), Some("fi"), ""),
    ("french", Some(Algorithm::French), Some("fr"), "ils les"),
    ("german", Some(Algorithm::German), Some("de"), "dass unsere unserem unseren unseres"),
    ("greek", Some(Algorithm::Greek), None, ""),
    ("hungarian", Some(Algorithm::Hungarian), Some("hu"), "első elő először előtt ő ők őket"),
    ("italian", Some(Algorithm::Italian), Some("it"), ""),
    ("norwegian", Some(Algorithm::Norwegian), Some("no"), ""),
    ("portuguese", Some(Algorithm::Portuguese), Some("pt"), "estar haver ser é"),
    ("romanian", Some(Algorithm::Romanian), None, ""),
    ("russian", Some(Algorithm::Russian), Some("ru"), ""),
    ("spanish", Some(Algorithm::Spanish), Some("es"), "vosotras vosotros"),
    ("swedish", Some(Algorithm::Swedish), Some("sv"), ""),
];

/// How the words of a language become lexemes.
#[derive(Debug)]
pub struct Configuration {
    name: &'static str,
    stop_words: BTreeSet<&'static str>,
    algorithm: Option<Algorithm>,
    /// The configuration of ASCII words, if that is another.
    for_ascii: Option<&'static Self>,
}

impl Configuration {
    /// Returns the configuration of a name, which may have the schema `pg_catalog`.
    ///
    /// # Errors
    /// If there is none.
    pub fn named(name: &str) -> Result<&'static Self, Error> {
        static ALL: [OnceLock<Configuration>; LANGUAGES.len()] = [const { OnceLock::new() }; _];
        let own = name.strip_prefix("pg_catalog.").unwrap_or(name).trim_matches('"');
        let nth = LANGUAGES.iter().position(|it| it.0.eq_ignore_ascii_case(own));
        let nth = nth.ok_or_else(|| Error::Configuration(excerpt(name)))?;
        let (name, algorithm, code, differences) = LANGUAGES[nth];
        let for_ascii = (name == "russian").then(|| Self::named("english")).transpose()?;
        Ok(ALL[nth].get_or_init(|| {
            let listed = BTreeSet::from_iter(code.into_iter().flat_map(stop_words::get).copied());
            let stop_words = &listed ^ &differences.split_whitespace().collect();
            Self { name, stop_words, algorithm, for_ascii }
        }))
    }

    /// Returns its name, without a schema.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Calls `each` with every lexeme and its position, from 1. Stop words have positions too.
    pub fn lexemes(&self, text: &str, each: impl FnMut(String, usize)) {
        self.lexemes_after(0, text, each);
    }

    /// As [`Self::lexemes`], for a text that follows a position. Returns its last one.
    pub(crate) fn lexemes_after(
        &self,
        mut position: usize,
        text: &str,
        mut each: impl FnMut(String, usize),
    ) -> usize {
        tokens::split(text, &mut |token, is_word| {
            position += 1;
            let lowercase: String =
                token.chars().filter_map(|it| it.to_lowercase().next()).collect();
            let own = self.for_ascii.filter(|_| token.is_ascii()).unwrap_or(self);
            match own.algorithm.filter(|_| is_word && token.len() <= STEMMED_BYTES_MAX) {
                None => each(lowercase, position),
                Some(_) if own.stop_words.contains(lowercase.as_str()) => {}
                Some(algorithm) => {
                    let stem = Stemmer::create(algorithm).stem(&lowercase).into_owned();
                    each(if stem.is_empty() { lowercase } else { stem }, position);
                }
            }
        });
        position
    }
}
