//! Explicit casts.

use crate::types::declared_type;
use alluvium_types::declared_length;
use std::sync::Arc;

use alluvium_rows::cast::plain_decimal;
use arrow::datatypes::{DataType, Field};
use sqlparser::ast::{self, ArrayElemTypeDef, DataType as Name, ExactNumberInfo};

use super::Binder;
use super::arrays::{as_array, dimensions, expand_literal};
use crate::error::{Result, unsupported};
use crate::expr::{Expr, Kind};
use crate::types::{NUMERIC_SCALE, as_element, field_of, format_named};

/// Returns the type of the innermost elements of an array type, and its number of dimensions.
pub(super) fn element_type(name: &Name) -> (&Name, usize) {
    let Name::Array(
        ArrayElemTypeDef::SquareBracket(element, _) | ArrayElemTypeDef::AngleBracket(element),
    ) = name
    else {
        return (name, 0);
    };
    let (innermost, dimensions) = element_type(element);
    (innermost, dimensions + 1)
}

/// Returns the decimal places of a constant.
fn places(constant: &ast::Expr) -> Option<i8> {
    match constant {
        ast::Expr::Value(literal) => {
            let (ast::Value::Number(text, _) | ast::Value::SingleQuotedString(text)) =
                &literal.value
            else {
                return None;
            };
            plain_decimal(text)?.split_once('.')?.1.len().try_into().ok()
        }
        ast::Expr::Cast {
            expr,
            data_type: Name::Decimal(_) | Name::Numeric(ExactNumberInfo::None),
            ..
        }
        | ast::Expr::UnaryOp { expr, .. }
        | ast::Expr::Nested(expr) => places(expr),
        _ => None,
    }
}

impl Binder<'_> {
    pub(super) fn cast(&mut self, operand: &ast::Expr, to: &Name, is_try: bool) -> Result<Expr> {
        let value = self.expr(operand)?;
        // A constant that is cast to plain `NUMERIC` keeps all its decimal places.
        if let Name::Numeric(ExactNumberInfo::None) | Name::Decimal(ExactNumberInfo::None) = to
            && let Some(scale @ NUMERIC_SCALE..=38) = places(operand)
        {
            return self.convert(
                value,
                &Name::Numeric(ExactNumberInfo::PrecisionAndScale(38, scale.into())),
                is_try,
            );
        }
        self.convert(value, to, is_try)
    }

    pub(super) fn convert(&self, mut value: Expr, name: &Name, is_try: bool) -> Result<Expr> {
        if !is_try && let Some(rounded) = self.rounded(&mut value, name)? {
            return Ok(rounded);
        }
        if !is_try && let Some(call) = self.text_search_cast(&mut value, name) {
            return Ok(call);
        }
        if !is_try && let Some(call) = super::json::path_cast(&mut value, name) {
            return Ok(call);
        }
        match name {
            Name::TsVector | Name::TsQuery => return unsupported(format!("TRY_CAST to {name}")),
            Name::Date | Name::Timestamp(..) if !is_try => {
                value = super::precisions::relative_time(&value).unwrap_or(value)
            }
            Name::Text | Name::Varchar(_) => super::rows::row_to_text(&mut value),
            _ => {}
        }
        let (element, declared) = element_type(name);
        if matches!(element, Name::TsVector | Name::TsQuery) {
            return unsupported(format!("an array of {element}"));
        }
        let mut actual = declared;
        if 0 < declared {
            as_array(&mut value);
            expand_literal(&mut value)?;
            // As in PostgreSQL, the value decides how many dimensions the type has.
            actual = declared.max(dimensions(&value)).max(self.depth_of(&value));
        }
        if let Some(to) = format_named(element).filter(|_| !is_try && actual <= 1) {
            return Ok(Kind::Format { to, is_array: actual == 1 }.of([value]));
        }
        let mut to =
            field_of(name, self.options.dialect, &|name| self.catalog.extension_type(name))?;
        if self.is_postgresql() {
            let declared = declared_type(name)?;
            if let Some(length) = declared.as_deref().and_then(declared_length) {
                let length = Expr::integer(length.try_into().expect("it was checked"));
                value = Expr::call("left", [value.cast(DataType::Utf8), length]);
            }
            // The field is named after a type that Arrow lacks, or after a size that was written.
            let written = match name {
                Name::Numeric(_) | Name::Decimal(_)
                    if declared.is_none() && value.as_parameter().is_none() =>
                {
                    Some(name.to_string())
                }
                _ => declared,
            };
            written.into_iter().for_each(|it| Arc::make_mut(&mut to).set_name(it));
        }
        for _ in declared..actual {
            to = Arc::new(Field::new("", DataType::List(as_element(&to)), true));
        }
        Ok(self.on_catalog_types(Kind::Cast { to, is_try }.of([value])))
    }
}
