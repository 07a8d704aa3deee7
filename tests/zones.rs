//! A mesh with three zones survives the loss of one, or says why it would not.

use serde_json::Value;

use crate::mesh::{Mesh, Peer, SECRET, wait};

fn add_members(mesh: &mut Mesh, zones: &[&str]) {
    for zone in zones {
        let name = format!("peer-{}", mesh.peers.len() + 1);
        let peer = Peer::start(mesh.dir.path(), &name, SECRET, &["--zone", zone, "--join", &mesh.peers[0].address]);
        mesh.peers.push(peer);
    }
    mesh.settle();
}

/// Returns the remedies that doctor gives for the zones.
fn advice(peer: &Peer) -> String {
    let findings: Vec<Value> = serde_json::from_slice(&peer.shoal(&["doctor", "--json"]).stdout).unwrap();
    let about_zones = findings.iter().filter(|finding| finding["about"] == "zones" && finding["grade"] == "odd");
    about_zones.map(|finding| finding["remedy"].as_str().unwrap()).collect()
}

#[test]
fn after_the_advice_of_doctor_a_mesh_survives_the_loss_of_its_largest_zone() {
    let mut mesh = Mesh::with(1, &["--zone", "a"]);
    add_members(&mut mesh, &["b", "c", "c", "c"]);
    assert!(advice(&mesh.peers[0]).contains("the other zones are too small"));
    add_members(&mut mesh, &["a", "b"]);
    let first = &mesh.peers[0];
    assert!(first.ok(&["placement"]).contains("any 2 members, or of any 1 zone"), "a new mesh is balanced");

    let files: Vec<String> = (0..60).map(|n| mesh.file(&format!("{n}.csv"), format!("n\n{n}\n").as_bytes())).collect();
    let put: Vec<&str> = ["put"].into_iter().chain(files.iter().map(String::as_str)).chain(["notes/"]).collect();
    first.ok(&put);
    first.ok(&["sql", "CREATE TABLE shop.orders AS SELECT 1 AS id"]);
    assert_eq!(first.json(&["placement", "balanced", "--json"])["zone_failures"], 1);
    assert_eq!(advice(first), "");

    first.ok(&["settings", "--repair-delay", "1h"]);
    mesh.peers[2..5].iter_mut().for_each(Peer::kill);
    let first = &mesh.peers[0];
    let dead = || Some(first.status()?["members"].as_array()?.iter().filter(|it| it["state"] == "dead").count());
    wait("the detection of the failure", || dead().filter(|dead| *dead == 3));
    assert_eq!(first.ok(&["ls", "notes/"]).lines().count(), files.len());
    first.ok(&put);
    first.ok(&["sql", "INSERT INTO shop.orders SELECT sum(n) FROM 'notes/*.csv'"]);
    assert_eq!(first.ok(&["sql", "--format", "csv", "FROM shop.orders ORDER BY id"]), "id\n1\n1770\n");
}
