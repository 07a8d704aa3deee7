//! Runs the same check on a mesh and on this machine alone.

use std::fs;
use std::path::PathBuf;
use std::process::Output;

use crate::mesh::{Mesh, SHOAL, complained, feed, isolated, said};

/// A working directory, with or without a mesh.
pub(super) struct Site {
    dir: tempfile::TempDir,
    mesh: Option<Mesh>,
}

/// Runs `check` without a peer, and on two: so some tasks run on another peer than their coordinator.
pub(super) fn everywhere(check: impl Fn(&Site)) {
    for peers in [None, Some(2)] {
        check(&Site {
            dir: tempfile::tempdir().unwrap(),
            mesh: peers.map(|peers| Mesh::with(peers, &["--allow-exec"])),
        });
    }
}

impl Site {
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes a file in the working directory.
    pub(super) fn file(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    /// Makes a file that `--input` finds.
    pub(super) fn input(&self, name: &str, content: impl AsRef<[u8]>) {
        self.file(name, content);
        if self.mesh.is_some() {
            said(&["put"], self.shoal(&["put", name, name]));
        }
    }

    /// `shoal run`, which must succeed: its stdout and its stderr.
    pub(super) fn run(&self, args: &[&str]) -> (String, String) {
        let output = self.shoal(&[&["run"], args].concat());
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        (said(args, output), stderr)
    }

    /// `shoal run`, which must end with exit code 1: its stdout and its stderr.
    pub(super) fn fails(&self, args: &[&str]) -> (String, String) {
        let output = self.shoal(&[&["run"], args].concat());
        (String::from_utf8_lossy(&output.stdout).into_owned(), complained(1, args, output))
    }

    /// The names and contents of an output folder, as `name=content`.
    pub(super) fn output(&self, folder: &str) -> Vec<String> {
        let each = r#"printf '%s=%s\n' "$map_input_file" "$(cat)""#;
        let (listed, _) = self.run(&["--input", folder, "--whole-files", each]);
        listed.lines().map(|line| line.strip_prefix(folder).unwrap().to_owned()).collect()
    }

    pub(super) fn shoal(&self, args: &[&str]) -> Output {
        let mut command = isolated(SHOAL);
        command.args(args).current_dir(self.dir.path());
        command.env("SHOAL_PEER", self.mesh.as_ref().map_or("", |mesh| &mesh.peers[0].gateway));
        feed(command, None)
    }
}
