//! After `shoal gc`, no file of any member holds what was purged or overwritten.

use std::fs;

use crate::mesh::{Mesh, isolated};

/// The files in the data directories that contain `text`.
fn files_with(mesh: &Mesh, text: &str) -> Vec<String> {
    let found = isolated("grep").args(["-rla", text]).args(mesh.peers.iter().map(|peer| &peer.dir)).output().unwrap();
    String::from_utf8(found.stdout).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn what_is_purged_or_overwritten_leaves_all_files_also_of_a_member_that_missed_it() {
    let mut mesh = Mesh::of(3);
    let put = |mesh: &Mesh, name: &str, text: &str, rows: usize| {
        mesh.peers[0].ok(&[
            "put",
            &mesh.file("content", format!("{text}@example.org\n").repeat(rows).as_bytes()),
            name,
        ]);
    };
    for (name, rows) in [("small", 1), ("large", 5_000)] {
        put(&mesh, &format!("b/purged-{name}"), "erased", rows);
        put(&mesh, &format!("b/replaced-{name}"), "also-erased", rows);
    }
    // A clean stop moves the values into the database. The member then misses their removal.
    mesh.peers[2].terminate();
    for name in ["small", "large"] {
        mesh.peers[0].ok(&["rm", "--purge", &format!("b/purged-{name}")]);
        put(&mesh, &format!("b/replaced-{name}"), "kept", 1);
    }
    mesh.restart(2);
    mesh.settle();
    let chunks = super::chunk_files(&mesh.peers[1]);
    let quarantined = format!(
        "{}{}.0",
        chunks[0].parent().unwrap().file_name().unwrap().display(),
        chunks[0].file_name().unwrap().display()
    );
    fs::copy(&chunks[0], mesh.peers[1].dir.join("quarantine").join(quarantined)).unwrap();
    let before = files_with(&mesh, "erased@").concat();
    assert!(["redb", "log", "chunks", "quarantine"].iter().all(|kind| before.contains(kind)), "{before}");

    mesh.peers[1].ok(&["gc"]);
    assert_eq!(files_with(&mesh, "erased@"), [""; 0]);
    assert_eq!(mesh.peers[2].ok(&["cat", "b/replaced-small"]), "kept@example.org\n");
}
