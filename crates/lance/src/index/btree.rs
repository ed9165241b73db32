//! Lookups in a B-tree segment.
//!
//! Only values and ranges are given to Lance. The query engine handles NULL, `OR` and `NOT`.

use std::ops::Bound;

use alluvium_materialize::lance::backend::LanceError;
use alluvium_materialize::lance::index::Lookup;
use arrow::array::ArrayRef;
use lance::deps::datafusion::common::ScalarValue;
use lance_index::metrics::NoOpMetricsCollector;
use lance_index::scalar::{SargableQuery, SearchResult};
use roaring::RoaringBitmap;

use super::Located;
use crate::error::{invalid, library};

impl Located<'_> {
    pub(super) async fn look_up(&self, lookup: &Lookup) -> Result<RoaringBitmap, LanceError> {
        let value = |array: &ArrayRef, row| {
            ScalarValue::try_from_array(array, row)
                .map_err(|error| library(lance::Error::from(error)))
        };
        let bound = |bound: &Bound<ArrayRef>| match bound {
            Bound::Included(array) => value(array, 0).map(Bound::Included),
            Bound::Excluded(array) => value(array, 0).map(Bound::Excluded),
            Bound::Unbounded => Ok(Bound::Unbounded),
        };
        let query = match lookup {
            Lookup::Lexemes(lists) => return self.with_lexemes(lists).await,
            Lookup::Values(values) if values.len() == 1 => SargableQuery::Equals(value(values, 0)?),
            Lookup::Values(values) => SargableQuery::IsIn(
                (0..values.len()).map(|row| value(values, row)).collect::<Result<_, _>>()?,
            ),
            Lookup::Range(low, high) => SargableQuery::Range(bound(low)?, bound(high)?),
        };
        let index = self.open_scalar().await?;
        let found = index.search(&query, &NoOpMetricsCollector).await.map_err(library)?;
        let (SearchResult::Exact(found) | SearchResult::AtMost(found)) = found else {
            return Err(invalid("a B-tree returned only some of the matching rows".to_owned()));
        };
        let found = found.selected_rows();
        match (found.get_fragment_bitmap(self.fragment), found.get(&self.fragment)) {
            (Some(positions), _) => Ok(positions.clone()),
            (None, None) => Ok(RoaringBitmap::new()),
            (None, Some(_whole)) => Ok((0..u32::try_from(self.rows).unwrap_or(u32::MAX)).collect()),
        }
    }
}
