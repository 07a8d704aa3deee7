//! Serializes Rust values into columns.

use std::any::type_name;
use std::fmt::Display;
use std::io::Write;

use serde::de::DeserializeOwned;
use serde::ser::{self, Impossible, Serialize, Serializer};
use shoal_types::Error;

use crate::mismatch::Mismatch;
use crate::trace::columns_of;
use crate::{Column, Kind};

/// A block ends at the first of these. Its size is looked at once in so many rows.
const BLOCK_ROWS_MAX: usize = 16 << 10;
const BLOCK_BYTES_TARGET: usize = 1 << 20;
const MEASURE_ROWS: usize = 16;

/// Tables keep microseconds.
const TIMESTAMP_DIGITS: usize = 6;
const DECIMAL_DIGITS: usize = 38;

const TYPE_HINT: &str = "map them to a struct of numbers, strings, timestamps, decimals, options, lists and structs";

type Written<T = ()> = Result<T, Mismatch>;

/// Encodes the rows of one Rust type as blocks.
pub struct BlockWriter {
    block: Column,
    /// Whether a row is the value of the only column.
    is_one_column: bool,
    type_name: &'static str,
}

impl BlockWriter {
    /// # Errors
    /// A part of `T` has no SQL type.
    pub fn new<T: DeserializeOwned>() -> shoal_types::Result<Self> {
        let type_name = type_name::<T>();
        let (block, is_one_column) = columns_of::<T>().map_err(|mismatch| refusal(type_name, &mismatch, TYPE_HINT))?;
        Ok(Self { block, is_one_column, type_name })
    }

    /// The block that has the columns, and no rows.
    pub fn columns(&self) -> Column {
        let mut columns = self.block.clone();
        columns.clear();
        columns
    }

    /// Takes a row, and appends a block to `bytes` if one is full.
    #[inline]
    pub fn push<T: Serialize>(&mut self, row: &T, bytes: &mut Vec<u8>) -> shoal_types::Result<()> {
        match self.is_one_column {
            true => (row,).serialize(&mut self.block),
            false => row.serialize(&mut self.block),
        }
        .map_err(|mismatch| refusal(self.type_name, &mismatch, "nothing was written; convert the value in a map"))?;
        let rows = self.block.rows;
        let is_measured = rows < MEASURE_ROWS || rows.is_multiple_of(MEASURE_ROWS);
        if is_measured && (rows >= BLOCK_ROWS_MAX || self.block.bytes() >= BLOCK_BYTES_TARGET) {
            self.flush(bytes)?;
        }
        Ok(())
    }

    /// Appends the remaining rows to `bytes`.
    pub fn flush(&mut self, bytes: &mut Vec<u8>) -> shoal_types::Result<()> {
        if self.block.rows > 0 {
            self.block.encode(bytes)?;
            self.block.clear();
        }
        Ok(())
    }
}

fn refusal(type_name: &str, mismatch: &Mismatch, hint: &str) -> Error {
    Error::invalid(format!("rows of the type {type_name} cannot be stored: {mismatch}"), hint)
}

impl Column {
    #[inline]
    fn require(&self, fits: bool, found: &str) -> Written {
        match fits {
            true => Ok(()),
            false => Err(Mismatch::new(format_args!("it is written as {found}, and read as {:?}", self.kind))),
        }
    }

    fn push_null(&mut self) {
        self.nulls.resize(self.rows, 0);
        self.nulls.push(1);
        match (self.kind.width(), self.kind) {
            (None, Kind::Struct) => self.children.iter_mut().for_each(Self::push_null),
            (None, _) => return self.push_end(self.children.first().map_or(self.values.len(), |items| items.rows)),
            (Some(width), _) => self.values.resize(self.values.len() + width, 0),
        }
        self.rows += 1;
    }

