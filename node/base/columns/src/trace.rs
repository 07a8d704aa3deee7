//! Derives the columns of a table from a Rust type, by watching what it asks a deserializer for.
//!
//! Each pass follows one path of fields and stops at its end. A type therefore need not accept made-up values, unless
//! it precedes another in a tuple or is the key of a map.

use std::any::type_name;
use std::cell::Cell;

use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer, MapAccess, SeqAccess, Visitor};
use shoal_types::limits::TYPE_DEPTH_MAX;

use crate::mismatch::Mismatch;
use crate::{Column, Kind};

/// Types that serde sees as text or as anything, by the start of their names. Each has a value that it accepts.
const KNOWN_TYPES: [(&str, Kind, &str); 8] = [
    ("chrono::datetime::DateTime<", Kind::TimestampUtc, "1970-01-01T00:00:00Z"),
    ("chrono::naive::datetime::NaiveDateTime", Kind::Timestamp, "1970-01-01T00:00:00"),
    ("chrono::naive::date::NaiveDate", Kind::Date, "1970-01-01"),
    ("jiff::timestamp::Timestamp", Kind::TimestampUtc, "1970-01-01T00:00:00Z"),
    ("jiff::civil::datetime::DateTime", Kind::Timestamp, "1970-01-01T00:00:00"),
    ("jiff::civil::date::Date", Kind::Date, "1970-01-01"),
    ("rust_decimal::decimal::Decimal", Kind::Decimal { scale: 18 }, "0"),
    ("uuid::Uuid", Kind::Text, "00000000-0000-0000-0000-000000000000"),
];

/// What is found at the end of a path.
struct Node {
    kind: Kind,
    children: Vec<String>,
    is_optional: bool,
    is_tuple: bool,
}

/// Follows a path and notes its end. Without a path it makes up a value.
#[derive(Clone, Copy)]
struct Probe<'a> {
    path: Option<&'a [usize]>,
    /// Where the end is noted. Without it, a value is made up there.
    found: Option<&'a Cell<Option<Node>>>,
    is_optional: bool,
}

const SAMPLE: Probe<'static> = Probe { path: None, found: None, is_optional: false };

/// Returns a block without rows, and whether a `T` is its only column instead of a whole row.
pub(crate) fn columns_of<T: DeserializeOwned>() -> Result<(Column, bool), Mismatch> {
    let root = node_at::<T>(&[])?;
    let mut column = column_at::<T>(&mut Vec::new(), "")?;
    if root.kind != Kind::Struct || root.is_optional {
        column.name = "value".into();
        return Ok((Column::new("", Kind::Struct, vec![column]), true));
    }
    if let (true, [key, value]) = (root.is_tuple, &mut column.children[..]) {
        (key.name, value.name) = ("key".into(), "value".into());
    }
    Ok((column, false))
}

fn column_at<T: DeserializeOwned>(path: &mut Vec<usize>, name: &str) -> Result<Column, Mismatch> {
    if path.len() > TYPE_DEPTH_MAX {
        return Err(Mismatch::new("a recursive type has no SQL type"));
    }
    let node = node_at::<T>(path)?;
    let mut column = Column::new(name, node.kind, Vec::new());
    for (at, name) in node.children.iter().enumerate() {
        path.push(at);
        let is_alias = node.kind == Kind::Struct && !node.is_tuple && is_alias::<T>(path, name);
        if !is_alias {
            column.children.push(column_at::<T>(path, name).map_err(|error| error.within(name))?);
        }
        if node.kind == Kind::List && column.children[0].kind == Kind::U8 && !node_at::<T>(path)?.is_optional {
            column.kind = Kind::Binary;
        }
        path.pop();
    }
    match column.kind {
        Kind::Binary if column.children.is_empty() => column.children.push(Column::new("", Kind::U8, Vec::new())),
        Kind::Struct if column.children.is_empty() => return Err(Mismatch::new("it has no fields")),
        _ => {}
    }
    Ok(column)
}

fn node_at<T: DeserializeOwned>(path: &[usize]) -> Result<Node, Mismatch> {
    let found = Cell::new(None);
    let outcome = T::deserialize(Probe { path: Some(path), found: Some(&found), is_optional: false });
    found.take().ok_or_else(|| outcome.err().unwrap_or_else(|| Mismatch::new("it has no SQL type")))
}

/// Serde lists aliases among the fields. A struct that gets one twice names the field itself.
fn is_alias<T: DeserializeOwned>(path: &[usize], name: &str) -> bool {
    let outcome = T::deserialize(Probe { path: Some(path), ..SAMPLE });
    outcome.is_err_and(|error| error.duplicate().is_some_and(|field| field != name))
}

impl<'a> Probe<'a> {
    /// Stops the pass if the path ends here. Otherwise returns the child to enter and its probe, if there is a path.
    fn enter(self, kind: Kind, children: Vec<String>, is_tuple: bool) -> Result<Option<(usize, Self)>, Mismatch> {
        match (self.path, self.found) {
            (Some([]), Some(found)) => {
                found.set(Some(Node { kind, children, is_optional: self.is_optional, is_tuple }));
                Err(Mismatch::new("the pass has ended"))
            }
            (Some([at, rest @ ..]), found) => Ok(Some((*at, Probe { path: Some(rest), found, is_optional: false }))),
            _ => Ok(None),
        }
    }

