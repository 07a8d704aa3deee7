//! `shoal run`: programs over data, on a mesh and on this machine alone.

mod hadoop;
mod inputs;
mod recovery;
mod site;

use std::io::{Cursor, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use arrow::array::AsArray;
use arrow::ipc::reader::StreamReader;

use crate::http::ask;
use crate::mesh::{Mesh, SHOAL, alone, complained, isolated, said, wait};

/// Counts of words, as `uniq -c` gives them.
fn counted(output: &str) -> Vec<(String, u64)> {
    let mut counts: Vec<_> = output
        .lines()
        .map(|line| {
            let (count, word) = line.trim().split_once(' ').unwrap_or_else(|| panic!("no count in '{line}'"));
            (word.to_owned(), count.parse().unwrap())
        })
        .collect();
    counts.sort();
    counts
}

fn names(dir: &str) -> Vec<String> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name().into_string().unwrap()).collect()
}

/// Counts words by three peers, of which one is killed while it maps: the one that was asked, or another.
fn count_while_a_peer_is_killed(is_victim: fn(usize) -> bool) {
    let mut mesh = Mesh::with(3, &["--allow-exec"]);
    for n in 0..12 {
        // Each is more than a task of several objects would have.
        let text = format!("one herring {n}\n").repeat(6_000);
        let file = mesh.file(&format!("texts/{n:02}.txt"), text.as_bytes());
        mesh.peers[0].ok(&["put", &file, "texts/"]);
    }
    let begun = mesh.path("begun");
    std::fs::create_dir(&begun).unwrap();
    // Mappers say at which peer they are, and wait until the test goes on.
    let map = format!(
        "pwd >{begun}/$$.tmp; mv {begun}/$$.tmp {begun}/$$.dir; for n in $(seq 2000); do [ -e {begun}/go ] && break; sleep 0.1; done; tr ' ' '\\n'"
    );
    let mut run = isolated(SHOAL);
    run.args(["run", "--input", "texts/", "--map", &map, "--reduce", "uniq -c", "--reducers", "3"]);
    run.env("SHOAL_PEER", &mesh.peers[0].gateway).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let run = run.spawn().unwrap();
    let victim = wait("a mapper at the peer that is to be killed", || {
        let dirs = names(&begun).into_iter().filter(|name| name.ends_with(".dir"));
        let at: Vec<String> = dirs.map(|dir| std::fs::read_to_string(format!("{begun}/{dir}")).unwrap()).collect();
        let works = |n: usize| at.iter().any(|dir| dir.contains(&format!("/{}/", mesh.peers[n].name)));
        (0..3).find(|n| is_victim(*n) && works(*n))
    });
    mesh.peers[victim].kill();
    std::fs::write(format!("{begun}/go"), "").unwrap();
    let output = run.wait_with_output().unwrap();
    let mut expected: Vec<_> = (0..12).map(|n| (n.to_string(), 6_000)).collect();
    expected.extend([("herring".to_owned(), 72_000), ("one".to_owned(), 72_000)]);
    expected.sort();
    assert_eq!(counted(&said(&["run"], output)), expected);
}

#[test]
fn words_are_counted_right_while_a_peer_is_killed_in_the_middle() {
    count_while_a_peer_is_killed(|n| n > 0);
}

#[test]
fn another_peer_is_asked_when_the_first_one_is_killed() {
    count_while_a_peer_is_killed(|n| n == 0);
}

#[test]
fn of_an_output_whose_writer_is_killed_all_appears() {
    const FILES: usize = 100;
    let mut mesh = Mesh::with(3, &["--allow-exec"]);
    for n in 0..FILES {
        mesh.file(&format!("in/{n:03}"), n.to_string().as_bytes());
    }
    mesh.peers[0].ok(&["put", &mesh.path("in"), "in/"]);
    let mut run = isolated(SHOAL);
    run.args(["run", "--input", "in/", "--whole-files", "--output", "out/", "cat"]).stdin(Stdio::null());
    let mut run = run.env("SHOAL_PEER", &mesh.peers[0].gateway).stderr(Stdio::null()).spawn().unwrap();
    // Names are written in no order that is promised.
    let first =
        |n: usize| ask(&mesh.peers[1].gateway, "HEAD", &format!("/v1/objects/out/{n:03}"), &[], b"").status == 200;
    wait("some of the output", || [0, 50, 99].into_iter().any(first).then_some(()));
    mesh.peers[0].kill();
    // It may have been done just before.
    run.wait().unwrap();
    let within = ["sql", "--format", "csv", "SELECT count(*) AS n FROM read_text('out/0*')"];
    assert_eq!(mesh.peers[1].ok(&within), "n\n100\n");
    let listed = mesh.peers[1].ok(&["ls", "out/"]);
    let expected: Vec<String> = (0..FILES).map(|n| format!("out/{n:03}")).collect();
    assert_eq!(listed.lines().collect::<Vec<_>>(), expected);
    assert_eq!(mesh.peers[2].ok(&["cat", "out/042"]), "42");
}

