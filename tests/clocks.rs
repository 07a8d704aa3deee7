//! A member with a wrong clock stamps and expires data by the members' median time.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::http::ask;
use crate::mesh::{Mesh, Peer, SECRET, run, said};

const SKEWED_CLOCK: &str = include_str!("skewed_clock.c");

#[test]
fn tables_and_streams_lose_nothing_to_a_clock_that_starts_ahead_and_then_jumps_back() {
    let mut mesh = Mesh::of(2);
    let link = add_skewed_member(&mut mesh, 400);
    let healthy = &mesh.peers[0];
    let sick = &mesh.peers[2];

    check_nothing_expires("ahead", healthy, sick);
    set_skew(&link, -400);
    check_nothing_expires("behind", sick, healthy);

    let findings = String::from_utf8(healthy.shoal(&["doctor"]).stdout).unwrap();
    assert!(findings.contains("the clock of sick is"), "{findings}");
}

#[test]
fn a_member_whose_clock_says_1970_takes_part() {
    let mut mesh = Mesh::of(2);
    let days = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() / 86_400;
    add_skewed_member(&mut mesh, -i32::try_from(days).unwrap());
    mesh.peers[2].ok(&["put", &mesh.file("content", b"written"), "b/x"]);
    assert_eq!(mesh.peers[0].ok(&["cat", "b/x"]), "written");
}

/// The runtime has a lint for this. The engine's exceptions store no time.
#[test]
fn the_engine_reads_the_wall_clock_in_one_place() {
    let node = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut paths = vec![node.join("sql"), node.join("servers/postgres"), node.join("spark")];
    let mut readers = Vec::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() && !path.ends_with("tests") {
            paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") && !path.ends_with("tests.rs") {
            let code = fs::read_to_string(&path).unwrap();
            if ["Utc::now", "Local::now", "SystemTime::now"].iter().any(|call| code.contains(call)) {
                readers.push(path.strip_prefix(&node).unwrap().display().to_string());
            }
        }
    }
    readers.sort();
    let allowed = [
        "spark/spark-functions/src/datetime/text.rs",
        "sql/arrow/src/wall_clock.rs",
        "sql/database/src/replication/wire.rs",
        "sql/engine/src/planner/program.rs",
    ];
    assert_eq!(readers, allowed, "use shoal_arrow::wall_clock");
}

/// The machine of `cleaner` shows a much later time than that of `writer`.
fn check_nothing_expires(schema: &str, writer: &Peer, cleaner: &Peer) {
    let sql = |peer: &Peer, text: &str| {
        let answer = peer.ok(&["sql", "--format", "csv", &text.replace('@', schema)]);
        answer.lines().last().unwrap_or_default().to_owned()
    };
    sql(writer, "CREATE TABLE @.t AS SELECT 1 AS k");
    sql(writer, "UPDATE @.t SET k = 2");
    sql(
        writer,
        "ALTER TABLE @.t SET TBLPROPERTIES ('shoal.autoVacuum' = 'true', \
         'delta.logRetentionDuration' = '30 days', 'delta.checkpointInterval' = '1')",
    );
    sql(writer, "CREATE TABLE @.dropped AS SELECT 3 AS k");
    sql(writer, "DROP TABLE @.dropped");
    sql(cleaner, "INSERT INTO @.t VALUES (4)");
    sql(cleaner, "VACUUM @.t");
    assert_eq!(sql(cleaner, "SELECT k FROM @.t VERSION AS OF 0"), "1", "old files and log entries stay");
    sql(cleaner, "UNDROP TABLE @.dropped");
    assert_eq!(sql(cleaner, "SELECT k FROM @.dropped"), "3");

    let mut session = json!("");
    for (peer, text) in [
        (writer, "CREATE TEMPORARY TABLE scratch AS SELECT 5 AS k"),
        (writer, "BEGIN"),
        (cleaner, "INSERT INTO @.t SELECT k FROM scratch"),
        (cleaner, "COMMIT"),
    ] {
        let request = json!({ "sql": text.replace('@', schema), "session": session }).to_string();
        let answer = ask(&peer.gateway, "POST", "/v1/sql", &["Accept: application/json"], request.as_bytes());
        let body: Value = serde_json::from_slice(&answer.body).unwrap();
        assert_eq!(answer.status, 200, "{text}: {body}");
        session = body["session"].clone();
    }
    assert_eq!(sql(writer, "SELECT sum(k) FROM @.t"), "11");

    // A row with the cleaner's time is within the writer's `max_ahead`.
    sql(writer, "CREATE SOURCE @.s (t TIMESTAMP, WATERMARK FOR t AS t) WITH (retention = '1 hour')");
    let row = format!(r#"{{"t": "{}"}}"#, sql(cleaner, "SELECT CAST(now() AS TIMESTAMP)"));
    let append = ["append", &format!("{schema}/s")];
    said(&append, run(&writer.gateway, &append, Some(row.as_bytes())));
    assert_eq!(sql(cleaner, "SELECT count(*) FROM @.s WHERE _at > t - INTERVAL '1 day'"), "1");
}

/// Adds the member `sick`, whose clock is `days` ahead. Returns the link that sets them.
fn add_skewed_member(mesh: &mut Mesh, days: i32) -> String {
    let source = mesh.file("clock.c", SKEWED_CLOCK.as_bytes());
    let library = mesh.path("libclock.so");
    assert!(Command::new("cc").args(["-shared", "-fPIC", "-o", &library, &source]).status().unwrap().success());
    let link = mesh.path("skew");
    set_skew(&link, days);
    let join = mesh.peers[0].address.clone();
    let environment = [("LD_PRELOAD", library.as_str()), ("SKEW_LINK", link.as_str())];
    mesh.peers.push(Peer::start_among(mesh.dir.path(), "sick", SECRET, &["--join", &join], &environment));
    mesh.settle();
    link
}

fn set_skew(link: &str, days: i32) {
    let next = format!("{link}.next");
    std::os::unix::fs::symlink(days.to_string(), &next).unwrap();
    fs::rename(next, link).unwrap();
}
