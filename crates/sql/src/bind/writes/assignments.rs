//! The values that a write gives to columns: `SET`, `DEFAULT`, and the rows of `VALUES`.

use std::borrow::Cow;

use alluvium_rows::formatted::format_of;
use arrow::datatypes::{DataType, FieldRef};
use sqlparser::ast::{self, AssignmentTarget, Expr as Syntax, UnaryOperator, Value};

use super::target::{ColumnList, Target};
use crate::bind::Binder;
use crate::bind::query::Output;
use crate::bind::scope::Clause;
use crate::error::{Result, malformed, refuse, unsupported};
use crate::expr::{Expr, Kind, Literal};
use crate::markers;
use crate::rel::Rel;
use crate::sql_type::SqlType;
use crate::types::unrounded_numeric;

/// The catalog's function for a value on its way into a column. `assign_to_column(value)` keeps a
/// number exact; `assign_to_column(value, 'column', 'type')` also converts it.
pub const ASSIGN: &str = "assign_to_column";

/// The digits that survive the way through a double.
const DOUBLE_DIGITS: usize = 15;

/// The values of some columns of a row.
#[derive(Default)]
pub(super) struct Assigned {
    pub(super) values: Vec<(String, Expr)>,
    /// The subqueries of `SET (a, b) = (SELECT ..)`. The values read the only row of each.
    pub(super) subqueries: Vec<Rel>,
}

/// Returns whether a column could lose digits of a number that became a double first.
pub(crate) fn keeps_digits(column: &DataType) -> bool {
    (column.is_numeric() || column.is_string()) && *column != DataType::Float64
}

/// With quotes it is a name.
pub(super) fn is_keyword_default(word: &ast::Ident) -> bool {
    word.quote_style.is_none() && word.value.eq_ignore_ascii_case("default")
}

fn is_default(value: &Syntax) -> bool {
    match value {
        Syntax::Nested(inner) => is_default(inner),
        Syntax::Identifier(word) => is_keyword_default(word),
        _ => false,
    }
}

fn is_constant(value: &Syntax) -> bool {
    match value {
        Syntax::Value(_) => true,
        Syntax::UnaryOp { expr, .. } | Syntax::Cast { expr, .. } | Syntax::Nested(expr) => {
            is_constant(expr)
        }
        _ => false,
    }
}

#[derive(PartialEq, Eq)]
enum Shape<'a> {
    Null,
    Text,
    Boolean,
    Integer { is_short: bool },
    Fraction { is_short: bool },
    Cast(&'a ast::DataType),
    Other,
}

fn shape(value: &Syntax) -> Shape<'_> {
    match value {
        Syntax::Value(value) => match &value.value {
            Value::Null => Shape::Null,
            Value::SingleQuotedString(_)
            | Value::EscapedStringLiteral(_)
            | Value::DollarQuotedString(_) => Shape::Text,
            Value::Boolean(_) => Shape::Boolean,
            Value::Number(text, _) => {
                let is_short = text.bytes().filter(u8::is_ascii_digit).count() <= DOUBLE_DIGITS
                    && !text.contains(['e', 'E']);
                match text.parse::<i64>() {
                    Ok(_) => Shape::Integer { is_short },
                    Err(_) => Shape::Fraction { is_short },
                }
            }
            _ => Shape::Other,
        },
        Syntax::UnaryOp { op: UnaryOperator::Minus, expr }
            if matches!(**expr, Syntax::Value(_)) =>
        {
            shape(expr)
        }
        Syntax::Cast { data_type: ast::DataType::BigInt(_), .. } => {
            Shape::Integer { is_short: false }
        }
        Syntax::Cast { data_type, .. } => Shape::Cast(data_type),
        _ => Shape::Other,
    }
}