#[test]
fn the_programs_of_a_killed_peer_end_with_it() {
    let mut mesh = Mesh::with(1, &["--allow-exec"]);
    let pids = mesh.path("pids");
    // Neither a closed pipe nor the end of its shell ends it.
    let command = format!(
        ": {{}}; sh -c 'trap \"\" PIPE HUP TERM; echo $$ >{pids}.tmp; mv {pids}.tmp {pids}; while :; do sleep 1; done'; true"
    );
    let lines = mesh.file("lines", b"one\n");
    let mut run = isolated(SHOAL);
    run.args(["run", "--each", &lines, &command]).env("SHOAL_PEER", &mesh.peers[0].gateway).stdin(Stdio::null());
    let mut run = run.stderr(Stdio::null()).spawn().unwrap();
    let pid = wait("the program to begin", || std::fs::read_to_string(&pids).ok());
    mesh.peers[0].kill();
    wait("the program to end", || is_gone(&pid).then_some(()));
    assert_eq!(run.wait().unwrap().code(), Some(3));
}

fn is_gone(pid: &str) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.trim())).unwrap_or_default();
    stat.is_empty() || stat.contains(") Z ")
}

#[test]
fn output_is_there_whole_or_not_at_all_and_can_be_queried() {
    let mesh = Mesh::with(1, &["--allow-exec"]);
    let peer = &mesh.peers[0];
    for (name, text) in [("a.txt", "one\ntwo\n"), ("deep/b.txt", "three\n")] {
        peer.ok(&["put", &mesh.file(name, text.as_bytes()), &format!("in/{name}")]);
    }
    let to = |command: &'static str| ["run", "--input", "in/", "--output", "out/", command];
    let error = peer.fails(1, &to("cat; echo 'it broke' >&2; exit 7"));
    for part in ["exit code 7", "it broke", "in/"] {
        assert!(error.contains(part), "{error}");
    }
    assert_eq!(peer.ok(&["ls", "out/"]), "");
    peer.ok(&to("cat"));
    let query = ["sql", "--format", "csv", "SELECT count(*) AS lines, min(line) AS first FROM 'out/'"];
    assert_eq!(peer.ok(&query), "lines,first\n3,one\n");
    assert!(peer.fails(1, &to("cat")).contains("--overwrite"));
    // One of the files has no such line.
    assert_eq!(peer.ok(&["run", "--input", "in/", "--whole-files", "grep two"]), "two\n");
    assert!(peer.fails(1, &["run", "--input", &mesh.path("a.txt"), "cat"]).contains("--local"));
    assert!(peer.fails(1, &["run", "--input", "in/", "--output", "/tmp/out", "cat"]).contains("--local"));

    let whole = ["run", "--input", "in/", "--whole-files", "--output", "out/", "--overwrite", "--json", "wc -c"];
    assert_eq!(peer.json(&whole)["objects"].as_array().unwrap().len(), 2);
    let listed = peer.ok(&["ls", "out/"]);
    assert_eq!(listed.lines().collect::<Vec<_>>(), ["out/a.txt", "out/deep/b.txt"]);
    assert_eq!(peer.ok(&["cat", "out/deep/b.txt"]).trim(), "6");
}

