//! Column defaults. They are stored as SQL, and evaluated for each row before it is proposed.

use std::ops::ControlFlow;

use arrow::array::{ArrayRef, AsArray as _, StringArray};
use arrow::datatypes::{DataType, Field};
use arrow::error::ArrowError;
use datafusion::sql::sqlparser::ast::{CastKind, DataType as SqlType, TimezoneInfo, TypedString};
use datafusion::sql::sqlparser::ast::{Expr, Value, VisitorMut};

use alluvium_relations::sequences;
use alluvium_rows::cast::{DateOrder, cast, cast_in, holds_dates};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::sql::Statement;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_semantics::mode::{SqlMode, TextStyle};
use alluvium_sql::markers::UNSIZED;
use alluvium_sql::parser::Literal;
use alluvium_sql::parser::{Fragment, Sql, compose, parse_predicate};
use alluvium_sql::syntax::assignment::{mark_single, mark_unsized};
use alluvium_sql::syntax::calls::{self, arguments, call};
use alluvium_sql::syntax::has_subquery;
use alluvium_sql::syntax::printed;
use alluvium_sql::syntax::walk::{Walk as _, WalkMut as _};
use alluvium_sql::{DECLARED_TYPE, IN_DIALECT};
use alluvium_state_machine::record::Properties;
use alluvium_state_machine::{View, catalog};
use alluvium_system_tables::catalog::postgres::identifiers::named;
use alluvium_types::{DatasetKey, Object, Schema, SequenceDefault, SequenceId};
use alluvium_types::{Dialect, Rules};

use super::stored_dates::{cast_to_dates, rewrite_constant};
use crate::plan::Planner;

/// The defaults of some columns of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Defaults {
    columns: Vec<String>,
    /// For each of those, whether it holds dates.
    dates: Vec<bool>,
    /// The query for one row, and that whose parameter is the number of rows.
    queries: Option<[Statement; 2]>,
    /// The columns that take the next value of a sequence, which needs no query.
    sequences: Vec<(String, SequenceId)>,
    has_call: bool,
}

impl Defaults {
    /// Returns the defaults of the columns that are not among `given`.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn of(
        view: &dyn View,
        (dataset, schema): (DatasetKey, &Schema),
        given: &[String],
    ) -> Result<Self, Error> {
        let mut found = Self::default();
        if given.len() == schema.fields.len() {
            return Ok(found);
        }
        let Properties { defaults, declared_types, .. } =
            catalog::properties(view, &Object::Dataset(dataset))?;
        let mut items = Vec::new();
        let arrow = alluvium_rows::to_arrow(schema);
        for field in arrow.fields().iter().filter(|field| !given.contains(field.name())) {
            let Some(text) = defaults.get(field.name()) else { continue };
            if let Some(SequenceDefault { sequence, .. }) = SequenceDefault::of_stored(text) {
                found.sequences.push((field.name().clone(), sequence));
                continue;
            }
            let mut value =
                parsed(text, field, declared_types.get(field.name()), catalog::dialect(view)?)?;
            found.has_call |= value
                .any_expr(|it| matches!(it, Expr::Function(it) if it.name.to_string() != UNSIZED));
            mark_single(&mut value, field);
            found.columns.push(field.name().clone());
            found.dates.push(holds_dates(field.data_type()));
            items.push(compose("{} AS {}", [Fragment::expr(value), Fragment::name(field.name())]));
        }
        if !items.is_empty() {
            let items = Fragment::list(items);
            let one = compose("SELECT {}", [items.clone()]);
            let many = compose("SELECT {} FROM generate_series(1, $1)", [items]);
            let statement = |it: Fragment| {
                Sql::of_tree("(the defaults of new rows)".into(), it.into_query()).into()
            };
            found.queries = Some([one, many].map(statement));
        }
        Ok(found)
    }

    /// Returns whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.columns.is_empty() && self.sequences.is_empty()
    }

    /// Returns whether a retry may get other values.
    #[must_use]
    pub fn may_vary(&self) -> bool {
        self.has_call || !self.sequences.is_empty()
    }

    /// Returns the columns that take the next value of a sequence.
    #[must_use]
    pub fn sequences(&self) -> &[(String, SequenceId)] {
        &self.sequences
    }

    /// Returns the columns whose defaults [`Self::query`] evaluates.
    #[must_use]
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Names the columns of the result of [`Self::query`]. Text that is to become a date gets the
    /// year first, so that the `DateStyle` of the writer cannot change it.
    ///
    /// # Errors
    /// If Arrow fails.
    pub fn named(&self, values: &[ArrayRef]) -> Result<Vec<(String, ArrayRef)>, ArrowError> {
        let named =
            self.columns.iter().zip(&self.dates).zip(values).map(|((name, is_date), values)| {
                let values = match is_date {
                    true => DateOrder::default().unambiguous_values(values)?,
                    false => ArrayRef::clone(values),
                };
                Ok((name.clone(), values))
            });
        named.collect()
    }

    /// Returns the query that evaluates them for so many rows, if there are any.
    #[must_use]
    pub fn query(&self, rows: usize) -> Option<Statement> {
        let ([one, many], rows) = (self.queries.as_ref()?, rows.try_into().ok()?);
        Some(if rows == 1 {
            one.clone()
        } else {
            many.with_values(vec![Some(Literal::Integer(rows))])
        })
    }
}

