//! Chooses default ports. A second peer on the same machine takes the next free one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

/// The default port for other peers.
pub const PEERS_PORT: u16 = 7400;

/// The number of ports tried after the default.
const TRIED_MAX: u16 = 16;

/// Returns the first free port from `usual` on, or `usual` itself if none is free.
pub fn first_free(ip: IpAddr, usual: u16) -> SocketAddr {
    let is_free = |address: &SocketAddr| TcpListener::bind(address).is_ok();
    let tried = (usual..=usual.saturating_add(TRIED_MAX)).map(|port| SocketAddr::new(ip, port));
    tried.clone().find(is_free).unwrap_or(SocketAddr::new(ip, usual))
}

/// Returns where a peer listens for others: at the `given` address, or at all of IPv4 and IPv6.
pub fn listening_addresses(given: Option<SocketAddr>) -> Vec<SocketAddr> {
    if let Some(given) = given {
        return vec![given];
    }
    let first = first_free(Ipv4Addr::UNSPECIFIED.into(), PEERS_PORT);
    let second = SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), first.port());
    let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok() && TcpListener::bind(second).is_ok();
    [first].into_iter().chain(has_ipv6.then_some(second)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_is_taken_is_left_to_who_has_it() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let _holder = TcpListener::bind(taken).unwrap();
        let free = first_free(taken.ip(), taken.port());
        assert!(free.port() > taken.port() && free.port() - taken.port() <= TRIED_MAX, "{free} after {taken}");
    }
}
