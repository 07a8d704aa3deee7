//! Data that an earlier release has stored opens whole.
//!
//! `tests/released/` has an archive of each release whose formats differ: the
//! data directories of three peers, written by the script beside it.

#[cfg(target_os = "linux")]
mod v0_6_0;

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::mesh::{Mesh, Peer, SHOAL, complained, feed, isolated, said, wait};

/// Version 0.1.0: layouts as of protocol version 7, chunks in files that are
/// named by their hashes and numbers of copies, registers in a log before redb.
const MESH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/mesh-0.1.0.tar.gz");

/// Version 0.3.0: what is kept on top of objects, with the token of a key and the id of a job beside the peers.
const MESH_WITH_TABLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/mesh-0.3.0.tar.gz");

/// Version 0.4.0: peers that did not stop cleanly, with a keyed stream, macros, a function and versions.
const MESH_WITH_LOGS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/mesh-0.4.0.tar.gz");

/// Version 0.5.0: a named actor, witnesses and a commit to two tables, with a backup beside the peers.
const MESH_WITH_ACTORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/mesh-0.5.0.tar.gz");

/// Version 0.6.0: the files of tables whose text columns have stored formats.
const TABLES_WITH_FORMATS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/formats-0.6.0.tar.gz");

/// Version 0.6.0: one peer, whose materialized views join a source with such tables.
const VIEWS_WITH_FORMATS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/views-0.6.0.tar.gz");

/// The secret of the archived meshes, and of no other test's.
const SECRET: &str = "a secret that only the tests know";

/// The archived peers dial ports of 127.0.0.1, where those of another archive must not be.
const LISTEN: &str = "127.0.0.2:0";

/// The mesh of an archive, running.
fn open(archive: &str) -> Mesh {
    start_peers(unpack(archive), "", &["peer-1", "peer-2", "peer-3"], SECRET, &[])
}

fn unpack(archive: &str) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status().unwrap();
    assert!(unpacked.success(), "tar cannot unpack {archive}");
    dir
}

/// Starts the peers whose data directories are in a folder of an unpacked archive.
fn start_peers(dir: TempDir, folder: &str, names: &[&str], secret: &str, environment: &[(&str, &str)]) -> Mesh {
    let start =
        |name, options: &[&str]| Peer::start_among(&dir.path().join(folder), name, secret, options, environment);
    let mut peers = vec![start(names[0], &["--listen", LISTEN])];
    let join = peers[0].address.clone();
    // They remember each other where they were, which is not where they are.
    peers.extend(names[1..].iter().map(|name| start(name, &["--listen", LISTEN, "--join", &join])));
    let mesh = Mesh { peers, dir };
    mesh.settle();
    mesh
}

#[test]
fn what_an_earlier_release_has_stored_is_read_and_changed_by_this_one() {
    assert!(Path::new(MESH).exists());
    let mesh = open(MESH);
    let [first, second, third] = &mesh.peers[..] else { panic!("three peers") };
    let names = [
        "kept/note.txt",
        "log/lines.txt",
        "single/zeds.txt",
        "table/a folder/notes.jsonl",
        "table/cities.parquet",
        "table/rides.csv",
    ];
    assert_eq!(second.ok(&["ls"]).lines().collect::<Vec<_>>(), names);

    assert_eq!(first.ok(&["cat", "log/lines.txt"]), "first\nsecond\n");
    assert_eq!(third.ok(&["cat", "single/zeds.txt"]), "z".repeat(100_000));
    let csv = |peer: &Peer, query: &str| peer.ok(&["sql", "--format", "csv", query]);
    let rides = "SELECT city, count(*) AS rides, sum(fare) AS fares FROM 'table/rides.csv' GROUP BY city ORDER BY city";
    let cities = csv(second, "SELECT * FROM 'table/cities.parquet' ORDER BY city");
    assert_eq!(cities, "city,rides,fares\nBonn,2000,6004000.0\nKöln,4000,12001000.0\n");
    assert_eq!(csv(first, rides), cities);
    assert_eq!(csv(third, "SELECT sum(n) AS n FROM 'table/a folder/*.jsonl'"), "n\n465\n");

    // What a name stood for, and how buckets and members were set.
    let versions = first.json(&["ls", "--versions", "--json", "kept/"]);
    let etags = versions.as_array().unwrap().iter().map(|version| version["etag"].as_str().unwrap());
    let texts: Vec<String> = etags.map(|etag| third.ok(&["cat", "kept/note.txt", "--version", etag])).collect();
    assert_eq!(texts, ["three\n", "two\n", "one\n"]);
    assert_eq!(second.json(&["bucket", "show", "single", "--json"])["replicas"], 1);
    let status = first.status().unwrap();
    let member = status["members"].as_array().unwrap().iter().find(|member| member["name"] == "peer-2").unwrap();
    assert_eq!((&member["weight"], &member["zone"]), (&200.into(), &"rack-7".into()));

    wait("all copies to be there", || first.shoal(&["health"]).status.success().then_some(()));
    let file = mesh.file("four", b"four\n");
    second.ok(&["put", &file, "kept/note.txt"]);
    assert_eq!(third.ok(&["cat", "kept/note.txt"]), "four\n");
    assert_eq!(first.json(&["ls", "--versions", "--json", "kept/"]).as_array().unwrap().len(), 4);
}

