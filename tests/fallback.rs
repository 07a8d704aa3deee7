//! A command that uses local files in place of a peer says so, if the user probably meant that peer.

use std::path::Path;
use std::process::Stdio;

use crate::mesh::{SHOAL, isolated};

const READ: &[&str] = &["sql", "FROM 'rows.csv'; FROM 'rows.csv'"];
const WRITE: &[&str] = &["sql", "CREATE OR REPLACE TABLE shop.rows AS FROM 'rows.csv'"];
const RUN: &[&str] = &["run", "--input", "rows.csv", "cat"];
const CREDENTIAL: &[&str] = &["credentials", "add", "open", "s3://open", "anonymous=true", "--replace"];

/// A working directory that contains `rows.csv`.
struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("rows.csv"), "n\n1\n").unwrap();
        Self(dir)
    }

    /// Runs a command with `SHOAL_DIR` set to `home`, and returns its exit code and its warnings about local files.
    fn run(&self, home: impl AsRef<Path>, args: &[&str], options: &[&str]) -> (i32, Vec<String>) {
        let mut command = isolated(SHOAL);
        command.args(args).args(options).current_dir(&self.0).stdin(Stdio::null());
        let output = command.env("SHOAL_DIR", home.as_ref()).env("XDG_CONFIG_HOME", self.0.path()).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        let warnings = stderr.lines().filter(|line| line.contains("uses local files")).map(str::to_owned);
        (output.status.code().unwrap(), warnings.collect())
    }

    fn assert_warns_once(&self, home: impl AsRef<Path>, args: &[&str], options: &[&str], cause: &str) {
        let (code, warnings) = self.run(home, args, options);
        assert!(code == 0 && warnings.len() == 1 && warnings[0].contains(cause), "{args:?}: {code}, {warnings:?}");
    }
}

#[test]
fn a_named_directory_without_a_peer_is_reported() {
    let folder = Folder::new();
    let unused = folder.0.path().join("unused");
    for args in [READ, WRITE, RUN, CREDENTIAL] {
        folder.assert_warns_once(&unused, args, &["--dir", "typo"], "no peer has run in 'typo'");
        folder.assert_warns_once("relative", args, &[], "no peer has run in 'relative'");
        assert_eq!(folder.run(&unused, args, &[]), (0, Vec::new()), "{args:?}");
    }
}

#[test]
fn a_stopped_peer_is_reported_unless_local_files_are_requested() {
    let folder = Folder::new();
    let up = ["up", "-d", "--no-mdns", "--listen", "127.0.0.1:0", "--gateway", "127.0.0.1:0"];
    assert_eq!(folder.run("peer", &up, &[]).0, 0);
    let beside_peer = folder.run("peer", &["sql", "SELECT 1"], &[]);
    assert_eq!(folder.run("peer", &["down"], &[]).0, 0);
    assert_eq!(beside_peer, (0, Vec::new()));

    for args in [READ, RUN] {
        folder.assert_warns_once("peer", args, &[], "the peer in 'peer' is down");
    }
    for args in [WRITE, CREDENTIAL] {
        assert_eq!(folder.run("peer", args, &[]), (3, Vec::new()), "{args:?}");
    }
    for args in [READ, WRITE, RUN, CREDENTIAL] {
        assert_eq!(folder.run("peer", args, &["--local"]), (0, Vec::new()), "{args:?}");
    }
}
