//! The last pass over a plan. It types each column, and replaces each expression by its typed form.

use std::collections::BTreeMap;

use std::sync::Arc;

use alluvium_rows::formatted::canonical_text;
use alluvium_types::Revision;
use arrow::datatypes::{DataType, Field};

use super::alternatives::read_as_numbers;
use super::numbers;
use super::times::{is_date, is_timestamp};
use super::value::{Class, Value, has};
use super::{Types, comparisons};
use crate::bind::Options;
use crate::catalog::Catalog;
use crate::columns::{ColumnId, Columns};
use crate::error::{Result, unsupported};
use crate::expr::{Expr, Kind};
use crate::rel::{Computed, Op, Rel};
use crate::sql_type::SqlType;

pub(crate) struct Coercion<'a> {
    pub(crate) catalog: &'a dyn Catalog,
    pub(crate) columns: &'a mut Columns,
    pub(crate) options: &'a Options,
    /// See [`Types::is_condition`].
    pub(crate) is_condition: bool,
    /// The columns of the first term of each recursive query.
    pub(crate) first_terms: BTreeMap<usize, Vec<ColumnId>>,
}

/// Returns the value of each column of an input of a set operation.
pub(super) fn values_of(input: &Rel) -> Vec<Expr> {
    match &input.op {
        Op::Project(list) => list.iter().map(|(id, it)| written(*id, it)).collect(),
        _ => input.columns().into_iter().map(Expr::from).collect(),
    }
}

/// Returns a value whose type depends on its place, or else its column.
fn written(id: ColumnId, value: &Expr) -> Expr {
    match value.kind {
        Kind::Literal(_) | Kind::Parameter(_) | Kind::Coerced => value.clone(),
        _ => id.into(),
    }
}

/// Collects the lists that compute the rows of an input of a set operation.
fn lists_of<'r>(input: &'r mut Rel, lists: &mut Vec<&'r mut Vec<Computed>>) {
    match &mut input.op {
        Op::Project(list) => lists.push(list),
        Op::UnionAll | Op::Distinct => input.inputs.iter_mut().for_each(|it| lists_of(it, lists)),
        _ => {}
    }
}

impl Types<'_> {
    /// Returns the type of each column of a union of some inputs.
    pub(crate) fn of_union(&self, inputs: &[Rel]) -> Vec<SqlType> {
        let rows = Vec::from_iter(inputs.iter().map(values_of));
        let of_column = |nth: usize| {
            let mut values = Vec::from_iter(rows.iter().map(|row| self.sample(&row[nth])));
            self.of_set_column(&mut values)
        };
        (0..rows[0].len()).map(of_column).collect()
    }

    fn of_set_column(&self, values: &mut [Value]) -> SqlType {
        let has_untyped = values.iter().any(|it| it.own == SqlType::Unknown);
        let common = self.unify_column(values);
        for null in values.iter_mut().filter(|it| it.expr == Expr::NULL) {
            null.cast_to(&common.data_type());
        }
        if has_untyped { common.implied() } else { common }
    }
}

