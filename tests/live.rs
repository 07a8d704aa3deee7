//! A view is right at every read, and emits each window once, while its keepers are killed.

use std::ops::Range;
use std::thread;

use serde_json::Value;

use crate::mesh::{Mesh, Peer, run, said, wait};

/// Event `n` happens `n` seconds after midnight. An append has five, and a window ten.
const APPEND_EVENTS: u64 = 5;

const SOURCE: &str = "CREATE SOURCE 'live/events' (kind BIGINT, n BIGINT, at TIMESTAMP, \
                      WATERMARK FOR at AS at - INTERVAL '2 seconds') WITH (idle = '1 hour')";
const TOTALS: &str = "CREATE MATERIALIZED VIEW 'live/totals' AS \
                      SELECT kind, count(*) AS events, sum(n) AS total FROM 'live/events' GROUP BY kind";
const WINDOWS: &str = "CREATE MATERIALIZED VIEW 'live/windows' AS \
                       SELECT window_end, min(n) AS least, count(*) AS events \
                       FROM TUMBLE('live/events', at, INTERVAL '10 seconds') GROUP BY window_end EMIT ON WINDOW CLOSE";

fn rows(peer: &Peer, sql: &str) -> Vec<String> {
    peer.ok(&["sql", sql, "--format", "csv"]).lines().skip(1).map(str::to_owned).collect()
}

fn events(events: Range<u64>) -> String {
    let line = |n| format!("{{\"kind\":{},\"n\":{n},\"at\":\"2026-01-01T00:{:02}:{:02}\"}}\n", n % 3, n / 60, n % 60);
    events.map(line).collect()
}

/// Sends an append until it is acknowledged. Its id makes that safe.
fn append(gateway: &str, number: u64) {
    let (id, body) = (format!("{:032x}", number + 1), events(number * APPEND_EVENTS..(number + 1) * APPEND_EVENTS));
    let args = ["append", "live/events", "--id", &id];
    wait("an append", || run(gateway, &args, Some(body.as_bytes())).status.success().then_some(()));
}

/// Both views must be what the first `appends` give.
fn check_views(peer: &Peer, appends: u64) {
    let count = appends * APPEND_EVENTS;
    let total = |kind| {
        let ours = (kind..count).step_by(3);
        format!("{kind},{},{}", ours.clone().count(), ours.sum::<u64>())
    };
    assert_eq!(rows(peer, "SELECT * FROM 'live/totals' ORDER BY kind"), [0, 1, 2].map(total));
    let closed: Vec<String> = (0..(count - 3) / 10).map(|window| format!("{},10", window * 10)).collect();
    assert_eq!(rows(peer, "SELECT least, events FROM live.windows ORDER BY window_end"), closed);
}

fn caught_up(peer: &Peer, view: &str) -> Value {
    wait(&format!("{view} to catch up"), || {
        Some(peer.json(&["stat", view, "--json"])).filter(|it| it["behind_rows"] == 0)
    })
}

fn keeper_of(mesh: &Mesh, view: &str) -> usize {
    let keeper = mesh.peers[0].json(&["stat", view, "--json"])["keeper"].clone();
    let status = mesh.peers[0].status().unwrap();
    let member = status["members"].as_array().unwrap().iter().find(|member| member["id"] == keeper).unwrap();
    mesh.peers.iter().position(|peer| member["name"] == peer.name.as_str()).unwrap()
}

#[test]
fn views_stay_right_while_their_keepers_are_killed() {
    let mut mesh = Mesh::of(3);
    for statement in [SOURCE, TOTALS, WINDOWS] {
        mesh.peers[0].ok(&["sql", statement]);
    }
    let mut appends = 0;
    for view in ["live/totals", "live/windows"] {
        let keeper = keeper_of(&mesh, view);
        let [one, other] = [1, 2].map(|step| (keeper + step) % 3);
        let gateway = mesh.peers[one].gateway.clone();
        (appends..appends + 4).for_each(|number| append(&gateway, number));
        check_views(&mesh.peers[keeper], appends + 4);
        thread::scope(|scope| {
            append(&gateway, appends + 4);
            scope.spawn(|| (appends + 5..appends + 10).for_each(|number| append(&gateway, number)));
            mesh.peers[keeper].kill();
        });
        // A request that is sent again, to another peer, adds nothing.
        append(&mesh.peers[other].gateway, appends);
        appends += 10;
        check_views(&mesh.peers[other], appends);
        caught_up(&mesh.peers[one], view);
        check_views(&mesh.peers[one], appends);
        mesh.restart(keeper);
        mesh.settle();
    }

    let peer = &mesh.peers[0];
    caught_up(peer, "live/windows");
    let emitted = peer.ok(&["tail", "live/windows", "--after", "0"]);
    let least = |line| serde_json::from_str::<Value>(line).unwrap()["least"].as_u64().unwrap();
    let mut emitted: Vec<u64> = emitted.lines().map(least).collect();
    emitted.sort_unstable();
    assert_eq!(emitted, Vec::from_iter((0..90).step_by(10)));
    assert_eq!(rows(peer, "SELECT count(*), count(DISTINCT n) FROM 'live/events'"), ["100,100"]);
    assert!(!peer.ok(&["job", "ls"]).contains("a step of"));

    // A late row counts in the open view, and is set aside by the closing one.
    let args = ["append", "live/events"];
    said(&args, run(&peer.gateway, &args, Some(events(4..5).as_bytes())));
    assert_eq!(rows(peer, "SELECT sum(events) FROM 'live/totals'"), ["101"]);
    assert_eq!(caught_up(peer, "live/windows")["late_rows"], 1);

    let file = mesh.file("file", b"bytes");
    for args in [&["put", &file, "live/events"][..], &["cat", "live/events"], &["cp", "live/events", "live/copy"]] {
        assert!(peer.fails(1, args).contains("is a source"), "{args:?}");
    }
    assert!(peer.fails(1, &["rm", "live/events"]).contains("is read by"));
    peer.ok(&["mv", "live/totals", "live/sums"]);
    assert_eq!(rows(peer, "SELECT sum(events) FROM 'live/sums'"), ["101"]);
    for name in ["live/sums", "live/windows", "live/events"] {
        assert!(peer.ok(&["ls", "live/"]).contains(&name[5..]));
        peer.ok(&["rm", name]);
    }
    assert_eq!(peer.json(&["streams", "--json"]).to_string().matches("live/").count(), 0);
}

#[test]
fn a_view_keeps_the_schema_zone_variables_and_macros_of_its_session() {
    let mesh = Mesh::of(1);
    let script = "USE live; SET TimeZone = 'Asia/Tokyo'; SET VARIABLE least = 1; CREATE MACRO twice(x) AS 2 * x; \
                  CREATE MATERIALIZED VIEW hours AS SELECT hour(to_timestamp(n)) AS h, sum(twice(n)) AS total \
                  FROM events WHERE n > getvariable('least') GROUP BY ALL; DROP MACRO twice";
    for statement in [SOURCE, script] {
        mesh.peers[0].ok(&["sql", statement]);
    }
    append(&mesh.peers[0].gateway, 0);
    caught_up(&mesh.peers[0], "live/hours");
    assert_eq!(rows(&mesh.peers[0], "FROM live.hours"), ["9,18"]);
}
