//! Checks the disk's free space and speed.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use super::findings::{Finding, Grade};
use crate::units;

/// With less free space than this, a peer soon refuses data.
const FREE_MIN: u64 = 5 << 30;

/// The number of timed syncs, of a few hundred bytes each.
const SYNCS: usize = 11;

/// A slower sync delays every change of a name or of the layout.
const SYNC_SLOW: Duration = Duration::from_millis(50);

/// The bytes written to measure throughput.
const WRITE_TEST_BYTES: usize = 64 << 20;

/// A disk with fewer bytes per second is slower than a common network.
const WRITE_SLOW: f64 = 100e6;

/// A disk that has not finished the checks by then is reported as hanging.
const CHECK_TIME_MAX: Duration = Duration::from_secs(30);

/// Checks the disk on a thread of its own, which is left behind if the disk hangs.
pub(super) fn check_in_time(dir: &Path) -> Vec<Finding> {
    let (done, findings) = std::sync::mpsc::channel();
    let checked = dir.to_owned();
    if std::thread::Builder::new().spawn(move || done.send(check(&checked))).is_err() {
        return check(dir);
    }
    findings.recv_timeout(CHECK_TIME_MAX).unwrap_or_else(|_| {
        let what = format!("a test write to '{}' did not finish in {CHECK_TIME_MAX:?}", dir.display());
        vec![Finding::new("disk", Grade::Odd, what, "the disk hangs or is overloaded: see the kernel's log (dmesg)")]
    })
}

pub(super) fn check(dir: &Path) -> Vec<Finding> {
    if !dir.exists() {
        return vec![Finding::new(
            "disk",
            Grade::Odd,
            format!("'{}' is not there yet: the disk was not looked at", dir.display()),
            "the first 'shoal up' makes it; --dir names another",
        )];
    }
    let mut findings = vec![free_space_finding(dir)];
    match speed(dir) {
        Ok((sync, bytes_per_second)) => findings.extend(judge(sync, bytes_per_second)),
        Err(error) => findings.push(Finding::new(
            "disk",
            Grade::Wrong,
            format!("cannot write to '{}': {error}", dir.display()),
            "see who owns the directory, and whether the disk is full or read-only",
        )),
    }
    findings
}

fn free_space_finding(dir: &Path) -> Finding {
    match rustix::fs::statvfs(dir) {
        Ok(stat) => {
            let (free, all) = (stat.f_bavail * stat.f_frsize, stat.f_blocks * stat.f_frsize);
            let what = format!("{} of {} are free in '{}'", units::bytes(free), units::bytes(all), dir.display());
            match free < FREE_MIN {
                true => Finding::new(
                    "disk",
                    Grade::Odd,
                    what,
                    "make room, or stop the peer, move its whole directory, and then: shoal up --dir DIR",
                ),
                false => Finding::fine("disk", what),
            }
        }
        Err(error) => Finding::new("disk", Grade::Odd, format!("how much is free cannot be seen: {error}"), ""),
    }
}

/// Measures the median time of a small sync, and the bytes per second of a synced write.
fn speed(dir: &Path) -> io::Result<(Duration, f64)> {
    let mut file: File = tempfile::tempfile_in(dir)?;
    let mut syncs = Vec::with_capacity(SYNCS);
    for _ in 0..SYNCS {
        file.write_all(&[7; 512])?;
        let began = Instant::now();
        file.sync_data()?;
        syncs.push(began.elapsed());
    }
    syncs.sort();
    let block = vec![7; 1 << 20];
    let began = Instant::now();
    for _ in 0..WRITE_TEST_BYTES / block.len() {
        file.write_all(&block)?;
    }
    file.sync_data()?;
    Ok((syncs[SYNCS / 2], WRITE_TEST_BYTES as f64 / began.elapsed().as_secs_f64()))
}

fn judge(sync: Duration, bytes_per_second: f64) -> [Finding; 2] {
    let ms = sync.as_secs_f64() * 1e3;
    let synced = format!("a sync takes {ms:.1} ms");
    let written = format!("it writes {}/s", units::bytes(bytes_per_second as u64));
    [
        match sync > SYNC_SLOW {
            true => {
                Finding::new("disk", Grade::Odd, synced, "names change no faster than that; an SSD takes about 1 ms")
            }
            false => Finding::fine("disk", synced),
        },
        match bytes_per_second < WRITE_SLOW {
            true => Finding::new("disk", Grade::Odd, written, "give the peer a lower weight: shoal weight 30"),
            false => Finding::fine("disk", written),
        },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_measured_and_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let findings = check(dir.path());
        assert_eq!(findings.len(), 3, "{findings:?}");
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
        assert!(matches!(&check(&dir.path().join("none"))[..], [finding] if finding.grade == Grade::Odd));
    }

    #[test]
    fn a_slow_disk_is_odd_with_a_remedy() {
        let [sync, write] = judge(Duration::from_millis(80), 20e6);
        assert!(sync.grade == Grade::Odd && write.grade == Grade::Odd && !write.remedy.is_empty());
        let [sync, write] = judge(Duration::from_millis(1), 1e9);
        assert!(sync.grade == Grade::Fine && write.grade == Grade::Fine);
    }
}
