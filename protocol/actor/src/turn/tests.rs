mod extension;

use super::budget::{LETTERS_MAX, STATE_BYTES_MAX};
use super::*;
use crate::{AlarmChange, Effects, Letter, Outcome, State};

const MINUTE_MS: u64 = 60_000;

fn class() -> ActorClass {
    ActorClass { name: "Log".into(), code: ActorCode::Rust { version: 1 } }
}

fn name(text: &str) -> ObjectName {
    ObjectName::new(text).unwrap()
}

fn batch(head: &Head, caller: u8, number: u64, message: &'static str) -> Batch {
    Batch { caller: [caller; 16], number, since: head.version, is_resent: false, messages: vec![message.into()] }
}

/// Runs a turn of an actor that appends each message to its state, and replies with that. Returns whether it writes.
fn run(head: &mut Head, now_ms: u64, fill: impl FnOnce(&mut Turn)) -> (bool, Vec<Result<Replies, TurnRefusal>>) {
    let (mut turn, mut state) = (Turn::new(&name("b/x"), head, now_ms), head.state.to_vec());
    fill(&mut turn);
    let call = |call: &Call| {
        if let Input::Message(message) = &call.input {
            state.extend_from_slice(message);
        }
        Outcome::succeeded(state.clone().into(), Effects::default())
    };
    let outcomes = turn.calls().iter().map(call).collect();
    let FinishedTurn { next, replies, .. } = turn.finish(state.into(), outcomes);
    (
        next.map(|next| *head = shoal_stored::decode::<Head>(&shoal_stored::encode(&next).unwrap()).unwrap()).is_some(),
        replies,
    )
}

fn send(head: &mut Head, now_ms: u64, batches: &[&Batch]) -> (bool, Vec<Result<Replies, TurnRefusal>>) {
    run(head, now_ms, |turn| batches.iter().for_each(|batch| turn.add_batch(batch, &Caller::Owner)))
}

fn reply(text: &'static str) -> Result<Replies, TurnRefusal> {
    Ok(vec![Ok(text.into())])
}

#[test]
fn each_copy_of_a_batch_gets_the_replies_of_the_first() {
    let mut head = Head::new(1, class(), Caller::Owner, 1);
    let (first, other) = (batch(&head, 1, 1, "a"), batch(&head, 2, 1, "b"));
    assert_eq!(send(&mut head, 1, &[&first, &other, &first]), (true, vec![reply("a"), reply("ab"), reply("a")]));
    assert_eq!(send(&mut head, 2, &[&first]), (false, vec![reply("a")]));
    let second = batch(&head, 1, 2, "c");
    assert_eq!(send(&mut head, 3, &[&second, &first]).1, [reply("abc"), Err(TurnRefusal::Forgotten)]);
}

#[test]
fn a_copy_that_comes_after_its_caller_is_forgotten_is_refused() {
    let mut head = Head::new(1, class(), Caller::Owner, 1);
    let first = batch(&head, 1, 1, "a");
    send(&mut head, 1, &[&first]);
    for minute in 1..=11 {
        let later = Batch { is_resent: true, ..batch(&head, 2, minute, if minute == 11 { "b" } else { "" }) };
        send(&mut head, minute * MINUTE_MS, &[&later]);
    }
    let again = batch(&head, 1, 2, "c");
    assert_eq!(head.callers.len(), 1);
    assert_eq!(send(&mut head, 0, &[&first, &again]).1, [Err(TurnRefusal::Forgotten), reply("abc")]);
}

#[test]
fn a_clock_that_jumps_forgets_no_caller() {
    let mut head = Head::new(1, class(), Caller::Owner, 1);
    let (first, unknown) = (batch(&head, 1, 1, "a"), batch(&head, 2, 1, "b"));
    send(&mut head, 1, &[&first]);
    assert_eq!(send(&mut head, 60 * MINUTE_MS, &[&first, &unknown]).1, [reply("a"), reply("ab")]);
}

#[test]
fn a_crowd_of_callers_is_forgotten_after_a_minute_also_if_a_clock_was_ahead() {
    let mut head = Head::new(1, class(), Caller::Owner, 1);
    let crowd = (0..300_u128).map(|id| Batch { caller: id.to_be_bytes(), ..batch(&head, 0, 1, "a") });
    let (crowd, first, second) = (Vec::from_iter(crowd), batch(&head, 1, 1, "b"), batch(&head, 1, 2, "c"));
    send(&mut head, 60 * MINUTE_MS, &Vec::from_iter(&crowd));
    send(&mut head, 0, &[&first]);
    assert_eq!(head.callers.len(), 301);
    send(&mut head, MINUTE_MS, &[&Batch { since: u64::MAX, ..second }]);
    assert_eq!(head.callers.len(), 1);
}

#[test]
fn a_call_that_changes_nothing_is_recorded_only_if_it_has_a_copy() {
    let mut head = Head::new(1, class(), Caller::Owner, 1);
    let read = batch(&head, 1, 1, "");
    assert!(!send(&mut head, 1, &[&read]).0);
    assert!(send(&mut head, 1, &[&Batch { is_resent: true, ..read }]).0);
}

