//! After the manual's recipe, no file of any peer holds a person's text.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::mesh::{Mesh, Peer, SHOAL, complained, feed, isolated};

const MANUAL: &str = include_str!("../docs/guides/tables/erasure.md");

/// The person of the recipe. The address sorts first, so statistics have it.
const EMAIL: &str = "ada.q7xk2vz9@example.org";

/// The commands in the manual's first block, each with its arguments.
fn recipe() -> Vec<Vec<&'static str>> {
    let block = MANUAL.split("```").nth(1).unwrap();
    let words = |command: &'static str| match command.split_once(" \"") {
        Some((words, quoted)) => words.split(' ').chain([quoted.trim_end_matches('"')]).collect(),
        None => command.split(' ').collect(),
    };
    block.lines().filter_map(|line| line.strip_prefix("shoal ")).map(words).collect()
}

/// The files below a folder that hold the address.
fn files_with_email(folder: &Path) -> Vec<PathBuf> {
    let has_email = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).contains(&EMAIL[..12]);
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| match path.is_dir() {
            true => files_with_email(&path),
            false => Vec::from_iter(fs::read(&path).is_ok_and(has_email).then_some(path)),
        })
        .collect()
}

fn sql(peer: &Peer, options: &[&str], statement: &str) -> String {
    peer.ok(&[&["sql", "--format", "csv"], options, &[statement]].concat())
}

/// Leaves the address in rows, statistics, checkpoints, change data, statements, answers and errors.
fn use_table(mesh: &Mesh) {
    let [first, second, third] = &mesh.peers[..] else { panic!("three peers") };
    let properties = "'delta.checkpointInterval' = '2'";
    sql(first, &[], &format!("CREATE TABLE crm.people (email VARCHAR, visits BIGINT) TBLPROPERTIES ({properties})"));
    sql(second, &["--request-id", "load"], &format!("INSERT INTO crm.people VALUES ('{EMAIL}', 1), ('bo@b.org', 1)"));
    sql(third, &[], &format!("BEGIN; UPDATE crm.people SET visits = 2 WHERE email = '{EMAIL}'; COMMIT"));
    sql(first, &[], "ALTER TABLE crm.people SET TBLPROPERTIES ('delta.enableChangeDataFeed' = 'true')");
    let script = "INSERT INTO crm.people VALUES ('cy@c.org', 1); FROM crm.people";
    for (options, statement) in [
        (&["--detach", "--request-id", "script"][..], script),
        (&["--detach"], "SELECT email, md5(CAST(value AS VARCHAR)) FROM crm.people, range(1000)"),
    ] {
        let job = third.ok(&[&["sql"], options, &[statement]].concat());
        assert!(first.ok(&["job", "result", job.trim(), "--format", "csv"]).contains(EMAIL));
    }
    assert!(second.fails(1, &["sql", "SELECT CAST(min(email) AS BIGINT) FROM crm.people"]).contains(EMAIL));
}

fn check_erasure(mesh: &Mesh) {
    use_table(mesh);
    assert!(mesh.peers.iter().all(|peer| !files_with_email(&peer.dir).is_empty()));

    for command in recipe() {
        mesh.peers[0].ok(&command);
    }
    let left = files_with_email(mesh.dir.path());

    // Checkpoints and data files are compressed, so a search of bytes does not see into them.
    let peer = &mesh.peers[1];
    assert_eq!(peer.json(&["job", "ls", "--json"]), Value::Array(Vec::new()));
    assert_eq!(sql(peer, &[], "FROM crm.people ORDER BY email"), "email,visits\nbo@b.org,1\ncy@c.org,1\n");
    assert!(!peer.ok(&["ls", "crm/"]).contains("_change_data"));
    assert_eq!(sql(peer, &[], "DESCRIBE HISTORY crm.people").lines().count(), 2);

    // A write is still made once.
    let load = format!("INSERT INTO crm.people VALUES ('{EMAIL}', 1), ('bo@b.org', 1)");
    assert!(peer.fails(1, &["sql", "--request-id", "load", &load]).contains("made already"));
    assert_eq!(sql(peer, &[], "SELECT count(*) AS n FROM crm.people"), "n\n2\n");
    assert_eq!(left, [""; 0].map(PathBuf::from));
}

#[test]
fn the_recipe_erases_a_person_from_every_file_of_every_peer() {
    check_erasure(&Mesh::of(3));
}

#[test]
#[ignore = "slow: a bucket gets its history after a wait of 16 seconds"]
fn the_recipe_erases_the_former_versions_in_a_bucket_with_a_history() {
    let mesh = Mesh::of(3);
    mesh.peers[0].ok(&["bucket", "set", "crm", "--history", "30d"]);
    check_erasure(&mesh);
}

