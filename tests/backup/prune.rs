//! Old snapshots are removed only on request, without a mesh, and also from a full disk.

use serde_json::Value;

use super::shell;
use crate::mesh::{Mesh, alone, complained, said};
use crate::small_disk::SmallDisk;

fn snapshot_count(folder: &str) -> usize {
    std::fs::read_dir(format!("{folder}/snapshots")).unwrap().count()
}

#[test]
fn a_backup_is_pruned_without_a_mesh_and_only_as_far_as_asked() {
    let mesh = Mesh::of(1);
    let (peer, folder) = (&mesh.peers[0], mesh.path("shoal"));
    for byte in 1..=3 {
        peer.ok(&["put", &mesh.file("content", &[byte; 10_000]), "b/x"]);
        peer.ok(&["backup", &folder]);
    }
    let offline = |options: &[&str]| alone(mesh.dir.path(), &[&["backup", &folder], options].concat(), None);
    let prune = |options: &[&str]| -> Value {
        serde_json::from_str(&said(options, offline(&[&["--prune", "--json"], options].concat()))).unwrap()
    };
    for misuse in ["--dry-run --keep 1", "--dry-run --keys", "--prune --keep 0", "--prune --check", "--prune --keys"] {
        let options: Vec<&str> = misuse.split(' ').collect();
        complained(2, &options, offline(&options));
    }
    assert_eq!(prune(&[])["removed_snapshots"], 0);
    let mut announced = prune(&["--keep", "2", "--dry-run"]);
    assert_eq!([&announced["removed_snapshots"], &announced["freed_bytes"]], [1, 10_000]);
    assert_eq!([&announced["snapshots"][0]["kept"], &announced["snapshots"][1]["kept"]], [false, true]);
    assert_eq!(announced["snapshots"][1]["reasons"][0], "last");
    assert_eq!(snapshot_count(&folder), 3);
    announced["dry_run"] = false.into();
    assert_eq!(prune(&["--keep", "2"]), announced);
    assert_eq!(snapshot_count(&folder), 2);

    // The dates are fixed, so that the test does not depend on the time of day.
    let mut files: Vec<_> = std::fs::read_dir(format!("{folder}/snapshots")).unwrap().flatten().collect();
    files.sort_by_key(|file| file.file_name());
    for (file, day) in files.iter().zip(["2020-01-30", "2020-01-31"]) {
        let name = file.file_name().into_string().unwrap();
        std::fs::rename(file.path(), format!("{folder}/snapshots/{day}{}", &name[day.len()..])).unwrap();
    }
    assert_eq!(prune(&["--keep-daily", "2"])["removed_snapshots"], 0);
    assert_eq!(peer.json(&["backup", &folder, "--keep-monthly", "2", "--json"])["removed_snapshots"], 1);
    shell(&super::commands_below("Remove old snapshots").concat(), mesh.dir.path(), &peer.dir).unwrap();
    said(&["--check"], offline(&["--check"]));
}

#[test]
#[ignore = "needs root"]
fn the_hint_for_a_full_disk_makes_room_even_if_no_file_can_be_created() {
    let mesh = Mesh::of(1);
    let _disk = SmallDisk::mount(mesh.dir.path().join("small disk"), "400k,nr_inodes=64");
    let (peer, folder) = (&mesh.peers[0], mesh.path("small disk/vault"));
    let put = |byte: u8| peer.ok(&["put", &mesh.file("content", &[byte; 110_000]), "b/x"]);
    let follow_hint = || {
        let complaint = peer.fails(1, &["backup", &folder, "--keep", "1"]);
        let command = complaint.split_once("make room with: ").unwrap().1.split_once(';').unwrap().0;
        shell(command, mesh.dir.path(), &peer.dir).unwrap();
        assert_eq!(snapshot_count(&folder), 1);
        peer.ok(&["backup", &folder]);
        peer.ok(&["backup", &folder, "--check"]);
    };
    for byte in 1..=3 {
        put(byte);
        peer.ok(&["backup", &folder]);
    }
    put(4);
    follow_hint();

    let fillers = (0..64).take_while(|n| std::fs::write(mesh.path(&format!("small disk/{n}")), "").is_ok());
    assert!(fillers.count() < 64);
    follow_hint();
}
