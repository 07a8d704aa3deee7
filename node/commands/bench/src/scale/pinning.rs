//! Pins processes to cores.

use std::collections::{BTreeSet, HashSet};
use std::{fs, io};

use shoal_cli::failure::Failure;
use shoal_host::cores;

const WITHOUT_PINNING: &str = "to let peers share the cores: shoal bench weblog --peers N";

/// Chooses up to `count` cores that this process may use. Two hardware threads of one core are taken only if there are
/// no others.
pub(super) fn choose_cores(count: usize) -> Result<Vec<usize>, Failure> {
    let allowed = affinity::allowed_cores().map_err(cannot_pin)?;
    // A control group's quota may be less than the cores that are allowed.
    let count = count.min(cores()).min(allowed.len());
    let siblings =
        |core| fs::read_to_string(format!("/sys/devices/system/cpu/cpu{core}/topology/thread_siblings_list"));
    let mut seen = HashSet::new();
    let (own, shared): (Vec<usize>, Vec<usize>) =
        allowed.into_iter().partition(|core| siblings(*core).map_or(true, |siblings| seen.insert(siblings)));
    if own.len() < count {
        eprintln!("warning: some peers get hardware threads of the same core, and gain less than with a whole one");
    }
    Ok(own.into_iter().chain(shared).take(count).collect())
}

/// Pins all threads of a process. Threads that it starts later inherit the core.
pub(super) fn pin(pid: u32, core: usize) -> Result<(), Failure> {
    let mut pinned = BTreeSet::new();
    loop {
        // A thread may start another one before it is pinned.
        let threads = fs::read_dir(format!("/proc/{pid}/task")).map_err(cannot_pin)?;
        let threads = threads.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok());
        let new: Vec<i32> = threads.filter(|thread| pinned.insert(*thread)).collect();
        if new.is_empty() {
            return Ok(());
        }
        new.into_iter().try_for_each(|thread| affinity::pin_thread(thread, core)).map_err(cannot_pin)?;
    }
}

fn cannot_pin(error: io::Error) -> Failure {
    Failure::request(format!("cannot pin peers to cores: {error}"), WITHOUT_PINNING)
}

#[cfg(target_os = "linux")]
mod affinity {
    use nix::errno::Errno;
    use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
    use nix::unistd::Pid;

    pub(super) fn allowed_cores() -> std::io::Result<Vec<usize>> {
        let allowed = sched_getaffinity(Pid::from_raw(0))?;
        Ok((0..CpuSet::count()).filter(|core| allowed.is_set(*core) == Ok(true)).collect())
    }

    pub(super) fn pin_thread(thread: i32, core: usize) -> std::io::Result<()> {
        let mut cores = CpuSet::new();
        cores.set(core)?;
        match sched_setaffinity(Pid::from_raw(thread), &cores) {
            // The thread has ended meanwhile.
            Ok(()) | Err(Errno::ESRCH) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod affinity {
    pub(super) fn allowed_cores() -> std::io::Result<Vec<usize>> {
        Err(std::io::Error::other("that needs Linux"))
    }

    pub(super) fn pin_thread(_thread: i32, _core: usize) -> std::io::Result<()> {
        allowed_cores().map(drop)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_pinned_process_may_use_one_core_only() {
        let core = choose_cores(1).unwrap()[0];
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let pinned = pin(child.id(), core);
        let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(pinned.is_ok() && status.contains(&format!("Cpus_allowed_list:\t{core}\n")), "{status}");
        assert_eq!(choose_cores(cores() + 1).unwrap().len(), cores());
    }
}