impl Coercion<'_> {
    pub(super) fn types(&self) -> Types<'_> {
        let types = Types::new(self.catalog, self.columns, self.options);
        Types { is_condition: self.is_condition, ..types }
    }

    /// Types a plan, some of whose columns are assigned to those of a table.
    pub(crate) fn plan(
        &mut self,
        rel: &mut Rel,
        assigned: BTreeMap<ColumnId, SqlType>,
    ) -> Result<()> {
        if self.columns.has_parameters() {
            // Parameters take the types of columns, and the expressions over them follow.
            self.columns.are_parameters_typed = false;
            self.rel(&mut rel.clone())?;
            self.parameters(rel, assigned);
            self.columns.are_parameters_typed = true;
        }
        self.rel(rel)
    }

    pub(crate) fn expr(&mut self, expr: &mut Expr) -> Result<()> {
        self.converted(expr, |_, _| {}).map(drop)
    }

    /// Types the arguments of a table function. Returns `None` if the catalog has no such series.
    pub(crate) fn arguments(&mut self, function: &str, args: &[Expr]) -> Result<Option<Vec<Expr>>> {
        let mut values =
            args.iter().map(|it| self.value(it.clone())).collect::<Result<Vec<_>>>()?;
        let is_series = matches!(function, "generate_series" | "range");
        let are_fractions = is_series && self.types().series(&mut values);
        let is_local =
            function == "generate_series" && super::series::local_series(&values).is_some();
        Ok((!are_fractions && !is_local).then(|| values.into_iter().map(|it| it.expr).collect()))
    }

    fn subqueries(&mut self, expr: &mut Expr) -> Result<()> {
        if let Kind::Subquery(_, rel) = &mut expr.kind {
            self.rel(rel)?;
        }
        expr.args.iter_mut().try_for_each(|arg| self.subqueries(arg))
    }

    fn value(&mut self, mut expr: Expr) -> Result<Value> {
        self.subqueries(&mut expr)?;
        self.types().typed(expr)
    }

    /// Types an expression, and converts it for its place. Returns the type that it then has.
    fn converted(
        &mut self,
        expr: &mut Expr,
        convert: fn(Types<'_>, &mut Value),
    ) -> Result<SqlType> {
        let mut value = self.value(expr.take())?;
        convert(self.types(), &mut value);
        let own = value.resolved();
        *expr = value.expr;
        Ok(own)
    }

    fn each<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
        convert: fn(Types<'_>, &mut Value),
    ) -> Result<()> {
        exprs.into_iter().try_for_each(|it| self.converted(it, convert).map(drop))
    }

    fn rel(&mut self, rel: &mut Rel) -> Result<()> {
        match rel.op {
            Op::Recursive { id, .. } => return self.recursion(id, &mut rel.inputs),
            Op::UnionAll => return self.union(rel),
            _ => rel.inputs.iter_mut().try_for_each(|input| self.rel(input))?,
        }
        match &mut rel.op {
            Op::Project(list) | Op::Extend(list) => self.list(list)?,
            Op::Window(calls) => {
                self.list(calls)?;
                let keys = self.computed_keys(calls);
                if !keys.is_empty() {
                    let shown = rel.columns();
                    rel.inputs[0].add(Op::Extend, keys);
                    *rel = rel.take().keep(shown);
                }
            }
            Op::Unnest(arrays) => {
                for (id, array) in arrays {
                    self.columns[*id].sql_type = self.converted(array, |_, _| {})?.element();
                }
            }
            Op::Aggregate(aggregate) => {
                self.list(&mut aggregate.keys)?;
                self.list(&mut aggregate.calls)?;
                for (id, _) in aggregate.keys.iter().filter(|it| it.1.as_column() != Some(it.0)) {
                    self.columns[*id].sql_type = self.columns[*id].sql_type.clone().implied();
                }
            }
            Op::Sort(keys) => self.each(keys.iter_mut().map(|it| &mut it.0), |types, key| {
                types.key_documents(std::slice::from_mut(key), true);
            })?,
            Op::Filter(all) | Op::Join(_, all) => {
                self.each(all, |_, it| it.read_as(&DataType::Boolean))?;
            }
            Op::Limit { offset, count } => {
                self.each(offset.iter_mut().chain(count), |_, it| it.read_as(&DataType::Int64))?;
            }
            Op::Values { columns, rows } => self.values(columns, rows)?,
            Op::WorkTable { id, columns } => {
                for (own, first) in
                    columns.iter().zip(self.first_terms.get(id).into_iter().flatten())
                {
                    // The step may return any text.
                    self.columns[*own].sql_type = self.columns[*first].sql_type.clone().implied();
                }
            }
            Op::Intersect { keys, .. } | Op::Except { keys, .. } => {
                *keys = self.matched(&mut rel.inputs)?;
            }
            _ => {}
        }
        self.group_documents(rel);
        Ok(())
    }

    fn list(&mut self, list: &mut [Computed]) -> Result<()> {
        for (id, value) in list.iter_mut().filter(|(id, value)| value.as_column() != Some(*id)) {
            self.columns[*id].sql_type = self.converted(value, |_, _| {})?;
        }
        Ok(())
    }

    /// Replaces the keys of windows that are sums by columns, and returns those. An engine may
    /// fail to see that rows are sorted by a date plus a column.
    fn computed_keys(&mut self, calls: &mut [Computed]) -> Vec<Computed> {
        let mut list: Vec<Computed> = Vec::new();
        for (_, Expr { kind, args }) in calls {
            let Kind::Window(call) = kind else { continue };
            let keys = args.iter_mut().skip(call.arguments.len() + usize::from(call.has_filter));
            for key in keys.filter(|it| {
                !it.is_constant() && it.any(&mut |part| matches!(part.kind, Kind::Binary(_)))
            }) {
                let known = list.iter().find(|it| it.1 == *key).map(|it| it.0);
                let id = known.unwrap_or_else(|| self.columns.hidden("key"));
                let value = std::mem::replace(key, id.into());
                list.extend(known.is_none().then_some((id, value)));
            }
        }
        list
    }

    fn values(&mut self, columns: &[ColumnId], rows: &mut [Vec<Expr>]) -> Result<()> {
        for (nth, id) in columns.iter().enumerate() {
            let cells = rows.iter_mut().map(|row| {
                // In the first revision, a `numeric` in `VALUES` has the size of a column.
                if let (Kind::Cast { to, .. }, Revision::First, true) =
                    (&mut row[nth].kind, self.options.revision, self.types().is_postgresql())
                {
                    Arc::make_mut(to).set_name("");
                }
                self.value(row[nth].take())
            });
            let mut cells = cells.collect::<Result<Vec<_>>>()?;
            read_as_numbers(&mut cells);
            if self.types().is_postgresql() {
                cells.iter_mut().for_each(|it| it.own = it.own.clone().settled());
            } else if has(&cells, Class::Decimal) {
                // Stored views have the digits of a double for a fraction beside a decimal.
                for cell in cells.iter_mut().filter(|it| it.own.is(DataType::is_floating)) {
                    let to = numbers::Digits::of(&cell.data_type()).decimal(numbers::NARROW);
                    numbers::cast_exactly(std::slice::from_mut(cell), &to);
                }
            }
            // Every revision takes a `real` for the numbers beside one here.
            let common =
                Types { revision: Revision::Second, ..self.types() }.unify_column(&mut cells);
            // Text beside a number is read as one.
            let number = cells.iter().map(|it| &it.own).find(|it| it.is(DataType::is_numeric));
            self.columns[*id].sql_type =
                number.filter(|_| common.is_text()).cloned().unwrap_or(common);
            rows.iter_mut().zip(cells).for_each(|(row, cell)| row[nth] = cell.expr);
        }
        Ok(())
    }

    /// Types the inputs of a chain of unions, which then get their common types at once.
    fn union_inputs(&mut self, rel: &mut Rel) -> Result<()> {
        rel.inputs.iter_mut().try_for_each(|input| match input.op {
            Op::UnionAll => self.union_inputs(input),
            _ => self.rel(input),
        })
    }

    fn union(&mut self, rel: &mut Rel) -> Result<()> {
        self.union_inputs(rel)?;
        self.unify_inputs(&mut rel.inputs, |_| true)
    }

    /// Gives the columns of the inputs of a set operation their common types, where that is needed.
    fn unify_inputs(&mut self, inputs: &mut [Rel], is_needed: fn(&[Value]) -> bool) -> Result<()> {
        let (result, mut lists) = (inputs[0].columns(), Vec::new());
        inputs.iter_mut().for_each(|it| lists_of(it, &mut lists));
        lists.retain(|list| list.len() == result.len());
        for (nth, id) in result.into_iter().enumerate() {
            let mut values = Vec::from_iter(lists.iter_mut().map(|list| self.take(&mut list[nth])));
            let mut common = SqlType::Unknown;
            if is_needed(&values) {
                comparisons::check_alternatives(&values)?;
                common = self.types().of_set_column(&mut values);
            }
            for (list, value) in lists.iter_mut().zip(values) {
                self.columns[list[nth].0].sql_type = value.resolved();
                list[nth].1 = value.expr;
            }
            if common != SqlType::Unknown {
                self.columns[id].sql_type = common;
            }
        }
        Ok(())
    }

    /// Takes the value of a column that is typed.
    fn take(&self, (id, value): &mut Computed) -> Value {
        let is_untyped = value.as_text().is_some() || *value == Expr::NULL;
        let own = if is_untyped { SqlType::Unknown } else { self.columns[*id].sql_type.clone() };
        Value { expr: value.take(), own }
    }

    /// Returns the pairs of values by which `INTERSECT` or `EXCEPT` matches rows.
    fn matched(&mut self, inputs: &mut [Rel]) -> Result<Vec<Expr>> {
        if self.types().is_revised() && inputs.iter().all(|it| matches!(it.op, Op::Project(_))) {
            // The result has values of the left input, so its decimals keep their places.
            self.unify_inputs(inputs, |values| {
                values.windows(2).any(|it| {
                    it[0].own.for_library() != it[1].own.for_library()
                        || it[0].class() != Class::Decimal
                }) && !values.iter().any(|it| it.own.is_text() || it.own.is(DataType::is_binary))
                    || values.iter().any(|it| it.own == SqlType::Unknown)
            })?;
        }
        let mut keys = Vec::new();
        for pair in inputs[0].columns().into_iter().zip(inputs[1].columns()) {
            let value =
                |id: ColumnId| Value { expr: id.into(), own: self.columns[id].sql_type.clone() };
            let mut both = [value(pair.0), value(pair.1)];
            self.types().compare(&mut both, false)?;
            keys.extend(both.map(|it| it.expr));
        }
        Ok(keys)
    }

    /// The step reads the previous rows in the types of the first term, and is cast to those.
    fn recursion(&mut self, id: usize, terms: &mut [Rel]) -> Result<()> {
        self.rel(&mut terms[0])?;
        self.first_terms.insert(id, terms[0].columns());
        self.rel(&mut terms[1])?;
        let (first, Op::Project(step)) = (terms[0].columns(), &mut terms[1].op) else {
            return Ok(());
        };
        for (own, next) in first.into_iter().zip(step) {
            let (to, mut value) = (self.columns[own].sql_type.clone(), self.take(next));
            if to.is(is_date) && value.own.is(is_timestamp) && is_computed(&value.expr) {
                return unsupported(
                    "a recursive query whose date or timestamp column changes its type; \
                     cast the column to TIMESTAMP in both terms",
                );
            }
            if let Some(format) = to.format().filter(|_| self.types().is_revised())
                && let Some(Ok(text)) = value.string().map(|it| canonical_text(it, format))
            {
                value = Value::text(text);
            }
            if value.class() == Class::Float && to == SqlType::APPROXIMATE {
                self.columns[own].sql_type = SqlType::DOUBLE;
            }
            self.columns[own].sql_type =
                self.columns[own].sql_type.clone().unsized_if(value.own.is_unsized());
            if to.is(is_timestamp) && value.class() == Class::Integer {
                // It counts the units of the timestamp, and not seconds as a written cast does.
                value.cast_to(&to.data_type());
            }
            if to.data_type() != value.data_type()
                && to != SqlType::Unknown
                && !matches!(to, SqlType::Row(_))
            {
                value = self.types().cast(
                    value,
                    &Field::new("", to.data_type(), true).into(),
                    false,
                )?;
            }
            self.columns[next.0].sql_type = value.resolved();
            next.1 = value.expr;
        }
        Ok(())
    }
}

fn is_computed(value: &Expr) -> bool {
    !matches!(value.kind, Kind::Cast { .. } | Kind::Column(_))
}
