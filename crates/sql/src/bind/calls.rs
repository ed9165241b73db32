//! Calls of functions, aggregates and window functions.

use alluvium_types::TextFormat;
use alluvium_types::{Revision, Rules};
use arrow::datatypes::{DataType, TimeUnit};
use sqlparser::ast::{self, BinaryOperator, FunctionArg, FunctionArgExpr, FunctionArgumentClause};

use super::arrays::{as_array, takes_arrays};
use super::ordering::order_of;
use super::scope::Clause;
use super::{Binder, is_set_function, parts_of};
use crate::catalog::FunctionKind;
use crate::error::{Result, invalid, refuse, unsupported};
use crate::expr::{Call, Expr, Kind, SortKey};

/// Functions that the catalog has under another name.
const SYNONYMS: [(&str, &str); 8] = [
    ("ceiling", "ceil"),
    ("current_catalog", "current_database"),
    ("current_user", "session_user"),
    ("every", "bool_and"),
    ("row_to_json", "to_json"),
    ("sign", "signum"),
    ("transaction_timestamp", "now"),
    ("variance", "var_samp"),
];

/// The clauses of a call, wherever each is written.
struct Written<'s> {
    call: Call,
    args: &'s [FunctionArg],
    filter: Option<&'s ast::Expr>,
    order: &'s [ast::OrderByExpr],
    is_within_group: bool,
}

impl<'s> Written<'s> {
    fn of(function: &'s ast::Function) -> Result<Self> {
        let ast::Function {
            name,
            uses_odbc_syntax: _,
            parameters,
            args,
            filter,
            null_treatment,
            over: _,
            within_group,
        } = function;
        refuse(&[(*parameters != ast::FunctionArguments::None, "a second argument list")])?;
        let name = match name.0.first().and_then(|it| it.as_ident()?.quote_style) {
            Some(_) => parts_of(name)?.join("."),
            None => parts_of(name)?.join(".").to_lowercase(),
        };
        let name = name.trim_start_matches("pg_catalog.");
        let name = SYNONYMS.iter().find(|it| it.0 == name).map_or(name, |it| it.1).to_owned();
        let call = Call { name, has_filter: filter.is_some(), ..Call::default() };
        let (mut nulls, is_within_group) = (*null_treatment, !within_group.is_empty());
        let mut written = Self {
            call,
            args: &[],
            filter: filter.as_deref(),
            order: within_group,
            is_within_group,
        };
        if let ast::FunctionArguments::List(ast::FunctionArgumentList {
            duplicate_treatment,
            args,
            clauses,
        }) = args
        {
            written.args = args;
            written.call.is_distinct =
                *duplicate_treatment == Some(ast::DuplicateTreatment::Distinct);
            for clause in clauses {
                match clause {
                    FunctionArgumentClause::OrderBy(keys) if written.order.is_empty() => {
                        written.order = keys
                    }
                    FunctionArgumentClause::IgnoreOrRespectNulls(it) if nulls.is_none() => {
                        nulls = Some(*it)
                    }
                    other => return unsupported(format!("{other} in this call")),
                }
            }
        }
        written.call.ignores_nulls = nulls.map(|it| it == ast::NullTreatment::IgnoreNulls);
        if written.call.name == "any_value" {
            (written.call.name, written.call.ignores_nulls) =
                ("first_value".to_owned(), Some(true));
        }
        Ok(written)
    }
}

