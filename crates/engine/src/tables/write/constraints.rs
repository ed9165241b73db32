//! `CHECK` and `UNIQUE` constraints (ADR 0078).
//!
//! Every row is admitted before it reaches the log: it is checked, and its unique values are noted.
//! The commit looks those up at one index. They then count as keys of the write, so the log rejects
//! it if another write has had one since.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alluvium_query::{
    BoundColumns, CHECKED_TABLE, HashJoin, Part, Pending, QueryRequest, Scan, Statement,
    violations, violations_with,
};
use alluvium_rows::KeyEncoder;
use alluvium_state_machine::{Preview, Previewed, View, catalog};
use alluvium_types::{Constraint, ConstraintKind, DataType, Field, FieldId, LogIndex, Schema};
use arrow::array::{ArrayRef, AsArray as _, BooleanArray, Int64Array, RecordBatch};
use arrow::buffer::NullBuffer;
use arrow::compute::filter_record_batch;
use arrow::datatypes::Int64Type;
use arrow::util::display::array_value_to_string;
use futures::{StreamExt as _, TryStreamExt as _};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::error::Error;
use crate::log::targets::Target;
use crate::tables::ddl::Tables;
use crate::tables::write::is_new;
use crate::tables::write::key_list::KeyList;

/// The maximum number of characters of a value in an error message.
const SHOWN_CHARS_MAX: usize = 64;
/// The column that numbers the rows of a check. No table can have it.
const POSITION_COLUMN: &str = "_alluvium_position";

/// Encodes the values of a unique constraint, or of some other columns, as keys are.
#[derive(Debug, Clone)]
pub(crate) struct UniqueValues {
    name: String,
    pub(crate) columns: Vec<String>,
    encoder: KeyEncoder,
    /// Distinguishes the values from keys, which never have this prefix, and other constraints.
    prefix: Vec<u8>,
}

impl UniqueValues {
    pub(crate) fn new(name: &str, columns: &[String], table: &Schema) -> Result<Self, Error> {
        let encoder = KeyEncoder::new(&Schema {
            fields: table.fields.clone(),
            key_columns: columns.to_vec(),
        })?;
        let ids =
            Vec::from_iter(encoder.columns().iter().flat_map(|field| field.id.0.to_le_bytes()));
        let prefix = [&[0xff], &xxh3_64(&ids).to_le_bytes()[..]].concat();
        Ok(Self { name: name.to_owned(), columns: columns.to_vec(), encoder, prefix })
    }

    /// Returns an encoder for each unique constraint in a list.
    pub(crate) fn all(constraints: &[Constraint], table: &Schema) -> Result<Vec<Self>, Error> {
        let applies = |it: &&Constraint| {
            it.is_unique() && it.columns.iter().all(|it| table.field(it).is_some())
        };
        constraints
            .iter()
            .filter(applies)
            .map(|it| Self::new(&it.name, &it.columns, table))
            .collect()
    }

    /// Returns the rows without a NULL in its columns, which alone can conflict, and which they are.
    fn complete(&self, rows: &RecordBatch) -> Result<(RecordBatch, Option<NullBuffer>), Error> {
        let columns = self.columns.iter().filter_map(|name| rows.column_by_name(name));
        let nulls = columns
            .fold(None, |all, it| NullBuffer::union(all.as_ref(), it.logical_nulls().as_ref()));
        let Some(valid) = &nulls else { return Ok((rows.clone(), None)) };
        let rows = filter_record_batch(rows, &BooleanArray::from(valid.inner().clone()));
        Ok((rows.map_err(alluvium_rows::Error::from)?, nulls))
    }

    /// Returns the value of each row, unless it has a NULL.
    pub(crate) fn of(&self, rows: &RecordBatch) -> Result<Vec<Option<Vec<u8>>>, Error> {
        let ((complete, nulls), mut values) = (self.complete(rows)?, vec![None; rows.num_rows()]);
        let mut places =
            (0..rows.num_rows()).filter(|row| nulls.as_ref().is_none_or(|it| it.is_valid(*row)));
        self.encoder.encode_rows(&complete, |_, key| {
            values[places.next().expect("it is one of the rows")] =
                Some([&self.prefix, key].concat());
            Ok(())
        })?;
        Ok(values)
    }

