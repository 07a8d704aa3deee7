//! A peer in the background: there when the command returns, gone when told.

use std::path::Path;
use std::process::{Output, Stdio};

use crate::mesh::{SHOAL, complained, isolated, said};

/// Runs a command that looks for its peer in a directory, with nothing else to go by.
fn shoal(dir: &Path, args: &[&str]) -> Output {
    let mut command = isolated(SHOAL);
    command.args(args).env("SHOAL_DIR", dir).env("SHOAL_PEER", "").env_remove("SHOAL_SECRET");
    command.stdin(Stdio::null()).output().unwrap()
}

fn up(dir: &Path, more: &[&str]) -> Output {
    let args = ["up", "-d", "--no-mdns", "--listen", "127.0.0.1:0", "--gateway", "127.0.0.1:0"];
    shoal(dir, &[&args[..], more].concat())
}

/// Stops the peers of a test that fails.
struct Down<'a>(&'a Path);

impl Drop for Down<'_> {
    fn drop(&mut self) {
        let _ = shoal(self.0, &["down"]);
    }
}

#[test]
fn two_commands_on_two_machines_make_a_mesh_that_outlives_them_until_told() {
    let dir = tempfile::tempdir().unwrap();
    let (first, second) = (dir.path().join("first"), dir.path().join("second"));
    let _down = (Down(&first), Down(&second));

    let invite = said(&["up"], up(&first, &["--name", "one"]));
    assert!(invite.starts_with("shoal-invite-1-") && invite.lines().count() == 1, "{invite}");
    let again = complained(1, &["up"], up(&first, &[]));
    assert!(again.contains("one, process") && again.contains("shoal down"), "{again}");
    said(&["up"], up(&second, &["--name", "two", "--invite", invite.trim()]));

    // It is ready: nobody has to wait for anything before using it.
    let file = dir.path().join("file");
    std::fs::write(&file, "x").unwrap();
    said(&["put"], shoal(&second, &["put", file.to_str().unwrap(), "b/x"]));
    assert_eq!(said(&["cat"], shoal(&first, &["cat", "b/x"])), "x");

    said(&["down"], shoal(&second, &["down"]));
    assert!(complained(3, &["status"], shoal(&second, &["status"])).contains("is down"));
    said(&["down"], shoal(&second, &["down"]));
    said(&["up"], up(&second, &[]));
    let status = said(&["status"], shoal(&second, &["status", "--json"]));
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    let names = status["members"].as_array().unwrap().iter().map(|member| member["name"].as_str().unwrap());
    assert_eq!(names.collect::<Vec<_>>(), ["one", "two"], "a name is remembered");
}

#[test]
fn a_peer_starts_again_as_it_was_started_and_keeps_nothing_of_a_start_that_fails() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, taken) = (dir.path(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let _down = Down(dir);
    let ok = |args: &[&str]| said(args, shoal(dir, args));
    said(&["up"], up(dir, &["--new", "--local-access", "owner", "--https", "127.0.0.1:0"]));
    let kept = ok(&["up", "--show-options"]);
    assert!(kept.contains("--local-access owner\n") && !kept.contains("--new"), "{kept}");
    ok(&["down"]);

    complained(1, &["up"], shoal(dir, &["up", "-d", "--s3", &taken.local_addr().unwrap().to_string()]));
    ok(&["up", "-d"]);
    assert!(ok(&["status"]).contains("https://127.0.0.1:"));
    assert_eq!(ok(&["up", "--show-options"]), kept);
    ok(&["down"]);

    let started = shoal(dir, &["up", "-d", "--forget", "https"]);
    assert!(String::from_utf8_lossy(&started.stderr).contains("warning: this start drops --https 127.0.0.1:0"));
    assert!(!ok(&["status"]).contains("https://"));
}

#[test]
fn a_peer_that_does_not_start_in_the_background_says_why_where_it_was_started() {
    let dir = tempfile::tempdir().unwrap();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let args = ["up", "-d", "--no-mdns", "--listen", "127.0.0.1:0", "--gateway", &address];
    let said = complained(1, &args, shoal(&dir.path().join("peer"), &args));
    assert!(said.starts_with("error: ") && said.contains(&address) && said.contains("hint: "), "{said}");
}
