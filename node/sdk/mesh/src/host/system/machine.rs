//! The machine under the process.

use std::fs;
use std::path::Path;

use super::{cgroup, os};

/// Cores that this process may use.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| cores.get())
}

/// Memory that this process may use, in bytes: that of the machine, or of its
/// control group where that has less.
pub fn memory_bytes() -> u64 {
    if cfg!(not(target_os = "linux")) {
        return os::physical_memory_bytes().unwrap_or(u64::MAX);
    }
    container_memory_bytes().unwrap_or_else(total_memory_bytes)
}

/// The memory limit of this process's control group, if it is no more than the machine has.
pub fn container_memory_bytes() -> Option<u64> {
    cgroup::memory_limit(Path::new("/")).filter(|limit| *limit <= total_memory_bytes())
}

fn total_memory_bytes() -> u64 {
    let text = |path: &str| fs::read_to_string(path).unwrap_or_default();
    // A container may show its own share there.
    let meminfo = text("/proc/meminfo");
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:")?.trim().strip_suffix(" kB"));
    let total = total.and_then(|kib| kib.trim().parse::<u64>().ok()).map(|kib| kib << 10);
    total.or_else(os::physical_memory_bytes).unwrap_or(u64::MAX)
}

/// The variable by which the peers of a benchmark pass for machines of their own.
pub const HOST_NAME_VAR: &str = "SHOAL_BENCH_HOST_NAME";

/// What people call the machine.
pub fn host_name() -> String {
    let text = |path: &str| fs::read_to_string(path).unwrap_or_default().trim().to_owned();
    let candidates = [env(HOST_NAME_VAR), os::host_name().unwrap_or_default(), text("/etc/hostname"), env("HOSTNAME")];
    candidates.into_iter().find(|name| !name.is_empty()).unwrap_or_else(|| "peer".into())
}

/// The machine, hashed: equal for processes that see each other's pids. The
/// host's name is part of it, as containers made from one image may share
/// the machine's id but not their processes.
pub fn machine() -> u64 {
    let id = os::machine_id().unwrap_or_default();
    let hash = blake3::hash(format!("{}\n{}", id.trim(), host_name()).as_bytes());
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&hash.as_bytes()[..8]);
    u64::from_le_bytes(bytes)
}

fn env(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}
