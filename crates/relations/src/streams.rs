//! `stream_head(table, key..)`: the last version of a stream, even if its events are gone.

use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, Int64Array, StringArray};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use datafusion::logical_expr::ScalarUDF;

use alluvium_rows::KeyEncoder;
use alluvium_rows::cast::{cast, without_offset};
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_semantics::functions::Plain;
use alluvium_state_machine::catalog;
use alluvium_types::Schema;
use alluvium_types::limits::KEY_COLUMNS_MAX;

use crate::name_lookup::TableOrView;
use crate::view_sources::{argument, of_argument};

/// Returns the function.
pub fn stream_head(scope: &Arc<QueryScope>) -> ScalarUDF {
    let scope = Arc::clone(scope);
    let call =
        Plain::new(("stream_head", 1..=KEY_COLUMNS_MAX), DataType::Int64, move |of, rows| {
            let columns = of.iter().map(key_texts).collect::<Result<Vec<_>, _>>()?;
            let one = |row: usize| {
                let texts = columns.iter().map(|it| it.is_valid(row).then(|| it.value(row)));
                let Some(texts) = texts.collect::<Option<Vec<&str>>>() else { return Ok(None) };
                head(texts[0], &texts[1..], &scope)
            };
            Ok(Arc::new((0..rows).map(one).collect::<Result<Int64Array, Error>>()?))
        });
    call.volatile().into()
}

/// Returns values as the text of a key has them, which is hexadecimal for bytes.
fn key_texts(values: &ArrayRef) -> Result<StringArray, ArrowError> {
    if !values.data_type().is_binary() {
        return Ok(cast(values, &DataType::Utf8)?.as_string().clone());
    }
    let hex = |bytes: &[u8]| {
        format!("0x{}", String::from_iter(bytes.iter().map(|it| format!("{it:02x}"))))
    };
    Ok(cast(values, &DataType::Binary)?.as_binary::<i32>().iter().map(|it| it.map(hex)).collect())
}

/// Heads have no history, so this is the newest that the node has applied.
fn head(name: &str, stream: &[&str], scope: &QueryScope) -> Result<Option<i64>, Error> {
    let (view, relation) = (scope.sources.view.as_ref(), argument(name, scope)?);
    if scope.within.is_some()
        || relation.name().version.is_some()
        || scope.default_index() < scope.at
    {
        return Err(unsupported("stream_head() in a view or with AS OF"));
    }
    let not_a_stream_table = || invalid(format!("{name:?} is not a stream table"));
    let TableOrView::Dataset(table) = of_argument(&relation, scope.at, scope)?.found else {
        return Err(not_a_stream_table());
    };
    let rules = catalog::stream_rules(view, table.key(), &table.schema)?;
    let rules = rules.ok_or_else(not_a_stream_table)?;
    let mut key_columns = table.schema.key_columns.clone();
    key_columns.pop();
    if key_columns.len() != stream.len() {
        let columns = key_columns.join(", ");
        return Err(invalid(format!("stream_head() needs a value for each of ({columns})")));
    }
    let is_local = |(name, text): (&String, &&str)| {
        let data_type = table.arrow.field_with_name(name).map(|it| it.data_type());
        matches!(data_type, Ok(DataType::Timestamp(_, Some(_)))) && without_offset(text) == *text
    };
    if scope.mode.zone.is_some() && key_columns.iter().zip(stream).any(is_local) {
        return Err(unsupported("a time without an offset in stream_head(), outside UTC,"));
    }
    let prefix = match stream.is_empty() {
        true => Vec::new(),
        false => KeyEncoder::new(&Schema { key_columns, ..table.schema })
            .and_then(|encoder| encoder.parse_texts(stream))
            .map_err(|error| invalid(error.to_string()))?,
    };
    Ok(catalog::stream_head(view, &rules, rules.stream(&prefix))?.map(|it| it.last))
}
