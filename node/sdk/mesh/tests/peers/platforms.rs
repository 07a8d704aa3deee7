//! A peer of another platform stores data and computes beside native ones.
//!
//! That peer is this test program in a child process. `SHOAL_TEST_EMULATOR` and `SHOAL_TEST_FOREIGN_BUILD` name an
//! emulator and the build for it. Without them the child is native too.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use std::{env, fs, thread};

use shoal_mesh::{Dataset, Mesh, Pipeline, Sources, Tasks};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

use crate::{PATIENCE, WORDS, peer};

/// Counts each word, and lists the systems that have read it. With `true`, a child hangs in its first task.
const TRACED_WORDS: Pipeline<bool, (String, Tally)> = Pipeline::new("traced words");

type Tally = (u64, BTreeSet<String>);

const ROLE: &str = "SHOAL_TEST_PLATFORM_ROLE";
const INVITE: &str = "SHOAL_TEST_PLATFORM_INVITE";
const FILES: u64 = 12;
const DISTINCT_WORDS: u64 = 40;

#[tokio::test]
async fn a_member_and_a_guest_of_another_platform_count_words_through_kills_and_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let expected = write_texts(dir);
    let printed = format!("{expected:?}");

    // A member that is alone has the only copy of what it acknowledges.
    let mut member = ChildPeer::start(foreign_command(), dir, "member", None);
    let id = member.ask("id").await;
    assert_eq!(member.ask("put").await, "texts/größe/below/0.txt");
    let refusal = ChildPeer::start(foreign_command(), dir, "member", None).answer().await;
    assert!(refusal.contains("is in use by process "), "{refusal}");
    member.kill().await;
    let mut member = ChildPeer::start(foreign_command(), dir, "member", None);
    assert_eq!(member.ask("id").await, id);
    assert_eq!(member.ask("count").await, printed);
    #[cfg(unix)]
    for path in ["member", "member/secret", "member/identity", "member/registers.redb", "member/chunks"] {
        // Wine translates access control lists into modes, and gives the group the rights of the user.
        assert_eq!(std::os::unix::fs::MetadataExt::mode(&dir.join(path).metadata().unwrap()) & 0o007, 0, "{path}");
    }

    let invite = member.ask("invite").await;
    let first = peer(tasks()).invite(&invite).start().await.unwrap();
    let mut second = ChildPeer::start(Command::new(env::current_exe().unwrap()), dir, "native", Some(&invite));
    let invite = second.ask("invite").await;
    first.wait_for_peers(3).await.unwrap();
    first.put("texts/", dir.join("texts")).await.unwrap();
    let system = member.ask("system").await;
    let (counts, systems) = count_traced(&first, false).await;
    assert_eq!(counts, expected);
    assert!(systems.contains(&system) && systems.len() > 1, "{systems:?}");
    println!("the words were counted by {systems:?}");

    let killing = async {
        assert_eq!(member.answer().await, "hanging");
        member.kill().await;
    };
    let ((counts, _), ()) = tokio::join!(count_traced(&first, true), killing);
    assert_eq!(counts, expected);

    let mut member = ChildPeer::start(foreign_command(), dir, "member", Some(&invite));
    assert_eq!(member.ask("id").await, id);
    assert_eq!(member.ask("count").await, printed);
    let mut guest = ChildPeer::start(foreign_command(), dir, "guest", Some(&invite));
    assert_eq!(guest.ask("count").await, printed);

    // From here on there is no quorum without the restarted member.
    second.kill().await;
    guest.ask("put").await;
    assert_eq!(first.run(WORDS, "texts/").await.unwrap(), expected);
    assert_eq!(guest.ask("stop").await, "stopped");
    guest.process.wait().await.unwrap();
    // Wine 8 deletes an open file only when it is closed, so the guest's directory itself may remain there.
    let entries = dir.read_dir().unwrap().map(Result::unwrap);
    for entry in entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("shoal-")) {
        assert!(!entry.path().join("secret").exists());
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_peer_raises_the_low_limit_on_open_files_that_macos_gives() {
    let dir = tempfile::tempdir().unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"ulimit -Sn 256 && ulimit -Hn 1000 && exec "$0" "$@""#]).arg(env::current_exe().unwrap());
    let mut member = ChildPeer::start(shell, dir.path(), "member", None);
    member.ask("id").await;
    let limits = fs::read_to_string(format!("/proc/{}/limits", member.process.id().unwrap())).unwrap();
    let files = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    assert_eq!(files.split_whitespace().next(), Some("1000"));
}

/// Not a test by itself: a peer that answers each line of its input.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the tests above, in a process of its own"]
async fn child() {
    let Ok(role) = env::var(ROLE) else { return };
    tempfile::env::override_temp_dir(&env::current_dir().unwrap()).unwrap();
    let builder = Mesh::builder().tasks(tasks()).listen(([127, 0, 0, 1], 0)).slots(2);
    let builder = if role == "guest" { builder.guest() } else { builder.dir(role) };
    let mesh = match env::var(INVITE).into_iter().fold(builder, |builder, it| builder.invite(it)).start().await {
        Ok(mesh) => mesh,
        Err(error) => return reply(error),
    };
    for line in std::io::stdin().lines() {
        match line.unwrap().as_str() {
            "id" => reply(mesh.id()),
            "system" => reply(system()),
            "invite" => reply(mesh.invite().unwrap()),
            "put" => reply(&mesh.put("texts/", "texts").await.unwrap()[0]),
            "count" => reply(format!("{:?}", mesh.run(WORDS, "texts/").await.unwrap())),
            _ => break,
        }
    }
    mesh.stop().await;
    reply("stopped");
}

fn reply(answer: impl std::fmt::Display) {
    println!("\nanswer: {answer}");
}

fn system() -> String {
    format!("{} on {}", env::var(ROLE).as_deref().unwrap_or("parent"), env::consts::OS)
}

/// Executables for different platforms are different builds, unless they are given one name.
fn tasks() -> Tasks {
    crate::tasks().pipeline(TRACED_WORDS, traced_words).build_name("platforms")
}

fn traced_words(from: &Sources, hangs: bool) -> Dataset<(String, Tally)> {
    let split = move |line: String| {
        if hangs && env::var(ROLE).is_ok_and(|role| role == "member") {
            reply("hanging");
            thread::sleep(PATIENCE);
        }
        // Slow tasks are spread over all peers.
        thread::sleep(Duration::from_millis(100));
        line.split_whitespace().map(|word| (word.to_owned(), (1, BTreeSet::from([system()])))).collect::<Vec<_>>()
    };
    let words = from.partitions(FILES as u32).lines("texts/").flat_map(split);
    words.reduce_by_key(|a: Tally, b: Tally| (a.0 + b.0, &a.1 | &b.1))
}

async fn count_traced(mesh: &Mesh, hangs: bool) -> (Vec<(String, u64)>, BTreeSet<String>) {
    let mut rows = mesh.run(TRACED_WORDS, hangs).await.unwrap();
    rows.sort();
    let counts = rows.iter().map(|(word, (count, _))| (word.clone(), *count)).collect();
    (counts, rows.into_iter().flat_map(|(_, (_, systems))| systems).collect())
}

/// Writes files that all have every word, and returns the counts.
fn write_texts(dir: &Path) -> Vec<(String, u64)> {
    let folder = dir.join("texts/größe/below");
    fs::create_dir_all(&folder).unwrap();
    let words: Vec<String> = (0..DISTINCT_WORDS).map(|n| format!("wört{n:02}")).collect();
    for file in 0..FILES {
        let mut line = words.clone();
        line.rotate_left(file as usize);
        fs::write(folder.join(format!("{file}.txt")), line.join(" ") + "\r\n").unwrap();
    }
    words.into_iter().map(|word| (word, FILES)).collect()
}

fn foreign_command() -> Command {
    let Some(emulator) = env::var_os("SHOAL_TEST_EMULATOR") else { return Command::new(env::current_exe().unwrap()) };
    let mut command = Command::new(emulator);
    command.arg(env::var_os("SHOAL_TEST_FOREIGN_BUILD").unwrap());
    command
}

struct ChildPeer {
    process: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl ChildPeer {
    fn start(mut command: Command, dir: &Path, role: &str, invite: Option<&str>) -> Self {
        command.args(["--exact", "platforms::child", "--ignored", "--nocapture"]).current_dir(dir);
        command.env(ROLE, role).envs(invite.map(|invite| (INVITE, invite)));
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let output = BufReader::new(process.stdout.take().unwrap()).lines();
        Self { process, output }
    }

    async fn ask(&mut self, request: &str) -> String {
        self.process.stdin.as_mut().unwrap().write_all(format!("{request}\n").as_bytes()).await.unwrap();
        self.answer().await
    }

    async fn answer(&mut self) -> String {
        loop {
            let line = tokio::time::timeout(PATIENCE, self.output.next_line()).await.unwrap();
            if let Some(answer) = line.unwrap().expect("the child has ended").strip_prefix("answer: ") {
                return answer.to_owned();
            }
        }
    }

    async fn kill(mut self) {
        self.process.kill().await.unwrap();
        while let Some(line) = self.output.next_line().await.unwrap() {
            assert_ne!(line, "answer: stopped", "the signal has reached only the emulator");
        }
    }
}
