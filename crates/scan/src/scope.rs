//! The state of one query: its log index, its user, and its handles to what all queries share.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use datafusion::catalog::{SchemaProvider, TableProvider};

use alluvium_semantics::cancellation::CancelFlag;
use alluvium_semantics::error::{Error, unsupported};
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::parser::{self, Sql};
use alluvium_sql::syntax::Version;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{
    DatasetKey, DatasetName, Incarnation, LogIndex, Rights, Role, TEMPORARY_SCHEMA, UserName,
    ViewSource,
};

use crate::activity::registry::RunningQueries;
use crate::cache::file_statistics::FileStatistics;
use crate::cache::footers::Footers;
use crate::cache::log_rows::LogRowCache;
use crate::cache::pinned_files::Pins;
use crate::cache::results::{Dependencies, ResultCache};
use crate::cache::sketches::Sketches;
use crate::key_lookup::{KeyCaches, Lookup};
use crate::snapshot::DatasetAt;
use crate::snapshot::uncommitted::IntermediateTable;
use crate::snapshot::uncommitted::Pending;
use crate::sources::Sources;
use crate::spill::SpillDirectory;
use crate::spill::spool::Spool;
use crate::sql::Statement;
use crate::stats::QueryStats;
use crate::stores::{OpenFile, QueryStores};
use crate::tombstones::Resolver;

/// What one query shares between its tables.
#[derive(Clone)]
pub struct QueryScope {
    /// Set when the statement has no client any more.
    pub stop: CancelFlag,
    /// The index it runs at.
    pub at: LogIndex,
    /// The index at which its names are resolved: `at`, or the present if all of it reads the past.
    pub names_at: LogIndex,
    pub mode: SqlMode,
    /// The text of the statement that is being analyzed.
    pub text: Arc<str>,
    /// The view whose query is being planned, if one is.
    pub within: Option<Arc<WithinView>>,
    /// What the transaction has changed that it belongs to.
    pub pending: Arc<Pending>,
    /// The tables that are planned before the statement is, by their names with any version: views
    /// over queries.
    pub bound: Arc<Mutex<BTreeMap<String, Arc<dyn TableProvider>>>>,
    /// What the one who asks may read.
    pub rights: Rights,
    /// Where it reads from.
    pub sources: Sources,
    /// The tables of `pg_catalog` without the rows that depend on user tables.
    pub pg_catalog: Arc<dyn SchemaProvider>,
    /// The files it may read.
    pub stores: Arc<QueryStores>,
    /// Who knows which rows are hidden.
    pub resolver: Arc<Resolver>,
    /// Footers that were read before.
    pub footers: Arc<Footers>,
    /// Rows of the log that were read before.
    pub log_rows: Arc<LogRowCache>,
    /// What key lookups have read before.
    pub key_caches: Arc<KeyCaches>,
    pub file_statistics: Arc<FileStatistics>,
    pub table_oids: Arc<crate::oids::TableOids>,
    pub sketches: Arc<Sketches>,
    /// Files of pinned datasets.
    pub pins: Arc<Pins>,
    /// Answers that were given before.
    pub results: Arc<ResultCache>,
    /// What it is about.
    pub dependencies: Arc<Dependencies>,
    pub spill: SpillDirectory,
    /// What it did.
    pub stats: Arc<QueryStats>,
    /// Who asks, if they are known.
    pub user: Option<UserName>,
    /// The settings of their session, if they have one.
    pub settings: Option<Arc<BTreeMap<String, String>>>,
    /// What else the node is asked now.
    pub queries: Arc<RunningQueries>,
}

/// A view over a query, as its own query sees it.
pub struct WithinView {
    pub sources: Vec<ViewSource>,
    /// Its stored text.
    pub query: String,
    /// The index of its definition.
    pub defined_at: LogIndex,
    /// The index at which it is read.
    pub at: LogIndex,
}

impl QueryScope {
    /// Returns the newest entry format that a definition may need.
    pub fn usable_format(&self) -> Result<u16, Error> {
        match self.sources.system.is_single_node() {
            true => Ok(alluvium_types::codec::FORMAT_VERSION),
            false => Ok(catalog::format(self.sources.view.as_ref())?),
        }
    }

    /// Returns whether result columns are marked with the tables that they come from. Only the
    /// PostgreSQL protocol has a place for that.
    pub fn describes_sources(&self) -> bool {
        self.mode.is_postgresql() && self.pending.names.settings.is_some()
    }

    /// Returns the OID by which a result names a table as the source of a column, if it does.
    /// The catalog may number the columns of the past in another way.
    pub fn source_oid(&self, table: &DatasetAt) -> Result<Option<i32>, Error> {
        let is_committed = table.key().incarnation != Incarnation::UNMADE;
        let oid = || {
            self.table_oids.of(table, self.sources.view.as_ref(), self.at, &|it| self.can_read(it))
        };
        (is_committed && table.at == self.names_at && self.describes_sources())
            .then(oid)
            .transpose()
    }

    /// Returns the mode of SQL that the statement stores. During an upgrade, it has the rules that
    /// every member knows.
    pub fn stored_mode(&self) -> Result<SqlMode, Error> {
        let rules = alluvium_types::Rules::newest(self.mode.dialect, self.usable_format()?);
        Ok(SqlMode { revision: rules.revision, ..self.mode.clone() })
    }

    /// Returns a step of the DDL that is being analyzed. It is shown with the text of that.
    pub fn statement(&self, tree: impl Into<parser::Statement>) -> Statement {
        Sql::of_tree(Arc::clone(&self.text), tree).into()
    }

