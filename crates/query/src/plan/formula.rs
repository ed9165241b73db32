//! The compiled expression of a generated column. Evaluating it needs no query.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::{Field, Schema as ArrowSchema};
use datafusion::common::DFSchema;
use datafusion::error::DataFusionError;
use datafusion::execution::context::SessionState;
use datafusion::physical_plan::PhysicalExpr;

use alluvium_relations::condition::row_value;
use alluvium_relations::condition::with_declared_types;
use alluvium_scan::cache::lru::Cache;
use alluvium_semantics::corrections::guarded_filter;
use alluvium_semantics::error::{Error, invalid};
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::syntax::{assignment, check, exact};
use alluvium_stdx::spawn::deep_thread;
use alluvium_types::{Constraint, ConstraintKind, Schema};

use super::Planner;
use crate::exec::error_mapping::from_datafusion;
use crate::exec::planning_thread::STACK_BYTES;

/// The total length of the cached definitions.
const CACHED_BYTES_MAX: usize = 1024 * 1024;

/// An immutable expression over some columns of a table. It is evaluated in UTC.
#[derive(Debug)]
pub struct Formula {
    inputs: Schema,
    mode: SqlMode,
    expr: Arc<dyn PhysicalExpr>,
}

/// Compiled formulas, by their SQL and the types of their columns.
pub(crate) struct Formulas(Mutex<Cache<String, Formula>>);

impl Default for Formulas {
    fn default() -> Self {
        Self(Mutex::new(Cache::new(CACHED_BYTES_MAX)))
    }
}

fn failed(error: DataFusionError) -> Error {
    from_datafusion(error, &Default::default(), 0)
}

impl Formula {
    /// Returns the columns that it reads.
    #[must_use]
    pub fn inputs(&self) -> &Schema {
        &self.inputs
    }

    /// Returns the dialect in which it was defined.
    #[must_use]
    pub fn mode(&self) -> &SqlMode {
        &self.mode
    }

    /// Computes its value for rows of [`Self::inputs`].
    ///
    /// # Errors
    /// If a row has none, as after a division by zero.
    pub fn evaluate(&self, rows: &RecordBatch) -> Result<ArrayRef, Error> {
        self.expr.evaluate(rows).and_then(|it| it.into_array(rows.num_rows())).map_err(failed)
    }
}

impl Planner {
    /// Returns the formula of a generated column.
    pub(crate) fn formula(
        &self,
        constraint: &Constraint,
        table: &Schema,
        declared_types: &BTreeMap<String, String>,
    ) -> Result<Arc<Formula>, Error> {
        let Constraint { kind: ConstraintKind::Generated(stored), columns, name, .. } = constraint
        else {
            return Err(invalid("the constraint generates no column"));
        };
        let fields = columns.iter().skip(1).filter_map(|name| table.field(name)).cloned().collect();
        let inputs = Schema { fields, key_columns: Vec::new() };
        let key = format!("{stored:?} {inputs:?} {declared_types:?}");
        let cache = || self.formulas.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(found) = cache().get(&key) {
            return Ok(found);
        }
        // The caller may be synchronous, and planning needs a deep stack.
        let (state, stored, columns, declared) =
            (self.session.bare(), stored.clone(), columns.clone(), declared_types.clone());
        let work = move || compile(state, (&stored, &columns), inputs, &declared);
        let thread =
            deep_thread("formula", STACK_BYTES, work).map_err(|error| failed(error.into()))?;
        let compiled = thread
            .join()
            .unwrap_or_else(|_| Err(invalid(format!("cannot plan the expression of {name:?}"))));
        let (compiled, bytes) = (Arc::new(compiled?), key.len());
        cache().put(key, Arc::clone(&compiled), bytes);
        Ok(compiled)
    }
}

/// Compiles stored SQL with numbered columns. It must run on a planning thread.
pub(crate) fn compile(
    mut state: SessionState,
    (stored, columns): (&str, &[String]),
    inputs: Schema,
    declared_types: &BTreeMap<String, String>,
) -> Result<Formula, Error> {
    let (rules, mut parsed) = check::condition(stored, columns, exact)?;
    assignment::mark_unsized(&mut parsed, columns.first().and_then(|it| declared_types.get(it)));
    let mode = SqlMode::from(rules);
    state.config_mut().set_extension(Arc::new(mode.clone()));
    let marked = with_declared_types(&alluvium_rows::to_arrow(&inputs), declared_types);
    let plain =
        marked.fields().iter().map(|it| Field::new(it.name(), it.data_type().clone(), true));
    let plain = Arc::new(ArrowSchema::new(Vec::from_iter(plain)));
    let expr = row_value((&state, &mode), (&plain, marked), parsed, |_| None).and_then(|expr| {
        let schema = DFSchema::try_from(plain)?;
        state.create_physical_expr(guarded_filter(expr, schema.clone(), &state, &mode)?, &schema)
    });
    match expr.map_err(failed) {
        Err(Error::Predicate { reason }) => Err(Error::refused(
            "42P17",
            format!("the expression must depend only on its row: {reason}"),
        )),
        expr => Ok(Formula { inputs, mode, expr: expr? }),
    }
}
