//! A start opens only the chunks that are new since the last clean stop.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use shoal_ports::Store;

use super::faulty::Faulty;
use super::{chunk, config};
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
