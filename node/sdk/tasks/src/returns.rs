//! What the functions of tasks may return: a value or a collection, each plain or in a `Result`.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::fmt::Display;

/// A `T`, or a `Result<T, E>` whose error fails the task with its text.
#[diagnostic::on_unimplemented(message = "this task returns `{T}` or `Result<{T}, E>`, and not `{Self}`")]
pub trait Outcome<T> {
    #[doc(hidden)]
    fn into_value(self) -> Result<T, String>;
}

impl<T> Outcome<T> for T {
    fn into_value(self) -> Result<T, String> {
        Ok(self)
    }
}

impl<T, E: Display> Outcome<T> for Result<T, E> {
    fn into_value(self) -> Result<T, String> {
        self.map_err(|error| format!("{error:#}"))
    }
}

/// A collection of `T` from the standard library, or a `Result` of one whose error fails the task with its text.
///
/// It is not `IntoIterator`, by which a `Result` would pass for a collection and lose its error.
#[diagnostic::on_unimplemented(
    message = "this task returns a collection of `{T}`, and not `{Self}`",
    note = "collect into a Vec, a map or a set, and put that into a Result if the function can fail"
)]
pub trait Values<T> {
    /// Whether two equal collections give their items in the same order.
    #[doc(hidden)]
    const IS_ORDERED: bool;

    #[doc(hidden)]
    fn into_values(self) -> Result<impl Iterator<Item = T>, String>;
}

macro_rules! collections {
    ($(<$($parameter:ident),+> $collection:ty: $item:ty, is_ordered: $is_ordered:literal;)+) => {$(
        impl<$($parameter),+> Values<$item> for $collection {
            const IS_ORDERED: bool = $is_ordered;

            fn into_values(self) -> Result<impl Iterator<Item = $item>, String> {
                Ok(self.into_iter())
            }
        }
    )+};
}

collections! {
    <T> Vec<T>: T, is_ordered: true;
    <T> VecDeque<T>: T, is_ordered: true;
    <T> Option<T>: T, is_ordered: true;
    <T> BTreeSet<T>: T, is_ordered: true;
    <K, V> BTreeMap<K, V>: (K, V), is_ordered: true;
    <T, S> HashSet<T, S>: T, is_ordered: false;
    <K, V, S> HashMap<K, V, S>: (K, V), is_ordered: false;
}

impl<T, const N: usize> Values<T> for [T; N] {
    const IS_ORDERED: bool = true;

    fn into_values(self) -> Result<impl Iterator<Item = T>, String> {
        Ok(self.into_iter())
    }
}

impl<T, C: Values<T>, E: Display> Values<T> for Result<C, E> {
    const IS_ORDERED: bool = C::IS_ORDERED;

    fn into_values(self) -> Result<impl Iterator<Item = T>, String> {
        self.map_err(|error| format!("{error:#}"))?.into_values()
    }
}
