//! `ALTER COLUMN .. TYPE` where the rows are converted (ADR 0078).

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::{
    AlterColumnOperation, AlterTableOperation, ColumnDef, DataType as SqlType, Expr, Ident, Query,
};

use alluvium_rows::cast::{DateOrder, holds_dates};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_semantics::mode::{SqlMode, zone_named_by};
use alluvium_sql::parser::{Fragment, compose};
use alluvium_sql::syntax::assignment::{mark_single, mark_unsized};
use alluvium_sql::syntax::walk::Walk;
use alluvium_sql::syntax::{exact, has_subquery, normalized};
use alluvium_state_machine::catalog;
use alluvium_text_search::{TSQUERY, TSVECTOR};
use alluvium_types::{ColumnChange, Field, Object, Property};

use super::column_clauses::altering_together;
use super::ddl::{DdlAction, Reshaping};
use super::{defaults, exact_name, spelled};
use crate::plan::Planner;

/// One `ALTER COLUMN .. TYPE`.
pub(super) struct Retype {
    column: Ident,
    to: SqlType,
    using: Option<Expr>,
}

impl Retype {
    pub(super) fn of(operation: &AlterTableOperation) -> Option<Self> {
        let AlterTableOperation::AlterColumn {
            column_name,
            op: AlterColumnOperation::SetDataType { data_type, using, .. },
        } = operation
        else {
            return None;
        };
        Some(Self { column: column_name.clone(), to: data_type.clone(), using: using.clone() })
    }

    /// Returns whether the new values are the old ones, cast to the new type.
    fn only_casts(&self) -> bool {
        let is_column = |value: &Expr| matches!(value, Expr::Identifier(name) if normalized(name) == normalized(&self.column));
        self.using.as_ref().is_none_or(|value| {
            is_column(value)
                || matches!(value, Expr::Cast { expr, data_type, .. } if *data_type == self.to && is_column(expr))
        })
    }

    /// Returns the actions of a statement, if they are converted in one pass over the rows.
    pub(super) fn all(operations: &[AlterTableOperation]) -> Option<Vec<Self>> {
        let is_alone = operations.len() == 1;
        operations
            .iter()
            .map(|it| Self::of(it).filter(|it| is_alone || it.using.is_some()))
            .collect()
    }
}

/// Returns the steps for several actions. Every `USING` must read the rows as they were, so those
/// run together. An action written before the last of them runs first, unless it has to wait.
pub(super) fn in_order(
    table: &str,
    mut actions: Vec<AlterTableOperation>,
    scope: &QueryScope,
) -> Result<Vec<DdlAction>, Error> {
    let has_using = |it: &AlterTableOperation| Retype::of(it).is_some_and(|it| it.using.is_some());
    let alone = |action| altering_together(table, vec![action], scope);
    let Some(last) = actions.iter().rposition(has_using) else {
        return Ok(actions.into_iter().map(alone).collect());
    };
    let later = actions.split_off(last + 1);
    let retypes = Vec::from_iter(actions.iter().filter_map(Retype::of));
    check_once(&Vec::from_iter(retypes.iter().map(|it| normalized(&it.column))))?;
    let values = Vec::from_iter(retypes.into_iter().filter_map(|it| it.using));
    let (mut before, mut converted, mut after) = (Vec::new(), Vec::new(), Vec::new());
    // The columns that the actions in `converted` and `after` change.
    let mut changed = Vec::new();
    for action in actions {
        let own = columns_of(&action);
        let repeated = own.iter().find(|it| changed.contains(*it));
        if has_using(&action) {
            if let Some(column) = repeated {
                let what = "in a statement that also drops, adds or renames it";
                return Err(unsupported(format!("converting column {column:?} {what}")));
            }
            converted.push(action);
        } else if !is_removal(&action)
            && (repeated.is_some()
                || reads(&action, &changed)
                || must_wait(&action, (&values, converted.len()), &after))
        {
            after.push(action);
        } else {
            before.push(action);
            continue;
        }
        changed.extend(own);
    }
    let (before, after) = (before.into_iter().map(alone), after.into_iter().chain(later));
    let together = altering_together(table, converted, scope);
    Ok(before.chain([together]).chain(after.map(alone)).collect())
}

