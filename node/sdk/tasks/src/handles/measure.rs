//! A serializer that fingerprints the structure of values and estimates their memory.
//!
//! Postcard stores no names or types, so bytes often decode as the wrong type. The writer and the reader therefore
//! both measure their values, and the fingerprints must be equal.

use std::fmt::Error as Failed;

use serde::ser::{self, Serializer};
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

/// The header of a string or a collection, with the overhead of its allocation.
const COLLECTION_BYTES: usize = 40;

/// The tag of an enum, with typical padding.
const TAG_BYTES: usize = 4;

/// What is known about some values without their content.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Measure {
    /// The sum of a hash of each part's path and type. A sum does not depend on the order within hash tables.
    pub(super) shape: u64,
    /// An estimate of the memory that the values take.
    pub(super) memory_bytes: u64,
}

impl Measure {
    pub(super) fn add<T: Serialize>(&mut self, value: &T) -> Result<()> {
        let at_least = self.memory_bytes + size_of::<T>() as u64;
        value.serialize(Walk { measure: self, path: 0, weight: 1 }).map_err(|Failed| {
            let what = format!("a value of the type {} cannot be serialized", crate::task::signature_of::<T>());
            Error::invalid(what, "check its implementation of Serialize")
        })?;
        self.memory_bytes = self.memory_bytes.max(at_least);
        Ok(())
    }
}

/// A position within a value.
struct Walk<'a> {
    measure: &'a mut Measure,
    /// A hash of the names, positions and types that lead here.
    path: u64,
    /// The factor on sizes. It is 2 directly within a map, about half of whose slots are empty.
    weight: usize,
}

type Name = &'static str;
type Walked<T = ()> = std::result::Result<T, Failed>;

#[inline]
const fn mix(path: u64, step: u64) -> u64 {
    let product = (path ^ step).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    product ^ (product >> 29)
}

#[inline]
const fn hash(name: &str) -> u64 {
    let mut hash = 0;
    let mut rest = name.as_bytes();
    while let [byte, tail @ ..] = rest {
        hash = mix(hash, *byte as u64);
        rest = tail;
    }
    hash
}

impl Walk<'_> {
    /// Counts a part of the value, and moves into it.
    #[inline]
    fn enter(mut self, kind: u64, bytes: usize) -> Self {
        self.path = mix(self.path, kind);
        self.measure.shape = self.measure.shape.wrapping_add(self.path);
        self.measure.memory_bytes += (bytes * self.weight) as u64;
        self
    }

    #[inline]
    fn variant(self, name: Name, index: u32, variant: Name) -> Self {
        self.enter(mix(mix(hash(name), index.into()), hash(variant)), TAG_BYTES)
    }

    #[inline]
    fn element<T: Serialize + ?Sized>(&mut self, role: u64, value: &T) -> Walked {
        value.serialize(Walk { measure: self.measure, path: mix(self.path, role), weight: self.weight })
    }

    /// Each field changes the path of the later ones, so their order counts.
    #[inline]
    fn field<T: Serialize + ?Sized>(&mut self, name: u64, value: &T) -> Walked {
        self.path = mix(self.path, name);
        self.element(1, value)
    }
}

macro_rules! primitives {
    ($($method:ident($type:ty)),+) => {$(
        #[inline]
        fn $method(self, _: $type) -> Walked {
            self.enter(const { hash(stringify!($type)) }, size_of::<$type>());
            Ok(())
        }
    )+};
}

impl Serializer for Walk<'_> {
    type Ok = ();
    type Error = Failed;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    primitives! {
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64), serialize_i128(i128),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64), serialize_u128(u128),
        serialize_f32(f32), serialize_f64(f64), serialize_bool(bool), serialize_char(char)
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Walked {
        self.enter(const { hash("str") }, COLLECTION_BYTES).measure.memory_bytes += text.len() as u64;
        Ok(())
    }

    #[inline]
    fn serialize_bytes(self, bytes: &[u8]) -> Walked {
        self.enter(const { hash("bytes") }, COLLECTION_BYTES).measure.memory_bytes += bytes.len() as u64;
        Ok(())
    }

    #[inline]
    fn serialize_none(self) -> Walked {
        self.enter(const { hash("none") }, TAG_BYTES);
        Ok(())
    }

    #[inline]
    fn serialize_unit(self) -> Walked {
        self.enter(const { hash("unit") }, 0);
        Ok(())
    }

    #[inline]
    fn serialize_unit_struct(self, name: Name) -> Walked {
        self.enter(hash(name), 0);
        Ok(())
    }

    #[inline]
    fn serialize_unit_variant(self, name: Name, index: u32, variant: Name) -> Walked {
        self.variant(name, index, variant);
        Ok(())
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Walked {
        value.serialize(self.enter(const { hash("some") }, TAG_BYTES))
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> Walked {
        value.serialize(self.enter(hash(name), 0))
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        index: u32,
        variant: Name,
        value: &T,
    ) -> Walked {
        value.serialize(self.variant(name, index, variant))
    }

    #[inline]
    fn serialize_seq(self, _: Option<usize>) -> Walked<Self> {
        Ok(Self { weight: 1, ..self.enter(const { hash("seq") }, COLLECTION_BYTES) })
    }

    #[inline]
    fn serialize_map(self, _: Option<usize>) -> Walked<Self> {
        Ok(Self { weight: 2, ..self.enter(const { hash("map") }, COLLECTION_BYTES) })
    }

    #[inline]
    fn serialize_tuple(self, _: usize) -> Walked<Self> {
        Ok(self.enter(const { hash("tuple") }, 0))
    }

    #[inline]
    fn serialize_tuple_struct(self, name: Name, _: usize) -> Walked<Self> {
        Ok(self.enter(hash(name), 0))
    }

    #[inline]
    fn serialize_struct(self, name: Name, _: usize) -> Walked<Self> {
        Ok(self.enter(hash(name), 0))
    }

    #[inline]
    fn serialize_tuple_variant(self, name: Name, index: u32, variant: Name, _: usize) -> Walked<Self> {
        Ok(self.variant(name, index, variant))
    }

    #[inline]
    fn serialize_struct_variant(self, name: Name, index: u32, variant: Name, _: usize) -> Walked<Self> {
        Ok(self.variant(name, index, variant))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! compounds {
    ($($state:ident { $($method:ident($($name:ident)?) => $visit:ident($step:expr)),+ })+) => {$(
        impl ser::$state for Walk<'_> {
            type Ok = ();
            type Error = Failed;

            $(#[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Walked {
                self.$visit($step, value)
            })+

            #[inline]
            fn end(self) -> Walked {
                Ok(())
            }
        }
    )+};
}

compounds! {
    SerializeSeq { serialize_element() => element(0) }
    SerializeMap { serialize_key() => element(0), serialize_value() => element(1) }
    SerializeTuple { serialize_element() => field(0) }
    SerializeTupleStruct { serialize_field() => field(0) }
    SerializeTupleVariant { serialize_field() => field(0) }
    SerializeStruct { serialize_field(name) => field(hash(name)) }
    SerializeStructVariant { serialize_field(name) => field(hash(name)) }
}
