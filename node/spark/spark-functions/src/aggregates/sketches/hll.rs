//! HyperLogLog sketches, in the format HLL_8 of DataSketches.
//!
//! A small sketch is a set of coupons: 26 bits of a key's hash, and above them its rank, which counts the leading
//! zeros of other bits. A large one has registers, each with the highest rank of its coupons.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::theta::murmur3;

pub(super) const SIZE_BITS: RangeInclusive<u8> = 4..=21;

const ADDRESS_BITS: u32 = 26;
const RANK_MAX: u8 = 63;
const LIST_COUPONS_MAX: usize = 7;

const VERSION: u8 = 1;
const FAMILY: u8 = 7;

// The flags of the header.
const EMPTY: u8 = 4;
const COMPACT: u8 = 8;
const OUT_OF_ORDER: u8 = 16;

// The layouts, as the last byte of the header names them.
const LIST: u8 = 8;
const SET: u8 = 9;
const REGISTERS: u8 = 10;

#[derive(Debug, Clone)]
pub(super) struct HllSketch {
    /// The logarithm of the number of registers.
    pub size_bits: u8,
    coupons: BTreeSet<u32>,
    /// Empty while the coupons are few.
    registers: Vec<u8>,
    /// What Spark has estimated while it filled the registers.
    stored_estimate: Option<f64>,
}

pub(super) fn coupon(key: &[u8]) -> u32 {
    let [address, rank] = murmur3(key);
    ((rank.leading_zeros() + 1).min(RANK_MAX.into()) << ADDRESS_BITS) | (address % (1 << ADDRESS_BITS)) as u32
}

impl HllSketch {
    pub(super) fn new(size_bits: u8) -> Self {
        Self { size_bits, coupons: BTreeSet::new(), registers: Vec::new(), stored_estimate: None }
    }

    pub(super) fn insert(&mut self, coupon: u32) {
        if self.registers.is_empty() {
            self.coupons.insert(coupon);
            let most = if self.size_bits < 8 { LIST_COUPONS_MAX } else { 3 << (self.size_bits - 5) };
            if self.coupons.len() > most {
                self.make_registers();
            }
        } else {
            self.raise(coupon as usize, (coupon >> ADDRESS_BITS) as u8);
        }
    }

    /// The result has the smaller of the two sizes.
    pub(super) fn unite(&mut self, other: &Self) {
        if other.size_bits < self.size_bits {
            let larger = std::mem::replace(self, Self::new(other.size_bits));
            self.unite(&larger);
        }
        if self.registers.is_empty() && !other.registers.is_empty() {
            self.make_registers();
        }
        other.coupons.iter().for_each(|coupon| self.insert(*coupon));
        other.registers.iter().enumerate().for_each(|(address, rank)| self.raise(address, *rank));
    }

    /// Follows Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017).
    pub(super) fn estimate(&self) -> f64 {
        if self.registers.is_empty() {
            let count = self.coupons.len() as f64;
            let collisions = count * (count - 1.0) / f64::from(6 << ADDRESS_BITS);
            return count + collisions;
        }
        self.stored_estimate.unwrap_or_else(|| {
            let size = self.registers.len() as f64;
            let mut power = self.weight(0..=0) / size;
            let mut sigma = power;
            for step in 0..64 {
                power *= power;
                sigma += power * 2_f64.powi(step);
            }
            size * size / (2.0 * std::f64::consts::LN_2) / (size * sigma + self.weight(1..=RANK_MAX))
        })
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.registers.len() + self.coupons.len() * 3 * size_of::<u32>()
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let (count, bits) = (self.coupons.len(), self.size_bits);
        if !self.registers.is_empty() {
            out.extend([10, VERSION, FAMILY, bits, 0, OUT_OF_ORDER, 0, REGISTERS]);
            out.extend([0.0, self.weight(0..=31), self.weight(32..=RANK_MAX)].into_iter().flat_map(f64::to_le_bytes));
            out.extend((self.weight(0..=0) as u64).to_le_bytes());
            out.extend(&self.registers);
        } else if count <= LIST_COUPONS_MAX {
            let flags = if count == 0 { COMPACT | EMPTY } else { COMPACT };
            out.extend([2, VERSION, FAMILY, bits, 3, flags, count as u8, LIST]);
        } else {
            let table_bits = (count * 4).div_ceil(3).next_power_of_two().ilog2().max(5);
            out.extend([3, VERSION, FAMILY, bits, table_bits as u8, COMPACT, 0, SET]);
            out.extend((count as u32).to_le_bytes());
        }
        out.extend(self.coupons.iter().flat_map(|coupon| coupon.to_le_bytes()));
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (&[_, VERSION, FAMILY, bits, _, flags, listed, layout], rest) = bytes.split_first_chunk::<8>()? else {
            return None;
        };
        let mut sketch = SIZE_BITS.contains(&bits).then(|| Self::new(bits))?;
        let (count, slots) = match layout {
            LIST => (listed.into(), rest),
            SET => rest.split_first_chunk().map(|(count, slots)| (u32::from_le_bytes(*count), slots))?,
            REGISTERS => {
                let ranks = rest.get(32..32 + (1 << bits))?;
                sketch.registers = ranks.iter().all(|rank| *rank <= RANK_MAX).then(|| ranks.to_vec())?;
                sketch.stored_estimate =
                    (flags & OUT_OF_ORDER == 0).then_some(f64::from_le_bytes(*rest.first_chunk()?));
                return Some(sketch);
            }
            _ => return None,
        };
        let coupons = slots.as_chunks().0.iter().map(|slot| u32::from_le_bytes(*slot)).filter(|coupon| *coupon != 0);
        coupons.clone().for_each(|coupon| sketch.insert(coupon));
        (coupons.count() == count as usize).then_some(sketch)
    }

    fn make_registers(&mut self) {
        self.registers = vec![0; 1 << self.size_bits];
        std::mem::take(&mut self.coupons).into_iter().for_each(|coupon| self.insert(coupon));
    }

    fn raise(&mut self, address: usize, rank: u8) {
        let register = &mut self.registers[address % (1 << self.size_bits)];
        *register = rank.max(*register);
        self.stored_estimate = None;
    }

    /// Sums 2^-rank over the registers with these ranks.
    fn weight(&self, ranks: RangeInclusive<u8>) -> f64 {
        let chosen = self.registers.iter().filter(|rank| ranks.contains(rank));
        chosen.fold(0.0, |sum, rank| sum + 1.0 / (1_u64 << rank) as f64)
    }
}
