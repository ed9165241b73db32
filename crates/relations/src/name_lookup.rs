//! Name lookup: which table or view a name means for this user at this log index.
//!
//! An object that the user may not read is reported exactly as one that does not exist.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use datafusion::sql::sqlparser::ast::Ident;

use alluvium_scan::cache::results::Versions;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::table::DatasetTable;
use alluvium_semantics::error::{Error, nearest, unsupported};
use alluvium_sql::syntax::{MAIN, Names, Relation, Version, VersionedName};
use alluvium_state_machine::record::QueryViewRecord;
use alluvium_state_machine::{View, catalog as metadata_catalog};
use alluvium_types::limits::LOG_TIME_AHEAD_MS_MAX;
use alluvium_types::{DatasetKey, DatasetName, Field, Footing, LogIndex, Object, TEMPORARY_SCHEMA};

use crate::identity::{key_named, referenced, table_at};
use crate::schemas;
use crate::sequences;
use crate::view::ViewAt;

/// Returns the names that a statement over these tables may mean.
pub fn names_in(relations: &[Relation], scope: &QueryScope) -> Result<Names, Error> {
    let mut names = Names::default();
    names.prefers_lowercase = scope.mode.is_postgresql();
    for relation in relations {
        resolve_name(relation, scope, &mut names)?;
    }
    Ok(names)
}

fn resolve_name(relation: &Relation, scope: &QueryScope, names: &mut Names) -> Result<(), Error> {
    // They have lower-case names only, which folding gives.
    if relation.schema().is_some_and(schemas::is_built_in) {
        return Ok(());
    }
    let qualified = qualify(relation, scope)?;
    let (versioned, is_quoted) = (qualified.name(), qualified.is_quoted());
    let (spelled, at) = match query_view(&versioned.name, is_quoted, scope)? {
        Some((name, record)) => {
            scope.dependencies.name(|state| {
                state.add_uncacheable();
                Ok(())
            })?;
            record.view.columns.iter().for_each(|field| add_field(names, field));
            let at = match versioned.version {
                Some(Version::Time(time_ms)) => index_of_all_at_time(&name, time_ms, scope)?,
                ref version => scope.read_index(version.as_ref())?,
            };
            (name.to_string(), at)
        }
        None => {
            let at = read_index(&versioned, is_quoted, scope)?;
            let Some(found) = TableOrView::named(&versioned.name, is_quoted, at, scope)? else {
                let Some((_, sequence)) = sequences::find(relation, scope)? else {
                    return Err(table_not_found(&versioned.name, at, scope)?);
                };
                let (schema, name) = schemas::split(sequence.name.as_str(), scope)?;
                names.add(name);
                names.add_table(relation, schema, name.to_owned());
                return scope.dependencies.name(|state| {
                    state.add_uncacheable();
                    Ok(())
                });
            };
            scope.dependencies.name(|state| found.add_to(state, scope.sources.view.as_ref()))?;
            match &found {
                TableOrView::Dataset(dataset) => {
                    dataset.schema.fields.iter().for_each(|field| add_field(names, field));
                }
                TableOrView::View(view) => {
                    view.arrow.fields().iter().for_each(|field| names.add(field.name()));
                }
            }
            let is_reference = referenced(&versioned.name).is_some();
            (if is_reference { &versioned.name } else { found.name() }.to_owned(), at)
        }
    };
    // `public."s.t"` is another name of `s.t`.
    let is_whole = versioned.name == relation.name().name;
    let (schema, table) =
        if is_whole { (MAIN, &*spelled) } else { schemas::split(&spelled, scope)? };
    names.add(table);
    // Resolved once: a tag may be created again while the statement is planned.
    let version = versioned.version.map(|_| Version::Index(at));
    let word = VersionedName { name: table.to_owned(), version }.join();
    names.add_table(relation, schema, word);
    Ok(())
}

/// Returns a name as one word, with the schema that it has or that the search path gives it.
pub fn qualify(relation: &Relation, scope: &QueryScope) -> Result<Relation, Error> {
    match scope.mode.is_postgresql() {
        true => on_path(&prefer_lowercase(relation.clone(), scope)?, scope),
        false => on_path(relation, scope),
    }
}

