//! Clients that do not read, or do not finish sending, neither fill a peer's memory nor block other clients.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use object_store::signer::Signer;

use crate::faces::{s3_client, url_of};
use crate::http::ask;
use crate::mesh::{Mesh, PATIENCE, Peer, wait};

const MIB: usize = 1 << 20;

/// More clients than a peer of 512 MiB admits of any kind.
const CLIENTS_MAX: usize = 480;

fn connect(address: &str) -> BufReader<TcpStream> {
    let socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    socket.set_write_timeout(Some(PATIENCE)).unwrap();
    BufReader::new(socket)
}

/// Sends a request, and reads only the head of its response. A refusal is returned with its text.
fn begin(address: &str, request: &str, headers: &str, body: &str) -> Result<BufReader<TcpStream>, String> {
    let (mut socket, mut head, length) = (connect(address), String::new(), body.len());
    let fields = format!("Host: {address}\r\nConnection: close\r\nx-shoal: 1\r\nContent-Length: {length}\r\n{headers}");
    socket.get_mut().write_all(format!("{request} HTTP/1.1\r\n{fields}\r\n{body}").as_bytes()).unwrap();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(socket.read_line(&mut head).unwrap(), 0, "{head}");
    }
    if head.starts_with("HTTP/1.1 200") {
        return Ok(socket);
    }
    socket.read_to_string(&mut head).unwrap();
    Err(head)
}

/// Adds clients until one is refused, and returns them with that refusal.
fn fill<T>(mut client: impl FnMut() -> Result<T, String>) -> (Vec<T>, String) {
    let mut admitted = Vec::new();
    loop {
        match client() {
            Ok(held) => admitted.push(held),
            Err(refusal) => return (admitted, refusal),
        }
        assert!(admitted.len() < CLIENTS_MAX, "no client is refused");
    }
}

/// A client of PostgreSQL's protocol.
struct Postgres(BufReader<TcpStream>);

impl Postgres {
    fn connect(peer: &Peer) -> Self {
        let url = url_of(peer, "postgres");
        let mut client = Self(connect(url.split(['/', '@']).find(|part| part.starts_with("127.")).unwrap()));
        client.send(b"", b"\0\x03\0\0user\0shoal\0\0").unwrap();
        client
    }

    fn query(&mut self, sql: &str) -> Result<Vec<Vec<u8>>, String> {
        self.send(b"Q", format!("{sql}\0").as_bytes())
    }

