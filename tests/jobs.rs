//! Jobs belong to the mesh: any peer takes, continues and answers for any job.

mod gate;
mod takeover;

use std::process::Command;

use serde_json::{Value, json};

use self::gate::Gate;
use crate::http::ask;
use crate::mesh::{Mesh, Peer, alone, complained, said, wait};
use crate::queries::begin;

/// Hours of work, if it were let.
const ENDLESS: &str = "SELECT count(*) FROM range(2000000) a, range(2000000) b WHERE a.value + b.value = 7";

fn csv(peer: &Peer, sql: &str) -> String {
    peer.ok(&["sql", sql, "--format", "csv"])
}

/// Runs a command with `--detach`, and returns the job's id.
fn detach(peer: &Peer, args: &[&str]) -> String {
    peer.ok(&[args, &["--detach"]].concat()).trim().to_owned()
}

fn show(peer: &Peer, id: &str) -> Value {
    peer.json(&["job", "show", id, "--json"])
}

#[test]
fn a_request_that_is_repeated_at_any_peer_is_one_job() {
    let mesh = Mesh::with(3, &["--allow-exec"]);
    let peers = &mesh.peers;
    let script = "CREATE TABLE shop.t AS SELECT 1 AS n; INSERT INTO shop.t VALUES (2); INSERT INTO shop.t VALUES (2)";
    let load = ["sql", script, "--request-id", "nightly load", "--format", "csv"];
    assert_eq!(peers[0].ok(&load), peers[1].ok(&load));
    assert_eq!(csv(&peers[2], "SELECT count(*) AS c, sum(n) AS s FROM shop.t"), "c,s\n3,5\n");
    peers[2].fails(1, &["sql", "DELETE FROM shop.t", "--request-id", "nightly load"]);
    assert_eq!(csv(&peers[2], "SELECT count(*) AS c FROM shop.t"), "c\n3\n");

    let query = ["sql", "SELECT 6 * 7 AS n", "--request-id", "q"];
    let id = detach(&peers[0], &query);
    assert_eq!(detach(&peers[1], &query), id);

    let gate = Gate::new(&mesh, 2, 2);
    let run = ["run", "--each", &gate.lines, "--output", "out/", "--request-id", "r", &gate.command];
    peers[0].ok(&run);
    peers[2].ok(&run);
    assert_eq!(gate.starts(), [1, 2]);

    // The same by HTTP.
    let headers = ["x-shoal: 1", "Accept: application/json"];
    let body = br#"{"sql": "SELECT 6 * 7 AS n"}"#;
    let accepted = ask(&peers[2].gateway, "POST", "/v1/sql?detach=true&request_id=q", &headers, body);
    assert_eq!((accepted.status, serde_json::from_slice(&accepted.body).ok()), (202, Some(json!({ "id": id }))));
    let result = ask(&peers[1].gateway, "GET", &format!("/v1/jobs/{id}/result"), &headers, b"");
    assert_eq!(serde_json::from_slice::<Value>(&result.body).unwrap()["rows"], json!([[42]]));
    assert_eq!(ask(&peers[1].gateway, "POST", "/v1/sql?timeout_s=-1", &headers, body).status, 400);
}

