//! `LIKE` among the columns of `CREATE TABLE`.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;

use alluvium_relations::schemas;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::{Error, invalid};
use alluvium_sql::parser::ddl::{self, identity::with_options};
use alluvium_sql::syntax::exact;
use alluvium_state_machine::catalog;
use alluvium_types::{Constraint, ConstraintKind, Object, Property, SequenceDefault, SequenceId};

use super::column_clauses::{altering, identity};
use super::constraints::named;
use super::ddl::{DdlAction, TableDefinition};
use super::index::copy_of;
use crate::plan::Planner;

/// A `LIKE` clause with its table.
pub(super) struct Like {
    /// The number of the table's own columns before it.
    position: usize,
    source: DatasetAt,
    included: BTreeSet<&'static str>,
}

impl Planner {
    /// Resolves the clauses, and returns the last one first.
    pub(super) fn likes(
        &self,
        all: Vec<ddl::Like>,
        scope: &QueryScope,
    ) -> Result<Vec<Like>, Error> {
        let resolve = |ddl::Like { position, source, included }| {
            let DatasetAt { record, schema, at, .. } = self.dataset(&source.into(), scope)?;
            Ok(Like {
                position,
                source: DatasetAt::with_schema(record, schema.shown(), at),
                included,
            })
        };
        all.into_iter().rev().map(resolve).collect()
    }
}

impl Like {
    /// Adds what it copies to a new table.
    pub(super) fn add_to(
        &self,
        new: &mut TableDefinition,
        scope: &QueryScope,
    ) -> Result<(), Error> {
        let (view, has) = (scope.sources.view.as_ref(), |option| self.included.contains(option));
        let old = catalog::properties(view, &Object::Dataset(self.source.key()))?;
        let (mut fields, table) = (new.table.schema.fields().to_vec(), new.table.name.clone());
        let mut copied = alluvium_rows::to_arrow(&self.source.schema).fields().to_vec();
        let hidden = self.source.hidden_column(&scope.sources.view)?;
        hidden.into_iter().for_each(|place| drop(copied.remove(place)));
        fields.splice(self.position..self.position, copied);
        new.table.schema = Arc::new(Schema::new(fields));
        let own = &mut new.properties;
        own.extend(
            old.declared_types.into_iter().map(|(name, it)| Property::DeclaredType(name, Some(it))),
        );
        let comments = old.comments.into_iter().filter(|_| has("COMMENTS"));
        own.extend(comments.map(|(name, it)| Property::ColumnComment(name, Some(it))));
        for (column, text) in old.defaults {
            let Some((id, kind)) =
                SequenceDefault::of_stored(&text).and_then(|it| Some((it.sequence, it.identity?)))
            else {
                for id in SequenceId::all_in(&text).filter(|_| has("DEFAULTS")) {
                    alluvium_relations::sequences::check_writer("nextval", id, scope)?;
                }
                own.extend(has("DEFAULTS").then_some(Property::Default(column, Some(text))));
                continue;
            };
            if let Some(sequence) = catalog::sequence(view, id)?.filter(|_| has("IDENTITY")) {
                let action = identity(exact(&column), with_options(kind, sequence.options));
                new.then.push(altering(&table, action, scope));
            }
        }
        if has("INDEXES") && !self.source.schema.key_columns.is_empty() {
            if !new.table.key_columns.is_empty() {
                return Err(invalid("a table can have only one primary key"));
            }
            new.table.key_columns.clone_from(&self.source.schema.key_columns);
            own.push(Property::EnforcedKey(old.is_key_enforced));
        }
        let (short, mut copied) = (schemas::split(&table, scope)?.1, Vec::<Constraint>::new());
        for constraint in old.constraints {
            match constraint.kind {
                ConstraintKind::Check(_) if has("CONSTRAINTS") => copied.push(constraint),
                ConstraintKind::Generated(_) if has("GENERATED") => copied.push(constraint),
                ConstraintKind::Unique { .. } if has("INDEXES") => {
                    copied.push(named(constraint, None, (short, &copied)))
                }
                ConstraintKind::PrimaryKey
                | ConstraintKind::Unique { .. }
                | ConstraintKind::Check(_)
                | ConstraintKind::Generated(_)
                | ConstraintKind::ForeignKey(_) => {}
            }
        }
        new.then
            .splice(0..0, copied.into_iter().map(|it| DdlAction::AddConstraint(table.clone(), it)));
        let indexes =
            catalog::indexes(view, self.source.key())?.into_iter().filter(|_| has("INDEXES"));
        new.then.extend(
            indexes
                .map(|index| DdlAction::CreateIndex(table.clone(), copy_of(&index, &self.source))),
        );
        Ok(())
    }
}
