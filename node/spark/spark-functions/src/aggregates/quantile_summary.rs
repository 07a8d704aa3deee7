//! Quantiles of a stream in bounded memory.
//!
//! The method is that of Greenwald and Khanna, "Space-efficient online computation of quantile summaries" (2001). The
//! rank of a result is off by at most `error × count`, so fewer than `1 / error` values give exact results.

use super::method::{put_words, words};

/// Values are sorted into the samples when this many are waiting.
const WAITING_MAX: usize = 50_000;

#[derive(Debug, Clone, Default)]
pub struct QuantileSummary {
    pub samples: Vec<Sample>,
    /// The values that the samples stand for.
    count: u64,
    waiting: Vec<f64>,
}

#[derive(Debug, Clone, Copy)]
pub struct Sample {
    value: f64,
    /// Its least possible rank, minus that of the sample before.
    gap: u64,
    /// Its greatest possible rank, minus its least.
    slack: u64,
}

impl QuantileSummary {
    pub fn add(&mut self, value: f64, error: f64) {
        self.waiting.push(value);
        if self.waiting.len() >= WAITING_MAX.max(self.samples.len()) {
            self.settle(error);
        }
    }

    pub fn encode(&mut self, error: f64, out: &mut Vec<u8>) {
        self.settle(error);
        put_words(out, self.samples.iter().flat_map(|sample| [sample.value.to_bits(), sample.gap, sample.slack]));
    }

    pub fn merge(&mut self, encoded: &[u8], error: f64) {
        let words: Vec<u64> = words(encoded).collect();
        let sample =
            |[value, gap, slack]: &[u64; 3]| Sample { value: f64::from_bits(*value), gap: *gap, slack: *slack };
        let samples: Vec<Sample> = words.as_chunks().0.iter().map(sample).collect();
        // Exact samples wait like single values. Merging each small summary at once would take quadratic time.
        match samples.iter().all(|sample| sample.gap == 1 && sample.slack == 0) {
            true => samples.iter().for_each(|sample| self.add(sample.value, error)),
            false => self.absorb(&samples, error),
        }
    }

    /// Returns a value whose rank is near `share × count`, or `None` if there are no values.
    pub fn quantile(&mut self, share: f64, error: f64) -> Option<f64> {
        self.settle(error);
        let (first, last) = (self.samples.first()?, self.samples.last()?);
        if share <= error || share >= 1.0 - error {
            return Some(if share <= error { first.value } else { last.value });
        }
        let tolerance = self.samples.iter().map(|sample| sample.gap + sample.slack).max()? / 2;
        let (rank, mut least) = ((share * self.count as f64).ceil() as u64, 0);
        let found = self.samples.iter().find(|sample| {
            least += sample.gap;
            least + sample.slack <= rank + tolerance && rank <= least + tolerance
        });
        Some(found.unwrap_or(last).value)
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.samples.capacity() * size_of::<Sample>() + self.waiting.capacity() * size_of::<f64>()
    }

    fn settle(&mut self, error: f64) {
        if !self.waiting.is_empty() {
            self.waiting.sort_unstable_by(f64::total_cmp);
            let exact: Vec<_> = self.waiting.drain(..).map(|value| Sample { value, gap: 1, slack: 0 }).collect();
            self.absorb(&exact, error);
        }
    }

    /// Merges the samples of other values. A sample's rank among those is as uncertain as their next sample is wide.
    fn absorb(&mut self, others: &[Sample], error: f64) {
        self.count += others.iter().map(|sample| sample.gap).sum::<u64>();
        let mut merged = Vec::with_capacity(self.samples.len() + others.len());
        let (mut these, mut those) = (&self.samples[..], others);
        while let ([this, these_left @ ..], [that, those_left @ ..]) = (these, those) {
            let (taken, next);
            if this.value.total_cmp(&that.value).is_le() {
                (taken, next, these) = (this, that, these_left);
            } else {
                (taken, next, those) = (that, this, those_left);
            }
            merged.push(Sample { slack: taken.slack + next.gap + next.slack - 1, ..*taken });
        }
        merged.extend(these.iter().chain(those));
        self.samples = compress(&merged, 2.0 * error * self.count as f64);
    }
}

/// Drops each sample that the next can stand for within `width` ranks. The least and the greatest stay.
fn compress(samples: &[Sample], width: f64) -> Vec<Sample> {
    let Some((first, others)) = samples.split_first() else { return Vec::new() };
    let mut kept: Vec<Sample> = Vec::new();
    for sample in others.iter().rev() {
        match kept.last_mut() {
            Some(next) if ((sample.gap + next.gap + next.slack) as f64) < width => next.gap += sample.gap,
            _ => kept.push(*sample),
        }
    }
    kept.push(*first);
    kept.reverse();
    kept
}
