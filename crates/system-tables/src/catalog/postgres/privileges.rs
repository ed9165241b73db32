//! `has_table_privilege` and the related functions.
//!
//! They do not reveal whether an object exists that the user may not read. Only an admin may ask
//! about another user.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, BooleanArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type, SchemaRef};
use datafusion::catalog::SchemaProvider as _;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use alluvium_relations::name_lookup::object;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, invalid};
use alluvium_sql::syntax::{SYSTEM, is_main};
use alluvium_state_machine::catalog;
use alluvium_types::{Object, Rights, Role, UserName};

use super::built_in::{TABLES, is_catalog_table};
use super::functions::{OWNER, OWNER_NUMBER};
use super::identifiers::named;
use super::relations::{Relation, relations, schemas};
use super::{INFORMATION_SCHEMA, InformationSchema, PG_CATALOG};
use crate::system;

/// Whoever is let in, as Postgres calls them.
const PUBLIC: &str = "public";
/// Behind a right: whether its holder may give it to others.
const GRANT_OPTION: &str = " WITH GRANT OPTION";

/// What rights are asked about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum ObjectKind {
    Database,
    Schema,
    Table,
    Column,
    AnyColumn,
}

/// What a right lets somebody do.
#[derive(Debug, Clone, Copy)]
enum Action {
    Read,
    Write,
    /// Make tables.
    Make,
    /// What nobody does here, such as to make a trigger.
    Nothing,
}

/// What a right is on.
enum Securable {
    /// What everybody sees who is let in: the lake itself, and the catalog.
    Open,
    /// The schema of tables and views.
    Main,
    /// What tells of everything.
    Log,
    Object(Object),
    /// It is not there for the one who asks.
    Hidden,
}

/// Something with columns; nothing for columns that are not looked at.
type WithColumns = (Securable, Option<SchemaRef>);

/// What something is called in a question.
enum Argument<'a> {
    Name(&'a str),
    Number(i64),
}

/// A function that says whether somebody has one of some rights.
#[derive(Debug, PartialEq, Eq, Hash)]
struct HasPrivilege {
    about: ObjectKind,
    scope: Arc<QueryScope>,
    signature: Signature,
}

/// Returns the functions that say who may do what, as who asks may know.
pub fn privileges(scope: &Arc<QueryScope>) -> [ScalarUDF; 5] {
    use ObjectKind::{AnyColumn, Column, Database, Schema, Table};
    [Database, Schema, Table, Column, AnyColumn].map(|about| {
        let signature = Signature::variadic_any(Volatility::Stable);
        ScalarUDF::from(HasPrivilege { about, scope: Arc::clone(scope), signature })
    })
}

impl ObjectKind {
    /// Returns how many arguments there are, without the user.
    fn arguments(self) -> usize {
        match self {
            Self::Column => 3,
            Self::Database | Self::Schema | Self::Table | Self::AnyColumn => 2,
        }
    }

    /// Returns what a right is for, and whether it is asked for with that of giving it.
    fn right(self, text: &str) -> Result<(Action, bool), Error> {
        let text = text.trim().to_uppercase();
        let (word, gives) =
            text.strip_suffix(GRANT_OPTION).map_or((text.as_str(), false), |it| (it, true));
        let right = match (self, word) {
            (Self::Database, "CONNECT")
            | (Self::Schema, "USAGE")
            | (Self::Table | Self::Column | Self::AnyColumn, "SELECT") => Action::Read,
            (Self::Table, "DELETE")
            | (Self::Table | Self::Column | Self::AnyColumn, "INSERT" | "UPDATE") => Action::Write,
            (Self::Schema, "CREATE") => Action::Make,
            (Self::Database, "CREATE" | "TEMPORARY" | "TEMP")
            | (Self::Table, "TRUNCATE" | "TRIGGER" | "MAINTAIN")
            | (Self::Table | Self::Column | Self::AnyColumn, "REFERENCES") => Action::Nothing,
            _ => return Err(invalid(format!("unrecognized privilege type: {word:?}"))),
        };
        Ok((right, gives))
    }
}

impl Securable {
    fn lets(&self, rights: &Rights, right: Action) -> bool {
        match right {
            Action::Nothing => false,
            Action::Make => matches!(self, Self::Main) && rights.everywhere(Role::Writer),
            Action::Write => match self {
                Self::Object(Object::Dataset(key)) => rights.on_dataset(*key, Role::Writer),
                // What a view shows is changed where it is.
                Self::Object(Object::View(_))
                | Self::Open
                | Self::Main
                | Self::Log
                | Self::Hidden => false,
            },
            Action::Read => match self {
                Self::Open | Self::Main => true,
                Self::Log => rights.everywhere(Role::Reader),
                Self::Object(Object::Dataset(key)) => rights.on_dataset(*key, Role::Reader),
                Self::Object(Object::View(name)) => rights.on_view(name, Role::Reader),
                Self::Hidden => false,
            },
        }
    }
}

