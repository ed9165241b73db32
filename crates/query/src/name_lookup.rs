//! Name lookup: which table or view a name means for this user at this log index.
//!
//! An object that the user may not read is reported exactly as one that does not exist.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;

use alluvium_state_machine::{View, catalog as metadata_catalog};
use alluvium_types::{DatasetKey, DatasetName, Field, Footing, LogIndex, Role};

use crate::cache::results::Versions;
use crate::error::{Error, nearest, unsupported};
use crate::parse::{Names, Relation, Version, VersionedName, is_main};
use crate::scan::DatasetTable;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;
use crate::view::ViewAt;

/// Returns the names that a statement over these tables may mean.
pub(crate) fn names_in(relations: &[Relation], scope: &QueryScope) -> Result<Names, Error> {
    let mut names = Names::default();
    for relation in relations {
        resolve_name(relation, scope, &mut names)?;
    }
    Ok(names)
}

fn resolve_name(relation: &Relation, scope: &QueryScope, names: &mut Names) -> Result<(), Error> {
    // Other schemas have lower-case names only, which folding gives.
    if !relation.schema().is_none_or(is_main) {
        return Ok(());
    }
    let versioned = relation.name();
    let at = read_index(&versioned, relation.is_quoted(), scope)?;
    let VersionedName { name, version } = versioned;
    let Some(found) = TableOrView::named(&name, relation.is_quoted(), at, scope)? else {
        return Err(table_not_found(&name, at, scope)?);
    };
    scope.dependencies.name(|state| found.add_to(state, scope.sources.view.as_ref()))?;
    names.add(found.name());
    match &found {
        TableOrView::Dataset(dataset) => {
            dataset.schema.fields.iter().for_each(|field| add_field(names, field));
        }
        TableOrView::View(view) => {
            view.arrow.fields().iter().for_each(|field| names.add(field.name()));
        }
    }
    // Resolved once: a tag may be created again while the statement is planned.
    let version = version.map(|_| Version::Index(at));
    let spelled = VersionedName { name: found.name().to_owned(), version };
    names.add_table(relation.location(), spelled.join());
    Ok(())
}

/// Returns the index at which a table or view is read.
pub(crate) fn read_index(
    VersionedName { name, version }: &VersionedName,
    is_quoted: bool,
    scope: &QueryScope,
) -> Result<LogIndex, Error> {
    let current = || TableOrView::named(name, is_quoted, scope.at, scope);
    let at = match version {
        None | Some(Version::Index(_)) => return scope.read_index(version.as_ref()),
        Some(Version::Tag(_)) => scope.read_index(version.as_ref())?,
        Some(Version::Time(time_ms)) => match current()? {
            Some(found) => index_at_time(&found, *time_ms, scope)?,
            None => return Err(table_not_found(name, scope.at, scope)?),
        },
    };
    // A read at the transaction's own index includes its changes.
    if at == scope.at && current()?.is_some_and(|it| scope.pending.of(it.dataset()).is_some()) {
        return Err(unsupported(format!(
            "reading table {name:?} AS OF its newest state in a transaction that has changed it"
        )));
    }
    Ok(at)
}

fn index_at_time(table: &TableOrView, time_ms: i64, scope: &QueryScope) -> Result<LogIndex, Error> {
    let (view, dataset) = (scope.sources.view.as_ref(), table.dataset());
    let time_ms = u64::try_from(time_ms).unwrap_or(0);
    if let Some(index) = metadata_catalog::index_at_time(view, dataset, time_ms)? {
        return Ok(index.min(scope.at));
    }
    let reason = match metadata_catalog::change_times(view, dataset, 0, 1)?.pop() {
        Some((oldest_ms, _)) => {
            let oldest = Version::Time(i64::try_from(oldest_ms).unwrap_or(i64::MAX));
            format!("its history begins at {oldest}")
        }
        None => "none of its changes has a recorded time; use a log index".to_owned(),
    };
    Err(Error::BeforeHistory { table: table.name().to_owned(), reason })
}

pub(crate) fn table_not_found(
    name: &str,
    at: LogIndex,
    scope: &QueryScope,
) -> Result<Error, Error> {
    if !scope.can_read_all() {
        return Err(Error::NotPermitted { what: format!("table {name:?}") });
    }
    let names = metadata_catalog::names(scope.sources.view.as_ref(), at)?;
    let suggestion = nearest(name, names.iter().map(|(name, _)| name.as_str()));
    Ok(Error::TableNotFound { name: name.to_owned(), at, suggestion })
}

