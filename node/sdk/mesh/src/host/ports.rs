//! Chooses default ports. A second peer on the same machine takes the next free one.
//!
//! A peer binds its port some time after it has chosen it. A lock for each port keeps peers that start together,
//! in one process or in several, from choosing the same.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

/// The default port for other peers.
pub const PEERS_PORT: u16 = 7400;

/// The number of ports tried after the default.
const TRIED_MAX: u16 = 16;

/// A choice of port that no other peer of this machine makes while this value lives. Keep it until the port is bound.
pub struct Reserved<T> {
    pub value: T,
    lock: Option<PortLock>,
}

#[cfg(target_os = "linux")]
type PortLock = std::os::unix::net::UnixDatagram;
#[cfg(not(target_os = "linux"))]
type PortLock = std::fs::File;

/// Returns the `given` address, or else the first free port from `usual` on, or `usual` itself if none is free.
pub fn first_free(given: Option<SocketAddr>, ip: IpAddr, usual: u16) -> Reserved<SocketAddr> {
    if let Some(value) = given {
        return Reserved { value, lock: (value.port() != 0).then(|| lock_port(value.port()).ok()).flatten() };
    }
    let reserve = |port| {
        let lock = match lock_port(port) {
            Err(error) if matches!(error.kind(), io::ErrorKind::AddrInUse | io::ErrorKind::WouldBlock) => return None,
            // A sandbox that allows no such lock must not keep a peer from starting.
            lock => lock.ok(),
        };
        let value = SocketAddr::new(ip, port);
        TcpListener::bind(value).is_ok().then_some(Reserved { value, lock })
    };
    let found = (usual..=usual.saturating_add(TRIED_MAX)).find_map(reserve);
    found.unwrap_or(Reserved { value: SocketAddr::new(ip, usual), lock: None })
}

/// Returns where a peer listens for others: at the `given` address, or at all of IPv4 and IPv6.
pub fn listening_addresses(given: Option<SocketAddr>) -> Reserved<Vec<SocketAddr>> {
    let Reserved { value: first, lock } = first_free(given, Ipv4Addr::UNSPECIFIED.into(), PEERS_PORT);
    let second = SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), first.port());
    let adds_ipv6 =
        given.is_none() && TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok() && TcpListener::bind(second).is_ok();
    Reserved { value: [first].into_iter().chain(adds_ipv6.then_some(second)).collect(), lock }
}

/// An abstract socket has the scope of a port, the network namespace, and leaves no file.
#[cfg(target_os = "linux")]
fn lock_port(port: u16) -> io::Result<PortLock> {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};

    let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("shoal-port-{port}"))?)?;
    socket.shutdown(std::net::Shutdown::Both)?;
    Ok(socket)
}

#[cfg(not(target_os = "linux"))]
fn lock_port(port: u16) -> io::Result<PortLock> {
    let path = std::env::temp_dir().join(format!("shoal-port-{port}.lock"));
    let file = std::fs::File::options().create(true).write(true).truncate(false).open(path)?;
    file.try_lock()?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_is_taken_is_left_to_who_has_it() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let _holder = TcpListener::bind(taken).unwrap();
        let free = first_free(None, taken.ip(), taken.port()).value;
        assert!(free.port() > taken.port() && free.port() - taken.port() <= TRIED_MAX, "{free} after {taken}");
    }

    #[test]
    fn peers_that_have_not_bound_their_ports_yet_have_different_ones() {
        let usual = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let chosen = [Some(usual), None, None, None].map(|given| first_free(given, usual.ip(), usual.port()));
        let ports = chosen.each_ref().map(|reserved| reserved.value.port());
        assert!(ports.is_sorted_by(|one, next| one < next), "{ports:?}");
    }
}
