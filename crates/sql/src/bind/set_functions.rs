//! Set-returning functions, in `FROM` and in the select list.
//!
//! Each column of one is computed as an array, which is then unnested. A table function of the
//! catalog takes only constants, and streams its rows.

use arrow::datatypes::DataType;
use sqlparser::ast::{self, BinaryOperator};

use super::Binder;
use super::from::Source;
use super::scope::Scope;
use super::select_list::Item;
use crate::columns::ColumnId;
use crate::error::{Result, invalid, unsupported};
use crate::expr::{Call, Expr, Internal, Kind, Order, SortKey};
use crate::rel::{Computed, Op, Rel};
use crate::sql_type::SqlType;

/// The name of a column, if it has one of its own, and the function that returns it as an array.
type ArrayColumn = (Option<&'static str>, &'static str);

fn array_columns(function: &str) -> &'static [ArrayColumn] {
    const KEY: Option<&str> = Some("key");
    const VALUE: Option<&str> = Some("value");
    match function {
        "_pg_expandarray" => &[(None, "pg_places")],
        "generate_series" => &[(VALUE, "generate_series")],
        "json_array_elements" => &[(VALUE, "json_elements")],
        "json_array_elements_text" => &[(VALUE, "json_element_texts")],
        "json_each" => &[(KEY, "json_keys"), (VALUE, "json_values")],
        "json_each_text" => &[(KEY, "json_keys"), (VALUE, "json_value_texts")],
        "json_object_keys" => &[(None, "json_keys")],
        "jsonb_array_elements" => &[(VALUE, "jsonb_elements")],
        "jsonb_array_elements_text" => &[(VALUE, "jsonb_element_texts")],
        "jsonb_each" => &[(KEY, "jsonb_keys"), (VALUE, "jsonb_values")],
        "jsonb_each_text" => &[(KEY, "jsonb_keys"), (VALUE, "jsonb_value_texts")],
        "jsonb_object_keys" => &[(None, "jsonb_keys")],
        "jsonb_path_query" => &[(None, "jsonb_path_items")],
        "pg_options_to_table" => {
            &[(Some("option_name"), "pg_option_names"), (Some("option_value"), "pg_option_values")]
        }
        "regexp_matches" => &[(None, "regexp_match_all")],
        "regexp_split_to_table" => &[(None, "regexp_split_to_array")],
        "string_to_table" => &[(None, "string_to_array")],
        _ => &[],
    }
}

/// `single_value(x)` is `x`, bound as a value that is assigned to a column: it cannot return rows.
pub(crate) const SINGLE_VALUE: &str = "single_value";

/// Returns whether a function returns rows when a select list calls it.
#[must_use]
pub fn is_set_function(name: &str) -> bool {
    matches!(name, "unnest" | "generate_subscripts") || !array_columns(name).is_empty()
}

/// Returns the columns of a set-returning function, each as the elements of an array.
fn columns_of(
    name: &str,
    lower_bound: i64,
    args: Vec<Expr>,
) -> Result<Vec<(Option<&'static str>, Expr)>> {
    let arrays = match (name, &args[..]) {
        ("unnest", [_, ..]) => args.into_iter().map(|array| (None, array)).collect(),
        ("range", _) => vec![(Some("value"), Expr::call(name, args))],
        ("generate_subscripts", [array, dimension]) => {
            let length = Expr::call(
                "array_length",
                [array.clone(), dimension.clone().cast(DataType::Int64)],
            );
            let end = length
                .cast(DataType::Int64)
                .binary(BinaryOperator::Plus, Expr::integer(lower_bound));
            vec![(None, Expr::call("range", [Expr::integer(lower_bound), end]))]
        }
        _ => Vec::from_iter(
            array_columns(name).iter().map(|(own, array)| (*own, Expr::call(array, args.clone()))),
        ),
    };
    match arrays.is_empty() {
        true => invalid(format!("function {name} does not take this number of arguments")),
        false => {
            Ok(arrays.into_iter().map(|(own, array)| (own, Kind::Unnest.of([array]))).collect())
        }
    }
}