impl ScalarUDFImpl for HasPrivilege {
    fn name(&self) -> &str {
        match self.about {
            ObjectKind::Database => "has_database_privilege",
            ObjectKind::Schema => "has_schema_privilege",
            ObjectKind::Table => "has_table_privilege",
            ObjectKind::Column => "has_column_privilege",
            ObjectKind::AnyColumn => "has_any_column_privilege",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> PlanResult<DataType> {
        let least = self.about.arguments();
        match (least..=least + 1).contains(&arguments.len()) {
            true => Ok(DataType::Boolean),
            false => Err(DataFusionError::Plan(format!(
                "{} requires {least} arguments, optionally preceded by a user",
                self.name()
            ))),
        }
    }

    fn invoke_with_args(&self, arguments: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let rows = arguments.number_rows;
        let values = arguments.args.iter().map(|values| -> PlanResult<ArrayRef> {
            let is_name = values.data_type().is_string();
            let taken = if is_name { DataType::Utf8 } else { DataType::Int64 };
            Ok(cast(&values.to_array(rows)?, &taken)?)
        });
        let values = values.collect::<PlanResult<Vec<ArrayRef>>>()?;
        let (least, given) = (self.about.arguments(), values.len());
        let is_numbered = values[given - least].data_type() == &DataType::Int64;
        // Whoever asks by number may ask about each.
        let all = match self.about {
            ObjectKind::Table | ObjectKind::Column | ObjectKind::AnyColumn if is_numbered => {
                relations(&self.scope)?
            }
            ObjectKind::Database
            | ObjectKind::Schema
            | ObjectKind::Table
            | ObjectKind::Column
            | ObjectKind::AnyColumn => Vec::new(),
        };
        let held = (0..rows).map(|row| {
            let called = values.iter().map(|values| called(values, row));
            match called.collect::<Option<Vec<Argument<'_>>>>() {
                Some(asked) => self.is_held(&asked, &all),
                None => Ok(None),
            }
        });
        let held: ArrayRef = Arc::new(held.collect::<Result<BooleanArray, Error>>()?);
        Ok(ColumnarValue::Array(held))
    }
}

fn called(values: &ArrayRef, row: usize) -> Option<Argument<'_>> {
    if values.is_null(row) {
        return None;
    }
    Some(match values.as_string_opt::<i32>() {
        Some(names) => Argument::Name(names.value(row)),
        None => Argument::Number(values.as_primitive::<Int64Type>().value(row)),
    })
}

