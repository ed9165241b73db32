//! The defaults of the values that new rows lack.
//!
//! A default can be far larger than the rest of its row, so a batch gets them in slices.

use std::sync::Arc;

use alluvium_query::{Defaults, Pending, QueryRequest, SqlMode};
use alluvium_rows::{omitted, vector};
use alluvium_state_machine::{Preview, Previewed, View, catalog};
use alluvium_types::Schema;
use arrow::array::{ArrayRef, Int64Array, RecordBatch, RecordBatchOptions};
use arrow::buffer::BooleanBuffer;
use arrow::compute::{concat_batches, interleave};
use arrow::datatypes::{DataType, Field, FieldRef, Schema as ArrowSchema};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};

use crate::effects::ClientEffects;
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::tables::ddl::Tables;
use crate::tables::rounding::RoundingCheck;

/// The bytes of defaults, or of generated values, at which a slice of a batch ends.
pub(super) const SLICE_BYTES: u64 = 4 * 1024 * 1024;
/// The bytes that computed values may add to rows which must all be in memory.
pub(crate) const COMPUTED_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// The rows from which the size of a default is learned.
const SAMPLE_ROWS: usize = 32;

/// Some defaults of a table, and what is known of their size.
#[derive(Debug, Clone)]
pub(crate) struct SizedDefaults {
    pub(crate) defaults: Arc<Defaults>,
    row_bytes: Option<u64>,
}

/// A batch that is getting its defaults.
struct Completion {
    tables: Tables,
    seen: Pending,
    schema: Schema,
    mode: SqlMode,
    rounding: RoundingCheck,
    /// Those of the columns that it lacks.
    missing: SizedDefaults,
    /// For each column with a mask, its default and the rows that get it.
    masked: Vec<(SizedDefaults, BooleanBuffer)>,
    rows: RecordBatch,
    done: usize,
}

impl SizedDefaults {
    /// Returns the defaults of the columns that are not among `given`.
    pub(crate) fn of(
        tables: &Tables,
        catalog: &Preview,
        table: &Target,
        given: &[String],
    ) -> Result<Self, Error> {
        let read = || Self::read(&Previewed::new(tables.cx.view(), catalog), table, given);
        tables.query.derived(catalog, &(table.version(), given), read).map(Arc::unwrap_or_clone)
    }

    fn read(view: &dyn View, table: &Target, given: &[String]) -> Result<Self, Error> {
        let defaults = Arc::new(Defaults::of(view, (table.record.dataset, &table.schema), given)?);
        if defaults.columns().is_empty() {
            return Ok(Self { defaults, row_bytes: Some(0) });
        }
        let (arrow, texts) = (
            alluvium_rows::to_arrow(&table.schema),
            catalog::defaults(view, table.record.dataset)?,
        );
        let bytes = |column: &String| {
            // Without a call or the length of a type, a value is about as long as its SQL.
            let literal = texts.get(column).filter(|it| !it.contains('(')).map(String::len);
            let fixed = fixed_width(arrow.field_with_name(column).ok()?.data_type());
            fixed.or(literal).map(|it| it as u64)
        };
        Ok(Self { row_bytes: defaults.columns().iter().map(bytes).sum(), defaults })
    }

    /// Returns the most rows to evaluate them for at once.
    pub(crate) fn rows_max(&self) -> usize {
        let fitting = |bytes| SLICE_BYTES.checked_div(bytes).and_then(|it| it.try_into().ok());
        self.row_bytes.map_or(SAMPLE_ROWS, |bytes| fitting(bytes).unwrap_or(usize::MAX).max(1))
    }

    /// Evaluates them for one or more rows, and notes their size.
    pub(crate) async fn values(
        &mut self,
        tables: &Tables,
        rows: usize,
        seen: &Pending,
    ) -> Result<Vec<(String, ArrayRef)>, Error> {
        let values = tables.default_values(&self.defaults, rows, seen).await?;
        let bytes: u64 = values.iter().map(|it| value_bytes(&it.1)).sum();
        self.row_bytes = self.row_bytes.max(bytes.checked_div(rows as u64));
        Ok(values)
    }
}