#[test]
fn tables_streams_keys_and_jobs_of_an_earlier_release_go_on() {
    let mesh = open(MESH_WITH_TABLES);
    let [first, second, third] = &mesh.peers[..] else { panic!("three peers") };
    let csv = |query: &str| second.ok(&["sql", "--format", "csv", query]);
    let noted = |name: &str| std::fs::read_to_string(mesh.path(name)).unwrap().trim().to_owned();

    assert_eq!(csv("FROM 'files/places.csv' ORDER BY zip"), "zip,city\n01067,Dresden\n53111,Bonn\n");
    assert!(first.ok(&["stat", "files/places.csv"]).contains("delim"));
    assert_eq!(
        csv("SELECT trim(line, chr(9)) AS word FROM read_text('files/upper/part-*') ORDER BY 1"),
        "word\nA\nB\n"
    );
    assert_eq!(third.ok(&["job", "result", &noted("job"), "--format", "csv"]), "ids\n3267\n");

    assert_eq!(csv("SELECT count(*) AS n FROM shop.fares VERSION AS OF 0"), "n\n100\n");
    first.ok(&["sql", "INSERT INTO shop.fares VALUES (100, 1)"]);
    assert_eq!(csv("FROM shop.zones ORDER BY zone"), "zone,fares\n1,34\n2,33\n");

    first.ok(&["sql", "INSERT INTO live.rides VALUES ('Ulm', 10)"]);
    assert_eq!(csv("FROM live.totals ORDER BY city"), "city,km\nBonn,7\nUlm,15\n");
    let archived = || csv("SELECT count(*) AS n, sum(km) AS km FROM shop.rides");
    wait("the sink to go on", || (archived() != "n,km\n3,12\n").then_some(()));
    assert_eq!(archived(), "n,km\n4,22\n");

    let with_key = |args: &[&str]| {
        let mut command = isolated(SHOAL);
        command.args(args).env("SHOAL_PEER", &third.gateway).env("SHOAL_KEY", noted("key"));
        feed(command, None)
    };
    let allowed = ["sql", "--format", "csv", "SELECT count(*) AS n FROM shop.fares"];
    assert_eq!(said(&allowed, with_key(&allowed)), "n\n67\n");
    let forbidden = ["cat", "files/words.txt"];
    assert!(complained(1, &forbidden, with_key(&forbidden)).contains("reader"));
}

#[test]
fn keyed_streams_macros_and_versions_in_the_log_of_an_earlier_release_go_on() {
    let mesh = open(MESH_WITH_LOGS);
    let [first, second, third] = &mesh.peers[..] else { panic!("three peers") };
    let csv = |query: &str| second.ok(&["sql", "--format", "csv", query]);

    assert_eq!(csv("USE shop; SELECT gross(4) AS a, hex(1) AS b").lines().last(), Some("8,own 1"));
    assert!(csv("SHOW FUNCTIONS LIKE 'shop.%'").contains("shop.next"));

    first.ok(&["sql", "INSERT INTO live.customers VALUES (3, 'Lima')"]);
    assert_eq!(csv("FROM live.cities ORDER BY city"), "city,n\nLima,2\nOslo,18\n");

    let versions = first.json(&["ls", "--versions", "--json", "kept/"]);
    let etags = versions.as_array().unwrap().iter().map(|version| version["etag"].as_str().unwrap());
    let texts: Vec<String> = etags.map(|etag| third.ok(&["cat", "kept/note.txt", "--version", etag])).collect();
    assert_eq!(texts, ["one\n", "two\n", "one\n"]);
}

