//! What a statement's results depend on besides its text and the data (ADR 0067).

use std::sync::Arc;

use arrow::array::{AsArray as _, ListArray, StringArray};
use arrow::datatypes::{Field, Float32Type, Float64Type};

use alluvium_functions::Type;
use alluvium_rows::cast::{
    DateOrder, assign, cast, cast_in, error_message, holds_dates, with_zone, without_padding,
};
pub use alluvium_sql::zone_named_by;
use alluvium_sql::{has_other_text, local_zone};
use alluvium_types::{Dialect, Revision, Rules};
use arrow::array::ArrayRef;
use arrow::datatypes::DataType;
use datafusion::execution::SessionState;

/// The dialect of the cluster, and the settings of a session that change results.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct SqlMode {
    /// The dialect.
    pub dialect: Dialect,
    /// Its revision, which is an earlier one only for stored SQL.
    pub revision: Revision,
    /// An IANA name or an offset such as `+02:00`; `None` is UTC.
    pub zone: Option<Arc<str>>,
    /// How values are read from text and written as text.
    pub style: TextStyle,
}

/// The settings `DateStyle` and `extra_float_digits`. Stored SQL always has the default (ADR 0091).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct TextStyle {
    /// How an ambiguous date is read.
    pub date_order: DateOrder,
    /// Added to the 15 significant digits of a double and the 6 of a real, so zero or negative.
    /// With `None`, a float has the shortest text that reads back exactly.
    pub extra_float_digits: Option<i8>,
}

impl TextStyle {
    /// Returns the rounded text of floats, if these are floats and the style rounds them.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are no floats")]
    pub(crate) fn rounded(self, values: &ArrayRef) -> Option<ArrayRef> {
        let extra = self.extra_float_digits?;
        let texts: StringArray = match values.data_type() {
            DataType::Float32 => {
                let reals = values.as_primitive::<Float32Type>().iter();
                reals.map(|it| Some(float_text(it?.into(), extra.saturating_add(6)))).collect()
            }
            DataType::Float64 => {
                let doubles = values.as_primitive::<Float64Type>().iter();
                doubles.map(|it| Some(float_text(it?, extra.saturating_add(15)))).collect()
            }
            _ => return None,
        };
        Some(Arc::new(texts))
    }
}

/// Formats a float as `%g` of C does, with at least one significant digit.
fn float_text(value: f64, digits: i8) -> String {
    let digits = i32::from(digits.max(1));
    let places = |count: i32| count.unsigned_abs() as usize;
    let trimmed = |text: &str| without_padding(text).to_owned();
    let text = format!("{value:.*e}", places(digits - 1));
    match text.split_once('e').and_then(|(front, back)| Some((front, back.parse::<i32>().ok()?))) {
        Some((_, exponent)) if (-4..digits).contains(&exponent) => {
            trimmed(&format!("{value:.*}", places(digits - 1 - exponent)))
        }
        Some((mantissa, exponent)) => format!("{}e{exponent:+03}", trimmed(mantissa)),
        None => text.replace("inf", "Infinity"),
    }
}

/// Which queries are spread over the members of a cluster. It changes no result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Distribution {
    /// Those that read enough rows to gain by it.
    #[default]
    Auto,
    /// All that can be.
    On,
    /// None.
    Off,
}

impl Distribution {
    /// Returns its name as a value of the setting `distributed`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::On => "on",
            Self::Off => "off",
        }
    }

    /// Returns the value of a name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        [Self::Auto, Self::On, Self::Off].into_iter().find(|it| it.name() == name)
    }
}

impl From<Rules> for SqlMode {
    /// Returns the mode of stored SQL, which has none of the session's settings.
    fn from(Rules { dialect, revision, .. }: Rules) -> Self {
        Self { dialect, revision, ..Self::default() }
    }
}

impl SqlMode {
    /// Returns the mode of a statement that a client sends.
    #[must_use]
    pub fn new(dialect: Dialect, zone: Option<Arc<str>>, style: TextStyle) -> Self {
        Self { dialect, revision: Revision::default(), zone, style }
    }

    pub fn rules(&self) -> Rules {
        Rules::new(self.dialect, self.revision)
    }

    pub fn of(state: &SessionState) -> Self {
        state.config().get_extension::<Self>().as_deref().cloned().unwrap_or_default()
    }

    pub fn is_postgresql(&self) -> bool {
        self.dialect == Dialect::Postgresql
    }

    /// Returns the zone in which the instants of a type are read and computed, unless that is the
    /// one that the type names.
    pub fn zone_for(&self, data_type: &DataType) -> Option<Arc<str>> {
        local_zone(data_type, self.dialect, self.zone.as_deref())
    }

    /// Returns PostgreSQL's text for each value, or for each element of lists.
    ///
    /// # Errors
    /// If a time is out of range.
    pub fn printed(&self, values: &ArrayRef) -> Result<ArrayRef, String> {
        if let Some(lists) = values.as_list_opt::<i32>() {
            let (_, offsets, elements, nulls) = lists.clone().into_parts();
            let texts = self.printed(&elements)?;
            let field = Field::new_list_field(texts.data_type().clone(), true);
            return Ok(Arc::new(ListArray::new(field.into(), offsets, texts, nulls)));
        }
        if let Some(texts) = self.style.rounded(values) {
            return Ok(texts);
        }
        let from = values.data_type();
        let local = cast(
            values,
            &self.zone_for(from).map_or_else(|| from.clone(), |it| with_zone(from, &it)),
        )
        .map_err(|error| error_message(&error))?;
        let print = alluvium_functions::resolve("array_out", &[Type::of(from, None)])
            .ok_or("the type has no text")?;
        print.evaluate(&[local], values.len(), &DataType::Utf8).map_err(|error| error.to_string())
    }

    /// Converts values for a column, as `INSERT`, `UPDATE` and `COPY` do.
    ///
    /// # Errors
    /// Why the column cannot hold one of the values.
    pub fn assign(&self, values: &ArrayRef, to: &DataType) -> Result<ArrayRef, String> {
        let from = values.data_type();
        let is_rounded = from.is_floating() && self.style.extra_float_digits.is_some();
        if *to == DataType::Utf8 && (is_rounded || (self.is_postgresql() && has_other_text(from))) {
            return self.printed(values);
        }
        let values = &match self.style.date_order {
            order if order == DateOrder::default() || !holds_dates(to) => Arc::clone(values),
            order => order.unambiguous_values(values).map_err(|error| error_message(&error))?,
        };
        let Some(zone) = self.zone_for(to).or_else(|| self.zone_for(from)) else {
            return assign(values, to);
        };
        // The types alone may be refused.
        assign(&values.slice(0, 0), to)?;
        cast_in(values, to, &zone).map_err(|error| error_message(&error))
    }
}