    /// Refuses a change of a permanent table's or view's definition to a user who may not know all
    /// that depends on it. The change needs the writer role anyway, but its errors name those.
    pub fn check_may_redefine(&self, name: &str) -> Result<(), Error> {
        let is_temporary = name.split_once('.').is_some_and(|it| it.0 == TEMPORARY_SCHEMA);
        if is_temporary || self.rights.everywhere(Role::Reader) {
            return Ok(());
        }
        let action = "altering or dropping a table or view".to_owned();
        Err(Error::RoleRequired { action, role: Role::Writer })
    }

    pub fn declared_types(&self, table: &DatasetAt) -> Result<BTreeMap<String, String>, Error> {
        table.declared_types(&self.sources.view, &self.pending)
    }

    /// Returns the same scope with an empty table that only this statement has.
    pub fn with_table(&self, table: &IntermediateTable) -> Arc<Self> {
        let mut pending = Pending::clone(&self.pending);
        pending.bind(&table.name, table.columns.clone(), self.at, Spool::default());
        Arc::new(Self { pending: Arc::new(pending), ..self.clone() })
    }

    /// Returns the index at which a table without `AS OF` is read.
    pub fn default_index(&self) -> LogIndex {
        self.within.as_ref().map_or(self.at, |view| view.at)
    }

    pub fn bound(&self) -> MutexGuard<'_, BTreeMap<String, Arc<dyn TableProvider>>> {
        self.bound.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the user may read a table. One that is not committed is their own.
    pub fn can_read(&self, dataset: DatasetKey) -> bool {
        dataset.incarnation == Incarnation::UNMADE || self.rights.on_dataset(dataset, Role::Reader)
    }

    /// Returns whether the user may read a view.
    pub fn can_read_view(&self, view: &DatasetName) -> bool {
        self.rights.on_view(view, Role::Reader) || self.is_own_view(view)
    }

    /// Returns whether a view is a temporary one of this session. It reads with the session's
    /// privileges.
    pub fn is_own_view(&self, view: &DatasetName) -> bool {
        // One that the log has is not temporary, whatever its name.
        view.as_str().split_once('.').is_some_and(|(schema, _)| schema == TEMPORARY_SCHEMA)
            && catalog::view_changed_at(self.sources.view.as_ref(), view)
                .is_ok_and(|index| index == Some(LogIndex(0)))
    }

    /// Returns the index that an `AS OF` names for all tables, or else the query's.
    pub fn read_index(&self, version: Option<&Version>) -> Result<LogIndex, Error> {
        let asked = match version {
            None => self.default_index(),
            Some(Version::Index(index)) => *index,
            Some(Version::Tag(name)) => {
                let tag = catalog::tag(self.sources.view.as_ref(), name)?;
                tag.ok_or_else(|| Error::TagNotFound { name: name.clone() })?.index
            }
            Some(Version::Time(_)) => {
                return Err(unsupported("AS OF a timestamp on anything but a table or view"));
            }
        };
        if self.at < asked { Err(Error::AsOfAhead { asked, at: self.at }) } else { Ok(asked) }
    }

    /// Returns the settings that a statement can read: those of its request, or else of its session.
    pub fn readable_settings(&self) -> Option<&Arc<BTreeMap<String, String>>> {
        self.settings.as_ref().or(self.pending.names.settings.as_ref())
    }

    /// Returns a setting of the session, by its name in lowercase.
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.as_ref()?.get(name).map(String::as_str)
    }

    /// Returns a lookup of some columns of a table, unless the session has turned indexes off.
    pub fn key_lookup<'a>(
        &'a self,
        dataset: &'a DatasetAt,
        columns: &'a [usize],
    ) -> Option<Lookup<'a>> {
        self.allows_indexes().then_some(Lookup {
            caches: &self.key_caches,
            sources: &self.sources,
            stores: &self.stores,
            stats: &self.stats,
            dataset,
            columns,
            may_block: true,
        })
    }

    /// Has a file of a pinned table read from memory, unless only reads of the past need it.
    pub fn pin(
        &self,
        dataset: DatasetKey,
        record: &FileRecord,
        open: &OpenFile,
    ) -> Result<(), Error> {
        if let Some(pinned) =
            self.pins.file(self.sources.view.as_ref(), dataset, (&open.path, record))?
        {
            self.stores.pin(open, pinned);
        }
        Ok(())
    }

    pub fn allows_indexes(&self) -> bool {
        let is_off =
            |value: &str| ["off", "false"].iter().any(|off| value.eq_ignore_ascii_case(off));
        // The queries of a write have only the settings of `current_setting`.
        let settings = self.settings.as_ref().or(self.pending.names.settings.as_ref());
        !settings.and_then(|it| it.get("enable_indexscan")).is_some_and(|it| is_off(it))
    }

    /// Says whether the one who asks may read everything, and so learn what there is.
    pub fn can_read_all(&self) -> bool {
        self.rights.everywhere(Role::Reader)
    }

    /// Refuses what tells of everything.
    pub fn require_read_all(&self, action: &str) -> Result<(), Error> {
        match self.can_read_all() {
            true => Ok(()),
            false => Err(Error::RoleRequired { action: action.to_owned(), role: Role::Reader }),
        }
    }
}

impl fmt::Debug for QueryScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "QueryScope(at {})", self.at)
    }
}

/// By identity: DataFusion compares and hashes the functions that hold a scope.
impl PartialEq for QueryScope {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for QueryScope {}

impl Hash for QueryScope {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.at.0.hash(state);
    }
}