    pub(crate) fn present(&self, rows: &RecordBatch) -> Result<Vec<Vec<u8>>, Error> {
        Ok(self.of(rows)?.into_iter().flatten().collect())
    }

    /// Returns the part of a table that has the rows with some of its values.
    pub(crate) fn part(&self, values: &KeyList) -> Part {
        let few = values.few().filter(|it| it.len() <= Part::KEYS_MAX);
        few.map_or(Part::Keys(None), |few| Part::Values {
            columns: self.columns.clone(),
            values: few.iter().map(|it| it[self.prefix.len()..].to_vec()).collect(),
        })
    }

    async fn check_distinct(&self, table: &Target, values: &KeyList) -> Result<(), Error> {
        let Some((repeat, _)) = values.distinct().await?.1 else { return Ok(()) };
        let value = self.encoder.describe(&values.get(repeat).await?[self.prefix.len()..])?;
        let message = format!(
            "duplicate key value violates unique constraint {:?} of table \"{}\": ({})=({}) occurs more than once",
            self.name,
            table.record.name,
            self.columns.join(", "),
            value.join(", ")
        );
        Err(alluvium_query::Error::refused("23505", message).into())
    }
}

/// The constraints of one table, and the unique values of the rows that were admitted.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rules {
    checks: Vec<Constraint>,
    uniques: Vec<Unique>,
    /// For the conditions of `checks`.
    declared_types: BTreeMap<String, String>,
    /// The keys whose rows a write replaces or deletes.
    pub(super) replaced: Arc<BTreeSet<Vec<u8>>>,
}

#[derive(Debug, Clone)]
struct Unique {
    encoding: UniqueValues,
    values: KeyList,
}

/// Which rows a lookup of unique values sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// All rows except the admitted ones.
    Others,
    /// The admitted ones too.
    WithAdmitted,
}

impl Rules {
    /// Returns a table's constraints at its schema version. A later constraint has another schema
    /// version, for which the log rejects the write.
    pub(crate) fn of(view: &dyn View, catalog: &Preview, table: &Target) -> Result<Self, Error> {
        let view = Previewed::new(view, catalog);
        let mut all = catalog::constraints(&view, table.record.dataset)?;
        all.retain(|it| it.since <= table.record.schema_version);
        let mut rules = Self::new(all, &table.schema)?;
        if !rules.checks.is_empty() {
            rules.declared_types = table.bound_columns(&view)?.declared_types;
        }
        Ok(rules)
    }

    fn new(mut all: Vec<Constraint>, schema: &Schema) -> Result<Self, Error> {
        let unique = |encoding| Unique { encoding, values: KeyList::default() };
        let uniques = UniqueValues::all(&all, schema)?.into_iter().map(unique).collect();
        all.retain(|it| {
            matches!(it.kind, ConstraintKind::Check(_))
                && it.columns.iter().all(|it| schema.field(it).is_some())
        });
        Ok(Self { checks: all, uniques, declared_types: BTreeMap::new(), replaced: Arc::default() })
    }

    pub(crate) fn has_unique(&self) -> bool {
        !self.uniques.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.checks.is_empty() && self.uniques.is_empty()
    }

    /// Returns the values of each unique constraint.
    pub(super) fn values(&self) -> impl Iterator<Item = &KeyList> {
        self.uniques.iter().map(|unique| &unique.values)
    }

    /// Returns the unique values of some rows.
    pub(super) fn values_in(&self, rows: &[RecordBatch]) -> Result<Vec<Vec<u8>>, Error> {
        let all =
            self.uniques.iter().flat_map(|it| rows.iter().map(|rows| it.encoding.present(rows)));
        Ok(all.collect::<Result<Vec<_>, _>>()?.concat())
    }
}

