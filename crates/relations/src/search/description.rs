//! Descriptions of indexes, and of what a table or view can be searched by.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;

use alluvium_materialize::lance::index::Segment;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::{Contents, DatasetAt};
use alluvium_scan::sources::Sources;
use alluvium_scan::table::DatasetTable;
use alluvium_semantics::error::Error;
use alluvium_sql::syntax::{MAIN, check, quoted_if_needed};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{FileRecord, IndexRecord};
use alluvium_types::{FieldId, IndexMethod, IndexSetting, LogIndex, Metric, bucket_of};

use super::indexes_on;
use crate::name_lookup::{TableOrView, table_not_found};
use crate::view::ViewTable;

/// An index, and how much of its table it covers on this node.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct IndexInfo {
    /// Its name.
    pub name: String,
    /// Its table.
    pub table: String,
    /// Its name in `USING`, such as `btree` or `hnsw`.
    pub method: &'static str,
    /// Its columns.
    pub columns: Vec<String>,
    /// The metric of a vector index.
    pub metric: Option<&'static str>,
    /// Its options, as in a `WITH` clause.
    pub options: String,
    /// The stored rows of the table: unsealed ones, and deleted ones until they are compacted.
    pub rows: u64,
    /// Those of them that a segment covers. The others are scanned.
    pub rows_indexed: u64,
    /// Their share; 1 for an empty table.
    pub coverage: f64,
    /// The data files that have a segment.
    pub segments: u64,
    /// The size of its files.
    pub bytes: u64,
    /// The recall@10 of a vector index against exact search, once it has been measured.
    pub recall: Option<f64>,
    /// Whether autotune is on.
    pub autotune: bool,
    /// The statement that creates it.
    pub definition: String,
    /// The requested trials that have not run yet.
    pub queued_trials: u64,
    /// The table by which its recall is measured.
    pub evaluation_set: Option<String>,
}

/// What a search of a table or a view can use.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SearchTarget {
    /// Its columns.
    pub schema: SchemaRef,
    /// Its key; empty for a view.
    pub key_columns: Vec<String>,
    /// The bucket of the table, or of the one behind the view.
    pub bucket: String,
    /// Each indexed column, with the method.
    pub indexes: Vec<(String, IndexMethod)>,
}

pub fn target(name: &str, scope: &Arc<QueryScope>) -> Result<SearchTarget, Error> {
    let Some(found) = TableOrView::by_name(name, scope.at, scope)? else {
        return Err(table_not_found(name, scope.at, scope)?);
    };
    let table = found.into_provider(scope.at, scope);
    let (schema, mut indexes, mut base) = (table.schema(), Vec::new(), &table);
    for field in schema.fields() {
        let on_it = indexes_on(&table, field.name())?.into_iter();
        indexes.extend(on_it.map(|index| (field.name().clone(), index.options.params.method)));
    }
    while let Some(view) = base.downcast_ref::<ViewTable>() {
        base = view.base();
    }
    let base = base.downcast_ref::<DatasetTable>().expect("a view is over a table").dataset();
    let key_columns =
        table.downcast_ref::<DatasetTable>().map_or(&[][..], DatasetTable::key_columns).to_vec();
    Ok(SearchTarget {
        schema,
        key_columns,
        bucket: bucket_of(&base.record.bucket).to_owned(),
        indexes,
    })
}

pub fn column_names(index: &IndexRecord, dataset: &DatasetAt) -> Vec<String> {
    let name = |id: &FieldId| {
        dataset.schema.fields.iter().find(|it| it.id == *id).map(|it| it.name.clone())
    };
    index.columns.iter().filter_map(name).collect()
}

fn options(index: &IndexRecord) -> String {
    let (mut text, autotune) = (index.options.params.to_string(), index.options.autotune);
    let settings = [
        IndexSetting::Autotune(true),
        IndexSetting::RecallFloor(autotune.recall_floor),
        IndexSetting::TrialsPerHour(autotune.trials_per_hour),
        IndexSetting::Cooldown(autotune.cooldown_ms),
    ];
    text.extend(settings.iter().filter(|_| autotune.is_on).map(|setting| format!(", {setting}")));
    text
}

