//! `CREATE TABLE`: columns, defaults and constraints; or a query.

use std::sync::Arc;

use datafusion::arrow::datatypes::{
    DataType, Field as ArrowField, FieldRef, Schema, SchemaRef, TimeUnit,
};
use datafusion::common::plan_err;
use datafusion::error::Result as PlanResult;
use datafusion::sql::sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;
use datafusion::sql::sqlparser::ast::{
    AlterTableOperation, ArrayElemTypeDef, ColumnOption, CreateTable, DataType as SqlType, Expr,
    Ident, OnCommit, PrimaryKeyConstraint, Query, SelectItem, SetExpr, TableConstraint,
};

use alluvium_relations::lower::result::declared_types;
use alluvium_relations::schemas::{is_temporary, new_name, split};
use alluvium_rows::formatted::{format_of, marked};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::uncommitted::BoundColumns;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::markers::NOTHING;
use alluvium_sql::parser::ddl::Like;
use alluvium_sql::syntax::assignment::mark_unsized_columns;
use alluvium_sql::syntax::normalized;
use alluvium_sql::{UNSIZED_NUMERIC, format_named};
use alluvium_types::Dialect;
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::limits::VECTOR_DIMENSIONS_MAX;
use alluvium_types::{
    Constraint, ConstraintKind, Error as SchemaError, Property, TEMPORARY_SCHEMA, TextFormat,
};

use super::column_clauses::{self, altering};
use super::ddl::{DdlAction, TableDefinition};
use super::{NewTable, defaults, relation_of};
use crate::exec::error_mapping::from_datafusion;
use crate::plan::Planner;

pub(super) fn is_text_search(data_type: &SqlType) -> bool {
    matches!(data_type, SqlType::TsVector | SqlType::TsQuery)
}

/// Checks the type of a column if it is a vector, so that the error names the column.
pub(super) fn check_vector(column: &str, data_type: &SqlType) -> Result<(), Error> {
    let mut element = data_type;
    while let SqlType::Array(
        ArrayElemTypeDef::AngleBracket(inner)
        | ArrayElemTypeDef::SquareBracket(inner, _)
        | ArrayElemTypeDef::Parenthesis(inner),
    ) = element
    {
        element = inner.as_ref();
    }
    let SqlType::Custom(type_name, modifiers) = element else { return Ok(()) };
    let last = type_name.0.last().and_then(|part| part.as_ident());
    if !last.is_some_and(|word| word.value.eq_ignore_ascii_case("vector")) {
        return Ok(());
    }
    let name = column.to_owned();
    if matches!(data_type, SqlType::Array(_)) {
        return Err(invalid(SchemaError::VectorNested { name }.to_string()));
    }
    let given = modifiers.first().filter(|_| modifiers.len() == 1);
    let Some(dimensions) = given.and_then(|text| text.parse::<u64>().ok()) else {
        let hint = "needs its number of dimensions, as in vector(768)";
        return Err(invalid(format!("vector column {name:?} {hint}")));
    };
    match (1..=u64::from(VECTOR_DIMENSIONS_MAX)).contains(&dimensions) {
        true => Ok(()),
        false => Err(invalid(SchemaError::VectorDimensions { name, dimensions }.to_string())),
    }
}

