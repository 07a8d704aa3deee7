//! The TCP options of a link, which each system names differently.
//!
//! A host that vanishes sends nothing, not even a reset. Keepalive probes detect that on an idle link, and a time
//! limit on unacknowledged bytes detects it on a busy one.

use std::io;
use std::time::Duration;

use socket2::{Socket, TcpKeepalive};

/// Probes begin after half of the allowed silence, and fill the other half.
const PROBES: u32 = 4;

/// What the kernel holds beyond the bytes that are on their way. By default it takes megabytes, and a short message
/// waits behind all of them. Windows has no such limit.
#[cfg(any(target_os = "linux", target_os = "macos"))]
const UNSENT_BYTES_MAX: u32 = 64 << 10;

/// Makes a socket fail after `silence` without an answer. If one option is refused, the others are still set.
pub(super) fn configure(socket: &Socket, silence: Duration) -> io::Result<()> {
    let interval = (silence / 2 / PROBES).max(Duration::from_secs(1));
    let keepalive = TcpKeepalive::new().with_time(silence / 2).with_interval(interval).with_retries(PROBES);
    socket.set_tcp_keepalive(&keepalive).and(limit_sending(socket, silence))
}

#[cfg(target_os = "linux")]
fn limit_sending(socket: &Socket, silence: Duration) -> io::Result<()> {
    socket.set_tcp_user_timeout(Some(silence)).and(socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX))
}

#[cfg(target_os = "macos")]
fn limit_sending(socket: &Socket, silence: Duration) -> io::Result<()> {
    // These are from `netinet/tcp.h`.
    const TCP_RXT_CONNDROPTIME: i32 = 0x80;
    const TCP_NOTSENT_LOWAT: i32 = 0x201;
    let timeout = set_tcp_option(socket, TCP_RXT_CONNDROPTIME, silence.as_secs().max(1));
    timeout.and(set_tcp_option(socket, TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX.into()))
}

#[cfg(windows)]
fn limit_sending(socket: &Socket, silence: Duration) -> io::Result<()> {
    // This is from `ws2ipdef.h`.
    const TCP_MAXRT: i32 = 5;
    set_tcp_option(socket, TCP_MAXRT, silence.as_secs().max(1))
}

#[cfg(not(any(target_os = "linux", target_os = "macos", windows)))]
fn limit_sending(_: &Socket, _: Duration) -> io::Result<()> {
    Ok(())
}

#[cfg(any(target_os = "macos", windows))]
#[allow(unsafe_code)] // socket2 has no wrappers for these options.
fn set_tcp_option(socket: &Socket, name: i32, value: u64) -> io::Result<()> {
    #[cfg(unix)]
    let socket = std::os::fd::AsRawFd::as_raw_fd(socket);
    #[cfg(windows)]
    let socket = std::os::windows::io::AsRawSocket::as_raw_socket(socket) as libc::SOCKET;
    let level = socket2::Protocol::TCP.into();
    let value = i32::try_from(value).unwrap_or(i32::MAX);
    // SAFETY: the socket is open, and the call reads only the bytes of `value`.
    let status = unsafe { libc::setsockopt(socket, level, name, (&raw const value).cast(), size_of::<i32>() as _) };
    if status == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn the_system_accepts_every_option_and_the_probes_end_with_the_allowed_silence() {
        let socket = Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
        let silence = Duration::from_secs(16);
        configure(&socket, silence).unwrap();
        let probing = socket.tcp_keepalive_interval().unwrap() * socket.tcp_keepalive_retries().unwrap();
        assert_eq!(socket.tcp_keepalive_time().unwrap() + probing, silence);
    }
}
