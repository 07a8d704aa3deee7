//! Programs that answer again and again, and wait in between.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use parking_lot::{Mutex, MutexGuard};
use shoal_ports::{AnswerEnd, ByteStream, Program, TaskIo};
use shoal_types::{Error, JobId, PeerId, ProgramFile, ProgramNeeds, Result};
use tokio::io::AsyncWriteExt;
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::Notify;
use tokio::sync::mpsc::Sender;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::environments::environment_of;
use crate::family::Family;
use crate::files::Files;
use crate::folder::Folder;
use crate::followed_stderr::FollowedStderr;
use crate::limits::{exceeded, excess};
use crate::messages::{describe, failed_to_answer};
use crate::models::{Arrivals, has_model, is_same_model};
use crate::process::{Pipes, Process, Tail};
use crate::programs::Machine;
use crate::resources::Share;
use crate::run::OutputReader;

/// How long a program waits to be asked again before it is ended.
const WAITING_TIME_MAX: Duration = Duration::from_secs(60);

/// How often a waiting program is checked for its memory, and for processes that it has left running.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// How long a program that has answered may take for the rest of its input.
const REST_TIME_MAX: Duration = Duration::from_millis(500);

/// Programs that wait at the same time; the oldest is ended for one more.
const WAITING_MAX: usize = 64;

/// A program that can be asked.
pub(crate) struct Worker {
    command: String,
    environment: Option<String>,
    files: Vec<ProgramFile>,
    /// The job that has asked it last, and the memory that this job allows.
    job: JobId,
    memory_bytes: u64,
    process: Process,
    stdin: ChildStdin,
    stdout: ChildStdout,
    tail: Tail,
    stderr: FollowedStderr,
    idle_since: Instant,
    /// Whether it has answered before.
    is_used: bool,
}

impl Worker {
    pub(crate) fn start(program: &Program, folder: Folder, machine: &Machine) -> Result<Self> {
        let (process, Pipes { stdin, stdout, stderr }) = Process::start(program, folder, &machine.watchdog)?;
        let tail = Tail::default();
        let stderr = FollowedStderr::new(stderr, tail.clone());
        let (command, files) = (program.command.clone(), program.files.clone());
        let (job, memory_bytes) = (program.job, program.limits.memory_bytes);
        let environment = environment_of(program).cloned();
        Ok(Self {
            command,
            environment,
            files,
            job,
            memory_bytes,
            process,
            stdin,
            stdout,
            tail,
            stderr,
            idle_since: Instant::now(),
            is_used: false,
        })
    }

    /// The GPUs and memory that are set aside for it.
    pub(crate) fn share(&self) -> Option<&Arc<Share>> {
        self.process.folder().share.as_ref()
    }

    /// Whether it runs this command with these files, whenever they were sent.
    fn runs(&self, program: &Program) -> bool {
        let is_same = |(one, other): (&ProgramFile, &ProgramFile)| {
            (&one.path, one.is_executable, one.is_replaceable)
                == (&other.path, other.is_executable, other.is_replaceable)
                && (one.is_replaceable || one.content.etag == other.content.etag)
        };
        self.command == program.command
            && self.environment.as_ref() == environment_of(program)
            && self.files.len() == program.files.len()
            && self.files.iter().zip(&program.files).all(is_same)
    }

    /// Whether its last task was of this program's job, or had the same model.
    fn is_warm_for(&self, program: &Program) -> bool {
        self.job == program.job || is_same_model(&self.files, &program.files)
    }

    /// Returns it if nothing of its earlier tasks can affect this program. Otherwise it is ended.
    pub(crate) async fn if_clean_for(mut self, program: &Program) -> Option<Self> {
        let is_warm = self.is_warm_for(program);
        (self.job, self.memory_bytes) = (program.job, program.limits.memory_bytes);
        let check = move || {
            let remains = self.remains();
            let is_clean = self.process.folder().is_unchanged()
                && remains.is_within_limits()
                && (is_warm || !remains.has_strays());
            is_clean.then_some(self)
        };
        spawn_blocking(check).await.ok()?
    }

    fn remains(&self) -> IdleProcesses {
        let input_inode = rustix::fs::fstat(&self.stdin).map_or(0, |pipe| pipe.st_ino);
        IdleProcesses {
            has_model: has_model(&self.files),
            family: self.process.family(),
            memory_bytes: self.memory_bytes,
            input_inode,
        }
    }

    /// Gives it the files of a program that it runs, as far as it has others.
    pub(crate) async fn update(&mut self, program: &Program, files: &Files, io: &Arc<dyn TaskIo>) -> Result<()> {
        for (ours, file) in self.files.iter_mut().zip(&program.files) {
            if ours.content.etag != file.content.etag {
                files.place(file, io, self.process.folder_mut()).await?;
                *ours = file.clone();
            }
        }
        Ok(())
    }

