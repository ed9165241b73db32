//! Declarations of functions, such as `f(text, start int = 1, any...) text`.
//!
//! A parameter may have a name and a default. `...` repeats the last one, also zero times. A NULL
//! argument makes the result NULL, unless its type ends in `?`.

use crate::types::Type;

/// What a parameter accepts, or a function returns.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Pattern {
    Exact(Type),
    /// `any`: a value with its own type. As a result, the type of the first argument.
    Any,
    /// `anytext`: any value, cast to text.
    AnyText,
    /// `anyshape`: any array, of which the kernel gets the length of each dimension.
    AnyShape,
    /// `T`: the common type of all such arguments, which is no array.
    Element,
    /// `T[]`.
    Array,
    /// `numeric(38)`: a result without decimal places.
    WholeNumeric,
    /// `real`: a result in single precision.
    Real,
}

#[derive(Debug)]
pub(crate) struct Parameter {
    pub(crate) name: &'static str,
    pub(crate) pattern: Pattern,
    pub(crate) takes_null: bool,
    /// The text of a literal.
    pub(crate) default: Option<&'static str>,
}

#[derive(Debug)]
pub(crate) struct Signature {
    pub(crate) name: &'static str,
    pub(crate) parameters: Vec<Parameter>,
    pub(crate) is_variadic: bool,
    pub(crate) result: Pattern,
}

impl Signature {
    pub(crate) fn parse(declaration: &'static str) -> Option<Self> {
        let (name, rest) = declaration.split_once('(')?;
        let (list, result) = rest.split_once(") ")?;
        let parameters = list.trim_end_matches("...").split(", ").map(parameter);
        Some(Self {
            name,
            parameters: parameters.collect::<Option<_>>()?,
            is_variadic: list.ends_with("..."),
            result: pattern(result)?,
        })
    }

    /// Returns the parameter that takes an argument.
    pub(crate) fn parameter(&self, nth: usize) -> Option<&Parameter> {
        self.parameters.get(nth).or(self.parameters.last().filter(|_| self.is_variadic))
    }

    /// Returns the parameters that a call with `count` arguments leaves out.
    pub(crate) fn omitted(&self, count: usize) -> &[Parameter] {
        let end = self.parameters.len() - usize::from(self.is_variadic);
        self.parameters.get(count..end).unwrap_or_default()
    }
}

fn parameter(text: &'static str) -> Option<Parameter> {
    let (text, default) = match text.split_once(" = ") {
        Some((text, default)) => (text, Some(default.trim_matches('\''))),
        None => (text, None),
    };
    let (name, text) = text.split_once(' ').unwrap_or(("", text));
    let pattern = pattern(text.trim_end_matches('?'))?;
    Some(Parameter { name, pattern, takes_null: text.ends_with('?'), default })
}

fn pattern(text: &str) -> Option<Pattern> {
    Some(match text {
        "any" => Pattern::Any,
        "anytext" => Pattern::AnyText,
        "anyshape" => Pattern::AnyShape,
        "T" => Pattern::Element,
        "T[]" => Pattern::Array,
        "numeric(38)" => Pattern::WholeNumeric,
        "real" => Pattern::Real,
        name => Pattern::Exact(Type::named(name)?),
    })
}
