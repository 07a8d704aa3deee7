//! A mesh comes back from a backup. The commands are those of the manual.

mod equivalence;
mod prune;
mod restore;

use std::path::Path;
use std::process::Output;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use serde_json::Value;

use crate::mesh::{Mesh, Peer, SHOAL, isolated, run, said, wait};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

const STATEMENTS: &str = "
    CREATE TABLE shop.orders PARTITIONED BY (day) AS SELECT 1 AS n, 'a: b' AS day;
    INSERT INTO shop.orders VALUES (2, 'c');
    DELETE FROM shop.orders WHERE n = 1;
    CREATE VIEW shop.total AS SELECT sum(n) AS n FROM shop.orders;
    CREATE TABLE shop.gone AS SELECT 7 AS n;
    DROP TABLE shop.gone;
    CREATE SOURCE live.bids (price DOUBLE, note BYTEA);
    INSERT INTO live.bids VALUES (1.5, 'x'), ('NaN', NULL);
    CREATE MATERIALIZED VIEW live.prices AS SELECT price FROM live.bids;
    CREATE MATERIALIZED VIEW live.draft AS SELECT count(*) AS n FROM live.prices;
    CREATE SINK live.archive FROM live.prices WITH (connector = 'delta', table = 'shop/prices')";

/// Both kinds of backups keep the answers of these.
const QUERIES: &str = "
    FROM shop.orders; FROM shop.orders VERSION AS OF 0; DESCRIBE HISTORY shop.orders; FROM shop.total;
    SHOW DROPPED TABLES; FROM live.bids ORDER BY price; FROM live.counted; FROM 'raw/zip codes'";

/// The blocks of shell below a heading of the manual.
fn commands_below(heading: &str) -> Vec<String> {
    let page = std::fs::read_to_string(format!("{ROOT}/docs/operate/backups.md")).unwrap();
    let section = page.split_once(&format!("\n## {heading}\n")).unwrap().1.split("\n##").next().unwrap();
    section.split("```sh\n").skip(1).map(|block| block.split_once("```").unwrap().0.to_owned()).collect()
}

