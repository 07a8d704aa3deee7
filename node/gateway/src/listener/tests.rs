use std::convert::Infallible;

use axum::body::Body;
use axum::routing::get;
use futures::{StreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

const SHORT: Duration = Duration::from_millis(50);
const NEVER: Duration = Duration::from_secs(3600);
const LIMITS: Limits = Limits { connections: 2, idle: NEVER, head: NEVER, grace: SHORT };

/// Serves `/` at once, and `/slow` with a pause in its body.
async fn serve(limits: Limits) -> SocketAddr {
    let slow = async || {
        Body::from_stream(stream::iter(["begun", "done"]).then(|piece| async move {
            tokio::time::sleep(4 * SHORT).await;
            Ok::<_, Infallible>(piece)
        }))
    };
    let app = Router::new().route("/", get(async || "done")).route("/slow", get(slow));
    let listener = BoundedListener::new(TcpListener::bind("127.0.0.1:0").await.unwrap(), limits);
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, tracked(app)).await });
    address
}

async fn send(address: SocketAddr, bytes: &str) -> TcpStream {
    let mut socket = TcpStream::connect(address).await.unwrap();
    socket.write_all(bytes.as_bytes()).await.unwrap();
    socket
}

async fn ask(address: SocketAddr, path: &str) -> TcpStream {
    send(address, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n")).await
}

/// Reads until `wanted` has come, or the connection ends. Returns whether it came.
async fn reads(socket: &mut TcpStream, wanted: &str) -> bool {
    let mut all = Vec::new();
    let reading = async {
        while socket.read_buf(&mut all).await.is_ok_and(|bytes| bytes > 0) {
            if String::from_utf8_lossy(&all).contains(wanted) {
                return true;
            }
        }
        false
    };
    timeout(Duration::from_secs(60), reading).await.expect("the connection neither answers nor ends")
}

#[tokio::test]
async fn at_the_limit_the_idlest_connection_makes_room() {
    let address = serve(LIMITS).await;
    let mut sockets = Vec::new();
    for _ in 0..3 {
        let mut socket = ask(address, "/").await;
        assert!(reads(&mut socket, "done").await);
        sockets.push(socket);
    }
    assert!(!reads(&mut sockets[0], "HTTP").await);
    sockets[1].write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
    assert!(reads(&mut sockets[1], "done").await);
}

#[tokio::test]
async fn an_answer_under_way_is_never_cut_and_its_connection_closes_once_it_is_idle() {
    let address = serve(Limits { connections: 1, idle: 2 * SHORT, ..LIMITS }).await;
    let mut slow = ask(address, "/slow").await;
    let mut waiting = ask(address, "/").await;
    assert!(reads(&mut slow, "done").await && reads(&mut waiting, "done").await);
    assert!(!reads(&mut waiting, "HTTP").await);
}

#[tokio::test]
async fn a_head_that_does_not_end_is_given_up() {
    let address = serve(Limits { head: SHORT, ..LIMITS }).await;
    assert!(!reads(&mut send(address, "GET / HTTP/1.1\r\nHost: loc").await, "done").await);
}
