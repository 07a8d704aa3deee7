//! What people do to machines loses nothing: clones, images, wrong invites.

use std::path::Path;

use crate::mesh::{Mesh, Peer, SECRET, SHOAL, complained, feed, isolated, said, wait};

fn copy(from: &Path, to: &Path) {
    assert!(isolated("cp").arg("-a").args([from, to]).status().unwrap().success());
}

/// Starts a peer in the background, and stops it when dropped.
struct Detached<'a>(&'a Path);

impl Detached<'_> {
    fn shoal(&self, args: &[&str], input: &str) -> std::process::Output {
        let mut command = isolated(SHOAL);
        command.args(args).arg("--dir").arg(self.0);
        feed(command, Some(input.as_bytes()))
    }

    fn up(&self, more: &[&str], input: &str) -> std::process::Output {
        self.shoal(
            &[&["up", "-d", "--no-mdns", "--listen", "127.0.0.1:0", "--gateway", "127.0.0.1:0"], more].concat(),
            input,
        )
    }
}

impl Drop for Detached<'_> {
    fn drop(&mut self) {
        self.shoal(&["down"], "");
    }
}

#[test]
fn a_clone_of_a_member_is_refused_until_it_takes_an_identity_of_its_own() {
    let mut mesh = Mesh::of(3);
    let clone = mesh.dir.path().join("clone");
    mesh.peers[2].terminate();
    copy(&mesh.peers[2].dir, &clone);
    mesh.restart(2);
    mesh.settle();
    // A mark follows a promise within a second, and a peer has made several by then.
    for round in 0..4 {
        mesh.peers[2].ok(&["put", &mesh.file("content", b"promised"), &format!("b/{round}")]);
        std::thread::sleep(std::time::Duration::from_millis(700));
    }
    mesh.peers[2].terminate();

    let (clone, join) = (Detached(&clone), mesh.peers[0].address.clone());
    let start = || clone.up(&["--join", &join, "--name", "clone"], "");
    let refusal = wait("the clone to be refused", || {
        Some(start())
            .filter(|output| !output.status.success())
            .filter(|output| String::from_utf8_lossy(&output.stderr).contains("is a copy or was rolled back"))
    });
    assert!(String::from_utf8_lossy(&refusal.stderr).contains("delete the file 'identity'"));

    mesh.restart(2);
    mesh.settle();
    std::fs::remove_file(clone.0.join("identity")).unwrap();
    said(&["up"], start());
    wait("a fourth member", || (mesh.peers[0].status()?["layout"]["members"].as_array()?.len() == 4).then_some(()));
    assert_eq!(said(&["cat"], clone.shoal(&["cat", "b/3"], "")), "promised");
}

#[test]
fn members_know_the_original_by_its_own_address_after_a_clone_was_refused() {
    let mut mesh = Mesh::of(3);
    let clone = mesh.dir.path().join("clone");
    mesh.peers[2].terminate();
    copy(&mesh.peers[2].dir, &clone);
    mesh.restart(2);
    mesh.settle();
    for round in 0..4 {
        mesh.peers[2].ok(&["put", &mesh.file("content", b"promised"), &format!("b/{round}")]);
        std::thread::sleep(std::time::Duration::from_millis(700));
    }
    await_refusal(&mesh, &Detached(&clone), "is a copy or was rolled back");

    let original = &mesh.peers[2];
    let is_original = |member: &serde_json::Value| {
        member["name"] == "peer-3" && member["state"] == "alive" && member.to_string().contains(&original.address)
    };
    for peer in &mesh.peers[..2] {
        wait("the original's address", || peer.status()?["members"].as_array()?.iter().any(is_original).then_some(()));
    }
}

#[test]
fn guests_from_one_image_are_several_guests() {
    let mesh = Mesh::of(1);
    let guest = |name| Peer::start(mesh.dir.path(), name, SECRET, &["--guest", "--join", &mesh.peers[0].address]);
    let mut first = guest("first");
    first.terminate();
    copy(&first.dir, &mesh.dir.path().join("second"));
    let _guests = [guest("first"), guest("second")];
    wait("two guests", || {
        let status = mesh.peers[0].status()?;
        let guests = status["members"].as_array()?.iter().filter(|it| it["guest"] == true && it["state"] == "alive");
        (guests.count() == 2).then_some(())
    });
}

