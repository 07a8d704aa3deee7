//! Deserializes Rust values from columns.

use std::any::type_name;
use std::marker::PhantomData;
use std::ops::Range;

use serde::de::value::BorrowedStrDeserializer;
use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use shoal_types::Error;

use crate::mismatch::Mismatch;
use crate::{Column, Kind};

type Read<T> = Result<T, Mismatch>;

/// Some rows of a block. A struct takes columns by name, a tuple by position, and any other type the only column.
pub struct BlockRows<T> {
    block: Column,
    rows: Range<usize>,
    types: PhantomData<fn() -> T>,
}

impl<T> BlockRows<T> {
    /// The range may exceed the block.
    pub fn new(block: Column, rows: Range<usize>) -> Self {
        Self { rows: rows.start..rows.end.min(block.rows), block, types: PhantomData }
    }

    #[cold]
    fn refusal(&self, mismatch: &Mismatch) -> Error {
        let names: Vec<&str> = self.block.children.iter().map(|column| column.name.as_str()).collect();
        Error::invalid(
            format!("the rows of the query do not fit the Rust type {}: {mismatch}", type_name::<T>()),
            format!("name columns with AS, convert them with CAST, and use Option for NULL; there are {names:?}"),
        )
    }
}

impl<T: DeserializeOwned> Iterator for BlockRows<T> {
    type Item = shoal_types::Result<T>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let row = Row(Cell { column: &self.block, row: self.rows.next()? });
        Some(T::deserialize(row).map_err(|mismatch| self.refusal(&mismatch)))
    }
}

/// A row of a block.
struct Row<'a>(Cell<'a>);

/// One value of a column.
#[derive(Clone, Copy)]
struct Cell<'a> {
    column: &'a Column,
    row: usize,
}

impl<'a> Row<'a> {
    #[inline]
    fn only_column(&self) -> Read<Cell<'a>> {
        match &self.0.column.children[..] {
            [column] => Ok(Cell { column, ..self.0 }),
            all => Err(Mismatch::new(format_args!("it takes one column, and there are {}", all.len()))),
        }
    }

    /// The only column if it has one of these kinds, and otherwise the whole row.
    fn collection(&self, kinds: &[Kind]) -> Cell<'a> {
        match &self.0.column.children[..] {
            [column] if kinds.contains(&column.kind) => Cell { column, ..self.0 },
            _ => self.0,
        }
    }
}

macro_rules! forward {
    ($to:expr => $($method:ident($($argument:ident: $type:ty),*))+) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, $($argument: $type,)* visitor: V) -> Read<V::Value> {
            let to: fn(&Self) -> Read<Cell<'de>> = $to;
            to(&self)?.$method($($argument,)* visitor)
        }
    )+};
}

