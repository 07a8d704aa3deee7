//! A client among mock peers that hang.

use bytes::Bytes;
use futures::stream;
use parking_lot::Mutex;
use serde_json::json;
use shoal_runtime::PutCondition;
use shoal_types::{KeyToken, ObjectName, RequestId, SecretText};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::Login;
use crate::proof::proof;

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Healthy,
    Frozen,
    /// Freezes after the head and the first byte of its next answer.
    Freezing,
    /// Tells its status, and has no quorum for anything else.
    NoQuorum,
    OtherMesh,
    /// Tells its status, and breaks the connection of any request for an object.
    Crashing,
    /// Tells the mesh's status, and passes on the proofs of the first peer.
    Impostor,
    /// Runs this release, and has no route but that of its status.
    WithoutRoutes(&'static str),
}

struct Mocks {
    addresses: Vec<String>,
    modes: Mutex<Vec<Mode>>,
    /// The head of each request, with the peer that got it.
    heard: Mutex<Vec<(usize, String)>>,
}

fn token() -> KeyToken {
    KeyToken::of_random([1; 10], [2; SecretText::RANDOM_BYTES])
}

fn name() -> ObjectName {
    "b/x".parse().unwrap()
}

fn request_id() -> RequestId {
    "0123456789abcdef0123456789abcdef".parse().unwrap()
}

impl Mocks {
    async fn start(modes: &[Mode]) -> Arc<Self> {
        let mut listeners = Vec::new();
        for _ in modes {
            listeners.push(TcpListener::bind("127.0.0.1:0").await.unwrap());
        }
        let addresses = listeners.iter().map(|listener| listener.local_addr().unwrap().to_string()).collect();
        let mocks = Arc::new(Self { addresses, modes: modes.to_vec().into(), heard: Mutex::default() });
        for (at, listener) in listeners.into_iter().enumerate() {
            let mocks = mocks.clone();
            tokio::spawn(async move {
                while let Ok((socket, _)) = listener.accept().await {
                    tokio::spawn(mocks.clone().serve(at, socket));
                }
            });
        }
        mocks
    }

    fn client(&self, key: Option<KeyToken>) -> Client {
        let key = key.map(|token| SecretText::new(token.reveal()));
        let client = Client::open(&Login { key, ..Login::at(&self.addresses[0]) }).unwrap();
        Client { round: Duration::from_millis(40), ..client }
    }

    /// A client that has learned the members from the first peer, which then changes its mode.
    async fn client_before(&self, mode: Mode, key: Option<KeyToken>) -> Client {
        let client = self.client(key);
        client.status().await.unwrap();
        self.modes.lock()[0] = mode;
        client
    }

    /// The peers that got a request with this text.
    fn that_heard(&self, text: &str) -> Vec<usize> {
        self.heard.lock().iter().filter(|(_, head)| head.contains(text)).map(|(at, _)| *at).collect()
    }

    async fn serve(self: Arc<Self>, at: usize, mut socket: TcpStream) {
        let mut head = [0; 4096];
        let bytes = socket.read(&mut head).await.unwrap_or(0);
        let head = String::from_utf8_lossy(&head[..bytes]).into_owned();
        self.heard.lock().push((at, head.clone()));
        let mode = self.modes.lock()[at];
        if mode == Mode::Crashing && head.contains("/v1/objects/") {
            return;
        }
        let (status, body) = self.answer(at, mode, &head);
        let answer = format!("HTTP/1.1 {status} -\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", body.len());
        let answer = match mode {
            Mode::Frozen => String::new(),
            Mode::Freezing => {
                self.modes.lock()[at] = Mode::Frozen;
                answer + &body[..1]
            }
            _ => answer + &body,
        };
        let _ = socket.write_all(answer.as_bytes()).await;
        while socket.read(&mut [0; 1024]).await.is_ok_and(|bytes| bytes > 0) {}
    }

