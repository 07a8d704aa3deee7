//! Each kind of value that 0.6.0 stores is read, changed and read again. `make-0.6.0.sh` shows how they were made.

mod data;
mod jobs;

use std::process::{Command, Output};
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use super::{SECRET, start_peers, unpack};
use crate::mesh::{Mesh, Peer, SHOAL, complained, feed, isolated, said, wait};

const ARCHIVE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/mesh-0.6.0.tar.gz");

const PEERS: [&str; 3] = ["peer-1", "peer-2", "peer-3"];

#[test]
fn settings_keys_and_the_rotated_secret_hold() {
    let mesh = open();
    let [first, second, third] = &mesh.peers[..] else { panic!("three peers") };

    let status = first.status().unwrap();
    let member = find(&status["members"], "peer-2");
    assert_eq!((&member["weight"], &member["zone"]), (&json!(200), &json!("b")));
    assert_eq!(status["secret_generation"], 1);
    assert_eq!(second.json(&["placement", "--json"])["rule"], "balanced");
    assert_eq!(second.json(&["settings", "--json"])["peer_repair_bytes_per_second"], 16 << 20);
    assert_eq!(third.ok(&["cert", "--pin"]).trim(), note(&mesh, "pin"));
    wait("all copies to be there", || first.shoal(&["health"]).status.success().then_some(()));
    let scrubbed = find(&first.json(&["health", "--json"])["members"], "peer-3")["last_scrub"]["ended_ms"].as_u64();
    assert!(scrubbed.is_some_and(|ms| ms / 1000 <= note(&mesh, "time").parse().unwrap()));
    check_settings(&mesh, &mesh);

    first.ok(&["weight", "100", "peer-2"]);
    first.ok(&["secret", "rotate"]);
    wait("the new secret", || (third.status()?["secret_generation"] == 2).then_some(()));
}

#[test]
fn a_backup_restores_everything_into_a_new_mesh() {
    let archive = Mesh { peers: Vec::new(), dir: unpack(ARCHIVE) };
    let backup = archive.path("backup");
    let mesh = Mesh::with(1, &["--allow-exec"]);
    let peer = &mesh.peers[0];

    peer.ok(&["backup", &backup, "--check"]);
    peer.ok(&["restore", &backup, "--keys", "--pause-actors"]);
    data::check_objects(&mesh);
    data::check_tables(&mesh);
    data::check_streams(&mesh);
    data::check_actors(&mesh);
    check_settings(&mesh, &archive);

    let snapshots = peer.json(&["restore", &backup, "--list", "--json"]);
    let first = snapshots[0]["snapshot"].as_str().unwrap();
    peer.ok(&["restore", &backup, "--snapshot", first, "--only", "shop/loads", "--as", "shop/early"]);
    assert_eq!(csv(peer, "FROM shop.early ORDER BY n"), "n\n1\n2\n");
}

#[test]
fn a_layout_with_the_balanced_rule_survives_the_loss_of_a_zone() {
    let names = ["peer-1", "peer-2", "peer-3", "peer-4", "peer-5", "peer-6"];
    let mut mesh = start_peers(unpack(ARCHIVE), "zones", &names, SECRET, &[]);
    let placement = mesh.peers[0].json(&["placement", "--json"]);
    assert_eq!((&placement["rule"], &placement["in_force"]), (&json!("balanced"), &json!(true)));
    assert_eq!(placement["zone_failures"], 1);

    // Under the legacy rule, the first zone would have most acceptors of some names.
    mesh.peers.drain(..3);
    let peer = &mesh.peers[0];
    assert_eq!(peer.ok(&["cat", "files/chunked.txt"]), numbers(3000));
    for n in 1..=20 {
        assert_eq!(peer.ok(&["cat", &format!("files/{n}.txt")]), format!("{n}\n"));
    }
    peer.ok(&["put", &mesh.file("new", b"new\n"), "files/1.txt"]);
    assert_eq!(mesh.peers[2].ok(&["cat", "files/1.txt"]), "new\n");
}

#[test]
fn the_survivor_of_a_recovery_goes_on_and_takes_a_new_member() {
    let mesh = start_peers(unpack(ARCHIVE), "recovered", &["peer-1", "added"], SECRET, &[]);
    assert_eq!(mesh.peers[1].ok(&["cat", "files/before.txt", "files/after.txt"]), "before\nafter\n");
}

