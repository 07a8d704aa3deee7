//! Notices of pairs that talk through a relay, with the port that would make them direct.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::{MemberStatus, PeerId, PeerInfo};

use crate::services::Services;

/// A younger route may only bridge a slow dial.
const NAMED_AFTER: Duration = Duration::from_secs(5);

/// Pairs that are named. The rest are counted.
const NAMED_MAX: usize = 3;

impl Services {
    /// Of the pairs that this peer is part of, or relays for.
    pub(super) fn relay_notices(&self, members: &[MemberStatus]) -> Vec<String> {
        let now = self.ports.clock.now();
        let infos: BTreeMap<PeerId, &PeerInfo> = members.iter().map(|member| (member.id, &member.info)).collect();
        let pairs = self.relays.own_pairs().into_iter().chain(self.relays.served_pairs());
        let mut pairs = pairs
            .filter(|pair| now.saturating_sub(pair.since) >= NAMED_AFTER)
            .filter_map(|pair| Some(([*infos.get(&pair.from)?, *infos.get(&pair.to)?], *infos.get(&pair.relay)?)));
        let mut notices: Vec<_> = pairs.by_ref().take(NAMED_MAX).map(|(ends, relay)| describe(ends, relay)).collect();
        let more = pairs.count();
        if more > 0 {
            notices.push(format!("{} pairs are relayed here in all: shoal doctor lists them", NAMED_MAX + more));
        }
        notices
    }
}

fn describe(mut ends: [&PeerInfo; 2], relay: &PeerInfo) -> String {
    ends.sort_by_key(|end| &end.name);
    // The addresses at which a peer listens follow those that it advertises.
    let port = |end: &PeerInfo| Some(format!("{} of {}", end.addresses.last()?.rsplit_once(':')?.1, end.name));
    let ports: Vec<String> = ends.into_iter().filter_map(port).collect();
    let advertise = match ends.iter().all(|end| end.gateway.is_some()) {
        true => "--advertise HOST:PORT",
        false => "--advertise HOST:PORT, or MeshBuilder::advertise in Rust",
    };
    let remedy = match ports.is_empty() {
        true => "let one of them listen (shoal up --forget no-listen)".into(),
        false => {
            format!("open TCP port {} (behind a NAT: forward it, and add {advertise})", ports.join(" or "))
        }
    };
    format!("{} and {} talk through {}; for a direct link, {remedy}", ends[0].name, ends[1].name, relay.name)
}
