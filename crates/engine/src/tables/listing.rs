//! Paged listings and details of tables and views, read from this node's own state without a
//! quorum.

use std::collections::BTreeMap;

use alluvium_query::IndexInfo;
use alluvium_state_machine::record::FileRecord;
use alluvium_state_machine::{ViewError, catalog};
use alluvium_types::{DatasetKey, DatasetName, FileId, LogIndex, Role, TablePolicy};

use crate::error::Error;
use crate::tables::ddl::Tables;
use crate::tables::types::DatasetInfo;
use crate::tables::views::ViewInfo;

/// Which tables and views to list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TableFilter {
    /// Only names that contain this text, ignoring case.
    pub name_part: String,
    /// Only this schema.
    pub schema: Option<String>,
    /// Whether to leave out the tables.
    pub views_only: bool,
    /// List the tables as of this index. Views have no history.
    pub as_of: Option<LogIndex>,
}

/// A table or a view.
#[derive(Debug, Clone)]
pub enum Relation {
    /// A table.
    Table(DatasetInfo),
    /// A view.
    View(ViewInfo),
    /// The name of a table whose history at the requested index has expired.
    Expired(String),
}

/// One page of a listing.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TablePage {
    /// The index of the listing.
    pub index: LogIndex,
    /// The number of matching names on all pages.
    pub total: usize,
    /// The number of matching names in each schema, whichever was requested.
    pub schemas: BTreeMap<String, u64>,
    /// The tables and views of this page, in name order.
    pub relations: Vec<Relation>,
}

/// A table with its policy, indexes and data files, or a view without them.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TableDetails {
    /// The index of the description.
    pub index: LogIndex,
    /// The table or view.
    pub relation: Relation,
    /// The current policy.
    pub policy: Option<TablePolicy>,
    /// The current indexes.
    pub indexes: Vec<IndexInfo>,
    /// The live data files, newest first.
    pub files: Vec<FileSummary>,
    /// Whether the client may write rows.
    pub is_writable: bool,
}

/// A live data file.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FileSummary {
    /// Its id.
    pub file: FileId,
    /// How many compactions its rows have been through.
    pub generation: u32,
    /// Its rows, including deleted ones.
    pub rows: u64,
    /// Its size.
    pub bytes: u64,
    /// The first and last log index that wrote its rows.
    pub indexes: (LogIndex, LogIndex),
}

impl Tables {
    /// Reads every name, but describes only the tables of the page.
    pub(crate) fn page(
        &self,
        filter: &TableFilter,
        offset: usize,
        limit: usize,
    ) -> Result<TablePage, Error> {
        self.cx.check_trusted()?;
        let index = self.readable(filter.as_of, self.cx.applied())?;
        let part = filter.name_part.to_lowercase();
        let mut names: BTreeMap<String, Option<ViewInfo>> = BTreeMap::new();
        names.extend(self.local_views()?.into_iter().map(|it| (it.name.to_string(), Some(it))));
        if !filter.views_only {
            let tables = catalog::names(self.proposer.names(), index)?.into_iter();
            let rights = &self.proposer.who.rights;
            let readable = tables.filter(|(_, table)| rights.on_dataset(*table, Role::Reader));
            names.extend(readable.map(|(name, _)| (name, None)));
        }
        names.retain(|name, _| name.to_lowercase().contains(&part));
        let known = catalog::namespaces(self.proposer.names())?.into_iter();
        let mut schemas: BTreeMap<String, u64> = known.map(|(name, _)| (name, 0)).collect();
        names.retain(|name, _| {
            let schema = name
                .split_once('.')
                .map(|it| it.0)
                .filter(|it| schemas.contains_key(*it))
                .unwrap_or("public");
            *schemas.entry(schema.to_owned()).or_default() += 1;
            filter.schema.as_ref().is_none_or(|it| it == schema)
        });
        schemas.retain(|_, count| 0 < *count || self.proposer.who.rights.everywhere(Role::Reader));
        let total = names.len();
        let relation = |(name, view): (String, Option<ViewInfo>)| match view {
            Some(view) => Ok(Relation::View(view)),
            None => self.table_at(name, index),
        };
        let relations = names.into_iter().skip(offset).take(limit).map(relation);
        Ok(TablePage { index, total, schemas, relations: relations.collect::<Result<_, _>>()? })
    }

    fn table_at(&self, name: String, at: LogIndex) -> Result<Relation, Error> {
        let record = match catalog::find(self.proposer.names(), &name.parse()?, at) {
            Ok(Some(record)) => record,
            Ok(None) | Err(ViewError::BelowFloor { .. }) => return Ok(Relation::Expired(name)),
            Err(error) => return Err(error.into()),
        };
        match self.describe(&record, at) {
            Err(Error::IndexOutOfRange { .. }) => Ok(Relation::Expired(name)),
            described => described.map(Relation::Table),
        }
    }

    pub(crate) fn details(
        &self,
        name: &str,
        as_of: Option<LogIndex>,
    ) -> Result<TableDetails, Error> {
        self.cx.check_trusted()?;
        let (parsed, newest): (DatasetName, _) = (name.parse()?, self.cx.applied());
        let at = self.readable(as_of, newest)?;
        let Some(record) = self.proposer.find_as_of(&parsed, at, newest)? else {
            let Some(view) = self.local_views()?.into_iter().find(|it| it.name == parsed) else {
                return Err(self.proposer.not_found(name, at)?);
            };
            return Ok(TableDetails {
                index: at,
                relation: Relation::View(view),
                policy: None,
                indexes: Vec::new(),
                files: Vec::new(),
                is_writable: false,
            });
        };
        let table = match as_of {
            Some(_) => self.describe(&record, at)?,
            None => self.describe_newest(record, at)?,
        };
        let current = catalog::find(self.proposer.names(), &parsed, newest)?;
        let current = current.filter(|record| record.dataset == table.dataset);
        let indexes = current.map(|record| self.query.indexes(record, newest)).transpose()?;
        Ok(TableDetails {
            index: table.index,
            policy: Some(catalog::policy(self.cx.view(), table.dataset)?.policy),
            indexes: indexes.unwrap_or_default(),
            files: self.live_files(table.dataset, table.index)?,
            is_writable: self.proposer.who.rights.on_dataset(table.dataset, Role::Writer),
            relation: Relation::Table(table),
        })
    }

    fn live_files(&self, table: DatasetKey, at: LogIndex) -> Result<Vec<FileSummary>, Error> {
        let summary = |record: &FileRecord| {
            let attested = record.attested().filter(|_| record.is_live())?;
            Some(FileSummary {
                file: record.file,
                generation: record.rewrites(),
                rows: attested.rows,
                bytes: attested.digest.len_bytes,
                indexes: (attested.first_index, attested.last_index),
            })
        };
        let records = catalog::current_files(self.cx.view(), table, at)?;
        let mut files: Vec<FileSummary> = records.iter().filter_map(summary).collect();
        files.sort_by_key(|file| std::cmp::Reverse(file.file));
        Ok(files)
    }
}
