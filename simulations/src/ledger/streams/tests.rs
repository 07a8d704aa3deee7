//! The checks that no planted bug reaches can fail too.

use shoal_types::{LiveDefinition, LiveKind};

use super::*;
use crate::compute::{Event, Fact};

fn event(number: u64) -> Event {
    Event { origin: 0, number, time_us: 0 }
}

/// Events of one origin, each an append of its own.
fn rows(numbers: &[u64]) -> Vec<LiveRow> {
    numbers.iter().map(|number| LiveRow { append: number + 1, ..Fact::Event(event(*number)).into() }).collect()
}

fn source(rows: u64, offset: u64) -> Live {
    let mut live = Live::new(1, LiveDefinition::new(LiveKind::Source, ""));
    live.log.end = Mark { append: u64::MAX, rows, ..Mark::default() };
    live.position.offsets.insert("0".into(), offset);
    live
}

fn broken(verdict: Verdict) -> Option<&'static str> {
    verdict.err().map(|(invariant, _)| invariant)
}

#[test]
fn a_sink_may_repeat_appends_and_must_skip_none() {
    let mut streams = Streams::default();
    assert_eq!(streams.saw(FED, 0, &rows(&[0, 1, 2, 3, 4])), Ok(()));
    for numbers in [&[0, 1][..], &[1, 2], &[0]] {
        assert_eq!(streams.delivered(FED, &rows(numbers)), Ok(()));
    }
    assert_eq!(broken(streams.delivered(FED, &rows(&[4]))), Some(SINKS_DELIVER));
    assert_eq!(broken(streams.saw(FED, 1, &rows(&[2]))), Some(EVENTS_ONCE));
}

#[test]
fn a_message_may_be_missing_only_if_it_was_forgotten_and_that_was_reported() {
    let judge = |numbers: &[u64], reports: &[&str]| {
        let mut streams = Streams::default();
        for message in [Some(event(0)), Some(event(1)), None, Some(event(3))] {
            streams.broker.partitions[0].produce(message, 3);
        }
        assert_eq!(streams.saw(FED, 0, &rows(numbers)), Ok(()));
        let errors: Vec<LiveRow> = reports.iter().map(|place| Fact::Bad((*place).into()).into()).collect();
        broken(streams.judge_fed(&source(numbers.len() as u64, 4), &errors))
    };
    let (loss, bad) = ("partition 0", "partition 0, offset 2");
    assert_eq!((judge(&[0, 1, 3], &[bad]), judge(&[1, 3], &[loss, bad])), (None, None));
    for wrong in [
        judge(&[1, 3], &[bad]),
        judge(&[0, 3], &[loss, bad]),
        judge(&[0, 1, 3, 3], &[bad]),
        judge(&[0, 1, 3], &[]),
        judge(&[0, 1, 3], &[bad, bad]),
    ] {
        assert_eq!(wrong, Some(EVENTS_ONCE));
    }
}

#[test]
fn a_push_that_is_lost_or_twice_there_is_found_and_so_is_a_step_back() {
    let receipts = vec![Receipt { origin: 0, numbers: 0..1, append: 1 }];
    let streams = Streams { receipts, ..Streams::default() };
    let judge = |numbers: &[u64]| {
        let pushed = Inspected { live: Arc::new(source(0, 0)), log: rows(numbers), kept: Vec::new() };
        broken(streams.judge_pushed(&pushed, 1))
    };
    assert_eq!((judge(&[0]), judge(&[]), judge(&[0, 0])), (None, Some(EVENTS_ONCE), Some(EVENTS_ONCE)));
    let after = |now: Live| broken(judge_advance(FED, &source(5, 5), &now));
    assert_eq!(
        [source(6, 5), source(4, 5), source(5, 4)].map(after),
        [None, Some(POSITIONS_ADVANCE), Some(POSITIONS_ADVANCE)]
    );
}
