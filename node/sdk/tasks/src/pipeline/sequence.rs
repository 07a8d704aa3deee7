//! Sources that every peer can compute from the arguments: ranges and lists of values.

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_types::{Result, wire};
use xxhash_rust::xxh3::xxh3_64;

use super::dataset::Dataset;
use super::rows::{is_unordered, sort_by_bytes};
use super::source::{SourcePart, SourceSpec, Sources};
use crate::Value;
use crate::encoding::{CheckedEncoder, decode};

/// The cost of a row is unknown, so even a short sequence gets this many partitions if it has enough rows.
const PARTITIONS_MIN: u64 = 64;
const PARTITIONS_MAX: u64 = 4_096;
const ROWS_PER_PARTITION: u64 = 1 << 20;

/// Numbered rows. Each task gets a range of their numbers.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Sequence {
    numbers: Range<u64>,
    row_bytes: u64,
    /// A hash of the rows, which reveals a peer that has computed different ones.
    digest: u64,
}

/// Serialized values. The value `n` lies between `offsets[n]` and `offsets[n + 1]`.
struct EncodedValues {
    bytes: Vec<u8>,
    offsets: Vec<usize>,
}

impl Sources {
    /// The integers of a range, in ascending order. Only its bounds are sent.
    #[track_caller]
    pub fn range(&self, range: Range<u64>) -> Dataset<u64> {
        let sequence = Sequence { numbers: range, row_bytes: 8, digest: 0 };
        self.dataset(
            "range",
            SourceSpec::Sequence(sequence),
            |task| Ok(wire::decode::<Range<u64>>(&task.part)?.map(Ok)),
        )
    }

    /// The given values, in their order. They must follow from the pipeline's arguments alone.
    ///
    /// Every peer holds all of them. Store a large collection with `Mesh::cache_values` instead.
    #[track_caller]
    pub fn values<T: Value, C: IntoIterator<Item = T>>(&self, values: C) -> Dataset<T> {
        let values = match is_unordered::<C::IntoIter>() {
            true => sort_by_bytes(values.into_iter()).and_then(EncodedValues::new),
            false => EncodedValues::new(values.into_iter()),
        };
        let sequence = values.as_ref().map(EncodedValues::sequence).unwrap_or_default();
        let values = values.map(Arc::new);
        self.dataset("values", SourceSpec::Sequence(sequence), move |task| {
            let values = values.clone()?;
            let numbers = wire::decode::<Range<usize>>(&task.part)?;
            Ok(numbers.map(move |number| decode(&values.bytes[values.offsets[number]..values.offsets[number + 1]])))
        })
    }
}

impl Sequence {
    pub(super) fn plan(&self, partitions: Option<u32>) -> Result<Vec<SourcePart>> {
        let rows = self.numbers.end.saturating_sub(self.numbers.start);
        let by_size = (rows / ROWS_PER_PARTITION).clamp(PARTITIONS_MIN, PARTITIONS_MAX);
        let count = partitions.map_or(by_size, u64::from).min(rows).max(1);
        let start_of = |part| self.numbers.start + (u128::from(rows) * u128::from(part) / u128::from(count)) as u64;
        let describe = |part: u64| {
            let numbers = start_of(part)..start_of(part + 1);
            let bytes = (numbers.end - numbers.start).saturating_mul(self.row_bytes);
            Ok(SourcePart { description: wire::encode(&numbers)?, chunks: Vec::new(), bytes })
        };
        (0..count).map(describe).collect()
    }
}

impl EncodedValues {
    fn new<T: Value>(values: impl Iterator<Item = T>) -> Result<Self> {
        let mut bytes = Vec::new();
        let mut offsets = vec![0];
        let mut encoder = CheckedEncoder::default();
        for value in values {
            encoder.encode(&value, &mut bytes)?;
            offsets.push(bytes.len());
        }
        Ok(Self { bytes, offsets })
    }

    fn sequence(&self) -> Sequence {
        let rows = self.offsets.len() as u64 - 1;
        let row_bytes = (self.bytes.len() as u64).div_ceil(rows.max(1));
        Sequence { numbers: 0..rows, row_bytes, digest: xxh3_64(&self.bytes) }
    }
}
