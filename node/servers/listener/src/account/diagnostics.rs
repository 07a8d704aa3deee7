//! Asks Linux for one TCP socket, as `sock_diag(7)` describes.

use std::io::Read;
use std::net::{IpAddr, SocketAddr};

use socket2::{Domain, Protocol, Socket, Type};

const AF_NETLINK: i32 = 16;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IPPROTO_TCP: u8 = 6;

/// The sizes of `nlmsghdr`, and of that with `inet_diag_req_v2`.
const HEADER_BYTES: usize = 16;
const REQUEST_BYTES: u32 = 72;

/// Offsets of the message's type in `nlmsghdr`, and of fields in the `inet_diag_msg` that follows.
const TYPE_AT: usize = 4;
const STATE_AT: usize = HEADER_BYTES + 1;
const USER_AT: usize = HEADER_BYTES + 64;
const INODE_AT: usize = HEADER_BYTES + 68;

/// Returns the user who holds the client's socket. `None` if there is none, or the kernel does not answer.
pub(super) fn find(client: SocketAddr, server: SocketAddr) -> Option<u32> {
    if !cfg!(target_os = "linux") {
        return None;
    }
    let mut kernel =
        Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, Some(Protocol::from(NETLINK_SOCK_DIAG))).ok()?;
    // The reply is queued before `send` returns.
    kernel.set_nonblocking(true).ok()?;
    kernel.send(&request(client, server)).ok()?;
    let mut buffer = [0; 512];
    let length = kernel.read(&mut buffer).ok()?;
    let reply = buffer.get(..length)?;
    if reply.get(TYPE_AT..TYPE_AT + 2)? != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
        return None;
    }
    let word = |at: usize| Some(u32::from_ne_bytes(*reply.get(at..)?.first_chunk()?));
    word(USER_AT).filter(|_| word(INODE_AT).is_some_and(|inode| super::is_held(reply[STATE_AT], inode.into())))
}

fn request(client: SocketAddr, server: SocketAddr) -> Vec<u8> {
    // A lookup of IPv4 addresses also finds an IPv6 socket that uses them.
    let family = if client.ip().to_canonical().is_ipv4() { AF_INET } else { AF_INET6 };
    let (sequence_and_sender, all_states, any_interface, no_cookie) = ([0; 8], [0xff; 4], [0; 4], [0xff; 8]);
    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_sender,
        &[family, IPPROTO_TCP, 0, 0],
        &all_states,
        &client.port().to_be_bytes(),
        &server.port().to_be_bytes(),
        &padded_octets(client.ip()),
        &padded_octets(server.ip()),
        &any_interface,
        &no_cookie,
    ]
    .concat()
}

fn padded_octets(address: IpAddr) -> [u8; 16] {
    match address.to_canonical() {
        IpAddr::V4(address) => (u128::from(address.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(address) => address.octets(),
    }
}
