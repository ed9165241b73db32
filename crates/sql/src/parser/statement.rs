//! The syntax tree of a statement. Its names are as they were written.

use sqlparser::ast;

use super::ddl::{
    ObjectKind, ParsedAccess, ParsedCatalog, ParsedDdl, ParsedHistory, ParsedIndex,
    ParsedMaintenance, ParsedTable, ParsedView,
};
use super::error::Error;
use super::parameters::Literal;
use super::session::Control;
use super::substitution;

/// Any statement.
#[derive(Debug, Clone, PartialEq)]
pub enum Statement {
    /// A query, `EXPLAIN`, `DESCRIBE` or `SHOW`.
    Query(Box<ParsedQuery>),
    /// `INSERT`, `UPDATE`, `DELETE`, `MERGE`, or a query with one of them in its `WITH` clause.
    Write(Box<ast::Statement>),
    CreateTable(Box<ParsedTable>),
    /// `ALTER TABLE` of columns and constraints.
    AlterTable(Box<ast::AlterTable>),
    Drop(ParsedDrop),
    /// DDL of schemas, sequences, names, comments and layouts.
    Ddl(ParsedDdl),
    View(ParsedView),
    Index(ParsedIndex),
    /// Users and privileges.
    Access(ParsedAccess),
    /// Tags and `RESTORE TABLE`.
    History(ParsedHistory),
    /// Clones, branches and dropped tables.
    Catalog(ParsedCatalog),
    /// Table settings, pins and jobs.
    Maintenance(ParsedMaintenance),
    /// `CREATE EXTENSION vector`.
    CreateExtension,
    /// Transaction control, settings, cursors and `COPY`.
    Session(Control),
}

/// A statement that returns rows and changes none.
#[derive(Debug, Clone, PartialEq)]
pub struct ParsedQuery {
    /// With this, the result describes the plan of `body`, which may then be a write.
    pub explain: Option<Explain>,
    pub body: ast::Statement,
}

impl ParsedQuery {
    /// Returns whether it is `EXPLAIN`, or `DESCRIBE` of a query.
    #[must_use]
    pub fn is_explained(&self) -> bool {
        self.explain.is_some() || matches!(self.body, ast::Statement::Explain { .. })
    }
}

/// The options of `EXPLAIN`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explain {
    pub analyze: bool,
    pub verbose: bool,
    pub format: Option<String>,
}

/// `DROP TABLE` or `DROP VIEW`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParsedDrop {
    pub names: Vec<ast::ObjectName>,
    pub is_view: bool,
    pub if_exists: bool,
    pub purge: bool,
    pub cascade: bool,
}

impl From<ast::Query> for Statement {
    fn from(query: ast::Query) -> Self {
        let body = ast::Statement::Query(Box::new(query));
        match crate::syntax::is_write(&body) {
            true => Self::Write(Box::new(body)),
            false => Self::Query(Box::new(ParsedQuery { explain: None, body })),
        }
    }
}

impl Statement {
    /// Returns whether it is a write or DDL.
    #[must_use]
    pub fn is_change(&self) -> bool {
        !matches!(self, Self::Query(_) | Self::Session(_))
    }

    /// Returns whether its parameters are expressions, which have types. Those of the other
    /// statements stand for literals of the grammar.
    #[must_use]
    pub fn has_typed_parameters(&self) -> bool {
        match self {
            Self::Query(_) | Self::Write(_) | Self::AlterTable(_) | Self::Drop(_) => true,
            Self::CreateTable(table) => table.clauses.is_none(),
            _ => false,
        }
    }

    /// Returns whether it joins the implicit transaction of a pipeline. The other changes take
    /// effect by themselves.
    #[must_use]
    pub fn is_transactional(&self) -> bool {
        match self {
            Self::Write(_) | Self::CreateTable(_) | Self::Drop(_) | Self::CreateExtension => true,
            Self::View(view) => !matches!(view, ParsedView::Rotate { .. }),
            Self::Index(index) => {
                matches!(index, ParsedIndex::Create(_) | ParsedIndex::Drop { .. })
            }
            Self::Ddl(ddl) => match ddl {
                ParsedDdl::CreateSchema { .. }
                | ParsedDdl::DropSchemas { .. }
                | ParsedDdl::Comment { .. }
                | ParsedDdl::Truncate(_)
                | ParsedDdl::Stream { .. }
                | ParsedDdl::Consumer { .. }
                | ParsedDdl::Sequence(_) => true,
                ParsedDdl::Rename { kind, to, .. } => {
                    *kind == ObjectKind::Sequence || to.1.is_some()
                }
                ParsedDdl::Owner { statement, .. } => {
                    *statement == ObjectKind::Sequence.statement()
                }
                ParsedDdl::Upkeep { .. }
                | ParsedDdl::EnforceKeys(_)
                | ParsedDdl::Dialect(_)
                | ParsedDdl::Layout { .. } => false,
            },
            Self::Query(_)
            | Self::AlterTable(_)
            | Self::Access(_)
            | Self::History(_)
            | Self::Catalog(_)
            | Self::Maintenance(_)
            | Self::Session(_) => false,
        }
    }

    /// Returns the tree of a query or a write, also of one that is explained.
    #[must_use]
    pub fn body(&self) -> Option<&ast::Statement> {
        match self {
            Self::Query(query) => Some(&query.body),
            Self::Write(write) => Some(write),
            _ => None,
        }
    }

    /// Puts the values of parameters into its expressions.
    pub(super) fn substitute(&mut self, values: &[Option<Literal>]) -> Result<(), Error> {
        match self {
            Self::Query(query) => substitution::apply(&mut query.body, values),
            Self::Write(write) => substitution::apply(write.as_mut(), values),
            Self::CreateTable(table) => substitution::apply(&mut table.create, values),
            Self::AlterTable(alter) => substitution::apply(alter.as_mut(), values),
            _ => Ok(()),
        }
    }
}
