//! A member whose disk turns read-only or hangs: every peer keeps serving, and the member recovers with its disk.

use super::*;

/// A library that makes the writes of a process fail, or its syncs and chunk files hang, while a file exists.
const SICK_DISK: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int is_on(const char *variable) {
    const char *file = getenv(variable);
    return file && access(file, F_OK) == 0;
}

static void hang(void) { while (is_on("HANGS_WHILE")) usleep(100000); }

ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t at) {
    if (is_on("READ_ONLY_WHILE")) { errno = EROFS; return -1; }
    return ((ssize_t (*)(int, const void *, size_t, off64_t))dlsym(RTLD_NEXT, "pwrite64"))(file, bytes, count, at);
}

int open64(const char *path, int flags, int mode) {
    if (strstr(path, "/chunks/")) hang();
    return ((int (*)(const char *, int, ...))dlsym(RTLD_NEXT, "open64"))(path, flags, mode);
}

int fsync(int file) { hang(); return ((int (*)(int))dlsym(RTLD_NEXT, "fsync"))(file); }
int fdatasync(int file) { hang(); return ((int (*)(int))dlsym(RTLD_NEXT, "fdatasync"))(file); }
"#;

#[test]
fn every_peer_serves_beside_a_read_only_disk() {
    check("READ_ONLY_WHILE", "Read-only file system");
}

#[test]
fn every_peer_serves_beside_a_hanging_disk() {
    check("HANGS_WHILE", "it hangs");
}

fn check(variable: &str, cause: &str) {
    let mut mesh = Mesh::of(2);
    let source = mesh.file("sick_disk.c", SICK_DISK.as_bytes());
    let library = mesh.path("libsick_disk.so");
    assert!(Command::new("cc").args(["-shared", "-fPIC", "-o", &library, &source, "-ldl"]).status().unwrap().success());
    let switch = mesh.path("sick");
    let join = mesh.peers[0].address.clone();
    let environment = [("LD_PRELOAD", library.as_str()), (variable, switch.as_str())];
    mesh.peers.push(Peer::start_among(mesh.dir.path(), "peer-3", SECRET, &["--join", &join], &environment));
    mesh.settle();
    fill(&mesh, 1);
    mesh.peers[0].ok(&["sql", "CREATE TABLE t.t AS SELECT 0 AS a"]);

    fs::write(&switch, "").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| assert!(mesh.peers[2].shoal(&["cat", "b/0.bin"]).stdout == content(0)));
        write_at(&mesh, 0, 1);
    });
    for peer in &mesh.peers {
        let (code, said) = health(peer);
        assert!(code == Some(COPIES) && said.contains("the disk of peer-3 failed") && said.contains(cause), "{said}");
    }
    let doctor = mesh.peers[1].shoal(&["doctor"]);
    let said = String::from_utf8_lossy(&doctor.stdout);
    assert!(doctor.status.code() == Some(1) && said.contains("peer-3 cannot store new data"), "{said}");
    assert!(said.contains("replicate: last success at"), "{said}");

    // The sick member cannot store the next layouts, and serves all the same.
    mesh.peers.push(Peer::start(mesh.dir.path(), "peer-4", SECRET, &["--join", &join]));
    mesh.settle();
    write_at(&mesh, 2, 2);

    fs::remove_file(&switch).unwrap();
    wait("the member to recover", || (!mesh.peers[0].ok(&["status"]).contains("the disk of")).then_some(()));
    wait("full replication", || (health(&mesh.peers[0]).0 == Some(0)).then_some(()));
    // Now a quorum needs its vote.
    mesh.peers[1].kill();
    write_at(&mesh, 0, 3);
}

/// Puts, appends and inserts through a peer for the `n`th time, and reads it all back there.
fn write_at(mesh: &Mesh, at: usize, n: usize) {
    let peer = &mesh.peers[at];
    let file = mesh.file("next.bin", &content(n));
    let name = format!("b/{n}.bin");
    peer.ok(&["put", &file, &name]);
    peer.ok(&["append", &file, &name]);
    assert!(peer.shoal(&["cat", &name]).stdout == content(n).repeat(2));
    assert!(peer.ok(&["ls", "b/"]).contains(&format!("{n}.bin")));
    peer.ok(&["sql", &format!("INSERT INTO t.t SELECT value * {n} FROM generate_series(1, 30000) AS s(value)")]);
    let counted = peer.ok(&["sql", "--format", "csv", "SELECT count(*) FROM t.t WHERE a % 1 = 0"]);
    assert_eq!(counted.lines().last(), Some((30_000 * n + 1).to_string().as_str()));
}
