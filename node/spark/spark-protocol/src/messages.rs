//! The messages that Shoal reads, with the numbers and names of their fields in `spark.connect`.
//!
//! `tests/spark/test_messages.py` holds them against the descriptors in PySpark.

/// Declares messages for prost. A field is `number name: type`, where `(type)` is optional and `[type]` repeated.
/// An inner message is `bytes`, and a map is `[bytes]`. After `;` may follow one `oneof`, as the field `kind`.
macro_rules! messages {
    ($($name:ident { $($tag:literal $field:ident: $type:tt),* $(,)? $(; $kind:ident $variants:tt)? })*) => {
        $(messages!(@fields $name [$($tag $field $type)*] [] $($kind $variants)?);)*
    };

    (@fields $name:ident [] [$($done:tt)*]) => {
        #[derive(Clone, PartialEq, prost::Message)]
        pub(crate) struct $name { $($done)* }
    };
    (@fields $name:ident [] [$($done:tt)*] $kind:ident { $($tag:tt $variant:ident: $type:tt),* $(,)? }) => {
        messages!(@fields $name [] [$($done)* #[prost(oneof($kind), tags($($tag),*))] pub kind: Option<$kind>]);
        messages!(@variants $kind [$($tag $variant $type)*] []);
    };
    (@fields $name:ident [$tag:tt $field:ident $type:tt $($rest:tt)*] $done:tt $($oneof:tt)*) => {
        messages!(@field $type $tag $field $name [$($rest)*] $done $($oneof)*);
    };

    (@field bytes $($on:tt)*) => { messages!(@add (bytes = "bytes") bytes::Bytes, $($on)*); };
    (@field (bytes) $($on:tt)*) => { messages!(@add (bytes = "bytes", optional) Option<bytes::Bytes>, $($on)*); };
    (@field [bytes] $($on:tt)*) => { messages!(@add (bytes = "bytes", repeated) Vec<bytes::Bytes>, $($on)*); };
    (@field ($type:ident) $($on:tt)*) => { messages!(@add ($type, optional) Option<scalar!($type)>, $($on)*); };
    (@field [$type:ident] $($on:tt)*) => { messages!(@add ($type, repeated) Vec<scalar!($type)>, $($on)*); };
    (@field $type:ident $($on:tt)*) => { messages!(@add ($type) scalar!($type), $($on)*); };
    (@add ($($how:tt)*) $type:ty, $tag:tt $field:ident $name:ident $rest:tt [$($done:tt)*] $($oneof:tt)*) => {
        messages!(@fields $name $rest [$($done)* #[prost($($how)*, tag = $tag)] pub $field: $type,] $($oneof)*);
    };

    // In a `oneof`, `{Name}` is a message of this module.
    (@variants $kind:ident [] [$($done:tt)*]) => {
        #[derive(Clone, PartialEq, prost::Oneof)]
        #[allow(clippy::enum_variant_names, clippy::large_enum_variant, reason = "the protocol gives them")]
        pub(crate) enum $kind { $($done)* }
    };
    (@variants $kind:ident [$tag:tt $variant:ident bytes $($rest:tt)*] [$($done:tt)*]) => {
        messages!(@variants $kind [$($rest)*] [$($done)* #[prost(bytes = "bytes", tag = $tag)] $variant(bytes::Bytes),]);
    };
    (@variants $kind:ident [$tag:tt $variant:ident {$type:ident} $($rest:tt)*] [$($done:tt)*]) => {
        messages!(@variants $kind [$($rest)*] [$($done)* #[prost(message, tag = $tag)] $variant($type),]);
    };
    (@variants $kind:ident [$tag:tt $variant:ident $type:ident $($rest:tt)*] [$($done:tt)*]) => {
        messages!(@variants $kind [$($rest)*] [$($done)* #[prost($type, tag = $tag)] $variant(scalar!($type)),]);
    };
}

#[rustfmt::skip]
macro_rules! scalar {
    (bool) => { bool };
    (int32) => { i32 };
    (int64) => { i64 };
    (float) => { f32 };
    (double) => { f64 };
    (string) => { String };
}

pub(crate) mod catalog;
pub(crate) mod commands;
pub(crate) mod expressions;
pub(crate) mod extensions {
    pub(crate) mod delta;
}
pub(crate) mod relations;
pub(crate) mod types;

messages! {
    Any { 1 type_url: string, 2 value: bytes }
    MapEntry { 1 key: string, 2 value: bytes }
}
