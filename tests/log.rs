//! A peer lives on without whoever reads its log.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use crate::mesh::{SECRET, SHOAL, isolated, run, said, wait};

// It panicked at its next line once the other end of the pipe was closed, and
// ended with the terminal.
#[test]
fn a_peer_outlives_the_reader_of_its_log_and_its_terminal() {
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path().join("peer");
    let mut peer = isolated(SHOAL)
        .args(["up", "--new", "--no-mdns", "--listen", "127.0.0.1:0", "--gateway", "127.0.0.1:0", "--dir"])
        .arg(&home)
        .env("SHOAL_SECRET", SECRET)
        // Each request is logged.
        .env("RUST_LOG", "debug")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut log = BufReader::new(peer.stderr.take().unwrap());
    let mut line = String::new();
    while !line.contains("gateway  http://") {
        line.clear();
        assert!(log.read_line(&mut line).unwrap() > 0, "it ended at once");
    }
    let gateway = line.rsplit_once("http://").unwrap().1.trim().to_owned();
    drop(log);
    let signal = |signal: &str| Command::new("kill").args([signal, &peer.id().to_string()]).status().unwrap();
    signal("-HUP");
    for n in 0..3 {
        said(&["append"], run(&gateway, &["append", "-", "b/x.txt"], Some(format!("{n}\n").as_bytes())));
    }
    assert_eq!(said(&["cat"], run(&gateway, &["cat", "b/x.txt"], None)), "0\n1\n2\n");
    signal("-TERM");
    let status = wait("the peer to stop", || peer.try_wait().unwrap());
    assert_eq!(status.code(), Some(0), "it stops as it does with a log");
}
