//! Describes the layout of an actor's state, so that code with other types cannot misread its bytes.
//!
//! A layout is a set of facts about the positions within a value: the type at each, the position of each field name,
//! and the name of each variant that occurs. Two layouts conflict if they disagree on a fact that both have. A renamed
//! field and an appended variant therefore cause no conflict, and swapped fields do.
//!
//! Layouts are stored, so the hashes must never change.

use std::collections::BTreeMap;
use std::fmt::Error as Failed;

use bytes::Bytes;
use serde::Serialize;
use serde::ser::{self, Serializer};
use shoal_types::{Error, Result};

use super::Actor;

/// A recursive type has facts without end, so only those nearest to the root are kept.
const DEPTH_MAX: u8 = 32;
const STORED_FACTS_MAX: usize = 1_024;

/// A stored fact is its subject in eight bytes, and its value in four.
const FACT_BYTES: usize = 12;

const RECENT_SLOTS: usize = 256;

struct Layout {
    /// The depth and the value of each subject. The value is `None` if it differs within one state.
    facts: BTreeMap<u64, (u8, Option<u32>)>,
    /// The hashes of recent facts, since the elements of a collection repeat theirs.
    recent: [u64; RECENT_SLOTS],
}

/// Returns the layout of a state as it is stored.
pub(super) fn layout_of<A: Actor>(actor: &A) -> Result<Bytes> {
    let facts = Layout::of(actor)?.facts.into_iter();
    let mut facts: Vec<_> = facts.filter_map(|(subject, (depth, value))| Some((depth, subject, value?))).collect();
    facts.sort_unstable();
    facts.truncate(STORED_FACTS_MAX);
    Ok(facts
        .iter()
        .flat_map(|(_, subject, value)| subject.to_le_bytes().into_iter().chain(value.to_le_bytes()))
        .collect())
}

/// Refuses a state that was written with another layout. A state of release 0.5.0 has none.
pub(super) fn check_layout<A: Actor>(actor: A, stored: &[u8]) -> Result<A> {
    if stored.is_empty() {
        return Ok(actor);
    }
    let Layout { facts, .. } = Layout::of(&actor)?;
    let conflicts = |fact: &[u8]| {
        let (subject, value) = fact.split_first_chunk()?;
        Some(facts.get(&u64::from_le_bytes(*subject))?.1?.to_le_bytes() != value)
    };
    if stored.as_chunks::<FACT_BYTES>().0.iter().any(|fact| conflicts(fact) == Some(true)) {
        let what = format!("the types or the order of the fields or variants of '{}' have changed", A::CLASS);
        let hint =
            "raise its VERSION and write Actor::upgrade; keep a renamed variant's old name with #[serde(rename)]";
        return Err(Error::invalid(what, hint));
    }
    Ok(actor)
}

impl Layout {
    fn of<A: Actor>(actor: &A) -> Result<Self> {
        let mut layout = Self { facts: BTreeMap::new(), recent: [0; RECENT_SLOTS] };
        let walked = actor.serialize(Walk { layout: &mut layout, place: 0, depth: 0, fields: 0 });
        walked.map_err(|Failed| Error::invalid(format!("the state of '{}' cannot be serialized", A::CLASS), ""))?;
        Ok(layout)
    }
}

/// A position within a value.
struct Walk<'a> {
    layout: &'a mut Layout,
    /// A hash of the positions that lead here.
    place: u64,
    depth: u8,
    /// The number of fields that it has passed.
    fields: u64,
}

type Name = &'static str;
type Walked<T = ()> = std::result::Result<T, Failed>;

