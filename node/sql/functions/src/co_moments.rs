//! The central moments of pairs, from which covariances, correlations and regressions are computed.

/// The count, the means, and the sums of products of deviations, of pairs `(x, y)`.
///
/// Each user merges two of them by its own formula, since the formulas round differently.
#[derive(Debug, Clone, Copy, Default)]
pub struct CoMoments {
    pub count: f64,
    pub mean_x: f64,
    pub mean_y: f64,
    pub xx: f64,
    pub yy: f64,
    pub xy: f64,
}

impl CoMoments {
    /// Adds a pair by Welford's method.
    #[inline]
    pub fn add(&mut self, x: f64, y: f64) {
        self.count += 1.0;
        let (dx, dy) = (x - self.mean_x, y - self.mean_y);
        self.mean_x += dx / self.count;
        self.mean_y += dy / self.count;
        self.xx += dx * (x - self.mean_x);
        self.yy += dy * (y - self.mean_y);
        self.xy += dx * (y - self.mean_y);
    }
}

/// Divides, or gives NULL where a statistic has too few different values.
pub fn moment_ratio(sum: f64, by: f64) -> Option<f64> {
    (by > 0.0 || by.is_nan()).then(|| sum / by)
}