    /// Ends a text that begins at `start`. The engine would round one with more digits than its type has.
    #[inline]
    fn end_text(&mut self, start: usize) -> Written {
        self.require(self.kind.is_text(), "a string")?;
        self.push_end(self.values.len());
        let text = &self.values[start..];
        let refuse = |why: std::fmt::Arguments| Err(Mismatch::new(format_args!("{} {why}", text.escape_ascii())));
        let (whole, fraction) = match self.kind {
            Kind::Text | Kind::Date => return Ok(()),
            _ => text.split_at(text.iter().position(|byte| *byte == b'.').unwrap_or(text.len())),
        };
        let places = match self.kind {
            Kind::Decimal { scale }
                if whole.strip_prefix(b"-").unwrap_or(whole).len() + usize::from(scale) > DECIMAL_DIGITS =>
            {
                return refuse(format_args!("is too large for DECIMAL({DECIMAL_DIGITS}, {scale})"));
            }
            Kind::Decimal { scale } => scale.into(),
            _ if whole.get(16..19) == Some(b":60") => return refuse(format_args!("is a leap second")),
            _ => TIMESTAMP_DIGITS,
        };
        match fraction.iter().skip(1).take_while(|byte| byte.is_ascii_digit()).skip(places).any(|digit| *digit != b'0')
        {
            true => refuse(format_args!("has more than {places} decimal places, so round it first")),
            false => Ok(()),
        }
    }

    fn variant_with_data<T>(name: &str, variant: &str) -> Written<T> {
        Err(Mismatch::new(format_args!("{name}::{variant} has data, and a column takes only the name of a variant")))
    }
}

macro_rules! numbers {
    ($($method:ident($type:ty) => $kind:ident;)+) => {$(
        #[inline]
        fn $method(self, value: $type) -> Written {
            self.require(self.kind == Kind::$kind, stringify!($type))?;
            self.values.extend_from_slice(&value.to_le_bytes());
            self.rows += 1;
            Ok(())
        }
    )+};
}

impl<'a> Serializer for &'a mut Column {
    type Ok = ();
    type Error = Mismatch;
    type SerializeSeq = Compound<'a>;
    type SerializeTuple = Compound<'a>;
    type SerializeTupleStruct = Compound<'a>;
    type SerializeMap = Compound<'a>;
    type SerializeStruct = Compound<'a>;
    type SerializeTupleVariant = Impossible<(), Mismatch>;
    type SerializeStructVariant = Impossible<(), Mismatch>;

    numbers! {
        serialize_i8(i8) => I8;
        serialize_i16(i16) => I16;
        serialize_i32(i32) => I32;
        serialize_i64(i64) => I64;
        serialize_u8(u8) => U8;
        serialize_u16(u16) => U16;
        serialize_u32(u32) => U32;
        serialize_u64(u64) => U64;
        serialize_f32(f32) => F32;
        serialize_f64(f64) => F64;
    }

    #[inline]
    fn serialize_bool(self, value: bool) -> Written {
        self.require(self.kind == Kind::Bool, "bool")?;
        self.values.push(value.into());
        self.rows += 1;
        Ok(())
    }

    fn serialize_i128(self, value: i128) -> Written {
        self.collect_str(&value)
    }

    fn serialize_u128(self, value: u128) -> Written {
        self.collect_str(&value)
    }

    fn serialize_char(self, value: char) -> Written {
        self.collect_str(&value)
    }

