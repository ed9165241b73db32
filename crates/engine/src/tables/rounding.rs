//! Values that a `numeric` column without a size cannot hold exactly.
//!
//! Such a column stores a fixed number of places. A write that rounds a value gives a warning, and
//! one that would make it zero fails.

use std::sync::Arc;

use alluvium_query::{Error as QueryError, UNSIZED_NUMERIC};
use alluvium_rows::cast::{Loss, loss};
use alluvium_state_machine::{View, catalog};
use alluvium_types::Object;
use arrow::array::ArrayRef;
use arrow::datatypes::DataType;

use super::ddl::Tables;
use crate::effects::Connection;
use crate::error::Error;
use crate::log::targets::Target;

/// The check for one write.
#[derive(Debug, Clone, Default)]
pub(crate) struct RoundingCheck {
    columns: Vec<UnsizedColumn>,
    /// Only a SQL connection can be warned.
    connection: Option<Arc<Connection>>,
}

/// A column of numerics without a size, or of arrays of them.
#[derive(Debug, Clone)]
struct UnsizedColumn {
    name: String,
    places: i8,
    data_type: DataType,
}

/// Returns the places and the Arrow type of a decimal, or of arrays of decimals.
fn decimals(own: &alluvium_types::DataType) -> Option<(i8, DataType)> {
    if let alluvium_types::DataType::List(element) = own {
        return decimals(&element.data_type)
            .map(|(places, it)| (places, DataType::new_list(it, true)));
    }
    let alluvium_types::DataType::Decimal128(precision, places) = *own else { return None };
    Some((places, DataType::Decimal128(precision, places)))
}

impl Tables {
    pub(crate) fn rounding_check(
        &self,
        view: &dyn View,
        target: &Target,
    ) -> Result<RoundingCheck, Error> {
        let fields = target.schema.fields.iter();
        let mut columns = Vec::from_iter(fields.filter_map(|it| {
            let (places, data_type) = decimals(&it.data_type)?;
            Some(UnsizedColumn { name: it.name.clone(), places, data_type })
        }));
        if !columns.is_empty() {
            let declared = catalog::declared_types(view, &Object::Dataset(target.record.dataset))?;
            columns.retain(|it| declared.get(&it.name).is_some_and(|name| name == UNSIZED_NUMERIC));
        }
        Ok(RoundingCheck { columns, connection: self.connection.clone() })
    }
}

impl RoundingCheck {
    /// Checks the values that are about to be converted for some columns.
    pub(crate) fn check_all(&self, names: &[String], values: &[ArrayRef]) -> Result<(), Error> {
        names.iter().zip(values).try_for_each(|(name, values)| self.check(name, values))
    }

    /// Checks the values that are about to be converted for a column.
    pub(crate) fn check(&self, name: &str, values: &ArrayRef) -> Result<(), Error> {
        let Some(column) = self.columns.iter().find(|it| it.name == name) else { return Ok(()) };
        let places = column.places;
        let advice = || {
            format!("column {name:?} keeps {places} decimal places; declare a scale to keep more")
        };
        match (loss(values, &column.data_type), &self.connection) {
            (Loss::Zero, _) => {
                let message = format!("a value would be rounded to zero: {}", advice());
                return Err(QueryError::refused("22003", message).into());
            }
            (Loss::Digits, Some(it)) => it.warn(format!("a value was rounded: {}", advice())),
            (Loss::Digits | Loss::Nothing, _) => {}
        }
        Ok(())
    }
}
