//! Values that a `numeric` column without a size cannot hold exactly.
//!
//! Such a column stores a fixed number of places. A write that rounds a value gives a warning, and
//! one that would make it zero fails.

use std::sync::{Arc, Once};

use alluvium_query::{Error as QueryError, UNSIZED_NUMERIC};
use alluvium_rows::cast::{Loss, loss};
use alluvium_state_machine::{View, catalog};
use alluvium_types::{DataType, Object};
use arrow::array::ArrayRef;

use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::session::SqlSession;

/// The check for one write.
#[derive(Debug, Clone)]
pub(crate) struct RoundingCheck {
    /// The columns without a size, and their places.
    columns: Vec<(String, i8)>,
    session: Option<Arc<SqlSession>>,
    warning: Arc<Once>,
}

impl RoundingCheck {
    pub(crate) fn of(
        target: &Target,
        view: &dyn View,
        session: Option<&Arc<SqlSession>>,
    ) -> Result<Self, Error> {
        let mut columns = Vec::from_iter(target.schema.fields.iter().filter_map(|it| {
            let DataType::Decimal128(_, places) = it.data_type else { return None };
            Some((it.name.clone(), places))
        }));
        if !columns.is_empty() {
            let declared = catalog::declared_types(view, &Object::Dataset(target.record.dataset))?;
            columns.retain(|it| declared.get(&it.0).is_some_and(|name| name == UNSIZED_NUMERIC));
        }
        Ok(Self { columns, session: session.cloned(), warning: Arc::new(Once::new()) })
    }

    /// Checks the values that are about to be converted for some columns.
    pub(crate) fn check(&self, names: &[String], values: &[ArrayRef]) -> Result<(), Error> {
        for (name, places) in &self.columns {
            let Some((_, values)) = names.iter().zip(values).find(|it| it.0 == name) else {
                continue;
            };
            let advice = || {
                format!(
                    "column {name:?} keeps {places} decimal places; declare a scale to keep more"
                )
            };
            match (loss(values, *places), &self.session) {
                (Loss::Zero, _) => {
                    let message = format!("a value would be rounded to zero: {}", advice());
                    return Err(QueryError::refused("22003", message).into());
                }
                (Loss::Digits, Some(session)) => {
                    self.warning
                        .call_once(|| session.warn(format!("a value was rounded: {}", advice())));
                }
                (Loss::Digits | Loss::Nothing, _) => {}
            }
        }
        Ok(())
    }
}
