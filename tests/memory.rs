//! Queries and uploads that are too large for a peer do not end the peer.

#[cfg(feature = "postgres")]
mod slow_clients;

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Stdio;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use arrow::ipc::reader::StreamReader;

use crate::http::ask;
use crate::mesh::{Mesh, PATIENCE, Peer, SECRET, isolated};

const MIB: usize = 1 << 20;

/// Sends the head of a request whose body has `bytes`.
fn begin_upload(peer: &Peer, method: &str, path: &str, bytes: usize) -> TcpStream {
    let (host, mut socket) = (&peer.gateway, TcpStream::connect(&peer.gateway).unwrap());
    socket.set_write_timeout(Some(PATIENCE)).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let head = format!("{method} {path} HTTP/1.1\r\nHost: {host}\r\nx-shoal: 1\r\nContent-Length: {bytes}\r\n\r\n");
    socket.write_all(head.as_bytes()).unwrap();
    socket
}

#[test]
fn stalled_uploads_neither_fill_the_memory_nor_hold_up_another() {
    let mesh = Mesh::with(1, &["--memory", "512MiB"]);
    let peer = &mesh.peers[0];
    let content: Vec<u8> = (0..=250).collect::<Vec<u8>>().repeat(20 * MIB / 251);
    let (first, rest) = content.split_at(15 * MIB);
    // 720 MiB, of which no chunk is complete. Half of them are appends.
    let stall = |number: usize| {
        let method = ["PUT", "POST"][number % 2];
        let mut socket = begin_upload(peer, method, &format!("/v1/objects/b/{number}"), content.len());
        socket.write_all(first).unwrap();
        socket
    };
    let stalled: Vec<TcpStream> = (0..48).map(stall).collect();
    assert!(ask(&peer.gateway, "PUT", "/v1/objects/b/quick", &[], &content).status < 300);
    for mut socket in &stalled[44..] {
        socket.write_all(rest).unwrap();
        let mut status = String::new();
        BufReader::new(socket).read_line(&mut status).unwrap();
        assert!(status.starts_with("HTTP/1.1 20"), "{status}");
    }
    assert!(peer.memory("VmHWM") < 512 << 20, "{}", peer.memory("VmHWM"));
    for name in ["quick", "46", "47"] {
        assert!(ask(&peer.gateway, "GET", &format!("/v1/objects/b/{name}"), &[], b"").body == content, "{name}");
    }
}

#[test]
#[ignore = "slow: fills the memory of a peer"]
fn a_query_too_large_for_a_peer_fails_by_name_and_works_as_the_hint_says() {
    let mesh = Mesh::with(1, &["--memory", "512MiB"]);
    let peer = &mesh.peers[0];
    // 300 MB of groups.
    let sql = "SELECT count(*) AS n FROM (SELECT DISTINCT value || repeat('x', 500) FROM generate_series(1, 600000))";
    let error = peer.fails(1, &["sql", sql]);
    assert!(error.contains("out of memory") && error.contains("--task-memory 64MiB"), "{error}");
    assert_eq!(peer.ok(&["sql", "--format", "csv", "--task-memory", "64MiB", sql]), "n\n600000\n");
    assert!(peer.memory("VmHWM") < 512 << 20, "{}", peer.memory("VmHWM"));
}

/// The kernel refuses the peer any memory beyond the cap, which ends it.
#[cfg(target_os = "linux")]
#[test]
fn a_peer_under_a_cap_outlives_uploads_functions_and_files_that_want_gigabytes() {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};

    let dir = tempfile::tempdir().unwrap();
    // The cap counts what is reserved, and the allocator would reserve 1 GiB at a time.
    let (options, allocator) = (["--new", "--memory", "512MiB"], [("MIMALLOC_ARENA_RESERVE", "32MiB")]);
    let peer = Peer::start_among(dir.path(), "capped", SECRET, &options, &allocator);
    let mesh = Mesh { peers: vec![peer], dir };
    mesh.settle();
    let peer = &mesh.peers[0];
    // So it also counts the stacks of threads that start later.
    let cap = Some(peer.memory("VmData") + (1 << 30));
    prlimit(Pid::from_raw(peer.pid() as i32), Resource::Data, Rlimit { current: cap, maximum: cap }).unwrap();

    // 1,000 NULLs of a type of 100 MB.
    let schema = br#"{"type":"record","name":"r","fields":[{"name":"v","type":["null",{"type":"fixed","name":"f","size":100000000}]}]}"#;
    let length = [(schema.len() << 1) as u8 | 0x80, (schema.len() >> 6) as u8];
    let parts: [&[u8]; 7] =
        [b"Obj\x01\x02\x16avro.schema", &length, schema, &[0; 17], b"\xd0\x0f\xd0\x0f", &[0; 1000], &[0; 16]];
    peer.ok(&["put", &mesh.file("t.avro", &parts.concat()), "b/"]);
    let members: Vec<String> = (0..900).map(|at| format!(r#""m{at}":1"#)).collect();
    let json = format!("{{\"v\":[{{{}}}{}]}}\n", members.join(","), ",{}".repeat(500_000));
    peer.ok(&["put", &mesh.file("t.json", json.as_bytes()), "b/"]);

    let piece = vec![7; 15 * MIB];
    let stall = |number: usize| {
        let mut socket = begin_upload(peer, "PUT", &format!("/v1/objects/b/{number}"), 2 * piece.len());
        socket.write_all(&piece).unwrap();
        socket
    };
    let _stalled: Vec<TcpStream> = (0..32).map(stall).collect();
    for (sql, wanted) in [
        ("SELECT length(replace(repeat('a', 60000), 'a', repeat('b', 60000)))", "the limit is 64 MiB"),
        ("SELECT count(v) FROM 'b/t.avro'", "a row takes more than 64 MiB"),
        ("SELECT count(v) FROM 'b/t.json'", "take more than 64 MiB"),
    ] {
        let error = peer.fails(1, &["sql", sql]);
        assert!(error.contains(wanted), "{sql}: {error}");
    }
    assert_eq!(peer.ok(&["sql", "--format", "csv", "SELECT 1 AS n"]), "n\n1\n");
    assert!(peer.memory("VmHWM") < 512 << 20, "{}", peer.memory("VmHWM"));
}

#[test]
fn a_large_answer_leaves_as_it_is_made_and_outlives_a_holder() {
    let mut mesh = Mesh::with(3, &["--slots", "1"]);
    // Twelve partitions of 17 MB.
    let part =
        |part| format!("SELECT {part} AS part, repeat('x', 100000) || value AS text FROM generate_series(1, 170)");
    let sql = (0..12).map(part).collect::<Vec<_>>().join(" UNION ALL ");
    let mut command = isolated(env!("CARGO_BIN_EXE_shoal"));
    command.args(["sql", "--peer", &mesh.peers[0].gateway, "--format", "arrow", &sql]);
    let mut client = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut batches = StreamReader::try_new_buffered(client.stdout.take().unwrap(), None).unwrap().map(Result::unwrap);
    let first = batches.next().unwrap();
    let stage = &mesh.peers[0].json(&["job", "ls", "--json"])[0]["stages"][0];
    assert!(stage["tasks"] == 12 && stage["done"].as_u64().unwrap() <= 7, "{stage}");
    mesh.peers[2].kill();
    let parts = |batch: RecordBatch| batch.column(0).as_primitive::<Int64Type>().values().to_vec();
    let parts: Vec<i64> = [first].into_iter().chain(batches).flat_map(parts).collect();
    assert!(client.wait().unwrap().success() && parts.into_iter().eq((0..12).flat_map(|part| [part; 170])));
}
