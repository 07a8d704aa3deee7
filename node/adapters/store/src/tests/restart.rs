//! A start opens only the chunks that are new since the last clean stop, and reads few registers.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use shoal_ports::Store;
use shoal_types::{Error, RegisterEntry};

use super::faulty::Faulty;
use super::{chunk, config, entry};
use crate::{LocalDisk, LocalStore};

/// Returns the store, and the number of chunks that its start has opened.
fn start(dir: &Path) -> (LocalStore, u64) {
    let disk = Faulty::new(Arc::new(LocalDisk::open(dir).unwrap()));
    let switches = disk.switches.clone();
    let store = LocalStore::open(Arc::new(disk), config()).unwrap();
    (store, switches.chunks_opened.load(Ordering::Relaxed))
}

fn put(store: &LocalStore, numbers: std::ops::Range<u64>) {
    numbers.map(chunk).for_each(|(id, bytes)| store.chunk_put(id, &bytes).unwrap());
}

/// Starts the store, checks that it has exactly these chunks, and returns how many the start has opened.
fn check_start(dir: &Path, numbers: std::ops::Range<u64>) -> u64 {
    let (store, opened) = start(dir);
    assert_eq!(store.usage().unwrap().chunks, numbers.end - numbers.start);
    for (id, bytes) in numbers.map(chunk) {
        assert_eq!(store.chunk_len(id).unwrap(), Some(bytes.len() as u32));
    }
    opened
}

#[test]
fn a_clean_start_opens_no_chunk_and_one_after_a_crash_opens_the_new_ones() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = start(dir.path());
    put(&store, 0..20);
    store.prepare_next_start();
    drop(store);
    assert_eq!(check_start(dir.path(), 0..20), 0);

    let (store, _) = start(dir.path());
    put(&store, 20..23);
    store.chunk_delete(chunk(0).0).unwrap();
    drop(store);
    assert_eq!(check_start(dir.path(), 1..23), 3);

    let saved = dir.path().join("chunk-lengths");
    let mut content = std::fs::read(&saved).unwrap();
    *content.last_mut().unwrap() ^= 1;
    std::fs::write(&saved, content).unwrap();
    assert_eq!(check_start(dir.path(), 1..23), 22);
}

#[test]
fn the_saved_length_of_a_truncated_copy_does_not_outlive_its_repair() {
    let dir = tempfile::tempdir().unwrap();
    put(&start(dir.path()).0, 0..1);
    let only_entry = |folder: &Path| std::fs::read_dir(folder).unwrap().next().unwrap().unwrap().path();
    std::fs::write(only_entry(&only_entry(&dir.path().join("chunks"))), b"short").unwrap();
    start(dir.path()).0.prepare_next_start();
    put(&start(dir.path()).0, 0..1);
    assert_eq!(check_start(dir.path(), 0..1), 1);
}

#[test]
fn a_large_database_is_verified_as_it_is_read_and_damage_stops_the_next_start() {
    const VALUE_BYTES: usize = 1_000_000;
    let large = |n: u8| RegisterEntry { value: Some(vec![n; VALUE_BYTES].into()), ..entry(&format!("b/{n}"), 1) };
    let (dir, crashed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (store, _) = start(dir.path());
    for n in 1..=70 {
        store.register_put(&[large(n).into()]).unwrap();
        store.register_checkpoint().unwrap();
    }
    // A copy of the open files is what a crash leaves.
    for name in ["registers.redb", "registers.0.log", "registers.1.log", "registers.end", "registers.sums"] {
        std::fs::copy(dir.path().join(name), crashed.path().join(name)).unwrap();
    }
    drop(store);
    for dir in [&dir, &crashed] {
        let disk = Faulty::new(Arc::new(LocalDisk::open(dir.path()).unwrap()));
        let switches = disk.switches.clone();
        let read_values = || switches.read_bytes.load(Ordering::Relaxed) as usize / VALUE_BYTES;
        let store = LocalStore::open(Arc::new(disk), config()).unwrap();
        assert!(read_values() < 10, "{} MB were read", read_values());
        assert_eq!(store.register_scrub(), Ok(false));
        assert!(read_values() >= 70);
        store.register_put(&[entry("b/later", 1).into()]).unwrap();
        assert_eq!(store.register_get(&large(33).key).unwrap(), Some(large(33)));
    }

    // Without valid checksums, a start verifies the whole file.
    let sums = crashed.path().join("registers.sums");
    let mut content = std::fs::read(&sums).unwrap();
    content[400] ^= 1;
    std::fs::write(&sums, content).unwrap();
    assert_eq!(start(crashed.path()).0.register_scrub(), Ok(false));

    let file = dir.path().join("registers.redb");
    let mut content = std::fs::read(&file).unwrap();
    let page = content.chunks_mut(4096).find(|page| **page == [33; 4096]).unwrap();
    page[0] ^= 1;
    std::fs::write(&file, content).unwrap();
    let (store, _) = start(dir.path());
    assert_eq!(store.register_get(&large(70).key).unwrap(), Some(large(70)));
    assert!(matches!(store.register_get(&large(33).key), Err(Error::DiskFailed { .. })));
    assert!(matches!(store.register_scrub(), Err(Error::DiskFailed { .. })));
    assert!(matches!(store.register_put(&[entry("b/later", 2).into()]), Err(Error::DiskFailed { .. })));
    drop(store);
    let reopened = LocalStore::open(Arc::new(LocalDisk::open(dir.path()).unwrap()), config());
    assert!(matches!(reopened, Err(Error::Invalid { .. })));
}