/// Folds an unquoted name if there is a table of that name, as PostgreSQL always does.
pub fn prefer_lowercase(written: Relation, scope: &QueryScope) -> Result<Relation, Error> {
    let VersionedName { name, version } = written.name();
    if written.is_quoted() || name == name.to_lowercase() {
        return Ok(written);
    }
    let mut folded = written.clone();
    folded.parts.last_mut().expect("a name has a part").value =
        VersionedName { name: name.to_lowercase(), version }.join();
    Ok(if TableOrView::is_visible(&on_path(&folded, scope)?.name().name, scope.at, scope)? {
        folded
    } else {
        written
    })
}

fn on_path(relation: &Relation, scope: &QueryScope) -> Result<Relation, Error> {
    let last = relation.parts.last().expect("a name has a part");
    let within = |schema: &str| {
        let value = schemas::stored(schema, &last.value);
        Relation { parts: vec![Ident { value, ..last.clone() }] }
    };
    if let Some(schema) = schemas::schema_of(relation, scope)? {
        return Ok(within(&schema));
    }
    let is_unlisted =
        scope.pending.made(&last.value).is_some() || referenced(&relation.name().name).is_some();
    if !scope.pending.changes_names() || is_unlisted {
        return Ok(within(MAIN));
    }
    let path = schemas::search_path(scope)?;
    // A former name is found at the index that the statement reads.
    let then = relation.name().version.and_then(|it| scope.read_index(Some(&it)).ok());
    for at in [scope.at].into_iter().chain(then) {
        for schema in [TEMPORARY_SCHEMA].into_iter().chain(path.iter().map(|it| &**it)) {
            let candidate = within(schema);
            if spelled(&candidate.name().name, candidate.is_quoted(), at, scope)?.is_some() {
                return Ok(candidate);
            }
        }
    }
    match path.first() {
        Some(first) => Ok(within(first)),
        None => Err(table_not_found(&relation.name().name, scope.at, scope)?),
    }
}

/// Returns the catalog's spelling of the table or view that a word means to this user.
pub fn spelled(
    name: &str,
    is_quoted: bool,
    at: LogIndex,
    scope: &QueryScope,
) -> Result<Option<String>, Error> {
    if TableOrView::is_visible(name, at, scope)? {
        return Ok(Some(name.to_owned()));
    }
    if is_quoted {
        return Ok(None);
    }
    let folded = name.to_lowercase();
    // Names alone: what a dataset has expired must not hide that its name is meant.
    let mut all = BTreeSet::from_iter(scope.pending.names(&scope.sources.view, at)?);
    if at < scope.names_at {
        all.extend(scope.pending.names(&scope.sources.view, scope.names_at)?);
    }
    all.extend(
        metadata_catalog::view_names(scope.sources.view.as_ref())?.iter().map(|it| it.to_string()),
    );
    let mut candidates = Vec::new();
    for other in all.into_iter().filter(|other| other.to_lowercase() == folded) {
        if TableOrView::is_visible(&other, at, scope)? {
            candidates.push(other);
        }
    }
    match candidates.len() {
        0 | 1 => Ok(candidates.pop()),
        _ => Err(Error::TableAmbiguous { name: name.to_owned(), candidates }),
    }
}

/// Finds a view over a query that the user may read.
pub fn query_view(
    name: &str,
    is_quoted: bool,
    scope: &QueryScope,
) -> Result<Option<(DatasetName, QueryViewRecord)>, Error> {
    let found = spelled(name, is_quoted, scope.at, scope)?;
    let Some(name) = found.and_then(|name| name.parse().ok()) else { return Ok(None) };
    let record = metadata_catalog::query_view(scope.sources.view.as_ref(), &name)?;
    Ok(record.map(|record| (name, record)))
}

