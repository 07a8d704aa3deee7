//! Guests compute, and the mesh does not miss them.

use std::process::Command;

use serde_json::Value;

use crate::mesh::{Mesh, Peer, SECRET, wait};

/// The names of the guests that a peer lists.
fn guests_of(peer: &Peer) -> Option<Vec<String>> {
    let status = peer.status().filter(|status| !status["layout"].is_null())?;
    let guests = status["members"].as_array()?.iter().filter(|member| member["guest"] == true);
    Some(guests.filter_map(|guest| guest["name"].as_str()).map(String::from).collect())
}

fn layout_of(peer: &Peer) -> Value {
    peer.json(&["status", "--json"])["layout"].clone()
}

#[test]
fn a_table_is_written_while_one_guest_is_killed_and_another_is_frozen() {
    let mesh = Mesh::of(1);
    let (member, dir) = (&mesh.peers[0], mesh.dir.path());
    let layout = layout_of(member);
    let names = ["frozen", "killed", "stays"];
    let [frozen, mut killed, mut stays] =
        names.map(|name| Peer::start(dir, name, SECRET, &["--guest", "--join", &member.address]));
    for peer in [member, &stays] {
        wait("all guests to be listed", || guests_of(peer).filter(|guests| *guests == names));
    }
    assert!(member.ok(&["status"]).contains("guests  3, with 6 slots"));
    let rows: String = (0..200_000).map(|n| format!("{n},{}\n", n % 10)).collect();
    let file = mesh.file("rows.csv", format!("n,digit\n{rows}").as_bytes());
    stays.ok(&["put", &file, "data/rows.csv"]);

    killed.kill();
    assert!(Command::new("kill").args(["-STOP", &frozen.pid().to_string()]).status().unwrap().success());
    let sql = "CREATE TABLE data.pairs AS SELECT a.n, b.digit FROM 'data/rows.csv' a JOIN 'data/rows.csv' b USING (n)";
    stays.ok(&["sql", sql]);
    assert!(member.ok(&["sql", "SELECT sum(digit) FROM data.pairs"]).contains("900000"));
    wait("the others to be forgotten", || guests_of(member).filter(|guests| *guests == ["stays"]));
    assert_eq!(stays.json(&["status", "--json"])["chunks"], 0);

    // The option is kept, and the address of the member too.
    member.ok(&["leave", "stays"]);
    assert_eq!(stays.ended(), Some(0));
    let stays = Peer::start(dir, "stays", SECRET, &[]);
    wait("the guest to be back", || guests_of(member).filter(|guests| *guests == ["stays"]));
    assert_eq!((layout_of(member), layout_of(&stays)), (layout.clone(), layout));
}

#[test]
fn a_member_runs_the_task_that_is_too_large_for_a_guest() {
    let mesh = Mesh::with(1, &["--memory", "4GiB"]);
    let options = ["--guest", "--memory", "512MiB", "--join", &mesh.peers[0].address];
    let small = Peer::start(mesh.dir.path(), "small", SECRET, &options);
    let sees_member = |status: &Value| {
        let alive = status["members"].as_array().into_iter().flatten().filter(|it| it["state"] == "alive");
        !status["layout"].is_null() && alive.count() == 2
    };
    wait("the guest to join", || small.status().filter(sees_member));
    let sql = "SELECT length(repeat(md5(r::TEXT), 3000000)) FROM range(1) t(r)";
    assert!(small.ok(&["sql", sql]).contains("96000000"));
}

#[test]
fn a_guest_fetches_only_the_columns_that_it_scans() {
    let mesh = Mesh::of(1);
    let member = &mesh.peers[0];
    let columns = Vec::from_iter((0..9).map(|n| format!("random() AS c{n}"))).join(", ");
    // The member has two slots, so the third file is the guest's.
    for name in ["a.parquet", "b.parquet", "c.parquet"] {
        member.ok(&["sql", "--local", &format!("SELECT {columns} FROM range(200000)"), "-o", &mesh.path(name)]);
        member.ok(&["put", &mesh.path(name), "data/"]);
    }
    let scanned = |peer: &Peer, call: &str, of: &str| {
        peer.ok(&["sql", &format!("SELECT {call}(c0 + c4 + c8) FROM 'data/'")]);
        peer.json(&["job", "ls", "--json"])[0][of].as_u64().unwrap()
    };
    let wanted = scanned(member, "sum", "scanned_local_bytes") / 3;
    let guest = Peer::start(mesh.dir.path(), "guest", SECRET, &["--guest", "--join", &member.address]);
    wait("the guest to be listed", || guests_of(&guest).filter(|guests| *guests == ["guest"]));
    let moved = scanned(&guest, "max", "scanned_remote_bytes");
    assert!(moved > wanted * 9 / 10 && moved < wanted * 6 / 5, "{moved} of {wanted}");
}
