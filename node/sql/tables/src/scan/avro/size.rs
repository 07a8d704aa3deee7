//! Measures Avro records by their schema, before Arrow's reader makes columns of them.
//!
//! A few bytes can stand for much: a NULL takes the room of its type, and an array may have items of no bytes.

use std::collections::HashMap;
use std::sync::Arc;

use serde_json::Value as Json;

/// A schema may have this many types, where a named type counts at each use.
const TYPES_MAX: u64 = 100_000;

/// Named types may nest this deep.
const DEPTH_MAX: usize = 128;

/// The estimate for a number, or for the offset of a text or array.
const VALUE_BYTES: u64 = 8;

/// An Avro type, with the sizes of its values.
#[derive(Clone)]
pub(super) struct SizedType {
    shape: Shape,
    /// The decoded bytes of any value, even NULL, without the contents of texts and arrays.
    slot_bytes: u64,
    /// The most that those contents take for each stored byte.
    growth: u64,
    /// Whether a value is stored in no bytes.
    is_empty: bool,
    types: u64,
    depth: usize,
}

#[derive(Clone)]
enum Shape {
    Varint,
    Fixed(usize),
    Bytes,
    Record(Arc<[SizedType]>),
    Array(Arc<SizedType>),
    Union(Arc<[SizedType]>),
}

impl SizedType {
    /// The error says what is wrong with the schema.
    pub(super) fn parse(schema: &[u8]) -> Result<Self, &'static str> {
        let json = serde_json::from_slice(schema).map_err(|_| "its schema is not JSON, or nests too deep")?;
        Self::of(&json, "", &mut HashMap::new())
    }

    /// Returns an upper bound on the decoded bytes of so many rows in so many stored bytes.
    pub(super) fn bytes_max(&self, rows: usize, stored_bytes: usize) -> u64 {
        self.slot_bytes.saturating_mul(rows as u64).saturating_add(self.growth.saturating_mul(stored_bytes as u64))
    }

    /// Skips one row, and returns its decoded bytes. Returns `None` if it is malformed.
    pub(super) fn measure(&self, rest: &mut &[u8]) -> Option<u64> {
        Some(self.contents(rest)?.saturating_add(self.slot_bytes))
    }

    /// A name is known only behind its definition, so no type contains itself.
    fn of(json: &Json, space: &str, named: &mut HashMap<String, Self>) -> Result<Self, &'static str> {
        const MALFORMED: &str = "its schema has an unknown type, or one that contains itself";
        let full = |space: &str, name: &str| match name.contains('.') || space.is_empty() {
            true => name.to_owned(),
            false => format!("{space}.{name}"),
        };
        let name = json["name"].as_str().map(|name| full(json["namespace"].as_str().unwrap_or(space), name));
        let inner = name.as_deref().map_or(space, |name| name.rsplit_once('.').unwrap_or_default().0);
        let mut all = |types: Vec<&Json>| -> Result<Arc<[Self]>, &'static str> {
            types.into_iter().map(|json| Self::of(json, inner, named)).collect()
        };
        let sized = match (json.as_array(), json.as_str().or_else(|| json["type"].as_str())) {
            (Some(branches), _) => Self::new(Shape::Union(all(branches.iter().collect())?)),
            (_, None) if json["type"].is_null() => return Err(MALFORMED),
            (_, None) => Self::of(&json["type"], space, named)?,
            (_, Some("record" | "error")) => {
                let fields = json["fields"].as_array().ok_or(MALFORMED)?;
                Self::new(Shape::Record(all(fields.iter().map(|field| &field["type"]).collect())?))
            }
            (_, Some("array")) => Self::new(Shape::Array(Arc::new(Self::of(&json["items"], space, named)?))),
            (_, Some("map")) => {
                let entry = [Self::new(Shape::Bytes), Self::of(&json["values"], space, named)?];
                Self::new(Shape::Array(Arc::new(Self::new(Shape::Record(entry.into())))))
            }
            (_, Some("enum")) => {
                let symbols = json["symbols"].as_array().into_iter().flatten().filter_map(Json::as_str);
                let slot_bytes = VALUE_BYTES + symbols.map(str::len).max().unwrap_or(0) as u64;
                Self { slot_bytes, ..Self::new(Shape::Varint) }
            }
            (_, Some("fixed")) => Self::new(Shape::Fixed(json["size"].as_u64().ok_or(MALFORMED)? as usize)),
            (_, Some("null")) => Self::new(Shape::Fixed(0)),
            (_, Some("boolean")) => Self::new(Shape::Fixed(1)),
            (_, Some("float")) => Self::new(Shape::Fixed(4)),
            (_, Some("double")) => Self::new(Shape::Fixed(8)),
            (_, Some("int" | "long")) => Self::new(Shape::Varint),
            (_, Some("bytes" | "string")) => Self::new(Shape::Bytes),
            (_, Some(used)) => {
                return named.get(&full(space, used)).or_else(|| named.get(used)).cloned().ok_or(MALFORMED);
            }
        };
        if sized.types > TYPES_MAX || sized.depth > DEPTH_MAX {
            return Err("its schema has too many fields, or nests too deep");
        }
        named.extend(name.map(|name| (name, sized.clone())));
        Ok(sized)
    }

    fn new(shape: Shape) -> Self {
        let parts: &[Self] = match &shape {
            Shape::Record(parts) | Shape::Union(parts) => parts,
            Shape::Array(item) => std::slice::from_ref(item.as_ref()),
            Shape::Varint | Shape::Fixed(_) | Shape::Bytes => &[],
        };
        let slots = parts.iter().map(|part| part.slot_bytes).fold(1, u64::saturating_add);
        let growth = parts.iter().map(|part| part.growth).max().unwrap_or(1);
        let (slot_bytes, growth, is_empty) = match &shape {
            Shape::Varint | Shape::Bytes => (VALUE_BYTES, growth, false),
            Shape::Fixed(bytes) => ((*bytes as u64).max(1), growth, *bytes == 0),
            Shape::Record(_) => (slots, growth, parts.iter().all(|part| part.is_empty)),
            Shape::Union(_) => (slots, growth, false),
            Shape::Array(item) if item.is_empty => (VALUE_BYTES, u64::MAX, false),
            Shape::Array(_) => (VALUE_BYTES, growth.saturating_add(slots), false),
        };
        let types = parts.iter().map(|part| part.types).fold(1, u64::saturating_add);
        let depth = 1 + parts.iter().map(|part| part.depth).max().unwrap_or(0);
        Self { shape, slot_bytes, growth, is_empty, types, depth }
    }

    /// Skips a value, and returns the decoded bytes of its texts and arrays.
    fn contents(&self, rest: &mut &[u8]) -> Option<u64> {
        match &self.shape {
            Shape::Varint => long(rest).map(|_| 0),
            Shape::Fixed(bytes) => rest.split_off(..*bytes).map(|_| 0),
            Shape::Bytes => {
                let length = usize::try_from(long(rest)?).ok()?;
                rest.split_off(..length).map(|_| length as u64)
            }
            Shape::Record(fields) => {
                fields.iter().try_fold(0_u64, |bytes, field| Some(bytes.saturating_add(field.contents(rest)?)))
            }
            Shape::Union(branches) => branches.get(usize::try_from(long(rest)?).ok()?)?.contents(rest),
            Shape::Array(item) => {
                let mut bytes = 0_u64;
                loop {
                    let count = match long(rest)? {
                        0 => return Some(bytes),
                        // The size of the items in bytes follows.
                        count @ ..0 => long(rest).map(|_| count.unsigned_abs())?,
                        count => count.unsigned_abs(),
                    };
                    bytes = bytes.saturating_add(count.saturating_mul(item.slot_bytes));
                    for _ in 0..if item.is_empty { 0 } else { count } {
                        bytes = bytes.saturating_add(item.contents(rest)?);
                    }
                }
            }
        }
    }
}