/// Returns whether the cells of a column lose nothing in their common type.
fn have_one_type(cells: &[&Syntax], to: &DataType) -> bool {
    let shapes = || cells.iter().map(|cell| shape(cell)).filter(|shape| *shape != Shape::Null);
    let is_short = |shape| {
        matches!(shape, Shape::Integer { is_short: true } | Shape::Fraction { is_short: true })
    };
    match shapes().next() {
        _ if cells.len() == 1 => true,
        _ if (*to == DataType::Float64 || to.is_decimal()) && shapes().all(is_short) => true,
        None => true,
        Some(Shape::Integer { .. }) => shapes().all(|shape| matches!(shape, Shape::Integer { .. })),
        Some(Shape::Fraction { .. } | Shape::Other) => false,
        Some(first) => shapes().all(|shape| shape == first),
    }
}

/// Returns the type to which each cell of a column can be converted by itself.
fn cell_type(to: &DataType, cells: &[&Syntax]) -> Option<DataType> {
    let is_literal = |cell: &&Syntax| matches!(cell, Syntax::Value(it) if it.value != Value::Null);
    match to {
        _ if !to.is_nested() || alluvium_rows::vector::dimensions(to).is_some() => Some(to.clone()),
        // Text and arrays have no common type. The text of a type cannot hold a field id.
        DataType::List(element) if cells.iter().any(is_literal) => {
            Some(DataType::new_list(cell_type(element.data_type(), cells)?, true))
        }
        _ => None,
    }
}

/// Returns the values of `(a, b)` or `ROW(a, b)`.
fn row_values(row: &Syntax) -> Result<Vec<&Syntax>> {
    match row {
        Syntax::Tuple(values) => Ok(values.iter().collect()),
        Syntax::Nested(value) => Ok(vec![value]),
        _ => markers::arguments(row, "row").map_or_else(
            || unsupported("this source of SET with a column list; list the values"),
            Ok,
        ),
    }
}

/// Returns the subscripts and the value of an assignment that has [`markers::ELEMENT`].
fn assigned_element(written: &Syntax) -> Option<(Vec<&Syntax>, Syntax)> {
    let Syntax::BinaryOp { left, op: op @ ast::BinaryOperator::Or, right } = written else {
        return None;
    };
    if let Some(index) = markers::arguments(left, markers::ELEMENT) {
        return Some((index, right.as_ref().clone()));
    }
    let (index, first) = assigned_element(left)?;
    Some((index, Syntax::BinaryOp { left: first.into(), op: op.clone(), right: right.clone() }))
}

fn check_count(columns: usize, values: usize) -> Result<()> {
    match columns == values {
        true => Ok(()),
        false => malformed("the number of columns does not match that of values"),
    }
}

