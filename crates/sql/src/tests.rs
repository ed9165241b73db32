//! A catalog without an engine. Its table `mixed` has a column of each type, and all others have the
//! integers `id`, `a` and `b`.

mod types;
mod writes;

use std::sync::Arc;

use alluvium_types::{Constraint, ConstraintKind, TextFormat};
use arrow::datatypes::{DataType, Field, FieldRef, Schema, TimeUnit};
use sqlparser::ast;
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::Parser;

use crate::error::Result;
use crate::{
    Argument, Call, Callee, Catalog, Columns, Definition, Expr, FunctionKind, Intermediate,
    Signature, SqlType, Table, WriteCatalog, any_vector,
};

fn parsed(sql: &str) -> ast::Statement {
    Parser::parse_sql(&PostgreSqlDialect {}, sql).expect(sql).remove(0)
}

/// The name of each use of a table.
#[derive(Default)]
struct Tables(Vec<String>);

impl Tables {
    fn add(&mut self, name: &str, columns: Vec<(String, SqlType)>) -> Table {
        let fields = columns.iter().map(|(name, it)| Field::new(name, it.data_type(), true));
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        self.0.push(name.to_owned());
        let (id, types) = (self.0.len() - 1, columns.into_iter().map(|it| it.1).collect());
        Table { id, schema, types, hidden: None, key: vec!["id".to_owned()], is_repeatable: true }
    }
}

fn columns_of(table: &str) -> Vec<(String, SqlType)> {
    let mut columns = Vec::from(["id", "a", "b"].map(|name| (name, SqlType::BIGINT)));
    if table == "mixed" {
        columns.extend([
            ("n", SqlType::INTEGER),
            ("price", SqlType::Plain(DataType::Decimal128(10, 2))),
            ("day", SqlType::Plain(DataType::Date32)),
            ("at", SqlType::Plain(DataType::Timestamp(TimeUnit::Microsecond, None))),
            ("note", SqlType::TEXT),
            ("code", SqlType::Character { is_fixed: false, length: Some(7) }),
            ("doc", SqlType::Formatted(TextFormat::Jsonb)),
            ("u", SqlType::Formatted(TextFormat::Uuid)),
            ("ints", SqlType::INTEGER.array()),
            ("v", SqlType::Plain(any_vector())),
        ]);
    }
    columns.into_iter().map(|(name, it)| (name.to_owned(), it)).collect()
}

impl Catalog for Tables {
    fn table(&mut self, name: &[String]) -> Result<Table> {
        Ok(self.add(&name[0], columns_of(&name[0])))
    }

    fn has_table_function(&self, _name: &str) -> bool {
        false
    }

    fn table_function(&mut self, _name: &str, _args: &[Expr]) -> Result<Option<Table>> {
        Ok(None)
    }

    fn function(&self, name: &str) -> Result<FunctionKind> {
        Ok(match name {
            "random" => FunctionKind::Volatile,
            "array_agg" | "count" | "max" | "sum" => FunctionKind::Aggregate,
            "lag" => FunctionKind::Window,
            _ => FunctionKind::Scalar,
        })
    }

    fn extension_type(&self, _name: &ast::DataType) -> Result<Option<FieldRef>> {
        Ok(None)
    }

    fn callee(&self, function: &str) -> Callee {
        let library = alluvium_functions::names().map(|it| it.0).find(|it| *it == function);
        let is_own = library.is_none() || function == "date_trunc";
        Callee { name: function.to_owned(), library, is_own }
    }

    fn signature(&self, call: &Call, arguments: Vec<Argument<'_>>) -> Option<Signature> {
        let result = match (call.name.as_str(), &arguments[..]) {
            ("array_agg", [Argument::Of(element)]) => DataType::new_list(element.clone(), true),
            ("array_prepend", [_, Argument::Of(own)]) | ("max", [Argument::Of(own)]) => own.clone(),
            ("sum", [Argument::Of(DataType::Decimal128(all, scale))]) => {
                DataType::Decimal128(all + 10, *scale)
            }
            ("count", _) => DataType::Int64,
            ("random", []) => DataType::Float64,
            _ => return None,
        };
        Some(Signature { name: call.name.clone(), parameters: Vec::new(), result })
    }

    fn name_of(&self, _expr: &Expr, _columns: &Columns, _level: usize) -> Option<String> {
        None
    }

    fn for_writes(&mut self) -> Result<&mut dyn WriteCatalog> {
        Ok(self)
    }
}

impl WriteCatalog for Tables {
    fn definition(&self, table: usize) -> Result<Definition> {
        Ok(Definition { name: self.0[table].clone(), ..Definition::default() })
    }

    fn default_value(&mut self, _table: usize, _column: &str) -> Result<ast::Expr> {
        Ok(ast::Expr::value(ast::Value::Null))
    }

    fn unique_keys(&self, _table: usize) -> Result<Vec<Constraint>> {
        Ok(vec![Constraint::new(
            "key".to_owned(),
            vec!["id".to_owned()],
            ConstraintKind::PrimaryKey,
        )])
    }

    fn intermediate(&mut self, table: Intermediate<'_>, _columns: &Columns) -> Result<Table> {
        let mut columns = table.like.map(|it| columns_of(&self.0[it])).unwrap_or_default();
        let further = 0..table.further.map_or(0, |it| it.1);
        columns.extend(further.map(|nth| (nth.to_string(), SqlType::BIGINT)));
        Ok(self.add(table.name, columns))
    }
}