/// Returns whether an action on other columns than the changed ones still has to follow the
/// conversion. The first `earlier` of the `USING` values, and `waiting`, are written before it.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others may involve any column")]
fn must_wait(
    action: &AlterTableOperation,
    (values, earlier): (&[Expr], usize),
    waiting: &[AlterTableOperation],
) -> bool {
    use AlterTableOperation as Op;
    let is_read_by = |values: &[Expr]| values.iter().any(|it| reads(it, &columns_of(action)));
    match action {
        Op::AlterColumn { .. } => Retype::of(action).is_some(),
        Op::DropColumn { .. } => is_read_by(values),
        Op::RenameColumn { .. } => is_read_by(&values[..earlier]),
        // New columns keep their order.
        Op::AddColumn { .. } => waiting.iter().any(|it| matches!(it, Op::AddColumn { .. })),
        _ => 0 < earlier || !waiting.is_empty(),
    }
}

/// Returns the names of the columns that an action adds, alters, renames or drops.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others change no column")]
fn columns_of(action: &AlterTableOperation) -> Vec<String> {
    use AlterTableOperation as Op;
    match action {
        Op::AddColumn { column_def, .. } => vec![normalized(&column_def.name)],
        Op::AlterColumn { column_name, .. } => vec![normalized(column_name)],
        Op::DropColumn { column_names, .. } => column_names.iter().map(normalized).collect(),
        Op::RenameColumn { old_column_name, new_column_name } => {
            vec![normalized(old_column_name), normalized(new_column_name)]
        }
        _ => Vec::new(),
    }
}

/// Returns whether an expression in a part of the statement names one of the columns.
fn reads(part: &impl Walk, columns: &[String]) -> bool {
    let is_listed = |name: &Ident| columns.contains(&normalized(name));
    part.any_expr(|expr| {
        matches!(expr, Expr::Identifier(name) if is_listed(name))
            || matches!(expr, Expr::CompoundIdentifier(names) if names.iter().any(is_listed))
    })
}

/// Returns whether an action removes something that could refuse a conversion.
fn is_removal(action: &AlterTableOperation) -> bool {
    use AlterColumnOperation::{DropDefault, DropNotNull};
    matches!(
        action,
        AlterTableOperation::DropConstraint { .. }
            | AlterTableOperation::AlterColumn { op: DropDefault | DropNotNull, .. }
    )
}

fn check_once(columns: &[String]) -> Result<(), Error> {
    match columns.iter().enumerate().find(|(nth, it)| columns[..*nth].contains(it)) {
        Some((_, column)) => Err(Error::refused(
            "0A000",
            format!("cannot alter the type of column {column:?} twice"),
        )),
        None => Ok(()),
    }
}

