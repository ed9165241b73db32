//! `CREATE`, `REFRESH`, `ALTER` and `DROP MATERIALIZED VIEW`.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::sql::sqlparser::ast::{Ident, Query, SetExpr, TableFactor};

use alluvium_relations::lower::result::declared_types;
use alluvium_relations::name_lookup::object;
use alluvium_relations::schemas::{is_temporary, new_name};
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::parser::ddl::{CreateMaterialized, ParsedMaterialized, ViewSettings};
use alluvium_sql::parser::{Fragment, compose};
use alluvium_sql::syntax::{Relation, normalized};
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetName, MaterializedViewChange, Object, Property};

use super::create_table::storable;
use super::ddl::{Ddl, DdlAction, TableDefinition};
use super::{Change, NewTable, create_as, drop};
use crate::plan::Planner;

impl Planner {
    pub(super) async fn materialized_ddl(
        &self,
        parsed: ParsedMaterialized,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Change, Error> {
        if scope.sources.view.branch().is_some() {
            return Err(unsupported("changing a materialized view on a branch"));
        }
        let (statement, actions) = match parsed {
            ParsedMaterialized::Create(create) => {
                let table = Box::pin(self.new_view(*create, scope, memory_bytes)).await?;
                ("CREATE MATERIALIZED VIEW", vec![DdlAction::CreateTable(table)])
            }
            ParsedMaterialized::Refresh { name, has_rows } => {
                let name = named(name, false, scope)?.map(|it| it.to_string());
                let actions = name.map(|name| DdlAction::Refresh { name, has_rows });
                ("REFRESH MATERIALIZED VIEW", Vec::from_iter(actions))
            }
            ParsedMaterialized::Set { name, if_exists, settings } => {
                let name = named(name, if_exists, scope)?.map(|it| it.to_string());
                (
                    "ALTER MATERIALIZED VIEW",
                    name.map(|it| setting(&it, settings)).unwrap_or_default(),
                )
            }
            ParsedMaterialized::Drop { names, if_exists, cascade } => {
                let names =
                    names.into_iter().filter_map(|it| named(it, if_exists, scope).transpose());
                let names = names.collect::<Result<Vec<_>, _>>()?;
                let options = drop::Options { is_view: false, if_exists, purge: false, cascade };
                ("DROP MATERIALIZED VIEW", drop::actions(&names, options, scope)?)
            }
        };
        Ok(Change::Define(Ddl { statement, actions }))
    }

    async fn new_view(
        &self,
        create: CreateMaterialized,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<TableDefinition, Error> {
        let CreateMaterialized { name, if_absent, columns, settings, bucket, mut query, has_rows } =
            create;
        let name = new_name(&Relation { parts: name }, scope)?;
        if is_temporary(&name) {
            return Err(unsupported("a temporary materialized view"));
        }
        self.rewrite_view_dates(&mut query, scope).await?;
        let (view, result) = self
            .stored_view(&name, &[], renamed(query, &name, &columns), scope, memory_bytes)
            .await?;
        let notice =
            Box::pin(self.full_refresh_reason(&view, scope, memory_bytes)).await?.map(|reason| {
                format!(
                    "each refresh of materialized view {name:?} evaluates its whole query: {reason}"
                )
            });
        let result = Schema::new(Vec::from_iter(result.fields().iter().map(|it| stored(it))));
        let mut properties = vec![Property::EnforcedKey(false)];
        let declared = declared_types(&result).into_iter();
        properties.extend(declared.map(|(name, it)| Property::DeclaredType(name, Some(it))));
        let shown = alluvium_rows::from_arrow(&storable(&result), &[]);
        let shown = shown.map_err(|error| invalid(error.to_string()))?;
        let schema = alluvium_types::Schema::of_materialized_view(shown.fields);
        let create =
            MaterializedViewChange::Create { view, refresh_ms: settings.refresh_ms.flatten() };
        let mut then = vec![DdlAction::MaterializedView(name.clone(), create)];
        then.extend(notice.map(DdlAction::Notify));
        then.extend(has_rows.then(|| DdlAction::Refresh { name: name.clone(), has_rows }));
        let (schema, key_columns) = (alluvium_rows::to_arrow(&schema), schema.key_columns);
        let table = NewTable { name, schema, key_columns, if_absent };
        Ok(TableDefinition { settings: settings.policy, bucket, properties, then, ..table.into() })
    }
}

/// Gives the columns of a query their names in its text, which a dump then has too.
fn renamed(mut query: Query, view: &str, columns: &[Ident]) -> Query {
    if columns.is_empty() {
        return query;
    }
    super::create_table::name_calls(&mut query);
    let names = Fragment::list(columns.iter().map(|it| Fragment::name(&normalized(it))));
    let mut outer =
        compose("SELECT * FROM (SELECT 1) AS {} ({})", [Fragment::name(view), names]).into_query();
    if let SetExpr::Select(select) = outer.body.as_mut()
        && let TableFactor::Derived { subquery, .. } = &mut select.from[0].relation
    {
        **subquery = query;
    }
    outer
}

/// Returns the column that stores one of a result. It keeps its type, unless no table can have that.
fn stored(field: &Field) -> Field {
    let DataType::Decimal256(precision, scale) = field.data_type() else { return field.clone() };
    field.clone().with_data_type(create_as::unsized_numeric(*precision, *scale))
}

fn setting(name: &str, ViewSettings { refresh_ms, policy }: ViewSettings) -> Vec<DdlAction> {
    let refresh = refresh_ms.map(MaterializedViewChange::SetRefresh);
    let refresh = refresh.map(|it| DdlAction::MaterializedView(name.to_owned(), it));
    let policy = (!policy.is_empty()).then(|| DdlAction::Configure(name.to_owned(), policy));
    refresh.into_iter().chain(policy).collect()
}

/// Returns whether an object is a materialized view.
pub(super) fn is_materialized(object: &Object, scope: &QueryScope) -> Result<bool, Error> {
    let Object::Dataset(table) = object else { return Ok(false) };
    Ok(catalog::materialized_definition(scope.sources.view.as_ref(), *table)?.is_some())
}

pub(super) fn not_materialized(name: &str) -> Error {
    Error::refused("42809", format!("{name:?} is not a materialized view"))
}

/// Returns the catalog's name of a materialized view.
fn named(
    parts: Vec<Ident>,
    if_exists: bool,
    scope: &QueryScope,
) -> Result<Option<DatasetName>, Error> {
    match object(&Relation { parts }, scope) {
        Ok((name, object)) if is_materialized(&object, scope)? => {
            Ok(Some(name.parse().expect("it was found by this name")))
        }
        Ok((name, _)) => Err(not_materialized(&name)),
        Err(Error::TableNotFound { .. } | Error::SchemaNotFound { .. }) if if_exists => Ok(None),
        Err(error) => Err(error),
    }
}
