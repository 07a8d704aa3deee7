use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::routing::{get, put};
use axum::{Extension, Router};
use futures::{StreamExt, stream};
use shoal_budget::ClientBudget;
use shoal_types::PeerId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::*;

const SHORT: Duration = Duration::from_millis(50);
const NEVER: Duration = Duration::from_secs(3600);
static LIMITS: LazyLock<Limits> = LazyLock::new(|| Limits {
    connections: 2,
    queue: NEVER,
    head_bytes: 1 << 10,
    head: NEVER,
    idle: NEVER,
    stall: NEVER,
    stall_max: NEVER,
    grace: SHORT,
    ..Limits::default()
});

/// The budget of each listener. One account may hold about 14 MiB.
const BUDGET_BYTES: usize = 32 << 20;

/// Serves `/` at once, and `/slow` with a pause in its body.
async fn serve(limits: Limits) -> Serving {
    serve_with(limits, None).await
}

async fn serve_with(limits: Limits, tls: Option<Tls>) -> Serving {
    let slow = async || {
        Body::from_stream(stream::iter(["begun", "done"]).then(|piece| async move {
            tokio::time::sleep(4 * SHORT).await;
            Ok::<_, Infallible>(piece)
        }))
    };
    let endless = async || Body::from_stream(stream::repeat(Ok::<_, Infallible>(Bytes::from(vec![0; 1 << 16]))));
    let account = async |Extension(connection): Extension<Connection>| format!("{:?}", connection.account().await);
    let count = async |body: Body| format!("done in {} pieces", body.into_data_stream().count().await);
    let streamed = async move |Extension(memory): Extension<BodyMemory>, body: Body| {
        memory.stream(0);
        count(body).await
    };
    let router = Router::new()
        .route("/", get(async || "done").put(async |_: Bytes| "done"))
        .route("/slow", get(slow))
        .route("/endless", get(endless))
        .route("/refused", put(async || "refused"))
        .route("/account", get(account))
        .route("/large", get(async || vec![0u8; 10 << 20]))
        .route("/held", put(count))
        .route("/streamed", put(streamed));
    let budget = ClientBudget::new(PeerId::from_bytes([1; 32]));
    budget.limit(BUDGET_BYTES);
    Listener::bind("127.0.0.1:0".parse().unwrap(), tls).await.unwrap().serve(router, limits, &budget)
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
    let serving = serve(*LIMITS).await;
    let address = serving.address();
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
    let serving = serve(Limits { connections: 1, idle: 2 * SHORT, ..*LIMITS }).await;
    let address = serving.address();
    let mut slow = ask(address, "/slow").await;
    let mut waiting = ask(address, "/").await;
    assert!(reads(&mut slow, "done").await && reads(&mut waiting, "done").await);
    assert!(!reads(&mut waiting, "HTTP").await);
}

#[tokio::test]
async fn when_no_place_comes_free_a_client_is_told_so() {
    let serving = serve(Limits { connections: 1, queue: SHORT, ..*LIMITS }).await;
    let mut download = ask(serving.address(), "/endless").await;
    assert!(reads(&mut download, " 200 ").await);
    assert!(reads(&mut ask(serving.address(), "/").await, "all of its 1 connections").await);
}

#[tokio::test]
async fn a_body_counts_as_a_whole_unless_its_handler_streams_it() {
    let serving = serve(*LIMITS).await;
    for (path, wanted) in [("/held", "more than a client may hold"), ("/streamed", "done")] {
        let head = format!("PUT {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n", 16 << 20);
        assert!(reads(&mut send(serving.address(), &(head + &"x".repeat(16 << 20))).await, wanted).await, "{path}");
    }
}

#[tokio::test]
async fn an_unread_response_gives_up_its_memory_only_once_it_has_stalled() {
    for stall in [NEVER, SHORT] {
        let serving = serve(Limits { connections: 8, stall, ..*LIMITS }).await;
        let status = async |socket: &mut TcpStream| {
            let mut line = [0; 12];
            socket.read_exact(&mut line).await.unwrap();
            String::from_utf8_lossy(&line[9..]).into_owned()
        };
        let mut unread = ask(serving.address(), "/large").await;
        assert_eq!(status(&mut unread).await, "200");
        assert_eq!(status(&mut ask(serving.address(), "/large").await).await, "503");
        assert_eq!(status(&mut ask(serving.address(), "/").await).await, "200");
        let retries = async {
            while stall == SHORT && status(&mut ask(serving.address(), "/large").await).await != "200" {
                tokio::time::sleep(SHORT).await;
            }
        };
        timeout(Duration::from_secs(60), retries).await.unwrap();
    }
}

#[tokio::test]
async fn a_head_that_does_not_end_is_given_up() {
    let serving = serve(Limits { head: SHORT, ..*LIMITS }).await;
    let address = serving.address();
    assert!(!reads(&mut send(address, "GET / HTTP/1.1\r\nHost: loc").await, "done").await);
}

#[tokio::test]
async fn a_head_that_is_too_long_is_refused() {
    let serving = serve(*LIMITS).await;
    assert!(reads(&mut ask(serving.address(), &"/long".repeat(300)).await, " 431 ").await);
}