#[test]
fn a_bucket_with_versions_keeps_nothing_of_a_purged_table_under_any_of_its_names() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    peer.ok(&["bucket", "set", "crm", "--history", "30d"]);
    let create = |table: &str| format!("CREATE TABLE crm.{table} AS SELECT '{EMAIL}' AS email");
    for script in [
        format!("{}; DROP TABLE crm.a PURGE", create("a")),
        format!("{}; DROP TABLE crm.b; DROP TABLE crm.b PURGE", create("b")),
        format!("{}; ALTER TABLE crm.c RENAME TO d; DROP TABLE crm.d PURGE", create("c")),
        format!("{}; BEGIN; DROP TABLE crm.f PURGE; COMMIT", create("f")),
        format!("{}; BEGIN; ALTER TABLE crm.g RENAME TO h; COMMIT; DROP TABLE crm.h PURGE", create("g")),
        format!(
            "{}; {}; ALTER TABLE crm.i RENAME TO k; BEGIN; DROP TABLE crm.j PURGE; DROP TABLE crm.k PURGE; COMMIT",
            create("i"),
            create("j")
        ),
        format!("{}; BEGIN; DELETE FROM crm.l; ALTER TABLE crm.l RENAME TO m; COMMIT; VACUUM crm.m PURGE", create("l")),
        // A rename onto a name in use copies the table.
        format!(
            "{}; ALTER TABLE crm.n RENAME TO o; CREATE TABLE crm.p (x INT);
             BEGIN; DROP TABLE crm.p; ALTER TABLE crm.o RENAME TO p; COMMIT; DELETE FROM crm.p; VACUUM crm.p PURGE",
            create("n")
        ),
        format!(
            "{}; CREATE TABLE crm.r (x INT);
             BEGIN; DROP TABLE crm.r; ALTER TABLE crm.q RENAME TO r; COMMIT; DROP TABLE crm.r PURGE",
            create("q")
        ),
        format!("{}; DROP TABLE crm.e; UNDROP TABLE crm.e; ALTER TABLE crm.e RENAME TO people", create("e")),
    ] {
        sql(peer, &[], &script);
    }
    for command in recipe() {
        peer.ok(&command);
    }
    assert_eq!(files_with_email(mesh.dir.path()), [""; 0].map(PathBuf::from));
}

#[test]
fn a_purge_names_the_table_that_has_its_history_since_a_swap() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let script = format!(
        "CREATE TABLE crm.a AS SELECT '{EMAIL}' AS email; CREATE TABLE crm.people AS SELECT 'bo@b.org' AS email;
         BEGIN; ALTER TABLE crm.a RENAME TO t; ALTER TABLE crm.people RENAME TO a; ALTER TABLE crm.t RENAME TO people;
         COMMIT; ALTER TABLE crm.a SET SCHEMA archive; DELETE FROM crm.people"
    );
    sql(peer, &[], &script);
    // The first purge deletes the entry that has recorded the swap.
    let key = peer.json(&["key", "new", "team", "--bucket", "crm", "--json"]);
    let (mut limited, purge) = (isolated(SHOAL), ["sql", "VACUUM crm.people PURGE"]);
    limited.args(purge).env("SHOAL_PEER", &peer.gateway).env("SHOAL_KEY", key["token"].as_str().unwrap());
    let refusal = complained(1, &purge, feed(limited, None));
    assert!(refusal.contains("with a key for all buckets") && !refusal.contains("archive"), "{refusal}");
    for _ in 0..2 {
        assert!(peer.fails(1, &["sql", "VACUUM crm.people PURGE"]).contains("say VACUUM archive.a PURGE"));
    }
    assert!(sql(peer, &[], "FROM archive.a VERSION AS OF 0").contains(EMAIL));

    sql(peer, &[], "VACUUM archive.a PURGE");
    for command in recipe() {
        peer.ok(&command);
    }
    assert_eq!(files_with_email(mesh.dir.path()), [""; 0].map(PathBuf::from));
    assert_eq!(sql(peer, &[], "FROM archive.a"), "email\nbo@b.org\n");
}

#[test]
fn a_purge_follows_a_chain_of_swaps_into_the_trash() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let swap = |one: &str, other: &str| {
        format!(
            "BEGIN; ALTER TABLE crm.{one} RENAME TO t; ALTER TABLE crm.{other} RENAME TO {one};
             ALTER TABLE crm.t RENAME TO {other}; COMMIT;"
        )
    };
    let tables = format!(
        "CREATE TABLE crm.a AS SELECT '{EMAIL}' AS email; CREATE TABLE crm.b (x INT); CREATE TABLE crm.people (x INT);"
    );
    let drops = "DROP TABLE crm.b PURGE; DROP TABLE crm.a; DELETE FROM crm.people";
    sql(peer, &[], &[&tables, &swap("a", "b"), &swap("b", "people"), drops].concat());
    assert!(peer.fails(1, &["sql", "VACUUM crm.people PURGE"]).contains("say DROP TABLE crm.a PURGE"));

    sql(peer, &[], "DROP TABLE crm.a PURGE");
    for command in recipe() {
        peer.ok(&command);
    }
    assert_eq!(files_with_email(mesh.dir.path()), [""; 0].map(PathBuf::from));
}