    /// Gives it `input`, and what it answers to `output`. Gives it back if it can be
    /// asked again.
    pub(crate) async fn answer(
        mut self,
        program: &Program,
        input: ByteStream,
        mut is_whole: AnswerEnd,
        output: Sender<Result<Bytes>>,
        io: &Arc<dyn TaskIo>,
        machine: &Machine,
    ) -> Result<Option<Self>> {
        self.tail.clear();
        let _listed = machine.running_logs.list(program, &self.tail);
        let was_used = std::mem::replace(&mut self.is_used, true);
        let ended = self.ask(program, input, &mut is_whole, output).await;
        let report = self.stderr.take_report();
        if !report.is_empty() {
            io.report_programs("function", report);
        }
        if matches!(ended, Err(_) | Ok(OutputEnd::Answered { .. })) {
            machine.logs.add(program, self.tail.text());
        }
        let ended = ended?;
        if let OutputEnd::Answered { is_fed } = ended {
            // What it has not read would be taken for the beginning of the next input.
            return Ok(is_fed.then_some(self));
        }
        // It has closed its output, but may run on.
        let exceeded = exceeded(program, self.process.family());
        let status = tokio::select! {
            status = self.process.ended() => status?,
            error = exceeded => return Err(error),
        };
        self.stderr.take_report();
        let last_words = self.tail.last_words();
        machine.logs.add(program, self.tail.text());
        match ended {
            _ if !status.success() => Err(failed_to_answer(program, status, &last_words)),
            OutputEnd::Before if was_used => {
                let why = "a program that waited to be asked again has ended";
                Err(Error::NotReady { peer: PeerId::from_bytes([0; 32]), why: why.into() })
            }
            _ => Err(Error::task_failed(
                format!("{} ended before its answer was whole; {last_words}", describe(program)),
                "it is to answer each Arrow stream with another one, end mark included",
            )),
        }
    }

    async fn ask(
        &mut self,
        program: &Program,
        input: ByteStream,
        is_whole: &mut AnswerEnd,
        output: Sender<Result<Bytes>>,
    ) -> Result<OutputEnd> {
        let Self { process, stdin, stdout, .. } = self;
        let mut reader = OutputReader::new(stdout, program);
        let read = async {
            let mut has_answered = false;
            while let Some(piece) = reader.next().await? {
                has_answered = true;
                let is_last = is_whole(&piece)?;
                output.send(Ok(piece)).await.map_err(|_| Error::Cancelled)?;
                if is_last {
                    return Ok::<_, Error>(OutputEnd::Answered { is_fed: false });
                }
            }
            Ok(if has_answered { OutputEnd::Within } else { OutputEnd::Before })
        };
        let (mut read, mut feeding) = (std::pin::pin!(read), std::pin::pin!(feed(stdin, input)));
        let mut exceeded = std::pin::pin!(exceeded(program, process.family()));
        let mut orphans = std::pin::pin!(process.end_orphans().fuse());
        // Whether it has taken all of its input; `None` while it takes it.
        let mut is_fed = None;
        let ended = loop {
            tokio::select! {
                biased;
                ended = &mut read => break ended?,
                fed = &mut feeding, if is_fed.is_none() => is_fed = Some(fed?),
                error = &mut exceeded => return Err(error),
                () = &mut orphans => {}
            }
        };
        if !matches!(ended, OutputEnd::Answered { .. }) {
            return Ok(ended);
        }
        let is_fed = match is_fed {
            Some(is_fed) => is_fed,
            None => tokio::time::timeout(REST_TIME_MAX, feeding).await.unwrap_or(Ok(false))?,
        };
        Ok(OutputEnd::Answered { is_fed })
    }
}

/// The processes of a program between two tasks. Its methods block.
#[derive(Clone)]
struct IdleProcesses {
    has_model: bool,
    family: Family,
    memory_bytes: u64,
    input_inode: u64,
}

impl IdleProcesses {
    /// A model may have processes of its own, such as a server.
    fn may_wait(&self) -> bool {
        self.is_within_limits() && (self.has_model || !self.has_strays())
    }

    fn is_within_limits(&self) -> bool {
        excess(&self.family, self.memory_bytes).is_none()
    }

    /// A program that has strays is ended with them: it may rely on them, as on a pool of processes.
    fn has_strays(&self) -> bool {
        self.family.has_strays(self.input_inode)
    }
}

/// How far a program was when it stopped writing.
enum OutputEnd {
    Before,
    Within,
    /// Its answer is whole; whether it has taken all of its input.
    Answered {
        is_fed: bool,
    },
}

