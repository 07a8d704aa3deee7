//! The bytes of compact theta and tuple sketches.
//!
//! ```text
//! header: its words, version, family, two bytes, flags, hash of the seed
//! plain:  header [count, 4 unused bytes [theta]] (hash [summary mode])…
//! packed: header [theta] count, the gaps between the hashes in as few bits as the largest needs
//! ```

use datafusion::common::Result;

use super::take_number;
use super::theta::{SummaryType, THETA_MAX, ThetaOptions, ThetaSketch};
use crate::error;

const PLAIN_VERSION: u8 = 3;
const PACKED_VERSION: u8 = 4;
const THETA_FAMILY: u8 = 3;
const TUPLE_FAMILY: u8 = 9;
const SEED_HASH: [u8; 2] = [0xcc, 0x93];

/// Read-only, compact and ordered.
const USUAL_FLAGS: u8 = 0x1a;
const EMPTY_FLAG: u8 = 0x04;
const ORDERED_FLAG: u8 = 0x10;
const SINGLE_FLAG: u8 = 0x20;

impl ThetaSketch {
    /// The hashes of a sketch without summaries get the neutral one.
    pub(super) fn decode(bytes: &[u8], options: ThetaOptions) -> Result<Self> {
        decode(bytes, options).ok_or_else(|| {
            let (class, maker) = match options.summary {
                SummaryType::Absent => ("THETA", "theta_sketch_agg"),
                SummaryType::Double => ("TUPLE", "tuple_sketch_agg_double"),
                SummaryType::Integer => ("TUPLE", "tuple_sketch_agg_integer"),
            };
            let cause = if bytes.get(2) == Some(&family_of(options)) { "" } else { "_FAMILY" };
            error(&format!("{class}_INVALID_INPUT_SKETCH_BUFFER{cause}"), format!("A value is no sketch of `{maker}`."))
        })
    }

    pub(super) fn encode(&self, options: ThetaOptions, out: &mut Vec<u8>) {
        let count = self.summaries.len();
        let words = if self.theta < THETA_MAX { 3 } else { 1 + u8::from(count > 1) };
        let flags = if self.is_empty() { USUAL_FLAGS | EMPTY_FLAG } else { USUAL_FLAGS };
        out.extend(match options.summary {
            SummaryType::Absent if count == 0 => [words, PLAIN_VERSION, THETA_FAMILY, 0, 0, flags],
            SummaryType::Absent if words == 1 => [words, PLAIN_VERSION, THETA_FAMILY, 0, 0, flags | SINGLE_FLAG],
            SummaryType::Absent => return self.pack(out),
            _ => [words, PLAIN_VERSION, TUPLE_FAMILY, 1, 0, flags & !ORDERED_FLAG],
        });
        out.extend(if self.is_empty() && options.summary == SummaryType::Absent { [0, 0] } else { SEED_HASH });
        out.extend([count as u64, self.theta].into_iter().take(usize::from(words) - 1).flat_map(u64::to_le_bytes));
        for (hash, summary) in &self.summaries {
            out.extend(hash.to_le_bytes());
            match options.summary {
                SummaryType::Absent => continue,
                SummaryType::Double => out.extend(summary.to_le_bytes()),
                SummaryType::Integer => out.extend((*summary as i32).to_le_bytes()),
            }
            out.push(options.mode as u8);
        }
    }

    fn pack(&self, out: &mut Vec<u8>) {
        let gaps = || self.summaries.keys().scan(0, |last, hash| Some(hash - std::mem::replace(last, *hash)));
        let bits = gaps().fold(1_u64, |all, gap| all | gap).ilog2() as u8 + 1;
        let (count, has_theta) = (self.summaries.len(), self.theta < THETA_MAX);
        let count_bytes = count.ilog2() as u8 / 8 + 1;
        out.extend([1 + u8::from(has_theta), PACKED_VERSION, THETA_FAMILY, bits, count_bytes, USUAL_FLAGS]);
        out.extend(SEED_HASH);
        if has_theta {
            out.extend(self.theta.to_le_bytes());
        }
        out.extend(&count.to_le_bytes()[..count_bytes.into()]);
        let (mut buffer, mut held) = (0_u128, 0);
        for gap in gaps() {
            (buffer, held) = ((buffer << bits) | u128::from(gap), held + bits);
            while held >= 8 {
                held -= 8;
                out.push((buffer >> held) as u8);
            }
        }
        out.extend((held > 0).then_some((buffer << (8 - held)) as u8));
    }
}

fn family_of(options: ThetaOptions) -> u8 {
    if options.summary == SummaryType::Absent { THETA_FAMILY } else { TUPLE_FAMILY }
}

fn decode(bytes: &[u8], options: ThetaOptions) -> Option<ThetaSketch> {
    let (&[words, version, family, bits, count_bytes, flags, seed @ ..], mut rest) = bytes.split_first_chunk::<8>()?;
    let (mut sketch, mut take) = (ThetaSketch::default(), |width| take_number(&mut rest, width));
    match version {
        _ if family != family_of(options) => return None,
        _ if flags & EMPTY_FLAG != 0 => return Some(sketch),
        _ if seed != SEED_HASH => return None,
        PLAIN_VERSION => {
            let count = if words > 1 { take(8)? as u32 } else { 1 };
            sketch.theta = if words > 2 { take(8)? } else { THETA_MAX };
            for _ in 0..count {
                let hash = take(8)?;
                let (summary, _mode) = match options.summary {
                    SummaryType::Absent => (options.neutral(), 0),
                    SummaryType::Double => (f64::from_bits(take(8)?), take(1)?),
                    SummaryType::Integer => (f64::from(take(4)? as i32), take(1)?),
                };
                sketch.summaries.insert(hash, summary);
            }
        }
        // Narrower gaps would take a set of 2^47 values, and let a few bytes stand for much memory.
        PACKED_VERSION if family == THETA_FAMILY && (16..64).contains(&bits) => {
            sketch.theta = if words > 1 { take(8)? } else { THETA_MAX };
            let (mut buffer, mut held, mut hash) = (0_u128, 0, 0_u64);
            for _ in 0..take(count_bytes.into())? {
                while held < bits {
                    (buffer, held) = ((buffer << 8) | u128::from(take(1)?), held + 8);
                }
                held -= bits;
                hash = hash.checked_add((buffer >> held) as u64 & ((1 << bits) - 1))?;
                sketch.summaries.insert(hash, options.neutral());
            }
        }
        _ => return None,
    }
    let largest = sketch.summaries.last_key_value().map_or(0, |(hash, _)| *hash);
    (rest.is_empty() && largest < sketch.theta && sketch.theta <= THETA_MAX).then_some(sketch)
}
