//! KLL sketches: levels of samples, in which an item of level `n` stands for `2^n` values.
//!
//! Follows Karnin, Lang and Liberty, "Optimal Quantile Approximation in Streams" (2016).

use super::take_number;
use super::theta::hash_key;

pub(super) const DEFAULT_SIZE: u16 = 200;
pub(super) const LEVEL_ITEMS_MIN: u16 = 8;
const LEVELS_MAX: usize = 61;
const FAMILY: u8 = 15;
const EMPTY_FLAG: u8 = 1;
const SINGLE_FLAG: u8 = 4;

/// The type of the values. A sketch keeps each as an item: an integer of the same order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ItemType {
    Long,
    Float,
    Double,
}

impl ItemType {
    /// Turns the bits of a value into its item, and back.
    pub(super) fn flip(self, bits: i64) -> i64 {
        match self {
            Self::Float if (bits as i32) < 0 => (bits as i32 ^ i32::MAX).into(),
            Self::Double if bits < 0 => bits ^ i64::MAX,
            _ => bits,
        }
    }

    pub(super) fn width(self) -> usize {
        if self == Self::Float { 4 } else { 8 }
    }
}

#[derive(Debug, Clone)]
pub(super) struct KllSketch {
    /// The capacity of the top level: `k` in the paper.
    pub size: u16,
    /// The least size of the sketches that it was merged from. It decides the error.
    pub size_min: u16,
    pub count: u64,
    pub least: i64,
    pub greatest: i64,
    pub levels: Vec<Vec<i64>>,
    /// The items that all levels together may have.
    pub capacity: usize,
}

impl KllSketch {
    pub(super) fn new(size: u16) -> Self {
        Self {
            size,
            size_min: size,
            count: 0,
            least: i64::MAX,
            greatest: i64::MIN,
            levels: vec![Vec::new()],
            capacity: size.into(),
        }
    }

    pub(super) fn retained(&self) -> usize {
        self.levels.iter().map(Vec::len).sum()
    }

    pub(super) fn insert(&mut self, item: i64) {
        self.make_room(1);
        self.levels[0].push(item);
        (self.count, self.least, self.greatest) = (self.count + 1, self.least.min(item), self.greatest.max(item));
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.grow(other.levels.len());
        self.levels.iter_mut().zip(&other.levels).for_each(|(level, others)| level.extend(others));
        self.count = self.count.saturating_add(other.count);
        (self.least, self.greatest) = (self.least.min(other.least), self.greatest.max(other.greatest));
        if other.levels.len() > 1 {
            self.size_min = self.size_min.min(other.size_min);
        }
        self.make_room(0);
    }

    /// Returns the items in order, each with the number of values up to it. The first and the last are exact.
    pub(super) fn cumulative(&self) -> Vec<(i64, u64)> {
        let levels = self.levels.iter().enumerate();
        let mut items: Vec<_> = levels.flat_map(|(at, level)| level.iter().map(move |item| (*item, 1 << at))).collect();
        items.sort_unstable();
        let mut total = 0;
        for (_, weight) in &mut items {
            total += *weight;
            *weight = total;
        }
        if items.first().is_some_and(|(first, _)| *first != self.least) {
            items.insert(0, (self.least, 1));
        }
        if let Some((_, count)) = items.last_mut().filter(|(last, _)| *last != self.greatest) {
            *count -= 1;
            items.push((self.greatest, total));
        }
        items
    }

    /// Each level holds two thirds of the one above it.
    fn level_capacity(&self, level: usize) -> usize {
        let depth = (self.levels.len() - level - 1).min(30) as u32;
        let twice = ((2 * u64::from(self.size)) << depth) / 3_u64.pow(depth);
        twice.div_ceil(2).max(LEVEL_ITEMS_MIN.into()) as usize
    }

    fn grow(&mut self, levels: usize) {
        if levels > self.levels.len() {
            self.levels.resize(levels, Vec::new());
            self.capacity = (0..levels).map(|level| self.level_capacity(level)).sum();
        }
    }

    /// Moves every other item of full levels up. A hash stands for the coin, so a repeated task makes the same sketch.
    fn make_room(&mut self, items: usize) {
        while self.retained() + items > self.capacity
            && let Some(at) = (0..self.levels.len()).find(|at| self.levels[*at].len() >= self.level_capacity(*at))
        {
            self.grow(at + 2);
            let level = &mut self.levels[at];
            let mut pairs = level.split_off(level.len() % 2);
            level.shrink_to_fit();
            pairs.sort_unstable();
            let coin = hash_key([self.count.to_le_bytes(), pairs[0].to_le_bytes()].as_flattened()) % 2;
            self.levels[at + 1].extend(pairs.into_iter().skip(coin as usize).step_by(2));
        }
    }

    pub(super) fn encode(&self, of: ItemType, out: &mut Vec<u8>) {
        out.extend(match self.count {
            0 => [2, 1, FAMILY, EMPTY_FLAG],
            1 => [2, 2, FAMILY, SINGLE_FLAG],
            _ => [5, 1, FAMILY, 0],
        });
        out.extend([self.size, LEVEL_ITEMS_MIN].map(u16::to_le_bytes).as_flattened());
        let mut items = Vec::new();
        if self.count > 1 {
            out.extend(self.count.to_le_bytes());
            out.extend([self.size_min, self.levels.len() as u16].map(u16::to_le_bytes).as_flattened());
            let mut start = self.capacity - self.retained();
            for level in &self.levels {
                out.extend((start as u32).to_le_bytes());
                start += level.len();
            }
            items.extend([self.least, self.greatest]);
        }
        items.extend(self.levels[0].iter().rev());
        for level in &self.levels[1..] {
            let start = items.len();
            items.extend(level);
            items[start..].sort_unstable();
        }
        out.extend(items.into_iter().flat_map(|item| of.flip(item).to_le_bytes().into_iter().take(of.width())));
    }

    pub(super) fn decode(bytes: &[u8], of: ItemType) -> Option<Self> {
        let (&[words, version, FAMILY, _, low, high, 8, _], mut rest) = bytes.split_first_chunk::<8>()? else {
            return None;
        };
        let mut sketch = Self::new(u16::from_le_bytes([low, high]));
        let item = |rest: &mut &[u8]| Some(of.flip(take_number(rest, of.width())? as i64));
        match (words, version) {
            _ if sketch.size < LEVEL_ITEMS_MIN => return None,
            (2, 1) => {}
            (2, 2) => sketch.insert(item(&mut rest)?),
            (5, 1) => {
                (sketch.count, sketch.size_min) = (take_number(&mut rest, 8)?, take_number(&mut rest, 2)? as u16);
                let levels = Some(take_number(&mut rest, 2)? as usize).filter(|levels| *levels <= LEVELS_MAX)?;
                sketch.grow(levels);
                let mut starts = (0..levels).map(|_| take_number(&mut rest, 4)).collect::<Option<Vec<_>>>()?;
                starts.push(sketch.capacity as u64);
                (sketch.least, sketch.greatest) = (item(&mut rest)?, item(&mut rest)?);
                for (level, ends) in sketch.levels.iter_mut().zip(starts.windows(2)) {
                    *level = (0..ends[1].checked_sub(ends[0])?).map(|_| item(&mut rest)).collect::<Option<_>>()?;
                }
                sketch.levels[0].reverse();
            }
            _ => return None,
        }
        let weight: u128 = sketch.levels.iter().enumerate().map(|(at, level)| (level.len() as u128) << at).sum();
        (rest.is_empty() && weight == u128::from(sketch.count)).then_some(sketch)
    }
}