/// What a name stands for.
pub(crate) enum TableOrView {
    Dataset(DatasetAt),
    View(ViewAt),
}

impl TableOrView {
    /// Says whether the one who asks may know of a name.
    pub(crate) fn is_seen(name: &str, at: LogIndex, scope: &QueryScope) -> bool {
        scope.can_read_all() || matches!(Self::by_name(name, at, scope), Ok(Some(_)))
    }

    /// Finds what a word means, as the catalog spells it.
    pub(crate) fn named(
        name: &str,
        quoted: bool,
        at: LogIndex,
        scope: &QueryScope,
    ) -> Result<Option<Self>, Error> {
        if let Some(exact) = Self::by_name(name, at, scope)? {
            return Ok(Some(exact));
        }
        if quoted {
            return Ok(None);
        }
        let folded = name.to_lowercase();
        // Names alone: what a dataset has expired must not hide that its name is meant.
        let mut candidates = scope.pending.names(&scope.sources.view, at)?;
        let views = metadata_catalog::views(scope.sources.view.as_ref())?;
        candidates.extend(views.into_iter().map(|(name, _)| name.to_string()));
        candidates.retain(|name| name.to_lowercase() == folded && Self::is_seen(name, at, scope));
        match candidates.as_slice() {
            [] => Ok(None),
            [only] => Self::by_name(only, at, scope),
            [_, ..] => Err(Error::TableAmbiguous { name: name.to_owned(), candidates }),
        }
    }

    /// Looks a name up as it is written. A view is one now, whatever had its name before. What the one who asks may not read is
    /// not there for them; what a view is over is no concern of theirs, and not looked up here.
    pub(crate) fn by_name(
        name: &str,
        at: LogIndex,
        scope: &QueryScope,
    ) -> Result<Option<Self>, Error> {
        let may_read = |name: &DatasetName| scope.rights.on_view(name, Role::Reader);
        match ViewAt::find(scope, name, at) {
            Ok(None) => {}
            // Not even that it is broken is said.
            Ok(Some(_)) | Err(_) if !name.parse().is_ok_and(|name| may_read(&name)) => {
                return Ok(None);
            }
            Ok(view) => return Ok(view.map(Self::View)),
            Err(Error::ViewBroken { .. } | Error::BelowFloor { .. }) if !scope.can_read_all() => {
                let reason = format!("its base table is missing or different at index {at}");
                return Err(Error::ViewBroken { view: name.to_owned(), reason });
            }
            Err(error) => return Err(error),
        }
        let may_read = |key| scope.rights.on_dataset(key, Role::Reader);
        if !scope.pending.key_of(&scope.sources.view, name, at)?.is_some_and(may_read) {
            return Ok(None);
        }
        Ok(scope.pending.find(&scope.sources.view, name, at)?.map(Self::Dataset))
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Dataset(dataset) => dataset.name(),
            Self::View(view) => view.name.as_str(),
        }
    }

    /// Returns the table, or the one that the view is over.
    pub(crate) fn dataset(&self) -> DatasetKey {
        self.footing().dataset
    }

    /// Adds it to the state that a question is about.
    pub(crate) fn add_to(&self, state: &mut Versions, view: &dyn View) -> Result<(), Error> {
        match self {
            Self::Dataset(dataset) => state.add_dataset(view, dataset),
            Self::View(shown) => shown.add_to(state, view),
        }
    }

    /// Returns what a view over it stands on.
    pub(crate) fn footing(&self) -> Footing {
        match self {
            Self::Dataset(dataset) => dataset.footing(),
            Self::View(view) => view.footing(),
        }
    }

    /// Returns it as DataFusion reads it. `at` is the index at which it was looked up.
    pub(crate) fn into_provider(
        self,
        at: LogIndex,
        scope: &Arc<QueryScope>,
    ) -> Arc<dyn TableProvider> {
        match self {
            Self::Dataset(dataset) => Arc::new(DatasetTable::new(dataset, Arc::clone(scope))),
            Self::View(view) => {
                scope.stats.note_name(view.name.as_str(), at, scope.at);
                view.table(scope)
            }
        }
    }

    /// Returns its columns.
    pub(crate) fn arrow(&self) -> SchemaRef {
        match self {
            Self::Dataset(dataset) => Arc::clone(&dataset.arrow),
            Self::View(view) => Arc::clone(&view.arrow),
        }
    }
}

fn add_field(names: &mut Names, field: &Field) {
    names.add(&field.name);
    field.data_type.children().iter().for_each(|child| add_field(names, child));
}
