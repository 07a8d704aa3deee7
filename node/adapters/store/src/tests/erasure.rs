//! Replaced and removed values leave all files, and the other values stay.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use shoal_ports::Store;
use shoal_types::{Error, RegisterEntry};

use super::faulty::Faulty;
use super::{config, entry};
use crate::{LocalDisk, LocalStore};

fn open(dir: &Path) -> LocalStore {
    LocalStore::open(Arc::new(LocalDisk::open(dir).unwrap().unsynced()), config()).unwrap()
}

fn value(n: u64, word: &str, times: u64) -> RegisterEntry {
    RegisterEntry { value: Some(word.repeat(times as usize).into()), ..entry(&format!("b/{n:03}"), 1) }
}

fn is_on_disk(dir: &Path, word: &str) -> bool {
    let contents = std::fs::read_dir(dir).unwrap().filter_map(|file| std::fs::read(file.unwrap().path()).ok());
    contents.into_iter().any(|content| String::from_utf8_lossy(&content).contains(word))
}

#[test]
fn erased_values_are_in_no_log_and_no_page() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open(dir.path());
    for is_restarted in [false, true] {
        for n in 0..60 {
            store.register_put(&[value(n, "private", 1 + n * n % 700).into()]).unwrap();
        }
        for n in 0..60 {
            match n % 3 {
                0 => store.register_forget(&[value(n, "", 0).key], entry("b/x", 9).promised).unwrap(),
                _ => store.register_put(&[value(n, "public", n).into()]).unwrap(),
            }
        }
        store.note_put("note", b"kept").unwrap();
        if is_restarted {
            store.register_seal().unwrap();
            drop(store);
            store = open(dir.path());
        }
        assert!(is_on_disk(dir.path(), "private"));
        store.register_erase().unwrap();
        assert!(!is_on_disk(dir.path(), "private"));
        drop(store);
        store = open(dir.path());
        for n in 0..60 {
            assert_eq!(store.register_get(&value(n, "", 0).key), Ok((n % 3 > 0).then(|| value(n, "public", n))));
        }
        assert_eq!(store.register_horizon().unwrap().counter, 9);
        assert_eq!(store.note_get("note").unwrap().unwrap(), "kept");
    }
}

#[test]
fn writes_during_a_rewrite_of_several_batches_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let (store, is_done) = (open(dir.path()), AtomicBool::new(false));
    let large = |n: u64| value(2 * n, "0123456789", 100_000);
    (0..9).for_each(|n| store.register_put(&[large(n).into()]).unwrap());
    // Their names lie between those of the large values, so before and behind what is copied.
    let small = |count: u64| value(2 * (count % 9) + 1, &count.to_string(), 100);
    let written = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let counts = (0..).take_while(|count| *count < 9 || !is_done.load(Ordering::Relaxed));
            counts.map(|count| store.register_put(&[small(count).into()]).unwrap()).count() as u64
        });
        let erased = store.register_erase();
        is_done.store(true, Ordering::Relaxed);
        erased.map(|()| writer.join().unwrap()).unwrap()
    });
    drop(store);
    let store = open(dir.path());
    for entry in (0..9).map(large).chain((written - 9..written).map(small)) {
        assert!(store.register_get(&entry.key).unwrap() == Some(entry));
    }
}

#[test]
fn a_disk_without_room_for_the_copy_refuses_the_erasure_and_works_on() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Faulty::new(Arc::new(LocalDisk::open(dir.path()).unwrap()));
    let switches = disk.switches.clone();
    let store = LocalStore::open(Arc::new(disk), config()).unwrap();
    for word in ["private", "public"] {
        store.register_put(&[value(1, word, 200).into()]).unwrap();
        store.register_checkpoint().unwrap();
    }
    switches.free_bytes.store(64 << 10, Ordering::Relaxed);
    assert!(matches!(store.register_erase(), Err(Error::DiskFull { .. })));
    assert!(!dir.path().join("registers.new").exists());
    assert_eq!(store.register_get(&value(1, "", 0).key), Ok(Some(value(1, "public", 200))));
    switches.free_bytes.store(0, Ordering::Relaxed);
    store.register_erase().unwrap();
    assert!(!is_on_disk(dir.path(), "private"));
}
