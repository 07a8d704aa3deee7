//! Serializes rows as CSV, in the dialect of SQL's `COPY`.

use std::fmt::{self, Display};
use std::io::Write;

use serde::ser::{self, Impossible, Serialize, Serializer};
use shoal_types::Error;

use crate::encoding::encode_json;
use crate::pipeline::files::shape::Shape;

const JSON_HINT: &str = "map the rows to a plain struct, or store them as JSON lines with store_in";

pub(super) struct CsvWriter {
    shape: Shape,
    is_pair: bool,
    /// The field names of the first row, and of the current one. Those of a tuple are empty.
    columns: Option<Vec<&'static str>>,
    names: Vec<&'static str>,
}

/// Writes a row, or one of its fields.
struct ValueWriter<'a> {
    text: &'a mut Vec<u8>,
    names: &'a mut Vec<&'static str>,
    is_row: bool,
}

#[derive(Debug)]
enum Interruption {
    /// The value is not a scalar, and nothing of it is written.
    Nested,
    Failed(Box<Error>),
}

type Written<T = ()> = Result<T, Interruption>;

impl CsvWriter {
    pub(super) fn new(shape: Shape, is_pair: bool) -> Result<Self, Error> {
        if shape == Shape::Map {
            return Err(Error::invalid("CSV needs fixed columns, which a map or a flattened struct lacks", JSON_HINT));
        }
        Ok(Self { shape, is_pair, columns: None, names: Vec::new() })
    }

    pub(super) fn write<T: Serialize>(&mut self, row: &T, text: &mut Vec<u8>) -> Result<(), Error> {
        let start = text.len();
        self.names.clear();
        write_value(row, text, &mut self.names, true).map_err(|error| *error)?;
        if text.len() == start {
            // Readers skip blank lines.
            text.extend_from_slice(b"\"\"");
        }
        if *self.columns.get_or_insert_with(|| self.names.clone()) != self.names {
            return Err(Error::invalid("CSV needs fixed columns, and the rows have different fields", JSON_HINT));
        }
        Ok(())
    }

    pub(super) fn header(&self) -> Vec<u8> {
        let names = match (&self.columns, self.shape) {
            _ if self.is_pair => vec!["key", "value"],
            (Some(columns), _) if !columns.is_empty() => columns.clone(),
            (None, Shape::Struct(fields)) => fields.to_vec(),
            (None, Shape::Tuple(length)) => vec![""; length],
            _ => vec!["value"],
        };
        let mut line = Vec::new();
        for (at, name) in names.into_iter().enumerate() {
            line.extend((at > 0).then_some(b','));
            let name = if name.is_empty() { &format!("column_{}", at + 1) } else { name };
            push_text(name.as_bytes(), &mut line);
        }
        line.push(b'\n');
        line
    }
}

fn write_value<T: Serialize + ?Sized>(
    value: &T,
    text: &mut Vec<u8>,
    names: &mut Vec<&'static str>,
    is_row: bool,
) -> Result<(), Box<Error>> {
    match value.serialize(ValueWriter { text, names, is_row }) {
        Ok(()) => Ok(()),
        Err(Interruption::Failed(error)) => Err(error),
        Err(Interruption::Nested) => {
            let mut json = Vec::new();
            encode_json(&value, &mut json)?;
            push_text(&json, text);
            Ok(())
        }
    }
}

/// Appends a string. Every common delimiter needs quotes, because readers detect the delimiter by counting.
fn push_text(value: &[u8], text: &mut Vec<u8>) {
    let needs_quotes = value.first().is_none_or(|first| *first == b'#')
        || value.trim_ascii().len() < value.len()
        || value.iter().any(|byte| matches!(byte, b'"' | b'\n' | b'\r' | b',' | b';' | b'\t' | b'|'));
    if !needs_quotes {
        return text.extend_from_slice(value);
    }
    // Quotes around each piece double those between the pieces.
    for piece in value.split(|byte| *byte == b'"') {
        text.push(b'"');
        text.extend_from_slice(piece);
        text.push(b'"');
    }
}

