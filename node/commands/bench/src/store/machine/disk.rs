//! Measures plain file copies, reads and syncs.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use shoal_cli::failure::Failure;

use super::super::throughput::{Counts, Throughput};
use super::hashed_copy;

/// The size of one read or write.
const PIECE_BYTES: usize = 1 << 20;

/// The size of the write before each timed sync: one page.
const SYNCED_BYTES: usize = 4 << 10;

/// The total times for all files.
#[derive(Debug, Clone, Copy)]
pub(super) struct Times {
    pub(super) copy: Duration,
    pub(super) read: Duration,
    pub(super) checked_copy: Duration,
    pub(super) checked_read: Duration,
}

/// Times synced copies of the files within `dir`, and reads of the copies. Does both plainly and
/// hashed over a socket, and removes the copies.
pub(super) fn copy_and_read(dir: &Path, files: &[PathBuf], at_once: usize) -> Result<Times, Failure> {
    let copies = dir.join("copies");
    let measured = (|| {
        let copy_time = time_copies(&copies, files, at_once, copy)?;
        let started = Instant::now();
        for_each_file(files, at_once, |file| read(&copies.join(file.file_name().unwrap_or_default())))?;
        let read_time = started.elapsed();
        let started = Instant::now();
        for_each_file(files, at_once, |file| hashed_copy::read(&copies.join(file.file_name().unwrap_or_default())))?;
        let checked_read_time = started.elapsed();
        fs::remove_dir_all(&copies)?;
        let checked_copy_time = time_copies(&copies, files, at_once, hashed_copy::copy)?;
        fs::remove_dir_all(&copies)?;
        Ok(Times { copy: copy_time, read: read_time, checked_copy: checked_copy_time, checked_read: checked_read_time })
    })();
    measured.map_err(|error| Failure::file("copy files to", &copies, &error))
}

/// Creates `dir` and times synced copies of the files into it.
pub(super) fn copy_into(dir: &Path, files: &[PathBuf], at_once: usize) -> Result<Duration, Failure> {
    time_copies(dir, files, at_once, copy).map_err(|error| Failure::file("copy files to", dir, &error))
}

/// Like [`copy_into`], but hashed and over a socket.
pub(super) fn checked_copy_into(dir: &Path, files: &[PathBuf], at_once: usize) -> Result<Duration, Failure> {
    time_copies(dir, files, at_once, hashed_copy::copy).map_err(|error| Failure::file("copy files to", dir, &error))
}

fn time_copies(
    dir: &Path,
    files: &[PathBuf],
    at_once: usize,
    copy: impl Fn(&Path, &Path) -> io::Result<()> + Sync,
) -> io::Result<Duration> {
    fs::create_dir(dir)?;
    let started = Instant::now();
    for_each_file(files, at_once, |file| copy(file, &dir.join(file.file_name().unwrap_or_default())))?;
    File::open(dir)?.sync_all()?;
    Ok(started.elapsed())
}

/// Does `work` for each file, several at a time.
fn for_each_file(files: &[PathBuf], at_once: usize, work: impl Fn(&Path) -> io::Result<()> + Sync) -> io::Result<()> {
    let next = AtomicUsize::new(0);
    let take = || {
        while let Some(file) = files.get(next.fetch_add(1, Ordering::Relaxed)) {
            work(file)?;
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..at_once).map(|_| scope.spawn(take)).collect();
        let ended =
            threads.into_iter().map(|thread| thread.join().unwrap_or_else(|_| Err(io::Error::other("panicked"))));
        // Join all threads, even if the first failed.
        ended.collect::<Vec<_>>().into_iter().collect()
    })
}

/// Copies through a buffer, as a store must. `fs::copy` could share blocks instead.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let (mut from, mut to) = (File::open(from)?, File::create(to)?);
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        match from.read(&mut piece)? {
            0 => return to.sync_data(),
            read => to.write_all(&piece[..read])?,
        }
    }
}

fn read(path: &Path) -> io::Result<()> {
    let mut file = File::open(path)?;
    let mut piece = vec![0; PIECE_BYTES];
    while file.read(&mut piece)? > 0 {}
    Ok(())
}

/// Writes and syncs one page repeatedly for `time`.
pub(super) fn syncs(dir: &Path, time: Duration) -> Result<Option<Throughput>, Failure> {
    let path = dir.join("synced");
    let measured = (|| {
        let file = File::create(&path)?;
        let mut page = [0; SYNCED_BYTES];
        file.write_all_at(&page, 0)?;
        // The file's length is now fixed, as that of the store's register file mostly is.
        file.sync_all()?;
        let (started, mut times) = (Instant::now(), Vec::new());
        while times.is_empty() || started.elapsed() < time {
            let begun = Instant::now();
            page[0] = page[0].wrapping_add(1);
            file.write_all_at(&page, 0)?;
            file.sync_data()?;
            times.push(begun.elapsed());
        }
        let pace = Throughput::of(Counts { times, ..Counts::default() }, started.elapsed());
        fs::remove_file(&path)?;
        Ok(pace)
    })();
    measured.map_err(|error| Failure::file("sync", &path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_copied_read_and_synced_and_nothing_is_left() {
        let dir = tempfile::tempdir().unwrap();
        let files: Vec<_> = (0..5).map(|number| dir.path().join(number.to_string())).collect();
        for file in &files {
            fs::write(file, vec![1; PIECE_BYTES + 1]).unwrap();
        }
        let Times { copy, read, checked_copy, checked_read } = copy_and_read(dir.path(), &files, 2).unwrap();
        assert!([copy, read, checked_copy, checked_read].iter().all(|time| !time.is_zero()));
        assert!(syncs(dir.path(), Duration::ZERO).unwrap().unwrap().operations == 1);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), files.len());
    }

    #[test]
    fn a_copy_is_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        fs::write(&from, vec![7; PIECE_BYTES + 1]).unwrap();
        copy(&from, &to).unwrap();
        assert!(fs::read(&from).unwrap() == fs::read(&to).unwrap());
    }

    #[test]
    fn an_error_of_one_file_is_told() {
        let dir = tempfile::tempdir().unwrap();
        let files = [dir.path().join("missing")];
        assert!(copy_and_read(dir.path(), &files, 1).is_err());
    }
}