    fn answer(&self, at: usize, mode: Mode, head: &str) -> (u16, String) {
        if let Some((_, nonce)) = head.split_once("&nonce=") {
            let place = &self.addresses[if mode == Mode::Impostor { 0 } else { at }];
            (200, json!({"proof": proof(token().secret(), &nonce[..32], place)}).to_string())
        } else if head.starts_with("GET /v1/status") {
            (200, self.status(at, if mode == Mode::OtherMesh { "other" } else { "own" }))
        } else if matches!(mode, Mode::WithoutRoutes(_)) {
            let error = json!({"kind": "not_found", "code": "unknown_route", "message": "no route", "hint": ""});
            (404, json!({"error": error}).to_string())
        } else if head.starts_with("HEAD") {
            (200, String::new())
        } else {
            (if mode == Mode::NoQuorum { 503 } else { 200 }, "[]".into())
        }
    }

    fn status(&self, own: usize, mesh: &str) -> String {
        let modes = self.modes.lock();
        let member = |(at, gateway): (usize, &String)| {
            let version = if let Mode::WithoutRoutes(version) = modes[at] { version } else { "" };
            json!({
                "id": at.to_string(), "name": "", "zone": "", "weight": 1, "addresses": [], "version": version,
                "state": if modes[at] == Mode::Frozen { Health::Dead } else { Health::Alive }, "self": at == own,
                "in_layout": true, "share": 0.0, "since_seconds": 0.0, "pid": 1, "gateway": gateway,
            })
        };
        let members: Vec<_> = self.addresses.iter().enumerate().map(member).collect();
        let status = json!({
            "mesh": mesh, "members": members, "notices": [], "chunks": 0, "chunk_bytes": 0, "disk_free_bytes": 0,
            "secret_generation": 0, "secret_changing": false,
        });
        status.to_string()
    }
}

#[tokio::test]
async fn the_refusal_of_an_older_peer_names_both_releases() {
    const OWN: &str = env!("CARGO_PKG_VERSION");
    let refusal =
        async |version| Mocks::start(&[Mode::WithoutRoutes(version)]).await.client(None).jobs().await.unwrap_err();
    let older = refusal("0.6.0+3fa91c07be42").await;
    assert!(older.to_string().ends_with(&format!("runs Shoal 0.6.0, and this client runs {OWN}: no route")), "{older}");
    assert_eq!(older.hint(), format!("upgrade the peer to {OWN}, or use a client of 0.6.0"));
    assert!(matches!(older, ClientError::Shoal(shoal_types::Error::Invalid { .. })), "it is not a missing object");
    for version in [OWN, "10.0.0"] {
        assert_eq!(refusal(version).await.to_string(), "no route");
    }
}

#[tokio::test]
async fn a_read_goes_on_at_another_peer_also_in_the_middle_of_its_answer() {
    for mode in [Mode::Frozen, Mode::Freezing] {
        let mocks = Mocks::start(&[Mode::Healthy, Mode::Healthy]).await;
        let client = mocks.client_before(mode, None).await;
        assert_eq!(client.jobs().await.unwrap(), []);
        assert_eq!(client.address(), mocks.addresses[1]);
    }
}

#[tokio::test]
async fn a_guest_that_its_mesh_lists_no_more_counts_as_dead_and_a_tunnel_does_not() {
    use crate::client::known::Opinion;

    let (guest, member) = (Mocks::start(&[Mode::Frozen]).await, Mocks::start(&[Mode::Healthy]).await);
    let status = member.client(None).status().await.unwrap();
    let address = Address::parse(&guest.addresses[0], false).unwrap();
    for (listed, opinion) in [(&guest.addresses, Opinion::Dead), (&member.addresses, Opinion::MayLive)] {
        let client = guest.client(None).with_standbys(Some("own".into()), listed.clone());
        client.known.contact(&address, |contact| {
            contact.take_opinion(&address, &status);
            assert_eq!(contact.opinion, Some(opinion));
        });
    }
}