impl ValueWriter<'_> {
    fn write_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Written {
        self.text.extend((!self.names.is_empty()).then_some(b','));
        self.names.push(name);
        write_value(value, self.text, self.names, false).map_err(Interruption::Failed)
    }

    fn begin_fields(self) -> Written<Self> {
        if self.is_row { Ok(self) } else { Err(Interruption::Nested) }
    }
}

macro_rules! serialize_as_json {
    ($($method:ident($type:ty))+) => {$(
        fn $method(self, value: $type) -> Written {
            serde_json::to_writer(self.text, &value).map_err(ser::Error::custom)
        }
    )+};
}

macro_rules! serialize_floats {
    ($($method:ident($type:ty))+) => {$(
        fn $method(self, value: $type) -> Written {
            match value.is_finite() {
                true => serde_json::to_writer(self.text, &value).map_err(ser::Error::custom),
                false => write!(self.text, "{value}").map_err(ser::Error::custom),
            }
        }
    )+};
}

macro_rules! report_nested {
    ($($method:ident($($type:ty),+) -> $result:ty;)+) => {$(
        fn $method(self, $(_: $type),+) -> Written<$result> {
            Err(Interruption::Nested)
        }
    )+};
}

impl Serializer for ValueWriter<'_> {
    type Ok = ();
    type Error = Interruption;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeStruct = Self;
    type SerializeSeq = Impossible<(), Interruption>;
    type SerializeMap = Impossible<(), Interruption>;
    type SerializeTupleVariant = Impossible<(), Interruption>;
    type SerializeStructVariant = Impossible<(), Interruption>;

    serialize_as_json! {
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_bool(bool)
    }

    serialize_floats!(serialize_f32(f32) serialize_f64(f64));

    report_nested! {
        serialize_bytes(&[u8]) -> ();
        serialize_seq(Option<usize>) -> Self::SerializeSeq;
        serialize_map(Option<usize>) -> Self::SerializeMap;
        serialize_tuple_variant(&'static str, u32, &'static str, usize) -> Self::SerializeTupleVariant;
        serialize_struct_variant(&'static str, u32, &'static str, usize) -> Self::SerializeStructVariant;
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: &str, _: u32, _: &str, _: &T) -> Written {
        Err(Interruption::Nested)
    }

    fn serialize_char(self, value: char) -> Written {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, value: &str) -> Written {
        push_text(value.as_bytes(), self.text);
        Ok(())
    }

    fn serialize_none(self) -> Written {
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Written {
        value.serialize(Self { is_row: false, ..self })
    }

    fn serialize_unit(self) -> Written {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &str) -> Written {
        Ok(())
    }

    fn serialize_unit_variant(self, _: &str, _: u32, variant: &str) -> Written {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Written {
        value.serialize(self)
    }

    fn serialize_tuple(self, _: usize) -> Written<Self> {
        self.begin_fields()
    }

    fn serialize_tuple_struct(self, _: &str, _: usize) -> Written<Self> {
        self.begin_fields()
    }

    fn serialize_struct(self, _: &str, _: usize) -> Written<Self> {
        self.begin_fields()
    }
}

macro_rules! serialize_tuples {
    ($($trait:ident::$method:ident)+) => {$(
        impl ser::$trait for ValueWriter<'_> {
            type Ok = ();
            type Error = Interruption;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
                self.write_field("", value)
            }

            fn end(self) -> Written {
                Ok(())
            }
        }
    )+};
}

serialize_tuples!(SerializeTuple::serialize_element SerializeTupleStruct::serialize_field);

impl ser::SerializeStruct for ValueWriter<'_> {
    type Ok = ();
    type Error = Interruption;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Written {
        self.write_field(name, value)
    }

    fn skip_field(&mut self, name: &'static str) -> Written {
        self.write_field(name, &())
    }

    fn end(self) -> Written {
        Ok(())
    }
}

impl Display for Interruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nested => f.write_str("the value is nested"),
            Self::Failed(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for Interruption {}

impl ser::Error for Interruption {
    fn custom<T: Display>(message: T) -> Self {
        Self::Failed(Box::new(Error::invalid(format!("a row cannot be stored as CSV: {message}"), JSON_HINT)))
    }
}
