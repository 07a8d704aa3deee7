//! The typed names of tasks. A name travels between peers; its function does not.

use std::any::type_name;
use std::fmt;
use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shoal_messages::Capability;

use crate::{Dataset, Outcome, Sources};

/// What tasks take and give: any type that serde can write and read back.
pub trait Value: Serialize + DeserializeOwned + Send + 'static {}

impl<T: Serialize + DeserializeOwned + Send + 'static> Value for T {}

/// The name of a task, with its types: a [`Pipeline`], a [`Function`], a [`Map`] or a [`MapReduce`].
pub trait Task: Copy {
    /// One of its results.
    type Item: Value;

    #[doc(hidden)]
    fn identity(&self) -> TaskIdentity;
}

/// What two programs must agree on to share a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskIdentity {
    pub(crate) name: String,
    pub(crate) version: u32,
    /// Its types without their paths, as in `MapReduce<String, u64>`.
    pub(crate) signature: String,
    pub(crate) has_reduce: bool,
}

impl TaskIdentity {
    pub(crate) fn capability(&self) -> Capability {
        Capability::task(&self.name, self.version)
    }
}

macro_rules! task_name {
    ($(#[$doc:meta])* $kind:ident<$($parameter:ident),+> gives $item:ty, has_reduce: $has_reduce:literal) => {
        $(#[$doc])*
        pub struct $kind<$($parameter),+> {
            name: &'static str,
            version: u32,
            types: PhantomData<fn() -> ($($parameter,)+)>,
        }

        impl<$($parameter),+> $kind<$($parameter),+> {
            /// Version 1 of the task of this name.
            pub const fn new(name: &'static str) -> Self {
                Self { name, version: 1, types: PhantomData }
            }

            /// Another version. Raise it when the results or the fields of a type change: a peer runs only the
            /// versions that it has.
            #[must_use]
            pub const fn version(self, version: u32) -> Self {
                Self { version, ..self }
            }
        }

        impl<$($parameter: Value),+> Task for $kind<$($parameter),+> {
            type Item = $item;

            fn identity(&self) -> TaskIdentity {
                let signature = signature_of::<Self>();
                TaskIdentity { name: self.name.into(), version: self.version, signature, has_reduce: $has_reduce }
            }
        }

        impl<$($parameter),+> Clone for $kind<$($parameter),+> {
            fn clone(&self) -> Self {
                *self
            }
        }

        impl<$($parameter),+> Copy for $kind<$($parameter),+> {}

        impl<$($parameter),+> fmt::Debug for $kind<$($parameter),+> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($kind)).field("name", &self.name).field("version", &self.version).finish()
            }
        }
    };
}

task_name! {
    /// A function from `I` to `O`, called once for each value. The results are in the order of the values.
    Function<I, O> gives O, has_reduce: false
}

task_name! {
    /// A function over the chunks of objects, run where they lie. The results are in the order of the chunks.
    Map<T> gives T, has_reduce: false
}

task_name! {
    /// A function from chunks to pairs, whose values are then reduced by key. The results are sorted by key.
    MapReduce<K, V> gives (K, V), has_reduce: true
}

task_name! {
    /// A function from arguments `A` to a [`Dataset`](crate::Dataset) of `T`, whose rows are the results.
    Pipeline<A, T> gives T, has_reduce: false
}

impl<A: Value, T: Value> Pipeline<A, T> {
    /// The pipeline of a function that was registered with [`Tasks::add`](crate::Tasks::add).
    ///
    /// Its name is the function's path without the crate, such as `sales` or `reports::sales`.
    pub fn of<F: Fn(&Sources, A) -> R, R: Outcome<Dataset<T>>>(_function: F) -> Self {
        const { assert!(size_of::<F>() == 0, "a pipeline is a function, and neither a pointer nor a closure") };
        let path = type_name::<F>();
        assert!(!path.ends_with("{{closure}}"), "a closure has no name: write a function, or use Pipeline::new");
        Self::new(path.split_once("::").map_or(path, |(_, name)| name))
    }
}

/// The name of a type without paths, which differ between two programs that each define it.
pub(crate) fn signature_of<T>() -> String {
    let is_in_path = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | ':' | '{' | '}');
    let parts = type_name::<T>().split_inclusive(|letter| !is_in_path(letter));
    parts.map(|part| part.rsplit("::").next().unwrap_or(part)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_has_no_paths() {
        assert_eq!(
            signature_of::<MapReduce<String, Vec<(u8, Option<f64>)>>>(),
            "MapReduce<String, Vec<(u8, Option<f64>)>>"
        );
        struct Trip;
        assert_eq!(signature_of::<[Trip; 2]>(), "[Trip; 2]");
    }
}