/// Returns the SQL of each key of an index, and its operator class.
pub fn keys<'a>(
    index: &'a IndexRecord,
    dataset: &DatasetAt,
) -> Result<Vec<(String, Option<&'a str>)>, Error> {
    let (method, columns) = (index.method(), column_names(index, dataset));
    if let IndexMethod::Unused { keys, .. } = method {
        let shown = |stored: &str| {
            let sql = check::shown(stored, &columns)?;
            let is_column = columns.iter().any(|it| quoted_if_needed(it) == sql);
            Ok::<_, Error>(if is_column { sql } else { format!("({sql})") })
        };
        return keys.iter().map(|(key, class)| Ok((shown(key)?, class.as_deref()))).collect();
    }
    let key = |column: String| {
        let IndexMethod::Gin { language: Some(language) } = method else { return column };
        format!("to_tsvector('{language}'::regconfig, {column})")
    };
    let class = method.metric().map(Metric::operator_class);
    Ok(columns.iter().map(|it| (key(quoted_if_needed(it)), class)).collect())
}

/// Returns the condition of a partial index.
pub fn predicate(index: &IndexRecord, dataset: &DatasetAt) -> Result<Option<String>, Error> {
    let IndexMethod::Unused { predicate: Some(stored), .. } = index.method() else {
        return Ok(None);
    };
    Ok(Some(format!("({})", check::shown(stored, &column_names(index, dataset))?)))
}

pub fn definition(
    index: &IndexRecord,
    dataset: &DatasetAt,
    (schema, table): (&str, &str),
) -> Result<String, Error> {
    let [name, schema, table] = [&index.name, schema, table].map(quoted_if_needed);
    let keys = keys(index, dataset)?.into_iter();
    let keys = keys.map(|(key, class)| class.map(|it| format!("{key} {it}")).unwrap_or(key));
    let (method, keys) = (index.method().name(), Vec::from_iter(keys).join(", "));
    let mut sql = format!("CREATE INDEX {name} ON {schema}.{table} USING {method} ({keys})");
    sql.extend(Some(options(index)).filter(|it| !it.is_empty()).map(|it| format!(" WITH ({it})")));
    sql.extend(predicate(index, dataset)?.map(|it| format!(" WHERE {it}")));
    Ok(sql)
}

pub fn indexes(sources: &Sources, dataset: &DatasetAt) -> Result<Vec<IndexInfo>, Error> {
    let indexes = catalog::indexes(sources.view.as_ref(), dataset.key())?;
    let Contents { files, deltas } = dataset.contents(&sources.view)?;
    let files = &files.live;
    let rows_of = |file: &Arc<FileRecord>| file.attested().map_or(0, |attested| attested.rows);
    let rows = files.iter().map(rows_of).chain(deltas.iter().map(|(_, delta)| delta.rows)).sum();
    let version = sources.system.indexed_version(&dataset.record);
    let version = version.filter(|it| it.version().schema_version == dataset.record.schema_version);
    let segments = version.map(|version| version.segments()).unwrap_or_default();
    let describe = |index: &IndexRecord| {
        let covered = files
            .iter()
            .filter_map(|file| Some((file, Segment::find(&segments, index, file.file)?)));
        let rows_indexed = covered.clone().map(|(file, _)| rows_of(file)).sum();
        let exports = files.iter().filter_map(|it| Segment::find_export(&segments, index, it.file));
        let tuning = catalog::tuning(sources.view.as_ref(), dataset.key(), &index.name)?;
        let set =
            tuning.evaluation.map(|it| catalog::dataset(sources.view.as_ref(), it, LogIndex::MAX));
        Ok(IndexInfo {
            queued_trials: tuning.queue.len() as u64,
            evaluation_set: set
                .transpose()?
                .flatten()
                .filter(|it| !it.dropped)
                .map(|it| it.name.to_string()),
            name: index.name.clone(),
            table: dataset.name().to_owned(),
            method: index.method().name(),
            columns: column_names(index, dataset),
            metric: index.method().metric().map(Metric::name),
            options: options(index),
            rows,
            rows_indexed,
            coverage: if rows == 0 { 1.0 } else { rows_indexed as f64 / rows as f64 },
            segments: covered.clone().count() as u64,
            bytes: covered.map(|(_, it)| it).chain(exports).map(|it| it.bytes).sum(),
            recall: index.measured.as_ref().map(|measured| measured.recall.fraction()),
            autotune: index.options.autotune.is_on,
            definition: definition(index, dataset, (MAIN, dataset.name()))?,
        })
    };
    indexes.iter().map(describe).collect()
}
