//! GIN segments: inverted indexes of the lexemes of a `tsvector`. The query checks each row again.

use std::sync::Arc;

use alluvium_materialize::lance::backend::LanceError;
use alluvium_materialize::lance::index::NewSegment;
use alluvium_text_search::{Configuration, Vector};
use lance::Dataset;
use lance_index::scalar::InvertedIndexParams;
use lance_table::format::IndexMetadata;
use roaring::RoaringBitmap;

use super::{Located, text};
use crate::error::invalid;

/// Returns a lexeme as one word. Two lexemes may get the same.
fn word(lexeme: &str) -> String {
    lexeme.replace(char::is_whitespace, "_")
}

pub(super) async fn build(
    dataset: &Dataset,
    fragment: u32,
    new: &NewSegment,
    language: Option<&str>,
) -> Result<IndexMetadata, LanceError> {
    let configuration =
        language.map(Configuration::named).transpose().map_err(|it| invalid(it.to_string()))?;
    let words = move |text: &str| {
        // A value is invalid only if the column has become text, on which `@@` uses no index.
        let vector = configuration
            .map_or_else(|| text.parse().unwrap_or_default(), |it| Vector::of(text, it));
        Vec::from_iter(vector.lexemes().map(word)).join(" ")
    };
    let params = InvertedIndexParams::default()
        .base_tokenizer("whitespace".to_owned())
        .with_position(false)
        .max_token_length(None)
        .lower_case(false)
        .stem(false)
        .remove_stop_words(false)
        .ascii_folding(false);
    text::build(dataset, fragment, new, params, Box::new(words)).await
}

impl Located<'_> {
    /// Returns the rows that have a lexeme from each list.
    pub(super) async fn with_lexemes(
        &self,
        lists: &[Vec<String>],
    ) -> Result<RoaringBitmap, LanceError> {
        let mut rows = RoaringBitmap::new();
        rows.insert_range(..u32::try_from(self.rows).unwrap_or(u32::MAX));
        for list in lists {
            if list.is_empty() || rows.is_empty() {
                return Ok(RoaringBitmap::new());
            }
            let mut words = Vec::from_iter(list.iter().map(|it| word(it)));
            words.sort_unstable();
            words.dedup();
            let statistics = self.text_statistics(&words).await?;
            let found = self.text_search((&words, &statistics), None, &Arc::new(rows)).await?;
            rows = found.into_iter().map(|(position, _)| position).collect();
        }
        Ok(rows)
    }
}
