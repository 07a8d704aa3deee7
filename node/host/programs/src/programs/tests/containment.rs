//! No process escapes the limits of its program, or outlives it.

use super::*;

/// Ways to start the script `./job` out of sight. The last one leaves its group, session, parent,
/// working directory, environment and pipes.
const ESCAPES: [&str; 4] = [
    "timeout 1000 ./job &",
    "setsid ./job >/dev/null &",
    "cp job обработка; setsid ./обработка &",
    r#"(job=$PWD/job; cd /; setsid env -i "$job" </dev/null >/dev/null 2>&1 &);"#,
];

/// Takes 30 MB, in a variable of the shell.
const TAKE_MEMORY: &str = r"held=$(head -c 30000000 /dev/zero | tr '\0' x)";

/// A script that notes its id beside itself, does `work`, and waits.
fn job(work: &str) -> ProgramFile {
    let script = format!("#!/bin/sh\necho $$ >\"${{0%/*}}/pid\"\n{work}\nwhile :; do sleep 1; done\n");
    file("job", &script, true)
}

/// A command that starts `./job` by `escape` and prints its id.
fn started_by(escape: &str) -> String {
    format!("{escape} until [ -s pid ]; do sleep 0.05; done; cat pid")
}

/// Panics if the process does not end.
async fn ends(pid: &str) {
    assert!(pid.trim().parse::<u32>().is_ok(), "'{pid}' is no id");
    let gone = async {
        while is_alive(pid) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), gone).await.unwrap_or_else(|_| panic!("{pid} runs on"));
}

