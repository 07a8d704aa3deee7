//! The live page, in a browser, and the answers that it is made of.

mod plan;
mod usage;

use serde_json::{Value, json};

use crate::browser::Browser;
use crate::http::ask;
use crate::mesh::{Mesh, Peer, SECRET, wait};

fn rows(peer: &Peer, sql: &str) -> (u16, Value) {
    let body = json!({ "sql": sql }).to_string();
    let answer = ask(&peer.gateway, "POST", "/v1/sql", &["Accept: application/json"], body.as_bytes());
    (answer.status, serde_json::from_slice(&answer.body).unwrap())
}

/// The JSON that a route answers with.
fn get(peer: &Peer, path: &str) -> Value {
    let answer = ask(&peer.gateway, "GET", path, &["Accept: application/json"], b"");
    assert_eq!(answer.status, 200, "{path}: {}", String::from_utf8_lossy(&answer.body));
    serde_json::from_slice(&answer.body).unwrap()
}

#[test]
fn an_answer_comes_as_json_rows_that_say_what_is_left_out() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let sql = "SELECT 1 AS a, 9007199254740993 AS b, CAST(1.10 AS DECIMAL(5,2)) AS c, 'ä\"<b>' AS d, NULL AS e, \
               true AS f, DATE '2026-01-02' AS g, [1, 2] AS h, 0.1 AS i, CAST('NaN' AS DOUBLE) AS j";
    let (status, answer) = rows(peer, sql);
    assert_eq!(status, 200, "{answer}");
    let row = json!([1, "9007199254740993", "1.10", "ä\"<b>", null, true, "2026-01-02", [1, 2], 0.1, "NaN"]);
    assert_eq!(answer["rows"], json!([row]));
    assert_eq!((&answer["cut"], &answer["total"]), (&false.into(), &1.into()));
    assert_eq!((&answer["columns"][0]["name"], &answer["columns"][0]["numeric"]), (&"a".into(), &true.into()));

    let (_, many) = rows(peer, "SELECT value FROM range(3000) ORDER BY value");
    assert_eq!((many["rows"].as_array().unwrap().len(), &many["rows"][999][0]), (1000, &999.into()));
    assert_eq!((&many["cut"], &many["total"], &many["job"]["state"]), (&true.into(), &3000.into(), &"done".into()));

    let (status, none) = rows(peer, "SELECT value FROM range(5) WHERE value > 7");
    assert_eq!((status, &none["rows"], &none["columns"][0]["name"]), (200, &json!([]), &"value".into()));
    let (status, wrong) = rows(peer, "SELECT valu FROM range(5)");
    assert_eq!(status, 400);
    let message = wrong["error"]["message"].as_str().unwrap();
    assert!(message.contains("(line 1, column 8)"), "the page selects that place: {message}");
}

fn page_of(peer: &Peer) -> String {
    format!("http://{}/", peer.gateway)
}

#[test]
#[ignore = "needs chromedriver"]
fn a_browser_shows_members_jobs_and_objects_and_strangers_words_as_text() {
    let browser = Browser::start();
    let mesh = Mesh::of(3);
    let peer = &mesh.peers[0];
    let file = mesh.file("x.csv", b"city,<i>fare</i>\nUlm,<script>4</script>\nRome,<img src=x>\n");
    peer.ok(&["put", &file, "b/<img src=x onerror=alert(1)>.csv"]);
    peer.ok(&["sql", "SELECT count(*) AS n FROM 'b/' -- <b>"]);

    browser.open(&page_of(peer));
    browser.reads("#peers", &["peer-1", "this peer", "peer-2", "peer-3", "33.3%"]);
    browser.reads("#figures", &["3 of 3", "complete"]);
    browser.reads("#latest", &["done", "SELECT count(*) AS n FROM 'b/' -- <b>", "1 row"]);

    browser.click("nav a[href='#objects']");
    browser.click("#object-list a");
    browser.reads("#object-list", &["<img src=x onerror=alert(1)>.csv"]);
    browser.click("#object-list a");
    browser.reads("#object", &["2 rows", "<i>fare</i>", "<script>4</script>", "<img src=x>"]);
    assert_eq!(browser.value("document.querySelectorAll('#objects img, #objects script').length"), 0);

    browser.click("nav a[href='#jobs']");
    browser.reads("#job-list", &["SELECT count(*) AS n FROM 'b/' -- <b>", "done"]);
}

