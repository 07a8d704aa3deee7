//! The events to come, in a calendar queue (Brown, 1988).
//!
//! Most events are timers, and many of those are taken back. So only the events of the present period are
//! ordered. Entering or cancelling a later one searches nothing but the list of periods.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::time::Duration;

use crate::slots::Slots;

/// A period lasts 2 to the power of this, in nanoseconds: 17 ms, or a thousand events of a thousand peers.
const PERIOD_BITS: u32 = 24;

/// The keys of cancelled events are dropped when they outnumber the waiting events by so many.
const CANCELLED_KEPT: usize = 4_096;

/// What is to happen, by when; events of one moment in the order in which they
/// were entered.
#[derive(Debug)]
pub struct EventHeap<E> {
    now: Duration,
    entered: u64,
    /// The keys up to the end of `period`.
    near: BinaryHeap<Reverse<EventKey>>,
    period: u128,
    /// The keys of each later period, in no order.
    far: BTreeMap<u128, Vec<Reverse<EventKey>>>,
    /// Keys in `near` and `far` whose events were taken back.
    cancelled: usize,
    /// The events, each with the number under which it was entered.
    slots: Slots<(u64, E)>,
}

/// By which an event that was entered can be taken back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventKey {
    at: Duration,
    entered: u64,
    slot: usize,
}

impl<E> Default for EventHeap<E> {
    fn default() -> Self {
        Self {
            now: Duration::ZERO,
            entered: 0,
            near: BinaryHeap::new(),
            period: 0,
            far: BTreeMap::new(),
            cancelled: 0,
            slots: Slots::default(),
        }
    }
}

impl<E> EventHeap<E> {
    /// Virtual time since the beginning.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// Events that wait.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Enters an event that happens `after` now.
    pub fn push(&mut self, after: Duration, event: E) -> EventKey {
        self.push_at(self.now.saturating_add(after), event)
    }

    /// Enters an event that happens at a moment, or now if that has passed.
    pub fn push_at(&mut self, at: Duration, event: E) -> EventKey {
        self.entered += 1;
        let slot = self.slots.insert((self.entered, event));
        let key = EventKey { at: at.max(self.now), entered: self.entered, slot };
        match key.at.as_nanos() >> PERIOD_BITS {
            period if period <= self.period => self.near.push(Reverse(key)),
            period => self.far.entry(period).or_default().push(Reverse(key)),
        }
        key
    }

    /// Takes back an event that has not happened.
    pub fn cancel(&mut self, key: EventKey) -> Option<E> {
        let event = self.take(key)?;
        self.cancelled += 1;
        if self.cancelled > self.len() + CANCELLED_KEPT {
            self.drop_cancelled();
        }
        Some(event)
    }

    /// Takes back all events of a kind, in their order. Costs a look at every one that waits.
    pub fn take_if(&mut self, mut wanted: impl FnMut(&E) -> bool) -> Vec<E> {
        let keys = self.near.iter().chain(self.far.values().flatten()).map(|key| key.0);
        let mut keys: Vec<EventKey> = keys.filter(|key| key.event_in(&self.slots).is_some_and(&mut wanted)).collect();
        keys.sort_unstable();
        keys.into_iter().filter_map(|key| self.cancel(key)).collect()
    }

    /// Goes on to the next event, if there is one up to `end`; else to `end`.
    pub fn pop_until(&mut self, end: Duration) -> Option<E> {
        while let Some(key) = self.pop_key_until(end) {
            match self.take(key) {
                Some(event) => {
                    self.now = key.at;
                    return Some(event);
                }
                None => self.cancelled -= 1,
            }
        }
        self.now = self.now.max(end);
        None
    }

    fn pop_key_until(&mut self, end: Duration) -> Option<EventKey> {
        if self.near.is_empty() {
            let (period, keys) = self.far.pop_first()?;
            self.period = period;
            self.near.extend(keys);
        }
        self.near.peek().filter(|key| key.0.at <= end)?;
        self.near.pop().map(|key| key.0)
    }

    fn take(&mut self, key: EventKey) -> Option<E> {
        key.event_in(&self.slots)?;
        self.slots.remove(key.slot).map(|(_, event)| event)
    }

    fn drop_cancelled(&mut self) {
        let waits = |key: &Reverse<EventKey>| key.0.event_in(&self.slots).is_some();
        self.near.retain(waits);
        self.far.retain(|_, keys| {
            keys.retain(waits);
            !keys.is_empty()
        });
        self.cancelled = 0;
    }
}

impl EventKey {
    /// Its event, if that still waits. The slot may have gone to a later one.
    fn event_in<E>(self, slots: &Slots<(u64, E)>) -> Option<&E> {
        slots.get(self.slot).filter(|(entered, _)| *entered == self.entered).map(|(_, event)| event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Random;

    #[test]
    fn events_come_in_the_order_of_a_sorted_map_whatever_is_taken_back() {
        let (mut heap, mut sorted, mut keys) = (EventHeap::default(), BTreeMap::new(), Vec::new());
        let mut random = Random::from_seed(1);
        for number in 0..50_000u64 {
            let scale = [0, 1, 1_000, 1_000_000][random.below(4) as usize];
            let after = Duration::from_micros(random.below(100) * scale);
            keys.push(heap.push(after, number));
            sorted.insert((heap.now() + after, number), number);
            if random.chance(0.3) {
                // Perhaps it has happened, and another has its slot.
                let other = number.saturating_sub(random.below(20));
                let key = keys[other as usize];
                assert_eq!(heap.cancel(key), sorted.remove(&(key.at, other)));
            }
            if number % 10_000 == 0 {
                let odd: Vec<u64> = sorted.extract_if(.., |_, event| *event % 2 == 1).map(|(_, event)| event).collect();
                assert_eq!(heap.take_if(|event| event % 2 == 1), odd);
            }
            let end = heap.now() + Duration::from_millis(random.below(20));
            let first = sorted.first_entry().filter(|first| first.key().0 <= end).map(|first| first.remove_entry());
            assert_eq!(heap.pop_until(end), first.map(|(_, event)| event));
            assert_eq!((heap.now(), heap.len()), (first.map_or(end, |((at, _), _)| at), sorted.len()));
        }
    }

    #[test]
    fn timers_that_are_taken_back_take_bounded_room() {
        let mut heap = EventHeap::default();
        heap.push(Duration::MAX, 0);
        for seconds in 1..5 * CANCELLED_KEPT as u64 {
            let key = heap.push(Duration::from_secs(seconds), seconds);
            assert_eq!(heap.cancel(key), Some(seconds));
            assert!(heap.far.len() <= CANCELLED_KEPT + 2);
        }
        assert_eq!([heap.pop_until(Duration::MAX), heap.pop_until(Duration::MAX)], [Some(0), None]);
    }
}
