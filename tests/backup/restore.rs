//! A snapshot can be inspected, and a restore gets past bad files and running actors.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use shoal_mesh::{Actor, ActorContext, Tasks};
use tokio::runtime::Runtime;

use crate::mesh::{Mesh, Peer, alone, complained, said, wait};

/// Its state is as long as the sum of its messages.
#[derive(Default, Serialize, Deserialize)]
struct Buffer(Vec<u8>);

impl Actor for Buffer {
    const CLASS: &'static str = "buffer";
    type Message = usize;
    type Reply = usize;

    fn handle(&mut self, added: usize, _: &mut ActorContext) -> usize {
        self.0.resize(self.0.len() + added, 7);
        self.0.len()
    }
}

fn chunk_path(folder: &str, content: &[u8]) -> PathBuf {
    let hash = blake3::hash(content).to_hex();
    format!("{folder}/chunks/{}/{hash}", &hash[..2]).into()
}

/// Starts a library peer that hosts [`Buffer`], and a guest through which commands reach it.
fn start_with_actors(runtime: &Runtime, dir: &Path, name: &str) -> (shoal_mesh::Mesh, Peer) {
    let builder = shoal_mesh::Mesh::builder().tasks(Tasks::new().actor::<Buffer>());
    let member = runtime.block_on(builder.dir(dir.join(name)).listen(([127, 0, 0, 1], 0)).start()).unwrap();
    let (args, invite) = (["invite", "--dir", name], dir.join(format!("{name}.invite")));
    std::fs::write(&invite, said(&args, alone(dir, &args, None))).unwrap();
    let guest = Peer::start(dir, &format!("{name}-guest"), "", &["--guest", "--invite", invite.to_str().unwrap()]);
    wait("the guest to reach the member", || guest.shoal(&["health", "--quick"]).status.success().then_some(()));
    (member, guest)
}

#[test]
fn the_contents_of_a_snapshot_are_listed_without_a_mesh() {
    let mesh = Mesh::of(1);
    let (peer, folder) = (&mesh.peers[0], mesh.path("saved"));
    peer.ok(&["bucket", "set", "b", "--history", "30d"]);
    peer.ok(&["put", &mesh.file("content", b"old"), "b/x"]);
    let first = peer.json(&["backup", &folder, "--json"])["snapshot"].as_str().unwrap().to_owned();
    peer.ok(&["put", &mesh.file("content", b"newer"), "b/x"]);
    peer.ok(&["sql", "CREATE SOURCE live.events (n INT)"]);
    peer.ok(&["key", "new", "ada"]);
    peer.ok(&["backup", &folder, "--keys"]);

    let list =
        |options: &[&str]| alone(mesh.dir.path(), &[&["restore", &folder, "--contents"], options].concat(), None);
    let entries = |options: &[&str]| -> Vec<String> {
        let listing: Value = serde_json::from_str(&said(options, list(&[options, &["--json"]].concat()))).unwrap();
        let describe = |it: &Value| format!("{} {} {}", it["kind"], it["name"], it["bytes"]).replace('"', "");
        let mut entries: Vec<String> = listing["entries"].as_array().unwrap().iter().map(describe).collect();
        entries.sort();
        entries
    };
    assert_eq!(entries(&[]), ["object b/x 5", "source live/events 0", "version b/x 3"]);
    assert_eq!(entries(&["--only", "live/"]), ["source live/events 0"]);
    assert_eq!(entries(&["--snapshot", &first]), ["object b/x 3"]);
    assert_eq!(said(&[], list(&[])).lines().count(), 4);
    assert!(complained(1, &[], list(&["--only", "nothing"])).contains("has nothing at"));
}

#[test]
fn a_foreign_key_is_restored_only_with_both_of_its_tables_and_guards_their_files() {
    let mesh = Mesh::of(1);
    let (peer, folder) = (&mesh.peers[0], mesh.path("saved"));
    peer.ok(&["sql", "CREATE TABLE k.p (id INT PRIMARY KEY) AS VALUES (1)"]);
    peer.ok(&["sql", "CREATE TABLE k.c (id INT REFERENCES k.p) AS VALUES (1)"]);
    peer.ok(&["backup", &folder]);
    assert!(peer.fails(1, &["rm", "-r", "k/p"]).contains("foreign key"));
    assert!(peer.fails(1, &["mv", "-r", "k/c", "k/d"]).contains("foreign key"));

    peer.ok(&["restore", &folder, "--only", "k/p", "--as", "k/p_then"]);
    let swap = "BEGIN; ALTER TABLE k.p RENAME TO old; ALTER TABLE k.p_then RENAME TO p; COMMIT";
    assert!(peer.fails(1, &["sql", swap]).contains("is a copy"));
    peer.ok(&["sql", "DROP TABLE k.p_then"]);
    peer.ok(&["restore", &folder, "--only", "k", "--as", "whole"]);
    for statement in ["INSERT INTO k.c VALUES (9)", "DELETE FROM whole.p"] {
        assert!(peer.fails(1, &["sql", statement]).contains("foreign key"));
    }
    peer.ok(&["rm", "-r", "whole"]);

    peer.ok(&["rm", "-r", "--force", "k/c"]);
    peer.ok(&["sql", "DELETE FROM k.p"]);
    assert_eq!(peer.json(&["restore", &folder, "--only", "k/c", "--json"])["detached_tables"], Value::from(["k/c"]));
    assert!(peer.ok(&["sql", "SHOW CREATE TABLE k.c"]).contains("NOT ENFORCED"));
}