impl Tables {
    /// Refuses rows that violate a `CHECK`, and notes their unique values.
    pub(crate) async fn admit(
        &self,
        rules: &mut Rules,
        table: &Target,
        rows: &[RecordBatch],
    ) -> Result<(), Error> {
        if !rules.checks.is_empty() && rows.iter().any(|it| 0 < it.num_rows()) {
            let (at, mut pending) = (self.cx.applied(), Pending::default());
            let columns = BoundColumns {
                schema: table.schema.clone(),
                declared_types: rules.declared_types.clone(),
            };
            pending.bind(CHECKED_TABLE, columns, at, rows.iter().cloned().collect());
            Box::pin(self.check_rows(table, CHECKED_TABLE, &rules.checks, at, Arc::new(pending)))
                .await?;
        }
        for Unique { encoding, values } in &mut rules.uniques {
            for batch in rows {
                self.extend_keys(values, &encoding.present(batch)?).await?;
            }
        }
        Ok(())
    }

    /// `name` is that of the table with the rows. Conditions are evaluated in UTC.
    async fn check_rows(
        &self,
        table: &Target,
        name: &str,
        checks: &[Constraint],
        at: LogIndex,
        mut pending: Arc<Pending>,
    ) -> Result<(), Error> {
        Arc::make_mut(&mut pending).zone = None;
        Arc::make_mut(&mut Arc::make_mut(&mut pending).names).settings = None;
        Arc::make_mut(&mut pending).style = alluvium_query::TextStyle::default();
        let dialect = pending.mode(self.cx.view())?.dialect;
        let conditions = Vec::from_iter(checks.iter().filter_map(|it| {
            let ConstraintKind::Check(condition) = &it.kind else { return None };
            Some((condition, &it.columns))
        }));
        let key = ("violations", name, conditions, dialect);
        let query =
            self.query.derived(&pending.catalog, &key, || violations(name, checks, dialect))?;
        let request = QueryRequest {
            pending,
            rights: self.proposer.who.rights.clone(),
            ..QueryRequest::at(at)
        };
        let found: Vec<RecordBatch> = self.query.run(&*query, request).await?.try_collect().await?;
        let Some(rows) = found.iter().find(|it| 0 < it.num_rows()) else { return Ok(()) };
        Err(violation(table, checks, rows, 0))
    }

    /// Returns the position of each row that violates a `CHECK`, with its error.
    pub(crate) async fn violations(
        &self,
        rules: &Rules,
        table: &Target,
        rows: &RecordBatch,
    ) -> Result<Vec<(usize, Error)>, Error> {
        if rules.checks.is_empty() || rows.num_rows() == 0 {
            return Ok(Vec::new());
        }
        let (mut schema, mut columns) = (table.schema.clone(), rows.columns().to_vec());
        let id = FieldId(schema.fields.iter().map(|it| it.id.0 + 1).max().unwrap_or(1));
        let name = POSITION_COLUMN.to_owned();
        schema.fields.push(Field { id, name, data_type: DataType::Int64, nullable: false });
        columns.push(Arc::new(Int64Array::from(Vec::from_iter((0..).take(rows.num_rows())))));
        let numbered = RecordBatch::try_new(alluvium_rows::to_arrow(&schema), columns);
        let numbered = numbered.map_err(alluvium_rows::Error::from)?;
        let (at, mut pending) = (self.cx.applied(), Pending::default());
        let columns = BoundColumns { schema, declared_types: rules.declared_types.clone() };
        pending.bind(CHECKED_TABLE, columns, at, numbered.into());
        let dialect = pending.mode(self.cx.view())?.dialect;
        let query = violations_with(CHECKED_TABLE, &rules.checks, dialect, Some(POSITION_COLUMN))?;
        let (pending, rights) = (Arc::new(pending), self.proposer.who.rights.clone());
        let request = QueryRequest { pending, rights, ..QueryRequest::at(at) };
        let (mut output, mut all) = (self.query.run(query, request).await?, Vec::new());
        while let Some(found) = output.try_next().await? {
            let positions = found.column(found.num_columns() - 1).as_primitive::<Int64Type>();
            for (row, position) in positions.values().iter().enumerate() {
                let position = usize::try_from(*position).expect("it numbers rows in memory");
                all.push((position, violation(table, &rules.checks, &found, row)));
            }
        }
        Ok(all)
    }

