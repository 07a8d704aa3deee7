//! The addresses at which this peer listens, in the order in which others are likely to reach them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// How the bridges of containers and virtual machines are called. Every such machine has the same address there.
const LOCAL_BRIDGES: [&str; 12] =
    ["docker", "br-", "veth", "virbr", "podman", "cni", "flannel", "lxcbr", "lxdbr", "incusbr", "vmnet", "vboxnet"];

/// Addresses that are reserved for documentation, so that only a default route leads to them.
const NOWHERE: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

#[derive(Default)]
pub(crate) struct OwnAddresses {
    /// What the listeners have reported. For a point-to-point interface that is the address of the far end.
    reported: Vec<SocketAddr>,
    own: Vec<OwnAddress>,
}

/// The order of the fields is that of the ranking.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct OwnAddress {
    is_loopback: bool,
    is_on_local_bridge: bool,
    /// No link to a peer has gone through it.
    is_unproven: bool,
    is_ipv6: bool,
    lacks_default_route: bool,
    address: SocketAddr,
}

impl OwnAddress {
    fn new(address: SocketAddr, interface: &str, has_default_route: bool) -> Self {
        Self {
            is_loopback: address.ip().is_loopback(),
            is_on_local_bridge: LOCAL_BRIDGES.iter().any(|bridge| interface.starts_with(bridge)),
            is_unproven: true,
            is_ipv6: address.is_ipv6(),
            lacks_default_route: !has_default_route,
            address,
        }
    }
}

impl OwnAddresses {
    pub(crate) fn add(&mut self, address: SocketAddr) {
        self.reported.push(address);
        if address.ip().is_loopback() {
            return self.own.push(OwnAddress::new(address, "", false));
        }
        let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        let default_sources = NOWHERE.map(source_towards);
        for own in local_addresses(address, &interfaces) {
            if !self.contains(own) {
                let name = interfaces.iter().find(|it| it.ip() == own.ip()).map_or("", |it| &it.name);
                self.own.push(OwnAddress::new(own, name, default_sources.contains(&Some(own.ip()))));
            }
        }
    }

    pub(crate) fn remove(&mut self, address: SocketAddr) {
        self.reported.retain(|reported| *reported != address);
        let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        let left: Vec<_> = self.reported.iter().flat_map(|reported| local_addresses(*reported, &interfaces)).collect();
        self.own.retain(|own| left.contains(&own.address));
    }

    pub(crate) fn contains(&self, address: SocketAddr) -> bool {
        self.own.iter().any(|own| own.address == address)
    }

    /// Notes an admitted link. One to this very machine proves nothing.
    pub(crate) fn note_link(&mut self, remote: IpAddr) {
        if !remote.is_loopback()
            && let Some(source) = source_towards(remote).filter(|source| *source != remote)
        {
            self.own.iter_mut().filter(|own| own.address.ip() == source).for_each(|own| own.is_unproven = false);
        }
    }

    /// Link-local addresses need a zone that others cannot know, and are left out. One of loopback is enough.
    pub(crate) fn ranked(&self) -> Vec<SocketAddr> {
        let mut all = self.own.clone();
        all.retain(|own| match own.address.ip() {
            IpAddr::V4(ip) => !ip.is_link_local() && !ip.is_unspecified(),
            IpAddr::V6(ip) => !ip.is_unicast_link_local() && !ip.is_unspecified(),
        });
        all.sort_unstable();
        all.dedup_by(|later, earlier| {
            later.address == earlier.address || earlier.is_loopback && !earlier.is_ipv6 && later.is_ipv6
        });
        all.into_iter().map(|own| own.address).collect()
    }
}

/// The addresses of this machine that a reported one stands for. Only a listener on all interfaces reports a far end,
/// so every local address of that family reaches it.
fn local_addresses(reported: SocketAddr, interfaces: &[if_addrs::Interface]) -> Vec<SocketAddr> {
    if interfaces.iter().any(|it| it.ip() == reported.ip()) || UdpSocket::bind((reported.ip(), 0)).is_ok() {
        return vec![reported];
    }
    let of_family = interfaces.iter().filter(|it| !it.is_loopback() && it.ip().is_ipv4() == reported.is_ipv4());
    of_family.map(|it| SocketAddr::new(it.ip(), reported.port())).collect()
}

/// Asks the routing table from which address a packet would leave. Nothing is sent.
fn source_towards(remote: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = if remote.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((remote, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranked(all: &[(&str, &str, bool)], proven: &str) -> Vec<String> {
        let own = |(address, interface, is_default): &(&str, &str, bool)| OwnAddress {
            is_unproven: *address != proven,
            ..OwnAddress::new(address.parse().unwrap(), interface, *is_default)
        };
        let addresses = OwnAddresses { own: all.iter().map(own).collect(), ..OwnAddresses::default() };
        addresses.ranked().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn loopback_is_offered_last_and_link_local_not_at_all() {
        let all = ["127.0.0.1:7", "[::1]:7", "[fe80::1]:7", "10.0.0.1:7", "[2001:db8::1]:7", "169.254.0.1:7"];
        assert_eq!(ranked(&all.map(|it| (it, "eth0", false)), ""), ["10.0.0.1:7", "[2001:db8::1]:7", "127.0.0.1:7"]);
    }

    #[test]
    fn a_proven_address_goes_before_the_default_route_and_that_before_a_bridge() {
        let all = [("172.17.0.1:7", "docker0", false), ("10.8.0.2:7", "wg0", false), ("192.168.1.5:7", "eth0", true)];
        assert_eq!(ranked(&all, "172.17.0.1:7"), ["192.168.1.5:7", "10.8.0.2:7", "172.17.0.1:7"]);
        assert_eq!(ranked(&all, "10.8.0.2:7"), ["10.8.0.2:7", "192.168.1.5:7", "172.17.0.1:7"]);
    }
}
