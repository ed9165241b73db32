//! The table that a write changes, and its columns.

use arrow::datatypes::{FieldRef, Schema};
use sqlparser::ast::{self, TableFactor};

use crate::bind::from::Source;
use crate::bind::{Binder, parts_of};
use crate::catalog::{Definition, Table};
use crate::error::{Error, Result, malformed, unsupported};
use crate::markers::OVERRIDING;
use crate::sql_type::SqlType;

pub(super) struct Target {
    pub(super) table: Table,
    pub(super) definition: Definition,
    /// Its alias, or else its name.
    pub(super) qualifier: Vec<String>,
}

/// The columns in parentheses after the table of an `INSERT`, or after `INSERT` in a `MERGE`.
pub(super) struct ColumnList {
    /// Those of `*`, unless some are listed.
    pub(super) fields: Vec<FieldRef>,
    pub(super) is_written: bool,
    /// Whether `OVERRIDING SYSTEM VALUE` follows.
    pub(super) overrides: bool,
}

/// Returns the column that a word names: the one with that name, or else the only one that differs
/// in case from an unquoted word.
#[must_use]
pub fn column_named<'s>(table: &'s Schema, word: &ast::Ident) -> Option<&'s FieldRef> {
    let (fields, folded) = (table.fields(), word.value.to_lowercase());
    fields.iter().find(|it| *it.name() == word.value).or_else(|| {
        let mut alike = fields.iter().filter(|it| it.name().to_lowercase() == folded);
        alike.next().filter(|_| word.quote_style.is_none() && alike.next().is_none())
    })
}

impl Target {
    pub(super) fn column(&self, word: &ast::Ident) -> Result<FieldRef> {
        let schema = &self.table.schema;
        column_named(schema, word).cloned().ok_or_else(|| Error::UnknownColumn {
            qualifier: String::new(),
            name: word.value.clone(),
            visible: schema.fields().iter().map(|it| (String::new(), it.name().clone())).collect(),
        })
    }

    pub(super) fn type_of(&self, column: &str) -> SqlType {
        self.table.types[self.table.schema.index_of(column).expect("it was resolved")].clone()
    }

    pub(super) fn assigned_column(&self, name: &ast::ObjectName) -> Result<FieldRef> {
        match &name.0[..] {
            [ast::ObjectNamePart::Identifier(word)] => self.column(word),
            _ => unsupported(format!("qualified column name {name}")),
        }
    }

    pub(super) fn column_list(&self, mut names: &[ast::ObjectName]) -> Result<ColumnList> {
        let overrides = names.last().is_some_and(|it| it.to_string() == OVERRIDING);
        names = &names[..names.len() - usize::from(overrides)];
        let mut fields: Vec<FieldRef> = Vec::new();
        for name in names {
            let field = self.assigned_column(name)?;
            if fields.iter().any(|it| it.name() == field.name()) {
                return malformed(format!("column {:?} specified more than once", field.name()));
            }
            fields.push(field);
        }
        let is_written = !fields.is_empty();
        if !is_written {
            fields = self.table.schema.fields().to_vec();
            self.table.hidden.into_iter().for_each(|place| drop(fields.remove(place)));
        }
        Ok(ColumnList { fields, is_written, overrides })
    }

    /// Returns its alias, or else its name without a schema.
    pub(super) fn short_name(&self) -> Vec<String> {
        self.qualifier[self.qualifier.len() - 1..].to_vec()
    }
}

impl Binder<'_> {
    /// A `WITH` query does not hide the target.
    pub(super) fn target(
        &mut self,
        name: &ast::ObjectName,
        alias: Option<&ast::Ident>,
    ) -> Result<Target> {
        let name = parts_of(name)?;
        let table = self.catalog.table(&name)?;
        let definition = self.catalog.for_writes()?.definition(table.id)?;
        Ok(Target { table, definition, qualifier: alias.map_or(name, |it| vec![it.value.clone()]) })
    }

    /// Binds a target that the parser has read as an item of `FROM`.
    pub(super) fn target_in(&mut self, item: &TableFactor, joins: &[ast::Join]) -> Result<Target> {
        match item {
            TableFactor::Table {
                name,
                alias,
                args: None,
                with_hints,
                version: None,
                with_ordinality: false,
                partitions,
                json_path: None,
                sample: None,
                index_hints,
            } if joins.is_empty()
                && with_hints.is_empty()
                && partitions.is_empty()
                && index_hints.is_empty()
                && alias.as_ref().is_none_or(|it| it.columns.is_empty() && it.at.is_none()) =>
            {
                self.target(name, alias.as_ref().map(|it| &it.name))
            }
            _ => unsupported("a target other than a single table"),
        }
    }

    pub(super) fn rows_as(&mut self, table: &Table, qualifier: Vec<String>) -> Source {
        let mut rows = self.scan(table);
        self.qualify(&mut rows, qualifier);
        rows
    }

    /// Refuses a value for a column that is `GENERATED ALWAYS`.
    pub(super) fn check_assignable(
        &self,
        target: &Target,
        column: &str,
        overrides: bool,
    ) -> Result<()> {
        let Definition { generated, identities, .. } = &target.definition;
        let message = if self.write_options().is_copy {
            return Ok(());
        } else if generated.iter().any(|it| it == column) {
            format!("column {column:?} is a generated column, and takes only DEFAULT")
        } else if !overrides && identities.iter().any(|it| it == column) {
            format!(
                "column {column:?} is GENERATED ALWAYS, and takes only DEFAULT; \
                 use OVERRIDING SYSTEM VALUE to insert another value"
            )
        } else {
            return Ok(());
        };
        Err(Error::Refused { sqlstate: "428C9", message })
    }
}