impl Planner {
    pub(super) async fn create(
        &self,
        mut create: CreateTable,
        likes: Vec<Like>,
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<TableDefinition, Error> {
        if create.or_replace {
            return Err(unsupported("CREATE OR REPLACE TABLE"));
        }
        let name = table_name(&create, scope)?;
        let ends_at_commit = match create.on_commit.take() {
            None | Some(OnCommit::PreserveRows) => false,
            Some(OnCommit::Drop) if is_temporary(&name) => true,
            Some(OnCommit::Drop) => return Err(invalid("ON COMMIT DROP needs a temporary table")),
            Some(OnCommit::DeleteRows) => return Err(unsupported("ON COMMIT DELETE ROWS")),
        };
        (create.name, create.temporary, create.global) =
            (vec![Ident::new("new")].into(), false, None);
        let if_absent = create.if_not_exists;
        if let Some(mut query) = create.query.take() {
            if create.columns.iter().any(|it| it.data_type.to_string() != NOTHING)
                || !create.constraints.is_empty()
            {
                return Err(unsupported(
                    "CREATE TABLE AS with types or constraints; cast the columns",
                ));
            }
            name_calls(&mut query);
            let planned = self.plan(&scope.statement(*query.clone()), scope, memory_bytes).await?;
            let columns = super::create_as::columns(&planned, &create.columns, &scope.mode)?;
            let (schema, mut properties) = (storable(&columns), Vec::new());
            for (name, declared) in declared_types(&columns) {
                if can_declare(&declared, scope)? {
                    if declared == UNSIZED_NUMERIC {
                        mark_unsized_columns(&mut query);
                    }
                    properties.push(Property::DeclaredType(name, Some(declared)));
                }
            }
            let table = NewTable { name, schema, key_columns: Vec::new(), if_absent };
            return Ok(TableDefinition {
                rows: Some(scope.statement(*query)),
                properties,
                ends_at_commit,
                ..table.into()
            });
        }
        let likes = self.likes(likes, scope)?;
        let actions = take_actions(&mut create)?;
        let mut then = Vec::from_iter(actions.into_iter().map(|it| altering(&name, it, scope)));
        let properties = take_properties(&mut create, (self, scope))?;
        let key_name = key_name(&create)
            .filter(|it| split(&name, scope).is_ok_and(|own| *it != format!("{}_pkey", own.1)));
        check_clauses(&create)?;
        let (schema, key_columns) = columns(create, scope.mode.dialect)
            .map_err(|error| from_datafusion(error, &scope.stats, 0))?;
        let key =
            key_name.map(|it| Constraint::new(it, key_columns.clone(), ConstraintKind::PrimaryKey));
        then.splice(0..0, key.map(|it| DdlAction::AddConstraint(name.clone(), it)));
        let table = NewTable { name, schema, key_columns, if_absent };
        let mut definition = TableDefinition { properties, then, ends_at_commit, ..table.into() };
        likes.iter().try_for_each(|like| like.add_to(&mut definition, scope))?;
        Ok(definition)
    }
}

/// Takes the identities, and the constraints but the primary key, as actions of `ALTER TABLE`. A
/// foreign key comes last, because it may refer to its own table.
fn take_actions(create: &mut CreateTable) -> Result<Vec<AlterTableOperation>, Error> {
    let mut all = Vec::new();
    for column in &mut create.columns {
        let taken = column_clauses::take(column)?;
        all.extend(taken.generation.into_iter().chain(taken.constraints));
    }
    all.extend(std::mem::take(&mut create.constraints).into_iter().map(column_clauses::adding));
    let (mut first, mut last) = (Vec::new(), Vec::new());
    for action in all {
        use AlterTableOperation::AddConstraint;
        if let AddConstraint { constraint: key @ TableConstraint::PrimaryKey(_), .. } = action {
            create.constraints.push(key);
        } else if let AddConstraint { constraint: TableConstraint::ForeignKey(_), .. } = action {
            last.push(action);
        } else {
            first.push(action);
        }
    }
    Ok([first, last].concat())
}

fn key_name(create: &CreateTable) -> Option<String> {
    let TableConstraint::PrimaryKey(key) = create.constraints.first()? else { return None };
    key.name.as_ref().map(normalized)
}

/// Refuses all but columns and constraints.
fn check_clauses(create: &CreateTable) -> Result<(), Error> {
    let rest = CreateTable {
        columns: Vec::new(),
        constraints: Vec::new(),
        if_not_exists: false,
        ..create.clone()
    };
    let (rest, plain) = (rest.to_string(), CreateTableBuilder::new(rest.name).build().to_string());
    let extra =
        Vec::from_iter(rest.split(' ').filter(|word| plain.split(' ').all(|it| it != *word)));
    if rest == plain {
        Ok(())
    } else {
        Err(unsupported(format!("CREATE TABLE with {}", extra.join(" "))))
    }
}

/// Returns the columns, and the names of those in the primary key.
fn columns(create: CreateTable, dialect: Dialect) -> PlanResult<(SchemaRef, Vec<String>)> {
    let (mut keys, mut fields) = (Vec::new(), Vec::<ArrowField>::new());
    for constraint in &create.constraints {
        let TableConstraint::PrimaryKey(key) = constraint else { continue };
        let names = key.columns.iter().map(|it| &it.column.expr);
        keys.push(Vec::from_iter(names.map(|it| {
            if let Expr::Identifier(name) = it { name.value.clone() } else { it.to_string() }
        })));
    }
    for mut column in create.columns {
        let (name, options) = (column.name.value, || column.options.iter().map(|it| &it.option));
        if fields.iter().any(|other| *other.name() == name) {
            return plan_err!("column {name:?} is specified more than once");
        }
        let is_required = options().any(|it| *it == ColumnOption::NotNull)
            || keys.iter().any(|key| key.contains(&name));
        let format = take_format(&mut column.data_type);
        let data_type =
            stored_type(&alluvium_relations::lower::data_type(&column.data_type, dialect)?);
        fields
            .push(format.into_iter().fold(ArrowField::new(name, data_type, !is_required), marked));
    }
    let (schema, key) = (Schema::new(fields), keys.pop().unwrap_or_default());
    match key.iter().find(|name| schema.index_of(name).is_err()) {
        Some(name) => plan_err!("column {name:?} of the primary key does not exist"),
        None if keys.is_empty() => Ok((Arc::new(schema), key)),
        None => Err(invalid("a table can have only one primary key").into()),
    }
}

fn table_name(create: &CreateTable, scope: &QueryScope) -> Result<String, Error> {
    let mut relation = relation_of(&create.name)?;
    if create.temporary && relation.parts.len() == 1 {
        relation.parts.insert(0, Ident::new(TEMPORARY_SCHEMA));
    }
    match new_name(&relation, scope)? {
        name if create.temporary && !is_temporary(&name) => {
            Err(invalid("a temporary table cannot be in a permanent schema"))
        }
        name => Ok(name),
    }
}

/// Replaces `UUID`, `JSON` and `JSONB` by the type that stores them, and returns which it was. An
/// array of them is one of text.
fn take_format(data_type: &mut SqlType) -> Option<TextFormat> {
    if let SqlType::Array(ArrayElemTypeDef::SquareBracket(element, _)) = data_type {
        take_format(element);
    }
    format_named(data_type).inspect(|_| *data_type = SqlType::Text)
}

/// An interval is stored as a number of microseconds, and a column of NULLs is text.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are stored as they are")]
fn stored_type(data_type: &DataType) -> DataType {
    match data_type {
        DataType::Null => DataType::Utf8,
        DataType::Interval(_) => DataType::Duration(TimeUnit::Microsecond),
        DataType::List(element) if matches!(element.data_type(), DataType::Interval(_)) => {
            DataType::new_list(stored_type(element.data_type()), true)
        }
        other => other.clone(),
    }
}

/// Returns the columns of a table for the result of a query.
#[must_use]
pub fn storable(result: &Schema) -> SchemaRef {
    let column = |field: &FieldRef| {
        let column = ArrowField::new(field.name(), stored_type(field.data_type()), true);
        format_of(field).into_iter().fold(column, marked)
    };
    Arc::new(Schema::new(result.fields().iter().map(column).collect::<Vec<_>>()))
}

/// Returns the columns in which a statement keeps an intermediate result.
///
/// # Errors
/// If two columns have one name, or a type cannot be stored.
pub fn bound_columns(result: &Schema) -> Result<BoundColumns, Error> {
    let schema = alluvium_rows::from_arrow(&storable(result), &[])
        .map_err(|error| invalid(error.to_string()))?;
    Ok(BoundColumns { schema, declared_types: declared_types(result) })
}

/// Names a column that is a call after its function, as PostgreSQL does.
pub(super) fn name_calls(query: &mut Query) {
    let mut body = query.body.as_mut();
    let select = loop {
        #[expect(clippy::wildcard_enum_match_arm, reason = "the others have no select list")]
        match body {
            SetExpr::Select(select) => break select,
            SetExpr::Query(inner) => body = inner.body.as_mut(),
            SetExpr::SetOperation { left, .. } => body = left,
            _ => return,
        }
    };
    for item in &mut select.projection {
        if let SelectItem::UnnamedExpr(expr @ Expr::Function(call)) = &*item
            && let Some(name) = call.name.0.last().and_then(|part| part.as_ident())
        {
            let alias = Ident::with_quote('"', name.value.to_lowercase());
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
        }
    }
}

/// Returns whether the cluster can record a declared type. During an upgrade, a column does without.
fn can_declare(declared: &str, scope: &QueryScope) -> Result<bool, Error> {
    let needed = alluvium_types::declared_type_format(declared);
    Ok(needed <= IDENTITY_FORMAT || needed <= scope.usable_format()?)
}

/// Returns what a table records of a type that Arrow lacks.
pub(super) fn declared_type(name: &SqlType, scope: &QueryScope) -> Result<Option<String>, Error> {
    match alluvium_sql::declared_type(name).map_err(|it| invalid(it.to_string()))? {
        Some(declared) if can_declare(&declared, scope)? => Ok(Some(declared)),
        _ => Ok(None),
    }
}

/// Returns the declared types, the defaults and `ENFORCED`, and refuses other options.
#[expect(clippy::wildcard_enum_match_arm, reason = "the parser knows other databases")]
fn take_properties(
    create: &mut CreateTable,
    (planner, scope): (&Planner, &QueryScope),
) -> Result<Vec<Property>, Error> {
    let (mode, mut properties) = (&scope.mode, Vec::new());
    for column in &mut create.columns {
        // All text is compared by its bytes.
        column.options.retain(|it| !matches!(&it.option, ColumnOption::Collation(name) if alluvium_sql::is_binary_collation(name)));
        let name = &column.name.value;
        check_vector(name, &column.data_type)?;
        if mode.is_postgresql() || is_text_search(&column.data_type) {
            let declared = declared_type(&column.data_type, scope)?;
            // The declared type has its values rounded.
            if let (Some(_), SqlType::Time(digits, _)) = (&declared, &mut column.data_type) {
                *digits = None;
            }
            properties.extend(declared.map(|it| Property::DeclaredType(name.clone(), Some(it))));
        }
        for option in &mut column.options {
            match &mut option.option {
                ColumnOption::Null | ColumnOption::NotNull => {}
                ColumnOption::Default(value) => {
                    let to = alluvium_relations::lower::data_type(&column.data_type, mode.dialect)
                        .unwrap_or(DataType::Null);
                    let stored = defaults::stored((name, &to), value, (planner, scope))?;
                    properties
                        .extend(stored.map(|text| Property::Default(name.clone(), Some(text))));
                }
                other => return Err(unsupported(other.to_string())),
            }
        }
    }
    for constraint in &mut create.constraints {
        if let TableConstraint::PrimaryKey(key) = constraint {
            properties.extend(enforcement(key)?);
        }
    }
    Ok(properties)
}

fn enforcement(key: &mut PrimaryKeyConstraint) -> Result<Option<Property>, Error> {
    let Some(characteristics) = key.characteristics.take() else { return Ok(None) };
    match characteristics.deferrable {
        Some(true) => Err(unsupported("a DEFERRABLE primary key")),
        Some(false) | None => Ok(characteristics.enforced.map(Property::EnforcedKey)),
    }
}
