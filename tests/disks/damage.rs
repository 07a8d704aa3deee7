//! Each kind of file in a data directory is flipped, zeroed, truncated and deleted, after a clean stop and after a
//! kill, at a lone peer and at one of three. The peer gives the right data or refuses with the cause.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use crate::mesh::{Mesh, Peer, SECRET, SHOAL, feed, isolated, said, wait};

/// The files that a peer leaves, and the folders of which one file is damaged. Any other file fails the test.
const KINDS: [&str; 14] = [
    "ballast",
    "chunk-lengths",
    "chunks",
    "identity",
    "leaves",
    "lock",
    "neighbours.json",
    "options.json",
    "peer.json",
    "registers.0.log",
    "registers.1.log",
    "registers.end",
    "registers.redb",
    "secret",
];

/// The small object whose bytes are damaged in the files that have them.
const BALANCE: &str = "owner,balance\nAda,1000\n";
const OBJECTS: [&str; 4] = ["b/settled.csv", "b/large.bin", "b/logged.csv", "b/last.csv"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Damage {
    Flip,
    Zero,
    Truncate,
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    Clean,
    Kill,
}

#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    RightData,
    RefusedStart,
    RefusedObject,
}

impl Damage {
    const ALL: [Self; 4] = [Self::Flip, Self::Zero, Self::Truncate, Self::Delete];

    fn apply(self, file: &Path) {
        let mut content = fs::read(file).unwrap();
        let middle = content.len() / 2;
        match self {
            Self::Flip => {
                let mut places =
                    Vec::from_iter((0..content.len()).filter(|at| content[*at..].starts_with(b"Ada,1000")));
                places.extend((places.is_empty() && middle + 4 < content.len()).then_some(middle));
                places.into_iter().for_each(|at| content[at + 4] ^= 8);
            }
            Self::Zero => content.iter_mut().take(8192).for_each(|byte| *byte = 0),
            Self::Truncate => content.truncate(middle),
            Self::Delete => return fs::remove_file(file).unwrap(),
        }
        fs::write(file, content).unwrap();
    }
}

fn content(name: &str) -> Vec<u8> {
    match name.ends_with(".csv") {
        true => BALANCE.into(),
        // It begins like Parquet, so it has a file of leaves.
        false => [&b"PAR1"[..], &super::content(0)].concat(),
    }
}

/// A file at or below `path`.
fn first_file(path: &Path) -> Option<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return path.exists().then(|| path.to_owned()) };
    entries.into_iter().find_map(|entry| first_file(&entry.unwrap().path()))
}

/// The stopped peers of a mesh, which are copied for each case.
struct StoppedMesh {
    mesh: Mesh,
    peers: usize,
    stop: Stop,
}

impl StoppedMesh {
    fn new(peers: usize, stop: Stop) -> Self {
        let mut mesh = Mesh::of(peers);
        let put = |mesh: &Mesh, name| mesh.peers[0].ok(&["put", &mesh.file("content", &content(name)), name]);
        OBJECTS[..2].iter().for_each(|name| _ = put(&mesh, name));
        mesh.peers[0].terminate();
        mesh.restart(0);
        mesh.settle();
        OBJECTS[2..].iter().for_each(|name| _ = put(&mesh, name));
        for peer in &mut mesh.peers {
            match stop {
                Stop::Clean => _ = peer.terminate(),
                Stop::Kill => peer.kill(),
            }
        }
        for entry in fs::read_dir(&mesh.peers[0].dir).unwrap().map(Result::unwrap) {
            let is_known = KINDS.iter().any(|kind| entry.file_name() == *kind);
            assert!(is_known || first_file(&entry.path()).is_none(), "{entry:?} is a new kind of file");
        }
        Self { mesh, peers, stop }
    }

    /// Damages a file of the first peer, and starts all. `None` if there is no such file.
    fn check(&self, kind: &str, damage: Damage) -> Option<Outcome> {
        eprintln!("{} peers, {:?}: {damage:?} {kind}", self.peers, self.stop);
        let root = tempfile::tempdir().unwrap();
        let originals = self.mesh.peers.iter().map(|peer| &peer.dir);
        assert!(isolated("cp").arg("-a").args(originals).arg(root.path()).status().unwrap().success());
        let victim = Victim(root.path().join("peer-1"));
        damage.apply(&first_file(&victim.0.join(kind))?);
        let mut others: Vec<Peer> = Vec::new();
        for n in 2..=self.peers {
            let join = Vec::from_iter(others.iter().flat_map(|peer| ["--join", &peer.address]));
            others.push(Peer::start(root.path(), &format!("peer-{n}"), SECRET, &join));
        }
        let join = Vec::from_iter(others.iter().flat_map(|peer| ["--join", &peer.address]));
        let start = victim.up(&join, "");
        if start.status.success() {
            return Some(victim.check_objects(self.peers == 1 && kind == "chunks"));
        }
        let refusal = String::from_utf8_lossy(&start.stderr);
        assert!(refusal.contains(kind) && refusal.contains("hint"), "{refusal}");
        // The remedies work.
        if refusal.contains("--reset-options") {
            said(&["up"], victim.up(&[&join[..], &["--reset-options"]].concat(), ""));
        } else if others.is_empty() {
            assert!(refusal.contains("damaged") && refusal.contains("shoal restore"), "{refusal}");
            return Some(Outcome::RefusedStart);
        } else if refusal.contains("delete the file 'identity'") {
            fs::remove_file(victim.0.join("identity")).unwrap();
            said(&["up"], victim.up(&join, ""));
        } else {
            assert!(refusal.contains("damaged") && refusal.contains("shoal up --invite"), "{refusal}");
            fs::rename(&victim.0, root.path().join("damaged")).unwrap();
            let invite = others[0].ok(&["invite", "--dir", others[0].dir.to_str().unwrap()]);
            said(&["up"], victim.up(&["--invite", "-"], &invite));
        }
        victim.check_objects(false);
        Some(Outcome::RefusedStart)
    }
}

