//! A replacement for `#[async_trait]` on implementations, which compiles faster.

/// Implements a trait that was declared with `#[async_trait]`. Associated types come first, then
/// plain methods, then `async` ones. Each takes `&self`, and names the lifetimes of other references.
///
/// Under the lifetime bounds of an `async_trait` method, rustc does not reuse its proofs that types
/// are `Send`. So each future is boxed in a function whose bounds are only implied. rustfmt formats
/// the implementation if it has a doc comment.
#[macro_export]
macro_rules! boxed_impl {
    (@output) => { () };
    (@output $output:ty) => { $output };
    (@future $call:lifetime $($output:ty)?) => {
        std::pin::Pin<Box<dyn Future<Output = $crate::boxed_impl!(@output $($output)?)> + Send + $call>>
    };
    ($(#[$doc:meta])* impl $interface:ident for $type:ty {
        $(type $associated:ident = $concrete:ty;)*
        $(fn $plain:ident $parameters:tt -> $returned:ty $statements:block)*
        $($(#[$attribute:meta])*
        async fn $name:ident $(<$($life:lifetime),+>)?
        (&$self:ident $(, $argument:ident: $input:ty)* $(,)?) $(-> $output:ty)? $body:block)*
    }) => {
        $(#[$doc])*
        impl $interface for $type {
            $(type $associated = $concrete;)*
            $(fn $plain $parameters -> $returned $statements)*
            $($(#[$attribute])*
            fn $name<'this, $($($life,)+)? 'call>(&'this $self $(, $argument: $input)*)
                -> $crate::boxed_impl!(@future 'call $($output)?)
            where
                'this: 'call,
                $($($life: 'call,)+)?
                Self: 'call,
            {
                trait Run {
                    fn run<'call, $($($life,)+)?>(
                        &'call self,
                        bounds: [&'call ($($(&$life (),)+)?); 0],
                        arguments: ($($input,)*),
                    ) -> $crate::boxed_impl!(@future 'call $($output)?);
                }
                impl Run for $type {
                    fn run<'call, $($($life,)+)?>(
                        &'call $self,
                        _bounds: [&'call ($($(&$life (),)+)?); 0],
                        ($($argument,)*): ($($input,)*),
                    ) -> $crate::boxed_impl!(@future 'call $($output)?) {
                        Box::pin(async move $body)
                    }
                }
                Run::run($self, [], ($($argument,)*))
            })*
        }
    };
}
