//! The store copes with Windows' sharing modes, error codes and limit on the length of paths.

use std::fs::{self, File};
use std::os::windows::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use shoal_ports::{Disk, Store};

use super::{chunk, config};
use crate::{LocalDisk, LocalStore};

/// Opens a file as a virus scanner may, so that nobody else can.
fn hold(path: &Path) -> File {
    File::options().read(true).share_mode(0).open(path).unwrap()
}

#[test]
fn a_file_that_another_program_holds_briefly_is_opened_renamed_replaced_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    let disk = LocalDisk::open(dir.path()).unwrap();
    let hold_briefly = |name: &str| {
        let held = hold(&dir.path().join(name));
        thread::spawn(move || {
            thread::sleep(Duration::from_millis(50));
            drop(held);
        });
    };
    fs::write(dir.path().join("a"), "new").unwrap();
    fs::write(dir.path().join("c"), "old").unwrap();
    hold_briefly("a");
    disk.rename("a", "b").unwrap();
    hold_briefly("c");
    disk.rename("b", "c").unwrap();
    for create in [false, true] {
        hold_briefly("c");
        assert_eq!(disk.open("c", create).unwrap().read_to_vec(0, 3).unwrap(), b"new");
    }
    hold_briefly("c");
    disk.remove("c").unwrap();
    assert_eq!(disk.list("").unwrap(), ["lock"]);
}

#[test]
fn a_file_that_stays_held_is_an_error_and_keeps_its_content() {
    let dir = tempfile::tempdir().unwrap();
    let disk = LocalDisk::open(dir.path()).unwrap();
    fs::write(dir.path().join("a"), "new").unwrap();
    fs::write(dir.path().join("b"), "old").unwrap();
    let held = hold(&dir.path().join("b"));
    let code = disk.rename("a", "b").unwrap_err().raw_os_error().unwrap();
    assert!(!crate::file_system::MEDIUM_ERRORS.contains(&code));
    drop(held);
    assert_eq!(fs::read(dir.path().join("b")).unwrap(), b"old");
}

#[test]
fn a_directory_may_have_a_long_name_with_spaces_and_accents() {
    let dir = tempfile::tempdir().unwrap();
    let deep = dir.path().join("größere Daten/".repeat(25));
    let open = || LocalStore::open(Arc::new(LocalDisk::open(&deep).unwrap()), config()).unwrap();
    let (id, bytes) = chunk(1);
    open().chunk_put(id, &bytes).unwrap();
    assert_eq!(open().chunk_get(id, None).unwrap().unwrap(), bytes);
}
