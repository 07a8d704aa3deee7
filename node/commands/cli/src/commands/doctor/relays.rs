//! Finds the pairs of the whole mesh that talk through a relay.

use std::collections::BTreeMap;

use futures::future::join_all;
use shoal_gateway::Client;
use shoal_gateway::view::{LinkView, StatusView};

use super::findings::{Finding, Grade};

/// Peers whose links are looked at: those with the most relayed ones.
const PEERS_MAX: usize = 16;

/// Names that are listed for each relay.
const NAMES_MAX: usize = 5;

/// One finding for each peer that uses relays.
pub(super) async fn check(client: &Client, status: &StatusView) -> Vec<Finding> {
    let mut peers = client.usage().await.unwrap_or_default();
    peers.retain(|peer| peer.relayed > 0);
    peers.sort_by_key(|peer| (std::cmp::Reverse(peer.relayed), name_of(status, &peer.id).to_owned()));
    let asked = peers.iter().take(PEERS_MAX);
    let found = asked.map(|peer| async { finding(status, &peer.id, &client.links(&peer.id).await.ok()?) });
    let mut findings: Vec<Finding> = join_all(found).await.into_iter().flatten().collect();
    if peers.len() > PEERS_MAX {
        let what = format!("{} peers use relays in all", peers.len());
        findings.push(Finding::new("relay", Grade::Odd, what, "the live page shows the links of each"));
    }
    findings
}

fn finding(status: &StatusView, peer: &str, links: &[LinkView]) -> Option<Finding> {
    let member = status.members.iter().find(|member| member.id == peer)?;
    let mut by_relay: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (relay, link) in links.iter().filter_map(|link| Some((link.relay.as_ref()?, link))) {
        by_relay.entry(name_of(status, relay)).or_default().push(name_of(status, &link.id));
    }
    let ways: Vec<_> = by_relay.into_iter().map(|(relay, ends)| format!("{} through {relay}", listed(ends))).collect();
    let name = &member.name;
    // The addresses at which a peer listens follow those that it advertises.
    let remedy = match member.addresses.last().and_then(|address| address.rsplit_once(':')) {
        Some((_, port)) => format!(
            "for direct links, open TCP port {port} of {name}; behind a NAT, forward it and name the outside: \
             shoal up --advertise HOST:PORT"
        ),
        None => format!("for direct links, let {name} listen: shoal up --forget no-listen"),
    };
    (!ways.is_empty()).then(|| Finding::new("relay", Grade::Odd, format!("{name} reaches {}", ways.join("; ")), remedy))
}

fn name_of<'a>(status: &'a StatusView, id: &'a str) -> &'a str {
    status.members.iter().find(|member| member.id == id).map_or(id, |member| &member.name)
}

fn listed(mut names: Vec<&str>) -> String {
    names.sort_unstable();
    match names.split_at_checked(NAMES_MAX) {
        Some((first, more @ [_, ..])) => format!("{} and {} more", first.join(", "), more.len()),
        Some(_) | None => names.join(", "),
    }
}
