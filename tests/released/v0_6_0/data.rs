//! Objects, tables, streams and actors. The same checks run on the data directories and on a restored backup.

use object_store::aws::AmazonS3Builder;
use object_store::{Attribute, GetOptions, ObjectStore};
use serde_json::{Value, json};

use super::{csv, ends, find, key, note, numbers, open, open_at_recorded_time};
use crate::faces::url_of;
use crate::http::ask;
use crate::mesh::{Mesh, wait};

#[test]
fn objects_keep_their_contents_options_versions_and_request_ids() {
    let mesh = open();
    mesh.peers[1].ok(&["gc"]);
    check_objects(&mesh);

    let (peer, other) = ends(&mesh);
    let file = mesh.file("again", b"again\n");
    assert!(peer.fails(1, &["put", &file, "files/gone-by-id.txt", "--id", &request_id(3)]).contains("removed since"));
    peer.ok(&["put", &file, "files/gone-by-id.txt"]);
    peer.ok(&["rm", "files/gone-by-id.txt", "--id", &request_id(4)]);
    assert_eq!(other.ok(&["cat", "files/gone-by-id.txt"]), "again\n");
}

#[tokio::test]
async fn objects_of_s3_keep_their_attributes() {
    let mesh = open();
    let (peer, other) = ends(&mesh);
    let s3 = AmazonS3Builder::new()
        .with_endpoint(url_of(other, "s3"))
        .with_allow_http(true)
        .with_access_key_id(key(&mesh, "admin", "access_key_id"))
        .with_secret_access_key(key(&mesh, "admin", "secret_access_key"))
        .with_region("us-east-1")
        .with_bucket_name("web")
        .build()
        .unwrap();
    let attribute = async |name: &str, attribute: Attribute| {
        let object = s3.get_opts(&name.into(), GetOptions::default()).await.unwrap();
        object.attributes.get(&attribute).map(|value| value.to_string()).unwrap_or_default()
    };

    assert_eq!(attribute("page.html", Attribute::CacheControl).await, "max-age=60");
    assert_eq!(attribute("whole.bin", Attribute::Metadata("author".into())).await, "ada");
    peer.ok(&["append", &mesh.file("more", b" world"), "web/page.html", "--as-is"]);
    assert_eq!(other.ok(&["cat", "web/page.html"]), "hello world");
    assert_eq!(attribute("page.html", Attribute::ContentType).await, "text/html");

    let versions = peer.json(&["ls", "--versions", "--json", "kept/page.html"]);
    peer.ok(&["cp", "kept/page.html", "web/old.html", "--version", versions[1]["etag"].as_str().unwrap()]);
    assert_eq!(attribute("old.html", Attribute::Metadata("age".into())).await, "old");

    let headers = ["Origin: https://app.example", "Access-Control-Request-Method: GET"];
    let preflight = ask(url_of(peer, "s3").trim_start_matches("http://"), "OPTIONS", "/web/page.html", &headers, b"");
    assert_eq!(preflight.status, 200, "{}", preflight.head);
}

#[test]
fn tables_dropped_tables_and_sessions_go_on() {
    let mesh = open_at_recorded_time();
    let (peer, other) = ends(&mesh);
    check_tables(&mesh);
    csv(peer, "UNDROP TABLE shop.dropped");
    assert_eq!(csv(other, "FROM shop.dropped"), "n\n5\n");

    let in_session = |session: &str, sql: &str| -> Value {
        let request = json!({"sql": sql, "session": note(&mesh, session)}).to_string();
        let answer = ask(&peer.gateway, "POST", "/v1/sql", &["Accept: application/json"], request.as_bytes());
        let body = String::from_utf8_lossy(&answer.body);
        assert_eq!(answer.status, 200, "{body}");
        serde_json::from_str(&body).unwrap()
    };
    let query = "SELECT twice(getvariable('answer')), current_setting('TimeZone'), current_schema()";
    assert_eq!(in_session("session", query)["rows"], json!([[84, "Asia/Tokyo", "shop"]]));
    in_session("session-in-transaction", "COMMIT");
    assert_eq!(csv(other, "FROM shop.loads WHERE n > 6"), "n\n100\n");
}

#[test]
fn streams_go_on_with_their_types_and_state() {
    let mesh = open_at_recorded_time();
    check_streams(&mesh);
    assert_eq!(csv(&mesh.peers[0], "SELECT record FROM 'live/files.errors'"), "record\nbad\n");
}

