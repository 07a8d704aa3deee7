//! A serializer that sorts the entries of hash maps and hash sets, and hands everything on to another.
//!
//! A task that runs again must give the same bytes, and a `HashMap` has another order in each process.

use std::any::type_name;
use std::fmt::Display;

use serde::ser::{self, Error, Serialize, Serializer};

use super::round_trip::note_variant;

/// Serializes a value with its hash tables sorted, at any depth.
pub(crate) struct Canonical<'a, T: ?Sized>(pub(crate) &'a T);

impl<T: Serialize + ?Sized> Serialize for Canonical<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let is_readable = serializer.is_human_readable();
        self.0.serialize(Sorting { inner: serializer, is_readable })
    }
}

/// Wraps a serializer, or the state of one within a compound value.
struct Sorting<S> {
    inner: S,
    /// Whether it writes JSON or the columns of a table.
    is_readable: bool,
}

/// Whether a collection has no order of its own. Serde tells that only by the name of its type.
fn is_hash_table<C>() -> bool {
    let path = type_name::<C>().split('<').next().unwrap_or_default();
    path.ends_with("::HashMap") || path.ends_with("::HashSet")
}

/// Sorts items by the bytes of their keys, which need no `Ord`.
fn sorted<T, K: Serialize, E: Error>(items: impl Iterator<Item = T>, key: fn(&T) -> &K) -> Result<Vec<T>, E> {
    let keyed = items.map(|item| Ok((postcard::to_vec(&Canonical(key(&item))).map_err(E::custom)?, item)));
    let mut keyed = keyed.collect::<Result<Vec<_>, E>>()?;
    keyed.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
    Ok(keyed.into_iter().map(|(_, item)| item).collect())
}

/// Like [`Canonical`], for the items that an iterator gives away.
struct Owned<T>(T);

impl<T: Serialize> Serialize for Owned<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Canonical(&self.0).serialize(serializer)
    }
}

macro_rules! forward_values {
    ($($method:ident($($argument:ident: $type:ty),*);)+) => {$(
        #[inline]
        fn $method(self, $($argument: $type),*) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument),*)
        }
    )+};
}

macro_rules! forward_floats {
    ($($method:ident($type:ty);)+) => {$(
        fn $method(self, value: $type) -> Result<S::Ok, S::Error> {
            // JSON would have null in its place.
            if !value.is_finite() && type_name::<S::Error>() == type_name::<serde_json::Error>() {
                return Err(S::Error::custom(format_args!("it holds the number {value}")));
            }
            self.inner.$method(value)
        }
    )+};
}

macro_rules! forward_compounds {
    ($($method:ident($($argument:ident: $type:ty),*) -> $state:ident;)+) => {$(
        type $state = Sorting<S::$state>;

        fn $method(self, $($argument: $type),*) -> Result<Self::$state, S::Error> {
            Ok(Sorting { inner: self.inner.$method($($argument),*)?, is_readable: self.is_readable })
        }
    )+};
}

macro_rules! forward_variants {
    ($($method:ident -> $state:ident;)+) => {$(
        type $state = Sorting<S::$state>;

        fn $method(self, name: Name, index: u32, variant: Name, len: usize) -> Result<Self::$state, S::Error> {
            note_variant(name, index, variant);
            Ok(Sorting { inner: self.inner.$method(name, index, variant, len)?, is_readable: self.is_readable })
        }
    )+};
}

type Name = &'static str;

impl<S: Serializer> Serializer for Sorting<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    forward_values! {
        serialize_bool(value: bool);
        serialize_i8(value: i8);
        serialize_i16(value: i16);
        serialize_i32(value: i32);
        serialize_i64(value: i64);
        serialize_i128(value: i128);
        serialize_u8(value: u8);
        serialize_u16(value: u16);
        serialize_u32(value: u32);
        serialize_u64(value: u64);
        serialize_u128(value: u128);
        serialize_char(value: char);
        serialize_str(value: &str);
        serialize_bytes(value: &[u8]);
        serialize_none();
        serialize_unit();
        serialize_unit_struct(name: Name);
    }

    forward_floats! {
        serialize_f32(f32);
        serialize_f64(f64);
    }

    forward_compounds! {
        serialize_seq(len: Option<usize>) -> SerializeSeq;
        serialize_tuple(len: usize) -> SerializeTuple;
        serialize_tuple_struct(name: Name, len: usize) -> SerializeTupleStruct;
        serialize_map(len: Option<usize>) -> SerializeMap;
        serialize_struct(name: Name, len: usize) -> SerializeStruct;
    }

    forward_variants! {
        serialize_tuple_variant -> SerializeTupleVariant;
        serialize_struct_variant -> SerializeStructVariant;
    }

    fn serialize_unit_variant(self, name: Name, index: u32, variant: Name) -> Result<S::Ok, S::Error> {
        note_variant(name, index, variant);
        self.inner.serialize_unit_variant(name, index, variant)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.serialize_some(&Canonical(value))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.serialize_newtype_struct(name, &Canonical(value))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        index: u32,
        variant: Name,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        note_variant(name, index, variant);
        self.inner.serialize_newtype_variant(name, index, variant, &Canonical(value))
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<S::Ok, S::Error> {
        if !is_hash_table::<I>() {
            return self.inner.collect_seq(items.into_iter().map(Owned));
        }
        let items = sorted::<_, _, S::Error>(items.into_iter(), |item| item)?;
        self.inner.collect_seq(items.into_iter().map(Owned))
    }

    fn collect_map<K, V, I>(self, entries: I) -> Result<S::Ok, S::Error>
    where
        K: Serialize,
        V: Serialize,
        I: IntoIterator<Item = (K, V)>,
    {
        let wrap = |(key, value)| (Owned(key), Owned(value));
        if !is_hash_table::<I>() {
            return self.inner.collect_map(entries.into_iter().map(wrap));
        }
        let entries = sorted::<_, _, S::Error>(entries.into_iter(), |(key, _)| key)?;
        self.inner.collect_map(entries.into_iter().map(wrap))
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.collect_str(value)
    }

    fn is_human_readable(&self) -> bool {
        self.is_readable
    }
}

macro_rules! sequences {
    ($($state:ident: $($method:ident),+;)+) => {$(
        impl<S: ser::$state> ser::$state for Sorting<S> {
            type Ok = S::Ok;
            type Error = S::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
                self.inner.$method(&Canonical(value))
            })+

            fn end(self) -> Result<S::Ok, S::Error> {
                self.inner.end()
            }
        }
    )+};
}

sequences! {
    SerializeSeq: serialize_element;
    SerializeTuple: serialize_element;
    SerializeTupleStruct: serialize_field;
    SerializeTupleVariant: serialize_field;
    SerializeMap: serialize_key, serialize_value;
}

macro_rules! structs {
    ($($state:ident),+) => {$(
        impl<S: ser::$state> ser::$state for Sorting<S> {
            type Ok = S::Ok;
            type Error = S::Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, value: &T) -> Result<(), S::Error> {
                self.inner.serialize_field(name, &Canonical(value))
            }

            /// Without the names of fields, a reader would take the next one for that which is left out.
            fn skip_field(&mut self, name: Name) -> Result<(), S::Error> {
                match self.is_readable {
                    true => self.inner.skip_field(name),
                    false => Err(S::Error::custom(format_args!("it skips its field '{name}'"))),
                }
            }

            fn end(self) -> Result<S::Ok, S::Error> {
                self.inner.end()
            }
        }
    )+};
}

structs!(SerializeStruct, SerializeStructVariant);
