//! Jobs that have ended, jobs that have not, and the ids of their requests.

use serde_json::{Value, json};

use super::{csv, ends, key, note, numbers, open_at_recorded_time, with_key};
use crate::http::{Answer, ask};
use crate::mesh::{Mesh, Peer, said, wait};

#[test]
fn ended_jobs_keep_their_answers_and_errors() {
    let mesh = open_at_recorded_time();
    let (peer, other) = ends(&mesh);

    assert_eq!(
        peer.ok(&["job", "result", &id(&mesh, "long"), "--format", "csv"]),
        format!("value\n0\n{}", numbers(4999))
    );
    assert_eq!(peer.ok(&["job", "result", &id(&mesh, "reused")]), "3\n");
    let reused = other.shoal(&["run", "--reuse", "--input", "files/words.txt", "--map", "wc -l"]);
    assert!(String::from_utf8_lossy(&reused.stderr).contains("reused the results of 1 of 1"), "{reused:?}");
    assert_eq!(show(&mesh, "key")["key"], "writer");
    assert_eq!(show(&mesh, "cancelled")["state"], "cancelled");

    let error = |job: &str| show(&mesh, job)["error"].clone();
    assert_eq!([&error("no-table")["kind"], &error("no-table")["code"]], ["not_found", "undefined_table"]);
    assert_eq!([&error("division")["kind"], &error("division")["code"]], ["invalid", "division_by_zero"]);
    assert!(peer.fails(1, &["job", "result", &id(&mesh, "exit")]).contains("broken"));
    assert_eq!(error("repeat")["kind"], "unknown_outcome");
    peer.fails(3, &["job", "result", &id(&mesh, "repeat")]);

    peer.ok(&["job", "rm", &id(&mesh, "long")]);
    other.fails(1, &["job", "show", &id(&mesh, "long")]);
}

#[test]
fn a_repeated_request_returns_its_first_job_and_other_work_is_refused() {
    let mesh = open_at_recorded_time();
    let (peer, other) = ends(&mesh);
    let repeat = |name: &str, sql: &str| peer.ok(&["sql", "--detach", "--request-id", name, sql]).trim().to_owned();

    assert_eq!(repeat("plain", "INSERT INTO shop.loads VALUES (3)"), id(&mesh, "plain"));
    let script = "SET VARIABLE n = 5; BEGIN; INSERT INTO shop.loads SELECT getvariable('n'); COMMIT";
    assert_eq!(repeat("script", script), id(&mesh, "script"));
    let detached: Value = serde_json::from_slice(&insert_parameter(peer, "parameters&detach=true", 4).body).unwrap();
    assert_eq!(detached["id"], id(&mesh, "parameters"));
    let insert = ["sql", "--detach", "--request-id", "key", "INSERT INTO shop.loads VALUES (6)"];
    assert_eq!(said(&insert, with_key(peer, &key(&mesh, "writer", "token"), &insert)).trim(), id(&mesh, "key"));
    let upper = mesh.file("upper.sh", b"#!/bin/sh\ntr a-z A-Z\n");
    let run = ["run", "--input", "files/words.txt", "--reduce", "uniq", "--request-id"];
    let program = ["program", "--detach", "--file", &upper, "--map", "sh upper.sh", "--output", "files/upper/"];
    assert_eq!(peer.ok(&[&run[..], &program].concat()).trim(), id(&mesh, "program"));

    // The records of the old requests have expired, and only their tombstones are left.
    for name in ["plain", "old-plain"] {
        let refusal = other.fails(1, &["sql", "--request-id", name, "INSERT INTO shop.loads VALUES (9)"]);
        assert!(refusal.contains("request id"), "{refusal}");
    }
    assert_eq!(insert_parameter(other, "old-parameters", 9).status, 400);
    assert_eq!(insert_parameter(other, "old-parameters", 2).status, 200);
    other.ok(&["sql", "--request-id", "old-plain", "INSERT INTO shop.loads VALUES (1)"]);
    other.ok(&["rm", "-r", "files/old/"]);
    other.ok(&[&run[..], &["old-program", "--map", "tr a-z A-Z", "--output", "files/old/"]].concat());
    other.fails(1, &["cat", "files/old/part-00000.txt"]);

    // Removing a job rewrites its record as a tombstone.
    other.ok(&["job", "rm", &id(&mesh, "plain")]);
    assert_eq!(repeat("plain", "INSERT INTO shop.loads VALUES (3)"), id(&mesh, "plain"));
    assert_eq!(csv(other, "FROM shop.loads ORDER BY n"), format!("n\n{}", numbers(6)));
}

#[test]
fn unfinished_statements_commit_once() {
    let mesh = open_at_recorded_time();
    let (peer, other) = ends(&mesh);

    for job in ["running-insert", "planning-insert", "planning-script"] {
        peer.ok(&["job", "result", &id(&mesh, job)]);
    }
    assert!(peer.ok(&["job", "result", &id(&mesh, "running-query"), "--format", "csv"]).ends_with("\n1000\n"));
    let insert = "INSERT INTO shop.counts SELECT 'running', * FROM (SELECT count(DISTINCT n) FROM single.numbers)";
    other.ok(&["sql", "--request-id", "running-insert", insert]);
    assert_eq!(
        csv(other, "FROM shop.counts ORDER BY job"),
        "job,n\nbefore,0\nplanning,1000\nrunning,1000\nscript,1000\n"
    );
}

#[test]
fn other_unfinished_jobs_ask_to_be_submitted_again() {
    let mesh = open_at_recorded_time();
    for job in ["running-program", "running-output", "running-shipped"] {
        wait(&format!("the end of {job}"), || (show(&mesh, job)["state"] != "running").then_some(()));
        let result = mesh.peers[0].shoal(&["job", "result", &id(&mesh, job)]);
        assert!(String::from_utf8_lossy(&result.stderr).contains("submit it again"), "{job}: {result:?}");
        assert_eq!(show(&mesh, job)["state"], "failed");
    }
    mesh.peers[0].fails(1, &["cat", "files/never/part-00000.txt"]);
}

fn id(mesh: &Mesh, job: &str) -> String {
    note(mesh, &format!("job-{job}"))
}

fn show(mesh: &Mesh, job: &str) -> Value {
    mesh.peers[1].json(&["job", "show", &id(mesh, job), "--json"])
}

/// Sends a statement with a parameter, which the command line cannot.
fn insert_parameter(peer: &Peer, id_and_options: &str, n: u32) -> Answer {
    let request = json!({"sql": "INSERT INTO shop.loads VALUES ($1)", "params": [n]}).to_string();
    let path = format!("/v1/sql?request_id={id_and_options}");
    ask(&peer.gateway, "POST", &path, &["Accept: application/json"], request.as_bytes())
}
