//! A full disk can be emptied.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use shoal_ports::{RegisterPut, Store};
use shoal_types::{Ballot, Error, NameValue, RegisterEntry};

use super::faulty::Faulty;
use super::{config, entry};
use crate::{LocalDisk, LocalStore, StoreConfig};

fn removal(name: &str, counter: u64) -> RegisterPut {
    let value = Some(shoal_stored::encode(&NameValue::tombstone(1)).unwrap());
    RegisterEntry { value, ..entry(name, counter) }.into()
}

#[test]
fn a_filling_disk_refuses_new_names_first_then_values_and_removals_last() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Faulty::new(Arc::new(LocalDisk::open(dir.path()).unwrap()));
    let switches = disk.switches.clone();
    let store = LocalStore::open(Arc::new(disk), config()).unwrap();
    let promise = |entry| RegisterPut { entry, accepts: false };
    let key = RegisterEntry {
        key: shoal_types::RegisterKey::Object(shoal_types::ObjectName::system("keys/all").unwrap()),
        ..entry("b/x", 1)
    };
    let writes = [
        promise(RegisterEntry { accepted: Ballot::ZERO, value: None, ..entry("b/new", 1) }),
        entry("b/x", 1).into(),
        promise(entry("b/x", 2)),
        removal("b/x", 2),
        key.into(),
    ];
    for (free_kib, refused) in [(256, 0), (160, 1), (64, 2), (4, 5)] {
        switches.free_bytes.store(free_kib << 10, Ordering::Relaxed);
        for (at, put) in writes.iter().enumerate() {
            let written = store.register_put(std::slice::from_ref(put));
            assert_eq!(matches!(written, Err(Error::DiskFull { .. })), at < refused, "{free_kib} KiB: {put:?}");
        }
    }
}

#[test]
fn the_space_of_removed_small_objects_goes_back_to_the_disk_and_the_others_stay() {
    let dir = tempfile::tempdir().unwrap();
    let config = || StoreConfig { register_log_bytes: 1 << 20, ..config() };
    let open = || LocalStore::open(Arc::new(LocalDisk::open(dir.path()).unwrap()), config()).unwrap();
    let used =
        || -> u64 { std::fs::read_dir(dir.path()).unwrap().map(|it| it.unwrap().metadata().unwrap().len()).sum() };
    let small = |name: &String| RegisterEntry { value: Some(vec![7; 8000].into()), ..entry(name, 1) };
    let (store, names) = (open(), Vec::from_iter((0..1000).map(|n| format!("b/{n}"))));
    store.register_put(&Vec::from_iter(names.iter().map(|name| small(name).into()))).unwrap();
    store.register_checkpoint().unwrap();
    store.register_put(&Vec::from_iter(names[1..].iter().map(|name| removal(name, 2)))).unwrap();
    let before = used();
    store.register_compact().unwrap();
    assert!(used() < before / 4, "{} of {before} bytes", used());
    store.register_put(&[entry("b/later", 3).into()]).unwrap();
    drop(store);
    let store = open();
    for expected in [small(&names[0]), removal(&names[1], 2).entry, entry("b/later", 3)] {
        assert_eq!(store.register_get(&expected.key).unwrap(), Some(expected));
    }
}

#[test]
fn the_ballast_goes_for_a_removal_or_a_start_and_comes_back_with_room() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(Faulty::new(Arc::new(LocalDisk::open(dir.path()).unwrap())));
    let set_free = |bytes| disk.switches.free_bytes.store(bytes, Ordering::Relaxed);
    let config = || StoreConfig { reserve_bytes: Some(128 << 20), has_ballast: true, ..config() };
    let has_ballast = || dir.path().join("ballast").exists();
    set_free(1 << 30);
    let store = LocalStore::open(disk.clone(), config()).unwrap();
    set_free(1);
    assert!(store.register_put(&[entry("b/x", 1).into()]).is_err() && has_ballast());
    // This disk does not count what is deleted.
    assert!(store.register_put(&[removal("b/x", 2)]).is_err() && !has_ballast());
    set_free(1 << 30);
    store.chunk_put(shoal_types::ChunkId::of(b"x"), b"x").unwrap();
    assert!(has_ballast());
    drop(store);
    set_free(1);
    assert!(LocalStore::open(disk.clone(), config()).is_ok() && !has_ballast());
}
