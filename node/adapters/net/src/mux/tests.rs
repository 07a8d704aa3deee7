//! Streams between places that are far from each other.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::tcp::tokio::TcpStream as Socket;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep_until, timeout};

use super::*;

/// One way.
const DISTANCE: Duration = Duration::from_millis(25);

/// Two ends of a connection on which all bytes take [`DISTANCE`], and how many
/// are on their way from the first to the second.
async fn far_apart() -> (Socket, Socket, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let connect = async || {
        let dialed = TcpStream::connect(listener.local_addr().unwrap());
        let (dialed, accepted) = tokio::join!(dialed, listener.accept());
        (dialed.unwrap(), accepted.unwrap().0)
    };
    let ((near, a), (far, b)) = (connect().await, connect().await);
    let ((from_near, to_near), (from_far, to_far)) = (a.into_split(), b.into_split());
    let under_way = Arc::new(AtomicUsize::new(0));
    tokio::spawn(carry(from_near, to_far, under_way.clone()));
    tokio::spawn(carry(from_far, to_near, Arc::default()));
    (Socket(near), Socket(far), under_way)
}

async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, under_way: Arc<AtomicUsize>) {
    let (send, mut due) = tokio::sync::mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    let count = under_way.clone();
    tokio::spawn(async move {
        while let Some((at, bytes)) = due.recv().await {
            sleep_until(at).await;
            count.fetch_sub(bytes.len(), Relaxed);
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    });
    let mut buffer = vec![0; 64 << 10];
    while let Ok(bytes @ 1..) = from.read(&mut buffer).await {
        under_way.fetch_add(bytes, Relaxed);
        if send.send((Instant::now() + DISTANCE, buffer[..bytes].to_vec())).is_err() {
            return;
        }
    }
}

/// Has a connection do its work until it ends.
fn drive(mut muxer: Muxer<Socket>) {
    tokio::spawn(async move { while poll_fn(|cx| Pin::new(&mut muxer).poll(cx)).await.is_ok() {} });
}

/// Windows never grew: one flow carried 256 KiB for each round trip.
#[tokio::test(flavor = "multi_thread")]
async fn one_stream_between_sites_has_more_on_its_way_than_its_first_window() {
    let (near, far, under_way) = far_apart().await;
    let mut near = Mux::new().upgrade_outbound(near, "").await.unwrap();
    let mut far = Mux::new().upgrade_inbound(far, "").await.unwrap();
    let mut writer = poll_fn(|cx| Pin::new(&mut near).poll_outbound(cx)).await.unwrap();
    drive(near);
    tokio::spawn(async move { while writer.write_all(&[7; FRAME_BYTES]).await.is_ok() {} });
    let mut reader = poll_fn(|cx| Pin::new(&mut far).poll_inbound(cx)).await.unwrap();
    drive(far);
    let grown = async {
        let mut buffer = vec![0; FRAME_BYTES];
        while under_way.load(Relaxed) < 8 * STREAM_WINDOW_BYTES {
            assert!(reader.read(&mut buffer).await.unwrap() > 0);
        }
    };
    timeout(Duration::from_secs(30), grown).await.expect("the window was to grow");
}
