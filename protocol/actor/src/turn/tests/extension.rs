//! Schedules, jobs, dead letters, reply archives and removal.

use super::super::budget::JOBS_MAX;
use super::*;
use crate::{JobRequest, JobSpec, Schedule};

fn new_head() -> Head {
    Head::new(1, class(), Caller::Owner, 1)
}

fn with(effects: Effects) -> Outcome {
    Outcome::succeeded(Bytes::new(), effects)
}

fn job() -> JobRequest {
    JobRequest { spec: JobSpec::Script("SELECT 1".into()), tag: "tag".into() }
}

fn letters(numbers: Range<u64>, message: &[u8]) -> Delivery {
    let messages = numbers.map(|number| (number, Bytes::copy_from_slice(message))).collect();
    Delivery { sender: (name("b/from"), 1), messages }
}

/// Runs a turn in which every call has the same outcome. Returns the number of calls that have run.
fn run_with(head: &mut Head, outcome: &Outcome, fill: impl FnOnce(&mut Turn)) -> (usize, FinishedTurn) {
    let mut turn = Turn::new(&name("b/x"), head, 1_000);
    fill(&mut turn);
    let mut progress = Progress::new(&turn);
    while !progress.next_calls(1).is_empty() {
        progress.record(vec![outcome.clone()]);
    }
    let outcomes = progress.into_outcomes();
    let (count, mut finished) = (outcomes.len(), turn.finish(head.stored_state(), outcomes));
    if let Some(next) = finished.next.take() {
        *head = shoal_stored::decode::<Head>(&shoal_stored::encode(&next).unwrap()).unwrap();
    }
    (count, finished)
}

fn call(head: &mut Head, caller: u8, outcome: &Outcome) {
    let batch = Batch { is_resent: true, ..batch(head, caller, head.version, "") };
    run_with(head, outcome, |turn| turn.add_batch(&batch, &Caller::Owner));
}

#[test]
fn the_outcome_of_a_job_is_taken_once_and_only_for_its_present_attempt() {
    let mut head = new_head();
    call(&mut head, 1, &with(Effects { jobs: vec![job()], ..Effects::default() }));
    let number = *head.jobs.keys().next().unwrap();
    let done = JobEnd::Outcome(Ok(Vec::new()));
    let ends = [(0, &JobEnd::Retry), (0, &done), (0, &JobEnd::Retry), (1, &done), (1, &done)];
    let end = |(attempt, end)| run_with(&mut head, &with(Effects::default()), |it| it.end_job(number, attempt, end)).0;
    assert_eq!(ends.map(end), [0, 0, 0, 1, 0]);
    assert!(head.jobs.is_empty() && head.due_ms(true).is_none());
}

#[test]
fn a_repeating_alarm_survives_an_exception_a_crash_and_the_end_of_its_key() {
    let mut head = new_head();
    let alarm = AlarmChange::Repeat(Schedule::Interval { ms: 300 });
    call(&mut head, 1, &with(Effects { alarm, ..Effects::default() }));
    let raised = Outcome { failure: Some("raised".into()), ..with(Effects::default()) };
    let mut ring = |outcome: &Outcome, ending| {
        run_with(&mut head, outcome, |turn| turn.ring(ending));
        head.due_ms(true)
    };
    assert_eq!(ring(&raised, None), Some(1_600));
    assert_eq!(ring(&Outcome::failed(Error::Cancelled), None), Some(1_600));
    assert_eq!(ring(&raised, Some("the key was removed")), None);
    assert!(head.suspended_alarm.is_some() && head.schedule.is_some());
    call(&mut head, 1, &with(Effects { alarm: AlarmChange::Cancel, ..Effects::default() }));
    assert!(head.suspended_alarm.is_none() && head.schedule.is_none());
}

#[test]
fn no_dead_letter_is_evicted_and_each_retry_runs_one_once() {
    let (mut head, failed) = (new_head(), Outcome::failed(Error::Cancelled));
    run_with(&mut head, &failed, |turn| turn.add_delivery(&letters(0..1_010, b"a"), &Caller::Owner));
    let queue = &head.dead_letters;
    assert_eq!((queue.entries.len(), queue.evicted, queue.entries[0].has_changed_state), (1_010, 0, Some(false)));
    assert_eq!(["b/from", "b/other"].map(|sender| queue.blocks(&name(sender))), [true, false]);

    let ids = [queue.entries[0].id, queue.entries[1].id, queue.entries[0].id];
    let retry = |turn: &mut Turn| turn.resolve_dead_letters(&ids, DeadLetterAction::Retry, &Caller::Owner);
    assert_eq!([run_with(&mut head, &failed, retry).0, run_with(&mut head, &failed, retry).0], [2, 0]);

    let ids: Vec<u64> = head.dead_letters.entries.iter().map(|letter| letter.id).collect();
    run_with(&mut head, &failed, |turn| turn.resolve_dead_letters(&ids, DeadLetterAction::Drop, &Caller::Owner));
    for (number, bytes, blocked) in [(0, 300_000, [false, false]), (1, 800_000, [true, false]), (2, 4 << 20, [true; 2])]
    {
        let delivery = letters(2_000 + number..2_001 + number, &vec![0; bytes]);
        run_with(&mut head, &failed, |turn| turn.add_delivery(&delivery, &Caller::Owner));
        assert_eq!(["b/from", "b/other"].map(|sender| head.dead_letters.blocks(&name(sender))), blocked);
    }
    assert!(head.dead_letters.entries.iter().all(|letter| letter.message.is_some()));
}

