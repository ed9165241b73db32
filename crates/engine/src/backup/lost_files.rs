//! Lost data files: finding them, and describing their rows and the tables that use them.
//!
//! A file is lost if its bucket is reachable and ours, and does not have the attested bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alluvium_materialize::{check_file, file_key};
use alluvium_state_machine::record::{DatasetRecord, FileRecord, FileState};
use alluvium_state_machine::{View, catalog};
use alluvium_types::{Attested, ErrorKind, FieldId, FileId, LogIndex, StatValue, bucket_of};
use arrow::array::{
    ArrayRef, BinaryArray, BooleanArray, Decimal128Array, Float64Array, Int64Array, StringArray,
    UInt64Array,
};
use arrow::datatypes::DataType;
use arrow::util::display::array_value_to_string;
use futures::future::try_join_all;
use object_store::path::Path;

use super::{fault, fault_with_hint};
use crate::error::{Error, error_chain};
use crate::holders;
use crate::integrity::findings::Integrity;
use crate::tables::ddl::Tables;

const CHECKS_AT_ONCE: usize = 8;

/// Which data files to read. By default, all of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FileScope {
    /// Only those of this table and its history.
    pub table: Option<String>,
    /// Only these, unless it is empty.
    pub files: Vec<FileId>,
}

/// A data file that was found missing or corrupt.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LostFile {
    /// Its ID.
    pub file: FileId,
    /// Its bucket.
    pub bucket: String,
    /// Its rows, including those that were deleted by key since it was written.
    pub rows: u64,
    /// The first log entry that wrote one of them.
    pub first_index: LogIndex,
    /// The last such entry.
    pub last_index: LogIndex,
    /// The known bounds of its key columns, or else of its clustering columns: `id from 1 to 9`.
    pub key_ranges: Vec<String>,
    /// The tables that use it.
    pub tables: Vec<FileUser>,
    /// Where an intact copy was found, if one was.
    pub source: Option<String>,
}

/// A table that uses a data file.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FileUser {
    /// Its name.
    pub table: String,
    /// Its branch, unless that is the main one.
    pub branch: Option<String>,
    /// Whether it is dropped, and not yet purged.
    pub is_dropped: bool,
    /// Whether the file has current rows of it. Otherwise only its history, or an unfinished write,
    /// uses the file.
    pub is_current: bool,
}

/// Repairs and discards lost files on behalf of one client.
pub(crate) struct FileRecovery<'a> {
    pub(crate) tables: Tables,
    pub(crate) integrity: &'a Integrity,
}

/// One object, with its record in each table that uses it. There is at least one.
pub(super) struct StoredFile {
    pub(super) key: Path,
    pub(super) users: Vec<(DatasetRecord, FileRecord)>,
}

