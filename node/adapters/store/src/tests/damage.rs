//! Whatever happens to one file of the registers, the store has all acknowledged values or refuses with the cause.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use shoal_ports::Store;
use shoal_types::{DiskState, Error, RegisterEntry, RegisterKind, RegisterSpan, Result};
use tempfile::TempDir;

use super::{config, entry};
use crate::{LocalDisk, LocalStore, StoreConfig};

const DATABASE: &str = "registers.redb";
const FILES: [&str; 4] = [DATABASE, "registers.0.log", "registers.1.log", "registers.end"];
const NAMES: u64 = 60;

#[derive(Debug, Clone, Copy)]
enum Damage {
    Flip(usize, u8),
    /// Zeros from an offset on, for 8 KiB.
    Zero(usize),
    Truncate(usize),
    Delete,
}

impl Damage {
    /// Damages evenly spread places among the bytes that are not zero, and both ends.
    fn all(file: &Path, places: usize) -> Vec<Self> {
        let content = fs::read(file).unwrap();
        let used = Vec::from_iter((0..content.len()).filter(|at| content[*at] != 0));
        let places = used.iter().step_by(used.len() / places + 1).chain(used.last()).copied();
        let at = places.flat_map(|at| [Self::Flip(at, 1 << (at % 8)), Self::Zero(at), Self::Truncate(at)]);
        // In a database, this bit chooses between the last two commits.
        at.chain([Self::Flip(9, 1), Self::Truncate(0), Self::Delete]).collect()
    }

    fn apply(self, file: &Path) {
        let mut content = fs::read(file).unwrap();
        match self {
            Self::Flip(at, bit) => content.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= bit),
            Self::Zero(at) => content.iter_mut().skip(at).take(8192).for_each(|byte| *byte = 0),
            Self::Truncate(length) => content.truncate(length),
            Self::Delete => return fs::remove_file(file).unwrap(),
        }
        fs::write(file, content).unwrap();
    }
}

/// Opens a store that caches no page, so that each read sees the disk.
fn open(dir: &Path) -> Result<LocalStore> {
    let config = StoreConfig { register_cache_bytes: 0, ..config() };
    LocalStore::open(Arc::new(LocalDisk::open(dir).unwrap().unsynced()), config)
}

fn value(n: u64, counter: u64) -> RegisterEntry {
    RegisterEntry { value: Some(vec![n as u8 + 1; 100].into()), ..entry(&format!("b/{n:02}"), counter) }
}

fn expected() -> Vec<RegisterEntry> {
    (0..NAMES).map(|n| value(n, if n % 10 == 0 { 2 } else { 1 })).collect()
}

/// Makes a store whose database has all names, and whose log has newer values for some.
fn filled() -> (LocalStore, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    for half in [0..NAMES / 2, NAMES / 2..NAMES] {
        store.register_put(&Vec::from_iter(half.map(|n| value(n, 1).into()))).unwrap();
        store.register_checkpoint().unwrap();
    }
    (0..NAMES).step_by(10).for_each(|n| store.register_put(&[value(n, 2).into()]).unwrap());
    (store, dir)
}

/// The files as a kill at this moment leaves them.
fn copy(dir: &Path) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    FILES.iter().for_each(|name| _ = fs::copy(dir.join(name), copy.path().join(name)).unwrap());
    copy
}

/// Reads all registers, one by one and as a listing. Panics if a value is wrong or missing.
fn read_all(store: &LocalStore, case: &str) -> Result<()> {
    for entry in expected() {
        assert_eq!(store.register_get(&entry.key)?, Some(entry), "{case}");
    }
    assert_eq!(store.register_scan(&RegisterSpan::all(RegisterKind::Object), None, 100)?, expected(), "{case}");
    Ok(())
}

/// Damages each file of a stopped store. Returns the files whose damage it has refused.
fn check_stopped(dir: &Path, places: usize) -> Vec<&'static str> {
    let mut refused = Vec::new();
    for name in FILES {
        for damage in Damage::all(&dir.join(name), places) {
            let (dir, case) = (copy(dir), format!("{name}: {damage:?}"));
            damage.apply(&dir.path().join(name));
            match open(dir.path()).and_then(|store| store.check_torn_end(|| Ok(true)).map(|()| store)) {
                Ok(store) => read_all(&store, &case).unwrap(),
                Err(Error::Invalid { what, hint, .. }) if what.contains("damaged") && !hint.is_empty() => {
                    refused.push(name);
                }
                Err(error) => panic!("{case}: {error}"),
            }
        }
    }
    refused.dedup();
    refused
}

