//! The clauses of a column definition that become actions of `ALTER TABLE`, so that a constraint or
//! a sequence is made in one way wherever it is written.

#![expect(clippy::wildcard_enum_match_arm, reason = "the other options stay with their column")]

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    AlterColumnOperation, AlterTable, AlterTableOperation, ColumnDef, ColumnOption,
    ColumnOptionDef, DataType, Expr, Ident, TableConstraint,
};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, invalid};
use alluvium_sql::parser;
use alluvium_sql::parser::ddl::identity::{is_change, serial};

use super::ddl::DdlAction;
use super::{exact_name, generated};

/// What [`take`] has taken from a column.
#[derive(Default)]
pub(super) struct Clauses {
    /// What gives the column its values: an identity, or a generation expression.
    pub(super) generation: Option<AlterTableOperation>,
    pub(super) constraints: Vec<AlterTableOperation>,
}

/// Returns the step that runs one action on the table with this name in the catalog.
pub(super) fn altering(
    table: &str,
    operation: AlterTableOperation,
    scope: &QueryScope,
) -> DdlAction {
    altering_together(table, vec![operation], scope)
}

/// As [`altering`], for actions that are analyzed as one statement.
pub(super) fn altering_together(
    table: &str,
    operations: Vec<AlterTableOperation>,
    scope: &QueryScope,
) -> DdlAction {
    let alter = AlterTable {
        name: exact_name(table).into(),
        if_exists: false,
        only: false,
        operations,
        location: None,
        on_cluster: None,
        table_type: None,
        end_token: AttachedToken::empty(),
    };
    DdlAction::Run(scope.statement(parser::Statement::AlterTable(Box::new(alter))))
}

pub(super) fn adding(constraint: TableConstraint) -> AlterTableOperation {
    AlterTableOperation::AddConstraint { constraint, not_valid: false }
}

/// Returns the action for a default that stands for a change of the column's identity.
pub(super) fn identity(column_name: Ident, value: Expr) -> AlterTableOperation {
    let op = AlterColumnOperation::SetDefault { value };
    AlterTableOperation::AlterColumn { column_name, op }
}

fn serial_type(data_type: &DataType) -> Option<DataType> {
    match data_type.to_string().to_lowercase().trim_matches('"') {
        "smallserial" | "serial2" => Some(DataType::SmallInt(None)),
        "serial" | "serial4" => Some(DataType::Integer(None)),
        "bigserial" | "serial8" => Some(DataType::BigInt(None)),
        _ => None,
    }
}

/// Returns whether a column has only clauses that the change of a schema can express.
pub(super) fn is_plain(column: &ColumnDef) -> bool {
    let mut rest = column.clone();
    take(&mut rest).is_ok() && take_required(&mut rest).is_none() && rest == *column
}

/// Takes the identity and the constraints, other than `NOT NULL`. An identity adds that.
pub(super) fn take(column: &mut ColumnDef) -> Result<Clauses, Error> {
    let (own, mut taken, mut identities) = (column.name.clone(), Clauses::default(), Vec::new());
    if let Some(integer) = serial_type(&column.data_type) {
        column.data_type = integer;
        identities.push(serial());
    }
    for ColumnOptionDef { name, option } in std::mem::take(&mut column.options) {
        let constraint = match option {
            ColumnOption::PrimaryKey(mut it) => {
                (it.name, it.columns) = (name, vec![own.clone().into()]);
                TableConstraint::PrimaryKey(it)
            }
            ColumnOption::Unique(mut it) => {
                (it.name, it.columns) = (name, vec![own.clone().into()]);
                TableConstraint::Unique(it)
            }
            ColumnOption::ForeignKey(mut it) => {
                (it.name, it.columns) = (name, vec![own.clone()]);
                TableConstraint::ForeignKey(it)
            }
            ColumnOption::Check(mut it) => {
                it.name = name;
                TableConstraint::Check(it)
            }
            ColumnOption::Generated { generation_expr: Some(value), .. }
                if taken.generation.is_none() =>
            {
                taken.generation = Some(adding(generated::as_constraint(own.clone(), value)));
                continue;
            }
            ColumnOption::Default(value) if is_change(&value) => {
                identities.push(value);
                continue;
            }
            option => {
                column.options.push(ColumnOptionDef { name, option });
                continue;
            }
        };
        taken.constraints.push(adding(constraint));
    }
    let has_default = column.options.iter().any(|it| matches!(it.option, ColumnOption::Default(_)));
    if taken.generation.is_some() && (has_default || !identities.is_empty()) {
        return Err(invalid(format!("generated column {own} cannot have a default")));
    }
    if let Some(clause) = identities.pop() {
        let conflicts = |it: &ColumnOptionDef| {
            matches!(it.option, ColumnOption::Default(_) | ColumnOption::Null)
        };
        if !identities.is_empty() || column.options.iter().any(conflicts) {
            return Err(invalid(format!(
                "serial or identity column {own} cannot have another default, or be NULL"
            )));
        }
        column.options.push(ColumnOptionDef { name: None, option: ColumnOption::NotNull });
        taken.generation = Some(identity(own, clause));
    }
    Ok(taken)
}

/// Takes `NOT NULL`.
pub(super) fn take_required(column: &mut ColumnDef) -> Option<AlterTableOperation> {
    let count = column.options.extract_if(.., |it| it.option == ColumnOption::NotNull).count();
    let (column_name, op) = (column.name.clone(), AlterColumnOperation::SetNotNull);
    (0 < count).then_some(AlterTableOperation::AlterColumn { column_name, op })
}
