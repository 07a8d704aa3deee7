//! Parses Avro schemas, and decodes values by them.

use std::collections::HashMap;
use std::sync::Arc;

use serde_json::Value as Json;

use super::DecodeResult;

/// A record may hold this many values. One with bounds for 10,000 columns has 180,000.
const RECORD_VALUES_MAX: usize = 1 << 20;

/// Nulls and empty records take no bytes. A record may hold this many values for each of its bytes.
const VALUES_PER_BYTE_MAX: usize = 16;

/// A schema may name this many types, which bounds how deep it nests.
const NAMED_TYPES_MAX: usize = 1024;

const DEPTH_MAX: usize = 32;

/// An Avro schema without its logical types.
#[derive(Clone)]
pub(super) enum AvroShape {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    Fixed(usize),
    Record(Arc<[(String, AvroShape)]>),
    Array(Arc<AvroShape>),
    Map(Arc<AvroShape>),
    Union(Arc<[AvroShape]>),
}

/// A decoded value. Strings are bytes, and a map is the list of its values.
#[derive(Debug)]
pub(crate) enum AvroValue<'a> {
    Null,
    Boolean(bool),
    Int(i32),
    Long(i64),
    Float(f64),
    Bytes(&'a [u8]),
    Record(Vec<(&'a str, AvroValue<'a>)>),
    List(Vec<AvroValue<'a>>),
}

/// Bytes that are not decoded yet.
pub(super) struct AvroInput<'a> {
    pub rest: &'a [u8],
    /// The number of values in the current record so far.
    values: usize,
}

impl AvroShape {
    pub(super) fn parse(json: &[u8]) -> DecodeResult<Self> {
        let shape = serde_json::from_slice::<Json>(json).ok().and_then(|json| Self::of(&json, &mut HashMap::new()));
        shape.ok_or_else(|| "its Avro schema is not that of a manifest".to_owned())
    }

    /// A name is known only behind its definition, so no type contains itself.
    fn of(json: &Json, named: &mut HashMap<String, Self>) -> Option<Self> {
        let unqualified = |name: &str| name.rsplit('.').next().unwrap_or_default().to_owned();
        if let Json::Array(branches) = json {
            return branches.iter().map(|branch| Self::of(branch, named)).collect::<Option<_>>().map(Self::Union);
        }
        let shape = match json.as_str().or_else(|| json["type"].as_str())? {
            "null" => Self::Null,
            "boolean" => Self::Boolean,
            "int" | "enum" => Self::Int,
            "long" => Self::Long,
            "float" => Self::Float,
            "double" => Self::Double,
            "bytes" | "string" => Self::Bytes,
            "fixed" => Self::Fixed(json["size"].as_u64()?.try_into().ok()?),
            "array" => Self::Array(Arc::new(Self::of(&json["items"], named)?)),
            "map" => Self::Map(Arc::new(Self::of(&json["values"], named)?)),
            "record" => {
                let field = |field: &Json| Some((field["name"].as_str()?.to_owned(), Self::of(&field["type"], named)?));
                Self::Record(json["fields"].as_array()?.iter().map(field).collect::<Option<_>>()?)
            }
            name => named.get(&unqualified(name))?.clone(),
        };
        if let Some(name) = json["name"].as_str() {
            named.insert(unqualified(name), shape.clone());
        }
        (named.len() <= NAMED_TYPES_MAX).then_some(shape)
    }
}

impl<'a> AvroValue<'a> {
    /// Returns a field of a record; `Null` if there is none.
    pub(crate) fn field(&self, name: &str) -> &AvroValue<'a> {
        static NULL: AvroValue<'static> = AvroValue::Null;
        self.fields().iter().find(|(its, _)| *its == name).map_or(&NULL, |(_, value)| value)
    }

    pub(crate) fn fields(&self) -> &[(&'a str, AvroValue<'a>)] {
        if let Self::Record(fields) = self { fields } else { &[] }
    }

    pub(crate) fn items(&self) -> &[AvroValue<'a>] {
        if let Self::List(items) = self { items } else { &[] }
    }

    pub(crate) fn integer(&self) -> Option<i64> {
        match self {
            Self::Int(number) => Some(i64::from(*number)),
            Self::Long(number) => Some(*number),
            _ => None,
        }
    }

    pub(crate) fn bytes(&self) -> Option<&'a [u8]> {
        if let Self::Bytes(bytes) = self { Some(*bytes) } else { None }
    }

    pub(crate) fn text(&self) -> Option<&'a str> {
        std::str::from_utf8(self.bytes()?).ok()
    }
}

