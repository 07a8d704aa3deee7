//! Reads the records of a manifest or manifest list, which are Avro files.
//!
//! Values keep their physical types, since the table's schema says what they mean. Records are
//! decoded one at a time, and memory is bounded whatever a file claims.

mod value;

use std::collections::HashMap;
use std::io::Read;

pub(crate) use self::value::AvroValue;
use self::value::{AvroInput, AvroShape};

/// A block may unpack to this many bytes.
const BLOCK_BYTES_MAX: usize = 256 << 20;

const SYNC_MARKER_BYTES: usize = 16;

/// The error says what is wrong with the bytes.
pub(crate) type DecodeResult<T> = Result<T, String>;

/// An Avro object container file.
pub(crate) struct AvroFile<'a> {
    properties: HashMap<&'a [u8], &'a [u8]>,
    shape: AvroShape,
    marker: &'a [u8],
    blocks: &'a [u8],
}

impl<'a> AvroFile<'a> {
    pub(crate) fn open(bytes: &'a [u8]) -> DecodeResult<Self> {
        let mut input = AvroInput::new(bytes.strip_prefix(b"Obj\x01").ok_or("it is not an Avro file")?);
        let mut properties = HashMap::new();
        while let count @ 1.. = input.item_count()? {
            for _ in 0..count {
                properties.insert(input.bytes()?, input.bytes()?);
            }
        }
        let shape = AvroShape::parse(properties.get(&b"avro.schema"[..]).ok_or("it has no schema")?)?;
        let marker = input.take(SYNC_MARKER_BYTES)?;
        Ok(Self { properties, shape, marker, blocks: input.rest })
    }

    /// Returns a property of the header.
    pub(crate) fn property(&self, key: &str) -> Option<&str> {
        std::str::from_utf8(self.properties.get(key.as_bytes())?).ok()
    }

    /// Calls `visit` with each record, in order.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&AvroValue<'_>) -> DecodeResult<()>) -> DecodeResult<()> {
        let mut blocks = AvroInput::new(self.blocks);
        while !blocks.rest.is_empty() {
            let (count, packed) = (blocks.long()?, blocks.bytes()?);
            if blocks.take(SYNC_MARKER_BYTES)? != self.marker {
                return Err("a block does not end with the file's sync marker".into());
            }
            let block = unpack(self.property("avro.codec").unwrap_or("null"), packed)?;
            let mut records = AvroInput::new(&block);
            for _ in 0..count {
                visit(&records.record(&self.shape)?)?;
            }
            if !records.rest.is_empty() {
                return Err("a block has more records than it says".into());
            }
        }
        Ok(())
    }
}

fn unpack(codec: &str, packed: &[u8]) -> DecodeResult<Vec<u8>> {
    match codec {
        "null" => Ok(packed.to_vec()),
        "deflate" => read_at_most(flate2::bufread::DeflateDecoder::new(packed), BLOCK_BYTES_MAX),
        "zstandard" => read_at_most(zstd::Decoder::with_buffer(packed).map_err(undecodable)?, BLOCK_BYTES_MAX),
        "snappy" => {
            let (packed, checksum) = packed.split_last_chunk::<4>().ok_or("a block has no checksum")?;
            if snap::raw::decompress_len(packed).map_err(undecodable)? > BLOCK_BYTES_MAX {
                return Err(too_large(BLOCK_BYTES_MAX));
            }
            let block = snap::raw::Decoder::new().decompress_vec(packed).map_err(undecodable)?;
            let mut crc = flate2::Crc::new();
            crc.update(&block);
            if crc.sum() == u32::from_be_bytes(*checksum) {
                Ok(block)
            } else {
                Err("a block fails its checksum".into())
            }
        }
        other => Err(format!("it is compressed with {other}, and not with deflate, snappy or zstandard")),
    }
}

/// Reads all that a decompressor gives, unless that is more than `bytes_max`.
pub(crate) fn read_at_most(decoder: impl Read, bytes_max: usize) -> DecodeResult<Vec<u8>> {
    let mut bytes = Vec::new();
    decoder.take(bytes_max as u64 + 1).read_to_end(&mut bytes).map_err(undecodable)?;
    if bytes.len() > bytes_max { Err(too_large(bytes_max)) } else { Ok(bytes) }
}

