//! The memory that processes use together, in RAM or swapped out. Mapped files do not count.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Pid;

use crate::census::{dir_of, text};

/// The pause before a sum of shares is confirmed.
const CONFIRM_AFTER: Duration = Duration::from_millis(20);

/// Whether these processes use more than `limit_bytes`. A page that they share counts once.
///
/// The sum of their resident sizes is cheap to get, but counts shared pages again for each
/// fork. Only if it is too large are their proportional sizes (PSS) added up, for which the
/// kernel walks through all of their pages: some milliseconds for each GiB.
pub(crate) fn exceeds(processes: &[Pid], limit_bytes: u64) -> bool {
    let users: Vec<_> = processes.iter().filter_map(|pid| User::of(*pid)).collect();
    if users.iter().map(|user| user.resident_bytes).sum::<u64>() <= limit_bytes {
        return false;
    }
    let is_over = || users.iter().map(User::proportional_bytes).sum::<u64>() > limit_bytes;
    // One sum can be too large: shares grow when a fork ends while they are read, and a child
    // of `vfork` shows all of its parent's memory until it loads a program.
    let is_confirmed = || {
        std::thread::sleep(CONFIRM_AFTER);
        is_over()
    };
    users.len() == 1 || is_over() && is_confirmed()
}

pub(crate) fn resident_sum(processes: &[Pid]) -> u64 {
    processes.iter().filter_map(|pid| User::of(*pid)).map(|user| user.resident_bytes).sum()
}

/// A process that has memory.
struct User {
    /// The directory under `/proc` that describes its memory.
    dir: PathBuf,
    resident_bytes: u64,
}

impl User {
    fn of(pid: Pid) -> Option<Self> {
        Self::at(dir_of(pid)).or_else(|| {
            // Once its first thread has ended, only the others show its memory.
            let mut threads = fs::read_dir(dir_of(pid).join("task")).ok()?.flatten();
            threads.find_map(|thread| Self::at(thread.path()))
        })
    }

    fn at(dir: PathBuf) -> Option<Self> {
        Some(Self { resident_bytes: resident_bytes(&text(&dir.join("status")))?, dir })
    }

    /// Its resident size where the kernel does not tell its share, and 0 if it has ended.
    fn proportional_bytes(&self) -> u64 {
        let share = proportional_bytes(&text(&self.dir.join("smaps_rollup"))).unwrap_or(u64::MAX);
        share.min(resident_bytes(&text(&self.dir.join("status"))).unwrap_or(0))
    }
}

fn resident_bytes(status: &str) -> Option<u64> {
    Some(bytes(status, "RssAnon")? + bytes(status, "RssShmem")? + bytes(status, "VmSwap").unwrap_or(0))
}

fn proportional_bytes(rollup: &str) -> Option<u64> {
    let without_files = bytes(rollup, "Pss_Anon").zip(bytes(rollup, "Pss_Shmem")).map(|(own, shared)| own + shared);
    // Older kernels give only the total.
    Some(without_files.or_else(|| bytes(rollup, "Pss"))? + bytes(rollup, "SwapPss").unwrap_or(0))
}

/// The figure in a line such as `RssAnon:  300 kB`.
fn bytes(lines: &str, name: &str) -> Option<u64> {
    let line = lines.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swapped_pages_count_and_mapped_files_do_not() {
        let status = "Name:\ta\nRssAnon:\t     300 kB\nRssFile:\t 5 kB\nRssShmem:\t 1 kB\nVmSwap:\t 20 kB\n";
        assert_eq!((resident_bytes(status), resident_bytes("Name:\tkthreadd\n")), (Some(321 << 10), None));
        let rollup = "Pss:  106 kB\nPss_Anon:  100 kB\nPss_File:  5 kB\nPss_Shmem:  1 kB\nSwapPss:  10 kB\n";
        assert_eq!((proportional_bytes(rollup), proportional_bytes("Pss:  7 kB\n")), (Some(111 << 10), Some(7 << 10)));
    }
}