    /// Refuses the admitted rows if they repeat a unique value, also one of the table. Without
    /// `seen`, that has no rows. The caller holds a lease on the index.
    pub(crate) async fn check_unique(
        &self,
        rules: &Rules,
        table: &Target,
        seen: Option<(LogIndex, &Arc<Pending>)>,
        lookup: Lookup,
    ) -> Result<(), Error> {
        for Unique { encoding, values } in rules.uniques.iter().filter(|it| !it.values.is_empty()) {
            let mut all =
                if lookup == Lookup::Others { values.clone() } else { KeyList::default() };
            if let Some((at, pending)) = seen {
                let (dataset, wanted) =
                    (table.record.dataset, HashJoin::new(values.hashes.clone()));
                let key = ("unique values", dataset, &encoding.columns);
                let query = || Ok::<_, Error>(scan_of(table).columns(&encoding.columns));
                let scan = Statement::clone(&*self.query.derived(&pending.catalog, &key, query)?);
                let pending = Arc::new(pending.restricted(dataset, encoding.part(values)));
                self.add_values(&mut all, encoding, scan, request_at(at, &pending), |value| {
                    wanted.may_want(xxh3_128(value))
                })
                .await?;
            }
            encoding.check_distinct(table, &all).await?;
        }
        Ok(())
    }

    async fn add_values(
        &self,
        all: &mut KeyList,
        encoding: &UniqueValues,
        scan: Statement,
        request: QueryRequest,
        is_wanted: impl Fn(&Vec<u8>) -> bool,
    ) -> Result<(), Error> {
        let at = request.at;
        let failed = |error| Error::from(error).overtaken_at(at);
        let mut rows = Box::pin(self.query.run(scan, request)).await.map_err(failed)?;
        while let Some(batch) = rows.next().await {
            let mut values = encoding.present(&batch.map_err(failed)?)?;
            values.retain(&is_wanted);
            self.extend_keys(all, &values).await?;
        }
        Ok(())
    }

    /// Refuses a constraint that the rows of a table violate.
    pub(crate) async fn verify(
        &self,
        table: &Target,
        constraints: Vec<Constraint>,
        at: LogIndex,
        pending: &Arc<Pending>,
    ) -> Result<(), Error> {
        let Rules { checks, uniques, .. } = Rules::new(constraints, &table.schema)?;
        if !checks.is_empty() {
            let checked = self.check_rows(
                table,
                table.record.name.as_str(),
                &checks,
                at,
                Arc::clone(pending),
            );
            checked.await.map_err(|error| error.overtaken_at(at))?;
        }
        for Unique { encoding, mut values } in uniques {
            self.add_values(
                &mut values,
                &encoding,
                scan_of(table).columns(&encoding.columns),
                request_at(at, pending),
                |_| true,
            )
            .await?;
            encoding.check_distinct(table, &values).await?;
        }
        Ok(())
    }
}

/// Returns the error for a row of the result of [`violations`].
fn violation(table: &Target, checks: &[Constraint], found: &RecordBatch, row: usize) -> Error {
    let mut values = found.columns().iter();
    let show = |value: &ArrayRef| match value.is_null(row) {
        true => "NULL".to_owned(),
        false => array_value_to_string(value, row)
            .unwrap_or_default()
            .chars()
            .take(SHOWN_CHARS_MAX)
            .collect(),
    };
    let violated = checks.iter().find_map(|check| {
        let flags = values.next()?;
        let is_violated = flags.is_valid(row) && flags.as_boolean().value(row);
        let own = Vec::from_iter(values.by_ref().take(check.columns.len()).map(show));
        is_violated.then(|| {
            format!("{:?}: ({})=({})", check.name, check.columns.join(", "), own.join(", "))
        })
    });
    let message = format!(
        "a row of table \"{}\" violates check constraint {}",
        table.record.name,
        violated.unwrap_or_default()
    );
    alluvium_query::Error::refused("23514", message).into()
}

fn scan_of(table: &Target) -> Scan {
    match is_new(table.record.dataset) {
        true => Scan::of_table(table.record.name.as_str()),
        false => Scan::of_key(table.record.dataset),
    }
}

fn request_at(at: LogIndex, pending: &Arc<Pending>) -> QueryRequest {
    QueryRequest { pending: Arc::clone(pending), ..QueryRequest::at(at) }
}
