//! Applies the outcomes of a turn's calls to the head.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use shoal_types::{Caller, Error, ObjectName};

use super::{BatchSource, FinishedTurn, Origin, Turn, TurnRefusal};
use crate::head::CallerRecord;
use crate::{
    Alarm, AlarmChange, Call, DeadLetters, Effects, FailedMessage, Outcome, PendingJob, Replies, State,
    UnreadableLetter,
};

impl Turn {
    /// Takes the state after the calls, and an outcome for each of the first ones. The others are deferred.
    pub fn finish(mut self, state: State, outcomes: Vec<Outcome>) -> FinishedTurn {
        self.must_write |= state.bytes != self.next.state;
        self.next.state = state.bytes;
        self.next.state_layout = state.layout;
        let mut finished = FinishedTurn {
            next: None,
            replies: Vec::new(),
            unreadable: BTreeMap::new(),
            deferred: BTreeSet::new(),
            failed_alarm_ms: None,
        };
        let mut replies = Replies::new();
        let mut outcomes = outcomes.into_iter();
        for (call, (owner, origin)) in
            std::mem::take(&mut self.calls).into_iter().zip(std::mem::take(&mut self.origins))
        {
            match (outcomes.next(), origin) {
                (Some(outcome), origin) => {
                    replies.push(outcome.reply.clone());
                    self.apply_outcome(call, owner, origin, outcome, &mut finished);
                }
                (None, Origin::Letter { sender, previous, .. }) => {
                    if !finished.unreadable.contains_key(&sender) && finished.deferred.insert(sender.clone()) {
                        self.next.rewind_sender(&sender, previous);
                    }
                }
                (None, Origin::Client | Origin::Alarm(_) | Origin::Job(_) | Origin::Retry { .. }) => {}
            }
        }
        for source in std::mem::take(&mut self.batches) {
            finished.replies.push(source.and_then(|source| self.reply_to(source, &replies)));
        }
        FinishedTurn { next: self.must_write.then_some(self.next), ..finished }
    }

    fn apply_outcome(
        &mut self,
        call: Call,
        owner: Caller,
        origin: Origin,
        outcome: Outcome,
        finished: &mut FinishedTurn,
    ) {
        match origin {
            Origin::Client => {}
            Origin::Letter { sender, number, previous } if outcome.is_unreadable => {
                finished.unreadable.entry(sender).or_insert_with_key(|sender| {
                    self.next.rewind_sender(sender, previous);
                    UnreadableLetter { number, reason: outcome.failure.unwrap_or_default() }
                });
                return;
            }
            Origin::Letter { sender: (from, _), .. } => self.end_unattended(from, call, &outcome),
            Origin::Job(number) => {
                self.next.jobs.remove(&number);
                self.end_unattended(self.name.clone(), call, &outcome);
            }
            Origin::Retry { id, from } => {
                self.next.dead_letters.remove(id);
                self.end_unattended(from, call, &outcome);
            }
            Origin::Alarm(alarm) => {
                if let Some(why) = &outcome.failure {
                    self.next.note_failure("its alarm", why);
                }
                if outcome.reply.is_err() {
                    finished.failed_alarm_ms = Some(alarm.at_ms);
                    self.next.alarm = Some(alarm);
                }
            }
        }
        self.next.change_owner(owner.clone());
        self.apply_effects(outcome.effects, &owner);
    }

    /// Records a call that no client waits for, as a dead letter if it has failed.
    fn end_unattended(&mut self, from: ObjectName, call: Call, outcome: &Outcome) {
        self.must_write = true;
        let Some(why) = &outcome.failure else { return };
        self.next.note_failure(&format!("a call from '{from}'"), why);
        let has_changed = if outcome.effects == Effects::default() { outcome.has_changed_state } else { Some(true) };
        let message = FailedMessage::Received { call_id: call.id, input: call.input };
        self.add_dead_letter((from, self.name.clone()), why.clone(), has_changed, message);
    }

    fn apply_effects(&mut self, Effects { letters, alarm, jobs, removes_actor }: Effects, owner: &Caller) {
        self.must_write |= !letters.is_empty() || !jobs.is_empty() || removes_actor;
        letters.into_iter().for_each(|letter| self.next.queue_letter(letter, self.now_ms));
        for request in jobs {
            let number = self.next.next_number(self.now_ms);
            let job = PendingJob { request, owner: owner.clone(), attempt: 0, is_restored: false };
            self.next.jobs.insert(number, job);
        }
        self.change_alarm(if removes_actor { AlarmChange::Cancel } else { alarm }, owner);
        if removes_actor {
            self.next.state = Bytes::new();
            self.next.state_layout = Bytes::new();
            self.next.dead_letters = DeadLetters::default();
            self.next.removed_ms = Some(self.now_ms);
        }
    }

    fn change_alarm(&mut self, change: AlarmChange, owner: &Caller) {
        let (at_ms, schedule) = match change {
            AlarmChange::Keep => return,
            AlarmChange::Cancel => (None, None),
            AlarmChange::Set { at_ms } => (Some(at_ms), None),
            AlarmChange::Repeat(schedule) => {
                // Setting the same schedule again does not postpone it.
                let same = self.next.alarm.as_ref().filter(|_| self.next.schedule.as_ref() == Some(&schedule));
                let at_ms = same.map(|alarm| alarm.at_ms).or_else(|| schedule.next_ms(self.now_ms, self.now_ms).ok());
                (at_ms, Some(schedule))
            }
        };
        let was_suspended = self.next.suspended_alarm.take().is_some();
        self.must_write |= was_suspended || self.next.alarm.is_some() || at_ms.is_some();
        self.next.alarm = at_ms.map(|at_ms| Alarm { at_ms, owner: owner.clone() });
        self.next.schedule = schedule;
    }

    fn reply_to(&mut self, source: BatchSource, all: &Replies) -> Result<Replies, TurnRefusal> {
        let (caller, number, calls) = match source {
            BatchSource::Known(replies) => return Ok(replies),
            BatchSource::Run { calls, .. } if calls.start >= all.len() => return Err(TurnRefusal::Deferred),
            BatchSource::Run { caller, number, calls } => (caller, number, calls),
        };
        // Only a removal ends a turn in the middle of a batch.
        let removed = || Err(Error::not_found(format!("the actor '{}' has removed itself", self.name), ""));
        let replies: Replies = calls.map(|at| all.get(at).cloned().unwrap_or_else(removed)).collect();
        if self.next.callers.get(&caller).is_none_or(|record| record.number < number) {
            let record = CallerRecord { number, replies: replies.clone(), version: self.next.version, age_ms: 0 };
            self.next.callers.insert(caller, record);
        }
        Ok(replies)
    }
}
