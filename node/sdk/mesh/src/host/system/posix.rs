//! What the C library tells of the machine. Unlike `/proc`, it is there on macOS too.

#![allow(unsafe_code)] // The standard library has no wrappers for these calls.

use std::ffi::CStr;
use std::path::PathBuf;

/// The limit on open files that Linux gives a process by default. macOS gives 256, too few for a peer.
const OPEN_FILES_MIN: libc::rlim_t = 1_024;

/// `OPEN_MAX` of macOS, which may refuse more.
const OPEN_FILES_WANTED: libc::rlim_t = 10_240;

/// Raises this process's soft limit on open files if it is too low for a peer. The hard limit stays.
pub(crate) fn raise_open_files_limit() {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: it writes one such structure.
    if unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) } != 0 || limit.rlim_cur >= OPEN_FILES_MIN {
        return;
    }
    limit.rlim_cur = OPEN_FILES_WANTED.min(limit.rlim_max);
    // SAFETY: it reads one such structure.
    if unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &limit) } != 0 {
        let error = std::io::Error::last_os_error();
        tracing::warn!(%error, "cannot raise the limit on open files");
    }
}

/// The directory in which this user's programs keep their data.
pub(crate) fn user_data_dir() -> Option<PathBuf> {
    let var = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|dir| dir.is_absolute());
    var("XDG_DATA_HOME").or_else(|| Some(var("HOME")?.join(".local/share")))
}

/// The machine's memory.
pub(super) fn physical_memory_bytes() -> Option<u64> {
    // SAFETY: `sysconf` takes any number, and returns -1 for one that it does not know.
    let value = |name| u64::try_from(unsafe { libc::sysconf(name) }).ok();
    value(libc::_SC_PHYS_PAGES)?.checked_mul(value(libc::_SC_PAGESIZE)?)
}

pub(super) fn host_name() -> Option<String> {
    let mut name = [0_u8; 256];
    // SAFETY: it writes no more than the given length.
    let is_read = unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len()) } == 0;
    let name = CStr::from_bytes_until_nul(&name).ok().filter(|_| is_read)?;
    Some(name.to_str().ok()?.trim().to_owned())
}

/// The id of a Mac's hardware. Many Macs have the same host name.
#[cfg(target_os = "macos")]
pub(super) fn machine_id() -> Option<String> {
    let (mut id, patience) = ([0_u8; 16], libc::timespec { tv_sec: 1, tv_nsec: 0 });
    // SAFETY: it writes the 16 bytes of a UUID.
    let is_read = unsafe { libc::gethostuuid(id.as_mut_ptr(), &patience) } == 0;
    is_read.then(|| format!("{:032x}", u128::from_be_bytes(id)))
}

#[cfg(not(target_os = "macos"))]
pub(super) fn machine_id() -> Option<String> {
    std::fs::read_to_string("/etc/machine-id").ok()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;

    use super::*;

    fn output_of(script: &str) -> String {
        String::from_utf8(Command::new("sh").args(["-c", script]).output().unwrap().stdout).unwrap().trim().to_owned()
    }

    #[test]
    fn memory_and_host_name_are_those_that_the_systems_commands_tell() {
        let bytes = output_of("echo $(($(getconf _PHYS_PAGES) * $(getconf PAGESIZE)))").parse().unwrap();
        assert_eq!(physical_memory_bytes(), Some(bytes));
        assert_eq!(host_name(), Some(output_of("uname -n")));
    }
}