const HALF_A_PUT: &str = "PUT / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\nx";

#[tokio::test]
async fn a_stalled_upload_or_download_makes_room_and_is_not_taken_for_whole() {
    let serving = serve(Limits { connections: 1, stall: SHORT, ..*LIMITS }).await;
    let mut upload = send(serving.address(), HALF_A_PUT).await;
    let mut download = ask(serving.address(), "/endless").await;
    assert!(!reads(&mut upload, "done").await && reads(&mut download, " 200 ").await);
    assert!(reads(&mut ask(serving.address(), "/").await, "done").await);
}

#[tokio::test]
async fn while_there_is_room_a_stall_lasts_until_its_own_limit() {
    let serving = serve(Limits { stall: SHORT, ..*LIMITS }).await;
    let mut upload = send(serving.address(), HALF_A_PUT).await;
    tokio::time::sleep(4 * SHORT).await;
    upload.write_all(b"y").await.unwrap();
    assert!(reads(&mut upload, "done").await);
    let serving = serve(Limits { stall_max: SHORT, ..*LIMITS }).await;
    assert!(!reads(&mut send(serving.address(), HALF_A_PUT).await, "done").await);
}

#[tokio::test]
async fn a_client_that_sends_its_whole_body_first_still_reads_the_refusal() {
    let serving = serve(*LIMITS).await;
    let head = format!("PUT /refused HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n", 8 << 20);
    let mut socket = send(serving.address(), &(head + &"x".repeat(8 << 20))).await;
    assert!(reads(&mut socket, "refused").await);
}

#[tokio::test]
async fn only_an_answer_that_leaves_the_body_unread_announces_the_end_of_the_connection() {
    let serving = serve(*LIMITS).await;
    let put = |path| format!("PUT {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx");
    let mut socket = send(serving.address(), &put("/")).await;
    assert!(reads(&mut socket, "done").await);
    socket.write_all(put("/refused").as_bytes()).await.unwrap();
    assert!(reads(&mut socket, "connection: close").await);
}

#[tokio::test]
async fn stopping_waits_for_the_answer_under_way_and_frees_the_port() {
    let serving = serve(*LIMITS).await;
    let address = serving.address();
    let mut slow = ask(address, "/slow").await;
    assert!(reads(&mut slow, " 200 ").await);
    serving.stop(NEVER).await;
    assert!(reads(&mut slow, "\r\n0\r\n").await);
    assert!(Listener::bind(address, None).await.is_ok());
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_handler_learns_the_account_of_a_local_client() {
    let serving = serve(*LIMITS).await;
    let user = format!("Some({})", rustix::process::geteuid().as_raw());
    assert!(reads(&mut ask(serving.address(), "/account").await, &user).await);
}

#[tokio::test]
async fn beyond_loopback_it_needs_tls() {
    assert!(Listener::bind("0.0.0.0:0".parse().unwrap(), None).await.is_err());
}

#[tokio::test]
async fn a_client_of_the_authority_is_served_while_other_handshakes_hang() {
    let (tls, authority) = (Tls::default(), Authority::generate().unwrap().to_pem());
    let serving = serve_with(Limits { connections: 8, ..*LIMITS }, Some(tls.clone())).await;
    let _hanging = send(serving.address(), "\x16").await;
    tls.wanted().await;
    let issue = |authority: &str, name: &str| Authority::from_pem(authority).unwrap().issue(&[name.into()]).unwrap();
    let trusted = issue(&authority, "localhost").authority().unwrap().to_owned();
    assert!(fingerprint(&trusted).is_some() && fingerprint(&trusted.repeat(2)).is_none());
    assert!(fingerprint(&authority).is_none(), "the authority's key is no part of its certificate");
    let other = Authority::generate().unwrap().to_pem();
    for (issuer, name, is_accepted) in
        [(&authority, "127.0.0.1", true), (&authority, "localhost", false), (&other, "127.0.0.1", false)]
    {
        tls.present(issue(issuer, name));
        let root = reqwest::Certificate::from_pem(trusted.as_bytes()).unwrap();
        let client = reqwest::Client::builder().no_proxy().tls_certs_only([root]).build().unwrap();
        let answer = client.get(format!("https://{}/", serving.address())).send().await;
        assert_eq!(answer.is_ok(), is_accepted, "{name}: {answer:?}");
    }
    assert!(reads(&mut ask(serving.address(), "/").await, "ask for https://").await);
}

#[test]
fn a_key_of_another_certificate_is_refused() {
    let [one, other] = [(); 2].map(|()| Authority::generate().unwrap().to_pem());
    assert!(Identity::from_pem(one.as_bytes(), one.as_bytes()).is_ok());
    assert!(Identity::from_pem(one.as_bytes(), other.as_bytes()).is_err());
    assert!(Identity::from_pem(b"", one.as_bytes()).is_err() && Identity::from_pem(one.as_bytes(), b"").is_err());
}

#[test]
fn libraries_can_build_their_own_configurations() {
    install_crypto_provider();
    assert!(rustls::crypto::CryptoProvider::get_default().is_some());
}
