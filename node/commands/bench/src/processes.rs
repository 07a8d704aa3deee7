//! Reads the peers' memory use, processor time and I/O from `/proc`.

use std::fs;

use shoal_cli::local_mesh::LocalMesh;

/// The bytes that the living peers' writes have dirtied. `None` unless the system reports it for all of them.
pub(super) fn written_bytes(mesh: &LocalMesh) -> Option<u64> {
    pids(mesh).map(|pid| value(&fs::read_to_string(format!("/proc/{pid}/io")).ok()?, "write_bytes:")).sum()
}

/// The processor time of the living peers. `None` unless the system reports it for all of them.
pub(super) fn cpu_seconds(mesh: &LocalMesh) -> Option<f64> {
    let of = |pid| -> Option<f64> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The times of the user and of the system, in hundredths of a second.
        let ticks = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
        ticks.map(|ticks| Some(ticks.parse::<f64>().ok()? / 100.0)).sum()
    };
    pids(mesh).map(of).sum()
}

/// The resident bytes of each peer.
pub(super) fn resident_bytes(mesh: &LocalMesh) -> Vec<u64> {
    memory(mesh, "VmRSS:")
}

/// The highest peak of resident bytes among the peers.
pub(super) fn peak_bytes(mesh: &LocalMesh) -> u64 {
    memory(mesh, "VmHWM:").into_iter().max().unwrap_or(0)
}

fn memory(mesh: &LocalMesh, field: &str) -> Vec<u64> {
    let of = |pid| value(&fs::read_to_string(format!("/proc/{pid}/status")).ok()?, field);
    pids(mesh).filter_map(of).map(|kib| kib * 1024).collect()
}

fn pids(mesh: &LocalMesh) -> impl Iterator<Item = u32> {
    mesh.children.iter().filter_map(|child| child.pid())
}

/// Parses the number after `field` at the start of a line.
fn value(text: &str, field: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(field))?;
    rest.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_not_taken_for_one_that_ends_alike() {
        let io = "wchar: 5\nread_bytes: 1\nwrite_bytes: 77\ncancelled_write_bytes: 3\n";
        assert_eq!(value(io, "write_bytes:"), Some(77));
        assert_eq!(value("VmHWM:\t 9 kB\nVmRSS:\t  2048 kB\n", "VmRSS:"), Some(2048));
        assert_eq!(value("cancelled_write_bytes: 3\n", "write_bytes:"), None);
        assert_eq!(value("VmRSS:", "VmRSS:"), None);
    }

    #[test]
    fn this_system_says_what_a_process_wrote() {
        let io = fs::read_to_string("/proc/self/io").unwrap();
        assert!(value(&io, "write_bytes:").is_some(), "{io}");
    }
}
