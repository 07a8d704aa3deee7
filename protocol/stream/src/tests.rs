use std::time::Duration;

use shoal_types::{
    Block, Etag, Format, Live, LiveDefinition, LiveKind, LiveRef, Manifest, RequestId, Run, ViewMode, WatermarkRule,
};

use crate::*;

const SECOND: i64 = 1_000_000;

fn block(rows: u64, bytes: u64) -> Block {
    let (etag, format) = (Etag(String::new()), Format::Arrow);
    let content =
        Manifest { bytes, etag, md5: None, format, modified_ms: 0, chunks: Vec::new(), inline: None, reading: None };
    Block { rows, content }
}

fn source() -> Live {
    let watermark = Some(WatermarkRule { column: "at".into(), delay_us: 4 });
    Live::new(1, LiveDefinition { watermark, ..LiveDefinition::new(LiveKind::Source, "") })
}

fn view(mode: ViewMode) -> Live {
    let inputs = vec![LiveRef { name: "a/in".parse().unwrap(), id: 1 }];
    Live::new(2, LiveDefinition { mode: Some(mode), inputs, ..LiveDefinition::new(LiveKind::View, "") })
}

fn push(source: &mut Live, bytes: u64, now_us: i64) {
    commit_append("a/in", source, &Append { block: Some(block(1, bytes)), ..Append::default() }, now_us).unwrap();
}

/// Joins what is due, and returns the bytes that this has written.
fn join_all(source: &mut Live) -> u64 {
    let mut written = 0;
    while let Some(joined) = next_join(source).map(<[_]>::to_vec) {
        let (rows, bytes) =
            joined.iter().fold((0, 0), |sum, it| (sum.0 + it.block.rows, sum.1 + it.block.content.bytes));
        assert!(joined.len() >= 2 && bytes <= 64 << 20);
        assert!(commit_join(source, &joined, &block(rows, bytes)));
        assert!(!commit_join(source, &joined, &block(rows, bytes)), "a second keeper is too late");
        written += bytes;
    }
    written
}

#[test]
fn a_watermark_follows_the_latest_event_and_idle_time_and_never_goes_back() {
    let mut source = source();
    source.definition.idle_ms = 10;
    let mut after = |latest_us: Option<i64>, watermark_max_us, idle_us, now_us| {
        let append = Append { block: latest_us.map(|_| block(1, 1)), latest_us, watermark_max_us, idle_us };
        commit_append("a/in", &mut source, &append, now_us).unwrap();
        (source.log.end.append, source.log.end.watermark_us, source.log.end.at_us)
    };
    assert_eq!(after(None, None, 0, 5), (0, None, 0), "nothing came");
    assert_eq!(after(Some(100), None, 0, 9), (1, Some(96), 9));
    assert_eq!(after(Some(50), None, 0, 7), (2, Some(96), 9), "an old event, through a peer whose clock is behind");
    assert_eq!(after(None, None, 10, 20), (3, Some(106), 20));
    assert_eq!(after(Some(200), Some(150), 0, 21), (4, Some(150), 21), "a partition holds it back");
    assert_eq!(after(None, None, 0, 22), (5, Some(196), 22), "and lets it go");
    let before: Vec<_> = source.log.segments.iter().map(|it| (it.end.append, it.before.watermark_us)).collect();
    assert_eq!(before, [(1, None), (2, Some(96)), (4, Some(106))]);
}

#[test]
fn without_the_option_idle_only_rows_move_the_watermark() {
    let mut source = source();
    let rows = Append { block: Some(block(1, 1)), latest_us: Some(100), ..Append::default() };
    commit_append("a/in", &mut source, &rows, 0).unwrap();
    commit_append("a/in", &mut source, &Append { idle_us: 60 * SECOND, ..Append::default() }, 60 * SECOND).unwrap();
    assert_eq!((source.log.end.watermark_us, wait_for(&source)), (Some(96), None), "and views wait for it");
    source.definition.idle_ms = 10_000;
    assert_eq!(wait_for(&source), Some(Duration::from_secs(10)));
}

