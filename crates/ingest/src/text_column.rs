//! A column that is built from the texts of its values, by the same rules as one of a file.

use alluvium_types::Field;
use arrow::array::ArrayRef;

use crate::builder::Builder;
use crate::text::Fault;
use crate::{Error, Location};

/// Collects values for a column. After an error it must be dropped.
pub struct TextColumn {
    field: Field,
    builder: Builder,
    /// The values so far, including those of earlier batches.
    count: u64,
}

impl TextColumn {
    /// Returns an empty column.
    #[must_use]
    pub fn new(field: Field) -> Self {
        Self { builder: Builder::new(&field), field, count: 0 }
    }

    /// Adds a value that is not nested, or NULL. Bytes are written in hexadecimal.
    ///
    /// # Errors
    /// If the column's type does not hold it exactly.
    pub fn push(&mut self, text: Option<&str>) -> Result<(), Error> {
        let pushed = match text {
            Some(text) => self.builder.push_text(text),
            None => self.builder.push_null(&self.field),
        };
        self.counted(pushed, text.unwrap_or_default())
    }

    /// Adds a list that was written as `text`. Without `items`, the text is not a valid list.
    ///
    /// # Errors
    /// As [`TextColumn::push`].
    pub fn push_list(&mut self, text: &str, items: Option<&[Option<String>]>) -> Result<(), Error> {
        let pushed = items.map_or(Err(Fault::Invalid), |items| self.builder.push_texts(items));
        self.counted(pushed, text)
    }

    /// Returns the values since the last call.
    ///
    /// # Errors
    /// If a list has a NULL that its type does not allow.
    pub fn take(&mut self) -> Result<ArrayRef, Error> {
        let full = std::mem::replace(&mut self.builder, Builder::new(&self.field));
        full.finish(Location::Row(self.count))
    }

    fn counted(&mut self, pushed: Result<(), Fault>, text: &str) -> Result<(), Error> {
        self.count += 1;
        pushed.map_err(|fault| fault.at(Location::Row(self.count), &self.field, text))
    }
}

impl std::fmt::Debug for TextColumn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TextColumn").field("field", &self.field).finish_non_exhaustive()
    }
}