#[test]
fn files_go_along_and_a_program_without_end_is_ended() {
    let mesh = Mesh::with(1, &["--allow-exec"]);
    let peer = &mesh.peers[0];
    let script = mesh.file("work/greet.sh", b"#!/bin/sh\necho \"$(cat lib/words) $1\"\n");
    std::fs::set_permissions(&script, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    mesh.file("work/lib/words", b"hello");
    mesh.file("work/names", b"Ada\nBob and Eve\n");
    let here = |args: &[&str]| {
        let mut command = isolated(SHOAL);
        command.args(args).current_dir(mesh.path("work")).env("SHOAL_PEER", &peer.gateway).stdin(Stdio::null());
        command.output().unwrap()
    };
    let greet = ["run", "--each", "names", "--file", "lib", "./greet.sh {}"];
    assert_eq!(said(&greet, here(&greet)), "hello Ada\nhello Bob and Eve\n");
    let endless = ["run", "--each", "names", "--timeout", "1", ": {}; while :; do :; done"];
    assert!(complained(1, &endless, here(&endless)).contains("--timeout"));
    assert_eq!(said(&greet, here(&greet)), "hello Ada\nhello Bob and Eve\n");

    let logged = ["run", "--each", "names", "--output", "o/", "--json", "echo said by {} >&2; true"];
    let job: serde_json::Value = serde_json::from_str(&said(&logged, here(&logged))).unwrap();
    let logs = peer.ok(&["job", "logs", job["job"]["id"].as_str().unwrap()]);
    assert!(logs.contains("said by Ada") && logs.contains("said by Bob and Eve"), "{logs}");
}

#[test]
fn only_peers_whose_owners_allow_it_run_programs() {
    let mut mesh = Mesh::of(1);
    mesh.peers[0].ok(&["put", &mesh.file("a.txt", b"x\n"), "in/a.txt"]);
    let run = ["run", "--input", "in/a.txt", "cat; pwd"];
    assert!(mesh.peers[0].fails(1, &run).contains("shoal up --allow-exec"));
    let join = mesh.peers[0].address.clone();
    let second = ["--join", &join, "--allow-exec"];
    mesh.peers.push(crate::mesh::Peer::start(mesh.dir.path(), "peer-2", crate::mesh::SECRET, &second));
    mesh.settle();
    let output = mesh.peers[0].ok(&run);
    assert!(output.starts_with("x\n") && output.contains("/peer-2/"), "{output}");
    let status = mesh.peers[0].json(&["status", "--json"]);
    let runs = |name: &str| {
        let mut members = status["members"].as_array().unwrap().iter();
        members.find(|member| member["name"] == name).unwrap()["runs_programs"].as_bool().unwrap()
    };
    assert!(!runs("peer-1") && runs("peer-2"), "{status}");
    let invited = mesh.peers[0].shoal(&["invite", "--dir", mesh.peers[0].dir.to_str().unwrap()]);
    assert!(String::from_utf8_lossy(&invited.stderr).contains("run on peer-2; one that joins"), "{invited:?}");
}

#[test]
fn rows_go_to_a_program_as_arrow_and_come_back_so() {
    let mesh = Mesh::with(1, &["--allow-exec"]);
    let peer = &mesh.peers[0];
    peer.ok(&["put", &mesh.file("a.csv", b"n,s\n1,x\n2,y\n"), "t/a.csv"]);
    let body = br#"{"map": "cat", "feed": "arrow", "sql": "SELECT s, n * 2 AS n FROM 't/' ORDER BY n"}"#;
    let accept = ["Accept: application/vnd.apache.arrow.stream", "Connection: close"];
    let answer = ask(&peer.gateway, "POST", "/v1/run", &accept, body);
    assert_eq!(answer.status, 200, "{}", String::from_utf8_lossy(&answer.body));
    let mut streams = StreamReader::try_new(Cursor::new(unchunked(&answer.body)), None).unwrap();
    let streams = streams.next().unwrap().unwrap();
    let stream = streams.column(0).as_binary::<i32>().value(0);
    let rows = StreamReader::try_new(stream, None).unwrap().next().unwrap().unwrap();
    assert_eq!(rows.schema().field(0).name(), "s");
    assert_eq!(rows.column(1).as_primitive::<arrow::datatypes::Int64Type>().values(), &[2, 4]);

    // Parquet, where it is stored.
    let stored = br#"{"map": "cat", "feed": "arrow", "input": "t/a.csv", "output": "o/"}"#;
    let answer = ask(&peer.gateway, "POST", "/v1/run", &accept, stored);
    assert_eq!(answer.status, 200, "{}", String::from_utf8_lossy(&answer.body));
    assert_eq!(peer.ok(&["sql", "--format", "csv", "SELECT * FROM 'o/*.parquet'"]), "n,s\n1,x\n2,y\n");
}

/// A body that was sent in chunks (RFC 9112, 7.1).
fn unchunked(mut body: &[u8]) -> Vec<u8> {
    let mut whole = Vec::new();
    loop {
        let end = body.windows(2).position(|two| two == b"\r\n").unwrap();
        let length = usize::from_str_radix(std::str::from_utf8(&body[..end]).unwrap(), 16).unwrap();
        if length == 0 {
            return whole;
        }
        whole.extend_from_slice(&body[end + 2..][..length]);
        body = &body[end + 2 + length + 2..];
    }
}

/// Runs the examples whose folders `is_wanted` takes, and counts them.
fn check_examples(is_wanted: impl Fn(&Path) -> bool) -> usize {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/programs");
    let bin = Path::new(SHOAL).parent().unwrap();
    let path = std::env::join_paths(
        [bin.to_owned()].into_iter().chain(std::env::split_paths(&std::env::var_os("PATH").unwrap())),
    );
    let mut count = 0;
    for dir in std::fs::read_dir(&examples).unwrap().map(|entry| entry.unwrap().path()).filter(|dir| is_wanted(dir)) {
        let Ok(expected) = std::fs::read_to_string(dir.join("expected.txt")) else { continue };
        count += 1;
        let mut command = isolated("sh");
        command.arg("run.sh").current_dir(&dir).env("PATH", path.as_ref().unwrap());
        command.env("SHOAL_PEER", "").stdin(Stdio::null());
        let output = command.output().unwrap();
        assert_eq!(said(&["run"], output), expected, "{}", dir.display());
    }
    count
}

#[test]
fn the_examples_print_what_they_promise() {
    assert_eq!(check_examples(|dir| !dir.ends_with("word-count-java")), 5);
}

#[test]
#[ignore = "needs javac"]
fn the_example_in_java_prints_what_it_promises() {
    assert_eq!(check_examples(|dir| dir.ends_with("word-count-java")), 1);
}

#[test]
fn without_a_mesh_programs_run_over_files_here() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("in")).unwrap();
    std::fs::write(dir.path().join("in/a.txt"), b"b\xff\na\n").unwrap();
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    packed.write_all(b"aa\n").unwrap();
    std::fs::write(dir.path().join("in/b.txt.gz"), packed.finish().unwrap()).unwrap();
    let sort = ["run", "--input", "in/", "--map", "cat", "--reduce", "cat", "--output", "out"];
    said(&sort, alone(dir.path(), &sort, None));
    assert_eq!(std::fs::read(dir.path().join("out/part-00000.txt")).unwrap(), b"a\naa\nb\xff\n");
    assert!(complained(1, &sort, alone(dir.path(), &sort, None)).contains("--overwrite"));
    let fails = ["run", "--input", "in/", "--output", "other", "cat; exit 1"];
    complained(1, &fails, alone(dir.path(), &fails, None));
    let mut left = names(dir.path().to_str().unwrap());
    left.sort();
    assert_eq!(left, ["in", "out"]);
}

