//! What a command says of a write is true, and its advice makes each write once.

use std::fs::File;
use std::process::Stdio;

use crate::mesh::{Mesh, SHOAL, alone, isolated, said};

#[test]
fn a_script_whose_output_is_closed_or_full_makes_its_writes_and_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let run = |script: &str, stdout: Stdio| {
        let mut command = isolated(SHOAL);
        command.args(["sql", "--local", script]).current_dir(dir.path()).env("SHOAL_DIR", dir.path().join("none"));
        said(&[script], command.stdin(Stdio::null()).stdout(stdout).output().unwrap());
    };
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    run("CREATE TABLE shop.t AS SELECT 1 AS n; SELECT 1; INSERT INTO shop.t VALUES (2); SELECT 2", writer.into());
    run("INSERT INTO shop.t VALUES (4)", File::options().write(true).open("/dev/full").unwrap().into());
    let sum = ["sql", "SELECT sum(n) AS s FROM shop.t", "--format", "csv"];
    assert_eq!(said(&sum, alone(dir.path(), &sum, None)), "s\n7\n");
}

#[test]
fn the_hints_for_a_script_that_has_failed_lead_to_each_write_once() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    peer.ok(&["sql", "CREATE TABLE shop.t (n BIGINT)"]);
    let script = |file: &str| format!("INSERT INTO shop.t VALUES (1); INSERT INTO shop.t FROM 'in/{file}'");
    let fails = |file: &str| peer.fails(1, &["sql", "--request-id", "night", &script(file)]);
    let follow = |hint: String| {
        let (_, job) = hint.rsplit_once("shoal job rm ").unwrap_or_else(|| panic!("{hint}"));
        peer.ok(&["job", "rm", job.trim()]);
    };
    fails("typo.csv");
    follow(fails("late.csv"));
    fails("late.csv");
    peer.ok(&["put", &mesh.file("late.csv", b"n\n2\n"), "in/"]);
    follow(fails("late.csv"));
    let last = peer.shoal(&["sql", "--request-id", "night", &script("late.csv")]);
    assert_eq!(String::from_utf8_lossy(&last.stderr).matches("nothing runs again").count(), 1, "{last:?}");
    assert_eq!(peer.ok(&["sql", "SELECT n FROM shop.t ORDER BY n", "--format", "csv"]), "n\n1\n2\n");
}
