//! Derives the mesh time from the machine's clocks and from samples of other members' clocks.

use std::time::Duration;

/// Clocks that differ by no more than this agree, and a smaller change of a clock is not a jump.
const TOLERANCE_MS: u128 = 1_000;

/// What a wall clock showed when this machine's monotonic clock was zero, in ms. It is constant for a steady clock.
type Origin = i128;

/// Whether there are other members to compare clocks with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Company {
    #[default]
    NoMesh,
    Alone,
    Others,
}

/// Another member's answer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    /// When the call began and ended, by the monotonic clock.
    pub(super) asked: Duration,
    pub(super) answered: Duration,
    pub(super) machine_ms: u64,
    pub(super) agreed_ms: Option<u64>,
}

/// A peer's estimate of the mesh time, as of the last [`Estimate::advance`].
#[derive(Debug, Default)]
pub(super) struct Estimate {
    company: Company,
    monotonic_ms: i128,
    machine: Origin,
    /// What is added to the machine's clock. It is exactly zero while that agrees with the median.
    correction_ms: i128,
    /// How far the time for expiry lags behind the mesh time. Nothing expires while this is `None`.
    expiry_lag_ms: Option<i128>,
    /// Whether the time goes back to a majority of clocks, so that it may break a tie.
    is_agreed: bool,
    /// Whether samples have arrived since the start and since the last jump.
    is_checked: bool,
    /// How often samples have moved the time by more than the tolerance.
    pub(super) steps: u64,
}

impl Estimate {
    /// Takes new readings of the machine's clocks. Returns whether a jump was cancelled out, which needs new samples.
    pub(super) fn advance(&mut self, monotonic: Duration, machine_ms: u64) -> bool {
        self.monotonic_ms = millis(monotonic);
        let before = std::mem::replace(&mut self.machine, i128::from(machine_ms) - self.monotonic_ms);
        let has_jumped =
            self.company == Company::Others && self.expiry_lag_ms.is_some() && !agree(before, self.machine);
        if has_jumped {
            self.correction_ms += before - self.machine;
            // It may be the monotonic clock that has jumped ahead.
            self.expiry_lag_ms = self.expiry_lag_ms.map(|lag_ms| lag_ms + (before - self.machine).max(0));
            self.is_checked = false;
        }
        has_jumped
    }

    pub(super) fn set_company(&mut self, company: Company) {
        self.company = company;
        if company != Company::Others {
            let is_alone = company == Company::Alone;
            self.correction_ms = 0;
            self.expiry_lag_ms = is_alone.then_some(0);
            self.is_agreed = is_alone;
            self.is_checked = is_alone;
        }
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.time_ms(self.origin())
    }

    pub(super) fn expiry_ms(&self) -> u64 {
        self.expiry_lag_ms.map_or(0, |lag_ms| self.time_ms(self.origin() - lag_ms))
    }

    pub(super) fn agreed_ms(&self) -> Option<u64> {
        self.is_agreed.then(|| self.now_ms())
    }

    pub(super) fn correction_ms(&self) -> i128 {
        self.correction_ms
    }

    pub(super) fn needs_samples(&self) -> bool {
        self.company == Company::Others && !self.is_checked
    }

    /// Whether the machine's clock is the median, and that is not in dispute.
    pub(super) fn is_settled(&self) -> bool {
        self.correction_ms == 0 && self.expiry_lag_ms == Some(0)
    }

    /// Whether at least two clocks agree that are a majority of `expected` samples and, if it votes, the machine's.
    pub(super) fn has_majority(&self, samples: &[Sample], expected: usize, machine_votes: bool) -> bool {
        let votes = self.votes(samples, machine_votes);
        let voters = votes.len().max(expected + usize::from(machine_votes));
        let needed = (voters / 2 + 1).max(2);
        votes.windows(needed).any(|close| agree(close[0], close[needed - 1]))
    }

    /// Moves the time to the median. Without samples it stays as it is.
    pub(super) fn adopt(&mut self, samples: &[Sample], machine_votes: bool) {
        if samples.is_empty() || self.company != Company::Others {
            return;
        }
        let before = self.origin();
        let votes = self.votes(samples, machine_votes);
        let lower = votes[(votes.len() - 1) / 2];
        let upper = votes[votes.len() / 2];
        // A tie goes to the clock that continues the agreed time. Failing that, a late timestamp loses no data.
        let reported = samples.iter().filter_map(|sample| Some(self.origin_of(sample, sample.agreed_ms?)));
        let agreed = reported.chain(self.is_agreed.then_some(before)).max();
        let is_lower = agreed.is_some_and(|agreed| agreed.abs_diff(lower) < agreed.abs_diff(upper));
        let median = if is_lower { lower } else { upper };
        self.correction_ms = if agree(median, self.machine) { 0 } else { median - self.machine };
        self.expiry_lag_ms = Some(if agree(median, lower) { 0 } else { self.origin() - lower });
        self.is_agreed = agreed.is_some() || agree(lower, upper);
        self.is_checked = true;
        self.steps += u64::from(!agree(before, self.origin()));
    }

