//! Computes a value once for neighbouring times in one span, as those of a log are.

use std::cell::Cell;

use arrow::array::Int64Array;

/// Spans of `width` ticks, of which one starts at `origin`.
#[derive(Clone, Copy)]
pub(crate) struct TimeSpans {
    pub width: i64,
    pub origin: i64,
}

impl TimeSpans {
    /// Gives each time the value of its span's start. `value_of` gets `None` for a start before all times.
    pub(crate) fn map<E>(
        self,
        times: &Int64Array,
        value_of: impl Fn(Option<i64>) -> Result<i64, E>,
    ) -> Result<Int64Array, E> {
        let (Self { width, origin }, last) = (self, Cell::new((i64::MAX, i64::MIN, 0)));
        let phase = origin.rem_euclid(width);
        times.try_unary(|ticks| {
            let (start, end, value) = last.get();
            if (start..end).contains(&ticks) {
                return Ok(value);
            }
            let past = ticks.rem_euclid(width) - phase;
            let start = ticks.checked_sub(if past < 0 { past + width } else { past });
            let value = value_of(start)?;
            last.set((start.unwrap_or(ticks), start.unwrap_or(ticks).saturating_add(width), value));
            Ok(value)
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn each_time_gets_the_start_of_its_own_span(
            times in prop::collection::vec(prop::option::of(prop_oneof![-99..99i64, i64::MAX - 99..=i64::MAX]), 0..60),
            width in 1..40i64,
            origin in -99..99i64,
        ) {
            let starts = TimeSpans { width, origin }.map(&times.iter().copied().collect(), |start| start.ok_or(()));
            let start = |time: i64| time - (i128::from(time) - i128::from(origin)).rem_euclid(width.into()) as i64;
            prop_assert_eq!(starts, Ok(times.iter().map(|time| time.map(start)).collect()));
        }
    }
}