impl FileRecovery<'_> {
    /// Reads the files of a scope, and the inputs of its lost ones. Returns their number,
    /// and the lost ones, inputs of compactions
    /// before their outputs. The caller holds a read lease.
    pub(super) async fn find(&self, scope: &FileScope) -> Result<(u64, Vec<StoredFile>), Error> {
        let (mut wanted, mut others) = self.select(scope).await?;
        self.integrity.await_files(LogIndex::MAX).await?;
        let (mut checked, mut files) = (0, Vec::new());
        while !wanted.is_empty() {
            let mut lost = Vec::new();
            for batch in wanted.chunks(CHECKS_AT_ONCE) {
                lost.extend(try_join_all(batch.iter().map(|file| self.is_lost(file))).await?);
            }
            checked += wanted.len() as u64;
            for (file, _) in std::mem::take(&mut wanted).into_iter().zip(lost).filter(|it| it.1) {
                // It can be rebuilt only from intact inputs, whether the scope names them or not.
                wanted.extend(others.extract_if(.., |it| file.is_made_from(it)));
                files.push(file);
            }
        }
        files.sort_by_key(|file| file.record().file);
        let buckets = BTreeSet::from_iter(files.iter().map(StoredFile::bucket));
        for bucket in buckets {
            // A bucket that is not mounted, or is another one, lacks every file.
            self.integrity.inventory.buckets.probe(bucket).await?;
        }
        Ok((checked, files))
    }

    /// Returns the files of a scope, and all others.
    async fn select(&self, scope: &FileScope) -> Result<(Vec<StoredFile>, Vec<StoredFile>), Error> {
        let only = match &scope.table {
            Some(name) => Some(self.tables.proposer.target(name).await?.record.dataset),
            None => None,
        };
        let (view, mut all) = (self.integrity.cx.view(), BTreeMap::<_, Vec<_>>::new());
        for table in holders::tables(view)? {
            for record in catalog::files(view, table.dataset, LogIndex::MAX)? {
                if record.attested().is_some() {
                    let place = (record.file, file_key(table.dataset, &record));
                    all.entry(place).or_default().push((table.clone(), record));
                }
            }
        }
        // Only the table that wrote a file has its plan.
        all.values_mut().for_each(|users| users.sort_by_key(|(_, record)| record.is_shared()));
        let all = all.into_iter().map(|((_, key), users)| StoredFile { key, users });
        let (named, others): (Vec<_>, Vec<_>) = all.partition(|file| {
            (scope.files.is_empty() || scope.files.contains(&file.record().file))
                && only.is_none_or(|only| file.users.iter().any(|it| it.0.dataset == only))
        });
        let is_absent = |file: &&FileId| named.iter().all(|it| it.record().file != **file);
        if let Some(file) = scope.files.iter().find(is_absent) {
            let owner =
                scope.table.as_ref().map_or(String::new(), |it| format!(" in table {it:?}"));
            let message = format!("data file {file} does not exist{owner}");
            let hint = "`alluvium verify` lists the files that are missing or corrupt";
            return Err(fault_with_hint(ErrorKind::NotFound, message, hint));
        }
        Ok((named, others))
    }

    pub(super) async fn is_lost(&self, file: &StoredFile) -> Result<bool, Error> {
        if !self.is_unchanged(file)? {
            return Ok(false);
        }
        let context = self.integrity.inventory.file_context(file.table().dataset)?;
        match check_file(&context, file.record()).await {
            Ok(()) => Ok(false),
            Err(error) if error.of_bucket().is_some_and(alluvium_storage::Error::is_corruption) => {
                self.is_unchanged(file)
            }
            Err(error) => {
                let cause = error_chain(&error);
                Err(fault(error.kind(), format!("could not check {}: {cause}", file.label())))
            }
        }
    }

    /// Returns whether a table still uses the object, which an expiry, a move or an erasure ends.
    pub(super) fn is_unchanged(&self, file: &StoredFile) -> Result<bool, Error> {
        let view = self.integrity.cx.view();
        for (table, record) in &file.users {
            let now = catalog::file(view, table.dataset, record.file, LogIndex::MAX)?;
            if now.is_some_and(|it| it.generation == record.generation)
                && self.integrity.inventory.location_of(table.dataset)? == table.bucket
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl StoredFile {
    pub(super) fn table(&self) -> &DatasetRecord {
        &self.users[0].0
    }

    pub(super) fn record(&self) -> &FileRecord {
        &self.users[0].1
    }

    pub(super) fn attested(&self) -> &Attested {
        self.record().attested().expect("only attested files are selected")
    }

    fn is_made_from(&self, other: &Self) -> bool {
        let record = self.record();
        let inputs = record.compaction_inputs().unwrap_or_default();
        inputs.iter().chain(record.earlier_slices()).any(|it| *it == other.record().file)
            && other.users.iter().any(|it| it.0.dataset == self.table().dataset)
    }

    fn bucket(&self) -> &str {
        bucket_of(&self.table().bucket)
    }

    pub(super) fn label(&self) -> String {
        format!("data file {} of table \"{}\"", self.record().file, self.table().name)
    }

    pub(super) fn describe(
        &self,
        view: &dyn View,
        source: Option<&str>,
    ) -> Result<LostFile, Error> {
        let mut tables = Vec::new();
        for (table, record) in &self.users {
            tables.push(FileUser {
                table: table.name.to_string(),
                branch: catalog::branch_of(view, table.dataset)?,
                is_dropped: table.dropped,
                is_current: matches!(record.state, FileState::Live(_)),
            });
        }
        let Attested { rows, first_index, last_index, .. } = *self.attested();
        Ok(LostFile {
            file: self.record().file,
            bucket: self.bucket().to_owned(),
            rows,
            first_index,
            last_index,
            key_ranges: self.key_ranges(view)?,
            tables,
            source: source.map(str::to_owned),
        })
    }

    fn key_ranges(&self, view: &dyn View) -> Result<Vec<String>, Error> {
        let (table, version) = (self.table(), self.record().schema_version);
        if version.is_provisional() {
            return Ok(Vec::new());
        }
        let schema = catalog::schema(view, table.dataset, version, LogIndex::MAX)?;
        let mut columns = Vec::from_iter(schema.key_fields().iter().map(|it| it.id));
        if columns.is_empty() {
            columns = catalog::cluster_columns(view, table)?;
        }
        let types = alluvium_rows::to_arrow(&schema);
        let range = |id: FieldId| {
            let field = schema.fields.iter().find(|it| it.id == id)?;
            let data_type = types.field_with_name(&field.name).ok()?.data_type();
            let stats = self.attested().stats.iter().find(|it| it.field == id)?;
            let (min, max) = (stats.min.as_ref()?, stats.max.as_ref()?);
            let (min, max) = (bound_text(min, data_type)?, bound_text(max, data_type)?);
            Some(format!("{} from {min} to {max}", field.name))
        };
        Ok(columns.into_iter().filter_map(range).collect())
    }
}

fn bound_text(bound: &StatValue, data_type: &DataType) -> Option<String> {
    let array: ArrayRef = match bound {
        StatValue::Bool(it) => Arc::new(BooleanArray::from(vec![*it])),
        StatValue::Int(it) => Arc::new(Int64Array::from(vec![*it])),
        StatValue::UInt(it) => Arc::new(UInt64Array::from(vec![*it])),
        StatValue::Float(bits) => Arc::new(Float64Array::from(vec![f64::from_bits(*bits)])),
        StatValue::Utf8(it) => Arc::new(StringArray::from(vec![it.as_str()])),
        StatValue::Binary(it) => Arc::new(BinaryArray::from(vec![it.as_slice()])),
        StatValue::Decimal(it) => {
            let DataType::Decimal128(precision, scale) = *data_type else { return None };
            let array = Decimal128Array::from(vec![*it]);
            Arc::new(array.with_precision_and_scale(precision, scale).ok()?)
        }
    };
    let array = match data_type.is_temporal() {
        true => arrow::compute::cast(&array, data_type).ok()?,
        false => array,
    };
    array_value_to_string(&array, 0).ok()
}