#[test]
#[ignore = "needs chromedriver"]
fn the_page_asks_for_another_key_when_its_own_is_refused_and_shows_what_that_may_see() {
    let browser = Browser::start();
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    for name in ["mine/x.csv", "theirs/x.csv"] {
        peer.ok(&["put", &mesh.file("x.csv", b"a\n1\n"), name]);
    }
    let key = peer.ok(&["key", "new", "ada", "--bucket", "mine"]);
    browser.open(&page_of(peer));
    browser.value("sessionStorage.setItem('key', 'stale')");
    browser.reads("#key-form", &["This peer wants a key", "what was given as a key is none"]);
    browser.write("#key", key.trim());
    browser.click("#key-form button");
    browser.reads("#figures", &["1 of 1", "shown to admin keys"]);
    browser.click("nav a[href='#objects']");
    assert!(!browser.reads("#object-list", &["mine"]).contains("theirs"));
}

#[test]
#[ignore = "needs chromedriver"]
fn sql_on_the_page_gives_a_table_a_chart_and_the_place_of_an_error() {
    let browser = Browser::start();
    let mesh = Mesh::of(1);
    browser.open(&format!("{}#sql", page_of(&mesh.peers[0])));
    browser
        .write("#statement", "SELECT value AS day, value * 2 AS twice FROM range(2000) ORDER BY day\u{e009}\u{e007}");
    browser.reads("#answer", &["the first 1,000 of 2,000 rows", "day", "1998"]);
    browser.click("#answer button");
    assert!(browser.value("document.querySelector('#answer canvas').clientHeight").as_u64() > Some(100));
    browser.click("#answer a[href^='#jobs/']");
    browser.reads("#job", &["done", "2,000 rows"]);

    browser.click("nav a[href='#sql']");
    browser.value("document.getElementById('statement').value = ''");
    browser.write("#statement", "SELECT 1,\n  valu FROM range(5)");
    browser.click("#run");
    browser.reads("#answer", &["valu", "(line 2, column 3)"]);
    assert_eq!(browser.value("getSelection().toString()"), "valu");
}

