//! What a consumer asks of an output. It travels as the bucket number of a request.

use std::ops::Range;

/// A request names at most this many buckets.
pub const BUCKETS_AT_ONCE_MAX: u32 = shoal_types::StageTraits::TASK_BUCKETS_MAX;

/// The low bits of a number are the first bucket, and the others count the buckets after it. A job has fewer tasks.
const FIRST_BITS: u32 = 20;

/// No range of buckets has these numbers. Those just below the highest name the encodings of an answer.
const KEYS: u32 = u32::MAX;
const SIZES: u32 = BUCKETS_AT_ONCE_MAX << FIRST_BITS;

/// A part of an output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OutputSelection {
    /// The rows of 1 to [`BUCKETS_AT_ONCE_MAX`] buckets, one bucket after the other.
    Buckets(Range<u32>),
    /// The hashes of its join keys, if its stage publishes them.
    Keys,
    /// A row for each bucket, with its approximate bytes.
    Sizes,
}

impl OutputSelection {
    pub fn bucket(bucket: u32) -> Self {
        Self::Buckets(bucket..bucket + 1)
    }

    /// Returns the number in a request. That of a single bucket is the bucket's.
    pub fn number(&self) -> u32 {
        match self {
            Self::Buckets(buckets) => buckets.start | ((buckets.end - buckets.start - 1) << FIRST_BITS),
            Self::Keys => KEYS,
            Self::Sizes => SIZES,
        }
    }

    pub fn of_number(number: u32) -> Self {
        let first = number % (1 << FIRST_BITS);
        match number {
            KEYS => Self::Keys,
            SIZES => Self::Sizes,
            _ => Self::Buckets(first..first + (number >> FIRST_BITS) + 1),
        }
    }
}