impl Binder<'_> {
    /// Adds to a value what the engine cannot do when it converts that for a column.
    pub(in crate::bind) fn keep_exact(&self, value: &mut Expr, column: &FieldRef) {
        use Literal::{Decimal, Double, Unsigned};
        let is_printed = |own: SqlType| own.is_unsized() || 0 < own.depth();
        if self.is_postgresql()
            && *column.data_type() == DataType::Utf8
            && format_of(column).is_none()
            && !matches!(value.kind, Kind::Literal(_))
            && value.function() != crate::IN_DIALECT
            && is_printed(self.type_of(value))
        {
            *value = value.take().cast(DataType::Utf8);
        } else if keeps_digits(column.data_type())
            && value.any(&mut |it| {
                matches!(it.kind, Kind::Literal(Decimal { .. } | Double(_) | Unsigned(_)))
            })
        {
            *value = Expr::call(ASSIGN, [value.take()]);
        }
    }

    /// Binds something in which `DEFAULT` is refused, unless it is a whole value.
    pub(super) fn with_default_reserved<T>(&mut self, bind: impl FnOnce(&mut Self) -> T) -> T {
        let outside = std::mem::replace(&mut self.write.reserves_default, true);
        let bound = bind(self);
        self.write.reserves_default = outside;
        bound
    }

    /// Binds a value of one row.
    fn value_for(
        &mut self,
        target: &Target,
        column: &FieldRef,
        mut written: Cow<'_, Syntax>,
        overrides: bool,
    ) -> Result<(String, Expr)> {
        if is_default(&written) {
            written = Cow::Owned(self.default_of(target, column)?);
        } else {
            self.check_assignable(target, column.name(), overrides)?;
        }
        let clause = Clause { allows_windows: true, ..Clause::plain("an assignment") };
        if let Some((index, value)) = assigned_element(&written) {
            let whole =
                target.qualifier.iter().chain([column.name()]).map(ast::Ident::new).collect();
            let whole = Syntax::CompoundIdentifier(whole);
            let operands = [&whole, &value].into_iter().chain(index);
            let operands = self.within(clause, |binder| binder.exprs(operands))?;
            return Ok((column.name().clone(), self.with_element(column, operands)?));
        }
        let mut value = self.with_default_reserved(|binder| binder.expr_in(clause, &written))?;
        self.keep_exact(&mut value, column);
        Ok((column.name().clone(), value))
    }

    /// Returns an array or a document with another element, from those two and the subscripts.
    fn with_element(&self, column: &FieldRef, mut operands: Vec<Expr>) -> Result<Expr> {
        match self.type_of(&operands[0]) {
            own if own.is_document() => Ok(Expr::call("jsonb_assign", operands)),
            own if own.depth() == 1 && operands.len() == 3 => {
                let (mut element, value) = (own.element(), operands.remove(1));
                if own.is_unsized() {
                    operands[0] = operands[0].take().cast(unrounded_numeric(&own.data_type()));
                    element = SqlType::of(&unrounded_numeric(&element.data_type()));
                }
                let [name, to] =
                    [column.name().clone(), element.data_type().to_string()].map(Expr::text);
                operands.push(match element.format() {
                    Some(to) => Kind::Format { to, is_array: false }.of([value]),
                    None if element.is_text() => value.cast(DataType::Utf8),
                    None => Expr::call(ASSIGN, [value, name, to]),
                });
                Ok(Expr::call("array_assign", operands))
            }
            _ => unsupported(
                "a subscript of this column in SET; it takes jsonb, and arrays of one dimension",
            ),
        }
    }

    fn default_of(&mut self, target: &Target, column: &FieldRef) -> Result<Syntax> {
        self.catalog.for_writes()?.default_value(target.table.id, column.name())
    }

    /// Binds a `SET` clause.
    pub(super) fn assignments(
        &mut self,
        target: &Target,
        set: &[ast::Assignment],
        overrides: bool,
    ) -> Result<Assigned> {
        let mut all = Assigned::default();
        for ast::Assignment { target: names, value } in set {
            let (names, values) = match (names, value) {
                (AssignmentTarget::ColumnName(name), _) => {
                    (std::slice::from_ref(name), vec![value])
                }
                (AssignmentTarget::Tuple(names), Syntax::Subquery(query)) => {
                    self.assign_subquery(&mut all, target, (names, query), overrides)?;
                    continue;
                }
                (AssignmentTarget::Tuple(names), _) => (&names[..], row_values(value)?),
            };
            check_count(names.len(), values.len())?;
            for (name, value) in names.iter().zip(values) {
                let column = target.assigned_column(name)?;
                all.values.push(self.value_for(
                    target,
                    &column,
                    Cow::Borrowed(value),
                    overrides,
                )?);
            }
        }
        for (nth, (name, _)) in all.values.iter().enumerate() {
            if all.values[..nth].iter().any(|(other, _)| other == name) {
                return malformed(format!("multiple assignments to same column {name:?}"));
            }
        }
        Ok(all)
    }

    fn assign_subquery(
        &mut self,
        all: &mut Assigned,
        target: &Target,
        (names, query): (&[ast::ObjectName], &ast::Query),
        overrides: bool,
    ) -> Result<()> {
        let columns = names.iter().map(|name| target.assigned_column(name));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        columns.iter().try_for_each(|it| self.check_assignable(target, it.name(), overrides))?;
        let output = self.within(Clause::plain("an assignment"), |binder| {
            binder.with_default_reserved(|it| it.query_into(query, &columns, &mut Self::body))
        })?;
        check_count(columns.len(), output.items.len())?;
        let subquery = self.projected(output);
        let values = columns.iter().zip(subquery.columns());
        all.values.extend(values.map(|(column, id)| (column.name().clone(), id.into())));
        all.subqueries.push(subquery);
        Ok(())
    }

    /// Binds the one row of an `INSERT` in a `MERGE`.
    pub(super) fn inserted_row(
        &mut self,
        target: &Target,
        list: &ColumnList,
        row: &[Syntax],
    ) -> Result<Assigned> {
        let width = list.fields.len();
        check_count(if list.is_written { width } else { width.min(row.len()) }, row.len())?;
        let values = list.fields.iter().zip(row).map(|(column, value)| {
            self.value_for(target, column, Cow::Borrowed(value), list.overrides)
        });
        Ok(Assigned { values: values.collect::<Result<_>>()?, subqueries: Vec::new() })
    }

    /// Binds the `VALUES` of an `INSERT`, or without any its `DEFAULT VALUES`. Also returns whether
    /// they are constants.
    pub(super) fn inserted_rows(
        &mut self,
        target: &Target,
        list: &ColumnList,
        values: Option<&ast::Values>,
    ) -> Result<(Output, bool)> {
        refuse(&[(values.is_some_and(|it| it.value_keyword), "VALUE; write VALUES")])?;
        let rows = values.map(|it| it.rows.iter().map(|row| Vec::from_iter(&row.content)));
        let mut rows = rows.map_or_else(|| vec![Vec::new()], Vec::from_iter);
        let keyword = Syntax::Identifier(ast::Ident::new("DEFAULT"));
        // Without a column list, the values are those of the first columns.
        if !list.is_written {
            let missing = list.fields.len().saturating_sub(rows.first().map_or(0, Vec::len));
            rows.iter_mut().for_each(|row| row.extend(std::iter::repeat_n(&keyword, missing)));
        }
        let mut defaults = Vec::new();
        for (nth, column) in list.fields.iter().enumerate() {
            let cells = || rows.iter().filter_map(|row| row.get(nth));
            if cells().any(|it| !is_default(it)) {
                self.check_assignable(target, column.name(), list.overrides)?;
            }
            let is_needed = cells().any(|it| is_default(it));
            defaults.push(is_needed.then(|| self.default_of(target, column)).transpose()?);
        }
        for (cell, default) in rows.iter_mut().flat_map(|row| row.iter_mut().zip(&defaults)) {
            *cell = default.as_ref().filter(|_| is_default(cell)).unwrap_or(cell);
        }
        self.level().clause = Clause::plain("VALUES");
        let bound = rows.iter().map(|row| self.exprs(row.iter().copied()));
        let mut bound = bound.collect::<Result<Vec<_>>>()?;
        for (nth, column) in list.fields.iter().enumerate() {
            let written = Vec::from_iter(rows.iter().filter_map(|row| row.get(nth).copied()));
            // The engine checks what a column without a size loses of a value.
            let to = match target.type_of(column.name()).is_unsized() {
                true => Some(unrounded_numeric(column.data_type())),
                false => cell_type(column.data_type(), &written),
            };
            let to = to.filter(|_| !have_one_type(&written, column.data_type()));
            for cell in bound.iter_mut().filter_map(|row| row.get_mut(nth)) {
                if rows.len() == 1 || column.data_type().is_string() {
                    self.keep_exact(cell, column);
                }
                if let Some(to) = &to {
                    let [name, to] = [column.name().clone(), to.to_string()].map(Expr::text);
                    *cell = Expr::call(ASSIGN, [cell.take(), name, to]);
                }
            }
        }
        Ok((self.rows_of(bound)?, rows.iter().flatten().all(|it| is_constant(it))))
    }
}
