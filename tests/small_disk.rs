//! A small file system, for tests that fill a disk. Mounting it needs root.

use std::path::PathBuf;
use std::process::Command;

/// A file system in memory, unmounted when dropped.
pub(crate) struct SmallDisk(PathBuf);

impl SmallDisk {
    /// `size` is as for tmpfs: `140m`.
    pub(crate) fn mount(dir: PathBuf, size: &str) -> Self {
        std::fs::create_dir_all(&dir).unwrap();
        let mut mount = Command::new("mount");
        let output = mount.args(["-t", "tmpfs", "-o", &format!("size={size}"), "tmpfs"]).arg(&dir).output().unwrap();
        assert!(output.status.success(), "cannot mount: {}", String::from_utf8_lossy(&output.stderr));
        Self(dir)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}
