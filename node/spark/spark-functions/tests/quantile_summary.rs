//! The summary behind approximate percentiles.

use shoal_spark_functions::internals::QuantileSummary;

#[test]
fn merged_summaries_stay_small_and_within_their_error() {
    const COUNT: u64 = 300_007;
    const ERROR: f64 = 0.001;
    let mut parts = vec![QuantileSummary::default(); 5];
    for at in 0..COUNT {
        let value = at * 7_919 % COUNT;
        parts[(value * value % 7).min(4) as usize].add(value as f64, ERROR);
    }
    let mut all = QuantileSummary::default();
    for mut part in parts {
        let mut encoded = Vec::new();
        part.encode(ERROR, &mut encoded);
        all.merge(&encoded, ERROR);
    }
    for percent in 0..=100 {
        let share = f64::from(percent) / 100.0;
        let rank = all.quantile(share, ERROR).unwrap() + 1.0;
        assert!((rank - share * COUNT as f64).abs() <= ERROR * COUNT as f64 + 1.0, "{share}: {rank}");
    }
    assert!(all.samples.len() < 10_000, "{}", all.samples.len());
}