#[test]
#[ignore = "needs chromedriver"]
fn a_table_that_is_made_on_the_page_is_listed_with_its_columns_as_text() {
    let browser = Browser::start();
    let mesh = Mesh::of(1);
    browser.open(&format!("{}#sql", page_of(&mesh.peers[0])));
    browser.write("#statement", r#"CREATE TABLE shop.orders COMMENT '<img src=x>' AS SELECT 7 AS "<i>n""#);
    browser.click("#run");
    browser.reads("#answer", &["inserted", "shop.orders"]);

    browser.click("nav a[href='#tables']");
    browser.reads("#table-list", &["shop.orders", "table", "<img src=x>"]);
    browser.click("#table-list a");
    browser.reads("#table", &["<i>n", "BIGINT"]);
    assert_eq!(browser.value("document.querySelectorAll('#tables img, #tables i').length"), 0);
    browser.click("#table a:last-child");
    browser.click("#run");
    browser.reads("#answer", &["<i>n", "7"]);
}

#[test]
#[ignore = "needs chromedriver"]
fn the_page_goes_on_with_another_peer_when_its_own_dies() {
    let browser = Browser::start();
    let mut mesh = Mesh::of(3);
    browser.open(&format!("{}#sql", page_of(&mesh.peers[0])));
    browser.reads("#here", &["peer-1"]);
    browser.write("#statement", "SELECT 'half a thought");
    mesh.peers[0].kill();
    browser.reads("#banner", &["peer-1 does not answer any more. This page goes on with peer-"]);
    assert_eq!(
        browser.value("location.hash + document.getElementById('statement').value"),
        "#sqlSELECT 'half a thought"
    );
    browser.click("nav a[href='#mesh']");
    browser.reads("#peers", &["peer-1", "dead"]);
    browser.reads("#figures", &["2 of 3"]);

    // With nobody left it keeps what it showed, and goes on when a peer is back.
    let last = browser.reads("#here", &["seen by peer-"]).replace("seen by ", "");
    mesh.peers.iter_mut().for_each(Peer::kill);
    browser.reads("#banner", &[&last, "does not answer. What you see is as it was"]);
    browser.reads("#peers", &["peer-1", "peer-2", "peer-3"]);
}

#[test]
#[ignore = "needs chromedriver"]
fn every_part_of_the_page_fits_a_phone_and_a_desk_in_both_themes() {
    let browser = Browser::start();
    let mesh = Mesh::of(3);
    let peer = &mesh.peers[0];
    let rows: String = (0..40).map(|n| format!("a long name of a city {n},{n},{}\n", "wide ".repeat(30))).collect();
    let file = mesh.file("x.csv", format!("city,fare,note\n{rows}").as_bytes());
    let name = format!("b/{}.csv", "long-name-".repeat(12));
    peer.ok(&["put", &file, &name]);
    peer.ok(&["sql", "SELECT city, sum(fare) AS fares FROM 'b/' GROUP BY city ORDER BY fares"]);
    browser.open(&page_of(peer));
    browser.reads("#latest", &["40 rows"]);
    for (device, width, height) in [("phone", 360, 740), ("desk", 1280, 900)] {
        browser.resize(width, height);
        for theme in ["light", "dark"] {
            browser.prefer(theme);
            let object = format!("objects/{}", name.replace('/', "%2F"));
            for (part, at) in [("mesh", "mesh"), ("jobs", "jobs"), ("objects", &*object), ("sql", "sql")] {
                browser.value(&format!("location.hash = '{at}'"));
                let ready = if part == "objects" { ("#object", "first 20 rows") } else { ("nav [aria-current]", "") };
                browser.reads(ready.0, &[ready.1]);
                browser.picture(&format!("page-{part}-{device}-{theme}.png"));
                let fits = browser.value("document.documentElement.scrollWidth <= innerWidth");
                assert_eq!(fits, true, "{part} is wider than a {device}");
            }
        }
    }
}

/// Members as `GET /v1/status` has them; peer 2 is dead.
fn members(count: usize) -> Value {
    let member = |number: usize| {
        json!({
            "id": format!("id-{number}"), "name": format!("peer-{number}"), "self": number == 1, "zone": "z",
            "state": if number == 2 { "dead" } else { "alive" }, "stopped": false, "share": 1.0 / count as f64,
            "slots": 2, "since_seconds": 5.0, "version": "0", "pid": null, "gateway": null,
        })
    };
    (1..=count).map(member).collect()
}

#[test]
#[ignore = "needs chromedriver"]
fn retries_deaths_and_stragglers_of_a_job_are_told_in_words() {
    let browser = Browser::start();
    let mesh = Mesh::of(1);
    browser.open(&page_of(&mesh.peers[0]));
    let started = |at: u64, attempt: &str, peer: &str| json!({ "at_ms": at, "event": "started", "attempt": attempt, "peer": peer });
    let finished = |at: u64, attempt: &str, took: u64| json!({ "at_ms": at, "event": "finished", "attempt": attempt, "peer": "", "rows": 1, "elapsed_ms": took });
    let events = json!([
        started(1000, "0.0#0", "id-1"),
        started(1000, "0.1#0", "id-1"),
        started(1000, "0.2#0", "id-2"),
        started(1000, "0.3#0", "id-3"),
        finished(2000, "0.0#0", 1000),
        { "at_ms": 2000, "event": "attempt_failed", "attempt": "0.1#0", "peer": "id-1", "error": { "message": "<b>no room</b>" } },
        { "at_ms": 2500, "event": "peer_lost", "peer": "id-2", "running": ["0.2#0"], "outputs": [] },
        started(2500, "0.1#1", "id-3"),
        started(2500, "0.2#1", "id-1"),
        finished(3500, "0.1#1", 1000),
        finished(3500, "0.2#1", 1000),
    ]);
    let job = json!({
        "id": "j", "title": "SELECT 1", "state": "running", "submitted_ms": 1000, "elapsed_ms": 9000, "rows": null,
        "stages": [{ "title": "scan", "tasks": 4, "running": 1, "done": 3, "reruns": 2 }], "events": events,
        "scanned_local_bytes": 0, "scanned_remote_bytes": 0, "fetched_bytes": 0,
        "waits": [{ "kind": "slot", "message": "a slot on <i>peer-3</i>", "hint": "" }],
    });
    let told = browser.value(&format!(
        "import('/page/jobs.js').then((jobs) => {{
            const panel = document.getElementById('latest');
            jobs.drawJob(panel, {job}, {{ status: {{ members: {} }} }}, '');
            return panel.innerText;
        }})",
        members(3)
    ));
    let told = told.as_str().unwrap();
    for words in [
        "3 of 4 tasks · 1 running · 2 run again · 9.0 s · about 3.0 s left",
        "waits for a slot on <i>peer-3</i>",
        "peer-2 was gone after 1.5 s: what 1 task did there was lost",
        "task 0.1#0 on peer-1 failed and was run again: <b>no room</b>",
        "task 0.3#0 on peer-3 has taken 9.0 s, most others of its stage 1.0 s",
    ] {
        assert!(told.contains(words), "{words} is not in: {told}");
    }
}