/// The damaged peer. It runs in the background with the secret of its directory, and stops when this is dropped.
struct Victim(PathBuf);

impl Victim {
    fn shoal(&self, args: &[&str], input: &str) -> Output {
        let mut command = isolated(SHOAL);
        command.args(args).arg("--dir").arg(&self.0);
        feed(command, Some(input.as_bytes()))
    }

    fn up(&self, more: &[&str], input: &str) -> Output {
        let options = ["up", "-d", "--no-mdns", "--listen", "127.0.0.1:0", "--gateway", "127.0.0.1:0"];
        self.shoal(&[&options, more].concat(), input)
    }

    fn check_objects(&self, has_lost_chunk: bool) -> Outcome {
        wait("a quorum", || self.shoal(&["ls", "b/"], "").status.success().then_some(()));
        // Before any read, so that it has to find the damage itself.
        let scrub = self.shoal(&["scrub", "--rate", "1GiB"], "");
        assert_eq!(scrub.status.code(), Some(if has_lost_chunk { super::COPIES } else { 0 }), "{scrub:?}");
        for name in OBJECTS {
            let read = self.shoal(&["cat", name], "");
            let complaint = String::from_utf8_lossy(&read.stderr);
            if has_lost_chunk && name == "b/large.bin" {
                assert!(!read.status.success() && complaint.contains("has no whole copy"), "{complaint}");
            } else {
                assert!(read.status.success() && read.stdout == content(name), "{name}: {complaint}");
            }
        }
        assert_eq!(fs::read_to_string(self.0.join("secret")).unwrap().trim(), SECRET);
        if has_lost_chunk { Outcome::RefusedObject } else { Outcome::RightData }
    }
}

impl Drop for Victim {
    fn drop(&mut self) {
        self.shoal(&["down"], "");
    }
}

#[test]
fn a_lone_peer_repairs_or_refuses_a_sample_of_damaged_files() {
    let stopped = StoppedMesh::new(1, Stop::Clean);
    for (kind, damage, outcome) in [
        ("identity", Damage::Flip, Outcome::RightData),
        ("identity", Damage::Delete, Outcome::RightData),
        ("secret", Damage::Zero, Outcome::RightData),
        ("registers.0.log", Damage::Zero, Outcome::RightData),
        ("registers.redb", Damage::Flip, Outcome::RefusedStart),
        ("chunks", Damage::Delete, Outcome::RefusedObject),
    ] {
        assert_eq!(stopped.check(kind, damage), Some(outcome));
    }
}

#[test]
fn a_lone_peer_without_any_registers_founds_no_mesh_over_its_chunks() {
    let stopped = StoppedMesh::new(1, Stop::Clean);
    let victim = Victim(stopped.mesh.peers[0].dir.clone());
    for kind in KINDS.iter().filter(|kind| kind.starts_with("registers.")) {
        Damage::Delete.apply(&victim.0.join(kind));
    }
    assert!(String::from_utf8_lossy(&victim.up(&[], "").stderr).contains("registers.* are missing"));
    said(&["up"], victim.up(&["--new"], ""));
}

#[test]
fn a_killed_member_with_a_truncated_log_does_not_vote_and_returns_by_the_hint() {
    let stopped = StoppedMesh::new(3, Stop::Kill);
    assert_eq!(stopped.check("registers.0.log", Damage::Truncate), Some(Outcome::RefusedStart));
}

#[test]
fn a_scrub_restores_the_small_files_of_a_running_peer() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let repairs = || peer.json(&["scrub", "--json"])["members"][0]["mended"].clone();
    peer.ok(&["secret", "rotate"]);
    wait("the new secret", || (fs::read_to_string(peer.dir.join("secret")).ok()?.trim() != SECRET).then_some(()));
    assert_eq!(repairs(), 0);
    for name in ["identity", "secret", "options.json", "registers.end"] {
        for damage in [Damage::Zero, Damage::Truncate, Damage::Delete] {
            let (file, sound) = (peer.dir.join(name), fs::read(peer.dir.join(name)).unwrap());
            damage.apply(&file);
            let found = repairs();
            // Each write of the log also renews a slot of its ends.
            if name != "registers.end" {
                assert_eq!((found, fs::read(&file).unwrap()), (1.into(), sound), "{name}: {damage:?}");
            }
            assert!(file.exists() && repairs() == 0, "{name}: {damage:?}");
        }
    }
}

fn check_all(peers: usize, stop: Stop) {
    let stopped = StoppedMesh::new(peers, stop);
    for kind in KINDS {
        let outcomes = Damage::ALL.map(|damage| stopped.check(kind, damage));
        eprintln!("{kind}: {outcomes:?}");
    }
}

#[test]
#[ignore = "slow: every kind of file and of damage"]
fn no_damage_is_silent_at_a_lone_peer() {
    check_all(1, Stop::Clean);
    check_all(1, Stop::Kill);
}

#[test]
#[ignore = "slow: every kind of file and of damage"]
fn no_damage_is_silent_at_one_of_three_peers() {
    check_all(3, Stop::Clean);
    check_all(3, Stop::Kill);
}
