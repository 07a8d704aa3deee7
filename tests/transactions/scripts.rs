//! Scripts that the mesh runs without their client.

use std::process::Command;

use serde_json::json;

use super::{CREATE, ROWS, rows, wait_for_table};
use crate::http::ask;
use crate::mesh::{Mesh, Peer, wait};

fn detach(peer: &Peer, script: &str) -> String {
    peer.ok(&["sql", "--detach", script]).trim().to_owned()
}

#[test]
fn a_script_whose_coordinator_is_killed_goes_on_in_its_session_and_writes_once() {
    let mut mesh = Mesh::of(3);
    let inserts = "INSERT INTO t FROM one;".repeat(4);
    let script = format!(
        "{CREATE}; CREATE TABLE one AS FROM shop.t; USE shop; INSERT INTO t FROM one; BEGIN; UPDATE t SET n = n + 9;
         COPY (SELECT 1 AS n) TO 'shoal://marks/begun.csv'; {inserts} COMMIT; SELECT sum(n) AS total FROM t"
    );
    let id = detach(&mesh.peers[0], &script);
    wait_for_table(&mesh.peers[1], "'marks/begun.csv'");
    mesh.peers[0].kill();
    assert_eq!(mesh.peers[2].ok(&["job", "result", &id, "--format", "csv"]), "total\n24\n");
    assert_eq!(rows(&mesh.peers[1], "DESCRIBE HISTORY shop.t").as_array().unwrap().len(), 3);
}

#[test]
fn a_script_that_fails_or_is_cancelled_stops_and_leaves_its_transaction_undone() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let error_of = |id: &str| peer.fails(1, &["job", "result", id]);
    let error = error_of(&detach(peer, &format!("{CREATE};\nBEGIN; DELETE FROM shop.t;\nFROM shop.none; COMMIT")));
    assert!(error.contains("statement 4 (line 3), whose transaction is rolled back"), "{error}");
    assert!(error_of(&detach(peer, "DELETE FROM shop.t; BEGIN")).contains("nothing was run"));

    let endless = "SELECT count(*) FROM range(2000000) a, range(2000000) b WHERE a.value + b.value = 7";
    let id = detach(peer, &format!("BEGIN; DELETE FROM shop.t; {endless}; COMMIT"));
    let statement = wait("the endless statement", || {
        let jobs = peer.json(&["job", "ls", "--json"]);
        let found = jobs.as_array()?.iter().find(|job| job["title"].as_str().unwrap().trim().starts_with("SELECT"))?;
        found["id"].as_str().map(str::to_owned)
    });
    peer.ok(&["job", "cancel", &id]);
    assert!(error_of(&id).contains("cancelled"));
    let state = || peer.json(&["job", "show", &statement, "--json"])["state"].clone();
    wait("the statement to be cancelled", || (state() == "cancelled").then_some(()));
    assert_eq!(rows(peer, ROWS), json!([[1]]));
}

#[test]
fn a_script_whose_coordinator_freezes_in_its_commit_is_committed_behind_another_writer() {
    let mesh = Mesh::of(3);
    let each = |statement: &str| String::from_iter((0..6).map(|n| statement.replace('#', &n.to_string())));
    mesh.peers[0].ok(&["sql", &each("CREATE TABLE shop.t# (n BIGINT);")]);
    let id = detach(&mesh.peers[2], &format!("BEGIN; {} COMMIT", each("INSERT INTO shop.t# VALUES (1);")));
    let intent = "/v1/objects/shop/t0/_delta_log/00000000000000000001.json";
    // Without a pause, so that the commit is still under way.
    assert!((0..100_000).any(|_| ask(&mesh.peers[0].gateway, "GET", intent, &[], b"").status == 200));
    assert!(Command::new("kill").args(["-STOP", &mesh.peers[2].pid().to_string()]).status().unwrap().success());

    mesh.peers[0].ok(&["sql", "INSERT INTO shop.t0 VALUES (2)"]);
    mesh.peers[0].ok(&["job", "result", &id]);
    assert_eq!(rows(&mesh.peers[1], "SELECT n FROM shop.t0 ORDER BY n"), json!([[1], [2]]));
    assert_eq!(rows(&mesh.peers[1], "SELECT n FROM shop.t5"), json!([[1]]));
}
