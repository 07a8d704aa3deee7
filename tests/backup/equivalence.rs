//! A restored mesh behaves as its original: both get the same generated commands, and must answer alike.

use serde_json::Value;

use crate::mesh::{Mesh, Peer, run};

const SETUP: &str = "
    CREATE TABLE shop.orders (id INT PRIMARY KEY, n INT); CREATE TABLE shop.log (n INT);
    CREATE VIEW shop.total AS SELECT count(*) AS n FROM shop.log;
    CREATE SOURCE live.events (n INT); CREATE SOURCE live.stock (id INT PRIMARY KEY, n INT);
    CREATE MATERIALIZED VIEW live.sums AS SELECT count(*) AS events, sum(n) AS n FROM live.events";

const CONTENTS: &str = "
    FROM shop.orders ORDER BY id; FROM shop.log ORDER BY n; FROM shop.total; FROM live.stock ORDER BY id; FROM live.sums;
    DESCRIBE shop.log; FROM shop.log VERSION AS OF 1";

/// The kinds of commands. Each kind has few variants, so that request ids, keys and names are used again.
const KINDS: u8 = 10;
const VARIANTS: u8 = 2;

/// Runs one command, and returns whether it succeeded.
fn apply(peer: &Peer, kind: u8, n: u8) -> bool {
    let run = |args: &[&str], input: Option<&str>| run(&peer.gateway, args, input.map(str::as_bytes)).status.success();
    let sql = |text: String| run(&["sql", &text], None);
    let (id, object) = (format!("load-{n}"), format!("raw/{n}"));
    match kind {
        0 => run(&["sql", "--request-id", &id, &format!("INSERT INTO shop.log VALUES ({n})")], None),
        // The same id with other work is refused.
        1 => {
            run(&["sql", "--request-id", &id, "INSERT INTO shop.log VALUES (9); INSERT INTO shop.log VALUES (8)"], None)
        }
        2 => sql(format!("INSERT INTO shop.orders VALUES ({n}, 0)")),
        3 => sql(format!("UPDATE shop.orders SET n = n + 1 WHERE id = {n}")),
        4 => run(&["append", "live/events", "--id", &format!("{n:032}")], Some(&format!("{{\"n\": {n}}}"))),
        5 => sql(format!("UPDATE live.stock SET n = n + 1; INSERT INTO live.stock VALUES ({n}, 0)")),
        6 => run(&["put", "-", &object], Some(&id)),
        7 => run(&["rm", &object], None),
        8 => run(&["actor", ["pause", "resume"][usize::from(n)], "shop/"], None),
        _ => run(&["settings", "--auto-vacuum", ["on", "off"][usize::from(n)]], None),
    }
}

fn observe(peer: &Peer) -> (String, Vec<Value>, Value) {
    let objects =
        peer.json(&["ls", "raw/", "--json"]).as_array().unwrap().iter().map(|it| it["name"].clone()).collect();
    (peer.ok(&["sql", CONTENTS, "--format", "csv"]), objects, peer.json(&["settings", "--json"]))
}

fn compare(seed: u64, before: usize, after: usize) {
    let mut choices = vec![0; 2 * (before + after)];
    blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut choices);
    let mut commands = choices.as_chunks().0.iter().map(|[kind, n]| (kind % KINDS, n % VARIANTS));
    let meshes = [Mesh::of(1), Mesh::of(1)];
    let ([original, restored], folder) = (meshes.each_ref().map(|mesh| &mesh.peers[0]), meshes[0].path("saved"));
    original.ok(&["sql", SETUP]);
    original.ok(&["put", &meshes[0].file("kept", b"kept"), "raw/kept"]);
    original.ok(&["settings", "--peer-repair-rate", "5MiB"]);
    let earlier: Vec<_> = (0..KINDS).map(|kind| (kind, 0)).chain(commands.by_ref().take(before)).collect();
    earlier.iter().for_each(|(kind, n)| _ = apply(original, *kind, *n));
    original.ok(&["backup", &folder]);
    restored.ok(&["restore", &folder]);
    assert_eq!(observe(restored), observe(original), "seed {seed}");
    for (kind, n) in [(8, 1), (0, 0), (4, 0)].into_iter().chain(commands) {
        assert_eq!(apply(restored, kind, n), apply(original, kind, n), "seed {seed}: command {kind}, variant {n}");
    }
    assert_eq!(observe(restored), observe(original), "seed {seed}");
}

#[test]
fn a_restored_mesh_answers_as_its_original() {
    compare(0, 6, 10);
}

#[test]
fn after_a_partial_restore_a_repeated_write_is_made_once_in_each_table() {
    let meshes = [Mesh::of(1), Mesh::of(1)];
    let ([original, restored], folder) = (meshes.each_ref().map(|mesh| &mesh.peers[0]), meshes[0].path("saved"));
    let load = |peer: &Peer| {
        for table in ["shop.kept", "shop.lost"] {
            peer.ok(&["sql", &format!("CREATE TABLE IF NOT EXISTS {table} (n INT)")]);
            peer.ok(&["sql", "--request-id", table, &format!("INSERT INTO {table} VALUES (1)")]);
        }
    };
    load(original);
    original.ok(&["backup", &folder]);
    restored.ok(&["restore", &folder, "--only", "shop/kept"]);
    load(restored);
    assert_eq!(restored.ok(&["sql", "FROM shop.kept UNION ALL FROM shop.lost", "--format", "csv"]), "n\n1\n1\n");
}

#[test]
#[ignore = "slow: ten meshes are restored"]
fn restored_meshes_answer_as_their_originals() {
    (1..=10).for_each(|seed| compare(seed, 15, 30));
}
