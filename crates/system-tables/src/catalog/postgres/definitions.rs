//! `pg_get_indexdef`, `pg_get_constraintdef` and `pg_get_viewdef`.
//!
//! A view's definition reveals what it hides, so it is shown only with the global reader role.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, StringArray, new_null_array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int32Type};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use alluvium_relations::name_lookup::object;
use alluvium_relations::schemas::split;
use alluvium_relations::view::redaction_clause;
use alluvium_relations::view_sources::Renamed;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_sql::syntax::walk::WalkMut as _;
use alluvium_sql::syntax::{MAIN, printed};
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetName, Dialect, Object, QueryView, ViewColumn};

use super::constraints;
use super::identifiers::{named, quoted};
use super::relations::{Relation, relations};

/// What a function says the making of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum DefinitionKind {
    Index,
    Constraint,
    View,
}

/// A function of the number of what was made.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Definition {
    made: DefinitionKind,
    scope: Arc<QueryScope>,
    signature: Signature,
}

/// Returns the functions that say how keys and views were made, as who asks may know.
pub fn definitions(scope: &Arc<QueryScope>) -> [ScalarUDF; 3] {
    [DefinitionKind::Index, DefinitionKind::Constraint, DefinitionKind::View].map(|made| {
        let signature = Signature::variadic_any(Volatility::Stable);
        ScalarUDF::from(Definition { made, scope: Arc::clone(scope), signature })
    })
}

impl ScalarUDFImpl for Definition {
    fn name(&self) -> &str {
        match self.made {
            DefinitionKind::Index => "pg_get_indexdef",
            DefinitionKind::Constraint => "pg_get_constraintdef",
            DefinitionKind::View => "pg_get_viewdef",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _arguments: &[DataType]) -> PlanResult<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, arguments: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let rows = arguments.number_rows;
        let numbers = |place: usize| -> PlanResult<ArrayRef> {
            let Some(values) = arguments.args.get(place) else {
                return Ok(new_null_array(&DataType::Int32, rows));
            };
            Ok(cast(&values.to_array(rows)?, &DataType::Int32)?)
        };
        // Behind the number of an index may stand that of a column of it; what others have there is about looks.
        let (made, column) = (numbers(0)?, numbers(1)?);
        // A view may be named in the place of its number.
        let names = match arguments.args.first() {
            Some(values) if self.made == DefinitionKind::View && values.data_type().is_string() => {
                cast(&values.to_array(rows)?, &DataType::Utf8)?
            }
            Some(_) | None => new_null_array(&DataType::Utf8, rows),
        };
        let all = relations(&self.scope)?;
        let (made, column) = (made.as_primitive::<Int32Type>(), column.as_primitive::<Int32Type>());
        // `pg_get_viewdef(oid)` ends as in PostgreSQL, and `pg_dump` removes that character. The
        // other forms are released without it.
        let is_terminated = self.made == DefinitionKind::View && arguments.args.len() == 1;
        let end = if is_terminated { ";" } else { "" };
        let said = made.iter().zip(column).zip(names.as_string::<i32>());
        let said = said.map(|((number, column), name)| match (number, name) {
            (Some(number), _) => {
                Ok(self.definition(&all, number, column.unwrap_or(0))?.map(|text| text + end))
            }
            (None, Some(name)) => view_named(name, &self.scope),
            (None, None) => Ok(None),
        });
        let said: ArrayRef = Arc::new(said.collect::<Result<StringArray, Error>>()?);
        Ok(ColumnarValue::Array(said))
    }
}

impl Definition {
    fn definition(
        &self,
        all: &[Relation],
        number: i32,
        column: i32,
    ) -> Result<Option<String>, Error> {
        if self.made == DefinitionKind::View {
            let view = all.iter().find(|relation| relation.oid == number);
            return view.map_or(Ok(None), |view| view_definition(view, &self.scope));
        }
        for table in all.iter().filter(|_| self.made == DefinitionKind::Index) {
            let Some(index) = table.indexes.iter().find(|index| index.oid == number) else {
                continue;
            };
            let Some(nth) = usize::try_from(column).ok().and_then(|it| it.checked_sub(1)) else {
                return Ok(Some(index.definition.clone()));
            };
            return Ok(index.keys.get(nth).cloned());
        }
        let listed = constraints::all(all);
        let found =
            listed.iter().find(|it| it.oid == number && self.made == DefinitionKind::Constraint);
        found.map(|it| it.definition(column != 0, &self.scope)).transpose()
    }
}

fn view_named(text: &str, scope: &QueryScope) -> Result<Option<String>, Error> {
    match object(&named(text)?, scope) {
        Ok((_, Object::View(name))) => view_query(&name, scope),
        Ok((name, Object::Dataset(_))) => {
            name.parse().map_or(Ok(None), |it| view_query(&it, scope))
        }
        Err(_) => Ok(None),
    }
}

/// Returns the schema and the name of a table. `public` is left out where it is the search path.
pub(super) fn qualified(name: &DatasetName, scope: &QueryScope) -> Result<Vec<String>, Error> {
    let (schema, table) = split(name.as_str(), scope)?;
    let is_implied = schema == MAIN && scope.pending.names.search_path.is_none();
    Ok([schema, table].into_iter().skip(is_implied.into()).map(quoted).collect())
}

/// Returns the query of a view that is more than columns and rows.
fn query_text(view: &QueryView, scope: &QueryScope) -> Result<String, Error> {
    let mut renamed = Renamed(Vec::new());
    for source in view.sources.iter().filter(|it| it.written != it.name.as_str()) {
        renamed.0.push((source.written.clone(), qualified(&source.name, scope)?));
    }
    let (_, query) = alluvium_relations::view::settings::of_stored_query(&view.query);
    if renamed.0.is_empty() {
        return Ok(query.to_owned());
    }
    let mut query = alluvium_sql::parser::stored_query(query)?;
    query.walk_all(&mut renamed);
    Ok(printed(&query))
}

/// Returns what a view asks; nothing for what is none of somebody's.
pub(super) fn view_definition(
    relation: &Relation,
    scope: &QueryScope,
) -> Result<Option<String>, Error> {
    match relation.stored.parse() {
        Ok(name) if matches!(relation.kind, "v" | "m") => view_query(&name, scope),
        Ok(_) | Err(_) => Ok(None),
    }
}

/// Returns what a view asks, as the statement says it that defines the view.
fn view_query(name: &DatasetName, scope: &QueryScope) -> Result<Option<String>, Error> {
    if let Some(record) = catalog::stored_query(scope.sources.view.as_ref(), name)? {
        return scope.can_read_all().then(|| query_text(&record.view, scope)).transpose();
    }
    let found = catalog::view_named(scope.sources.view.as_ref(), name)?;
    let Some(record) = found.filter(|_| scope.can_read_all()) else { return Ok(None) };
    let column = |column: &ViewColumn| match column.name == column.source {
        true => quoted(&column.name),
        false => format!("{} AS {}", quoted(&column.source), quoted(&column.name)),
    };
    let columns: Vec<String> = record.definition.columns.iter().map(column).collect();
    let base = qualified(&record.definition.base, scope)?.join(".");
    let mut text = format!("SELECT {} FROM {base}", columns.join(", "));
    if let Some(filter) = &record.definition.filter {
        text.push_str(" WHERE ");
        text.push_str(Dialect::of_stored(&filter.predicate).1);
    }
    Ok(Some(text + &redaction_clause(&record.definition.columns, quoted)))
}