/// Checks the settings, buckets, keys and credentials, which a backup has too.
fn check_settings(mesh: &Mesh, archive: &Mesh) {
    let (peer, other) = ends(mesh);

    peer.ok(&["settings", "--repair-delay", "1h"]);
    let settings = peer.json(&["settings", "--json"]);
    assert_eq!(settings["repair_delay_s"], 3600);
    assert_eq!((&settings["site_repair_bytes_per_second"], &settings["auto_vacuum"]), (&json!(8 << 20), &json!(false)));

    let bucket = |name: &str| other.json(&["bucket", "show", name, "--json"]);
    assert_eq!(bucket("kept")["history_s"], 36_500_u64 * 86_400);
    peer.ok(&["bucket", "set", "quick", "--history", "1d"]);
    let quick = peer.json(&["bucket", "show", "quick", "--json"]);
    assert_eq!([&quick["replicas"], &quick["write_copies"], &quick["history_s"]], [2, 1, 86_400]);
    let large = mesh.file("large", &vec![0; 2 << 20]);
    assert!(other.fails(1, &["put", &large, "team/large.bin"]).contains("quota"));
    peer.ok(&["bucket", "set", "team", "--quota", "3MiB"]);
    let team = peer.json(&["bucket", "show", "team", "--json"]);
    assert_eq!([&team["quota_bytes"], &team["expiry"][0]["uploads_s"]], [3 << 20, 30 * 86_400]);
    assert_eq!(team["expiry"][1]["prefix"], "tmp/");

    peer.ok(&["credentials", "add", "second", "s3://second", "access_key_id=a", "secret_access_key=b"]);
    let credentials = other.json(&["credentials", "ls", "--json"]);
    assert_eq!(find(&credentials, "lake")["settings"], json!(["access_key_id", "endpoint", "secret_access_key"]));
    assert_eq!(find(&credentials, "second")["scope"], "s3://second");

    let reader = key(archive, "reader", "token");
    let allowed = ["sql", "--format", "csv", "FROM shop.total"];
    assert!(said(&allowed, with_key(other, &reader, &allowed)).starts_with("n\n"));
    let forbidden = ["cat", "files/inline.txt"];
    assert!(complained(1, &forbidden, with_key(other, &reader, &forbidden)).contains("reader"));
    peer.ok(&["key", "rm", "reader"]);
    complained(1, &allowed, with_key(other, &reader, &allowed));
    let keys = other.json(&["key", "ls", "--json"]);
    assert_eq!(find(&keys, "writer")["buckets"], json!(["live", "shop"]));
    assert_eq!(find(&keys, "admin")["admin"], true);
}

/// Starts the main mesh of the archive.
fn open() -> Mesh {
    let archive = Mesh { peers: Vec::new(), dir: unpack(ARCHIVE) };
    let secret = note(&archive, "secret");
    start_peers(archive.dir, "", &PEERS, &secret, &[])
}

/// Starts it with the clocks at the end of the recording, for records that expire.
fn open_at_recorded_time() -> Mesh {
    let archive = Mesh { peers: Vec::new(), dir: unpack(ARCHIVE) };
    let source = archive.file("clock.c", include_bytes!("moved_clock.c"));
    let library = archive.path("libclock.so");
    assert!(Command::new("cc").args(["-shared", "-fPIC", "-o", &library, &source]).status().unwrap().success());
    let now = i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()).unwrap();
    let offset = (note(&archive, "time").parse::<i64>().unwrap() + 1 - now).to_string();
    let secret = note(&archive, "secret");
    start_peers(archive.dir, "", &PEERS, &secret, &[("LD_PRELOAD", &library), ("CLOCK_OFFSET", &offset)])
}

/// The first peer and the last, which are the same in a mesh of one.
fn ends(mesh: &Mesh) -> (&Peer, &Peer) {
    (mesh.peers.first().unwrap(), mesh.peers.last().unwrap())
}

/// An id, a token or a time that the recording has noted.
fn note(archive: &Mesh, name: &str) -> String {
    std::fs::read_to_string(archive.path(&format!("notes/{name}"))).unwrap().trim().to_owned()
}

fn key(archive: &Mesh, name: &str, field: &str) -> String {
    let key: Value = serde_json::from_str(&note(archive, &format!("{name}.json"))).unwrap();
    key[field].as_str().unwrap().to_owned()
}

fn with_key(peer: &Peer, token: &str, args: &[&str]) -> Output {
    let mut command = isolated(SHOAL);
    command.args(args).env("SHOAL_PEER", &peer.gateway).env("SHOAL_KEY", token);
    feed(command, None)
}

fn csv(peer: &Peer, query: &str) -> String {
    peer.ok(&["sql", "--format", "csv", query])
}

/// The entry of a listing that has a name.
fn find<'a>(listing: &'a Value, name: &str) -> &'a Value {
    let entry = listing.as_array().unwrap().iter().find(|entry| entry["name"] == name);
    entry.unwrap_or_else(|| panic!("no {name} in {listing}"))
}

/// What `seq` prints.
fn numbers(last: u32) -> String {
    (1..=last).map(|n| n.to_string() + "\n").collect()
}