fn check_kill_and_clean_stop(places: usize) {
    let (store, dir) = filled();
    assert_eq!(check_stopped(copy(dir.path()).path(), places), [DATABASE, "registers.0.log"]);
    store.register_seal().unwrap();
    drop(store);
    assert_eq!(check_stopped(dir.path(), places), [DATABASE], "sealed logs are not needed");
}

fn check_running(places: usize) {
    let (_store, sample) = filled();
    for name in FILES {
        for damage in Damage::all(&sample.path().join(name), places) {
            let ((store, dir), case) = (filled(), format!("{name}: {damage:?}"));
            damage.apply(&dir.path().join(name));
            match read_all(&store, &case).and_then(|()| store.register_scrub()) {
                Ok(is_repaired) => {
                    assert!(is_repaired || !matches!(damage, Damage::Delete), "{case}");
                    // A start verifies all that is in use, so what a scrub leaves is in free space.
                    let killed = tempfile::tempdir().unwrap();
                    FILES.iter().for_each(|name| _ = fs::copy(dir.path().join(name), killed.path().join(name)));
                    read_all(&open(killed.path()).expect(&case), &case).unwrap();
                }
                Err(error) => {
                    assert!(name == DATABASE && error.to_string().contains("damaged"), "{case}: {error}");
                    assert!(matches!(store.disk(), DiskState::Failed { .. }) && store.register_scrub().is_err());
                    assert!(store.register_put(&[value(0, 3).into()]).is_err(), "{case}: it votes no more");
                }
            }
        }
    }
}

#[test]
fn damage_after_a_kill_or_a_clean_stop_is_harmless_or_refused() {
    check_kill_and_clean_stop(4);
}

#[test]
fn damage_under_a_running_store_is_never_read_and_a_scrub_repairs_or_reports_it() {
    check_running(3);
}

#[test]
#[ignore = "slow: many places"]
fn damage_at_many_places_is_never_silent() {
    check_kill_and_clean_stop(200);
    check_running(100);
}

/// The copy of a damaged page got a valid checksum of redb's.
#[test]
fn a_checkpoint_does_not_make_a_damaged_page_valid() {
    let (store, dir) = filled();
    let (file, stored) = (dir.path().join(DATABASE), value(11, 1).value.unwrap());
    let content = fs::read(&file).unwrap();
    let places = (0..content.len()).filter(|at| content[*at..].starts_with(&stored));
    places.for_each(|at| Damage::Flip(at, 8).apply(&file));
    assert!(matches!(store.register_seal(), Err(Error::DiskFailed { .. })));
    drop(store);
    assert!(matches!(open(dir.path()), Err(Error::Invalid { .. })));
}

#[test]
fn only_the_last_record_of_a_lone_peer_counts_as_a_torn_write() {
    let (_store, dir) = filled();
    let without = |bytes| {
        let dir = copy(dir.path());
        let log = dir.path().join("registers.0.log");
        // The file is longer than its log, whose last value is that of `b/50`.
        let last = fs::read(&log).unwrap().windows(100).position(|it| it == [51; 100]).unwrap();
        Damage::Truncate(last - bytes).apply(&log);
        dir
    };
    let torn = without(0);
    for _ in 0..2 {
        assert!(open(torn.path()).unwrap().check_torn_end(|| Ok(true)).is_err(), "a member stays refused");
    }
    let store = open(torn.path()).unwrap();
    store.check_torn_end(|| Ok(false)).unwrap();
    store.check_torn_end(|| Ok(true)).unwrap();
    assert_eq!(store.register_get(&value(50, 1).key), Ok(Some(value(50, 1))));

    let short = without(200);
    let error = open(short.path()).err().unwrap();
    assert!(
        error.to_string().contains("4 of its 6 records") && error.hint().contains("delete the file 'registers.end'")
    );
    Damage::Delete.apply(&short.path().join("registers.end"));
    assert_eq!(open(short.path()).unwrap().register_get(&value(30, 2).key), Ok(Some(value(30, 2))));
}
