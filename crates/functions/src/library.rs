//! The functions, by topic. Those that implement an operator are named in a comment.

use crate::function::{Kernel, Scalar};

mod arrays;
mod bytes;
mod dates;
mod elements;
mod hashes;
pub(crate) mod intervals;
pub(crate) mod json;
mod numbers;
mod ordered_sets;
mod patterns;
mod series;
mod templates;
mod text;
mod text_search;

type Scalars = &'static [(&'static str, Scalar)];

/// Returns each declaration with its kernel.
pub(crate) fn all() -> impl Iterator<Item = (&'static str, Kernel)> {
    let scalars = [
        arrays::FUNCTIONS,
        dates::FUNCTIONS,
        elements::FUNCTIONS,
        hashes::FUNCTIONS,
        intervals::FUNCTIONS,
        json::access::FUNCTIONS,
        json::construction::FUNCTIONS,
        json::expansion::FUNCTIONS,
        json::modification::FUNCTIONS,
        json::paths::FUNCTIONS,
        numbers::FUNCTIONS,
        patterns::FUNCTIONS,
        series::FUNCTIONS,
        templates::FUNCTIONS,
        text::FUNCTIONS,
        text_search::FUNCTIONS,
        // A string literal is rather text than `bytea`.
        bytes::FUNCTIONS,
    ];
    let scalars = scalars.into_iter().flatten().map(|it| (it.0, Kernel::Scalar(it.1)));
    let aggregates = json::construction::AGGREGATES
        .into_iter()
        .chain(intervals::AGGREGATES)
        .chain(text::AGGREGATES)
        .chain(bytes::AGGREGATES)
        .map(|it| (it.0, Kernel::Aggregate(it.1)));
    let ordered = ordered_sets::AGGREGATES.map(|it| (it.0, Kernel::OrderedSet(it.1)));
    scalars.chain(aggregates).chain(ordered)
}
