//! The table of functions, and overload resolution.
//!
//! The overload with the cheapest implicit casts wins. Of equal ones the first does, so the one that
//! PostgreSQL prefers for a string literal is declared first.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use alluvium_types::TextFormat;

use crate::function::{Function, Kernel, Overload};
use crate::library;
use crate::signature::{Pattern, Signature};
use crate::types::{EXPLICIT, Type};

/// How a function is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    /// For each row.
    Scalar,
    /// For each group.
    Aggregate,
    /// For each group, with `WITHIN GROUP`. The sort key is its first argument.
    OrderedSet,
}

static TABLE: LazyLock<BTreeMap<&str, Vec<Overload>>> = LazyLock::new(|| {
    let mut table = BTreeMap::<_, Vec<_>>::new();
    for (declaration, kernel) in library::all() {
        let signature = Signature::parse(declaration).expect(declaration);
        table.entry(signature.name).or_default().push(Overload { declaration, signature, kernel });
    }
    table
});

/// Returns the name of each function.
pub fn names() -> impl Iterator<Item = (&'static str, Kind)> {
    TABLE.keys().filter_map(|name| Some((*name, kind_of(name)?)))
}

/// Returns how a function is called.
#[must_use]
pub fn kind_of(name: &str) -> Option<Kind> {
    Some(match TABLE.get(name)?[0].kernel {
        Kernel::Scalar(_) => Kind::Scalar,
        Kernel::Aggregate(_) => Kind::Aggregate,
        Kernel::OrderedSet(_) => Kind::OrderedSet,
    })
}

/// Returns whether the library has a function of a name.
#[must_use]
pub fn is_declared(name: &str) -> bool {
    TABLE.contains_key(name)
}

/// Returns the name and the default of each parameter, if a function takes named arguments.
#[must_use]
pub fn parameters(name: &str) -> Option<Vec<(&'static str, Option<&'static str>)>> {
    let [only] = TABLE.get(name)?.as_slice() else { return None };
    let all = only.signature.parameters.iter().map(|it| (it.name, it.default));
    all.clone().any(|(name, _)| !name.is_empty()).then(|| all.collect())
}

/// Returns the JSON formats that the overloads of a function declare for their results.
pub fn result_formats(name: &str) -> impl Iterator<Item = TextFormat> {
    TABLE.get(name).into_iter().flatten().filter_map(|it| match &it.signature.result {
        Pattern::Exact(result) => result.format(),
        _ => None,
    })
}

/// Returns the overload of a function that takes arguments of these types.
#[must_use]
pub fn resolve(name: &str, arguments: &[Type]) -> Option<Function> {
    let candidates = TABLE.get(name)?.iter().filter_map(|overload| matched(overload, arguments));
    candidates.min_by_key(|(cost, _)| *cost).map(|(_, function)| function)
}

fn matched(overload: &'static Overload, arguments: &[Type]) -> Option<(u32, Function)> {
    let signature = &overload.signature;
    let omitted = signature.omitted(arguments.len());
    omitted.iter().try_for_each(|it| it.default.map(drop))?;
    let element = element_type(signature, arguments)?;
    let concrete = |pattern: &Pattern, own: &Type| match pattern {
        Pattern::Exact(exact) => exact.clone(),
        Pattern::Any | Pattern::AnyShape => own.clone(),
        Pattern::AnyText => Type::Text,
        Pattern::Element => element.clone(),
        Pattern::Array => Type::Array(Box::new(element.clone())),
        Pattern::WholeNumeric => Type::Numeric,
        Pattern::Real => Type::Double,
    };
    let (mut cost, mut casts) = (0, Vec::new());
    for (nth, from) in arguments.iter().chain(omitted.iter().map(|_| &Type::Unknown)).enumerate() {
        let pattern = &signature.parameter(nth)?.pattern;
        let to = concrete(pattern, from);
        cost += match pattern {
            Pattern::AnyText => from.cast_cost(&to).unwrap_or(3 * EXPLICIT),
            Pattern::AnyShape => matches!(from, Type::Array(_)).then_some(0)?,
            Pattern::Any
                if matches!(signature.result, Pattern::Exact(Type::Json | Type::Jsonb)) =>
            {
                0
            }
            _ => from.cast_cost(&to).filter(|_| *to.innermost() != Type::Other)?,
        };
        casts.push((from.clone(), to));
    }
    Some((
        cost,
        Function {
            overload,
            casts,
            result: concrete(&signature.result, arguments.first().unwrap_or(&Type::Other)),
        },
    ))
}

/// Returns the type that `T` stands for.
fn element_type(signature: &Signature, arguments: &[Type]) -> Option<Type> {
    let mut common = &Type::Unknown;
    for (parameter, argument) in signature.parameters.iter().zip(arguments) {
        let next = match (&parameter.pattern, argument) {
            (Pattern::Array, Type::Array(element)) => element,
            (Pattern::Element, _) => argument,
            _ => continue,
        };
        if common.cast_cost(next).is_some_and(|cost| cost < EXPLICIT) {
            common = next;
        }
    }
    match common {
        Type::Unknown => Some(Type::Text),
        Type::Array(_) => None,
        _ => Some(common.clone()),
    }
}
