//! Implements the methods of `#[async_trait]` traits in a way that compiles quickly.
//!
//! `#[async_trait]` gives each method bounds between lifetimes. Under such bounds the compiler cannot reuse its proofs
//! that a type is `Send`, so each method proves it afresh for all that its future holds. For a future with an `Expr`,
//! a session or a `Peer`, that takes up to ten seconds. The macros here write the same signature, and box the future
//! in a function without bounds.
//!
//! Leave `#[async_trait]` off the `impl`, write the method as an ordinary `async fn`, and call a macro in its place.

pub use futures::future::BoxFuture;

/// Writes a trait's asynchronous method, which calls the `async fn` after the `=`.
///
/// Each reference among the arguments needs a lifetime of its own:
///
/// ```text
/// async_method! {
///     fn logical_plan<'a>(self: &SqlQuery, session: &'a SessionState) -> Result<LogicalPlan> = SqlQuery::plan
/// }
/// ```
#[macro_export]
macro_rules! async_method {
    (
        fn $name:ident $(<$($life:lifetime),+>)? (self: &$this:ty $(, $argument:ident: $of:ty)* $(,)?) -> $output:ty
            = $function:path
    ) => {
        fn $name<'this, $($($life,)+)? 'future>(
            &'this self,
            $($argument: $of),*
        ) -> $crate::async_methods::BoxFuture<'future, $output>
        where
            'this: 'future,
            $($($life: 'future,)+)?
            Self: 'future,
        {
            // The type of the first argument implies the bounds, so they need not be written.
            #[allow(clippy::too_many_arguments, clippy::type_complexity, reason = "the trait sets the arguments")]
            fn boxed<'future, $($($life),+)?>(
                _: ::std::marker::PhantomData<&'future ($($(&$life (),)+)?)>,
                this: &'future $this,
                $($argument: $of),*
            ) -> $crate::async_methods::BoxFuture<'future, $output> {
                Box::pin($function(this, $($argument),*))
            }
            boxed(::std::marker::PhantomData, self, $($argument),*)
        }
    };
}

/// Writes `TableProvider::scan`, which calls an `async fn` with the same arguments: `scan_method!(Range::plan_scan)`.
#[macro_export]
macro_rules! scan_method {
    ($table:ident::$function:ident) => {
        $crate::async_method! {
            fn scan<'a, 'b, 'c>(
                self: &$table,
                session: &'a dyn ::datafusion::catalog::Session,
                projection: Option<&'b [usize]>,
                filters: &'c [::datafusion::logical_expr::Expr],
                limit: Option<usize>,
            ) -> ::datafusion::common::Result<$crate::plan_methods::Plan> = $table::$function
        }
    };
}
