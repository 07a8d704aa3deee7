//! Connections that failed or were refused, and why.

use std::collections::BTreeMap;

/// Errors that are remembered. The oldest are dropped first.
pub(crate) const REFUSALS_MAX: usize = 16;

/// How many ticks an error is reported: five minutes. One that persists is noted again
/// long before.
const TOLD_TICKS: u64 = 1_500;

/// How many ticks a dial may still be under way: half a minute.
const DIAL_TICKS: u64 = 150;

/// Failed connections by address: when the last one was, and why.
#[derive(Debug, Default)]
pub(super) struct ConnectionErrors {
    by_address: BTreeMap<String, Refusal>,
    /// Former addresses of peers that were linked lately, and when that was.
    vacated: BTreeMap<String, u64>,
    is_changed: bool,
}

#[derive(Debug)]
struct Refusal {
    tick: u64,
    why: String,
}

impl ConnectionErrors {
    /// Notes an error; returns whether it is new.
    pub(super) fn note(&mut self, tick: u64, address: String, why: String) -> bool {
        if self.vacated.contains_key(&address) {
            return false;
        }
        if self.by_address.len() >= REFUSALS_MAX && !self.by_address.contains_key(&address) {
            let oldest = self.by_address.iter().min_by_key(|(_, refusal)| refusal.tick);
            if let Some(oldest) = oldest.map(|(address, _)| address.clone()) {
                self.by_address.remove(&oldest);
            }
        }
        let before = self.by_address.insert(address, Refusal { tick, why: why.clone() });
        let is_news = before.is_none_or(|before| before.why != why);
        self.is_changed |= is_news;
        is_news
    }

    /// A peer with these addresses is linked now. Of refused peers only the host is
    /// known.
    pub(super) fn linked(&mut self, addresses: &[String]) {
        let host = |linked: &str| linked.rsplit_once(':').map_or(0, |(host, _)| host.len());
        self.forget(|address, _| {
            addresses.iter().any(|linked| linked == address || linked.get(..host(linked)) == Some(address))
        });
    }

    /// A peer is alive at `present`. A dial of one of its `former` addresses may fail later, and is no error then.
    pub(super) fn moved(&mut self, tick: u64, former: &[String], present: &[String]) {
        let vacated: Vec<String> = former.iter().filter(|address| !present.contains(address)).cloned().collect();
        self.linked(&vacated);
        self.vacated.extend(vacated.into_iter().map(|address| (address, tick)));
        self.vacated.retain(|address, _| !present.contains(address));
    }

    /// Drops errors that have not been repeated for long.
    pub(super) fn at(&mut self, tick: u64) {
        self.vacated.retain(|_, since| tick.saturating_sub(*since) <= DIAL_TICKS);
        self.forget(|_, refusal| tick.saturating_sub(refusal.tick) > TOLD_TICKS);
    }

    fn forget(&mut self, is_over: impl Fn(&str, &Refusal) -> bool) {
        let before = self.by_address.len();
        self.by_address.retain(|address, refusal| !is_over(address, refusal));
        self.is_changed |= self.by_address.len() != before;
    }

    pub(super) fn len(&self) -> usize {
        self.by_address.len()
    }

    /// All errors, if they have changed since the last call.
    pub(super) fn take_changed(&mut self) -> Option<Vec<(String, String)>> {
        let told = |(address, refusal): (&String, &Refusal)| (address.clone(), refusal.why.clone());
        std::mem::take(&mut self.is_changed).then(|| self.by_address.iter().map(told).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(refusals: &mut ConnectionErrors, tick: u64, address: &str) {
        refusals.note(tick, address.into(), "connection refused".into());
    }

    #[test]
    fn who_is_there_again_or_has_not_been_looked_for_lately_is_not_told() {
        let mut refusals = ConnectionErrors::default();
        for address in ["a:1", "b:1", "c:1"] {
            note(&mut refusals, 1, address);
        }
        assert_eq!(refusals.take_changed().map(|told| told.len()), Some(3));
        assert_eq!(refusals.take_changed(), None);
        assert!(refusals.note(1, "z".into(), "another secret".into()), "it is news");
        assert!(!refusals.note(2, "z".into(), "another secret".into()), "once");
        refusals.linked(&["z:1".into(), "b:1".into()]);
        assert_eq!(refusals.take_changed().map(|told| told.len()), Some(2));
        note(&mut refusals, TOLD_TICKS, "c:1");
        refusals.at(TOLD_TICKS + 1);
        assert_eq!(refusals.take_changed(), None, "one that is the same again is no news");
        refusals.at(TOLD_TICKS + 2);
        assert_eq!(refusals.take_changed(), Some(vec![("c:1".into(), "connection refused".into())]));
    }

    #[test]
    fn a_dial_that_fails_after_its_peer_is_linked_elsewhere_is_not_told() {
        let mut refusals = ConnectionErrors::default();
        note(&mut refusals, 1, "a:1");
        refusals.moved(2, &["a:1".into(), "b:1".into()], &["a:2".into(), "b:1".into()]);
        note(&mut refusals, 3, "a:1");
        note(&mut refusals, 3, "b:1");
        assert_eq!(refusals.take_changed(), Some(vec![("b:1".into(), "connection refused".into())]));
        refusals.at(3 + DIAL_TICKS);
        note(&mut refusals, 4 + DIAL_TICKS, "a:1");
        assert_eq!(refusals.len(), 2, "somebody still wants that address");
    }

    #[test]
    fn of_more_than_are_remembered_the_oldest_go() {
        let mut refusals = ConnectionErrors::default();
        for n in 0..REFUSALS_MAX as u64 {
            note(&mut refusals, n, &format!("a:{n}"));
        }
        note(&mut refusals, 99, "a:0");
        note(&mut refusals, 99, "z:1");
        let told = refusals.take_changed().unwrap();
        assert_eq!((told.len(), refusals.len()), (REFUSALS_MAX, REFUSALS_MAX));
        assert!(told.iter().all(|(address, _)| address != "a:1") && told.iter().any(|(address, _)| address == "a:0"));
    }
}
