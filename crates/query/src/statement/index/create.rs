//! `CREATE INDEX`. A definition that PostgreSQL has and no method here can serve is only recorded.

#![expect(clippy::wildcard_enum_match_arm, reason = "few expressions and methods are special")]

use datafusion::sql::sqlparser::ast::{DataType as SqlType, Expr, Ident};

use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::parser::ddl::CreateIndex;
use alluvium_sql::syntax::calls::arguments;
use alluvium_state_machine::catalog;
use alluvium_text_search::{Configuration, DEFAULT_CONFIGURATION, TSVECTOR};
use alluvium_types::{
    Constraint, ConstraintKind, DataType, IndexMethod, IndexOptions, NewIndex, Object,
    POSTGRESQL_METHODS,
};

use super::IndexStatement;
use crate::plan::Planner;
use crate::plan::formula::compile;
use crate::statement::ddl::Ddl;
use crate::statement::{Change, checks, constraints, spelled};

/// Removes parentheses, and the casts that PostgreSQL prints in a call of `to_tsvector`.
fn bare(value: &Expr) -> &Expr {
    match value {
        Expr::Nested(inner) | Expr::Cast { expr: inner, data_type: SqlType::Text, .. } => {
            bare(inner)
        }
        Expr::Cast { expr, data_type, .. }
            if data_type.to_string().eq_ignore_ascii_case("regconfig") =>
        {
            bare(expr)
        }
        _ => value,
    }
}

/// Returns the column of a GIN key, and the language if it is in a call of `to_tsvector`.
fn document(key: &Expr) -> Option<(Ident, Option<String>)> {
    let call = match key {
        Expr::Identifier(column) => return Some((column.clone(), None)),
        Expr::Nested(inner) => return document(inner),
        Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("to_tsvector") => call,
        _ => return None,
    };
    match Vec::from_iter(arguments(call)?.iter().map(bare))[..] {
        [Expr::Identifier(column)] => {
            Some((column.clone(), Some(DEFAULT_CONFIGURATION.to_owned())))
        }
        [Expr::Value(name), Expr::Identifier(column)] => {
            Some((column.clone(), Some(name.clone().into_string()?)))
        }
        _ => None,
    }
}

/// A method, and the columns as the table spells them.
type Choice = (IndexMethod, Vec<String>);

/// Returns its columns, unless it has an expression or a condition.
fn plain_columns(index: &CreateIndex, table: &DatasetAt) -> Result<Option<Vec<String>>, Error> {
    let column = |key: &(Expr, _)| match (&key.0, &index.predicate) {
        (Expr::Identifier(name), None) => spelled(&table.shown(&table.arrow), name).map(Some),
        _ => Ok(None),
    };
    index.keys.iter().map(column).collect()
}

fn as_text_index(
    index: &CreateIndex,
    table: &DatasetAt,
    scope: &QueryScope,
) -> Result<Option<Choice>, Error> {
    let ("gin" | "gist", [(key, _)], None) = (&*index.using, &index.keys[..], &index.predicate)
    else {
        return Ok(None);
    };
    let Some((column, language)) = document(key) else { return Ok(None) };
    let column = spelled(&table.shown(&table.arrow), &column)?;
    let language = language.map(|name| Configuration::named(&name).map(|it| it.name().to_owned()));
    let language =
        language.transpose().map_err(|it| Error::refused(it.sqlstate(), it.to_string()))?;
    let declared =
        catalog::declared_types(scope.sources.view.as_ref(), &Object::Dataset(table.key()))?;
    let is_text = table.schema.field(&column).is_some_and(|it| it.data_type == DataType::Utf8);
    let fits =
        is_text && language.is_none() == declared.get(&column).is_some_and(|it| it == TSVECTOR);
    if is_text && !fits {
        let what = "needs a tsvector, or to_tsvector of a text; or use btree, hnsw, ivfpq or fts";
        return Err(Error::refused(
            "42704",
            format!("{} on column {column:?} {what}", index.using),
        ));
    }
    Ok(fits.then(|| (IndexMethod::Gin { language }, vec![column])))
}

impl Planner {
    pub(super) fn create_index(
        &self,
        parsed: CreateIndex,
        scope: &QueryScope,
    ) -> Result<Change, Error> {
        let (own, table) =
            (parsed.own_options()?, self.dataset(&parsed.table.clone().into(), scope)?);
        if parsed.is_unique && parsed.using != "btree" {
            return Err(invalid("a unique index must be a B-tree"));
        }
        let (options, columns) = match own.zip(plain_columns(&parsed, &table)?) {
            Some(plain) => plain,
            None if parsed.is_unique || !POSTGRESQL_METHODS.contains(&&*parsed.using) => {
                let kind = if parsed.is_unique { "a unique index" } else { &parsed.using };
                return Err(unsupported(format!(
                    "{kind} on an expression or with WHERE; index a generated column"
                )));
            }
            None => {
                let text = as_text_index(&parsed, &table, scope)?;
                let (method, columns) =
                    text.map_or_else(|| self.unused_index(&parsed, &table, scope), Ok)?;
                (IndexOptions::of(method), columns)
            }
        };
        let CreateIndex { name, if_absent, is_unique, .. } = parsed;
        if !is_unique {
            let (table, index) =
                (table.name().to_owned(), NewIndex { name, columns, options, if_absent });
            return Ok(Change::Index(IndexStatement::Create { table, index }));
        }
        let unique =
            Constraint::new(String::new(), columns, ConstraintKind::Unique { is_index: true });
        let actions = match constraints::adding((&table, scope), unique, name) {
            Err(Error::Refused { .. }) if if_absent => Vec::new(),
            action => vec![action?],
        };
        Ok(Change::Define(Ddl { statement: "CREATE INDEX", actions }))
    }

    /// Checks the expressions of an index that no query will use.
    fn unused_index(
        &self,
        parsed: &CreateIndex,
        table: &DatasetAt,
        scope: &QueryScope,
    ) -> Result<Choice, Error> {
        let declared =
            catalog::declared_types(scope.sources.view.as_ref(), &Object::Dataset(table.key()))?;
        let mut columns = Vec::new();
        let mut store = |value: &Expr| {
            let sql = checks::stored((table, scope), value.clone(), &mut columns)?;
            compile(self.session.bare(), (&sql, &columns), table.schema.clone(), &declared)
                .map(|_| sql)
        };
        let keys =
            parsed.keys.iter().map(|(key, class)| Ok((store(key)?, class.map(str::to_owned))));
        let keys = keys.collect::<Result<_, Error>>()?;
        let predicate = parsed.predicate.as_ref().map(store).transpose()?;
        Ok((IndexMethod::Unused { method: parsed.using.clone(), keys, predicate }, columns))
    }
}