/// Starts a program that goes on after it has started `./job`; gives the id of that.
async fn start_daemon(machine: &Here) -> (String, ByteStream) {
    let command = format!("{}; sleep 1000", started_by(ESCAPES[3]));
    let daemon = Program { files: vec![job("")], ..program(&command) };
    let mut output = machine.programs.run(daemon, Arc::new(NoChunks), stream::empty().boxed());
    (String::from_utf8(output.next().await.unwrap().unwrap().to_vec()).unwrap(), output)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_counts_wherever_a_process_has_gone() {
    let machine = Here::new();
    for escape in ESCAPES {
        let mut program = limited(&format!("{escape} sleep 60"), |limits| limits.memory_bytes = 16 << 20);
        program.files = vec![job(TAKE_MEMORY)];
        let error = machine.run(program, "").await.expect_err(escape);
        assert!(error.hint().contains("--memory"), "{escape}: {error:?}");
    }
    machine.is_clean().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_that_forks_share_count_once_and_their_own_pages_add_up() {
    let machine = Here::new();
    let eight = |before: &str, each: &str| {
        let command = format!("{before}; for _ in 1 2 3 4 5 6 7 8; do ({each}; :) & done; wait; echo done");
        limited(&command, |limits| limits.memory_bytes = 150 << 20)
    };
    assert_eq!(machine.run(eight(TAKE_MEMORY, "sleep 2"), "").await.unwrap(), "done\n");
    let error = machine.run(eight(":", &format!("{TAKE_MEMORY}; sleep 60")), "").await.unwrap_err();
    assert!(error.hint().contains("--memory"), "{error:?}");
    machine.is_clean().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_daemon_ends_with_its_program_and_those_of_other_programs_stay() {
    let machine = Here::new();
    let (neighbour, output) = start_daemon(&machine).await;
    for escape in ESCAPES {
        let program = Program { files: vec![job("")], ..limited(&started_by(escape), |limits| limits.seconds = 60) };
        ends(&machine.run(program, "").await.expect(escape)).await;
    }
    assert!(is_alive(&neighbour));
    drop(output);
    ends(&neighbour).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_daemon_ends_with_its_peer_and_those_of_other_peers_stay() {
    let (one, other) = (Here::new(), Here::new());
    let ((ours, _output), (theirs, output)) = (start_daemon(&one).await, start_daemon(&other).await);
    end_programs(&one.dir.path().join("programs"));
    assert!(!is_alive(&ours) && is_alive(&theirs));
    drop(output);
    ends(&theirs).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_watchdog_ends_the_daemons_of_a_peer_that_is_gone() {
    let machine = Here::new();
    let (daemon, _output) = start_daemon(&machine).await;
    let watchdog = Watchdog::new(Marks::noted_in(&machine.dir.path().join("programs")).unwrap());
    // Its process starts with the first message, and takes the end of its pipe for the peer's death.
    watchdog.ended(rustix::process::getpid());
    drop(watchdog);
    ends(&daemon).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_waiting_program_has_left_running_is_ended() {
    let machine = Here::new();
    // The last is a fork, which holds the program's input as the workers of a pool do.
    for escape in [ESCAPES[3], "exec 3<&0; (while :; do sleep 1; done) & echo $! >pid;"] {
        let command = format!("while read question; do {}; done", started_by(escape));
        ends(&answer(&machine, Program { files: vec![job("")], ..program(&command) }).await.unwrap()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_program_below_a_wrapper_serves_later_jobs() {
    let machine = Here::new();
    let wrapped = program("timeout 1000 sh -c 'while read question; do echo $$; done'; :");
    let first = answer(&machine, wrapped.clone()).await.unwrap();
    // Long enough for it to be checked while it waits.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(answer(&machine, Program { job: JobId::from_bytes([2; 10]), ..wrapped }).await.unwrap(), first);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_that_outgrows_its_memory_while_it_waits_is_ended() {
    let machine = Here::new();
    // It takes the memory without starting a process.
    let command = "read question; echo $$; held=x; while [ ${#held} -lt 30000000 ]; do held=$held$held; done; read _";
    ends(&answer(&machine, limited(command, |limits| limits.memory_bytes = 16 << 20)).await.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_is_not_charged_for_memory_that_an_earlier_one_has_left() {
    let machine = Here::new();
    let command = format!("while read question; do [ -f big ] && {TAKE_MEMORY}; touch big; sleep 1; echo $$; done");
    let first = answer(&machine, program(&command)).await.unwrap();
    assert_eq!(answer(&machine, program(&command)).await.unwrap(), first);
    assert_ne!(answer(&machine, limited(&command, |limits| limits.memory_bytes = 16 << 20)).await.unwrap(), first);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_death_of_an_asked_program_is_told_although_its_child_holds_the_output_open() {
    let machine = Here::new();
    let dying = limited("read question; setsid sleep 1000 & exit 3", |limits| limits.seconds = 60);
    let error = answer(&machine, dying).await.unwrap_err();
    assert!(error.to_string().contains("exit code 3"), "{error}");
}

#[test]
fn folders_without_permissions_are_removed_and_links_in_them_are_not_followed() {
    use std::os::unix::fs::{PermissionsExt, symlink};

    if rustix::process::geteuid().is_root() {
        return run_again_as_nobody();
    }
    let dir = tempfile::tempdir().unwrap();
    let (programs, outside) = (dir.path().join("programs"), dir.path().join("outside"));
    let left = programs.join("tasks/0");
    fs::create_dir_all(left.join("lib/deep")).unwrap();
    fs::create_dir(&outside).unwrap();
    fs::write(left.join("lib/deep/a"), "a").unwrap();
    symlink(&outside, left.join("lib/link")).unwrap();
    for (folder, mode) in [(left.join("lib/deep"), 0o555), (left.join("lib"), 0), (outside.clone(), 0o555)] {
        fs::set_permissions(folder, fs::Permissions::from_mode(mode)).unwrap();
    }
    assert!(fs::remove_dir_all(&left).is_err());
    LocalPrograms::new(&programs, ProgramOffer::default()).unwrap();
    assert!(!left.exists());
    assert_eq!(fs::metadata(&outside).unwrap().permissions().mode() & 0o777, 0o555);
}

/// Runs the calling test in a process of another user, since root may remove anything.
fn run_again_as_nobody() {
    use std::os::unix::process::CommandExt;

    const NOBODY: u32 = 65534;
    let mut test = std::process::Command::new("/proc/self/exe");
    test.args(["--exact", std::thread::current().name().unwrap()]).env_remove("TMPDIR").uid(NOBODY).gid(NOBODY);
    let output = test.output().expect("root can become another user");
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
}
