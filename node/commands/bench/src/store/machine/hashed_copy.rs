//! The least work of a put or get, without a peer: a file's bytes cross a socket and are hashed.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;

/// The size of one read or write.
const PIECE_BYTES: usize = 1 << 20;

/// Sends a file over loopback, hashes it with BLAKE3, and writes and syncs it, as a put of one copy must.
pub(super) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let send = |mut stream: TcpStream| {
        let (mut from, mut piece) = (File::open(from)?, vec![0; PIECE_BYTES]);
        loop {
            match from.read(&mut piece)? {
                0 => return Ok(()),
                read => stream.write_all(&piece[..read])?,
            }
        }
    };
    over_loopback(send, |mut stream| {
        let (mut to, mut piece) = (File::create(to)?, vec![0; PIECE_BYTES]);
        let mut blake3 = blake3::Hasher::new();
        loop {
            match stream.read(&mut piece)? {
                0 => break,
                read => {
                    blake3.update(&piece[..read]);
                    to.write_all(&piece[..read])?;
                }
            }
        }
        std::hint::black_box(blake3.finalize());
        to.sync_data()
    })
}

/// Reads a whole file, hashes it with BLAKE3 and sends it over loopback, as a get must.
pub(super) fn read(path: &Path) -> io::Result<()> {
    let send = |mut stream: TcpStream| {
        let bytes = std::fs::read(path)?;
        std::hint::black_box(blake3::hash(&bytes));
        stream.write_all(&bytes)
    };
    over_loopback(send, |mut stream| {
        let mut piece = vec![0; PIECE_BYTES];
        while stream.read(&mut piece)? > 0 {}
        Ok(())
    })
}

/// Connects `send`, on its own thread, to `receive` over loopback TCP.
fn over_loopback(
    send: impl FnOnce(TcpStream) -> io::Result<()> + Send,
    receive: impl FnOnce(TcpStream) -> io::Result<()>,
) -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let sender = TcpStream::connect(listener.local_addr()?)?;
    let (receiver, _) = listener.accept()?;
    std::thread::scope(|scope| {
        // The connection closes when the sender returns, which ends the receiver.
        let sending = scope.spawn(|| send(sender));
        let received = receive(receiver);
        let sent = sending.join().unwrap_or_else(|_| Err(io::Error::other("the sender panicked")));
        received.and(sent)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_copied_over_a_socket_is_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| dir.path().join(name));
        let bytes: Vec<u8> = (0..PIECE_BYTES * 2 + 5).map(|at| at as u8).collect();
        std::fs::write(&from, &bytes).unwrap();
        copy(&from, &to).unwrap();
        assert!(std::fs::read(&to).unwrap() == bytes);
        read(&to).unwrap();
        assert!(read(&dir.path().join("none")).is_err());
    }
}
