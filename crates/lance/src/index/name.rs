//! The names of vector segments in a manifest: the label, and a suffix for the form.
//!
//! Lance's readers take the segments of one name for one index, and refuse it if their types
//! differ. They search with the first index of a column, and scan the fragments that it lacks.

use alluvium_materialize::lance::index::{NewSegment, VectorForm};

const SUFFIXES: [(VectorForm, &str); 3] = [
    (VectorForm::Quantized, "+quantized"),
    (VectorForm::Unquantized, "+unquantized"),
    (VectorForm::Exact, "+exact"),
];

pub(super) fn of(new: &NewSegment) -> String {
    let own = SUFFIXES.iter().find(|it| it.0 == new.form && new.method.metric().is_some());
    format!("{}{}", new.label, own.map_or("", |it| it.1))
}

/// Returns the label, and the form if the name has one.
pub(crate) fn split(name: &str) -> (&str, Option<VectorForm>) {
    let mut all = SUFFIXES.iter();
    all.find_map(|(form, suffix)| Some((name.strip_suffix(suffix)?, Some(*form))))
        .unwrap_or((name, None))
}
