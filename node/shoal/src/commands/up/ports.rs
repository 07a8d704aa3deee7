//! Chooses default ports. A second peer on the same machine takes the next free one.

use std::net::{IpAddr, SocketAddr, TcpListener};

/// The number of ports tried after the default.
const TRIED_MAX: u16 = 16;

/// Returns the first free port from `usual` on, or `usual` itself if none is free.
pub(super) fn first_free(ip: IpAddr, usual: u16) -> SocketAddr {
    let is_free = |address: &SocketAddr| TcpListener::bind(address).is_ok();
    let tried = (usual..=usual.saturating_add(TRIED_MAX)).map(|port| SocketAddr::new(ip, port));
    tried.clone().find(is_free).unwrap_or(SocketAddr::new(ip, usual))
}

/// Parses an address to listen at.
pub(crate) fn parse_address(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| match text.trim_start_matches(':').parse::<u16>() {
        Ok(port) => format!(
            "an address comes before the port: 0.0.0.0:{port} is all of them, 127.0.0.1:{port} this machine's own"
        ),
        Err(_) => "IP:PORT is wanted, for example 0.0.0.0:7400".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_alone_is_told_how_it_is_written() {
        assert_eq!(parse_address("127.0.0.1:0"), Ok(SocketAddr::new([127, 0, 0, 1].into(), 0)));
        for port in ["7400", ":7400"] {
            assert!(parse_address(port).unwrap_err().contains("0.0.0.0:7400"), "{port}");
        }
        assert!(parse_address("here").unwrap_err().starts_with("IP:PORT"));
    }

    #[test]
    fn a_port_that_is_taken_is_left_to_who_has_it() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let _holder = TcpListener::bind(taken).unwrap();
        let free = first_free(taken.ip(), taken.port());
        assert!(free.port() > taken.port() && free.port() - taken.port() <= TRIED_MAX, "{free} after {taken}");
    }
}