#[test]
fn an_unreadable_chunk_costs_only_the_objects_that_have_it() {
    let mesh = Mesh::of(1);
    let (peer, folder) = (&mesh.peers[0], mesh.path("saved"));
    for (name, byte) in [("b/first", 1), ("b/middle", 2), ("b/same", 1)] {
        peer.ok(&["put", &mesh.file("content", &[byte; 10_000]), name]);
    }
    peer.ok(&["backup", &folder]);
    // Reading a directory fails even for root.
    let chunk = chunk_path(&folder, &[1; 10_000]);
    std::fs::remove_file(&chunk).unwrap();
    std::fs::create_dir(&chunk).unwrap();
    let incomplete = |args: &[&str]| {
        let output = peer.shoal(args);
        assert_eq!(output.status.code(), Some(4), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("warning: cannot read"), "{output:?}");
        serde_json::from_slice::<Value>(&output.stdout).unwrap()
    };
    assert_eq!(incomplete(&["backup", &folder, "--check", "--json"])["affected"], Value::from(["b/first", "b/same"]));
    let restored = incomplete(&["restore", &folder, "--only", "b", "--as", "c", "--json"]);
    assert_eq!((&restored["lost"], &restored["objects"]), (&Value::from(["c/first", "c/same"]), &Value::from(1)));
    assert_eq!(peer.ok(&["cat", "c/middle"]).into_bytes(), [2; 10_000]);

    std::fs::remove_dir(&chunk).unwrap();
    std::fs::write(&chunk, [1; 10_000]).unwrap();
    assert_eq!(peer.json(&["restore", &folder, "--only", "b", "--as", "c", "--resume", "--json"])["objects"], 2);
}

#[test]
fn a_restore_resumes_after_its_actors_have_run_but_not_over_another_actor() {
    let (scratch, runtime) = (tempfile::tempdir().unwrap(), Runtime::new().unwrap());
    let call = |mesh: &shoal_mesh::Mesh, name: &str, added: usize| {
        runtime.block_on(async { mesh.named_actor::<Buffer>(name)?.call(added).await }).unwrap()
    };
    let folder = scratch.path().join("saved").to_str().unwrap().to_owned();
    let (old, guest) = start_with_actors(&runtime, scratch.path(), "old");
    // The larger state is stored in a chunk.
    call(&old, "app/small", 1);
    call(&old, "app/large", 100_000);
    call(&old, "app/replaced", 1);
    runtime.block_on(old.put_bytes("app/file", vec![1; 10_000])).unwrap();
    guest.ok(&["backup", &folder]);
    let listed = guest.json(&["restore", &folder, "--contents", "--only", "app/small", "--json"]);
    assert_eq!(listed["entries"][0]["kind"], "actor");
    drop(guest);
    runtime.block_on(old.stop());

    let (new, guest) = start_with_actors(&runtime, scratch.path(), "new");
    let chunk = chunk_path(&folder, &[1; 10_000]);
    std::fs::remove_file(&chunk).unwrap();
    guest.fails(4, &["restore", &folder]);
    assert_eq!([call(&new, "app/small", 1), call(&new, "app/large", 1), call(&new, "app/later", 1)], [2, 100_001, 1]);
    std::fs::write(&chunk, [1; 10_000]).unwrap();
    guest.ok(&["restore", &folder, "--resume"]);
    assert_eq!(guest.ok(&["cat", "app/file"]).len(), 10_000);
    assert_eq!([call(&new, "app/small", 0), call(&new, "app/large", 0)], [2, 100_001]);

    guest.ok(&["actor", "rm", "app/replaced"]);
    assert_eq!(call(&new, "app/replaced", 5), 5);
    assert!(guest.fails(1, &["restore", &folder, "--resume"]).contains("shoal actor rm app/replaced"));
    guest.ok(&["actor", "rm", "app/replaced"]);
    assert_eq!(guest.json(&["restore", &folder, "--resume", "--json"])["objects"], 1);
    drop(guest);
    runtime.block_on(new.stop());
}