impl<'de> Deserializer<'de> for Row<'de> {
    type Error = Mismatch;

    forward!(Self::only_column =>
        deserialize_bool() deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128() deserialize_f32()
        deserialize_f64() deserialize_char() deserialize_str() deserialize_string() deserialize_bytes()
        deserialize_byte_buf() deserialize_option() deserialize_identifier()
        deserialize_enum(name: &'static str, variants: &'static [&'static str]));

    forward!(|row| Ok(row.0) =>
        deserialize_unit() deserialize_ignored_any() deserialize_unit_struct(name: &'static str)
        deserialize_struct(name: &'static str, fields: &'static [&'static str])
        deserialize_tuple_struct(name: &'static str, length: usize));

    forward!(|row| Ok(row.collection(&[Kind::List, Kind::Binary])) => deserialize_seq());

    forward!(|row| Ok(row.collection(&[Kind::Map])) => deserialize_map());

    /// A decimal asks for anything, as does `serde_json::Value`.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        let is_scalar = type_name::<V::Value>().ends_with("Decimal");
        if is_scalar { self.only_column()? } else { self.0 }.deserialize_any(visitor)
    }

    #[inline]
    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Read<V::Value> {
        let is_array =
            length != self.0.column.children.len() || length == 1 && type_name::<V::Value>().starts_with('[');
        if is_array { self.collection(&[Kind::List, Kind::Binary]) } else { self.0 }.deserialize_tuple(length, visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Read<V::Value> {
        visitor.visit_newtype_struct(self)
    }
}

impl<'a> Cell<'a> {
    #[inline]
    fn kind(self) -> Read<Kind> {
        match self.column.is_null(self.row) {
            true => Err(Mismatch::new("it is NULL, which only an Option takes")),
            false => Ok(self.column.kind),
        }
    }

    #[inline]
    fn bytes<const N: usize>(self) -> Read<[u8; N]> {
        self.column.values.as_chunks().0.get(self.row).copied().ok_or_else(damaged)
    }

    #[inline]
    fn range(self) -> Read<Range<usize>> {
        self.column.range(self.row).ok_or_else(damaged)
    }

    #[inline]
    fn text(self) -> Read<&'a str> {
        self.column.values.get(self.range()?).and_then(|bytes| str::from_utf8(bytes).ok()).ok_or_else(damaged)
    }

    fn child(self, at: usize) -> Read<&'a Column> {
        self.column.children.get(at).ok_or_else(damaged)
    }

    /// Decimals arrive as text.
    fn visit_integer_text<V: Visitor<'a>>(self, visitor: V) -> Read<V::Value> {
        let text = self.text()?;
        let whole = text.split_once('.').filter(|(_, fraction)| fraction.bytes().all(|digit| digit == b'0'));
        let number: i128 = parse(whole.map_or(text, |(whole, _)| whole), "an integer")?;
        match (i64::try_from(number), u64::try_from(number)) {
            (Ok(number), _) => visitor.visit_i64(number),
            (_, Ok(number)) => visitor.visit_u64(number),
            _ => visitor.visit_i128(number),
        }
    }

    /// A decimal would round the digits that it cannot hold.
    #[inline]
    fn visit_text<V: Visitor<'a>>(self, visitor: V) -> Read<V::Value> {
        let text = self.text()?;
        if type_name::<V::Value>() == "rust_decimal::decimal::Decimal" && !fits_rust_decimal(text) {
            return Err(Mismatch::new(format_args!("{text:.80} has more digits than a Decimal holds")));
        }
        visitor.visit_borrowed_str(text).map_err(|error: Mismatch| Mismatch::new(format_args!("'{text:.60}': {error}")))
    }

    /// Reads a column of JSON as a nested value.
    fn json<T>(
        self,
        read: impl FnOnce(&mut serde_json::Deserializer<serde_json::de::StrRead<'a>>) -> serde_json::Result<T>,
    ) -> Read<T> {
        let mut json = serde_json::Deserializer::from_str(self.text()?);
        read(&mut json).and_then(|value| json.end().map(|()| value)).map_err(Mismatch::new)
    }

    #[inline]
    fn visit_items<V: Visitor<'a>>(cells: impl ExactSizeIterator<Item = Self>, visitor: V) -> Read<V::Value> {
        let mut items = Items(cells);
        let value = visitor.visit_seq(&mut items)?;
        match items.0.len() {
            0 => Ok(value),
            more => Err(Mismatch::new(format_args!("there are {more} more values than it takes"))),
        }
    }
}

/// Pairs the fields of a struct with columns. Without an exact match, `user_id` also takes `User ID` or `userId`.
fn bind(columns: &[Column], fields: &'static [&'static str]) -> Vec<(usize, &'static str)> {
    let letters = |name: &str| name.to_lowercase().replace(|letter: char| !letter.is_alphanumeric(), "");
    let field_of = |column: &Column| {
        let mut free = fields.iter().filter(|field| columns.iter().all(|other| other.name != **field));
        let exact = fields.iter().find(|field| column.name == **field);
        exact.or_else(|| free.find(|field| letters(field) == letters(&column.name))).copied()
    };
    columns.iter().enumerate().filter_map(|(at, column)| Some((at, field_of(column)?))).collect()
}

/// It has a mantissa of 96 bits, and up to 28 decimal places.
fn fits_rust_decimal(text: &str) -> bool {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let fraction = fraction.trim_end_matches('0');
    let digits = whole.bytes().chain(fraction.bytes()).filter(u8::is_ascii_digit);
    let mantissa = digits.fold(0_u128, |number, digit| number.saturating_mul(10).saturating_add((digit - b'0').into()));
    fraction.len() <= 28 && mantissa < 1 << 96
}

fn parse<T: std::str::FromStr>(text: &str, wanted: &str) -> Read<T> {
    text.parse().map_err(|_| Mismatch::new(format_args!("'{text:.60}' is not {wanted}")))
}

#[cold]
fn damaged() -> Mismatch {
    Mismatch::new("its block is damaged")
}

macro_rules! forward_to_method {
    ($to:ident: $($method:ident)+) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
            self.$to(visitor)
        }
    )+};
}

