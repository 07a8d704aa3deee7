//! Keeps a peer and all of its programs within the memory limit of their control group.
//!
//! At that limit the kernel kills a process, or in Kubernetes all of them. So the largest program is ended before.

use std::time::Duration;

use parking_lot::Mutex;
use rustix::process::{Pid, getpid};

use crate::census::Census;
use crate::mark::{Mark, Marks};
use crate::memory;

/// How often the memory is measured while programs run.
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(25);

/// The share of the limit at which a program is ended. The rest is for what it allocates until the next look.
const USABLE_PERCENT: u64 = 85;

#[derive(Debug)]
pub(crate) struct SharedLimit {
    usable_bytes: u64,
    marks: Marks,
    /// The time of the last measurement, and the program that it has chosen to end.
    last: Mutex<Option<(std::time::Instant, Option<Mark>)>>,
    /// The programs whose tasks check this limit. The others are idle.
    watched: Mutex<Vec<Mark>>,
}

/// Counts a program as watched until it is dropped.
pub(crate) struct Watch<'a>(&'a SharedLimit, Mark);

impl SharedLimit {
    pub(crate) fn new(limit_bytes: u64, marks: Marks) -> Self {
        Self {
            usable_bytes: limit_bytes / 100 * USABLE_PERCENT,
            marks,
            last: Mutex::default(),
            watched: Mutex::default(),
        }
    }

    pub(crate) fn watch(&self, mark: Mark) -> Watch<'_> {
        self.watched.lock().push(mark);
        Watch(self, mark)
    }

    /// Returns the watched program that must end, if the memory is short. Blocks.
    pub(crate) fn victim(&self, census: &Census) -> Option<Mark> {
        let mut last = self.last.lock();
        // A choice stands until that program has seen it, so that no second one is ended for the same memory.
        let is_current = |(at, victim): &(std::time::Instant, Option<Mark>)| match victim {
            Some(victim) => self.watched.lock().contains(victim),
            None => at.elapsed() < LOOK_EVERY,
        };
        if !last.as_ref().is_some_and(is_current) {
            if let Some((_, Some(ended))) = *last {
                census.kill(|entry| entry.mark == Some(ended));
            }
            let victim = self.choose(census);
            *last = Some((std::time::Instant::now(), victim));
        }
        last.and_then(|(_, victim)| victim)
    }

    /// Returns the largest program if the memory is short. An idle one has nobody to tell, and is killed here.
    fn choose(&self, census: &Census) -> Option<Mark> {
        let is_ours = |mark: Option<Mark>| mark.is_some_and(|mark| self.marks.contains(mark));
        let is_short = || {
            let all: Vec<Pid> = census.find(|entry| is_ours(entry.mark)).into_iter().chain([getpid()]).collect();
            memory::exceeds(&all, self.usable_bytes)
        };
        if !is_short() {
            return None;
        }
        let watched = self.watched.lock().clone();
        let sizes = census.marks().into_iter().filter(|mark| self.marks.contains(*mark));
        let sizes = sizes.map(|mark| (memory::resident_sum(&census.find(|entry| entry.mark == Some(mark))), mark));
        let (_, largest) = sizes.max_by_key(|(bytes, _)| *bytes)?;
        if watched.contains(&largest) {
            return Some(largest);
        }
        census.kill(|entry| entry.mark == Some(largest));
        None
    }
}

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        self.0.watched.lock().retain(|mark| *mark != self.1);
    }
}
