use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use shoal_types::{Error, Result};

use crate::file_system::{LockMode, open_private, try_lock};

pub(super) const FILE: &str = "lock";

/// A child process shares the open files of this one until it runs its program.
/// For so long, a lock that was released here can seem held.
const START_TIME_MAX: Duration = Duration::from_secs(1);

/// Takes the directory for this process, until the file is dropped or the
/// process ends. The file holds the pid, for whoever comes second.
pub(super) fn take(dir: &Path) -> Result<File> {
    let path = dir.join(FILE);
    let complain = |what: &str, error: io::Error| {
        Error::invalid(
            format!("{} cannot be {what}: {error}", path.display()),
            "give another directory with --dir, or mend this one's permissions",
        )
    };
    let mut file = open_private(&path, true).map_err(|error| complain("opened", error))?;
    let started = Instant::now();
    while !try_lock(&file, LockMode::Exclusive).map_err(|error| complain("locked", error))? {
        file.rewind().map_err(|error| complain("read", error))?;
        let holder = pid(&file);
        if holder != Some(std::process::id()) || started.elapsed() > START_TIME_MAX {
            return Err(taken(dir, holder));
        }
        thread::sleep(Duration::from_millis(10));
    }
    file.rewind()
        .and_then(|()| file.set_len(0))
        .and_then(|()| writeln!(file, "{}", std::process::id()))
        .map_err(|error| complain("written", error))?;
    Ok(file)
}

/// The process that uses the directory now.
pub(super) fn holder(dir: &Path) -> io::Result<Option<u32>> {
    let file = match File::open(dir.join(FILE)) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    if try_lock(&file, LockMode::Shared)? {
        return Ok(None);
    }
    pid(&file).map(Some).ok_or_else(|| io::Error::other("a process that has not said who it is has locked it"))
}

/// The pid in a lock's file; `None` for what is none.
fn pid(file: &File) -> Option<u32> {
    /// Longer than any pid.
    const PID_BYTES_MAX: u64 = 20;
    let mut pid = String::new();
    file.take(PID_BYTES_MAX).read_to_string(&mut pid).ok()?;
    pid.trim().parse().ok()
}

fn taken(dir: &Path, holder: Option<u32>) -> Error {
    let holder = holder.map_or("another process".to_owned(), |pid| format!("process {pid}"));
    Error::invalid(
        format!("the data directory {} is in use by {holder}", dir.display()),
        "stop that peer first (shoal down), or give this one a directory of its own with --dir",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_released_directory_can_be_opened_while_a_starting_child_shares_its_lock() {
        let dir = tempfile::tempdir().unwrap();
        let lock = take(dir.path()).unwrap();
        let shared = lock.try_clone().unwrap();
        drop(lock);
        let starting = thread::spawn(move || {
            thread::sleep(Duration::from_millis(30));
            drop(shared);
        });
        take(dir.path()).unwrap();
        starting.join().unwrap();
    }
}