/// Runs commands in a checkout, with other folders in the place of the manual's. Gives their standard error.
fn shell(commands: &str, backups: &Path, peer_dir: &Path) -> Result<String, String> {
    let commands = commands.replace("/backup/", &format!("{}/", backups.display()));
    let commands = commands.replace("/var/lib/shoal", peer_dir.to_str().unwrap());
    let path = format!("{}:{}", Path::new(SHOAL).parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut bash = isolated("bash");
    bash.args(["-ec", &commands]).current_dir(ROOT).env("PATH", path).env("SHOAL_DIR", peer_dir);
    let output = bash.output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.success() { Ok(stderr) } else { Err(stderr) }
}

/// Gives a mesh something of each kind. Returns the token of a key.
fn fill(mesh: &Mesh) -> String {
    let peer = &mesh.peers[0];
    peer.ok(&["bucket", "set", "raw", "--history", "30d", "--copies", "2", "--quota", "1GiB"]);
    peer.ok(&["bucket", "set", "raw", "--expire", "7d", "--prefix", "tmp/"]);
    for content in ["zip\n00001\n", "zip\n1234\n"] {
        let file = mesh.file("zips", content.as_bytes());
        peer.ok(&["put", &file, "raw/zip codes", "--format", "csv", "--read", "types => {'zip': 'VARCHAR'}"]);
    }
    peer.ok(&["sql", "--request-id", "fill", STATEMENTS]);
    peer.ok(&["mv", "live/draft", "live/counted"]);
    peer.json(&["key", "new", "ada", "--json"])["token"].as_str().unwrap().to_owned()
}

fn contents(gateway: &str) -> (String, Value, Value) {
    let ok = |args: &[&str]| said(args, run(gateway, args, None));
    let json = |args: &[&str]| serde_json::from_str::<Value>(&ok(args)).unwrap();
    let mut buckets = json(&["bucket", "ls", "--json"]);
    buckets[0]["used_bytes"] = Value::Null;
    (ok(&["sql", QUERIES, "--format", "csv"]), buckets, json(&["ls", "raw/", "--json"])[0]["read"].clone())
}

fn csv(peer: &Peer, sql: &str) -> String {
    peer.ok(&["sql", sql, "--format", "csv"])
}

#[test]
fn a_backup_fills_a_new_mesh_with_objects_tables_streams_and_settings() {
    let [backup, restore, restore_table] =
        ["Back up", "Restore a mesh", "Restore a table"].map(|heading| commands_below(heading).concat());
    let (old, new) = (Mesh::of(1), Mesh::of(2));
    let at = |peer: &Peer, commands: &str| shell(commands, old.dir.path(), &peer.dir);
    let (first, second) = (&old.peers[0], &new.peers[0]);
    let token = fill(&old);
    // Replayed statements gave the view other days.
    csv(first, "SET TimeZone = 'Asia/Tokyo'; CREATE MATERIALIZED VIEW live.days AS
        SELECT CAST(TIMESTAMPTZ '2026-03-01 20:00:00Z' + price * INTERVAL '1 second' AS DATE) AS day FROM live.bids WHERE price < 9");
    csv(first, "CREATE SOURCE live.hooked (n INT) WITH (connector = 'files', path = 'inbox/', format = 'csv')");
    at(first, &backup.replace("--keep", "--keys --keep")).unwrap();
    assert!(at(first, &restore).unwrap_err().contains("not empty"));
    assert!(at(second, &backup).unwrap_err().contains("another mesh"));

    let all =
        |peer: &Peer| (contents(&peer.gateway), csv(peer, "FROM live.days"), peer.ok(&["ls", "--versions", "raw/"]));
    for options in ["--keys", "--keys --resume"] {
        at(second, &format!("{} {options}", restore.trim())).unwrap();
        assert_eq!(all(second), all(first));
    }
    said(&["ls"], isolated(SHOAL).args(["ls", "--peer", &second.gateway]).env("SHOAL_KEY", token).output().unwrap());
    csv(
        second,
        "UNDROP TABLE shop.gone; INSERT INTO shop.orders FROM shop.orders; INSERT INTO live.bids VALUES (3, NULL)",
    );
    let count = ["sql", "SELECT count(*) AS n, count(DISTINCT price) AS d FROM shop.prices", "--format", "csv"];
    wait("the sink to go on", || (second.shoal(&count).stdout == b"n,d\n3,3\n").then_some(()));

    csv(first, "TRUNCATE shop.orders");
    at(first, &restore_table).unwrap();
    assert_eq!(csv(first, "SELECT n FROM shop.orders_then"), "n\n2\n");
    assert!(at(first, &restore_table).unwrap_err().contains("not empty"));
}

#[test]
fn a_source_that_is_restored_without_its_folder_waits_for_its_files() {
    let (old, new) = (Mesh::of(1), Mesh::of(1));
    let (first, second, folder) = (&old.peers[0], &new.peers[0], old.path("saved"));
    csv(first, "CREATE SOURCE shop.log (n INT) WITH (connector = 'files', path = 'shop/in/')");
    first.ok(&["backup", &folder]);
    assert_eq!(second.json(&["restore", &folder, "--only", "shop/log", "--json"])["paused"][0], "shop/log");
}

#[test]
fn a_backup_copies_only_what_is_new_and_tells_its_damage() {
    let mesh = Mesh::of(1);
    let (peer, folder) = (&mesh.peers[0], mesh.path("saved"));
    let put = |name: &str, byte: u8| peer.ok(&["put", &mesh.file("content", &[byte; 10_000]), name]);
    let back_up = |more: &[&str]| peer.json(&[&["backup", &folder, "--json"], more].concat());
    put("b/one", 1);
    put("b/two", 2);
    assert_eq!(back_up(&[])["copied_chunks"], 2);
    put("b/two", 3);
    let second = back_up(&["--keep", "1"]);
    assert_eq!([&second["copied_chunks"], &second["removed_snapshots"], &second["freed_bytes"]], [1, 1, 10_000]);

    let hash = blake3::hash(&[1; 10_000]).to_hex();
    let file = format!("chunks/{}/{hash}", &hash[..2]);
    std::fs::write(format!("{folder}/{file}"), [0; 10_000]).unwrap();
    let damaged = |args: &[&str]| {
        let output = peer.shoal(&[args, &[&folder, "--json"]].concat());
        assert_eq!(output.status.code(), Some(4), "{output:?}");
        serde_json::from_slice::<Value>(&output.stdout).unwrap()
    };
    let checked = damaged(&["backup", "--check"]);
    assert_eq!([&checked["bad_files"][0], &checked["affected"][0]], [&file, "b/one"]);
    assert_eq!(damaged(&["restore", "--only", "b", "--as", "c"])["lost"][0], "c/one");
    assert_eq!(peer.ok(&["cat", "c/two"]).into_bytes(), [3; 10_000]);

    std::fs::remove_file(format!("{folder}/{file}")).unwrap();
    assert_eq!(back_up(&[])["copied_chunks"], 1);
    peer.ok(&["backup", &folder, "--check"]);
    assert!(peer.fails(1, &["backup", mesh.dir.path().to_str().unwrap()]).contains("other files"));
}

#[test]
fn a_backup_under_writes_has_all_streams_and_no_sink_skips_a_row() {
    let (old, new) = (Mesh::of(1), Mesh::of(1));
    let (first, second, folder) = (&old.peers[0], &new.peers[0], old.path("saved"));
    csv(first, "CREATE SOURCE live.events (n INT); CREATE MATERIALIZED VIEW live.counted AS SELECT count(*) AS n FROM live.events;
        CREATE SINK live.archive FROM live.events WITH (connector = 'delta', table = 'shop/events', interval = '100 milliseconds')");
    let is_done = AtomicBool::new(false);
    let counts: Vec<Output> = std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                while !is_done.load(Relaxed) {
                    run(&first.gateway, &["append", "live/events"], Some(b"{\"n\": 1}\n"));
                }
            });
        }
        let reports = (0..8).map(|_| first.shoal(&["backup", &folder])).collect();
        is_done.store(true, Relaxed);
        reports
    });
    assert!(counts.into_iter().all(|report| said(&["backup"], report).contains("3 streams")));

    second.ok(&["restore", &folder]);
    let lag = "SELECT (FROM live.counted) - (SELECT count(*) FROM shop.events) AS lag";
    let has_caught_up = || (second.shoal(&["sql", lag, "--format", "csv"]).stdout == b"lag\n0\n").then_some(());
    csv(second, "INSERT INTO live.events VALUES (2)");
    wait("the sink to go on", has_caught_up);

    // Its table alone goes back in time.
    csv(second, "DROP TABLE shop.events PURGE");
    second.ok(&["restore", &folder, "--only", "shop/events"]);
    csv(second, "INSERT INTO live.events VALUES (3)");
    wait("the sink to send its rows again", has_caught_up);
    assert!(
        second.fails(1, &["restore", &folder, "--only", "shop/events", "--resume"]).contains("no interrupted restore")
    );
}