#[test]
fn letters_leave_in_order_and_count_once() {
    let (from, to) = (name("b/from"), name("b/to"));
    let (sender, mut head) = (Head::new(1, class(), Caller::Owner, 1), Head::new(2, class(), Caller::Owner, 1));
    let letter = |text: &'static str| Letter { to: to.clone(), class: class(), arguments: None, message: text.into() };
    let mut turn = Turn::new(&name("b/x"), &sender, 1);
    turn.construct(Bytes::new(), &Caller::Owner);
    let effects = Effects { letters: vec![letter("a"), letter("b")], ..Effects::default() };
    let sender = turn.finish(State::default(), vec![Outcome::succeeded(Bytes::new(), effects)]).next;
    let mut sender = sender.unwrap();
    let (both, _) = sender.delivery(&from, &to).unwrap();
    let one = Delivery { messages: both.messages[..1].to_vec(), ..both.clone() };
    for delivery in [&one, &both, &one, &both] {
        run(&mut head, 1, |turn| turn.add_delivery(delivery, &Caller::Owner));
    }
    assert_eq!((&head.state[..], sender.due_ms(true)), (&b"ab"[..], Some(0)));
    run(&mut sender, 1, |turn| turn.delivered(&to, both.messages[1].0, None));
    assert_eq!(sender.due_ms(true), None);
}

#[test]
fn a_call_beyond_a_limit_or_its_bucket_is_refused() {
    let budget = Turn::new(&name("b/x"), &Head::new(1, class(), Caller::Owner, 1), 1).budget();
    let sends = |to: &str, count| {
        let letter = Letter { to: name(to), class: class(), arguments: None, message: Bytes::new() };
        let effects = Effects { letters: vec![letter; count], ..Effects::default() };
        budget.after(&name("b/x"), b"", &[Outcome::succeeded(Bytes::new(), effects)]).is_ok()
    };
    assert_eq!([sends("b/y", LETTERS_MAX), sends("b/y", LETTERS_MAX + 1), sends("c/y", 1)], [true, false, false]);
    assert!(budget.after(&name("b/x"), &vec![0; STATE_BYTES_MAX + 1], &[]).is_err());
}

/// Delivers one letter for each character, to code that cannot read `unknown`. Returns the numbers of those refused.
fn deliver(head: &mut Head, unknown: u8, senders: &[(&str, &'static str)]) -> Vec<u64> {
    let mut turn = Turn::new(&name("b/x"), head, 1);
    for (sender, text) in senders {
        let messages = (1..).zip(text.as_bytes().chunks(1).map(Bytes::from_static)).collect();
        turn.add_delivery(&Delivery { sender: (name(sender), 1), messages }, &Caller::Owner);
    }
    let mut state = head.state.to_vec();
    let mut progress = Progress::new(&turn);
    while let [Call { input: Input::Message(message), .. }, ..] = progress.next_calls(usize::MAX) {
        if message[0] == unknown {
            progress.record(vec![Outcome::unreadable(Error::invalid("unknown", ""))]);
        } else {
            state.push(message[0]);
            progress.record(vec![Outcome::succeeded(Bytes::new(), Effects::default())]);
        }
    }
    let outcomes = progress.into_outcomes();
    let finished = turn.finish(state.into(), outcomes);
    if let Some(next) = finished.next {
        *head = next;
    }
    finished.unreadable.values().map(|letter| letter.number).collect()
}

#[test]
fn an_unreadable_letter_holds_up_only_its_sender_and_counts_once_with_newer_code() {
    let mut head = Head::new(1, class(), Caller::Owner, 1);
    let senders = [("b/1", "a?b"), ("b/2", "?c"), ("b/3", "de"), ("b/1", "a?bf")];
    assert_eq!(deliver(&mut head, b'?', &senders), [2, 1]);
    assert_eq!(head.state, "ade");

    let waiting = head.clone();
    assert_eq!(deliver(&mut head, b'?', &senders), [2, 1]);
    assert_eq!(head, waiting);

    assert!(deliver(&mut head, 0, &senders).is_empty());
    assert_eq!(head.state, "ade?b?cf");
}

#[test]
fn an_alarm_stays_set_only_if_its_run_had_no_effect_and_no_later_call_changes_it() {
    let alarm_after = |ringing: Outcome, later: AlarmChange| {
        let mut head = Head::new(1, class(), Caller::Owner, 1);
        head.alarm = Some(Alarm { at_ms: 5, owner: Caller::Owner });
        let mut turn = Turn::new(&name("b/x"), &head, 9);
        turn.ring(None);
        turn.add_batch(&batch(&head, 1, 1, "a"), &Caller::Owner);
        let later = Outcome::succeeded(Bytes::new(), Effects { alarm: later, ..Effects::default() });
        turn.finish(State::default(), vec![ringing, later]).next.unwrap().alarm.map(|alarm| alarm.at_ms)
    };
    let crashed = || Outcome::failed(Error::invalid("crashed", ""));
    let raised = Outcome { failure: Some("raised".into()), ..Outcome::succeeded(Bytes::new(), Effects::default()) };
    assert_eq!(alarm_after(crashed(), AlarmChange::Keep), Some(5));
    assert_eq!(alarm_after(crashed(), AlarmChange::Cancel), None);
    assert_eq!(alarm_after(crashed(), AlarmChange::Set { at_ms: 20 }), Some(20));
    assert_eq!(alarm_after(raised, AlarmChange::Keep), None);
}
