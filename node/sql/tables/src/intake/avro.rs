//! Decodes one Avro message as JSON, which then meets the columns as any other record does.
//!
//! Arrow's decoder makes a batch of many records of one schema. Here each message has its own schema, and is good or
//! bad by itself.

mod schema;

use data_encoding::HEXLOWER;

pub(super) use self::schema::AvroSchema;
use self::schema::AvroType;
use super::logical::{bytes_text, decimal_json, quoted};

/// Unions and names count as levels too.
const DEPTH_MAX: usize = 128;

/// The JSON may be so many times as long as the message, beside the names in its schema: some values take no bytes.
const GROWTH_MAX: usize = 256;

type Decoded<T> = Result<T, &'static str>;

const TOO_SHORT: &str = "it ends too early";

impl AvroSchema {
    /// A union gives the value of its branch. The JSON has about `bytes_max` bytes at most.
    pub(super) fn to_json(&self, message: &[u8], bytes_max: usize) -> Result<String, String> {
        let bytes_max = bytes_max.min(message.len().saturating_mul(GROWTH_MAX).saturating_add(self.bytes));
        let mut decoder = AvroDecoder { named: &self.named, rest: message, json: String::new(), bytes_max };
        let why = match decoder.value(&self.root, 0) {
            Ok(()) if decoder.rest.is_empty() => return Ok(decoder.json),
            Ok(()) => "it goes on behind its last field",
            Err(why) => why,
        };
        Err(format!("it cannot be read by its Avro schema: {why}"))
    }
}

struct AvroDecoder<'a> {
    named: &'a [AvroType],
    rest: &'a [u8],
    json: String,
    bytes_max: usize,
}

impl<'a> AvroDecoder<'a> {
    fn value(&mut self, of: &'a AvroType, depth: usize) -> Decoded<()> {
        if depth > DEPTH_MAX || self.json.len() > self.bytes_max {
            return Err("it nests too deep, or has too many values");
        }
        let json = match of {
            AvroType::Named(place) => return self.value(&self.named[*place], depth + 1),
            AvroType::Union(branches) => return self.choice(branches).and_then(|of| self.value(of, depth + 1)),
            AvroType::Record(fields) => return self.record(fields, depth + 1),
            AvroType::Array(item) => return self.items(item, false, depth + 1),
            AvroType::Map(item) => return self.items(item, true, depth + 1),
            AvroType::Null => "null".to_owned(),
            AvroType::Boolean => (self.array::<1>()? != [0]).to_string(),
            AvroType::Long(None) => self.long()?.to_string(),
            AvroType::Long(Some(counted)) => quoted(&counted.text(self.long()?)),
            AvroType::Float => float_json(f32::from_le_bytes(self.array()?)),
            AvroType::Double => float_json(f64::from_le_bytes(self.array()?)),
            AvroType::Text => self.text()?,
            AvroType::Enum(symbols) => self.choice(symbols)?.clone(),
            AvroType::Bytes { size, scale: None } => quoted(&bytes_text(self.bytes(*size)?)),
            AvroType::Bytes { size, scale: Some(scale) } => decimal_json(self.bytes(*size)?, *scale),
            AvroType::VariableDecimal => {
                let scale = self.long()?;
                decimal_json(self.bytes(None)?, scale)
            }
            AvroType::Duration => {
                let [months, days, ms] = [self.array()?, self.array()?, self.array()?].map(u32::from_le_bytes);
                quoted(&format!("P{months}M{days}DT{}.{:03}S", ms / 1_000, ms % 1_000))
            }
            AvroType::Uuid => {
                let hex = HEXLOWER.encode(&self.array::<16>()?);
                quoted(&[&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"))
            }
        };
        self.json.push_str(&json);
        Ok(())
    }

    fn record(&mut self, fields: &'a [(String, AvroType)], depth: usize) -> Decoded<()> {
        self.json.push('{');
        for (name, of) in fields {
            self.json.extend([name.as_str(), ":"]);
            self.value(of, depth)?;
            self.json.push(',');
        }
        self.close('}');
        Ok(())
    }

    fn items(&mut self, of: &'a AvroType, is_map: bool, depth: usize) -> Decoded<()> {
        self.json.push(if is_map { '{' } else { '[' });
        while let count @ (..=-1 | 1..) = self.long()? {
            if count < 0 {
                // Their size in bytes.
                self.long()?;
            }
            for _ in 0..count.unsigned_abs() {
                if is_map {
                    let key = self.text()?;
                    self.json.extend([key.as_str(), ":"]);
                }
                self.value(of, depth)?;
                self.json.push(',');
            }
        }
        self.close(if is_map { '}' } else { ']' });
        Ok(())
    }

    fn close(&mut self, bracket: char) {
        if self.json.ends_with(',') {
            self.json.pop();
        }
        self.json.push(bracket);
    }

    fn choice<T>(&mut self, among: &'a [T]) -> Decoded<&'a T> {
        usize::try_from(self.long()?).ok().and_then(|at| among.get(at)).ok_or("a union or an enum has no such choice")
    }

    fn text(&mut self) -> Decoded<String> {
        std::str::from_utf8(self.bytes(None)?).map(quoted).map_err(|_| "a string is not UTF-8")
    }

    fn bytes(&mut self, size: Option<usize>) -> Decoded<&'a [u8]> {
        let size = match size {
            Some(size) => size,
            None => usize::try_from(self.long()?).map_err(|_| "a length is negative")?,
        };
        self.rest.split_off(..size).ok_or(TOO_SHORT)
    }

    fn array<const N: usize>(&mut self) -> Decoded<[u8; N]> {
        self.bytes(Some(N))?.try_into().map_err(|_| TOO_SHORT)
    }

    /// Reads a zigzag varint.
    fn long(&mut self) -> Decoded<i64> {
        let mut zigzag = 0_u64;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array::<1>()?;
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
        }
        Err("a number is too long")
    }
}

fn float_json(value: impl Into<f64> + std::fmt::Debug + Copy) -> String {
    match value.into() {
        f64::INFINITY => quoted("Infinity"),
        f64::NEG_INFINITY => quoted("-Infinity"),
        wide if wide.is_nan() => quoted("NaN"),
        _ => format!("{value:?}"),
    }
}