#[test]
fn a_source_remembers_requests_by_time_and_by_number_in_a_short_value() {
    let (id, digest) = (|n: u64| RequestId::from_bytes(u128::from(n).to_le_bytes()), RequestDigest::new(1, 2));
    for (pause_ms, remembered) in [(1, 80_000..80_001), (60_000, REMEMBERED_REQUESTS..70_000)] {
        let mut source = source();
        for append in 1..=4_000 {
            let seen = source.clone();
            source.log.end.append = append;
            (20 * (append - 1)..20 * append).for_each(|n| remember(&mut source, id(n), digest));
            if let Some(archiving) = next_archiving(&seen) {
                let joined: Vec<_> = archiving.joined.iter().filter_map(|it| it.content.inline.clone()).collect();
                let (count, bytes) = archiving.encode(&joined);
                let mut new = block(count, 0);
                new.content.inline = Some(bytes);
                assert!(archiving.commit(&mut source, new.clone(), append * pause_ms));
                assert!(!archiving.commit(&mut source, new, 0), "a second keeper is too late");
            }
            assert!(has_requests_since(&source, &seen) && source.requests.len() < 1_000);
            assert!(request_archive(&source).len() < 20 && next_merge(&source).is_none());
        }
        assert!(!has_requests_since(&source, &self::source()));
        let blocks = request_archive(&source).iter().filter_map(|it| it.content.inline.as_deref());
        let recent = (79_000..80_000).filter_map(|n| recent_request(&source, id(n)));
        let all: Vec<_> = blocks.flat_map(MadeRequest::decode).chain(recent).collect();
        let expected =
            (80_000 - all.len() as u64..80_000).map(|n| MadeRequest { id: id(n), append: n / 20 + 1, digest });
        assert!(remembered.contains(&(all.len() as u64)) && expected.eq(all));
    }
}

#[test]
fn a_request_that_was_stored_without_a_digest_matches_any_rows() {
    let (mut source, id) = (source(), RequestId::from_bytes([1; 16]));
    source.requests.push((id, 7));
    remember(&mut source, RequestId::from_bytes([2; 16]), RequestDigest::new(1, 2));
    assert!(
        recent_request(&source, id).is_some_and(|it| it.append == 7 && it.digest.matches(RequestDigest::new(3, 4)))
    );
}

#[test]
fn a_source_refuses_rows_when_it_is_full() {
    let mut source = source();
    (0..SEGMENTS_MAX).for_each(|_| push(&mut source, 40 << 20, 0));
    let more = Append { block: Some(block(1, 1)), ..Append::default() };
    assert!(commit_append("a/in", &mut source, &more, 0).unwrap_err().hint().contains("retention"));
    assert_eq!(next_join(&source), None);
}

#[test]
fn segments_stay_few_and_bytes_are_rewritten_few_times_whatever_the_sizes() {
    let mut random = 7u64;
    for spread in [0, 8, 14] {
        let (mut source, mut pushed, mut written) = (source(), 0, 0);
        for _ in 0..1_500 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let bytes = 1_000 << ((random >> 33) % (spread + 1));
            push(&mut source, bytes, 0);
            (pushed, written) = (pushed + bytes, written + join_all(&mut source));
            assert!(!is_crowded(&source));
        }
        let segments = &source.log.segments;
        assert!(written <= 8 * pushed, "{written} for {pushed}");
        assert!(segments.array_windows().all(|[one, next]| one.end.append == next.before.append));
        assert_eq!(segments.iter().map(|segment| segment.block.rows).sum::<u64>(), 1_500);
    }
}

#[test]
fn retention_drops_on_time_and_waits_for_a_reader_but_not_for_ever() {
    let mut source = source();
    source.definition.retention_ms = Some(160_000);
    for second in 1..=400 {
        push(&mut source, 100, second * SECOND);
        join_all(&mut source);
    }
    let until = expired_until(&source, u64::MAX, 400 * SECOND).unwrap();
    assert!((220..=240).contains(&until), "a joined segment spans an eighth at most: {until}");
    assert!(expired_until(&source, 100, 400 * SECOND).unwrap() <= 100);
    assert_eq!(expired_until(&source, 0, 400 * SECOND), None);
    assert_eq!(expired_until(&source, 0, 5_000 * SECOND), Some(400));
    assert!(expire(&mut source, until) && !expire(&mut source, until) && !has_expired(&source, 400 * SECOND));
    assert_eq!((source.log.start.append, source.log.rows()), (until, 400 - until));

    let view = view(ViewMode::Merged);
    let told = status(&"a/view".parse().unwrap(), &view, &[Some(&source)], 400 * SECOND);
    assert!(told.error.unwrap().contains("retention has dropped"));
    let input = &view.definition.inputs[0];
    assert!(check_input("a/view", input, source.log.start, Some(&source)).is_ok());
    assert!(check_input("a/view", input, source.log.end, Some(&Live { id: 9, ..source.clone() })).is_err());
}

