//! The addresses at which a peer listens.

use std::net::SocketAddr;

pub(super) use shoal_mesh::host::first_free;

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
}