    fn leaf(self, kind: Kind) -> Result<(), Mismatch> {
        self.enter(kind, Vec::new(), false).map(drop)
    }
}

fn known_type<T>() -> Option<(Kind, &'static str)> {
    KNOWN_TYPES.iter().find(|(name, ..)| type_name::<T>().starts_with(name)).map(|(_, kind, sample)| (*kind, *sample))
}

fn no_sql_type<T>() -> Mismatch {
    Mismatch::new(format_args!("{} has no SQL type", type_name::<T>()))
}

macro_rules! leaves {
    ($($method:ident => $kind:expr, $visit:ident($sample:expr);)+) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
            self.leaf($kind)?;
            visitor.$visit($sample)
        }
    )+};
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Mismatch;

    leaves! {
        deserialize_bool => Kind::Bool, visit_bool(true);
        deserialize_i8 => Kind::I8, visit_i8(1);
        deserialize_i16 => Kind::I16, visit_i16(1);
        deserialize_i32 => Kind::I32, visit_i32(1);
        deserialize_i64 => Kind::I64, visit_i64(1);
        deserialize_i128 => Kind::Decimal { scale: 0 }, visit_i128(1);
        deserialize_u8 => Kind::U8, visit_u8(1);
        deserialize_u16 => Kind::U16, visit_u16(1);
        deserialize_u32 => Kind::U32, visit_u32(1);
        deserialize_u64 => Kind::U64, visit_u64(1);
        deserialize_u128 => Kind::Decimal { scale: 0 }, visit_u128(1);
        deserialize_f32 => Kind::F32, visit_f32(1.0);
        deserialize_f64 => Kind::F64, visit_f64(1.0);
        deserialize_char => Kind::Text, visit_char('1');
        deserialize_bytes => Kind::Binary, visit_bytes(&[]);
        deserialize_byte_buf => Kind::Binary, visit_bytes(&[]);
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        let (kind, sample) = known_type::<V::Value>().unwrap_or((Kind::Text, "1"));
        self.leaf(kind)?;
        visitor.visit_str(sample)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        self.deserialize_str(visitor)
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        known_type::<V::Value>().ok_or_else(no_sql_type::<V::Value>)?;
        self.deserialize_str(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        self.leaf(Kind::Text)?;
        visitor.visit_enum(variants.first().copied().unwrap_or_default().into_deserializer())
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.path {
            Some([]) if self.found.is_none() => visitor.visit_none(),
            None => visitor.visit_none(),
            Some(_) if self.is_optional => Err(Mismatch::new("SQL cannot tell Some(None) from None")),
            Some(_) => visitor.visit_some(Self { is_optional: true, ..self }),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        let item = self.enter(Kind::List, vec![String::new()], false)?;
        visitor.visit_seq(Items(item.into_iter().map(|(_, probe)| probe)))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Mismatch> {
        let child = match type_name::<V::Value>().starts_with('[') {
            true => self.enter(Kind::List, vec![String::new()], false)?,
            false => self.enter(Kind::Struct, (1..=length).map(|at| format!("column_{at}")).collect(), true)?,
        };
        let probe_at = |at| child.filter(|(wanted, _)| *wanted == at).map_or(SAMPLE, |(_, probe)| probe);
        visitor.visit_seq(Items((0..length).map(probe_at)))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        let entry = self.enter(Kind::Map, vec!["key".into(), "value".into()], false)?;
        let entry = entry.map(|(at, probe)| if at == 0 { (probe, SAMPLE) } else { (SAMPLE, probe) });
        visitor.visit_map(Entries { entries: entry.into_iter(), value: SAMPLE })
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        let Some((at, probe)) = self.enter(Kind::Struct, fields.iter().map(|it| (*it).into()).collect(), false)? else {
            return visitor.visit_seq(Items(std::iter::repeat_n(SAMPLE, fields.len())));
        };
        let entries = [fields[at]; 2].into_iter().map(|name| (name.into_deserializer(), probe));
        visitor.visit_map(Entries { entries, value: SAMPLE })
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Mismatch> {
        Err(Mismatch::new("a struct with serde's flatten has no SQL type"))
    }

    serde::forward_to_deserialize_any!(unit unit_struct ignored_any);
}

struct Items<I>(I);

impl<'de, 'a, I: Iterator<Item = Probe<'a>>> SeqAccess<'de> for Items<I> {
    type Error = Mismatch;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Mismatch> {
        self.0.next().map(|probe| seed.deserialize(probe)).transpose()
    }
}

struct Entries<'a, I> {
    entries: I,
    value: Probe<'a>,
}

impl<'de, 'a, K, I> MapAccess<'de> for Entries<'a, I>
where
    K: Deserializer<'de, Error = Mismatch>,
    I: Iterator<Item = (K, Probe<'a>)>,
{
    type Error = Mismatch;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Mismatch> {
        let Some((key, value)) = self.entries.next() else { return Ok(None) };
        self.value = value;
        seed.deserialize(key).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Mismatch> {
        seed.deserialize(self.value)
    }
}