/// Writes all input, and leaves the pipe open. Gives whether the program took it.
async fn feed(stdin: &mut ChildStdin, mut input: ByteStream) -> Result<bool> {
    while let Some(piece) = input.next().await {
        if stdin.write_all(&piece?).await.is_err() {
            return Ok(false);
        }
    }
    Ok(stdin.flush().await.is_ok())
}

/// Programs that wait to be asked again.
#[derive(Default)]
pub(crate) struct WorkerPool {
    idle: Mutex<IdleWorkers>,
    /// Tells that a program has begun to wait.
    pub(crate) kept: Notify,
}

#[derive(Default)]
struct IdleWorkers {
    last: u64,
    arrivals: Arrivals,
    workers: Vec<(u64, Worker)>,
}

impl WorkerPool {
    /// One that runs this command with these files, and is clean. Those that are not are ended.
    pub(crate) async fn take(&self, program: &Program) -> Option<Worker> {
        loop {
            let worker = self.remove_for(program, Duration::ZERO, |worker| worker.share().is_none())?;
            if let Some(worker) = worker.if_clean_for(program).await {
                return Some(worker);
            }
        }
    }

    /// One that runs this program with a share for these needs. It may not be clean.
    pub(crate) fn take_holder(&self, program: &Program, needs: &ProgramNeeds, grace: Duration) -> Option<Worker> {
        self.remove_for(program, grace, |worker| worker.share().is_some_and(|share| share.is_for(needs)))
    }

    /// The shares of those that have waited for `grace`, oldest first.
    pub(crate) fn idle_shares(&self, grace: Duration) -> Vec<Arc<Share>> {
        let line = self.line();
        let idle = line.workers.iter().filter(|(_, worker)| worker.idle_since.elapsed() >= grace);
        idle.filter_map(|(_, worker)| worker.share().cloned()).collect()
    }

    pub(crate) fn end_holder(&self, share: &Arc<Share>) {
        self.remove(|_, worker| worker.share().is_some_and(|its| Arc::ptr_eq(its, share)));
    }

    /// Keeps one for a while.
    pub(crate) fn keep(self: &Arc<Self>, mut worker: Worker) {
        worker.idle_since = Instant::now();
        let mut line = self.line();
        line.last += 1;
        let (number, remains) = (line.last, worker.remains());
        line.workers.push((number, worker));
        if line.workers.len() > WAITING_MAX {
            line.workers.remove(0);
        }
        tokio::spawn(Self::watch(Arc::downgrade(self), number, remains));
        self.kept.notify_waiters();
    }

    /// Ends a waiting program when its time is over, or it may not wait any longer.
    async fn watch(this: Weak<Self>, number: u64, remains: IdleProcesses) {
        let end = Instant::now() + WAITING_TIME_MAX;
        let is_waiting = |this: Arc<Self>| this.line().workers.iter().any(|(waiting, _)| *waiting == number);
        while Instant::now() < end {
            tokio::time::sleep(CHECK_EVERY).await;
            if !this.upgrade().is_some_and(is_waiting) {
                return;
            }
            let remains = remains.clone();
            if !spawn_blocking(move || remains.may_wait()).await.unwrap_or(false) {
                break;
            }
        }
        if let Some(this) = this.upgrade() {
            this.remove(|waiting, _| waiting == number);
        }
    }

    /// Prefers one that is warm. Any other must have waited for `grace`.
    fn remove_for(&self, program: &Program, grace: Duration, fits: impl Fn(&Worker) -> bool) -> Option<Worker> {
        let fits = |worker: &Worker| fits(worker) && worker.runs(program);
        let arrived = has_model(&program.files).then(|| self.line().arrivals.note(program.job));
        if let Some(worker) = self.remove(|_, worker| worker.is_warm_for(program) && fits(worker)) {
            return Some(worker);
        }
        let is_free = |worker: &Worker| worker.idle_since.elapsed() >= grace && fits(worker);
        let Some(arrived) = arrived else { return self.remove(|_, worker| is_free(worker)) };
        // The oldest model is the least likely to be needed again.
        let mut line = self.line();
        let at = line.workers.iter().position(|(_, worker)| worker.idle_since <= arrived && is_free(worker))?;
        Some(line.workers.remove(at).1)
    }

    /// Takes the newest program that `is_it` chooses out of the line.
    fn remove(&self, is_it: impl Fn(u64, &Worker) -> bool) -> Option<Worker> {
        let mut line = self.line();
        let at = line.workers.iter().rposition(|(number, worker)| is_it(*number, worker))?;
        Some(line.workers.remove(at).1)
    }

    fn line(&self) -> MutexGuard<'_, IdleWorkers> {
        self.idle.lock()
    }
}

impl std::fmt::Debug for WorkerPool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Waiting")
    }
}