#[test]
fn a_job_that_is_removed_or_has_expired_is_gone_and_its_write_is_still_made_once() {
    let mesh = Mesh::of(2);
    let [first, second] = &mesh.peers[..] else { panic!("two peers") };
    let query = detach(first, &["sql", "SELECT md5(CAST(value AS VARCHAR)) FROM range(5000)"]);
    let create = ["sql", "CREATE TABLE shop.t AS SELECT 1 AS n", "--request-id", "create"];
    let write = detach(first, &create);
    for id in [&query, &write] {
        second.ok(&["job", "result", id]);
    }
    assert_eq!(second.json(&["job", "rm", &query, &write, "--json"]), json!({ "removed": [query, write] }));
    for (peer, id) in [(first, &query), (second, &write)] {
        assert!(!peer.ok(&["job", "ls"]).contains(id.as_str()));
        for command in ["show", "result", "rm"] {
            assert!(peer.fails(1, &["job", command, id]).contains("there is no job"), "{command}");
        }
    }
    second.ok(&create);

    // Its DELETE commits nothing at first, so no log could tell of it.
    let script = "DELETE FROM shop.t WHERE n = 2; INSERT INTO shop.t VALUES (2)";
    let load = ["sql", script, "--request-id", "load", "--keep", "0.001", "--format", "csv"];
    assert_eq!(first.ok(&load), second.ok(&load));
    assert_eq!(csv(first, "SELECT count(*) AS c, sum(n) AS s FROM shop.t"), "c,s\n2,3\n");

    let endless = detach(first, &["sql", ENDLESS]);
    assert!(second.fails(1, &["job", "rm", &endless]).contains("shoal job cancel"));
}

#[test]
fn a_job_ends_or_says_what_it_waits_for() {
    let mesh = Mesh::with(2, &["--allow-exec"]);
    let [first, second] = &mesh.peers[..] else { panic!("two peers") };
    assert!(first.fails(1, &["sql", ENDLESS, "--timeout", "0.3s"]).contains("timeout"));
    let wrong = detach(first, &["sql", "SELECT * FROM 'no/such.csv'"]);
    assert!(second.fails(1, &["job", "result", &wrong]).contains("no/such.csv"));
    assert!(second.ok(&["job", "why", &wrong]).contains("failed"));

    let gate = Gate::new(&mesh, 1, 0);
    let id = detach(first, &["run", "--each", &gate.lines, "--priority", "high", &gate.command]);
    let task = wait("the job to wait for its task", || {
        let why = second.json(&["job", "why", &id, "--json"]);
        why["waits"].as_array()?.iter().find(|wait| wait["kind"] == "task").cloned()
    });
    let words = format!("waits for task {} on peer-", task["task"].as_str().unwrap());
    assert!(second.ok(&["job", "why", &id]).contains(&words));
    assert_eq!((&show(second, &id)["priority"], &show(second, &id)["detached"]), (&json!(10), &json!(true)));

    // Those who only look on cancel nothing.
    for command in ["result", "watch"] {
        let onlooker = begin(second, &["job", command, &id]);
        show(second, &id);
        Command::new("kill").args(["-INT", &onlooker.id().to_string()]).status().unwrap();
        assert!(!onlooker.wait_with_output().unwrap().status.success());
    }
    gate.open_all();
    second.ok(&["job", "watch", &id]);
    assert_eq!(second.ok(&["job", "result", &id]), "1\n");

    let endless = detach(first, &["sql", ENDLESS]);
    second.ok(&["job", "cancel", &endless]);
    assert!(second.fails(1, &["job", "result", &endless]).contains("cancelled"));
    let script = detach(first, &["sql", "SELECT 1; SELECT 2 AS n"]);
    assert_eq!(second.ok(&["job", "result", &script, "--format", "csv"]), "n\n2\n");
    first.fails(2, &["sql", "--detach", "SELECT 1", "-o", "a.csv"]);
}

#[test]
fn without_a_mesh_a_job_has_a_timeout_and_cannot_be_detached() {
    let dir = tempfile::tempdir().unwrap();
    let refused = |code, args: &[&str]| complained(code, args, alone(dir.path(), args, Some(b"1\n")));
    assert!(refused(2, &["sql", "--detach", "SELECT 1"]).contains("shoal up"));
    assert!(refused(2, &["run", "--each", "-", "--request-id", "r", "echo {}"]).contains("shoal up"));
    assert!(refused(1, &["sql", "--timeout", "0.2", ENDLESS]).contains("timeout"));
    let args = ["sql", "--priority", "-5", "--format", "csv", "SELECT 1 AS n"];
    assert_eq!(said(&args, alone(dir.path(), &args, None)), "n\n1\n");
}
