use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use futures::future::{BoxFuture, FutureExt};
use shoal_ports::FrameStream;
use shoal_types::{ChunkId, Etag, Format, InputPin, Manifest, ProgramFile, ProgramLimits};

use super::*;

#[cfg(target_os = "linux")]
mod containment;
mod isolation;

/// No file of the tests has chunks.
struct NoChunks;

impl TaskIo for NoChunks {
    fn read_chunk(&self, chunk: ChunkId, _: Option<(u32, u32)>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        async move { Err(Error::ChunkLost { chunk }) }.boxed()
    }

    fn fetch(&self, pin: InputPin, _: u32) -> BoxFuture<'static, Result<FrameStream>> {
        async move { Err(Error::OutputLost { output: pin.output, holder: pin.holder }) }.boxed()
    }

    fn is_local(&self, _: &InputPin) -> bool {
        true
    }
}

struct Here {
    programs: LocalPrograms,
    dir: tempfile::TempDir,
}

impl Here {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { programs: LocalPrograms::new(&dir.path().join("programs"), ProgramOffer::default()).unwrap(), dir }
    }

    async fn run(&self, program: Program, input: &'static str) -> Result<String> {
        let input = stream::iter([Ok(Bytes::from(input))]).boxed();
        output_text(self.programs.run(program, Arc::new(NoChunks), input)).await
    }

    /// Asks for an answer of one line.
    async fn ask(&self, command: &str, is_fresh: bool) -> Result<String> {
        let input = stream::iter([Ok(Bytes::from("question\n"))]).boxed();
        let is_whole: AnswerEnd = Box::new(|bytes| Ok(bytes.ends_with(b"\n")));
        output_text(self.programs.ask(
            program(command),
            ProgramNeeds::default(),
            is_fresh,
            Arc::new(NoChunks),
            input,
            is_whole,
        ))
        .await
    }

    /// Waits until no folder of a process is left.
    async fn is_clean(&self) {
        let tasks = self.dir.path().join("programs/tasks");
        while fs::read_dir(&tasks).unwrap().next().is_some() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Asks a program, one that waits if there is one, for an answer of one line.
async fn answer(machine: &Here, program: Program) -> Result<String> {
    let input = stream::iter([Ok(Bytes::from("question\n"))]).boxed();
    let is_whole: AnswerEnd = Box::new(|bytes| Ok(bytes.ends_with(b"\n")));
    output_text(machine.programs.ask(program, ProgramNeeds::default(), false, Arc::new(NoChunks), input, is_whole))
        .await
}

async fn output_text(output: ByteStream) -> Result<String> {
    let pieces: Vec<Bytes> = output.try_collect().await?;
    Ok(String::from_utf8(pieces.concat()).unwrap())
}

fn program(command: &str) -> Program {
    Program {
        job: JobId::from_bytes([1; 10]),
        command: command.into(),
        files: Vec::new(),
        limits: ProgramLimits::default(),
        environment: vec![("mapreduce_task_partition".into(), "7".into())],
        role: "map".into(),
        reads: "logs/a.txt".into(),
    }
}

fn limited(command: &str, change: impl FnOnce(&mut ProgramLimits)) -> Program {
    let mut program = program(command);
    change(&mut program.limits);
    program
}

fn file(path: &str, text: &str, is_executable: bool) -> ProgramFile {
    let content = Manifest {
        bytes: text.len() as u64,
        etag: Etag(format!("{}", text.len())),
        md5: None,
        format: Format::Bytes,
        modified_ms: 0,
        chunks: Vec::new(),
        inline: Some(Bytes::copy_from_slice(text.as_bytes())),
        reading: None,
    };
    ProgramFile { path: path.into(), is_executable, is_replaceable: false, content }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_reads_its_input_and_its_output_comes_back() {
    let machine = Here::new();
    assert_eq!(machine.run(program("tr a-z A-Z | sort"), "b\na\n").await.unwrap(), "A\nB\n");
    // One that does not read to the end is fine.
    assert_eq!(machine.run(program("echo done"), "much\n").await.unwrap(), "done\n");
    machine.is_clean().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn its_files_lie_in_a_folder_of_its_own_and_its_environment_tells_nothing_of_the_peer() {
    let machine = Here::new();
    let mut program = program("./lib/hello.sh && ls && cat data && env | cut -d= -f1 | sort | tr '\\n' ' '");
    program.files = vec![file("lib/hello.sh", "#!/bin/sh\necho hello\n", true), file("data", "x\n", false)];
    for _ in 0..2 {
        let output = machine.run(program.clone(), "").await.unwrap();
        let (files, names) = output.split_once("x\n").unwrap();
        assert_eq!(files, "hello\ndata\nlib\n");
        let known = ["HOME", "LANG", "OLDPWD", "PATH", "PWD", "SHLVL", "TMPDIR", "_", "mapreduce_task_partition"];
        assert!(names.split_whitespace().all(|name| known.contains(&name)), "{names}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_that_fails_says_why_and_on_what() {
    let machine = Here::new();
    let error = machine.run(program("echo 'no such column' >&2; exit 3"), "a\n").await.unwrap_err();
    assert_eq!(error.class(), shoal_types::ErrorClass::User);
    for part in ["exit code 3", "no such column", "logs/a.txt", "map '"] {
        assert!(error.to_string().contains(part), "{error}");
    }
    machine.run(program("echo 'all is well' >&2"), "").await.unwrap();
    let logs = machine.programs.logs(JobId::from_bytes([1; 10]));
    assert_eq!(logs.iter().map(|log| log.text.as_str()).collect::<Vec<_>>(), ["no such column", "all is well"]);
    for command in ["no-such-command", "cat no-such-file"] {
        let error = machine.run(program(command), "").await.unwrap_err();
        assert!(error.hint().contains("--file"), "{error:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_wants_more_than_it_may_have_is_ended_and_told_which_option_gives_more() {
    let machine = Here::new();
    let cases = [
        (limited("while :; do :; done", |limits| limits.seconds = 1), "--timeout"),
        (limited("sleep 1000 & sleep 1000", |limits| limits.seconds = 1), "--timeout"),
        (limited("yes", |limits| limits.output_bytes = 1 << 20), "--max-output"),
        // One line, which tail holds until its end.
        (limited("tail -n 1 /dev/zero", |limits| limits.memory_bytes = 64 << 20), "--memory"),
    ];
    for (program, option) in cases {
        let error = machine.run(program.clone(), "").await.unwrap_err();
        assert!(error.hint().contains(option), "{} {error:?}", program.command);
    }
    machine.is_clean().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_largest_program_is_ended_before_all_together_fill_their_container() {
    let dir = tempfile::tempdir().unwrap();
    let own_bytes = crate::memory::resident_sum(&[rustix::process::getpid()]);
    let offer = ProgramOffer { container_bytes: Some(2 * own_bytes + (400 << 20)), ..ProgramOffer::default() };
    let machine = Here { programs: LocalPrograms::new(&dir.path().join("programs"), offer).unwrap(), dir };
    let done = machine.dir.path().join("done");
    let small = program(&format!("until [ -e {} ]; do sleep 0.1; done; echo whole", done.display()));
    let large = async {
        let ended = machine.run(program("tail -n 1 /dev/zero"), "").await;
        fs::write(&done, "").unwrap();
        ended.unwrap_err().to_string()
    };
    let (small, large) = tokio::join!(machine.run(small, ""), large);
    assert!(small.unwrap() == "whole\n" && large.contains("the memory of their container"), "{large}");
}

fn is_alive(pid: &str) -> bool {
    let stat = fs::read_to_string(format!("/proc/{}/stat", pid.trim())).unwrap_or_default();
    !stat.is_empty() && !stat.contains(") Z ")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whatever_a_program_has_started_ends_with_it() {
    let machine = Here::new();
    // It leaves the group, and keeps the output open.
    const LEAVES: &str =
        "setsid sh -c 'echo $$ >pid; exec sleep 1000' & until [ -s pid ]; do sleep 0.05; done; cat pid";
    for command in ["sleep 1000 & echo $!", LEAVES] {
        let pid = machine.run(program(command), "").await.unwrap();
        machine.is_clean().await;
        assert!(!pid.is_empty() && !is_alive(&pid), "{command}: {pid}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_ends_when_nobody_wants_its_output_any_more() {
    let machine = Here::new();
    let mut output =
        machine.programs.run(program("echo $$; exec sleep 1000"), Arc::new(NoChunks), stream::empty().boxed());
    let pid = String::from_utf8(output.next().await.unwrap().unwrap().to_vec()).unwrap();
    assert!(is_alive(&pid));
    drop(output);
    machine.is_clean().await;
    while is_alive(&pid) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_that_waits_takes_another_content_for_a_file_that_says_so() {
    let machine = Here::new();
    let ask = async |text: &str, is_replaceable: bool| {
        let mut program = program("while read question; do echo $$ $(cat data); done");
        program.files = vec![ProgramFile { is_replaceable, ..file("data", text, false) }];
        let answer = answer(&machine, program).await.unwrap();
        let (pid, data) = answer.trim().split_once(' ').map(|(pid, data)| (pid.to_owned(), data.to_owned())).unwrap();
        assert_eq!(data, text);
        pid
    };
    let first = ask("one", true).await;
    assert_eq!(ask("two more", true).await, first);
    assert_ne!(ask("one", false).await, ask("other", false).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_that_waits_is_asked_again_and_one_that_has_ended_is_told() {
    let machine = Here::new();
    let patient = "while read question; do echo $$; done";
    let first = machine.ask(patient, false).await.unwrap();
    assert_eq!(machine.ask(patient, false).await.unwrap(), first);
    assert_ne!(machine.ask(patient, true).await.unwrap(), first);
    let once = "read question; echo $$";
    machine.ask(once, false).await.unwrap();
    assert!(matches!(machine.ask(once, false).await, Err(Error::NotReady { .. })));
    machine.ask(once, true).await.unwrap();
    let error = machine.ask("read question; exit 0", false).await.unwrap_err();
    assert!(error.to_string().contains("before its answer"), "{error}");
    let error = machine.ask("read question; echo broken >&2; exit 1", false).await.unwrap_err();
    assert!(error.to_string().contains("broken"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_programs_of_a_peer_can_be_ended_wherever_they_work() {
    let machine = Here::new();
    let elsewhere = program("cd / && echo $$ && exec sleep 100");
    let mut output = machine.programs.run(elsewhere, Arc::new(NoChunks), stream::empty().boxed());
    let pid = String::from_utf8(output.next().await.unwrap().unwrap().to_vec()).unwrap();
    end_programs(&machine.dir.path().join("programs"));
    assert!(output.next().await.unwrap().unwrap_err().to_string().contains("signal 9"));
    assert!(!is_alive(&pid));
}