impl Completion {
    async fn next(&mut self) -> Result<Option<RecordBatch>, Error> {
        let (start, left) = (self.done, self.rows.num_rows() - self.done);
        if left == 0 {
            return Ok(None);
        }
        let ends = self.masked.iter().filter_map(|(default, mask)| {
            mask.slice(start, left).set_indices().nth(default.rows_max())
        });
        let count = ends.fold(self.missing.rows_max().min(left), usize::min);
        self.done += count;
        let (rows, table) = (self.rows.slice(start, count), alluvium_rows::to_arrow(&self.schema));
        let (mut fields, mut columns) =
            (rows.schema_ref().fields().to_vec(), rows.columns().to_vec());
        let loose = |field: &Field, values: &ArrayRef| {
            Arc::new(field.clone().with_nullable(true).with_data_type(values.data_type().clone()))
        };
        for (default, mask) in &mut self.masked {
            let mask = mask.slice(start, count);
            if mask.count_set_bits() == 0 {
                continue;
            }
            for (name, own) in
                default.values(&self.tables, mask.count_set_bits(), &self.seen).await?
            {
                let nth = rows.schema_ref().index_of(&name).expect("a mask has its column");
                let field = table.field_with_name(&name).expect("a default has its column");
                self.rounding.check(&name, &own)?;
                let own = assigned(&own, field, &self.mode)?;
                columns[nth] = merged(&self.schema, &name, [&columns[nth], &own], &mask)?;
                fields[nth] = loose(field, &columns[nth]);
            }
        }
        let values = self.missing.values(&self.tables, count, &self.seen).await?;
        for (nth, field) in table.fields().iter().enumerate() {
            let Some((_, own)) = values.iter().find(|it| it.0 == *field.name()) else { continue };
            self.rounding.check(field.name(), own)?;
            let (own, nth) = (assigned(own, field, &self.mode)?, place_for(&fields, &table, nth));
            fields.insert(nth, loose(field, &own));
            columns.insert(nth, own);
        }
        let (schema, options) = (
            arrow::datatypes::Schema::new(fields),
            RecordBatchOptions::new().with_row_count(Some(count)),
        );
        let rows = RecordBatch::try_new_with_options(Arc::new(schema), columns, &options);
        Ok(Some(rows.map_err(alluvium_rows::Error::from)?))
    }
}

/// Returns where the `nth` column of a table belongs among some of its others.
pub(super) fn place_for(present: &[FieldRef], table: &ArrowSchema, nth: usize) -> usize {
    let is_earlier =
        |it: &&FieldRef| table.fields()[..nth].iter().any(|own| own.name() == it.name());
    present.iter().filter(is_earlier).count()
}

/// Returns the given values of a column, with the next default in each row of a mask.
fn merged(
    table: &Schema,
    column: &str,
    [given, defaults]: [&ArrayRef; 2],
    mask: &BooleanBuffer,
) -> Result<ArrayRef, alluvium_rows::Error> {
    let field = table.field(column).expect("a default has its column").clone();
    let fields = vec![alluvium_types::Field { nullable: true, ..field }];
    let alone = Schema { fields, key_columns: Vec::new() };
    let conformed = |values: &ArrayRef| {
        let rows = RecordBatch::try_from_iter([(column, Arc::clone(values))])?;
        alluvium_rows::conform(&rows, &alone)
    };
    let (given, defaults, mut used) = (conformed(given)?, conformed(defaults)?, 0);
    let places = Vec::from_iter(mask.iter().enumerate().map(|(row, is_omitted)| {
        used += usize::from(is_omitted);
        if is_omitted { (1, used - 1) } else { (0, row) }
    }));
    Ok(interleave(&[given.column(0).as_ref(), defaults.column(0).as_ref()], &places)?)
}

impl Tables {
    pub(crate) fn client_effects(&self) -> ClientEffects {
        let (shared, connection) = (Arc::clone(&self.effects), self.connection.clone());
        ClientEffects { shared, connection, proposer: self.proposer.detached() }
    }

