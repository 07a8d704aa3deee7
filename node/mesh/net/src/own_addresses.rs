//! The addresses at which this peer listens, in the order in which others are likely to reach them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// How the bridges of containers and virtual machines are called. Every such machine has the same address there.
const LOCAL_BRIDGES: [&str; 12] =
    ["docker", "br-", "veth", "virbr", "podman", "cni", "flannel", "lxcbr", "lxdbr", "incusbr", "vmnet", "vboxnet"];

/// Addresses that are reserved for documentation, so that only a default route leads to them.
const NOWHERE: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

#[derive(Default)]
pub(crate) struct OwnAddresses(Vec<OwnAddress>);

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
        if address.ip().is_loopback() {
            return self.0.push(OwnAddress::new(address, "", false));
        }
        let interface = if_addrs::get_if_addrs().unwrap_or_default().into_iter().find(|it| it.ip() == address.ip());
        let has_default_route = NOWHERE.into_iter().any(|far| source_towards(far) == Some(address.ip()));
        self.0.push(OwnAddress::new(address, interface.as_ref().map_or("", |it| &it.name), has_default_route));
    }

    pub(crate) fn remove(&mut self, address: SocketAddr) {
        self.0.retain(|own| own.address != address);
    }

    pub(crate) fn contains(&self, address: SocketAddr) -> bool {
        self.0.iter().any(|own| own.address == address)
    }

    /// Notes an admitted link. One to this very machine proves nothing.
    pub(crate) fn note_link(&mut self, remote: IpAddr) {
        if !remote.is_loopback()
            && let Some(source) = source_towards(remote).filter(|source| *source != remote)
        {
            self.0.iter_mut().filter(|own| own.address.ip() == source).for_each(|own| own.is_unproven = false);
        }
    }

    /// Link-local addresses need a zone that others cannot know, and are left out. One of loopback is enough.
    pub(crate) fn ranked(&self) -> Vec<SocketAddr> {
        let mut all = self.0.clone();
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
        OwnAddresses(all.iter().map(own).collect()).ranked().iter().map(ToString::to_string).collect()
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