#[test]
fn actors_keep_their_state_alarms_messages_jobs_and_dead_letters() {
    let mesh = open();
    let (peer, other) = ends(&mesh);
    let is_paused = |name| find(&other.json(&["actor", "ls", "--json"])["named"], name)["is_paused"] == true;
    assert!(is_paused("shop/paused/journal") && !is_paused("shop/journal"));
    check_actors(&mesh);
    peer.ok(&["actor", "resume", "shop/paused/"]);
    wait("the end of the pause", || (!is_paused("shop/paused/journal")).then_some(()));
}

pub(super) fn check_objects(mesh: &Mesh) {
    let (peer, other) = ends(mesh);
    let stat = |name: &str| other.json(&["stat", name, "--json"]);
    let versions = |name: &str| -> Vec<String> {
        let versions = peer.json(&["ls", "--versions", "--json", name]);
        let etags = versions.as_array().unwrap().iter().map(|version| version["etag"].as_str().unwrap());
        etags.map(|etag| other.ok(&["cat", name, "--version", etag])).collect()
    };

    assert_eq!(peer.ok(&["cat", "files/inline.txt", "quick/a.txt", "web/whole.bin"]), "small\nquick\npart");
    assert_eq!(stat("files/inline.txt")["md5"], "d15dbfcb847653913855e21370d83af1");
    assert!(peer.ok(&["cat", "single/zeros.bin"]) == "\0".repeat(17_000_000));
    peer.ok(&["append", &mesh.file("number", b"3001\n"), "files/chunked.txt"]);
    assert_eq!(other.ok(&["cat", "files/chunked.txt"]), numbers(3001));

    peer.ok(&["append", &mesh.file("place.csv", b"zip;city\n04109;Leipzig\n"), "files/places.csv"]);
    assert_eq!(csv(other, "SELECT zip FROM 'files/places.csv' ORDER BY zip"), "zip\n01067\n04109\n53111\n");
    assert_eq!(stat("files/places.csv")["read"], "delim => ';', types => {'zip': 'VARCHAR'}");
    assert_eq!(
        peer.json(&["ls", "--versions", "--json", "kept/places.csv"])[1]["read"],
        stat("kept/places.csv")["read"]
    );

    peer.ok(&["put", &mesh.file("first", b"first\n"), "files/log.txt", "--id", &request_id(1)]);
    peer.ok(&["append", &mesh.file("second", b"second\n"), "files/log.txt", "--id", &request_id(2)]);
    assert_eq!(other.ok(&["cat", "files/log.txt"]), "first\nsecond\n");

    let file = mesh.file("four", b"four\n");
    for name in ["files/gone.txt", "kept/deleted.txt"] {
        other.fails(1, &["cat", name]);
        peer.ok(&["put", &file, name, "--if-absent"]);
    }
    assert_eq!(other.ok(&["cat", "files/gone.txt"]), "four\n");
    assert_eq!(versions("kept/deleted.txt"), ["four\n", "deleted\n"]);
    peer.ok(&["put", &file, "kept/note.txt"]);
    assert_eq!(versions("kept/note.txt"), ["four\n", "three\n", "two\n", "one\n"]);
}

pub(super) fn check_tables(mesh: &Mesh) {
    let (peer, other) = ends(mesh);

    assert_eq!(csv(other, "FROM shop.stock VERSION AS OF 0"), "n\n10\n");
    csv(peer, "BEGIN; UPDATE shop.stock SET n = n - 1; UPDATE shop.sold SET n = n + 2; COMMIT");
    assert_eq!(csv(other, "SELECT n, shop.gross(n) AS gross FROM shop.total"), "n,gross\n11,22\n");
    assert_eq!(csv(other, "FROM live.stock"), "n\n6\n");

    // `.ci/upgrade` calls Python functions.
    let functions = "SELECT name FROM information_schema.functions WHERE kind = 'python' ORDER BY name";
    assert_eq!(csv(other, functions), "name\nshop.next\nshop.shout\n");
    csv(peer, "DROP FUNCTION shop.next");
    assert_eq!(csv(other, functions), "name\nshop.shout\n");
}