#[test]
fn a_start_with_an_invite_ends_in_that_mesh_or_changes_nothing() {
    let (mesh, other) = (Mesh::of(1), Mesh::of(1));
    let dir = mesh.dir.path().join("newcomer");
    let newcomer = Detached(&dir);
    for mesh in [&mesh, &other] {
        mesh.peers[0].ok(&["put", &mesh.file("content", b"first"), "b/first"]);
    }
    let invite = |mesh: &Mesh| mesh.peers[0].ok(&["invite", "--dir", &mesh.path("peer-1")]);
    // It has run alone once.
    said(&["up"], newcomer.up(&[], ""));
    said(&["down"], newcomer.shoal(&["down"], ""));
    said(&["up"], newcomer.up(&["--invite", "-"], &invite(&mesh)));
    said(&["put"], newcomer.shoal(&["put", "-", "b/second"], "second"));
    assert_eq!(mesh.peers[0].ok(&["cat", "b/second"]), "second");

    said(&["down"], newcomer.shoal(&["down"], ""));
    let stored = || ["identity", "secret"].map(|file| std::fs::read(dir.join(file)).unwrap());
    let before = stored();
    let foreign = invite(&other);
    complained(3, &["up"], newcomer.up(&["--invite", "-"], &foreign));
    // An inviter that is slow is not taken for an absent one, which would let the peer return to its own mesh.
    let pid = other.peers[0].pid();
    let script = format!("kill -STOP {pid}; sleep 2.5; kill -CONT {pid}");
    let mut pause = isolated("sh").args(["-c", &script]).spawn().unwrap();
    let start = newcomer.up(&["--invite", "-"], &foreign);
    assert!(pause.wait().unwrap().success());
    complained(3, &["up"], start);
    assert_eq!(stored(), before);
    assert_eq!(other.peers[0].status().unwrap()["layout"]["members"].as_array().unwrap().len(), 1);
}

/// Starts the directories `PREFIX-1` to `PREFIX-3`, and stores an object for long enough that their marks are exchanged.
fn run_history(mesh: &mut Mesh, prefix: &str) {
    mesh.peers.clear();
    for n in 1..=3 {
        let first = mesh.peers.first().map(|first| first.address.clone());
        let join: Vec<&str> = first.iter().flat_map(|first| ["--join", first]).collect();
        mesh.peers.push(Peer::start(mesh.dir.path(), &format!("{prefix}-{n}"), SECRET, &join));
    }
    mesh.settle();
    for _ in 0..4 {
        mesh.peers[0].ok(&["put", &mesh.file("content", prefix.as_bytes()), &format!("b/{prefix}")]);
        std::thread::sleep(std::time::Duration::from_millis(700));
    }
}

/// Starts a directory beside the running peers until it is refused with these words.
fn await_refusal(mesh: &Mesh, peer: &Detached<'_>, words: &str) {
    wait("a refusal", || {
        peer.up(&["--join", &mesh.peers[1].address], "");
        std::fs::read_to_string(peer.0.join("log")).ok().filter(|log| log.contains(words))
    });
    peer.shoal(&["down"], "");
}

#[test]
fn the_originals_go_on_after_they_have_met_a_cold_copy() {
    let mut mesh = Mesh::of(3);
    mesh.peers.clear();
    let root = mesh.dir.path().to_owned();
    (1..=3).for_each(|n| copy(&root.join(format!("peer-{n}")), &root.join(format!("spare-{n}"))));
    let dir = root.join("peer-1");
    let original = Detached(&dir);
    let keep = |more: &[&str]| original.shoal(&[&["recover", "--keep-history"], more].concat(), "");

    // Only the copy has run, so the original looks like a rollback.
    run_history(&mut mesh, "spare");
    mesh.peers[0].kill();
    await_refusal(&mesh, &original, "shoal recover --keep-history");
    mesh.peers.clear();
    assert!(said(&["recover"], keep(&["--dry-run"])).contains("the history of spare-"));
    assert!(complained(2, &["recover"], keep(&[])).contains("lost:"));
    assert!(!original.up(&[], "").status.success());
    for is_first in [true, false] {
        let report: serde_json::Value = serde_json::from_str(&said(&["recover"], keep(&["--yes", "--json"]))).unwrap();
        assert_eq!(report["changed"], is_first);
    }
    run_history(&mut mesh, "peer");

    // Now both have run, and a meeting leaves no verdict.
    run_history(&mut mesh, "spare");
    mesh.peers[0].kill();
    await_refusal(&mesh, &original, "two copies of this mesh have run separately");
    run_history(&mut mesh, "peer");
    let names = mesh.peers[0].ok(&["ls", "b/"]);
    assert!(names.contains("peer") && !names.contains("spare"), "{names}");
}

#[test]
fn a_damaged_member_returns_by_its_hints_and_only_a_founder_says_that_its_mesh_is_new() {
    let mut mesh = Mesh::of(3);
    mesh.peers[0].ok(&["put", &mesh.file("content", b"kept"), "b/kept"]);
    let has_founded = |log: &str| std::fs::read_to_string(mesh.path(log)).unwrap().contains("founded a new mesh");
    assert!(has_founded("peer-1.log") && !has_founded("peer-2.log"));
    mesh.peers[2].terminate();
    let member = Detached(&mesh.peers[2].dir);
    let start = |more: &[&str], input: &str| {
        member.shoal(&["down"], "");
        String::from_utf8(member.up(&[&["--name", "peer-3"], more].concat(), input).stderr).unwrap()
    };
    std::fs::write(member.0.join("registers.redb"), "").unwrap();
    assert!(start(&[], "").contains("shoal up --invite"));
    std::fs::rename(member.0, mesh.path("damaged")).unwrap();
    assert!(start(&[], "").contains("founded a new mesh"));
    assert!(!start(&[], "").contains("new mesh"));
    let invite = mesh.peers[0].ok(&["invite", "--dir", &mesh.path("peer-1")]);
    assert!(!start(&["--invite", "-"], &invite).contains("new mesh"));
    assert_eq!(said(&["cat"], member.shoal(&["cat", "b/kept"], "")), "kept");
}