impl HasPrivilege {
    /// Says whether one of the rights is held; nothing of a number that nothing has.
    fn is_held(&self, asked: &[Argument<'_>], all: &[Relation]) -> Result<Option<bool>, Error> {
        let (user, asked) = asked.split_at(asked.len() - self.about.arguments());
        let rights = match user.first() {
            Some(user) => self.rights_of(user)?,
            None => Some(self.scope.rights.clone()),
        };
        let (Some(rights), [on, column @ .., Argument::Name(words)]) = (rights, asked) else {
            return Ok(None);
        };
        let wanted = words.split(',').map(|word| self.about.right(word));
        let wanted = wanted.collect::<Result<Vec<(Action, bool)>, Error>>()?;
        let place = match self.about {
            // Any name is that of the one database.
            ObjectKind::Database => Some(Securable::Open),
            ObjectKind::Schema => self.schema(on)?,
            ObjectKind::Table | ObjectKind::Column | ObjectKind::AnyColumn => {
                match self.table(on, all)? {
                    Some(table) => with_column(table, column.first())?,
                    None => None,
                }
            }
        };
        let Some(place) = place else { return Ok(None) };
        let is_held = |(right, gives): &(Action, bool)| {
            place.lets(&rights, *right) && (!gives || rights.everywhere(Role::Admin))
        };
        Ok(Some(wanted.iter().any(is_held)))
    }

    fn rights_of(&self, user: &Argument<'_>) -> Result<Option<Rights>, Error> {
        let scope = &self.scope;
        let name = match user {
            Argument::Number(number) if *number == i64::from(OWNER_NUMBER) => {
                return Ok(Some(Rights::default()));
            }
            // It stands for everybody.
            Argument::Number(0) => return Ok(Some(Rights::none())),
            Argument::Number(_) => return Ok(None),
            Argument::Name(name) => *name,
        };
        if name == scope.user.as_ref().map_or(OWNER, UserName::as_str) {
            return Ok(Some(scope.rights.clone()));
        }
        let known = name.parse::<UserName>().ok().filter(|_| scope.rights.everywhere(Role::Admin));
        let found = match known {
            Some(known) => {
                let view = scope.sources.view.as_ref();
                catalog::user(view, &known)?
                    .map(|it| catalog::rights(view, &known, &it))
                    .transpose()?
            }
            None => None,
        };
        match (found, name) {
            (Some(found), _) => Ok(Some(found)),
            (None, OWNER) => Ok(Some(Rights::default())),
            (None, PUBLIC) => Ok(Some(Rights::none())),
            (None, _) => Err(Error::NotPermitted { what: format!("user {name:?}") }),
        }
    }

    fn schema(&self, schema: &Argument<'_>) -> Result<Option<Securable>, Error> {
        let all = schemas(&self.scope)?;
        let name = match schema {
            Argument::Number(number) => {
                all.iter().find(|it| i64::from(it.oid) == *number).map(|it| &*it.name)
            }
            Argument::Name(name) => Some(*name),
        };
        match name {
            None => Ok(None),
            Some(SYSTEM) => Ok(Some(Securable::Log)),
            Some(PG_CATALOG | INFORMATION_SCHEMA) => Ok(Some(Securable::Open)),
            Some(name) if is_main(name) || all.iter().any(|it| it.name == name) => {
                Ok(Some(Securable::Main))
            }
            Some(other) => Err(invalid(format!("schema {other:?} does not exist"))),
        }
    }

    fn table(&self, table: &Argument<'_>, all: &[Relation]) -> Result<Option<WithColumns>, Error> {
        let number = match table {
            Argument::Name(name) => return self.table_named(name).map(Some),
            Argument::Number(number) => *number,
        };
        if TABLES.iter().any(|(_, known)| i64::from(*known) == number) {
            return Ok(Some((Securable::Open, None)));
        }
        let found = all.iter().find(|relation| i64::from(relation.oid) == number);
        Ok(found.map(|relation| {
            let place = relation.object.clone().map_or(Securable::Log, Securable::Object);
            (place, Some(Arc::clone(&relation.columns)))
        }))
    }

    fn table_named(&self, text: &str) -> Result<WithColumns, Error> {
        let (scope, relation) = (&self.scope, named(text)?);
        let name = relation.name().name;
        if let Ok((stored, object)) = object(&relation, scope) {
            let found = relations(scope)?.into_iter().find(|it| it.stored == stored);
            return Ok((Securable::Object(object), found.map(|it| it.columns)));
        }
        let folded = name.to_lowercase();
        let schema = relation.schema().map(str::to_lowercase);
        let is_open = match schema.as_deref() {
            None | Some(PG_CATALOG) => is_catalog_table(&folded),
            Some(INFORMATION_SCHEMA) => {
                InformationSchema::new(Arc::clone(scope)).table_exist(&folded)
            }
            Some(_) => false,
        };
        if is_open {
            return Ok((Securable::Open, None));
        }
        let columns = system::schema(&folded).filter(|_| schema.as_deref() == Some(SYSTEM));
        match (columns, scope.can_read_all()) {
            (Some(columns), _) => Ok((Securable::Log, Some(columns))),
            (None, false) => Ok((Securable::Hidden, None)),
            (None, true) => Err(Error::TableNotFound { name, at: scope.at, suggestion: None }),
        }
    }
}

/// Looks a column up, if one is asked about; a right on a table is one on each of its columns.
fn with_column(
    table: WithColumns,
    column: Option<&Argument<'_>>,
) -> Result<Option<Securable>, Error> {
    let (place, columns) = table;
    let (Some(column), Some(columns)) = (column, columns) else { return Ok(Some(place)) };
    match column {
        Argument::Name(name) if columns.index_of(name).is_err() => {
            Err(Error::ColumnNotFound { name: (*name).to_owned(), suggestion: None })
        }
        Argument::Name(_) => Ok(Some(place)),
        Argument::Number(number) => {
            let is_there = usize::try_from(*number)
                .is_ok_and(|number| (1..=columns.fields().len()).contains(&number));
            Ok(is_there.then_some(place))
        }
    }
}