    async fn default_values(
        &self,
        defaults: &Defaults,
        rows: usize,
        seen: &Pending,
    ) -> Result<Vec<(String, ArrayRef)>, Error> {
        let (effects, mut all) = (self.client_effects(), Vec::new());
        for (column, id) in defaults.sequences() {
            let values = Int64Array::from(effects.next_values(seen, *id, rows).await?);
            all.push((column.clone(), Arc::new(values) as ArrayRef));
        }
        let Some(query) = defaults.query(rows) else { return Ok(all) };
        let mut pending = for_defaults(seen);
        pending.effects = Some(Arc::new(effects));
        let (rights, user) = (self.proposer.who.rights.clone(), self.proposer.who.user.clone());
        let request = QueryRequest {
            pending: Arc::new(pending),
            rights,
            user,
            ..QueryRequest::at(self.cx.applied())
        };
        let output = Box::pin(self.query.run(query, request)).await?;
        let (schema, batches) = (Arc::clone(&output.schema), output.try_collect::<Vec<_>>().await?);
        let values = concat_batches(&schema, &batches).map_err(alluvium_rows::Error::from)?;
        all.extend(defaults.named(values.columns()).map_err(alluvium_rows::Error::from)?);
        Ok(all)
    }

    /// Gives rows the defaults of the columns that they lack, and of the values that they have
    /// [`omitted`]. Also returns whether a retry may get other values.
    pub(crate) fn with_defaults(
        &self,
        target: &Target,
        seen: &Pending,
        rows: RecordBatch,
    ) -> Result<(BoxStream<'static, Result<RecordBatch, Error>>, bool), Error> {
        let (rows, masks) = omitted::split(rows);
        let view = Previewed::new(self.cx.view(), seen.catalog.as_ref());
        let given = Vec::from_iter(rows.schema_ref().fields().iter().map(|it| it.name().clone()));
        let (missing, mut masked) =
            (SizedDefaults::of(self, &seen.catalog, target, &given)?, Vec::new());
        for (column, mask) in masks {
            let others = target.schema.fields.iter().map(|it| it.name.clone());
            let others = Vec::from_iter(others.filter(|name| *name != column));
            masked.push((SizedDefaults::of(self, &seen.catalog, target, &others)?, mask));
        }
        masked.retain(|it| !it.0.defaults.is_empty());
        if missing.defaults.is_empty() && masked.is_empty() {
            return Ok((stream::iter([Ok(rows)]).boxed(), false));
        }
        let may_vary =
            missing.defaults.may_vary() || masked.iter().any(|it| it.0.defaults.may_vary());
        let completion = Completion {
            tables: self.clone(),
            seen: for_defaults(seen),
            schema: target.schema.clone(),
            mode: SqlMode { dialect: catalog::dialect(&view)?, ..SqlMode::default() },
            rounding: self.rounding_check(&view, target)?,
            missing,
            masked,
            rows,
            done: 0,
        };
        let slices = stream::try_unfold(completion, |mut completion| async move {
            let rows = completion.next().await?;
            Ok::<_, Error>(rows.map(|rows| (rows, completion)))
        });
        Ok((slices.boxed(), may_vary))
    }
}

/// Returns what defaults are evaluated with: the catalog, the counters, the time, the time zone
/// and the settings.
pub(crate) fn for_defaults(seen: &Pending) -> Pending {
    let mut pending = Pending::default();
    (pending.catalog, pending.counters) = (Arc::clone(&seen.catalog), seen.counters.clone());
    (pending.now_ms, pending.zone) = (seen.now_ms, seen.zone.clone());
    Arc::make_mut(&mut pending.names).settings.clone_from(&seen.names.settings);
    pending
}

/// Returns the bytes of a value, if all values of a type have the same few.
pub(super) fn fixed_width(data_type: &DataType) -> Option<usize> {
    data_type.primitive_width().or((*data_type == DataType::Boolean).then_some(1))
}

/// Returns the bytes of some values, with the buffers behind views.
pub(super) fn value_bytes(values: &ArrayRef) -> u64 {
    let is_view = matches!(values.data_type(), DataType::Utf8View | DataType::BinaryView);
    let own = values.to_data().get_slice_memory_size().ok().filter(|_| !is_view);
    own.unwrap_or_else(|| values.get_buffer_memory_size()) as u64
}

/// Casts values to a column's type. Vectors are left to `conform`, whose errors name the row.
pub(crate) fn assigned(
    values: &ArrayRef,
    field: &Field,
    mode: &SqlMode,
) -> Result<ArrayRef, Error> {
    let is_vector = vector::dimensions(field.data_type()).is_some();
    if is_vector && vector::is_convertible(values.data_type()) {
        return Ok(Arc::clone(values));
    }
    let assigned = mode.assign(values, field.data_type());
    Ok(assigned
        .map_err(|reason| StatementFault::NotAValue { column: field.name().clone(), reason })?)
}
