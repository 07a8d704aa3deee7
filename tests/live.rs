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

#[test]
fn a_view_waits_for_a_quiet_input_until_its_source_may_be_idle() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let columns = "(id INT, at TIMESTAMP, WATERMARK FOR at AS at)";
    rows(
        peer,
        &format!(
            "CREATE SOURCE live.orders {columns}; CREATE SOURCE live.payments {columns};
             CREATE MATERIALIZED VIEW live.unpaid AS SELECT o.id, p.id AS paid FROM live.orders o LEFT JOIN live.payments p
             ON p.id = o.id AND p.at BETWEEN o.at AND o.at + INTERVAL '1 minute' EMIT ON WINDOW CLOSE;
             INSERT INTO live.payments VALUES (9, '2026-01-01 10:00:00');
             INSERT INTO live.orders VALUES (1, '2026-01-01 10:00:00'), (2, '2026-01-01 11:00:00')"
        ),
    );
    let waiting = || peer.json(&["health", "--json"])["waiting_views"]["live/unpaid"].as_str().map(str::to_owned);
    wait("the view to wait for payments", || waiting().filter(|input| input.contains("'live/payments'")));
    assert!(peer.ok(&["health"]).contains("the view 'live/unpaid' waits for 'live/payments'"));
    assert_eq!(rows(peer, "SELECT id FROM live.unpaid"), [""; 0]);

    assert!(peer.fails(1, &["sql", "ALTER SOURCE live.payments SET (retention = '1 day')"]).contains("no option"));
    rows(peer, "ALTER SOURCE live.payments SET (idle = '1 second')");
    wait("the first order", || (rows(peer, "SELECT id FROM live.unpaid") == ["1"]).then_some(()));
    assert!(peer.ok(&["sql", "SHOW CREATE SOURCE live.payments", "--format", "csv"]).contains("SET (idle"));
}

#[test]
fn concurrent_updates_of_a_keyed_source_all_count() {
    let mesh = Mesh::of(2);
    let peer = &mesh.peers[0];
    rows(peer, "CREATE SOURCE live.stock (item VARCHAR PRIMARY KEY, n INT); INSERT INTO live.stock VALUES ('tea', 0)");
    thread::scope(|scope| {
        for peer in mesh.peers.iter().cycle().take(4) {
            let statements =
                "UPDATE live.stock SET n = n + 1 WHERE item = 'tea'; INSERT INTO live.stock VALUES ('jam', 1)";
            scope.spawn(move || (0..5).for_each(|_| drop(rows(peer, statements))));
        }
    });
    assert_eq!(rows(peer, "FROM live.stock ORDER BY item"), ["jam,1", "tea,20"]);
}

#[test]
fn a_new_sink_refuses_a_table_with_rows_unless_they_are_to_stay() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    rows(peer, "CREATE SOURCE live.orders (id INT); CREATE TABLE lake.orders AS SELECT 1::INT AS id");
    let sink = "CREATE SINK live.archive FROM live.orders WITH (connector = 'delta', table = 'lake.orders'";
    assert!(peer.fails(1, &["sql", &format!("{sink})")]).contains("keep_rows"));
    rows(peer, &format!("{sink}, keep_rows = 'true'); INSERT INTO live.orders VALUES (2)"));
    wait("the new row", || (rows(peer, "FROM lake.orders ORDER BY id") == ["1", "2"]).then_some(()));
}
