//! Keeps a random share of the rows, reproducibly.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::{Dataset, Rows};

impl<T: 'static> Dataset<T> {
    /// Keeps each row with the probability `fraction`. The choice follows from the seed and the row's position.
    ///
    /// # Panics
    /// Unless `fraction` is between 0 and 1. The panic fails the job.
    #[track_caller]
    pub fn sample(self, fraction: f64, seed: u64) -> Self {
        assert!((0.0..=1.0).contains(&fraction), "the fraction of a sample is between 0 and 1, not {fraction}");
        let bound = (fraction * 2_f64.powi(64)) as u128;
        let sample = |(branch, number): (Self, u32)| {
            branch.then_keeping_keys("sample", (bound, seed, number), |rows, draw, task| {
                let (bound, seed, number) = *draw;
                let seed = xxh3_64_with_seed([number, task.id.partition].map(u32::to_le_bytes).as_flattened(), seed);
                let is_kept = move |position: u64| u128::from(xxh3_64_with_seed(&position.to_le_bytes(), seed)) < bound;
                Rows::new(rows.zip(0..).filter_map(move |(row, position)| is_kept(position).then_some(row)))
            })
        };
        self.into_branches().zip(0..).map(sample).reduce(Self::union).expect("a dataset has a branch")
    }
}