#[test]
fn actors_transactions_and_backups_of_an_earlier_release_open() {
    let mesh = open(MESH_WITH_ACTORS);
    let peer = &mesh.peers[1];
    let csv = |query: &str| peer.ok(&["sql", "--format", "csv", query]);

    assert_eq!(peer.json(&["placement", "--json"])["rule"], "balanced");
    assert_eq!(csv("SELECT stock.n AS kept, sold.n AS gone FROM shop.stock, shop.sold"), "kept,gone\n7,3\n");
    assert!(peer.ok(&["actor", "ls"]).contains("shop/counter"));

    csv("UPDATE shop.stock SET n = 0");
    peer.ok(&["restore", &mesh.path("backup"), "--only", "shop/stock", "--as", "shop/saved"]);
    assert_eq!(csv("FROM shop.saved"), "n\n7\n");
}

#[test]
fn a_sink_converts_a_table_with_stored_formats_and_a_view_follows_it() {
    let (mesh, tables) = (Mesh::of(1), unpack(TABLES_WITH_FORMATS));
    let peer = &mesh.peers[0];
    let csv = |query: &str| peer.ok(&["sql", "--format", "csv", query]);
    peer.ok(&["put", tables.path().join("s/orders").to_str().unwrap(), "s/orders/"]);
    csv("CREATE MATERIALIZED VIEW s.total AS SELECT max(day) AS last, sum(kg) AS kg FROM s.orders");
    assert_eq!(csv("FROM s.total"), "last,kg\n2026-01-20,1253.0\n");
    csv("CREATE SOURCE s.new (id BIGINT, day DATE, kg DOUBLE); INSERT INTO s.new VALUES (4, '2026-02-03', 2.375); \
         CREATE SINK s.copy FROM s.new WITH (connector = 'delta', table = 's/orders', keep_rows = 'true', interval = '1 second')");
    wait("the sink's row", || (csv("FROM s.total") == "last,kg\n2026-02-03,1255.375\n").then_some(()));

    // A sink that delivers texts in the column's own format goes on doing so.
    peer.ok(&["put", tables.path().join("s/orders").to_str().unwrap(), "s/texts/"]);
    csv(
        "CREATE SOURCE s.raw (id BIGINT, day VARCHAR, kg VARCHAR); INSERT INTO s.raw VALUES (4, '03/04/2026', '1.000'); \
         CREATE SINK s.raw_copy FROM s.raw WITH (connector = 'delta', table = 's/texts', keep_rows = 'true', interval = '1 second')",
    );
    let summary = "SELECT max(day) AS last, sum(kg) AS kg FROM s.texts";
    wait("the sink's texts", || (csv(summary) == "last,kg\n2026-03-04,2253.0\n").then_some(()));

    // A view does not round the values of a column that has been widened.
    csv("CREATE MATERIALIZED VIEW s.counts AS SELECT n FROM s.new JOIN s.orders USING (id)");
    csv("INSERT WITH SCHEMA EVOLUTION INTO s.orders BY NAME SELECT 5 AS id, 2.5::DOUBLE AS n");
    csv("INSERT INTO s.new (id) VALUES (5)");
    assert!(peer.fails(1, &["sql", "FROM s.counts"]).contains("has other columns now"));
}

#[test]
fn a_view_of_an_earlier_release_keeps_the_text_of_a_stored_format_or_is_refused() {
    let mesh = start_peers(unpack(VIEWS_WITH_FORMATS), "", &["peer-1"], SECRET, &[]);
    let peer = &mesh.peers[0];
    let csv = |query: &str| peer.ok(&["sql", "--format", "csv", query]);
    let rows = |view: &str| csv(&format!("FROM s.{view} ORDER BY ALL")).lines().skip(1).collect::<Vec<_>>().join(" ");
    csv("INSERT INTO s.meals VALUES (3, 30)");
    for view in ["joined", "of_file", "renamed"] {
        assert_eq!(rows(view), "10,31.01.2026 20,15.02.2025 30,01.03.2024", "{view}");
    }
    assert_eq!(rows("cut"), "10,31 20,15 30,01");
    assert_eq!(rows("weighed"), "0,0.5 1,1260.75");

    // A column that a view has under its own name is not converted.
    csv("UPDATE s.pets SET kg = 2 WHERE id = 2; UPDATE s.others SET kg = 2 WHERE id = 2");
    csv("INSERT INTO s.meals VALUES (2, 1)");
    assert_eq!(rows("grouped"), "01.03.2024,30 15.02.2025,21 31.01.2026,10");
    assert_eq!(rows("weighed"), "0,2.5 1,1260.75");
    for (view, cause) in [("cut", "is read as DATE"), ("renamed", "has other columns now")] {
        let error = peer.fails(1, &["sql", &format!("FROM s.{view}")]);
        assert!(error.contains(cause), "{view}: {error}");
    }
}
