//! The answers in one keeper's memory. The least recently used ones make room.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_cache::ByteLru;
use shoal_types::ResultKey;

/// How long equal jobs wait for the one that computes. It may be dead, or have a low priority or a slow client.
pub(super) const CLAIM_TIME: Duration = Duration::from_secs(5);

/// What an entry takes beside its answer.
const ENTRY_BYTES: u64 = 256;

/// What a coordinator tells a keeper about one key.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum KeeperRequest {
    Find,
    /// The encoded frames of a claimed answer.
    Keep(Bytes),
    TooLarge,
    /// The job that has claimed the answer has ended without one.
    Release,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum KeeperReply {
    Found(Bytes),
    /// The asker is to compute the answer, and to send it.
    Claimed,
    /// Another job computes it.
    Pending,
    /// The keeper has nothing to give, and wants nothing.
    Nothing,
    /// This peer keeps no answers.
    Off,
}

enum Entry {
    /// Other jobs wait until then.
    Claimed(Duration),
    Kept(Bytes),
    TooLarge,
}

pub(super) struct AnswerCache {
    entries: ByteLru<ResultKey, Entry>,
}

impl AnswerCache {
    pub(super) fn new(bytes_max: u64) -> Self {
        Self { entries: ByteLru::new(bytes_max) }
    }

    pub(super) fn is_on(&self) -> bool {
        self.entries.bytes_max() > 0
    }

    pub(super) fn clear(&mut self) {
        *self = Self::new(self.entries.bytes_max());
    }

    pub(super) fn handle(&mut self, key: ResultKey, request: KeeperRequest, now: Duration) -> KeeperReply {
        use KeeperReply::{Claimed, Found, Nothing, Pending};
        if !self.is_on() {
            return KeeperReply::Off;
        }
        let (entry, reply) = match (request, self.entries.remove(&key)) {
            (KeeperRequest::Find, None) => (Entry::Claimed(now + CLAIM_TIME), Claimed),
            (KeeperRequest::Find, Some(Entry::Claimed(until))) => {
                (Entry::Claimed(until), if now < until { Pending } else { Claimed })
            }
            (KeeperRequest::Find, Some(Entry::Kept(answer))) => (Entry::Kept(answer.clone()), Found(answer)),
            (KeeperRequest::Keep(answer), Some(Entry::Claimed(_))) => {
                let fits = answer.len() as u64 + ENTRY_BYTES <= self.entries.bytes_max();
                // A copy, since the buffer may be larger than the answer.
                (if fits { Entry::Kept(Bytes::copy_from_slice(&answer)) } else { Entry::TooLarge }, Nothing)
            }
            (KeeperRequest::TooLarge, Some(Entry::Claimed(_))) => (Entry::TooLarge, Nothing),
            // KeptAnswers that fail alike must not do so one after the other.
            (KeeperRequest::Release, Some(Entry::Claimed(_))) => (Entry::Claimed(now), Nothing),
            (_, Some(entry)) => (entry, Nothing),
            (_, None) => return Nothing,
        };
        let bytes = entry.bytes();
        self.entries.insert(key, entry, bytes);
        reply
    }
}

impl Entry {
    fn bytes(&self) -> u64 {
        match self {
            Self::Kept(answer) => ENTRY_BYTES + answer.len() as u64,
            Self::Claimed(_) | Self::TooLarge => ENTRY_BYTES,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::KeeperReply::{Claimed, Found, Nothing, Pending};
    use super::KeeperRequest::{Find, Keep, Release};
    use super::*;

    fn ask(cache: &mut AnswerCache, key: u8, request: KeeperRequest) -> KeeperReply {
        cache.handle(ResultKey::from_bytes([key; 32]), request, Duration::ZERO)
    }

    #[test]
    fn the_least_recently_used_answer_makes_room() {
        let (cache, answer) = (&mut AnswerCache::new(3_000), Bytes::from(vec![7; 1_000]));
        for key in 1..=3 {
            assert_eq!(ask(cache, key, Find), Claimed);
            ask(cache, key, Keep(answer.clone()));
            assert_eq!(ask(cache, 1, Find), Found(answer.clone()));
        }
        assert_eq!(ask(cache, 2, Find), Claimed);
        ask(cache, 2, Keep(vec![7; 3_000].into()));
        assert_eq!([ask(cache, 2, Find), ask(cache, 3, Find)], [Nothing, Found(answer)]);
    }

    #[test]
    fn a_claim_ends_with_its_time_its_job_or_a_purge() {
        let cache = &mut AnswerCache::new(3_000);
        assert_eq!([ask(cache, 1, Find), ask(cache, 1, Find)], [Claimed, Pending]);
        assert_eq!(cache.handle(ResultKey::from_bytes([1; 32]), Find, CLAIM_TIME), Claimed);
        ask(cache, 1, Release);
        assert_eq!([ask(cache, 1, Find), ask(cache, 1, Find)], [Claimed, Claimed]);
        cache.clear();
        ask(cache, 1, Keep("purged".into()));
        assert_eq!(ask(cache, 1, Find), Claimed);
    }
}