#[test]
fn a_backup_goes_to_a_store_and_comes_back() {
    let (mesh, vault) = (Mesh::of(1), Mesh::with(1, &["--s3", "127.0.0.1:0"]));
    let (peer, store) = (&mesh.peers[0], &vault.peers[0]);
    let exports = store.ok(&["key", "new", "backups", "--env"]);
    let variables = exports.lines().filter_map(|line| line.strip_prefix("export AWS_")?.split_once('='));
    let with_store = |args: &[&str]| {
        let mut command = isolated(SHOAL);
        command.envs(variables.clone().map(|(name, value)| (format!("AWS_{name}"), value)));
        command.env("AWS_ENDPOINT_URL", crate::faces::url_of(store, "s3"));
        said(args, command.args(args).env("SHOAL_PEER", &peer.gateway).output().unwrap())
    };
    store.ok(&["put", &mesh.file("other", b"other"), "vault/other"]);
    peer.ok(&["put", &mesh.file("content", &[7; 10_000]), "b/x"]);
    assert!(with_store(&["backup", "s3://vault/shoal"]).contains("copied 1 new chunk"));
    assert!(with_store(&["backup", "s3://vault/shoal/", "--keep", "1"]).contains("copied 0 new chunks"));
    peer.ok(&["rm", "b/x"]);
    with_store(&["restore", "s3://vault/shoal"]);
    assert_eq!(peer.ok(&["cat", "b/x"]).into_bytes(), [7; 10_000]);
}