pub(super) fn check_streams(mesh: &Mesh) {
    let (peer, other) = ends(mesh);
    let until = |query: &str, rows: &str| wait(query, || (csv(other, query) == rows).then_some(()));

    let ranking = "FROM live.ranking ORDER BY place";
    let ranks = "2026-01-03,north,6.000,1\n2026-01-02,south,3.375,2\n2026-01-02,north,1.650,3\n";
    assert_eq!(csv(other, ranking), format!("due,shop,gross,place\n{ranks}"));
    csv(peer, "INSERT INTO live.sales VALUES ('south', 5.01, '2026-01-02 09:30'), ('west', 0.10, '2026-01-03 08:00')");
    let ranks = "2026-01-03,south,7.515,1\n2026-01-03,north,6.000,2\n2026-01-02,south,3.375,3\n\
                 2026-01-02,north,1.650,4\n2026-01-04,west,0.150,5\n";
    assert_eq!(csv(other, ranking), format!("due,shop,gross,place\n{ranks}"));
    let types = "due,DATE,YES\nshop,VARCHAR,YES\ngross,\"DECIMAL(22,3)\",YES\nplace,BIGINT UNSIGNED,NO\n";
    assert_eq!(csv(other, "DESCRIBE live.ranking"), format!("column_name,column_type,null\n{types}"));
    assert_eq!(csv(other, "FROM live.dearest ORDER BY shop"), "shop,price\nnorth,4.00\nsouth,5.01\nwest,0.10\n");
    assert_eq!(csv(other, "FROM live.first ORDER BY shop"), "shop,price\nnorth,1.10\nsouth,2.25\nwest,0.10\n");
    until("FROM live.days ORDER BY 1", "window_start,n\n2026-01-01T00:00:00,2\n2026-01-02T00:00:00,2\n");
    until("FROM live.pairs", "shop,next\nnorth,south\nnorth,south\n");
    until("SELECT count(*) AS n, sum(price) AS total FROM shop.sales", "n,total\n5,12.46\n");

    csv(peer, "INSERT INTO live.customers VALUES (3, 'Lima'), (4, 'Kyiv')");
    for table in ["live.cities", "shop.cities"] {
        until(&format!("FROM {table} ORDER BY city"), "city,n\nKyiv,1\nLima,2\nOslo,1\n");
    }

    peer.ok(&["put", &mesh.file("c.csv", b"n\n4\n"), "inbox/c.csv"]);
    until("FROM live.files ORDER BY n", "n\n1\n2\n3\n4\n");

    // The first id is archived, the second is in the register, and the third is new.
    for n in [1, 300, 301] {
        let id = format!("x-shoal-append-id: {}", request_id(n));
        let answer = ask(&peer.gateway, "POST", "/v1/appends/live/ticks", &[&id], format!("{{\"n\": {n}}}").as_bytes());
        assert_eq!(answer.status, 200, "{}", String::from_utf8_lossy(&answer.body));
    }
    assert_eq!(csv(other, "SELECT count(*) AS n, max(n) AS last FROM live.ticks"), "n,last\n301,301\n");

    let streams = other.json(&["streams", "--json"]);
    assert!(streams.as_array().unwrap().iter().all(|stream| stream["error"].is_null()), "{streams}");
    assert_eq!(find(&streams, "live/mirror")["owner"], "writer");
    assert_eq!(find(&streams, "live/files")["set_aside"], 1);
}

/// Checks what needs no actor's code to run. `.ci/upgrade` calls actors.
pub(super) fn check_actors(mesh: &Mesh) {
    let (peer, other) = ends(mesh);
    let list = || other.json(&["actor", "ls", "--json"])["named"].clone();
    let dead_letters = || other.json(&["actor", "dead-letters", "shop/ledger", "--json"])["letters"].clone();

    let actors = list();
    assert_eq!(actors.as_array().unwrap().len(), 9, "{actors}");
    assert!(find(&actors, "shop/large")["state_bytes"].as_u64() > Some(100_000));
    assert!(find(&actors, "shop/till")["alarm_ms"].is_u64());
    assert_eq!(find(&actors, "shop/nightly")["schedule"], "30 2 29 2 * Europe/Oslo");
    assert_eq!(find(&actors, "shop/rarely")["schedule"], "every 315360000 s");
    let till = find(&actors, "shop/paused/till");
    assert_eq!([&till["unsent"], &till["jobs"]], [2, 3]);
    assert_eq!(till["keys"], json!(["writer"]));
    let shipped = find(&actors, "shop/paused/journal");
    assert_eq!([&shipped["state_bytes"], &shipped["unsent"], &shipped["dead_letters"]], [13, 2, 0]);
    assert!(shipped["alarm_ms"].is_u64() && shipped["build"].is_string(), "{shipped}");

    let letters = dead_letters();
    assert_eq!(letters.as_array().unwrap().len(), 2);
    assert_eq!([&letters[0]["sender"], &letters[0]["reason"]], ["shop/till", "ValueError: the books are closed"]);
    peer.ok(&["actor", "dead-letters", "shop/ledger", "--drop", "--id", &letters[0]["id"].to_string()]);
    assert_eq!(dead_letters(), json!([letters[1]]));

    for name in ["shop/echo", "shop/paused/till"] {
        peer.ok(&["actor", "rm", name]);
    }
    assert_eq!(list().as_array().unwrap().len(), 7);
}

fn request_id(number: u32) -> String {
    format!("{number:032x}")
}