impl Planner {
    /// Returns the step that gives some columns other types, from the rows as they are now.
    pub(super) async fn convert(
        &self,
        table: &DatasetAt,
        retypes: Vec<Retype>,
        within @ (scope, _): (&Arc<QueryScope>, usize),
    ) -> Result<DdlAction, Error> {
        let old = catalog::properties(scope.sources.view.as_ref(), &Object::Dataset(table.key()))?;
        let (mut changes, mut properties, mut values) = (Vec::new(), Vec::new(), Vec::new());
        let columns = retypes.iter().map(|it| spelled(&table.arrow, &it.column));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        check_once(&columns)?;
        for (column, retype) in columns.into_iter().zip(retypes) {
            let only_casts = retype.only_casts();
            let Retype { to, using, .. } = retype;
            check_text_search(old.declared_types.get(&column), &to)?;
            let altered = ColumnDef { name: exact(&column), data_type: to, options: Vec::new() };
            let declared = super::create_table::declared_type(&altered.data_type, scope)?
                .filter(|_| scope.mode.is_postgresql());
            let (mut field, own) = self.field(altered, within).await?;
            let old_field = table.schema.field(&column).expect("it is a column");
            keep_places(&old_field.data_type, &mut field.data_type, declared.as_deref());
            let new = arrow_field(&field);
            properties.extend(own);
            let from = table.arrow.field_with_name(&column).expect("it is a column");
            let types = (from.data_type(), new.data_type());
            if let Some(default) = old.defaults.get(&column) {
                let kept = defaults::retyped(default, types, scope)?;
                properties.extend(kept.map(|it| Property::Default(column.clone(), Some(it))));
            }
            if let Some(mut value) = using {
                if has_subquery(&value) {
                    return Err(invalid("USING cannot have a subquery"));
                }
                mark_unsized(&mut value, declared.as_ref());
                mark_single(&mut value, &new);
                values.push((column.clone(), value));
            }
            changes.push(ColumnChange::Type(column.clone(), field.data_type));
            if !only_casts || depends_on_session(types, &scope.mode) {
                changes.push(ColumnChange::Computed(column));
            }
        }
        let rows = (!values.is_empty()).then(|| scope.statement(converted(table, &values)));
        let (table, change) = (table.name().to_owned(), changes.remove(0));
        Ok(DdlAction::Reshape(Reshaping { table, change, further: changes, rows, properties }))
    }
}

/// Has a column that loses its size keep all the places that it has.
pub(super) fn keep_places(
    from: &alluvium_types::DataType,
    to: &mut alluvium_types::DataType,
    declared: Option<&str>,
) {
    use alluvium_types::DataType::Decimal128;
    if let (Decimal128(_, had), Decimal128(_, places), Some(alluvium_sql::UNSIZED_NUMERIC)) =
        (from, to, declared)
    {
        *places = *had.max(places);
    }
}

/// Returns whether a cast may give other values than it does with the default settings.
fn depends_on_session((from, to): (&DataType, &DataType), mode: &SqlMode) -> bool {
    let has_zone = [from, to].into_iter().any(|it| zone_named_by(it).is_some());
    (mode.zone.is_some() && has_zone)
        || (mode.style.date_order != DateOrder::default() && holds_dates(to) && !holds_dates(from))
        || (mode.style.extra_float_digits.is_some() && from.is_floating())
}

fn arrow_field(field: &Field) -> arrow::datatypes::Field {
    let alone = alluvium_types::Schema { fields: vec![field.clone()], key_columns: Vec::new() };
    alluvium_rows::to_arrow(&alone).field(0).clone()
}

/// These types are stored as text, so after such a change `RESTORE` and a merge would take the
/// earlier values for those of the new type.
fn check_text_search(declared: Option<&String>, to: &SqlType) -> Result<(), Error> {
    let (old, new) = (declared.map(String::as_str), to.to_string().to_lowercase());
    match [TSQUERY, TSVECTOR].into_iter().find(|it| (old == Some(*it)) != (new == *it)) {
        Some(name) => Err(unsupported(format!(
            "changing a column to or from {name}; add a new column instead"
        ))),
        None => Ok(()),
    }
}

/// Returns the query for the rows of a table with other values in some columns.
fn converted(table: &DatasetAt, values: &[(String, Expr)]) -> Query {
    let items = (0..).zip(&table.schema.fields).map(|(nth, field)| {
        let value = values.iter().find(|it| it.0 == field.name).map(|it| it.1.clone());
        let value = value.map_or_else(|| Fragment::name(&field.name), Fragment::expr);
        compose("{} AS {}", [value, Fragment::name(&format!("_alluvium_{nth}"))])
    });
    let table = Fragment::path(&exact_name(table.name()));
    compose("SELECT {} FROM {}", [Fragment::list(items), table]).into_query()
}