#[test]
#[ignore = "needs jq"]
fn an_export_of_0_4_0_is_restored() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let restore = |commands: &str| shell(commands, mesh.dir.path(), &peer.dir);
    let left = restore("tar -xzf tests/released/export-0.4.0.tar.gz -C /backup/; deploy/restore.sh /backup/export");
    assert!(left.as_ref().unwrap().contains("CREATE SINK live.archive"), "{left:?}");
    assert!(restore("deploy/restore.sh /backup/export").unwrap_err().contains("not empty"));
    restore("deploy/restore.sh /backup/export --resume").unwrap();
    let answers = csv(peer, "SELECT n FROM shop.orders ORDER BY n; FROM live.total; FROM 'raw/zips'");
    assert_eq!(Vec::from_iter(answers.split_whitespace()), ["n", "1", "2", "total", "4.0", "zip", "1234"]);
}

/// Stops the peer that runs in the background in a directory.
struct Background<'a>(&'a Path);

impl Background<'_> {
    fn announced(&self) -> Value {
        serde_json::from_slice(&std::fs::read(self.0.join("peer.json")).unwrap()).unwrap()
    }
}

impl Drop for Background<'_> {
    fn drop(&mut self) {
        let _ = isolated(SHOAL).args(["down", "--dir"]).arg(self.0).output();
    }
}

#[test]
#[ignore = "slow: a whole mesh is copied and started again"]
fn a_cold_copy_brings_everything_back_at_other_addresses() {
    let mut mesh = Mesh::of(2);
    let token = fill(&mesh);
    let kept = |gateway: &str| {
        let versions = ["ls", "--versions", "raw/"];
        (contents(gateway), said(&versions, run(gateway, &versions, None)))
    };
    let before = kept(&mesh.peers[0].gateway);
    let (gateway, _running) = restore_cold_copy(&mut mesh);
    let ok = |args: &[&str]| said(args, run(&gateway, args, None));

    assert_eq!(kept(&gateway), before);
    let mut with_key = isolated(SHOAL);
    with_key.args(["ls", "--peer", &gateway]).env("SHOAL_KEY", token);
    said(&["ls"], with_key.output().unwrap());
    ok(&["sql", "--request-id", "fill", STATEMENTS]);
    ok(&["sql", "INSERT INTO live.bids VALUES (3, NULL)"]);
    let count = ["sql", "SELECT count(*) AS n, count(DISTINCT price) AS d FROM shop.prices", "--format", "csv"];
    wait("the sink to go on", || (run(&gateway, &count, None).stdout == b"n,d\n3,3\n").then_some(()));
}

#[test]
fn a_cold_copy_brings_objects_back_and_takes_new_ones() {
    let mut mesh = Mesh::of(2);
    let content = "fish\n".repeat(2_000);
    let file = mesh.file("fish", content.as_bytes());
    mesh.peers[0].ok(&["put", &file, "raw/before"]);
    let (gateway, _running) = restore_cold_copy(&mut mesh);
    let ok = |args: &[&str]| said(args, run(&gateway, args, None));
    assert_eq!(ok(&["cat", "raw/before"]), content);
    ok(&["put", &file, "raw/after"]);
}

/// Copies a mesh of two peers, deletes it, and starts the copy. Returns a gateway and the running peers.
fn restore_cold_copy(mesh: &mut Mesh) -> (String, [Background<'_>; 2]) {
    let [backup, restore] = &commands_below("A cold copy")[..] else { panic!("two blocks") };
    let machines = [mesh.dir.path().join("first"), mesh.dir.path().join("second")];
    for (peer, machine) in mesh.peers.iter_mut().zip(&machines) {
        std::fs::create_dir(machine).unwrap();
        let dir = peer.dir.clone();
        std::thread::scope(|scope| {
            scope.spawn(|| shell(backup, machine, &dir).unwrap());
            peer.ended();
        });
        std::fs::remove_dir_all(&dir).unwrap();
    }

    let [first, second] = [Background(&mesh.peers[0].dir), Background(&mesh.peers[1].dir)];
    shell(restore, &machines[0], first.0).unwrap();
    let address = first.announced()["listen"][0].as_str().unwrap().to_owned();
    shell(&format!("{} --join {address}", restore.trim()), &machines[1], second.0).unwrap();
    let gateway = second.announced()["gateway"].as_str().unwrap().to_owned();
    wait("the mesh to be whole", || run(&gateway, &["health"], None).status.success().then_some(()));
    (gateway, [first, second])
}