#[test]
fn of_two_steps_from_one_value_one_counts_and_a_merge_in_between_stops_neither() {
    let (mut source, mut view) = (source(), view(ViewMode::Closing));
    let step = |source: &Live| StepResult {
        read: vec![source.log.end],
        run: Run { blocks: vec![block(1, 10)] },
        output: vec![block(2, 10), block(3, 10)],
        watermark_us: Some(source.log.end.append as i64),
        late_rows: 1,
        ..StepResult::default()
    };
    for round in 1..=20 {
        push(&mut source, 1, 0);
        let before = view.clone();
        if let Some(merged) = next_merge(&before) {
            let rows = merged.iter().map(Run::rows).sum();
            assert!(commit_merge(&mut view, merged, &Run { blocks: vec![block(rows, 10)] }));
        }
        assert_eq!(commit_step("a/view", &mut view, &before, &step(&source), 0), Ok(true));
        assert_eq!(commit_step("a/view", &mut view, &before, &step(&source), 0), Ok(false));
        let now = view.clone();
        assert_eq!(commit_step("a/view", &mut view, &now, &step(&source), 0), Ok(false), "it moves nothing");
        let kept: u64 = view.runs.iter().map(Run::rows).sum();
        assert_eq!((kept, view.late_rows, view.log.rows(), view.log.end.append), (round, round, 5 * round, 2 * round));
        assert!(view.runs.len() <= 8);
    }
    // The rows of one step are all on time for a reader of the view.
    assert!(view.log.after(38).iter().all(|segment| segment.before.watermark_us == Some(19)));
}

#[test]
fn a_step_is_due_at_once_where_output_is_awaited_and_takes_whole_segments() {
    let (mut source, lazy, eager) = (source(), view(ViewMode::Merged), view(ViewMode::Appended));
    assert!(!is_step_due(&eager, [&source.log], Duration::MAX));
    (1..=3).for_each(|second| push(&mut source, 10, second * SECOND));
    assert!(is_step_due(&eager, [&source.log], Duration::ZERO) && !is_step_due(&lazy, [&source.log], Duration::ZERO));
    assert!(is_step_due(&lazy, [&source.log], Duration::from_secs(1)));
    commit_append("a/in", &mut source, &Append { idle_us: 1, ..Append::default() }, 0).unwrap();
    assert_eq!([0, 19, 20, 30].map(|bytes| read_until(&source.log, 0, bytes).append), [1, 1, 2, 4]);
    assert_eq!(read_until(&source.log, 3, 0), source.log.end);
    let told = status(&"a/view".parse().unwrap(), &lazy, &[Some(&source)], 5 * SECOND);
    assert_eq!((told.behind_rows, told.inputs[0].behind_appends, told.lag_ms, told.error), (3, 4, 4_000, None));
}

#[test]
fn the_next_in_rank_steps_in_when_work_waits_and_gives_way_when_another_moves() {
    let mut failover = KeeperFailover::default();
    assert!(KeeperFailover::default().is_mine(0, 0, false, Duration::ZERO));
    assert!(!failover.is_mine(2, 0, false, PATIENCE * 10), "it stands still for want of work");
    assert!(!failover.is_mine(2, 0, true, PATIENCE * 11) && !failover.is_mine(2, 0, true, PATIENCE * 12));
    assert!(failover.is_mine(2, 0, true, PATIENCE * 13));
    failover.moved(1);
    assert!(failover.is_mine(2, 1, true, PATIENCE * 13));
    assert!(!failover.is_mine(2, 2, true, PATIENCE * 14));
}
