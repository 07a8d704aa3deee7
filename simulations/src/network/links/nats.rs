//! NATs: the hosts behind one dial out, and only their neighbours can dial them.

use std::collections::BTreeMap;

use crate::host::HostId;
use crate::world::World;

/// The number of the NAT that each host is behind.
#[derive(Default)]
pub(crate) struct Nats {
    by_host: BTreeMap<HostId, u64>,
    /// NATs so far.
    pub(crate) count: u64,
}

impl Nats {
    /// Whether a dial arrives.
    pub(crate) fn admit(&self, from: HostId, to: HostId) -> bool {
        self.by_host.get(&to).is_none_or(|nat| self.by_host.get(&from) == Some(nat))
    }

    pub(crate) fn is_open(&self, host: HostId) -> bool {
        !self.by_host.contains_key(&host)
    }
}

impl World {
    /// Moves hosts behind a new NAT, and returns its number. Links that neither end could dial now break.
    pub(crate) fn add_nat(&self, hosts: &[HostId]) -> u64 {
        let (nat, broken) = {
            let links = &mut self.state().network.links;
            links.nats.count += 1;
            let nat = links.nats.count;
            links.nats.by_host.extend(hosts.iter().map(|host| (*host, nat)));
            let theirs = hosts.iter().flat_map(|a| links.at(*a).map(|(b, epoch)| (*a, b, epoch)));
            (nat, theirs.filter(|(a, b, _)| !links.nats.admit(*a, *b) && !links.nats.admit(*b, *a)).collect::<Vec<_>>())
        };
        for (a, b, epoch) in broken {
            self.link_down(a, b, epoch);
            self.link_down(b, a, epoch);
        }
        nat
    }

    pub(crate) fn remove_nat(&self, nat: u64) {
        self.state().network.links.nats.by_host.retain(|_, behind| *behind != nat);
    }
}