impl<'a> AvroInput<'a> {
    pub(super) fn new(rest: &'a [u8]) -> Self {
        Self { rest, values: 0 }
    }

    /// Decodes one of a block's records.
    pub(super) fn record(&mut self, shape: &'a AvroShape) -> DecodeResult<AvroValue<'a>> {
        let before = self.rest.len();
        self.values = 0;
        let record = self.value(shape, 0)?;
        let is_plausible = self.values <= (before - self.rest.len()) * VALUES_PER_BYTE_MAX;
        if is_plausible { Ok(record) } else { Err("its records are all but empty".into()) }
    }

    fn value(&mut self, shape: &'a AvroShape, depth: usize) -> DecodeResult<AvroValue<'a>> {
        self.values += 1;
        if self.values > RECORD_VALUES_MAX || depth > DEPTH_MAX {
            return Err("a record is too large or too deep".into());
        }
        Ok(match shape {
            AvroShape::Null => AvroValue::Null,
            AvroShape::Boolean => AvroValue::Boolean(self.array::<1>()? != [0]),
            AvroShape::Int => AvroValue::Int(i32::try_from(self.long()?).map_err(|_| "an int is out of range")?),
            AvroShape::Long => AvroValue::Long(self.long()?),
            AvroShape::Float => AvroValue::Float(f32::from_le_bytes(self.array()?).into()),
            AvroShape::Double => AvroValue::Float(f64::from_le_bytes(self.array()?)),
            AvroShape::Bytes => AvroValue::Bytes(self.bytes()?),
            AvroShape::Fixed(size) => AvroValue::Bytes(self.take(*size)?),
            AvroShape::Record(fields) => {
                let mut values = Vec::with_capacity(fields.len());
                for (name, shape) in fields.iter() {
                    values.push((name.as_str(), self.value(shape, depth + 1)?));
                }
                AvroValue::Record(values)
            }
            AvroShape::Array(item) | AvroShape::Map(item) => {
                let mut items = Vec::new();
                while let count @ 1.. = self.item_count()? {
                    for _ in 0..count {
                        if matches!(shape, AvroShape::Map(_)) {
                            self.bytes()?;
                        }
                        items.push(self.value(item, depth + 1)?);
                    }
                }
                AvroValue::List(items)
            }
            AvroShape::Union(branches) => {
                let branch = usize::try_from(self.long()?).ok().and_then(|at| branches.get(at));
                self.value(branch.ok_or("a union has no such branch")?, depth + 1)?
            }
        })
    }

    /// Decodes how many items of an array or map follow; 0 at its end.
    pub(super) fn item_count(&mut self) -> DecodeResult<u64> {
        let count = self.long()?;
        if count < 0 {
            // Their size in bytes.
            self.long()?;
        }
        Ok(count.unsigned_abs())
    }

    /// Decodes a zigzag varint.
    pub(super) fn long(&mut self) -> DecodeResult<i64> {
        let mut zigzag = 0u64;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array::<1>()?;
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
            }
        }
        Err("a number is too long".into())
    }

    pub(super) fn bytes(&mut self) -> DecodeResult<&'a [u8]> {
        let length = usize::try_from(self.long()?).map_err(|_| "a length is negative")?;
        self.take(length)
    }

    pub(super) fn take(&mut self, length: usize) -> DecodeResult<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or("it ends too early")?;
        self.rest = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> DecodeResult<[u8; N]> {
        let (taken, rest) = self.rest.split_first_chunk::<N>().ok_or("it ends too early")?;
        self.rest = rest;
        Ok(*taken)
    }
}