#[test]
#[ignore = "needs chromedriver"]
fn of_a_thousand_peers_those_that_are_not_well_come_first_and_each_can_be_found() {
    let browser = Browser::start();
    let mesh = Mesh::of(1);
    browser.open(&page_of(&mesh.peers[0]));
    let seen = browser.value(&format!(
        "import('/page/mesh.js').then((mesh) => {{
            const status = {{ members: {}, notices: [], moving: null, layout: {{ replicas: 3 }} }};
            const [rows, find] = [document.querySelector('#peers tbody').rows, document.getElementById('peers-find')];
            mesh.draw({{ status, jobs: [], details: new Map() }});
            const all = [rows.length, rows[0].innerText, document.getElementById('swarm').clientHeight > 50];
            find.value = 'peer-777';
            find.oninput();
            return [...all, rows.length, rows[0].innerText];
        }})",
        members(1000)
    ));
    assert_eq!((&seen[0], &seen[2], &seen[3]), (&100.into(), &true.into(), &1.into()));
    assert!(
        seen[1].as_str().unwrap().starts_with("peer-2") && seen[4].as_str().unwrap().starts_with("peer-777"),
        "{seen}"
    );
}

#[test]
#[ignore = "needs chromedriver"]
fn a_guest_is_marked_and_counted_apart_and_not_missed() {
    let browser = Browser::start();
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let mut guest = Peer::start(mesh.dir.path(), "laptop", SECRET, &["--guest", "--join", &peer.address]);
    browser.open(&page_of(peer));
    browser.reads("#peers tbody tr:last-child", &["laptop", "guest", " core"]);
    browser.reads("#figures", &["1 of 1", "alive, and 1 guest"]);
    guest.kill();
    let alive = "document.querySelector('#figures div').innerText";
    wait("the guest to be gone", || (!browser.value(alive).to_string().contains("guest")).then_some(()));
    browser.reads("#figures div:first-child:not(.warn)", &["1 of 1"]);
}

#[test]
#[ignore = "needs chromedriver"]
fn a_browser_shows_the_rows_of_a_view_as_they_change() {
    let browser = Browser::start();
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    peer.ok(&["sql", "CREATE SOURCE live.bids (item VARCHAR)"]);
    peer.ok(&[
        "sql",
        "CREATE MATERIALIZED VIEW live.board AS SELECT item, count(*) * 111 AS n FROM live.bids GROUP BY 1",
    ]);
    let file = mesh.file("bid.csv", b"item\n<b>piano</b>\n");
    browser.open(&format!("{}#streams/live%2Fboard", page_of(peer)));
    browser.reads("#stream-list", &["live/bids", "source", "live/board", "view"]);
    for shown in ["111", "222"] {
        peer.ok(&["append", &file, "live/bids"]);
        browser.reads("#stream .rows", &["<b>piano</b>", shown]);
    }
}
