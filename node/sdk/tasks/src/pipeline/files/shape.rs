//! Finds out how a Rust type maps to the columns of a row.

use serde::de::value::Error;
use serde::de::{DeserializeOwned, Deserializer, Error as _, Visitor};

/// What a type asks a deserializer for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// A struct with these field names, including their aliases.
    Struct(&'static [&'static str]),
    /// A map, or a type that takes whatever it gets.
    Map,
    Tuple(usize),
    Sequence,
    Scalar,
}

impl Shape {
    pub(crate) fn of<T: DeserializeOwned>() -> Self {
        let mut shape = Self::Scalar;
        // The probe always fails, after it has noted the request.
        drop(T::deserialize(Probe(&mut shape)));
        shape
    }
}

struct Probe<'a>(&'a mut Shape);

macro_rules! note_shapes {
    ($($method:ident($($argument:tt: $type:ty),*) => $shape:expr;)+) => {$(
        fn $method<V: Visitor<'de>>(self, $($argument: $type,)* _: V) -> Result<V::Value, Error> {
            *self.0 = $shape;
            Err(Error::custom("a probe has no value"))
        }
    )+};
    ($($scalar:ident)+) => { note_shapes!($($scalar() => Shape::Scalar;)+); };
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Error;

    note_shapes! {
        deserialize_struct(_: &'static str, fields: &'static [&'static str]) => Shape::Struct(fields);
        deserialize_any() => Shape::Map;
        deserialize_map() => Shape::Map;
        deserialize_ignored_any() => Shape::Map;
        deserialize_tuple(length: usize) => Shape::Tuple(length);
        deserialize_tuple_struct(_: &'static str, length: usize) => Shape::Tuple(length);
        deserialize_seq() => Shape::Sequence;
        deserialize_unit_struct(_: &'static str) => Shape::Scalar;
        deserialize_enum(_: &'static str, _: &'static [&'static str]) => Shape::Scalar;
    }

    note_shapes! {
        deserialize_bool deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_u8 deserialize_u16
        deserialize_u32 deserialize_u64 deserialize_f32 deserialize_f64 deserialize_char deserialize_str
        deserialize_string deserialize_bytes deserialize_byte_buf deserialize_option deserialize_unit
        deserialize_identifier
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }
}
