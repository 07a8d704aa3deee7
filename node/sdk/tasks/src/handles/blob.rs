//! Describes where the bytes of a value are, and what they must decode to.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{ChunkRef, Error, Result, wire};

use super::measure::Measure;
use crate::Value;
use crate::task::signature_of;

/// Bytes that any peer can read.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Blob {
    Inline(Bytes),
    Temporary(Vec<ChunkRef>),
    /// The chunks of one version of an object.
    Object(Vec<ChunkRef>),
}

/// An encoded value, or a block of encoded rows.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StoredValue {
    pub(crate) blob: Blob,
    pub(super) measure: Measure,
    pub(super) type_name: String,
}

impl Blob {
    pub(crate) fn chunks(&self) -> &[ChunkRef] {
        match self {
            Self::Inline(_) => &[],
            Self::Temporary(chunks) | Self::Object(chunks) => chunks,
        }
    }

    /// The stored length, which may include padding.
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Self::Inline(bytes) => bytes.len() as u64,
            Self::Temporary(chunks) | Self::Object(chunks) => chunks.iter().map(|chunk| u64::from(chunk.bytes)).sum(),
        }
    }
}

impl StoredValue {
    /// Decodes `count` values, and checks that they have the structure with which they were written.
    pub(super) fn decode<T: Value>(&self, mut bytes: &[u8], count: usize) -> Result<Vec<T>> {
        let mut values = Vec::with_capacity(count.min(bytes.len()));
        let mut measure = Measure::default();
        for _ in 0..count {
            let (value, rest) =
                postcard::take_from_bytes::<T>(bytes).map_err(|error| match wire::needs_self_description(&error) {
                    // This names the attributes of serde that the format does not support.
                    true => crate::encoding::decode::<T>(bytes).err().unwrap_or_else(|| self.changed_type::<T>()),
                    false => self.changed_type::<T>(),
                })?;
            measure.add(&value)?;
            values.push(value);
            bytes = rest;
        }
        if bytes.is_empty() && measure.shape == self.measure.shape { Ok(values) } else { Err(self.changed_type::<T>()) }
    }

    pub(super) fn changed_type<T>(&self) -> Error {
        let what = format!(
            "the data of a handle was written as {} and cannot be read as {}: the definitions of the types differ",
            self.type_name,
            signature_of::<T>()
        );
        Error::invalid(what, "broadcast or cache the data again with the build that reads it")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    fn is_read<W: Value, R: Value>(value: W) -> bool {
        let mut bytes = Vec::new();
        crate::encoding::encode(&value, &mut bytes).unwrap();
        let mut measure = Measure::default();
        measure.add(&value).unwrap();
        let stored = StoredValue { blob: Blob::Inline(Bytes::new()), measure, type_name: String::new() };
        stored.decode::<R>(&bytes, 1).is_ok()
    }

    macro_rules! versions {
        ($($item:item)+) => {$(#[derive(Serialize, Deserialize)] #[serde(rename = "Same")] $item)+};
    }

    versions! {
        struct Point { x: u32, y: u32 }
        struct Moved { x: u32, y: u32 }
        struct Swapped { y: u32, x: u32 }
        struct Signed { x: u32, y: i32 }
        struct Shorter { x: u32 }
        struct Longer { x: u32, y: u32, z: u32 }
        enum Side { Buy, Sell }
        enum Reordered { Sell, Buy }
        enum Extended { Buy, Sell, Hold }
    }

    #[test]
    fn a_changed_type_is_refused_even_if_its_bytes_decode() {
        let point = || Point { x: 1, y: 2 };
        assert!(!is_read::<_, Swapped>(point()));
        assert!(!is_read::<_, Signed>(point()));
        assert!(!is_read::<_, Shorter>(point()));
        assert!(!is_read::<_, Longer>(point()));
        assert!(!is_read::<_, Vec<Option<Swapped>>>(vec![None, Some(point())]));
        assert!(!is_read::<_, Vec<Reordered>>(vec![Side::Buy, Side::Sell]));
        assert!(!is_read::<_, (i8, u8)>((1u8, 1i8)));
        assert!(!is_read::<_, HashMap<i8, u8>>(HashMap::from([(1u8, 1i8)])));
        assert!(!is_read::<_, Vec<u8>>("text".to_owned()));
    }

    #[test]
    fn a_type_that_gives_the_same_values_is_accepted() {
        assert!(is_read::<_, Moved>(Point { x: 1, y: 2 }));
        assert!(is_read::<_, Extended>(Side::Sell));
        assert!(is_read::<_, std::net::IpAddr>(std::net::IpAddr::from([1, 2, 3, 4])));
        let map: HashMap<u8, Option<u8>> = (0..99u8).map(|n| (n, n.checked_sub(50))).collect();
        assert!(is_read::<_, HashMap<u8, Option<u8>>>(map));
    }
}