#[test]
fn no_call_runs_after_a_removal_in_its_turn() {
    let removal = with(Effects { removes_actor: true, ..Effects::default() });
    let mut head = new_head();
    let (delivery, other) = (letters(1..4, b"a"), batch(&head, 2, 1, "b"));
    let (count, finished) = run_with(&mut head, &removal, |turn| {
        turn.add_delivery(&delivery, &Caller::Owner);
        turn.add_batch(&other, &Caller::Owner);
    });
    assert_eq!((count, finished.deferred.len(), finished.replies), (1, 1, vec![Err(TurnRefusal::Deferred)]));
    assert!(head.is_removed() && head.has_taken(&letters(1..2, b"a")) && !head.has_taken(&delivery));

    let mut head = new_head();
    let pair = Batch { messages: vec!["a".into(); 2], ..batch(&head, 1, 1, "") };
    let replies = run_with(&mut head, &removal, |turn| turn.add_batch(&pair, &Caller::Owner)).1.replies;
    assert!(matches!(replies[0].as_deref(), Ok([Ok(_), Err(Error::NotFound { .. })])), "{replies:?}");
    assert!(Turn::new(&name("b/x"), &head, 1).is_repeat(&pair));
}

#[test]
fn large_replies_leave_later_batches_to_the_next_turn() {
    let (mut head, large) = (new_head(), Outcome::succeeded(vec![0; RUN_REPLY_BYTES].into(), Effects::default()));
    let batches = [1, 2, 3].map(|caller| batch(&head, caller, 1, ""));
    let (count, finished) =
        run_with(&mut head, &large, |turn| batches.iter().for_each(|it| turn.add_batch(it, &Caller::Owner)));
    assert_eq!((count, &finished.replies[1..]), (1, &[Err(TurnRefusal::Deferred), Err(TurnRefusal::Deferred)][..]));
}

#[test]
fn idle_callers_leave_the_head_and_their_batches_still_count_once() {
    let (mut head, mut archives, mut indexes) = (new_head(), BTreeMap::new(), BTreeMap::new());
    let first = batch(&head, 0, head.version, "");
    let replies = [vec![7; 2_000].into(), Bytes::new()].map(|reply| Outcome::succeeded(reply, Effects::default()));
    for turn in 0..200 {
        call(&mut head, turn.min(40), &replies[usize::from(turn >= 40)]);
        head.drop_superseded_archives(&indexes);
        if let Some(archive) = head.records_to_archive() {
            head.add_archive(turn.into(), &archive);
            indexes.insert(u64::from(turn), archive.index());
            archives.insert(u64::from(turn), archive);
        }
    }
    assert!(shoal_stored::encode(&head).unwrap().len() < 700 && archives.len() == 3, "{head:?}");
    assert!(head.archives_to_search(&batch(&head, 0, u64::MAX, "")).is_empty());

    let oldest = head.archives_to_search(&first).last().unwrap().id;
    let recalled = archives.remove(&oldest).unwrap().into_replies(&first.caller);
    let (count, finished) = run_with(&mut head, &replies[1], |turn| {
        turn.recall(first.caller, first.number, recalled);
        turn.add_batch(&first, &Caller::Owner);
    });
    assert_eq!((count, finished.replies), (0, vec![Ok(vec![replies[0].reply.clone()])]));

    let (_, finished) = run_with(&mut head, &replies[1], |turn| {
        turn.forget_archive(oldest);
        turn.add_batch(&first, &Caller::Owner);
    });
    assert_eq!(finished.replies, [Err(TurnRefusal::Forgotten)]);
}

#[test]
fn a_turn_may_start_jobs_up_to_its_limit_repeat_an_alarm_or_remove_its_actor() {
    let turn = Turn::new(&name("b/x"), &new_head(), 1);
    let allows = |turn: &Turn, effects: Effects| turn.budget().after(&name("b/x"), b"", &[with(effects)]).is_ok();
    assert!(!allows(&turn, Effects { jobs: vec![job(); JOBS_MAX + 1], ..Effects::default() }));
    let new_effects = [
        Effects { jobs: vec![job()], ..Effects::default() },
        Effects { removes_actor: true, ..Effects::default() },
        Effects { alarm: AlarmChange::Repeat(Schedule::Interval { ms: 100 }), ..Effects::default() },
    ];
    assert_eq!(new_effects.map(|effects| allows(&turn, effects)), [true; 3]);
}

#[test]
fn an_unsent_letter_keeps_the_key_of_the_call_that_has_sent_it() {
    let (id, rights) = (shoal_types::KeyId::from_bytes([1; 10]), shoal_types::Rights::default());
    let key = shoal_types::Key { id, name: "narrow".parse().unwrap(), rights, created_ms: 0, expires_ms: None };
    let (narrow, to, mut head) = (Caller::Key(key.into()), name("b/to"), new_head());
    let letter = Letter { to: to.clone(), class: class(), arguments: None, message: "m".into() };
    let sends = with(Effects { letters: vec![letter], ..Effects::default() });
    let callers = [&narrow, &narrow, &Caller::Owner, &narrow];
    for (at, caller) in (1..).zip(callers) {
        let batch = batch(&head, at, 1, "");
        run_with(&mut head, &sends, |turn| turn.add_batch(&batch, caller));
    }
    call(&mut head, 9, &with(Effects::default()));
    let mut sent = Vec::new();
    while let Some((delivery, _)) = head.delivery(&name("b/x"), &to) {
        let (first, last) = (delivery.messages[0].0, delivery.messages.last().unwrap().0);
        sent.push((head.owner_of_letter(first).clone(), delivery.messages.len()));
        run_with(&mut head, &sends, |turn| turn.delivered(&to, last, None));
    }
    assert_eq!(sent, [(narrow.clone(), 2), (Caller::Owner, 1), (narrow, 1)]);
    assert!(head.letter_owners.is_empty());
}