impl Binder<'_> {
    pub(super) fn call(&mut self, function: &ast::Function) -> Result<Expr> {
        if let Some(built) = self.json_constructor(function)? {
            return Ok(built);
        }
        let written = Written::of(function)?;
        let name = written.call.name.clone();
        if let (super::IN_DIALECT, [_, named]) = (name.as_str(), written.args)
            && let Some(rules) = Rules::named(named.to_string().trim_matches('\''))
        {
            return self.in_dialect(rules, |binder| binder.written_call(function, written));
        }
        if let Some(action) = self.merge_action_for(&name, written.args) {
            return Ok(action);
        }
        let result = self.written_call(function, written)?;
        Ok(self.typed_result(&name, result))
    }

    fn written_call(&mut self, function: &ast::Function, written: Written<'_>) -> Result<Expr> {
        let name = written.call.name.clone();
        if let ast::FunctionArguments::Subquery(query) = &function.args {
            refuse(&[(name != "array", "a subquery without parentheses as an argument")])?;
            return self.array_subquery(query);
        }
        let clause = self.level().clause;
        if let [FunctionArg::Unnamed(FunctionArgExpr::Expr(value))] = written.args {
            let single = Clause { name: "an assignment", allows_sets: false, ..clause };
            match name.as_str() {
                super::SINGLE_VALUE => return self.expr_in(single, value),
                crate::markers::UNSIZED => return self.expr(value).map(|it| self.mark_value(it)),
                _ => {}
            }
        }
        let kind = self.catalog.function(&name);
        match (kind, &function.over) {
            (Err(unknown), Some(_)) => Err(unknown),
            (Ok(FunctionKind::Scalar | FunctionKind::Volatile), Some(_)) => invalid(format!(
                "OVER specified, but {name} is not a window function or an aggregate"
            )),
            (Ok(_), Some(_)) if !clause.allows_windows => {
                invalid(format!("window functions are not allowed in {}", clause.name))
            }
            (Ok(_), Some(window)) => {
                refuse(&[(
                    !written.order.is_empty(),
                    "ORDER BY or WITHIN GROUP in a window function's arguments",
                )])?;
                let inner =
                    Clause { allows_aggregates: true, ..Clause::plain("a window function") };
                self.within(Clause { prefers_aliases: clause.prefers_aliases, ..inner }, |binder| {
                    let (call, args) = binder.operands(written)?;
                    binder.window_call(call, args, window)
                })
            }
            (Ok(kind), None)
                if written.is_within_group
                    && super::hypothetical::RANKS.contains(&name.as_str()) =>
            {
                self.aggregate(written, kind)
            }
            (Ok(FunctionKind::Window), None) => {
                invalid(format!("window function {name} requires an OVER clause"))
            }
            (Ok(kind @ (FunctionKind::Aggregate | FunctionKind::OrderedSet)), None) => {
                self.aggregate(written, kind)
            }
            (kind, None) => {
                let Call { is_distinct, has_filter, ignores_nulls, .. } = written.call;
                if is_distinct || has_filter || ignores_nulls.is_some() || !written.order.is_empty()
                {
                    return kind.and(invalid(format!("{name} is not an aggregate function")));
                }
                // PostgreSQL reserves `user`, but a column here may have that name.
                if kind.is_err()
                    && function.args == ast::FunctionArguments::None
                    && !name.starts_with("localtime")
                {
                    return self.name(&parts_of(&function.name)?);
                }
                let (call, args) = self.operands(written)?;
                let mut value = self.scalar(call, args)?;
                if self.is_stored() && !self.is_postgresql() && function.name.0.len() == 1 {
                    as_array(&mut value);
                }
                Ok(value)
            }
        }
    }

    /// Binds the arguments and the filter.
    fn operands(
        &mut self,
        Written { mut call, args, filter, .. }: Written<'_>,
    ) -> Result<(Call, Vec<Expr>)> {
        let counted = match args {
            _ if call.name != "count" => None,
            [] | [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)] if !call.is_distinct => {
                Some(Expr::integer(1))
            }
            [FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(table))]
                if !call.is_distinct =>
            {
                Some(self.range(&parts_of(table)?)?.presence.map_or(Expr::integer(1), Expr::from))
            }
            _ => None,
        };
        call.star = counted.is_some().then(|| args.iter().map(ToString::to_string).collect());
        let mut values;
        (call.arguments, values) = match counted {
            Some(value) => (vec![None], vec![value]),
            None if call.name == "row" => self.row_fields(args)?,
            None => self.arguments(args)?,
        };
        if takes_arrays(&call.name) {
            values.iter_mut().for_each(as_array);
        }
        if call.name.starts_with("json") || call.name.contains("to_json") {
            self.all_rows_to_json(&mut values);
        }
        values.extend(self.exprs(filter)?);
        Ok((call, values))
    }

    /// Returns the parameter that each argument names, and their values.
    pub(super) fn arguments(
        &mut self,
        args: &[FunctionArg],
    ) -> Result<(Vec<Option<String>>, Vec<Expr>)> {
        let bound =
            args.iter().map(|argument| {
                let (name, value) = match argument {
                    FunctionArg::Unnamed(value) => (None, value),
                    FunctionArg::Named { name, arg, operator: _ }
                    | FunctionArg::ExprNamed {
                        name: ast::Expr::Identifier(name),
                        arg,
                        operator: _,
                    } => (Some(name.value.clone()), arg),
                    FunctionArg::ExprNamed { .. } => {
                        return unsupported(format!("the argument {argument}"));
                    }
                };
                match value {
                    FunctionArgExpr::Expr(value) => Ok((name, self.expr(value)?)),
                    FunctionArgExpr::QualifiedWildcard(table) => {
                        Ok((name, self.whole_row(&self.range(&parts_of(table)?)?)))
                    }
                    _ => invalid("* is an argument only in count(*)"),
                }
            });
        bound.collect()
    }

    pub(super) fn call_order(&mut self, keys: &[ast::OrderByExpr]) -> Result<Vec<SortKey>> {
        keys.iter().map(|key| Ok((self.expr(&key.expr)?, order_of(key)?))).collect()
    }

    pub(super) fn scalar(&mut self, mut call: Call, mut args: Vec<Expr>) -> Result<Expr> {
        if call.arguments.pop_if(|it| it.as_deref() == Some(crate::markers::VARIADIC)).is_some() {
            return self.variadic(call, args);
        }
        let now = |to| Expr::call("now", []).cast(to);
        Ok(match (call.name.as_str(), &mut args[..]) {
            ("localtimestamp", []) => now(DataType::Timestamp(TimeUnit::Nanosecond, None)),
            ("localtime", []) => now(DataType::Time64(TimeUnit::Nanosecond)),
            ("current_time" | "current_timestamp" | "localtime" | "localtimestamp", [digits]) => {
                super::precisions::current_time(&call.name, digits)?
            }
            ("random", [low, high]) => {
                let random = self.scalar(Call::named("uuid", 0), Vec::new())?;
                Expr::call("random_between", [low.take(), high.take(), random])
            }
            ("mod", [left, right]) => left.take().binary(BinaryOperator::Modulo, right.take()),
            ("age", [since]) => Expr::call("age", [Expr::call("current_date", []), since.take()]),
            // The first revision has no settings of applications, whose names have a dot.
            ("current_setting", [name, ..]) if self.options.revision == Revision::First => {
                let dot = Expr::call("strpos", [name.clone(), Expr::text(".")]);
                *name = Expr::case([dot.equals(Expr::integer(0)), name.take()]);
                Kind::Call(Box::new(call)).of(args)
            }
            ("array_dims", [_]) if self.is_postgresql() => Expr::call("array_bounds", args),
            // There is no year zero.
            ("make_date", [year, _, _]) if self.is_postgresql() => {
                *year = Expr::call("iso_year", [year.take()]);
                Kind::Call(Box::new(call)).of(args)
            }
            ("int2" | "int4" | "int8" | "float4" | "float8" | "bool" | "text", [value]) => {
                use ast::DataType::{Bool, Float4, Float8, Int2, Int4, Int8, Text};
                let mut types =
                    [Int2(None), Int4(None), Int8(None), Float4, Float8, Bool].into_iter();
                self.convert(
                    value.take(),
                    &types
                        .find(|it| it.to_string().eq_ignore_ascii_case(&call.name))
                        .unwrap_or(Text),
                    false,
                )?
            }
            ("jsonb_contains", [whole, part]) | ("jsonb_contained", [part, whole]) => {
                Expr::call("json_contains", [whole.take(), part.take()])
            }
            ("date", [value]) => value.take().cast(DataType::Date32),
            (name @ ("gen_random_uuid" | "uuidv4" | "uuidv7"), []) => {
                let mut text = self.scalar(Call::named("uuid", 0), Vec::new())?;
                if name == "uuidv7" {
                    text = self.scalar(Call::named("uuid_with_time", 1), vec![text])?;
                }
                Kind::Format { to: TextFormat::Uuid, is_array: false }.of([text])
            }
            (name, _) if is_set_function(name) => {
                refuse(&[(
                    call.arguments.iter().any(Option::is_some),
                    "a named argument of a set-returning function",
                )])?;
                self.set_call(name, args)?
            }
            (super::IN_DIALECT | crate::ASSIGN, _) => Kind::Call(Box::new(call)).of(args),
            (name, _) => {
                call.is_volatile = self.catalog.function(name)? == FunctionKind::Volatile;
                self.on_catalog_types(Kind::Call(Box::new(call)).of(args))
            }
        })
    }

    fn aggregate(&mut self, written: Written<'_>, kind: FunctionKind) -> Result<Expr> {
        let (keys, is_within_group) = (written.order, written.is_within_group);
        let ((mut call, mut args), order) = self
            .within(Clause::plain("an aggregate function"), |binder| {
                Ok((binder.operands(written)?, binder.call_order(keys)?))
            })?;
        match (kind, &order[..]) {
            (_, []) => {}
            (FunctionKind::Window, _) => return self.hypothetical(&call, args, &order),
            // The sort key is the first argument.
            (FunctionKind::OrderedSet, [(key, _)])
                if is_within_group || call.arguments.len() < 2 =>
            {
                call.arguments.insert(0, None);
                args.insert(0, key.clone());
            }
            (FunctionKind::OrderedSet, [(key, _)]) => args[0] = key.clone(),
            (FunctionKind::OrderedSet, _) => {
                return invalid(format!("{} takes one sort key", call.name));
            }
            _ if is_within_group => return invalid(format!("{} takes no WITHIN GROUP", call.name)),
            _ => {}
        }
        let mut expr = Kind::Aggregate(Box::new(call)).of(args);
        expr.add_order(&order);
        self.add_aggregate(expr)
    }

    /// Adds an aggregate to the innermost query whose columns it reads.
    pub(super) fn add_aggregate(&mut self, expr: Expr) -> Result<Expr> {
        let read = Vec::from_iter(expr.columns().into_iter().map(|id| &self.columns[id]));
        let level = read.iter().map(|it| it.level).max().unwrap_or(self.levels.len());
        let clause = self.levels[level - 1].clause;
        if !clause.allows_aggregates {
            return invalid(format!("aggregate functions are not allowed in {}", clause.name));
        }
        if read.iter().any(|it| it.level == level && it.call.is_some()) {
            return invalid("aggregate function calls cannot be nested");
        }
        Ok(self.result_of(expr, level))
    }

    /// Adds an aggregate or a window function to the query at a level, and returns its column.
    pub(super) fn result_of(&mut self, call: Expr, level: usize) -> Expr {
        let sql_type = self.type_of(&call);
        let query = &mut self.levels[level - 1];
        let calls = if matches!(call.kind, Kind::Window(_)) {
            &mut query.windows
        } else {
            &mut query.aggregates
        };
        if let Some((id, _)) = calls.iter().find(|(_, other)| *other == call && !call.is_volatile())
        {
            return (*id).into();
        }
        let id = self.columns.add(&format!("{}()", call.function()), sql_type, level);
        self.columns[id].call = Some(call.clone());
        calls.push((id, call));
        id.into()
    }
}