pub(super) fn has_set(expr: &Expr) -> bool {
    expr.any(&mut |part| part.kind == Kind::Unnest)
}

impl Binder<'_> {
    /// Binds a call in an expression.
    pub(super) fn set_call(&mut self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        self.flatten_for(name, &mut args);
        let clause = self.level().clause;
        args.iter().try_for_each(|arg| self.copies.count_expr(arg))?;
        match (name, clause.allows_sets) {
            ("generate_series", false) => {
                let mut series = Kind::Unnest.of([Expr::call(name, args)]);
                super::arrays::as_array(&mut series);
                Ok(series)
            }
            (_, false) => {
                invalid(format!("set-returning functions are not allowed in {}", clause.name))
            }
            (_, true) => match (
                self.series_cast(name, &args),
                &mut columns_of(name, self.lower_bound(&args), args)?[..],
            ) {
                (to, [(_, only)]) => {
                    Ok(to.into_iter().fold(only.take(), |rows, cast| cast.of([rows])))
                }
                (_, [(Some(first), one), (Some(second), other)]) => Ok(Expr::call(
                    "named_struct",
                    [Expr::text(*first), one.take(), Expr::text(*second), other.take()],
                )),
                _ => unsupported(format!(
                    "{name} with several columns in an expression; call it in FROM"
                )),
            },
        }
    }

    /// Replaces the calls in some expressions by columns, innermost first. With `keeps_order`, it
    /// returns the keys that sort the rows of one input row.
    pub(super) fn expand_sets(
        &mut self,
        rel: &mut Rel,
        mut exprs: Vec<&mut Expr>,
        keeps_order: bool,
    ) -> Result<Vec<SortKey>> {
        let mut order = Vec::new();
        while exprs.iter().any(|it| has_set(it)) {
            let mut calls = Vec::new();
            for expr in &mut exprs {
                expr.replace(&mut |part| {
                    let mut call = (part.kind == Kind::Unnest && !has_set(&part.args[0]))
                        .then(|| part.clone())?;
                    self.compute(&mut call, &mut calls);
                    Some(call)
                });
            }
            // A series alone is streamed, and so may be longer than an array.
            if let ([(id, call)], Op::Unit, false) = (&calls[..], &rel.op, keeps_order)
                && call.args[0].function() == "generate_series"
                && self.columns[*id].sql_type == SqlType::BIGINT
                && let Some(series) = self.table_function("generate_series", &call.args[0].args)?
            {
                *rel = Op::Project(vec![(*id, series.scope.columns[0].into())]).over([series.rel]);
                continue;
            }
            order.extend(
                self.unnest(rel, calls, keeps_order).map(|it| (it.into(), Order::ASCENDING)),
            );
        }
        Ok(order)
    }

    /// Adds the rows of some calls, and returns the column that numbers them if one is wanted.
    fn unnest(
        &mut self,
        rel: &mut Rel,
        calls: Vec<Computed>,
        is_numbered: bool,
    ) -> Option<ColumnId> {
        let mut arrays =
            Vec::from_iter(calls.into_iter().map(|(id, mut call)| (id, call.args.remove(0))));
        let number = is_numbered.then(|| self.column_for("ordinality", &Expr::integer(1)));
        if let Some(number) = number {
            let mut once = Vec::new();
            for (_, array) in
                arrays.iter_mut().filter(|it| it.1.is_volatile() || it.1.has_subquery())
            {
                self.compute_apart(array, &mut once);
            }
            rel.add(Op::Extend, once);
            let all = Vec::from_iter(arrays.iter().map(|(_, array)| array.clone()));
            arrays.push((number, Kind::Internal(Internal::Positions).of(all)));
        }
        rel.add(Op::Unnest, arrays);
        number
    }

    fn table_function(&mut self, name: &str, args: &[Expr]) -> Result<Option<Source>> {
        if !args.iter().all(Expr::is_constant) || !self.catalog.has_table_function(name) {
            return Ok(None);
        }
        let Some(args) = self.coercion().arguments(name, args)? else { return Ok(None) };
        Ok(self.catalog.table_function(name, &args)?.map(|table| self.scan(&table)))
    }

    /// Binds a call in `FROM`.
    pub(super) fn function_rows(
        &mut self,
        name: &str,
        args: Vec<Expr>,
        has_ordinality: bool,
        alias: Option<&ast::TableAlias>,
    ) -> Result<Source> {
        let table = alias.map_or(name, |it| &it.name.value);
        let streamed = if has_ordinality { None } else { self.table_function(name, &args)? };
        let (is_streamed, to) = (streamed.is_some(), self.series_cast(name, &args));
        let mut source = match streamed {
            Some(source) => source,
            None => self.computed_rows(name, args, has_ordinality, table)?,
        };
        if let Some(to) = to {
            let mut columns = source.scope.columns.clone();
            let value = to.of([columns[0].into()]);
            columns[0] = self.column_for(table, &value);
            source.rel.add(Op::Extend, vec![(columns[0], value)]);
            source.scope = Scope::of_table(Vec::new(), columns);
        }
        if source.scope.columns.len() == 1 + usize::from(has_ordinality) {
            let is_renamed = self.is_postgresql() && is_set_function(name);
            let only = &mut self.columns[source.scope.columns[0]];
            if !name.contains("array_elements") {
                (only.second_name, only.adopts_second_name) =
                    (Some(table.to_owned()), name == "generate_series");
                if is_renamed {
                    table.clone_into(&mut only.name);
                }
            }
            source.scope.tables[0].is_scalar = !has_ordinality;
        }
        if is_streamed {
            self.qualify(&mut source, vec![format!("{name}()")]);
        }
        source.scope.tables[0].name = vec![name.to_owned()];
        Ok(source)
    }

    fn computed_rows(
        &mut self,
        name: &str,
        mut args: Vec<Expr>,
        has_ordinality: bool,
        table: &str,
    ) -> Result<Source> {
        self.flatten_for(name, &mut args);
        let mut items = Vec::new();
        if is_set_function(name) || name == "range" {
            let columns = columns_of(name, self.lower_bound(&args), args)?;
            let plain = if columns.len() == 1 { table } else { name };
            for (own, call) in columns {
                let is_named_by_call = name == "unnest"
                    && !self.is_postgresql()
                    && !has_ordinality
                    && call.columns().is_empty();
                let written = is_named_by_call.then(|| self.name_of(&call)).flatten();
                let fields = self.struct_fields(&call);
                items.extend(fields.unwrap_or_else(|| {
                    vec![Item::named(own.or(written.as_deref()).unwrap_or(plain), call)]
                }));
            }
        } else {
            let call = Call {
                name: name.to_owned(),
                arguments: vec![None; args.len()],
                ..Call::default()
            };
            items.push(Item::named(table, self.scalar(call, args)?));
        }
        let list = self.projection(items);
        let mut columns = Vec::from_iter(list.iter().map(|(id, _)| *id));
        let (sets, mut values): (Vec<_>, Vec<_>) =
            list.into_iter().partition(|it| it.1.kind == Kind::Unnest);
        let (mut rel, mut order) = (Rel::UNIT, Vec::new());
        if !sets.is_empty() {
            // Decorrelation would lose the order of the elements.
            let is_numbered = has_ordinality || sets.iter().any(|it| !it.1.columns().is_empty());
            let number = self.unnest(&mut rel, sets, is_numbered);
            order.extend(number.map(|it| (it.into(), Order::ASCENDING)));
            columns.extend(number.filter(|_| has_ordinality));
        } else if has_ordinality {
            let number = self.column_for("ordinality", &Expr::integer(1));
            columns.push(number);
            values.push((number, Expr::integer(1)));
        }
        rel.add(Op::Extend, values);
        Ok(Source { rel, scope: Scope::of_table(Vec::new(), columns), order })
    }
}
