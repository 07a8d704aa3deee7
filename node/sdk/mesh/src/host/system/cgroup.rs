//! The memory limit of this process's control group, of version 1 or 2.

use std::fs;
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    V1,
    V2,
}

/// A mounted hierarchy of groups.
#[derive(PartialEq, Eq)]
struct Mount {
    /// The group that the mount point shows: in a container, often not the hierarchy's root.
    top: PathBuf,
    point: PathBuf,
}

/// The lowest limit of this process's group and its ancestors, in bytes. `root` is the
/// directory that holds `proc` and `sys`.
pub(super) fn memory_limit(root: &Path) -> Option<u64> {
    let (groups, mounts) = (text(&root.join("proc/self/cgroup")), text(&root.join("proc/self/mountinfo")));
    let mut limits = Vec::new();
    for version in [Version::V1, Version::V2] {
        // A container without `/proc` still has its own group at the usual place.
        let group = groups.lines().find_map(|line| version.group_in(line)).unwrap_or(Path::new("/"));
        let mut mounts: Vec<_> = mounts.lines().filter_map(|line| version.mount_in(line)).collect();
        mounts.push(version.usual_mount());
        mounts.dedup();
        for mount in mounts {
            let Ok(below) = group.strip_prefix(&mount.top) else { continue };
            let point = root.join(mount.point.strip_prefix("/").unwrap_or(&mount.point));
            limits.extend(below.ancestors().filter_map(|group| version.limit_in(&point.join(group))));
        }
    }
    limits.into_iter().min()
}

impl Version {
    /// The group in a line of `/proc/self/cgroup`: `4:memory:/a/b`, or `0::/a/b`.
    fn group_in(self, line: &str) -> Option<&Path> {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let is_ours = match self {
            Self::V1 => has_memory(controllers),
            Self::V2 => controllers.is_empty(),
        };
        is_ours.then(|| Path::new(group))
    }

    /// The hierarchy in a line of `/proc/self/mountinfo`: `36 25 0:31 TOP POINT … - TYPE SOURCE OPTIONS`.
    fn mount_in(self, line: &str) -> Option<Mount> {
        let (mount, system) = line.split_once(" - ")?;
        let is_ours = match self {
            Self::V1 => system.starts_with("cgroup ") && system.rsplit(' ').next().is_some_and(has_memory),
            Self::V2 => system.starts_with("cgroup2 "),
        };
        // The kernel writes spaces and backslashes, which systemd's names have, in octal.
        let mut paths = mount.split(' ').skip(3).map(|path| path.replace("\\040", " ").replace("\\134", "\\").into());
        is_ours.then_some(Mount { top: paths.next()?, point: paths.next()? })
    }

    fn usual_mount(self) -> Mount {
        let point = match self {
            Self::V1 => "/sys/fs/cgroup/memory",
            Self::V2 => "/sys/fs/cgroup",
        };
        Mount { top: "/".into(), point: point.into() }
    }

    /// The limit of one group. Version 2 says `max` for none, and version 1 a huge number.
    fn limit_in(self, dir: &Path) -> Option<u64> {
        let number = |name: &str| text(&dir.join(name)).trim().parse().ok();
        let limits = match self {
            Self::V1 => {
                // This includes the limits of ancestors that a container does not show.
                let stat = text(&dir.join("memory.stat"));
                let inherited = stat.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
                [number("memory.limit_in_bytes"), inherited.and_then(|bytes| bytes.parse().ok())]
            }
            // Above `memory.high` the kernel throttles the group until it hardly runs.
            Self::V2 => [number("memory.max"), number("memory.high")],
        };
        limits.into_iter().flatten().min()
    }
}

fn has_memory(controllers: &str) -> bool {
    controllers.split(',').any(|controller| controller == "memory")
}

/// Empty if the file cannot be read.
fn text(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2_MOUNT: &str = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    const V1_UNLIMITED: &str = "9223372036854771712";

    /// The limit on a machine that has these files.
    fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in [("proc/self/cgroup", groups), ("proc/self/mountinfo", mounts)].iter().chain(files) {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{text}\n")).unwrap();
        }
        memory_limit(root.path())
    }

    #[test]
    fn the_lowest_limit_of_a_service_and_its_slices_counts() {
        let service = |slice_max, own_max, own_high| {
            let files = [
                ("sys/fs/cgroup/work.slice/memory.max", slice_max),
                ("sys/fs/cgroup/work.slice/shoal.service/memory.max", own_max),
                ("sys/fs/cgroup/work.slice/shoal.service/memory.high", own_high),
                ("sys/fs/cgroup/work.slice/other.service/memory.max", "1"),
            ];
            limit("0::/work.slice/shoal.service", V2_MOUNT, &files)
        };
        assert_eq!(service("max", "max", "max"), None);
        assert_eq!(service("100", "max", "max"), Some(100));
        assert_eq!(service("100", "200", "max"), Some(100));
        assert_eq!(service("300", "200", "max"), Some(200));
        assert_eq!(service("300", "200", "150"), Some(150));
    }

    #[test]
    fn version_1_is_read_wherever_it_is_mounted_and_beside_version_2() {
        let mounts =
            "31 23 0:27 / /cg/unified rw - cgroup2 cgroup2 rw\n32 23 0:28 / /cg/mem rw - cgroup none rw,cpu,memory";
        let files = [("cg/mem/a/memory.limit_in_bytes", "100"), ("cg/mem/a/b/memory.limit_in_bytes", V1_UNLIMITED)];
        assert_eq!(limit("5:pids:/other\n4:cpu,memory:/a/b\n0::/", mounts, &files), Some(100));
    }

    #[test]
    fn a_container_finds_its_limit_at_the_mount_point() {
        assert_eq!(limit("0::/", V2_MOUNT, &[("sys/fs/cgroup/memory.max", "100")]), Some(100));
        assert_eq!(limit("", "", &[("sys/fs/cgroup/memory.max", "100")]), Some(100));
        let mount = r"40 39 0:28 /pod\134x2d1/c /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory";
        let files = [
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", V1_UNLIMITED),
            ("sys/fs/cgroup/memory/memory.stat", "cache 5\nhierarchical_memory_limit 200"),
            ("sys/fs/cgroup/memory/inner/memory.limit_in_bytes", "100"),
        ];
        assert_eq!(limit(r"4:memory:/pod\x2d1/c", mount, &files), Some(200));
        assert_eq!(limit(r"4:memory:/pod\x2d1/c/inner", mount, &files), Some(100));
    }
}
