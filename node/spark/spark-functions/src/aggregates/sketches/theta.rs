//! Theta sketches: the smallest hashes of a set. A tuple sketch has a number, its summary, beside each hash.
//!
//! Follows Dasgupta, Lang, Rhodes and Thaler, "A Framework for Estimating Stream Expression Cardinalities" (2016).

use std::collections::BTreeMap;

/// Hashes are below this.
pub(super) const THETA_MAX: u64 = i64::MAX as u64;

#[derive(Debug, Clone)]
pub(super) struct ThetaSketch {
    /// The sketch has all hashes of its set that are below this.
    pub theta: u64,
    pub summaries: BTreeMap<u64, f64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SummaryType {
    Absent,
    Double,
    Integer,
}

/// How the summaries of one key are combined. A stored sketch has the variant's number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SummaryMode {
    Sum,
    Min,
    Max,
    AlwaysOne,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ThetaOptions {
    pub summary: SummaryType,
    pub mode: SummaryMode,
    pub entries_max: usize,
}

impl ThetaOptions {
    /// Returns the summary of no values.
    pub(super) fn neutral(self) -> f64 {
        match self.mode {
            SummaryMode::Sum => 0.0,
            SummaryMode::Min => f64::INFINITY,
            SummaryMode::Max => f64::NEG_INFINITY,
            SummaryMode::AlwaysOne => 1.0,
        }
    }

    pub(super) fn combine(self, one: f64, other: f64) -> f64 {
        match self.mode {
            SummaryMode::Sum if self.summary == SummaryType::Integer => (one as i32).wrapping_add(other as i32).into(),
            SummaryMode::Sum => one + other,
            SummaryMode::Min => one.min(other),
            SummaryMode::Max => one.max(other),
            SummaryMode::AlwaysOne => 1.0,
        }
    }
}

impl Default for ThetaSketch {
    fn default() -> Self {
        Self { theta: THETA_MAX, summaries: BTreeMap::new() }
    }
}

impl ThetaSketch {
    /// Whether its set is known to be empty.
    pub(super) fn is_empty(&self) -> bool {
        self.summaries.is_empty() && self.theta == THETA_MAX
    }

    /// Returns the share of its set that it has.
    pub(super) fn share(&self) -> f64 {
        self.theta as f64 / THETA_MAX as f64
    }

    pub(super) fn estimate(&self) -> f64 {
        self.summaries.len() as f64 / self.share()
    }

    pub(super) fn insert(&mut self, hash: u64, summary: f64, options: ThetaOptions) {
        if hash >= self.theta {
            return;
        }
        self.summaries.entry(hash).and_modify(|known| *known = options.combine(*known, summary)).or_insert(summary);
        if self.summaries.len() > options.entries_max
            && let Some((largest, _)) = self.summaries.pop_last()
        {
            self.theta = largest;
        }
    }

    pub(super) fn unite(&mut self, other: &Self, options: ThetaOptions) {
        self.lower_theta(other.theta);
        other.summaries.iter().for_each(|(hash, summary)| self.insert(*hash, *summary, options));
    }

    pub(super) fn intersect(&mut self, other: &Self, options: ThetaOptions) {
        if self.is_empty() || other.is_empty() {
            *self = Self::default();
            return;
        }
        self.lower_theta(other.theta);
        self.summaries.retain(|hash, summary| {
            other.summaries.get(hash).inspect(|others| *summary = options.combine(*summary, **others)).is_some()
        });
    }

    pub(super) fn subtract(&mut self, other: &Self) {
        if !self.is_empty() {
            self.lower_theta(other.theta);
            self.summaries.retain(|hash, _| !other.summaries.contains_key(hash));
        }
    }

    fn lower_theta(&mut self, theta: u64) {
        if theta < self.theta {
            self.theta = theta;
            self.summaries.split_off(&theta);
        }
    }
}

pub(super) fn hash_key(bytes: &[u8]) -> u64 {
    murmur3(bytes)[0] >> 1
}

/// Returns the 128 bits of MurmurHash3, with the seed of DataSketches.
pub(super) fn murmur3(bytes: &[u8]) -> [u64; 2] {
    const SEED: u64 = 9001;
    const FACTORS: [u64; 2] = [0x87c3_7b91_1142_53d5, 0x4cf5_ad43_2745_937f];
    let scramble = |block: [u8; 16]| {
        let block = u128::from_le_bytes(block);
        let low = (block as u64).wrapping_mul(FACTORS[0]).rotate_left(31).wrapping_mul(FACTORS[1]);
        (low, ((block >> 64) as u64).wrapping_mul(FACTORS[1]).rotate_left(33).wrapping_mul(FACTORS[0]))
    };
    let ((blocks, tail), mut first, mut second) = (bytes.as_chunks::<16>(), SEED, SEED);
    for (low, high) in blocks.iter().copied().map(scramble) {
        first = (first ^ low).rotate_left(27).wrapping_add(second).wrapping_mul(5).wrapping_add(0x52dc_e729);
        second = (second ^ high).rotate_left(31).wrapping_add(first).wrapping_mul(5).wrapping_add(0x3849_5ab5);
    }
    let (low, high) = scramble(std::array::from_fn(|at| tail.get(at).copied().unwrap_or(0)));
    second ^= high ^ bytes.len() as u64;
    first = (first ^ low ^ bytes.len() as u64).wrapping_add(second);
    let avalanche = |word: u64| {
        let factors = [0xff51_afd7_ed55_8ccd, 0xc4ce_b9fe_1a85_ec53, 1];
        factors.into_iter().fold(word, |word, factor| (word ^ (word >> 33)).wrapping_mul(factor))
    };
    second = avalanche(second.wrapping_add(first));
    first = avalanche(first).wrapping_add(second);
    [first, second.wrapping_add(first)]
}