#[tokio::test]
async fn a_write_is_sent_again_only_under_its_id() {
    let mocks = Mocks::start(&[Mode::Healthy, Mode::Healthy]).await;
    let client = mocks.client_before(Mode::Frozen, None).await;
    client.remove(&name(), PutCondition::Always.asked_as(request_id())).await.unwrap();
    assert_eq!(mocks.that_heard(&request_id().to_string()), [0, 1]);

    let mocks = Mocks::start(&[Mode::Healthy, Mode::Healthy]).await;
    let client = mocks.client_before(Mode::Frozen, None).await;
    // It is in doubt, unless the client has looked whether the peer is there.
    let removed = client.remove(&name(), PutCondition::Always).await;
    assert!(removed.as_ref().err().is_none_or(ClientError::is_in_doubt), "{removed:?}");
    assert_eq!(mocks.that_heard("DELETE"), [usize::from(removed.is_ok())]);
}

#[tokio::test]
async fn a_request_that_has_lost_two_peers_goes_to_no_third_however_often_it_is_repeated() {
    let mocks = Mocks::start(&[Mode::Crashing; 4]).await;
    let client = mocks.client_before(Mode::Crashing, None).await;
    // The mocks come back at once, so the client is led on to each of them.
    for (at, address) in mocks.addresses.iter().enumerate() {
        client.route.turn_to(&Address::parse(address, false).unwrap());
        let body = stream::iter([Ok(Bytes::from_static(b"x"))]);
        let error = client.put(&name(), None, PutCondition::Always.asked_as(request_id()), body).await.unwrap_err();
        assert_eq!(matches!(error, ClientError::PeersLost { .. }), at >= 2, "{error}");
        assert!(error.is_in_doubt() && error.may_be_asked_again() == (at < 2), "{error}");
    }
    assert_eq!(mocks.that_heard("PUT"), [0, 1]);
    assert_eq!(client.jobs().await.unwrap(), [], "other requests go on");
}

#[tokio::test]
async fn a_garbage_collection_is_sent_again() {
    let mocks = Mocks::start(&[Mode::Healthy, Mode::Healthy]).await;
    // The mock's answer is no report.
    let _ = mocks.client_before(Mode::Frozen, None).await.collect_garbage(false).await;
    assert_eq!(mocks.that_heard("POST /v1/gc"), [0, 1]);
}

#[tokio::test]
async fn a_write_stays_in_doubt_if_the_next_peer_cannot_make_it() {
    let mocks = Mocks::start(&[Mode::Healthy, Mode::NoQuorum]).await;
    let client = mocks.client_before(Mode::Frozen, None).await;
    let error = client.remove(&name(), PutCondition::Always.asked_as(request_id())).await.unwrap_err();
    assert!(error.is_in_doubt(), "{error}");
}

#[tokio::test]
async fn a_stream_goes_to_a_standby_if_the_first_peer_hangs_from_the_start() {
    let mocks = Mocks::start(&[Mode::Frozen, Mode::Healthy]).await;
    let client = mocks.client(None).with_standbys(Some("own".into()), mocks.addresses.clone());
    let body = stream::iter([Ok(Bytes::from_static(b"x"))]);
    // The mock's answer is no receipt.
    let _ = client.put(&name(), None, PutCondition::Always, body).await;
    assert_eq!(mocks.that_heard("PUT"), [1]);
}

#[tokio::test]
async fn a_request_about_the_named_peer_goes_to_no_other() {
    let mocks = Mocks::start(&[Mode::Healthy, Mode::Healthy]).await;
    let client = mocks.client_before(Mode::Frozen, None).await;
    client.jobs().await.unwrap();
    client.change_role("self", &shoal_types::RoleChange::default()).await.unwrap_err();
    assert!(!mocks.that_heard("/role").contains(&1));
}

#[tokio::test]
async fn neither_another_mesh_nor_an_impostor_stands_in() {
    let mocks = Mocks::start(&[Mode::Healthy, Mode::OtherMesh, Mode::Healthy]).await;
    mocks.client_before(Mode::Frozen, None).await.jobs().await.unwrap();
    assert_eq!(mocks.that_heard("/v1/jobs"), [0, 2]);

    let mocks = Mocks::start(&[Mode::Healthy, Mode::Impostor, Mode::Healthy]).await;
    mocks.client_before(Mode::Frozen, Some(token())).await.jobs().await.unwrap();
    let with_key = mocks.that_heard(token().secret().reveal());
    assert!(with_key.contains(&2) && !with_key.contains(&1), "{with_key:?}");
}
