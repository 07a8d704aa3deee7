//! The keys under which an actor's alarm, letters and jobs run.

use shoal_types::{Caller, Key, KeyName};

use crate::Head;

impl Head {
    /// The owners of the work that the actor does without a client. One may occur several times.
    pub fn work_owners(&self) -> impl Iterator<Item = &Caller> {
        let alarms = self.alarm.iter().chain(&self.suspended_alarm).map(|alarm| &alarm.owner);
        let jobs = self.jobs.values().map(|job| &job.owner);
        let letters = self.letter_owners.values().chain((!self.outbox.is_empty()).then_some(&self.owner));
        alarms.chain(jobs).chain(letters)
    }

    /// The owner of the call that has sent a letter. The work that the letter starts has the same.
    pub fn owner_of_letter(&self, number: u64) -> &Caller {
        self.letter_owners.range(number..).next().map_or(&self.owner, |(_, owner)| owner)
    }

    /// Changes the owner of later letters. Those in the outbox keep theirs.
    pub(crate) fn change_owner(&mut self, owner: Caller) {
        let earlier = std::mem::replace(&mut self.owner, owner);
        if let Some(last) = self.outbox.back().filter(|_| earlier != self.owner) {
            self.letter_owners.entry(last.number).or_insert(earlier);
        }
    }

    /// Forgets the owners whose letters have all left the outbox.
    pub(crate) fn forget_letter_owners(&mut self) {
        let mut previous = 0;
        self.letter_owners.retain(|last, _| {
            let next = self.outbox.get(self.outbox.partition_point(|queued| queued.number <= previous));
            previous = *last;
            next.is_some_and(|queued| queued.number <= *last)
        });
    }

    /// Whether [`Head::adopt`] would change anything.
    pub fn has_work_of(&self, from: &KeyName, heir: &Caller) -> bool {
        self.work_owners().any(|owner| is_predecessor(owner, from, heir))
    }

    /// Gives `heir` the work of all other keys called `from`, and sets their suspended alarm again.
    pub fn adopt(&mut self, from: &KeyName, heir: &Caller) {
        if let Some(alarm) = self.suspended_alarm.take_if(|alarm| is_predecessor(&alarm.owner, from, heir)) {
            self.alarm = Some(alarm);
        }
        for owner in self.active_owners().filter(|owner| is_predecessor(owner, from, heir)) {
            *owner = heir.clone();
        }
    }

    /// Replaces the key of all work, except that of a suspended alarm.
    pub fn replace_keys(&mut self, replace: impl Fn(&Key) -> Key) {
        for owner in self.active_owners() {
            if let Caller::Key(key) = owner {
                *key = replace(key).into();
            }
        }
    }

    fn active_owners(&mut self) -> impl Iterator<Item = &mut Caller> {
        let jobs = self.jobs.values_mut().map(|job| &mut job.owner);
        let letters = self.letter_owners.values_mut().chain([&mut self.owner]);
        self.alarm.iter_mut().map(|alarm| &mut alarm.owner).chain(jobs).chain(letters)
    }
}

fn is_predecessor(owner: &Caller, from: &KeyName, heir: &Caller) -> bool {
    owner.key().is_some_and(|key| key.name == *from && heir.key().is_none_or(|heir| heir.id != key.id))
}
