//! Addresses: `HOST:PORT` for people and peers, multiaddresses for libp2p.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use shoal_types::{Error, Result};

/// No longer address is kept. A DNS name has at most 253 bytes.
pub(crate) const BYTES_MAX: usize = 260;

/// Whether `text` has the shape `HOST:PORT`.
pub(crate) fn is_host_port(text: &str) -> bool {
    text.len() <= BYTES_MAX
        && text.rsplit_once(':').is_some_and(|(host, port)| {
            !host.is_empty()
                && port.parse::<u16>().is_ok_and(|port| port != 0)
                && !host.contains(|c: char| c.is_whitespace() || c.is_control() || c == '/')
        })
}

pub(crate) fn to_multiaddr(address: SocketAddr) -> Multiaddr {
    Multiaddr::from(address.ip()).with(Protocol::Tcp(address.port()))
}

/// `None` unless it begins with an IP address and a TCP port.
pub(crate) fn from_multiaddr(address: &Multiaddr) -> Option<SocketAddr> {
    let mut parts = address.iter();
    let ip = match parts.next()? {
        Protocol::Ip4(ip) => IpAddr::V4(ip),
        Protocol::Ip6(ip) => IpAddr::V6(ip),
        _ => return None,
    };
    match parts.next()? {
        Protocol::Tcp(port) => Some(SocketAddr::new(ip, port)),
        _ => None,
    }
}

/// An address of libp2p as people write it.
pub(crate) fn describe(address: &Multiaddr) -> String {
    from_multiaddr(address).map_or_else(|| address.to_string(), |address| address.to_string())
}

/// Fails in clear words when `address` cannot be listened at.
///
/// libp2p listens with SO_REUSEPORT, with which the kernel lets two processes
/// of one user share a port without a word. A plain bind does not.
pub(crate) fn check_free(address: SocketAddr) -> Result<()> {
    if address.port() == 0 {
        return Ok(());
    }
    TcpListener::bind(address).map(drop).map_err(|error| cannot_listen(address, &error))
}

pub(crate) fn cannot_listen(address: SocketAddr, error: &io::Error) -> Error {
    match error.kind() {
        io::ErrorKind::AddrInUse => Error::invalid(
            format!("cannot listen at {address}: another process has the port"),
            "stop that process, or listen elsewhere (port 0 takes any free one)",
        ),
        io::ErrorKind::AddrNotAvailable => Error::invalid(
            format!("cannot listen at {address}: this machine does not have the address"),
            "0.0.0.0 listens at every address that it has",
        ),
        io::ErrorKind::PermissionDenied => Error::invalid(
            format!("cannot listen at {address}: not permitted"),
            "ports below 1024 need privileges; take a higher one",
        ),
        _ => Error::invalid(format!("cannot listen at {address}: {error}"), "listen elsewhere"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_host_and_port_is_an_address() {
        for good in ["peer-1:7000", "10.0.0.1:1", "[::1]:65535"] {
            assert!(is_host_port(good), "{good}");
        }
        for bad in ["", "peer", ":7000", "peer:", "peer:0", "peer:70000", "a b:1", "http://x:1", "x\n:1"] {
            assert!(!is_host_port(bad), "{bad:?}");
        }
    }

    #[test]
    fn an_address_survives_libp2p() {
        for text in ["10.0.0.1:80", "[::1]:7000"] {
            let address: SocketAddr = text.parse().unwrap();
            assert_eq!(from_multiaddr(&to_multiaddr(address)), Some(address));
        }
    }
}