    /// Returns the rows up to the next ReadyForQuery, or the error.
    fn send(&mut self, kind: &[u8], body: &[u8]) -> Result<Vec<Vec<u8>>, String> {
        self.0.get_mut().write_all(&[kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat()).unwrap();
        let mut outcome = Ok(Vec::new());
        loop {
            let mut head = [0; 5];
            self.0.read_exact(&mut head).unwrap();
            let mut body = vec![0; u32::from_be_bytes(*head.last_chunk().unwrap()) as usize - 4];
            self.0.read_exact(&mut body).unwrap();
            match (head[0], &mut outcome) {
                (b'Z', _) => return outcome,
                (b'E', _) => outcome = Err(String::from_utf8_lossy(&body).into_owned()),
                (b'D', Ok(rows)) => rows.push(body),
                _ => {}
            }
        }
    }

    /// Opens a cursor over `rows` rows of 10 KB in each of three partitions.
    fn declare(&mut self, name: usize, rows: usize) -> Result<(), String> {
        let part = |part| format!("SELECT repeat('x', 10000) || {part} || value AS text FROM range({rows})");
        self.query(&format!("DECLARE c{name} CURSOR WITH HOLD FOR {}", [0, 1, 2].map(part).join(" UNION ALL ")))
            .map(drop)
    }
}

fn charged_bytes(peer: &Peer) -> u64 {
    let metrics = String::from_utf8(ask(&peer.gateway, "GET", "/metrics", &[], b"").body).unwrap();
    let line = metrics.lines().find(|line| line.starts_with("shoal_client_memory_bytes"));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or_else(|| panic!("{metrics}"))
}

fn content(mib: usize) -> Vec<u8> {
    (0..=250).collect::<Vec<u8>>().repeat(mib * MIB / 251)
}

fn assert_serves_small_requests(peer: &Peer) {
    assert!(ask(&peer.gateway, "PUT", "/v1/objects/trips/small", &[], b"small").status < 300);
    assert_eq!(ask(&peer.gateway, "GET", "/v1/objects/trips/small", &[], b"").body, b"small");
    assert_eq!(peer.ok(&["sql", "--format", "csv", "SELECT 1 AS n"]), "n\n1\n");
}

#[test]
fn stalled_downloads_go_on_in_pieces_and_leave_nothing_charged() {
    // With one replica, the first peer reads some chunks itself, and the others from the second peer.
    let mesh = Mesh::with(2, &["--memory", "512MiB", "--replicas", "1"]);
    let (peer, content) = (&mesh.peers[0], content(36));
    assert_eq!(ask(&peer.gateway, "PUT", "/v1/objects/trips/large.bin", &[], &content).status, 201);
    let download = || begin(&peer.gateway, "GET /v1/objects/trips/large.bin", "", "");
    let mut stalled: Vec<_> = (0..24).map(|_| download().unwrap()).collect();
    assert_serves_small_requests(peer);
    let part = ask(&peer.gateway, "GET", "/v1/objects/trips/large.bin", &["Range: bytes=1000-20000000"], b"");
    assert!(part.body == content[1000..=20_000_000]);
    let mut whole = Vec::new();
    stalled.pop().unwrap().read_to_end(&mut whole).unwrap();
    assert!(whole == content && peer.memory("VmHWM") < 512 << 20, "{}", peer.memory("VmHWM"));
    drop(stalled);
    wait("the release of the downloads", || (charged_bytes(peer) < MIB as u64).then_some(()));
}

#[test]
fn open_cursors_hold_no_places_for_running_and_give_all_their_rows_later() {
    let mesh = Mesh::with(2, &["--memory", "4GiB", "--postgres", "127.0.0.1:0"]);
    let mut clients: Vec<_> = (0..5).map(|_| Postgres::connect(&mesh.peers[0])).collect();
    // More than the 64 jobs that run at once.
    for client in &mut clients {
        (0..14).try_for_each(|name| client.declare(name, 110)).unwrap();
    }
    assert_serves_small_requests(&mesh.peers[0]);
    // The first cursor has kept its outputs open. The one behind the first sixteen has closed them.
    let rows = clients[0].query("FETCH ALL FROM c0").unwrap();
    assert!(rows.len() == 330 && rows == clients[1].query("FETCH ALL FROM c5").unwrap());
}

#[tokio::test]
#[ignore = "slow: fills the budget for clients on each listener"]
async fn a_small_peer_refuses_slow_clients_before_they_fill_its_memory() {
    let faces = ["--s3", "127.0.0.1:0", "--webhdfs", "127.0.0.1:0", "--postgres", "127.0.0.1:0"];
    let mesh = Mesh::with(1, &[&["--memory", "512MiB"], &faces[..]].concat());
    let (peer, gateway) = (&mesh.peers[0], &*mesh.peers[0].gateway);
    assert_eq!(ask(gateway, "PUT", "/v1/objects/trips/large.bin", &[], &content(60)).status, 201);
    peer.ok(&["sql", "CREATE SOURCE live.notes (note TEXT)"]);
    for _ in 0..4 {
        peer.ok(&["sql", "INSERT INTO live.notes SELECT repeat(md5(value::TEXT), 30) FROM range(4000)"]);
    }
    let [s3_key, hadoop_key] = ["s3", "hadoop"].map(|name| peer.json(&["key", "new", name, "--json"]));
    let [id, secret] = ["access_key_id", "secret_access_key"].map(|part| s3_key[part].as_str().unwrap());
    let (signer, name) = (s3_client(peer, id, secret), "large.bin".into());
    let link = signer.signed_url(hyper::Method::GET, &name, Duration::from_secs(3600)).await.unwrap();
    let [s3, webhdfs] = ["s3", "webhdfs"].map(|face| url_of(peer, face).replace("http://", ""));
    let s3_get = format!("GET {}?{}", link.path(), link.query().unwrap());
    let open = format!(
        "GET /webhdfs/v1/trips/large.bin?op=OPEN&data=true&user.name={}",
        hadoop_key["token"].as_str().unwrap()
    );
    let query = r#"{"sql": "SELECT value, repeat('x', 10000) FROM range(1200)"}"#;

    type Clients = (Vec<BufReader<TcpStream>>, String);
    let unread_answer = || {
        let mut socket = begin(gateway, "POST /v1/sql", "", query)?;
        let mut start = Vec::new();
        socket.by_ref().take(200_000).read_to_end(&mut start).unwrap();
        if start.len() == 200_000 { Ok(socket) } else { Err(String::from_utf8_lossy(&start).into_owned()) }
    };
    let unread_tail = || {
        let (mut socket, mut start) = (begin(gateway, "GET /v1/appends/live/notes", "", "")?, Vec::new());
        socket.by_ref().take(10_000).read_to_end(&mut start).unwrap();
        if start.len() == 10_000 { Ok(socket) } else { Err(String::from_utf8_lossy(&start).into_owned()) }
    };
    let unfinished_query = || {
        let mut socket = connect(gateway);
        let head = format!("POST /v1/sql HTTP/1.1\r\nHost: {gateway}\r\nx-shoal: 1\r\nContent-Length: 9000000\r\n\r\n");
        socket.get_mut().write_all(&[head.as_bytes(), &vec![b' '; 8 * MIB]].concat()).unwrap();
        socket.get_mut().set_read_timeout(Some(Duration::from_millis(200))).unwrap();
        let mut refusal = String::new();
        let _ = socket.read_to_string(&mut refusal);
        if refusal.is_empty() { Ok(socket) } else { Err(refusal) }
    };
    let cursor = || {
        let mut client = Postgres::connect(peer);
        client.declare(0, 300).map(|()| client.0)
    };
    let kinds: [(&str, &dyn Fn() -> Clients); 8] = [
        ("downloads", &|| fill(|| begin(gateway, "GET /v1/objects/trips/large.bin", "", ""))),
        ("SlowDown", &|| fill(|| begin(&s3, &s3_get, "", ""))),
        ("RetriableException", &|| fill(|| begin(&webhdfs, &open, "", ""))),
        ("requests", &|| fill(unfinished_query)),
        ("unread responses", &|| fill(|| begin(gateway, "POST /v1/sql", "Accept: application/json\r\n", query))),
        ("tails", &|| fill(unread_tail)),
        ("unread answers", &|| fill(unread_answer)),
        ("57P03", &|| fill(cursor)),
    ];
    let mut together = Vec::new();
    for is_together in [false, true] {
        for (wanted, fill) in kinds {
            let (clients, refusal) = fill();
            let (count, memory) = (clients.len(), peer.memory("VmHWM"));
            println!("{wanted}: {count} clients, {} MiB at most", memory >> 20);
            assert!(refusal.contains("no memory for more") && (is_together || refusal.contains(wanted)), "{refusal}");
            assert!((is_together || count >= 8) && memory < 768 << 20);
            assert_serves_small_requests(peer);
            if is_together {
                together.push(clients);
            } else {
                drop(clients);
                wait("the release of the clients", || (charged_bytes(peer) < MIB as u64).then_some(()));
            }
        }
    }
}