const fn mix(hash: u64, step: u64) -> u64 {
    let product = (hash ^ step).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    product ^ (product >> 29)
}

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
    fn note(&mut self, subject: u64, value: u64) {
        let fact = mix(subject, value) | 1;
        if std::mem::replace(&mut self.layout.recent[(fact >> 8) as usize % RECENT_SLOTS], fact) != fact {
            let value = Some(value as u32);
            let (_, known) = self.layout.facts.entry(subject).or_insert((self.depth, value));
            *known = known.filter(|known| Some(*known) == value);
        }
    }

    fn typed(mut self, kind: u64) -> Self {
        self.note(self.place, kind);
        self
    }

    /// Structs and tuples are encoded alike.
    fn tuple(self, length: usize) -> Self {
        self.typed(mix(const { hash("tuple") }, length as u64))
    }

    /// Moves to the content of a variant.
    fn variant(self, index: u32, name: Name) -> Self {
        let mut walk = self.typed(const { hash("enum") });
        walk.place = mix(mix(walk.place, const { hash("variant") }), index.into());
        walk.note(mix(walk.place, const { hash("name") }), hash(name));
        walk
    }

    fn part<T: Serialize + ?Sized>(&mut self, position: u64, value: &T) -> Walked {
        if self.depth == DEPTH_MAX {
            return Ok(());
        }
        value.serialize(Walk {
            layout: self.layout,
            place: mix(self.place, position),
            depth: self.depth + 1,
            fields: 0,
        })
    }

    fn field<T: Serialize + ?Sized>(&mut self, name: Option<Name>, value: &T) -> Walked {
        self.fields += 1;
        if let Some(name) = name {
            self.note(mix(mix(self.place, const { hash("field") }), hash(name)), self.fields);
        }
        self.part(self.fields, value)
    }
}

macro_rules! leaves {
    ($($method:ident($($type:ty)?)),+) => {$(
        fn $method(self, $(_: $type)?) -> Walked {
            self.typed(const { hash(stringify!($method)) });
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

    leaves! {
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64), serialize_i128(i128),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64), serialize_u128(u128),
        serialize_f32(f32), serialize_f64(f64), serialize_bool(bool), serialize_char(char), serialize_str(&str),
        serialize_bytes(&[u8]), serialize_unit(), serialize_none()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Walked {
        // Both cases of an option are one type.
        self.typed(const { hash("serialize_none") }).part(0, value)
    }

    fn serialize_unit_struct(self, _: Name) -> Walked {
        self.serialize_unit()
    }

    fn serialize_unit_variant(self, _: Name, index: u32, variant: Name) -> Walked {
        self.variant(index, variant).serialize_unit()
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Walked {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: Name, index: u32, variant: Name, value: &T) -> Walked {
        self.variant(index, variant).tuple(1).field(None, value)
    }

    fn serialize_seq(self, _: Option<usize>) -> Walked<Self> {
        Ok(self.typed(const { hash("seq") }))
    }

    fn serialize_map(self, _: Option<usize>) -> Walked<Self> {
        Ok(self.typed(const { hash("map") }))
    }

    fn serialize_tuple(self, length: usize) -> Walked<Self> {
        Ok(self.tuple(length))
    }

    fn serialize_tuple_struct(self, _: Name, length: usize) -> Walked<Self> {
        Ok(self.tuple(length))
    }

    fn serialize_struct(self, _: Name, length: usize) -> Walked<Self> {
        Ok(self.tuple(length))
    }

    fn serialize_tuple_variant(self, _: Name, index: u32, variant: Name, length: usize) -> Walked<Self> {
        Ok(self.variant(index, variant).tuple(length))
    }

    fn serialize_struct_variant(self, _: Name, index: u32, variant: Name, length: usize) -> Walked<Self> {
        Ok(self.variant(index, variant).tuple(length))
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

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Walked {
                self.$visit($step, value)
            })+

            fn end(self) -> Walked {
                Ok(())
            }
        }
    )+};
}

compounds! {
    SerializeSeq { serialize_element() => part(0) }
    SerializeMap { serialize_key() => part(0), serialize_value() => part(1) }
    SerializeTuple { serialize_element() => field(None) }
    SerializeTupleStruct { serialize_field() => field(None) }
    SerializeTupleVariant { serialize_field() => field(None) }
    SerializeStruct { serialize_field(name) => field(Some(name)) }
    SerializeStructVariant { serialize_field(name) => field(Some(name)) }
}

#[cfg(test)]
mod tests;