/// Reads a zigzag varint.
fn long(rest: &mut &[u8]) -> Option<i64> {
    let mut zigzag = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = *rest.split_off_first()?;
        zigzag |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_means_the_type_of_its_namespace() {
        let schema = br#"{"type":"record","name":"a.r","fields":[
            {"name":"x","type":{"type":"fixed","name":"f","size":1}},
            {"name":"y","type":{"type":"fixed","name":"f","namespace":"b","size":2}},
            {"name":"z","type":{"type":"map","values":["null","f","b.f"]}}]}"#;
        let mut rest = &b"xyy\x04\x02k\x02f\x02l\x04ff\0next"[..];
        assert!(SizedType::parse(schema).unwrap().measure(&mut rest).is_some());
        assert_eq!(rest, b"next");
    }

    #[test]
    fn a_schema_that_doubles_at_each_level_is_refused() {
        let double = |inner: String, level: usize| {
            let (own, below) = (format!("t{level}"), format!("t{}", level - 1));
            format!(r#"{{"type":"record","name":"{own}","fields":[{{"type":{inner}}},{{"type":"{below}"}}]}}"#)
        };
        let schema = |levels| (1..=levels).fold(r#"{"type":"fixed","name":"t0","size":1}"#.to_owned(), double);
        assert!(SizedType::parse(schema(10).as_bytes()).is_ok());
        assert!(SizedType::parse(schema(30).as_bytes()).is_err());
    }
}