    #[inline]
    fn serialize_str(self, value: &str) -> Written {
        let start = self.values.len();
        self.values.extend_from_slice(value.as_bytes());
        self.end_text(start)
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Written {
        let start = self.values.len();
        write!(self.values, "{value}").map_err(Mismatch::new)?;
        self.end_text(start)
    }

    fn serialize_bytes(self, value: &[u8]) -> Written {
        self.require(self.kind == Kind::Binary, "bytes")?;
        let bytes = &mut self.children[0];
        bytes.values.extend_from_slice(value);
        bytes.rows += value.len();
        self.push_end(self.children[0].rows);
        Ok(())
    }

    fn serialize_none(self) -> Written {
        self.push_null();
        Ok(())
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Written {
        value.serialize(self)
    }

    fn serialize_unit(self) -> Written {
        self.require(false, "()")
    }

    fn serialize_unit_struct(self, name: &'static str) -> Written {
        self.require(false, name)
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Written {
        self.serialize_str(variant)
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Written {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: ?Sized>(self, name: &'static str, _: u32, variant: &'static str, _: &T) -> Written {
        Column::variant_with_data(name, variant)
    }

    fn serialize_tuple_variant(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Written<Self::SerializeTupleVariant> {
        Column::variant_with_data(name, variant)
    }

    fn serialize_struct_variant(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Written<Self::SerializeStructVariant> {
        Column::variant_with_data(name, variant)
    }

    #[inline]
    fn serialize_seq(self, _: Option<usize>) -> Written<Compound<'a>> {
        self.require(matches!(self.kind, Kind::List | Kind::Binary), "a list")?;
        Ok(Compound { column: self, fields: 0 })
    }

    #[inline]
    fn serialize_tuple(self, _: usize) -> Written<Compound<'a>> {
        self.require(matches!(self.kind, Kind::List | Kind::Binary | Kind::Struct), "a tuple")?;
        Ok(Compound { column: self, fields: 0 })
    }

    fn serialize_tuple_struct(self, _: &'static str, length: usize) -> Written<Compound<'a>> {
        self.serialize_tuple(length)
    }

    fn serialize_map(self, _: Option<usize>) -> Written<Compound<'a>> {
        self.require(self.kind == Kind::Map, "a map")?;
        Ok(Compound { column: self, fields: 0 })
    }

    #[inline]
    fn serialize_struct(self, name: &'static str, _: usize) -> Written<Compound<'a>> {
        self.require(self.kind == Kind::Struct, name)?;
        Ok(Compound { column: self, fields: 0 })
    }
}

/// A list, a map or a struct that is being written.
pub struct Compound<'a> {
    column: &'a mut Column,
    /// The number of fields so far.
    fields: usize,
}

impl Compound<'_> {
    #[inline]
    fn write_child<T: Serialize + ?Sized>(&mut self, at: usize, value: &T) -> Written {
        let child = self.column.children.get_mut(at).ok_or_else(|| Mismatch::new("it writes more than it reads"))?;
        value.serialize(&mut *child).map_err(|error| error.within(&child.name))
    }

    #[inline]
    fn write_next<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        self.fields += 1;
        self.write_child(if self.column.kind == Kind::Struct { self.fields - 1 } else { 0 }, value)
    }

    #[inline]
    fn finish(self) -> Written {
        let column = self.column;
        if column.kind != Kind::Struct {
            column.push_end(column.children[0].rows);
            return Ok(());
        }
        // Fields that were skipped are NULL.
        if self.fields < column.children.len() {
            column.children.iter_mut().filter(|child| child.rows == column.rows).for_each(Column::push_null);
        }
        column.rows += 1;
        Ok(())
    }
}

macro_rules! sequences {
    ($($state:ident::$method:ident),+) => {$(
        impl ser::$state for Compound<'_> {
            type Ok = ();
            type Error = Mismatch;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
                self.write_next(value)
            }

            #[inline]
            fn end(self) -> Written {
                self.finish()
            }
        }
    )+};
}

sequences!(SerializeSeq::serialize_element, SerializeTuple::serialize_element, SerializeTupleStruct::serialize_field);

impl ser::SerializeMap for Compound<'_> {
    type Ok = ();
    type Error = Mismatch;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Written {
        self.write_child(0, key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        self.write_child(1, value)
    }

    fn end(self) -> Written {
        self.finish()
    }
}

impl ser::SerializeStruct for Compound<'_> {
    type Ok = ();
    type Error = Mismatch;

    #[inline]
    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Written {
        let children = &self.column.children;
        let at = (self.fields..children.len()).chain(0..self.fields).find(|at| children[*at].name == name);
        self.fields += 1;
        self.write_child(at.ok_or_else(|| Mismatch::new("it is written, but not read").within(name))?, value)
    }

    #[inline]
    fn end(self) -> Written {
        self.finish()
    }
}