macro_rules! scalars {
    ($($method:ident)+ => |$cell:ident, $visitor:ident| $of_text:expr) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, $visitor: V) -> Read<V::Value> {
            let $cell = self;
            if $cell.kind()?.is_text() { $of_text } else { $cell.deserialize_any($visitor) }
        }
    )+};
}

impl<'de> Deserializer<'de> for Cell<'de> {
    type Error = Mismatch;

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.column.kind {
            _ if self.column.is_null(self.row) => visitor.visit_unit(),
            Kind::Bool => visitor.visit_bool(self.bytes()? == [1]),
            Kind::I8 => visitor.visit_i8(i8::from_le_bytes(self.bytes()?)),
            Kind::I16 => visitor.visit_i16(i16::from_le_bytes(self.bytes()?)),
            Kind::I32 => visitor.visit_i32(i32::from_le_bytes(self.bytes()?)),
            Kind::I64 => visitor.visit_i64(i64::from_le_bytes(self.bytes()?)),
            Kind::U8 => visitor.visit_u8(u8::from_le_bytes(self.bytes()?)),
            Kind::U16 => visitor.visit_u16(u16::from_le_bytes(self.bytes()?)),
            Kind::U32 => visitor.visit_u32(u32::from_le_bytes(self.bytes()?)),
            Kind::U64 => visitor.visit_u64(u64::from_le_bytes(self.bytes()?)),
            Kind::F32 => visitor.visit_f32(f32::from_le_bytes(self.bytes()?)),
            Kind::F64 => visitor.visit_f64(f64::from_le_bytes(self.bytes()?)),
            Kind::Text | Kind::Decimal { .. } | Kind::Date | Kind::Timestamp | Kind::TimestampUtc => {
                self.visit_text(visitor)
            }
            Kind::Binary | Kind::List => self.deserialize_seq(visitor),
            Kind::Map => {
                let (keys, values) = (self.child(0)?, self.child(1)?);
                let entries = self.range()?.map(|row| (Cell { column: keys, row }, Cell { column: values, row }));
                visitor.visit_map(Entries { entries, value: self })
            }
            Kind::Struct => {
                let field = |column: &'de Column| (BorrowedStrDeserializer::new(&column.name), Cell { column, ..self });
                visitor.visit_map(Entries { entries: self.column.children.iter().map(field), value: self })
            }
        }
    }

    scalars!(deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 deserialize_u8
        deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        => |cell, visitor| cell.visit_integer_text(visitor));
    scalars!(deserialize_f64 => |cell, visitor| visitor.visit_f64(parse(cell.text()?, "a number")?));
    scalars!(deserialize_bool => |cell, visitor| visitor.visit_bool(parse(cell.text()?, "true or false")?));
    scalars!(deserialize_map => |cell, visitor| cell.json(|json| json.deserialize_map(visitor)));

    #[inline]
    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.kind()? {
            kind if kind.is_text() => visitor.visit_f32(parse(self.text()?, "a number")?),
            Kind::F64 => match f64::from_le_bytes(self.bytes()?) {
                wide if wide.is_finite() && (wide as f32).is_infinite() => {
                    Err(Mismatch::new(format_args!("{wide:e} is too large for an f32")))
                }
                wide => visitor.visit_f32(wide as f32),
            },
            _ => self.deserialize_any(visitor),
        }
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.kind()? {
            kind if kind.is_text() => self.visit_text(visitor),
            Kind::Binary => self.deserialize_bytes(visitor),
            Kind::F32 => visitor.visit_string(f32::from_le_bytes(self.bytes()?).to_string()),
            Kind::F64 => visitor.visit_string(f64::from_le_bytes(self.bytes()?).to_string()),
            _ => visitor.visit_string(<serde_json::Value as serde::Deserialize>::deserialize(self)?.to_string()),
        }
    }

    forward_to_method!(deserialize_str: deserialize_string deserialize_char deserialize_identifier);

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.kind()? {
            Kind::Binary => visitor.visit_borrowed_bytes(self.child(0)?.values.get(self.range()?).ok_or_else(damaged)?),
            _ => self.deserialize_any(visitor),
        }
    }

    forward_to_method!(deserialize_bytes: deserialize_byte_buf);

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        if self.column.is_null(self.row) { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Read<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    #[inline]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match self.kind()? {
            Kind::Struct => {
                Self::visit_items(self.column.children.iter().map(|column| Cell { column, ..self }), visitor)
            }
            Kind::List | Kind::Binary => {
                let column = self.child(0)?;
                Self::visit_items(self.range()?.map(|row| Cell { column, row }), visitor)
            }
            Kind::Text => self.json(|json| json.deserialize_seq(visitor)),
            _ => self.deserialize_any(visitor),
        }
    }

    #[inline]
    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Read<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _: &'static str, _: usize, visitor: V) -> Read<V::Value> {
        self.deserialize_seq(visitor)
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Read<V::Value> {
        if self.kind()? != Kind::Struct {
            return self.deserialize_map(visitor);
        }
        let children = &self.column.children;
        let bound = self.column.fields.get_or_init(|| bind(children, fields));
        let field = |&(at, name)| (BorrowedStrDeserializer::new(name), Cell { column: &children[at], ..self });
        visitor.visit_map(Entries { entries: bound.iter().map(field), value: self })
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Read<V::Value> {
        match self.kind()? {
            Kind::Text => BorrowedStrDeserializer::new(self.text()?).deserialize_enum(name, variants, visitor),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        visitor.visit_unit()
    }

    forward_to_method!(deserialize_unit: deserialize_ignored_any);

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Read<V::Value> {
        visitor.visit_unit()
    }
}

struct Items<I>(I);

impl<'de, I: ExactSizeIterator<Item = Cell<'de>>> SeqAccess<'de> for Items<I> {
    type Error = Mismatch;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Read<Option<S::Value>> {
        self.0.next().map(|cell| seed.deserialize(cell).map_err(|error| error.within(&cell.column.name))).transpose()
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.0.len())
    }
}

struct Entries<'de, I> {
    entries: I,
    value: Cell<'de>,
}

impl<'de, K, I> MapAccess<'de> for Entries<'de, I>
where
    K: Deserializer<'de, Error = Mismatch>,
    I: Iterator<Item = (K, Cell<'de>)>,
{
    type Error = Mismatch;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Read<Option<S::Value>> {
        let Some((key, value)) = self.entries.next() else { return Ok(None) };
        self.value = value;
        seed.deserialize(key).map(Some)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Read<S::Value> {
        seed.deserialize(self.value).map_err(|error| error.within(&self.value.column.name))
    }
}
