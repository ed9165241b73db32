//! The stable Rust API, used as a program written against commit 356b83f5 uses it (ADR 0064).
//!
//! If this stops compiling, such a program does too: change the product, not these files. They also
//! compile against that commit, so they use nothing newer and nothing else of this crate. `_` stands
//! for an internal type. Nothing calls the checks, so no code is generated for them.

#![expect(dead_code, reason = "the checks only have to compile")]

/// Each struct has exactly these fields: a pattern without `..` and a literal compile.
macro_rules! structs {
    ($($name:ident { $($field:ident: $type:ty),* $(,)? })*) => {$(
        const _: () = {
            fn check(value: $name) -> $name {
                let $name { $($field),* } = value;
                $(super::is::<$type>(&$field);)*
                $name { $($field),* }
            }
        };
    )*};
}

/// Each struct has at least these fields.
macro_rules! readable_fields {
    ($($name:ident { $($field:ident: $type:ty),* $(,)? })*) => {$(
        const _: () = {
            fn check(value: &$name) {
                $(super::is::<$type>(&value.$field);)*
            }
        };
    )*};
}

/// Each enum has at least these variants, with exactly these fields.
macro_rules! variants {
    ($($name:ident {
        $($variant:ident $(($($item:ty),*))? $({ $($field:ident: $type:ty),* $(,)? })?),* $(,)?
    })*) => {$($(
        const _: () = {
            fn check() -> $name {
                $name::$variant
                    $(($(super::any::<$item>()),*))?
                    $({ $($field: super::any::<$type>()),* })?
            }
        };
    )*)*};
}

/// As `variants`, and a match without a wildcard compiles.
macro_rules! enums {
    ($($name:ident {
        $($variant:ident $(($($item:tt)*))? $({ $($field:tt)* })?),* $(,)?
    })*) => {$(
        variants! { $name { $($variant $(($($item)*))? $({ $($field)* })?),* } }
        const _: () = {
            fn check(value: &$name) {
                match value {
                    $($name::$variant { .. } => {})*
                }
            }
        };
    )*};
}

/// Each function takes these arguments and returns this result.
macro_rules! functions {
    ($($($path:ident)::+ ($($argument:ty),*) -> $result:ty;)*) => {$(
        const _: () = {
            fn check() {
                super::takes::<$result>($($path)::+($(super::any::<$argument>()),*));
            }
        };
    )*};
}

/// As `functions`, for those that return a future, which must be `Send`.
macro_rules! async_functions {
    ($($($path:ident)::+ ($($argument:ty),*) -> $result:ty;)*) => {$(
        const _: () = {
            fn check() {
                super::resolves_to::<$result>($($path)::+($(super::any::<$argument>()),*));
            }
        };
    )*};
}

/// Each type has the traits before it.
macro_rules! implements {
    ($([$($bound:tt)*] { $($name:ty),* $(,)? })*) => {$(
        const _: () = {
            fn has<T: $($bound)*>() {}
            fn check() {
                $(has::<$name>();)*
            }
        };
    )*};
}

mod client;
mod embedded;
mod engine;
mod types;

fn any<T>() -> T {
    unreachable!("the checks do not run")
}

fn is<T>(_: &T) {}

fn takes<T>(_: T) {}

fn resolves_to<T>(_: impl Future<Output = T> + Send) {}