/// Finds the table or view of either kind that a statement names, and the catalog's name of it.
pub fn object(relation: &Relation, scope: &QueryScope) -> Result<(String, Object), Error> {
    let relation = qualify(relation, scope)?;
    let VersionedName { name, version } = relation.name();
    if version.is_some() {
        return Err(unsupported("changing a table AS OF an index"));
    }
    let spelled = spelled(&name, relation.is_quoted(), scope.at, scope)?;
    let Some(name) = spelled.filter(|name| referenced(name).is_none()) else {
        return Err(table_not_found(&name, scope.at, scope)?);
    };
    let object = match key_named(&name, scope.at, scope)? {
        Some(dataset) => Object::Dataset(dataset),
        None => Object::View(name.parse().expect("it was found by this name")),
    };
    Ok((name, object))
}

/// Returns the index at which a table or view is read.
pub fn read_index(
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
    check_time_is_known(table.name(), dataset, time_ms, scope)?;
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

/// Fails if a change of the table may lie on either side of a time, because a clock was wrong.
fn check_time_is_known(
    name: &str,
    table: DatasetKey,
    time_ms: u64,
    scope: &QueryScope,
) -> Result<(), Error> {
    let view = scope.sources.view.as_ref();
    let next = metadata_catalog::change_times(view, table, time_ms.saturating_add(1), 1)?.pop();
    let now_ms = scope.sources.clock.wall_ms();
    let is_ahead = next.is_some_and(|(it, _)| LOG_TIME_AHEAD_MS_MAX < it.saturating_sub(now_ms));
    if !is_ahead && !metadata_catalog::is_time_uncertain(view, table, time_ms, now_ms)? {
        return Ok(());
    }
    let reason = "a clock was wrong, so the times of its changes are unknown; use a log index";
    Err(Error::BeforeHistory { table: name.to_owned(), reason: reason.to_owned() })
}

/// Returns an index at which every table was as at a time, for a view that may read any of them.
fn index_of_all_at_time(
    view: &DatasetName,
    time_ms: i64,
    scope: &QueryScope,
) -> Result<LogIndex, Error> {
    let (metadata, time_ms) = (scope.sources.view.as_ref(), u64::try_from(time_ms).unwrap_or(0));
    let (mut at, mut is_recorded) = (scope.at, false);
    for (_, table) in metadata_catalog::names(metadata, scope.names_at)? {
        check_time_is_known(view.as_str(), table, time_ms, scope)?;
        let next = metadata_catalog::change_times(metadata, table, time_ms.saturating_add(1), 1)?;
        at = next.first().map_or(at, |(_, index)| at.min(LogIndex(index.0 - 1)));
        is_recorded =
            is_recorded || metadata_catalog::index_at_time(metadata, table, time_ms)?.is_some();
    }
    if !is_recorded {
        let reason = "the recorded history begins later".to_owned();
        return Err(Error::BeforeHistory { table: view.to_string(), reason });
    }
    if at == scope.at && scope.pending.changes().next().is_some() {
        return Err(unsupported(format!(
            "reading view \"{view}\" AS OF its newest state in a transaction that has changed rows"
        )));
    }
    Ok(at)
}

pub fn table_not_found(name: &str, at: LogIndex, scope: &QueryScope) -> Result<Error, Error> {
    if !scope.can_read_all() {
        return Err(Error::NotPermitted { what: format!("table {name:?}") });
    }
    let names = metadata_catalog::names(scope.sources.view.as_ref(), at)?;
    let suggestion = nearest(name, names.iter().map(|(name, _)| name.as_str()));
    Ok(Error::TableNotFound { name: name.to_owned(), at, suggestion })
}

/// What a name stands for.
pub enum TableOrView {
    Dataset(DatasetAt),
    View(ViewAt),
}

impl TableOrView {
    /// Returns whether a table or a view of either kind has exactly this name, and the user may
    /// read it.
    pub fn is_visible(name: &str, at: LogIndex, scope: &QueryScope) -> Result<bool, Error> {
        if let Ok(parsed) = name.parse::<DatasetName>()
            && metadata_catalog::view_changed_at(scope.sources.view.as_ref(), &parsed)?.is_some()
        {
            return Ok(scope.can_read_view(&parsed));
        }
        Ok(key_named(name, at, scope)?.is_some_and(|key| scope.can_read(key)))
    }

    /// Finds what a word means, as the catalog spells it.
    pub fn named(
        name: &str,
        quoted: bool,
        at: LogIndex,
        scope: &QueryScope,
    ) -> Result<Option<Self>, Error> {
        if let Some(exact) = Self::by_name(name, at, scope)? {
            return Ok(Some(exact));
        }
        spelled(name, quoted, at, scope)?.map_or(Ok(None), |name| Self::by_name(&name, at, scope))
    }

    /// Looks a name up as it is written. A view is one now, whatever had its name before. What the one who asks may not read is
    /// not there for them; what a view is over is no concern of theirs, and not looked up here.
    pub fn by_name(name: &str, at: LogIndex, scope: &QueryScope) -> Result<Option<Self>, Error> {
        let may_read = |name: &DatasetName| scope.can_read_view(name);
        match ViewAt::find(scope, name, at) {
            Ok(None) => {}
            // Not even that it is broken is said.
            Ok(Some(_)) | Err(_) if !name.parse().is_ok_and(|name| may_read(&name)) => {
                return Ok(None);
            }
            Ok(view) => return Ok(view.map(Self::View)),
            // The query is overtaken, and starts again.
            Err(Error::BelowFloor { asked, floor, .. }) if asked == scope.names_at => {
                return Err(Error::BelowFloor { dataset: name.to_owned(), asked, floor });
            }
            Err(Error::ViewBroken { .. } | Error::BelowFloor { .. }) if !scope.can_read_all() => {
                let reason = format!("its base table is missing or different at index {at}");
                return Err(Error::ViewBroken { view: name.to_owned(), reason });
            }
            Err(error) => return Err(error),
        }
        let Some(key) = key_named(name, at, scope)?.filter(|key| scope.can_read(*key)) else {
            return match query_view(name, true, scope)? {
                Some(_) => Err(unsupported(format!(
                    "this operation on view {name:?}; it needs a view that only selects columns and rows"
                ))),
                None => Ok(None),
            };
        };
        let table = match scope.pending.made(name) {
            Some(_) => scope.pending.find(&scope.sources.view, name, at)?,
            None => table_at(key, name.parse().ok(), at, scope)?,
        };
        Ok(table.map(Self::Dataset))
    }

    pub fn name(&self) -> &str {
        match self {
            Self::Dataset(dataset) => dataset.name(),
            Self::View(view) => view.name.as_str(),
        }
    }

    /// Returns the table, or the one that the view is over.
    pub fn dataset(&self) -> DatasetKey {
        self.footing().dataset
    }

    /// Adds it to the state that a question is about.
    pub fn add_to(&self, state: &mut Versions, view: &dyn View) -> Result<(), Error> {
        match self {
            Self::Dataset(dataset) => state.add_dataset(view, dataset),
            Self::View(shown) => shown.add_to(state, view),
        }
    }

    /// Returns what a view over it stands on.
    pub fn footing(&self) -> Footing {
        match self {
            Self::Dataset(dataset) => dataset.footing(),
            Self::View(view) => view.footing(),
        }
    }

    /// Returns it as DataFusion reads it. `at` is the index at which it was looked up.
    pub fn into_provider(self, at: LogIndex, scope: &Arc<QueryScope>) -> Arc<dyn TableProvider> {
        match self {
            Self::Dataset(dataset) => Arc::new(DatasetTable::new(dataset, Arc::clone(scope))),
            Self::View(view) => {
                scope.stats.note_name(view.name.as_str(), at, scope.at);
                view.table(scope)
            }
        }
    }

    /// Returns its columns.
    pub fn arrow(&self) -> SchemaRef {
        match self {
            Self::Dataset(dataset) => dataset.shown(&dataset.arrow),
            Self::View(view) => Arc::clone(&view.arrow),
        }
    }
}

fn add_field(names: &mut Names, field: &Field) {
    names.add(&field.name);
    field.data_type.children().iter().for_each(|child| add_field(names, child));
}
