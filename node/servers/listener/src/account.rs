//! Finds the user who owns the other end of a loopback connection.
//!
//! Linux answers a socket diagnostics request in microseconds. Its tables of sockets take milliseconds to read, and
//! are the fallback where a sandbox or the kernel lacks that interface.

mod diagnostics;

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};

/// A client of an IPv4 address may have an IPv6 socket, as Java's has.
const TABLES: [&str; 2] = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];

/// The kernel may skip a row while other sockets come and go.
const TRIES: usize = 3;

/// `TCP_ESTABLISHED`, and `TCP_FIN_WAIT1` and `TCP_FIN_WAIT2` for a client that has finished sending.
const CONNECTED_STATES: [u8; 3] = [1, 4, 5];

/// The account of this process.
pub(crate) fn own() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Whether this system tells who owns a connection. It tries one, because some sandboxes have empty tables.
pub(crate) fn can_identify_accounts() -> bool {
    let find_own = || {
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).ok()?;
        let client = TcpStream::connect(server.local_addr().ok()?).ok()?;
        find(client.local_addr().ok()?, server.local_addr().ok()?)
    };
    find_own() == Some(own())
}

pub(crate) fn find(client: SocketAddr, server: SocketAddr) -> Option<u32> {
    diagnostics::find(client, server).or_else(|| find_in_tables(client, server))
}

/// Whether a process holds a connected socket. One that its process has closed has no inode, and is listed as root's.
fn is_held(state: u8, inode: u64) -> bool {
    CONNECTED_STATES.contains(&state) && inode != 0
}

fn find_in_tables(client: SocketAddr, server: SocketAddr) -> Option<u32> {
    let in_table = |table: &&str| {
        let rows = BufReader::new(File::open(table).ok()?).lines();
        rows.map_while(Result::ok).find_map(|row| owner(&row, client, server))
    };
    (0..TRIES).find_map(|_| TABLES.iter().find_map(in_table))
}

/// The user id in a row, if the row is the client's socket.
fn owner(row: &str, client: SocketAddr, server: SocketAddr) -> Option<u32> {
    let fields: Vec<&str> = row.split_ascii_whitespace().collect();
    let [_, local, remote, state, _, _, _, user, _, inode, ..] = fields[..] else { return None };
    let is_held = is_held(u8::from_str_radix(state, 16).ok()?, inode.parse().ok()?);
    let is_at = |text: &str, address: SocketAddr| parse(text) == Some((address.ip().to_canonical(), address.port()));
    if is_held && is_at(local, client) && is_at(remote, server) { user.parse().ok() } else { None }
}

/// Parses `ADDRESS:PORT` in hex. The address is written as 32-bit words in the machine's byte order.
fn parse(text: &str) -> Option<(IpAddr, u16)> {
    let (address, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for at in (0..address.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(address.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    }
    let address = match <[u8; 4]>::try_from(bytes) {
        Ok(bytes) => IpAddr::from(bytes),
        Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some((address.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(all(test, target_endian = "little"))]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn both_lookups_name_the_user_of_a_client_until_it_closes_its_socket() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let stream = TcpStream::connect(server).unwrap();
        let client = stream.local_addr().unwrap();
        let both = |client, server| [diagnostics::find(client, server), find_in_tables(client, server)];
        assert_eq!(both(client, server), [Some(own()); 2]);
        stream.shutdown(std::net::Shutdown::Write).unwrap();
        assert_eq!(both(client, server), [Some(own()); 2]);
        drop(stream);
        assert_eq!(both(client, server), [None; 2]);
        // The kernel falls back to a listening socket, which is not a client.
        assert_eq!(both(server, server), [None; 2]);
    }

    #[test]
    fn only_the_open_socket_of_the_client_names_its_user() {
        let owner = |local: &str, remote: &str, state: &str, inode: u32| {
            let row = format!(" 1: {local} {remote} {state} 00000000:00000000 00:00000000 00000000 1000 0 {inode} 1");
            owner(&row, "127.0.0.1:4096".parse().unwrap(), "127.0.0.1:7480".parse().unwrap())
        };
        let (client, server, mapped) = ("0100007F:1000", "0100007F:1D38", "0000000000000000FFFF0000");
        assert_eq!(owner(client, server, "01", 7), Some(1000));
        assert_eq!(owner(&format!("{mapped}{client}"), &format!("{mapped}{server}"), "01", 7), Some(1000));
        assert_eq!(owner(server, client, "01", 7), None);
        assert_eq!(owner(client, "0100007F:1D39", "01", 7), None);
        assert_eq!(owner(client, server, "05", 0), None);
        assert_eq!(owner(client, server, "01", 0), None);
        assert_eq!(owner("0100007:1000", server, "01", 7), None);
    }
}