    /// Returns the uncorrected clocks in order. Corrected ones never vote, or an error could sustain itself.
    fn votes(&self, samples: &[Sample], machine_votes: bool) -> Vec<Origin> {
        let others = samples.iter().map(|sample| self.origin_of(sample, sample.machine_ms));
        let mut votes: Vec<Origin> = others.chain(machine_votes.then_some(self.machine)).collect();
        votes.sort_unstable();
        votes
    }

    /// The clock was read at some moment of the call. Assuming the one that fits best keeps delay from looking like skew.
    fn origin_of(&self, sample: &Sample, shown_ms: u64) -> Origin {
        let earliest = i128::from(shown_ms) - millis(sample.answered);
        let latest = i128::from(shown_ms) - millis(sample.asked);
        self.origin().max(earliest).min(latest)
    }

    fn origin(&self) -> Origin {
        self.machine + self.correction_ms
    }

    fn time_ms(&self, origin: Origin) -> u64 {
        u64::try_from((origin + self.monotonic_ms).max(0)).unwrap_or(u64::MAX)
    }
}

fn agree(one: Origin, other: Origin) -> bool {
    one.abs_diff(other) <= TOLERANCE_MS
}

fn millis(time: Duration) -> i128 {
    time.as_millis().cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Duration = Duration::from_secs(50);
    const RIGHT: u64 = 1_800_000_000_000;
    const WRONG: [u64; 4] = [0, RIGHT - 7_200_000, RIGHT + 7_200_000, u64::MAX];

    fn started(machine_ms: u64) -> Estimate {
        let mut estimate = Estimate::default();
        estimate.advance(AT, machine_ms);
        estimate.set_company(Company::Others);
        estimate
    }

    fn sample(machine_ms: u64) -> Sample {
        Sample { asked: AT, answered: AT, machine_ms, agreed_ms: None }
    }

    fn times(estimate: &Estimate) -> [u64; 2] {
        [estimate.now_ms(), estimate.expiry_ms()]
    }

    #[test]
    fn one_wrong_clock_of_three_or_more_changes_no_time() {
        for wrong in WRONG {
            for members in 3..=9 {
                for [own, other] in [[wrong, RIGHT], [RIGHT, wrong]] {
                    let mut samples = vec![sample(other)];
                    samples.resize(members - 1, sample(RIGHT));
                    let mut estimate = started(own);
                    estimate.adopt(&samples, true);
                    assert_eq!(times(&estimate), [RIGHT; 2]);
                }
            }
        }
    }

    #[test]
    fn nothing_expires_before_the_first_sample() {
        let mut estimate = started(RIGHT);
        estimate.adopt(&[], true);
        assert_eq!(times(&estimate), [RIGHT, 0]);
        assert!(estimate.needs_samples());
    }

    #[test]
    fn a_jump_counts_only_when_the_others_have_jumped_too() {
        for wrong in WRONG {
            let mut estimate = started(RIGHT);
            estimate.adopt(&[sample(RIGHT); 2], true);
            assert!(estimate.advance(AT, wrong) && estimate.needs_samples());
            assert_eq!(times(&estimate), [RIGHT, wrong.min(RIGHT)]);
            estimate.adopt(&[sample(wrong); 2], true);
            assert_eq!(times(&estimate), [wrong; 2]);
        }
    }

    #[test]
    fn a_sole_member_follows_its_machine() {
        let mut estimate = started(0);
        estimate.set_company(Company::Alone);
        assert!(!estimate.advance(AT, RIGHT));
        assert_eq!(times(&estimate), [RIGHT; 2]);
    }

    #[test]
    fn a_tie_stamps_by_the_later_clock_and_expires_by_the_earlier() {
        for wrong in WRONG {
            let mut estimate = started(wrong);
            estimate.adopt(&[sample(RIGHT)], true);
            assert_eq!(times(&estimate), [wrong.max(RIGHT), wrong.min(RIGHT)]);
            assert_eq!(estimate.agreed_ms(), None);
        }
    }

    #[test]
    fn the_agreed_time_of_either_peer_breaks_a_tie() {
        for wrong in WRONG {
            for [own, other] in [[wrong, RIGHT], [RIGHT, wrong]] {
                let mut estimate = started(own);
                for agreed_ms in [Some(RIGHT), None] {
                    estimate.adopt(&[Sample { agreed_ms, ..sample(other) }], true);
                    assert_eq!(times(&estimate), [RIGHT, wrong.min(RIGHT)]);
                }
            }
        }
    }

    #[test]
    fn slow_answers_and_small_differences_correct_nothing() {
        let slow = Sample { asked: AT - Duration::from_secs(9), ..sample(RIGHT - 8_000) };
        for other in [slow, sample(RIGHT + 900)] {
            let mut estimate = started(RIGHT);
            estimate.adopt(&[other; 2], true);
            assert!(estimate.is_settled());
        }
    }

    #[test]
    fn a_round_ends_early_only_with_a_majority_that_agrees() {
        let estimate = started(RIGHT);
        assert!(estimate.has_majority(&[sample(RIGHT)], 2, true));
        assert!(!estimate.has_majority(&[sample(0)], 2, true));
        assert!(!estimate.has_majority(&[sample(RIGHT); 3], 8, true));
        assert!(!estimate.has_majority(&[sample(RIGHT)], 0, false));
    }
}
