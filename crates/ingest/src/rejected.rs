//! Rows that are set aside instead of failing a load.

use crate::{Error, Location};

/// A row that could not be read.
#[derive(Debug)]
#[non_exhaustive]
pub struct Rejected {
    /// Its line or row.
    pub at: Location,
    /// What is wrong with it.
    pub reason: Error,
    /// The row itself, if the file is text.
    pub text: Option<String>,
}

/// The rejected rows of a reader; `None` if a bad row is an error.
pub(crate) struct Rejects(pub(crate) Option<Vec<Rejected>>);

impl Rejects {
    pub(crate) fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Sets a row aside, or returns the error.
    pub(crate) fn add(
        &mut self,
        reason: Error,
        text: impl FnOnce() -> Option<String>,
    ) -> Result<(), Error> {
        match (&mut self.0, reason.place().0) {
            (Some(rows), Some(at)) if is_of_one_row(&reason) => {
                rows.push(Rejected { at, reason, text: text() });
                Ok(())
            }
            _ => Err(reason),
        }
    }
}

/// Returns whether reading can go on with the next row. After a stray quote it cannot, and an
/// ambiguous value or an unknown column concerns the whole file.
pub(crate) fn is_of_one_row(error: &Error) -> bool {
    matches!(
        error,
        Error::Ragged { .. }
            | Error::Totals { .. }
            | Error::RepeatedHeader { .. }
            | Error::NotUtf8 { .. }
            | Error::NotText { .. }
            | Error::Value { .. }
            | Error::Inexact { .. }
            | Error::Offset { .. }
            | Error::Null { .. }
            | Error::Json { .. }
            | Error::NotAnObject { .. }
            | Error::TwiceAt { .. }
            | Error::Vector { .. }
            | Error::NumpyText { .. }
            | Error::Rows {
                source: alluvium_rows::Error::Inexact { .. }
                    | alluvium_rows::Error::NestedNull { .. },
                ..
            }
    )
}
