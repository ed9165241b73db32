//! Subscripts, slices and fields.

use arrow::datatypes::DataType;
use sqlparser::ast::{self, AccessExpr, Subscript};

use super::Binder;
use super::arrays::as_array;
use crate::error::{Result, unsupported};
use crate::expr::{Expr, Kind, Literal};

fn is_positive(index: &Expr) -> bool {
    matches!(index.kind, Kind::Literal(Literal::Int(1..) | Literal::Integer(1..)))
}

impl Binder<'_> {
    pub(super) fn depth_of(&self, value: &Expr) -> usize {
        self.type_of(value).depth()
    }

    /// In the PostgreSQL dialect, `unnest` returns the innermost elements of an array.
    pub(super) fn flatten_for(&self, function: &str, args: &mut [Expr]) {
        for array in args.iter_mut().filter(|_| function == "unnest" && self.is_postgresql()) {
            self.flatten(array);
        }
    }

    /// Replaces an array by one of its innermost elements.
    pub(super) fn flatten(&self, array: &mut Expr) {
        for _ in 1..self.depth_of(array) {
            *array = Expr::call("flatten", [array.take()]);
        }
    }

    /// Binds a chain of subscripts and fields, whose first names are those of a column.
    pub(super) fn access(&mut self, root: &ast::Expr, mut chain: &[AccessExpr]) -> Result<Expr> {
        let mut value = if let ast::Expr::Identifier(first) = root {
            let mut parts = vec![first.value.clone()];
            while let [AccessExpr::Dot(ast::Expr::Identifier(next)), rest @ ..] = chain {
                parts.push(next.value.clone());
                chain = rest;
            }
            self.name(&parts)?
        } else {
            self.expr(root)?
        };
        as_array(&mut value);
        let is_slice = |it: &AccessExpr| {
            matches!(it, AccessExpr::Subscript(Subscript::Slice { stride: None, .. }))
        };
        if self.is_postgresql() && chain.iter().any(is_slice) && 0 < self.depth_of(&value) {
            return self.slices(value, chain);
        }
        for step in chain {
            value = match step {
                AccessExpr::Dot(ast::Expr::Identifier(field)) => self.field(value, &field.value),
                AccessExpr::Dot(index @ ast::Expr::Value(_))
                | AccessExpr::Subscript(Subscript::Index { index }) => {
                    let index = self.expr(index)?;
                    self.element(value, index)
                }
                AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, stride }) => {
                    let mut args = vec![value];
                    for (bound, default) in [(lower_bound, 1), (upper_bound, -1), (stride, 1)] {
                        args.push(
                            bound
                                .as_ref()
                                .map_or(Ok(Expr::integer(default)), |it| self.expr(it))?,
                        );
                    }
                    Expr::call("array_slice", args)
                }
                AccessExpr::Dot(other) => {
                    return unsupported(format!("{other} as the name of a field"));
                }
            };
        }
        Ok(value)
    }

    fn element(&self, value: Expr, index: Expr) -> Expr {
        let mut element = self.on_catalog_types(Kind::Subscript.of([value, index]));
        // The catalog counts a negative subscript from the end.
        if let (Kind::Subscript, [array, index]) = (&element.kind, &mut element.args[..])
            && self.is_postgresql()
            && !is_positive(index)
            && 0 < self.depth_of(array)
        {
            *index = Expr::call("greatest", [index.take().cast(DataType::Int64), Expr::integer(0)]);
        }
        element
    }

    /// Slices one dimension with each step. Beside a slice, `[n]` means `[1:n]`.
    fn slices(&mut self, array: Expr, chain: &[AccessExpr]) -> Result<Expr> {
        let mut args = vec![array];
        for step in chain {
            let (lower, upper) = match step {
                AccessExpr::Subscript(Subscript::Index { index }) => (None, Some(index)),
                AccessExpr::Subscript(Subscript::Slice {
                    lower_bound,
                    upper_bound,
                    stride: None,
                }) => (lower_bound.as_ref(), upper_bound.as_ref()),
                _ => return unsupported(format!("{step} together with a slice")),
            };
            for (bound, default) in [(lower, 1), (upper, i32::MAX)] {
                args.push(bound.map_or(Ok(Expr::integer(default.into())), |it| self.expr(it))?);
            }
        }
        let is_plain = chain.len() == 1 && args[1..].iter().all(is_positive);
        args[1..].iter_mut().for_each(|bound| *bound = bound.take().cast(DataType::Int64));
        Ok(Expr::call(if is_plain { "array_slice" } else { "array_slices" }, args))
    }
}
