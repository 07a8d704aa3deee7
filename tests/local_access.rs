//! A peer serves only its own account without a key.

use std::io::{BufRead, BufReader};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use crate::http::ask;
use crate::mesh::{Mesh, SHOAL, complained, feed, isolated, said};

/// The user id of `nobody`.
const OTHER_ACCOUNT: u32 = 65_534;

#[test]
fn another_account_needs_a_key_by_default() {
    let mesh = Mesh::of(1);
    assert_eq!(mesh.peers[0].status().unwrap()["local_access"], "owner");
    // Only root can act as another account.
    if mesh.dir.path().metadata().unwrap().uid() != 0 {
        return;
    }
    let request =
        r#"exec 3<>"/dev/tcp/${0/://}"; printf 'GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n' "$1" >&3; cat <&3"#;
    for path in ["/v1/status", "/metrics"] {
        let mut bash = Command::new("bash");
        bash.args(["-c", request, &mesh.peers[0].gateway, path]).current_dir("/").uid(OTHER_ACCOUNT);
        let answer = said(&[path], feed(bash, None));
        assert!(answer.contains(" 401 ") && answer.contains("--local-access all"), "{answer}");
    }
}

#[test]
fn a_token_stands_for_the_owner_where_accounts_are_not_used() {
    let dir = tempfile::tempdir().unwrap();
    let variables = [("SHOAL_LOCAL_ACCESS", "token"), ("XDG_DATA_HOME", dir.path().to_str().unwrap())];
    let script = r#"echo x | "$0" put - b/x >&2 && echo "$SHOAL_PEER" && cat"#;
    let mut dev = isolated(SHOAL);
    dev.args(["dev", "-n", "1", "--", "sh", "-c", script, SHOAL]).envs(variables);
    let mut dev = dev.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let gateway = BufReader::new(dev.stdout.take().unwrap()).lines().next().unwrap().unwrap();

    let file = dir.path().join("shoal/tokens").join(&gateway);
    assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
    let token = std::fs::read_to_string(&file).unwrap();
    let status = |header: &str| ask(&gateway, "GET", "/v1/objects/b/x", &[header], b"").status;
    assert_eq!(status(&format!("x-shoal-token: {token}")), 200);
    assert_eq!(status(&format!("Authorization: Bearer {token}")), 200);
    assert_eq!([status("x-shoal-token: other"), status("Accept: */*")], [401; 2]);
    let mut ls = isolated(SHOAL);
    ls.args(["ls", "--peer", &gateway]).env("SHOAL_TOKENS", "/no tokens here");
    assert!(complained(1, &["ls"], feed(ls, None)).contains("--local-access all"));

    drop(dev.stdin.take());
    assert!(dev.wait().unwrap().success());
    assert!(!file.exists());
}