/// Parses a stored default for a statement of a dialect. It keeps its own.
fn parsed(
    stored: &str,
    column: &Field,
    declared: Option<&String>,
    current: Dialect,
) -> Result<Expr, Error> {
    let (own, text) = Rules::of_stored(stored);
    let mut expr = parse_predicate(text)?.expr;
    rewrite_constant(&mut expr, holds_dates(column.data_type()), DateOrder::default());
    add_offset(&mut expr, column.data_type(), "UTC");
    mark_unsized(&mut expr, declared);
    let is_computed_text = *column.data_type() == DataType::Utf8 && !matches!(expr, Expr::Value(_));
    if is_computed_text && own == Dialect::Postgresql.into() {
        // An array and a `numeric` get PostgreSQL's text, however the default is used.
        let (kind, data_type) = (CastKind::Cast, SqlType::Text);
        expr = Expr::Cast { kind, expr: expr.into(), data_type, array: false, format: None };
    }
    Ok(in_dialect(expr, own, current))
}

/// Makes a stored expression keep its own rules in a statement of a dialect.
pub(super) fn in_dialect(expr: Expr, own: Rules, current: Dialect) -> Expr {
    match own == current.into() || matches!(expr, Expr::Value(_)) {
        true => expr,
        false => call(IN_DIALECT, vec![expr, calls::text(own.name())]),
    }
}

/// Makes each `nextval` refer to its sequence by id, so that a rename does not matter.
struct ByReference<'a>(&'a QueryScope);

impl ByReference<'_> {
    fn sequence(&self, mut argument: Vec<Expr>) -> Result<SequenceId, Error> {
        while let [Expr::Cast { expr, .. } | Expr::Nested(expr)] = &argument[..] {
            argument = vec![Expr::clone(expr)];
        }
        let name = if let [Expr::Value(it)] = &argument[..] {
            it.value.clone().into_string()
        } else {
            None
        };
        let name =
            name.ok_or_else(|| invalid("nextval() in a default needs the name of a sequence"))?;
        let (id, _) = sequences::existing(&named(&name)?, self.0)?;
        sequences::check_writer("nextval", id, self.0).map(|()| id)
    }
}

impl VisitorMut for ByReference<'_> {
    type Break = Error;

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        let Expr::Function(function) = expr else { return ControlFlow::Continue(()) };
        if function.name.to_string().trim_matches('"').eq_ignore_ascii_case("nextval") {
            match self.sequence(arguments(function).unwrap_or_default()) {
                Ok(id) => *expr = call("nextval", vec![calls::text(&id.to_string())]),
                Err(error) => return ControlFlow::Break(error),
            }
        }
        ControlFlow::Continue(())
    }
}

/// Returns what the keyword `DEFAULT` stands for in a column: NULL, unless it has another default.
pub(super) fn value(stored: Option<&str>, column: &Field, mode: &SqlMode) -> Result<Expr, Error> {
    let Some(stored) = stored else { return Ok(Expr::value(Value::Null)) };
    let mut value = parsed(stored, column, column.metadata().get(DECLARED_TYPE), mode.dialect)?;
    if mode.style == TextStyle::default() || matches!(value, Expr::Value(_)) {
        return Ok(value);
    }
    if mode.style.date_order != DateOrder::default() {
        value = cast_to_dates(value, column.data_type());
    }
    // The marker also keeps the style of the session from what it encloses.
    Ok(call(IN_DIALECT, vec![value, calls::text(mode.rules().name())]))
}

