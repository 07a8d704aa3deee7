//! One command lets the survivors of a disaster go on, and keeps the lost members out.

use crate::mesh::{Mesh, Peer, SECRET, alone, said, wait};

#[test]
fn the_survivor_of_two_goes_on_when_it_is_told_to_and_the_other_stays_out() {
    let mut mesh = Mesh::of(2);
    let text = "a line that survives\n".repeat(10_000);
    let file = mesh.file("kept.txt", text.as_bytes());
    mesh.peers[1].ok(&["put", &file, "b/kept.txt"]);
    assert!(mesh.peers[0].fails(1, &["recover", "--yes"]).contains("has its quorum"));
    assert!(mesh.peers[0].fails(1, &["recover", "--lost", "peer-2", "--yes"]).contains("peer-2 is alive"));

    mesh.peers[1].kill();
    let survivor = &mesh.peers[0];
    wait("the death to be known", || survivor.shoal(&["recover", "--dry-run"]).status.success().then_some(()));
    let asked = survivor.fails(2, &["recover"]);
    assert!(asked.contains("given up:   peer-2") && asked.contains("--yes"), "{asked}");
    // A member that has been away for seconds may be restarting, or only busy.
    let notices = survivor.status().unwrap()["notices"].to_string();
    assert!(notices.contains("troubleshooting.md#no-quorum") && !notices.contains("shoal recover"), "{notices}");

    let report = survivor.json(&["recover", "--lost", "peer-2", "--yes", "--json"]);
    assert!(report["recovered"] == true && report["objects"] == 1 && report["damaged"] == 0, "{report}");
    assert_eq!(survivor.ok(&["cat", "b/kept.txt"]), text);
    survivor.ok(&["put", &file, "b/new.txt"]);

    // The lost member waits at a port that the test knows, and the survivor meets it after a restart.
    mesh.peers[0].kill();
    mesh.peers[1] = Peer::start(mesh.dir.path(), "peer-2", SECRET, &[]);
    mesh.restart(0);
    assert_eq!(mesh.peers[1].ended(), Some(1));
    let log = std::fs::read_to_string(mesh.path("peer-2.log")).unwrap();
    assert!(log.contains("was given up as lost") && log.contains("an empty one"), "{log}");
    let (survivor, dir) = (&mesh.peers[0], mesh.path("peer-2"));
    let up = ["up", "--no-mdns", "--listen", "127.0.0.1:0", "--gateway", "127.0.0.1:0", "--dir", &dir];
    assert!(survivor.fails(1, &up).contains("was given up as lost"));
    assert_eq!(survivor.status().unwrap()["layout"]["members"].as_array().unwrap().len(), 1);
    assert_eq!(survivor.ok(&["cat", "b/new.txt"]), text);

    // The operator may still pick the history of the lost member, as if the survivor had been a copy.
    mesh.peers[0].kill();
    let keep = ["recover", "--keep-history", "--yes", "--json", "--dir", &dir];
    let report: serde_json::Value = serde_json::from_str(&said(&keep, alone(mesh.dir.path(), &keep, None))).unwrap();
    assert!(report["changed"] == true && report["survivors"][0] == "peer-1", "{report}");
    let freed = Peer::start(mesh.dir.path(), "peer-2", SECRET, &[]);
    assert_eq!(freed.status().unwrap()["layout"]["members"].as_array().unwrap().len(), 2);
}