#[test]
fn lines_that_share_tasks_come_back_in_order_with_their_bytes() {
    let dir = tempfile::tempdir().unwrap();
    // More lines than there are tasks.
    let lines: Vec<u8> = (0..1_100).flat_map(|n| [format!("{n} $(x) ").as_bytes(), b"\xe9\n"].concat()).collect();
    let output = alone(dir.path(), &["run", "--each", "-", "echo {}"], Some(&lines));
    assert!(output.stdout == lines, "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn an_interrupted_job_leaves_no_process_behind() {
    let mesh = Mesh::with(1, &["--allow-exec"]);
    mesh.peers[0].ok(&["put", &mesh.file("a.txt", b"x\n"), "in/a.txt"]);
    for (name, gateway, input) in [("mesh", mesh.peers[0].gateway.as_str(), "in/a.txt"), ("here", "", "a.txt")] {
        let pid = mesh.path(name);
        let command = format!("echo $$ >{pid}.tmp; mv {pid}.tmp {pid}; exec sleep 1000");
        let mut run = isolated(SHOAL);
        run.args(["run", "--input", input, "--output", "o/", &command]).current_dir(mesh.dir.path());
        run.env("SHOAL_PEER", gateway).stdin(Stdio::null());
        let mut run = run.spawn().unwrap();
        let pid = wait("the program to begin", || std::fs::read_to_string(&pid).ok());
        assert!(Command::new("kill").args(["-INT", &run.id().to_string()]).status().unwrap().success());
        assert_eq!(run.wait().unwrap().code(), Some(130));
        wait("the program to end", || is_gone(&pid).then_some(()));
        assert!(names(mesh.dir.path().to_str().unwrap()).iter().all(|name| !name.contains("partial")));
    }
}