/// Returns the text to store for the default of a column; none for NULL.
pub(super) fn stored(
    (column, to): (&str, &DataType),
    value: &mut Expr,
    (planner, scope): (&Planner, &QueryScope),
) -> Result<Option<String>, Error> {
    let mode = &scope.mode;
    let is_outside = |part: &Expr| {
        matches!(part, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
            || matches!(part, Expr::Value(it) if matches!(it.value, Value::Placeholder(_)))
    };
    if has_subquery(value) || value.any_expr(is_outside) {
        let what = "cannot refer to a column, a subquery or a parameter";
        return Err(invalid(format!("the default of column {column:?} {what}")));
    }
    planner.rewrite_dates((None, scope), (value, to))?;
    if let Some(zone) = &mode.zone {
        add_offset(value, to, zone);
    }
    value.walk_mut(&mut ByReference(scope)).break_value().map_or(Ok(()), Err)?;
    if let Some(sequence) = SequenceId::all_in(&printed(value)).next()
        && *value == call("nextval", vec![calls::text(&sequence.to_string())])
    {
        return Ok(Some(SequenceDefault::new(sequence, None).stored()));
    }
    let rules = scope.stored_mode()?.rules();
    let is_null = matches!(value, Expr::Value(literal) if literal.value == Value::Null);
    Ok((!is_null).then(|| rules.stored(&printed(value))))
}

/// Returns the text to store for a default whose column gets another type, if it has to change.
///
/// A quoted literal has no type of its own, and would be parsed again as the new one. As in
/// PostgreSQL, it remains a value of the old type, which each write then converts.
pub(super) fn retyped(
    stored: &str,
    (from, to): (&DataType, &DataType),
    scope: &QueryScope,
) -> Result<Option<String>, Error> {
    if from == to || SequenceId::all_in(stored).next().is_some() {
        return Ok(None);
    }
    let (rules, text) = Rules::of_stored(stored);
    let old = parse_predicate(text)?.expr;
    let mut value = old.clone();
    let order = scope.mode.style.date_order;
    // Text becomes a date as the values of the column do.
    let becomes_date = holds_dates(to) && !holds_dates(from);
    if becomes_date && !rewrite_constant(&mut value, true, order) && order != DateOrder::default() {
        return Err(unsupported(format!(
            "converting the computed default {text} to a date while DateStyle is {}; \
             drop the default first",
            order.name()
        )));
    }
    add_offset(&mut value, from, "UTC");
    let mut inner = &value;
    while let Expr::Nested(nested) = inner {
        inner = nested;
    }
    let is_quoted = matches!(inner, Expr::Value(it) if it.value.clone().into_string().is_some());
    match (literal_type(from).filter(|_| is_quoted), &scope.mode.zone) {
        (Some(data_type), _) => {
            let (kind, expr) = (CastKind::Cast, Box::new(value));
            value = Expr::Cast { kind, expr, data_type, array: false, format: None };
        }
        (None, Some(zone)) => add_offset(&mut value, to, zone),
        (None, None) => {}
    }
    Ok((value != old).then(|| rules.stored(&printed(&value))))
}

/// Returns the SQL type of a column whose literals can mean something else in another type.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others keep their meaning, or are refused")]
fn literal_type(column: &DataType) -> Option<SqlType> {
    match column {
        DataType::Boolean => Some(SqlType::Boolean),
        DataType::Date32 => Some(SqlType::Date),
        DataType::Time64(_) => Some(SqlType::Time(None, TimezoneInfo::None)),
        DataType::Timestamp(_, None) => Some(SqlType::Timestamp(None, TimezoneInfo::None)),
        DataType::Timestamp(_, Some(_)) => Some(SqlType::Timestamp(None, TimezoneInfo::Tz)),
        DataType::Float64 => Some(SqlType::DoublePrecision),
        other => other.is_signed_integer().then_some(SqlType::BigInt(None)),
    }
}

/// Gives a `timestamptz` literal the offset that it has in a zone, so that it is the same instant
/// for every session. An invalid one is refused when it is evaluated.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are computed")]
fn add_offset(value: &mut Expr, to: &DataType, zone: &str) {
    let is_zoned =
        |it: &DataType| matches!(it, DataType::Timestamp(_, Some(zone)) if &**zone == "UTC");
    let names_zoned = |it: &datafusion::sql::sqlparser::ast::DataType| {
        alluvium_relations::lower::data_type(it, Dialect::default()).is_ok_and(|it| is_zoned(&it))
    };
    let literal = match value {
        _ if !is_zoned(to) => return,
        Expr::Nested(inner) => return add_offset(inner, to, zone),
        Expr::Cast { expr, data_type, .. } if names_zoned(data_type) => {
            return add_offset(expr, to, zone);
        }
        Expr::TypedString(TypedString { data_type, value, .. }) if names_zoned(data_type) => value,
        Expr::Value(literal) => literal,
        _ => return,
    };
    let Value::SingleQuotedString(text) = &mut literal.value else { return };
    let instant = cast_in(&StringArray::from(vec![text.as_str()]), to, &zone.into());
    // Only the years of four digits are read back as they are written.
    if let Ok(texts) = instant.and_then(|it| cast(&it, &DataType::Utf8))
        && let exact = texts.as_string::<i32>().value(0)
        && exact.starts_with(|it: char| it.is_ascii_digit())
    {
        exact.clone_into(text);
    }
}
