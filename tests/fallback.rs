//! A command finds its peer without guessing: local files never stand in for the mesh, and options override variables.

use std::process::Output;

use crate::mesh::{SHOAL, complained, feed, isolated, said};

const READ: &[&str] = &["sql", "FROM 'rows.csv'"];
const WRITE: &[&str] = &["sql", "CREATE OR REPLACE TABLE shop.rows AS FROM 'rows.csv'"];
const RUN: &[&str] = &["run", "--input", "rows.csv", "cat"];
const ADD_CREDENTIAL: &[&str] = &["credentials", "add", "open", "s3://open", "anonymous=true", "--replace"];
const LIST_CREDENTIALS: &[&str] = &["credentials", "ls"];
const COMMANDS: [&[&str]; 5] = [READ, WRITE, RUN, ADD_CREDENTIAL, LIST_CREDENTIALS];

const UP: &[&str] = &["up", "-d", "--no-mdns", "--listen", "127.0.0.1:0", "--gateway", "127.0.0.1:0"];
const PIPE: &[&str] =
    &["sql", "--format", "csv", "CREATE TEMP TABLE t AS FROM stdin; INSERT INTO t FROM stdin; FROM t"];
const JOIN: &[&str] = &["sql", "FROM stdin JOIN 'rows.csv' USING (n)"];

/// A working and home directory that contains `rows.csv`. Its peers stop when it is dropped.
struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("rows.csv"), "n\n1\n").unwrap();
        Self(dir)
    }

    fn run(&self, variables: &[(&str, &str)], args: &[&str]) -> Output {
        let mut command = isolated(SHOAL);
        command.args(args).current_dir(&self.0).envs(variables.iter().copied());
        command.env("XDG_DATA_HOME", self.0.path()).env("XDG_CONFIG_HOME", self.0.path());
        feed(command, Some(b"n\n1\n"))
    }

    fn ok(&self, variables: &[(&str, &str)], args: &[&str]) -> String {
        said(args, self.run(variables, args))
    }

    fn fails(&self, code: i32, variables: &[(&str, &str)], args: &[&str], cause: &str) {
        let said = complained(code, args, self.run(variables, args));
        assert!(said.contains(cause), "{args:?}: {said}");
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        self.run(&[], &["down"]);
        self.run(&[], &["down", "--dir", "second"]);
    }
}

#[test]
fn a_named_directory_without_a_peer_does_not_mean_local_files() {
    let folder = Folder::new();
    let unused = folder.0.path().join("unused");
    for args in COMMANDS.into_iter().chain([&["packages", "numpy"][..]]) {
        folder.fails(3, &[], &[args, &["--dir", "typo"]].concat(), "no peer has run in 'typo'");
        folder.fails(3, &[("SHOAL_DIR", unused.to_str().unwrap())], args, "add --local");
    }
    assert_eq!(std::fs::read_dir(&folder.0).unwrap().count(), 1);
    for args in [READ, RUN, JOIN] {
        folder.ok(&[], args);
    }
}

#[test]
fn once_a_peer_has_run_local_files_must_be_requested() {
    let folder = Folder::new();
    folder.ok(&[], &[UP, &["--new"]].concat());
    folder.fails(1, &[], JOIN, "add --local");
    assert_eq!(folder.ok(&[], PIPE), "n\n1\n1\n");
    folder.ok(&[], &["sql", "CREATE TEMP TABLE t AS SELECT 1 AS n; FROM stdin JOIN t USING (n)"]);

    let unread = "CREATE TABLE shop.first AS SELECT 1 AS n; CREATE TABLE orders AS FROM shop.first";
    folder.fails(1, &[], &["sql", unread], "SCHEMA.orders");
    folder.fails(1, &[], &["sql", "--detach", unread], "SCHEMA.orders");
    folder.fails(1, &[], &["sql", "CREATE TABLE first AS SELECT 1; FROM shop.first"], "SCHEMA.first");
    let read =
        "CREATE TABLE t AS SELECT 1 AS n; CREATE TABLE shop.first AS FROM T; USE shop; CREATE TABLE b AS SELECT 2";
    folder.ok(&[], &["sql", read]);
    folder.ok(&[], &["sql", "FROM shop.first, shop.b"]);

    folder.ok(&[], &["down"]);
    for args in COMMANDS {
        folder.fails(3, &[], args, "is down");
        folder.ok(&[], &[args, &["--local"]].concat());
    }
    folder.fails(3, &[], &["cp", "rows.csv", "file:///no/such/folder/"], "begin a local path with ./");
    folder.fails(1, &[], JOIN, "add --local");
    folder.ok(&[], &[JOIN, &["--local"]].concat());
    assert_eq!(folder.ok(&[], PIPE), "n\n1\n1\n");
}

#[test]
fn options_override_variables() {
    let folder = Folder::new();
    let secret = "the secret in a file";
    std::fs::write(folder.0.path().join("given"), secret).unwrap();
    let stale = [
        ("SHOAL_SECRET", "the secret of another mesh"),
        ("SHOAL_INVITE", "the invite of another mesh"),
        ("SHOAL_PEER", "not an address"),
        ("SHOAL_LOCAL_ACCESS", "all"),
    ];
    let invite = folder.ok(&stale, &[UP, &["--new", "--secret-file", "given", "--forget", "local-access"]].concat());
    assert_eq!(folder.ok(&[], &["secret"]).trim(), secret);
    assert!(folder.ok(&stale, &["status", "--json", "--dir", "shoal"]).contains(r#""owner""#));
    folder.ok(&stale, &[UP, &["--dir", "second", "--guest", "--invite", invite.trim()]].concat());
    assert_eq!(folder.ok(&[], &["secret", "--dir", "second"]).trim(), secret);
    folder.ok(&stale, &["dev", "-n", "1", "--", SHOAL, "status"]);
}
