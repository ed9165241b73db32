//! The binder's catalog for a write: that of a query, and the definitions of the targets.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{FieldRef, Schema as ArrowSchema};
use datafusion::sql::sqlparser::ast;

use alluvium_relations::lower::SessionCatalog;
use alluvium_relations::name_lookup::TableOrView;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::snapshot::uncommitted::{BoundColumns, IntermediateTable};
use alluvium_scan::table::DatasetTable;
use alluvium_semantics::error::{Error, unsupported};
use alluvium_sql::syntax::{Names, precedence};
use alluvium_sql::{
    Argument, Call, Callee, Catalog, Columns, Definition, Error as BindError, Expr, FunctionKind,
    Intermediate, Rel, Signature, Table, WriteCatalog,
};
use alluvium_state_machine::catalog;
use alluvium_types::{
    Constraint, DefinitionFault, Field, FieldId, Generated, Object, Schema, SequenceDefault,
};

use crate::exec::error_mapping::from_datafusion;
use crate::plan::columns::result_columns;
use crate::statement::create_table::bound_columns;
use crate::statement::{constraints, defaults};

pub(super) struct Tables<'a> {
    pub(super) session: SessionCatalog<'a>,
    pub(super) scope: &'a Arc<QueryScope>,
    /// It gains the literals of the defaults.
    pub(super) intermediates: BTreeMap<usize, IntermediateTable>,
}

fn failed(error: impl Into<Error>) -> BindError {
    alluvium_relations::lower::to_binder(error.into().into())
}

impl Tables<'_> {
    pub(super) fn target(&self, table: usize) -> Result<&DatasetAt, Error> {
        let found = self.session.provider(table).downcast_ref::<DatasetTable>();
        let found = found.ok_or_else(|| unsupported("a target other than a table"))?.dataset();
        if found.schema.is_materialized_view() {
            let (name, reason) = (found.name(), DefinitionFault::ONLY_REFRESHED);
            return Err(Error::refused("42809", format!("materialized view {name:?} {reason}")));
        }
        Ok(found)
    }

    fn defaults(&self, table: &DatasetAt) -> Result<BTreeMap<String, String>, Error> {
        let view = self.scope.sources.view.as_ref();
        Ok(catalog::properties(view, &Object::Dataset(table.key()))?.defaults)
    }

    /// Returns how the last columns of a plan are stored. No column of a table has their names.
    fn stored(&self, plan: &Rel, count: usize, columns: &Columns) -> Result<BoundColumns, Error> {
        let plan = self.session.lowered(plan, columns, false);
        let plan = plan.map_err(|error| from_datafusion(error, &self.scope.stats, 0))?;
        let all = result_columns(&plan, self.scope.mode.dialect);
        let last = all.fields()[all.fields().len() - count..].iter().enumerate();
        let named = last.map(|(nth, it)| it.as_ref().clone().with_name(format!("?column {nth}")));
        bound_columns(&ArrowSchema::new(Vec::from_iter(named)))
    }

    fn add(&mut self, table: Intermediate<'_>, columns: &Columns) -> Result<Table, Error> {
        let (mut fields, mut declared_types, mut next_field) = (Vec::new(), BTreeMap::new(), 1);
        if let Some(like) = table.like.map(|it| self.target(it)).transpose()? {
            (fields, next_field) = (like.schema.fields.clone(), like.record.next_field);
            declared_types = self.scope.declared_types(like)?;
        }
        if let Some((plan, count)) = table.further {
            let further = self.stored(plan, count, columns)?;
            let own = further.schema.fields.into_iter();
            match table.like {
                Some(_) => fields
                    .extend(own.zip(next_field..).map(|(it, id)| Field { id: FieldId(id), ..it })),
                None => fields.extend(own),
            }
            declared_types.extend(further.declared_types);
        }
        let schema = Schema { fields, key_columns: Vec::new() };
        let (name, columns) = (table.name.to_owned(), BoundColumns { schema, declared_types });
        let table = IntermediateTable { name, columns };
        let scope = self.scope.with_table(&table);
        let empty = TableOrView::by_name(&table.name, scope.at, &scope)?;
        let empty = empty.ok_or_else(|| unsupported(format!("a view named {}", table.name)))?;
        let added =
            self.session.add(vec![table.name.clone()], empty.into_provider(scope.at, &scope));
        let added = added.map_err(|error| from_datafusion(error, &scope.stats, 0))?;
        self.intermediates.insert(added.id, table);
        Ok(added)
    }
}

impl WriteCatalog for Tables<'_> {
    fn definition(&self, table: usize) -> Result<Definition, BindError> {
        let (table, view) = (self.target(table).map_err(failed)?, self.scope.sources.view.as_ref());
        let mut identities = self.defaults(table).map_err(failed)?;
        identities.retain(|_, default| {
            SequenceDefault::of_stored(default).and_then(|it| it.identity)
                == Some(Generated::Always)
        });
        Ok(Definition {
            name: table.name().to_owned(),
            generated: catalog::generated_columns(view, table.key()).map_err(failed)?,
            identities: identities.into_keys().collect(),
        })
    }

    fn default_value(&mut self, table: usize, column: &str) -> Result<ast::Expr, BindError> {
        let table = self.target(table).map_err(failed)?;
        let field = table.arrow.field_with_name(column).expect("the binder has found it");
        let stored = self.defaults(table).map_err(failed)?.remove(column);
        let mut value =
            defaults::value(stored.as_deref(), field, &self.scope.mode).map_err(failed)?;
        Names::default().fold(&mut value);
        precedence::restore(&mut value);
        Ok(value)
    }

    fn unique_keys(&self, table: usize) -> Result<Vec<Constraint>, BindError> {
        let all = self.target(table).and_then(|table| constraints::of(table, self.scope));
        let mut all = all.map_err(failed)?;
        all.retain(|it| constraints::is_key_on(it, &it.columns));
        Ok(all)
    }

    fn intermediate(
        &mut self,
        table: Intermediate<'_>,
        columns: &Columns,
    ) -> Result<Table, BindError> {
        self.add(table, columns).map_err(failed)
    }
}

impl Catalog for Tables<'_> {
    fn table(&mut self, name: &[String]) -> Result<Table, BindError> {
        self.session.table(name)
    }

    fn table_function(&mut self, name: &str, args: &[Expr]) -> Result<Option<Table>, BindError> {
        self.session.table_function(name, args)
    }

    fn function(&self, name: &str) -> Result<FunctionKind, BindError> {
        self.session.function(name)
    }

    fn extension_type(&self, name: &ast::DataType) -> Result<Option<FieldRef>, BindError> {
        self.session.extension_type(name)
    }

    fn has_table_function(&self, name: &str) -> bool {
        self.session.has_table_function(name)
    }

    fn callee(&self, function: &str) -> Callee {
        self.session.callee(function)
    }

    fn signature(&self, call: &Call, arguments: Vec<Argument<'_>>) -> Option<Signature> {
        self.session.signature(call, arguments)
    }

    fn name_of(&self, expr: &Expr, columns: &Columns, level: usize) -> Option<String> {
        self.session.name_of(expr, columns, level)
    }

    fn for_writes(&mut self) -> Result<&mut dyn WriteCatalog, BindError> {
        Ok(self)
    }
}