fn too_large(bytes_max: usize) -> String {
    format!("it unpacks to more than {} MiB at once", bytes_max >> 20)
}

fn undecodable(error: impl std::fmt::Display) -> String {
    format!("it cannot be decompressed: {error}")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

    use super::*;

    const SCHEMA: &str = r#"{"type": "record", "name": "entry", "fields": [
        {"name": "id", "type": "long"},
        {"name": "path", "type": ["null", "string"]},
        {"name": "partition", "type": {"type": "record", "name": "empty", "fields": []}},
        {"name": "offsets", "type": {"type": "array", "items": {"type": "long", "logicalType": "any"}}},
        {"name": "again", "type": "empty"}]}"#;

    type Entry = (i64, Option<String>, Vec<i64>);

    fn long(number: i64) -> Vec<u8> {
        let (mut rest, mut bytes) = (((number << 1) ^ (number >> 63)) as u64, Vec::new());
        while rest > 0x7f {
            bytes.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        bytes.push(rest as u8);
        bytes
    }

    fn sized(bytes: impl AsRef<[u8]>) -> Vec<u8> {
        [&long(bytes.as_ref().len() as i64)[..], bytes.as_ref()].concat()
    }

    fn file(schema: &str, count: i64, records: &[u8]) -> Vec<u8> {
        let header = [b"Obj\x01".to_vec(), long(1), sized("avro.schema"), sized(schema), long(0), vec![7; 16]];
        [header.concat(), long(count), sized(records), vec![7; 16]].concat()
    }

    fn encode((id, path, offsets): &Entry) -> Vec<u8> {
        let path = path.as_ref().map_or(long(0), |path| [long(1), sized(path)].concat());
        // A negative count is followed by the size of its items.
        let offsets = offsets.iter().flat_map(|offset| [long(-1), sized(long(*offset))].concat());
        [long(*id), path, offsets.collect(), long(0)].concat()
    }

    fn decode(bytes: &[u8]) -> DecodeResult<Vec<Entry>> {
        let mut entries = Vec::new();
        AvroFile::open(bytes)?.for_each(|record| {
            let offsets = record.field("offsets").items().iter().filter_map(AvroValue::integer).collect();
            let path = record.field("path").text().map(str::to_owned);
            entries.push((record.field("id").integer().unwrap_or_default(), path, offsets));
            Ok(())
        })?;
        Ok(entries)
    }

    #[test]
    fn records_come_back_and_no_changed_byte_causes_a_panic() {
        let config = Config { failure_persistence: None, ..Config::with_cases(200) };
        let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
        let entry = (any::<i64>(), prop::option::of("[a-zü/]{0,9}"), prop::collection::vec(any::<i64>(), 0..4));
        let cases = (prop::collection::vec(entry, 0..5), any::<prop::sample::Index>(), any::<u8>());
        let checked = runner.run(&cases, |(entries, at, byte)| {
            let records: Vec<u8> = entries.iter().flat_map(encode).collect();
            let mut bytes = file(SCHEMA, entries.len() as i64, &records);
            prop_assert_eq!(decode(&bytes), Ok(entries));
            prop_assert!(decode(&bytes[..bytes.len() - 1]).is_err());
            let from_end = at.index(records.len() + 40);
            *bytes.iter_mut().rev().nth(from_end).unwrap() = byte;
            let _ = decode(&bytes);
            Ok(())
        });
        checked.unwrap();
    }

    #[test]
    fn counts_that_the_bytes_do_not_bear_out_are_refused() {
        let nulls = r#"{"type": "array", "items": "null"}"#;
        assert!(decode(&file(nulls, 1, &[long(i64::MAX), long(0)].concat())).is_err());
        assert!(decode(&file(r#""null""#, i64::MAX, &[])).is_err());
        let record = encode(&(1, None, Vec::new()));
        assert!(decode(&file(SCHEMA, 1, &record.repeat(2))).is_err());
        assert!(decode(&file(SCHEMA, 2, &record)).is_err());
    }
}
