//! Marks a process so that all of its descendants can be recognised.
//!
//! A process can leave its group, its session, its parent, its working directory and its
//! environment, and daemons do. Resource limits are inherited through all of that. So the
//! mark is the soft limit on file locks (`RLIMIT_LOCKS`), which Linux keeps and shows under
//! `/proc`, but does not enforce. Unlike a cgroup it needs no privilege, and it costs one
//! system call. Other systems have no marks.

use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::{fs, io};

use rustix::process::Pid;

/// The line of `/proc/PID/limits` that has the mark.
const LINE: &str = "Max file locks";

/// The file in which a peer notes its marks.
const NOTE: &str = "marks";

/// The last decimal digits of a mark count programs; the ten before them name the peer.
const NUMBER_DIGITS: u32 = 9;
const NUMBERS: u64 = 10u64.pow(NUMBER_DIGITS);

/// The mark of one program's processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Mark(u64);

/// The marks of one peer, from its start to its end.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Marks {
    prefix: u64,
}

impl Mark {
    /// Marks a process that has not started any other yet.
    #[cfg(target_os = "linux")]
    pub(crate) fn put_on(self, pid: Pid) {
        use rustix::process::{Resource, Rlimit, getrlimit, prlimit};

        let limit = Rlimit { current: Some(self.0), ..getrlimit(Resource::Locks) };
        if let Err(error) = prlimit(Some(pid), Resource::Locks, limit) {
            tracing::debug!(%error, "could not mark a program; it is known by its group and folder only");
        }
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn put_on(self, _: Pid) {}

    /// The mark in the text of `/proc/PID/limits`.
    pub(crate) fn in_limits(limits: &str) -> Option<Self> {
        let line = limits.lines().find_map(|line| line.strip_prefix(LINE))?;
        line.split_whitespace().next()?.parse().ok().map(Self)
    }
}

impl Marks {
    /// Draws marks at random, and notes them in `dir` for [`Marks::noted_in`].
    pub(crate) fn draw(dir: &Path) -> io::Result<Self> {
        // Ten digits, and every mark stays below 2^63.
        let prefix = 1_000_000_000 + RandomState::new().hash_one(dir) % 8_000_000_000;
        fs::write(dir.join(NOTE), prefix.to_string())?;
        Ok(Self { prefix })
    }

    /// The marks of the last peer that ran programs in `dir`.
    pub(crate) fn noted_in(dir: &Path) -> Option<Self> {
        Some(Self { prefix: fs::read_to_string(dir.join(NOTE)).ok()?.parse().ok()? })
    }

    pub(crate) fn nth(self, number: u64) -> Mark {
        Mark(self.prefix * NUMBERS + number % NUMBERS)
    }

    pub(crate) fn contains(self, mark: Mark) -> bool {
        mark.0 / NUMBERS == self.prefix
    }

    /// A pattern with which `grep` finds these marks in `/proc/PID/limits`.
    pub(crate) fn pattern(self) -> String {
        format!("^{LINE}  *{}[0-9]\\{{{NUMBER_DIGITS}\\}} ", self.prefix)
    }
}
