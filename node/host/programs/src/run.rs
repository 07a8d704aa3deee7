//! Runs a program once, from its first input to its end.

use std::path::Path;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::{FutureExt, StreamExt};
use shoal_ports::{ByteStream, Launch, Program, ProgramEvent};
use shoal_types::{Error, ProgramReport, Result};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::ChildStdin;
use tokio::sync::Notify;

use crate::folder::Folder;
use crate::launch::{Events, send};
use crate::limits::{endless, exceeded};
use crate::messages::failed;
use crate::process::{Pipes, Process};
use crate::programs::Machine;
use crate::spool::Spool;
use crate::stderr::Stderr;

/// Output is passed on in pieces of up to this many bytes.
const PIECE_BYTES: usize = 256 << 10;

/// How long processes that left a program's group may keep its output open after its end.
const STRAYS_TIME_MAX: Duration = Duration::from_millis(500);

/// Where the standard output of a process goes.
pub(crate) enum Stdout<'a> {
    Passed(&'a Events),
    Held(&'a mut Spool),
}

/// One run of a program that has ended.
pub(crate) struct Run {
    /// The process if it has succeeded, which still has its folder; else how it failed.
    pub(crate) outcome: Result<Process>,
    /// Its counters and its status.
    pub(crate) reported: ProgramReport,
    /// Whether it wrote anything else to its standard error.
    pub(crate) has_log: bool,
}

/// Runs a program in `folder` over `input`. `temporary` becomes its `TMPDIR`.
///
/// # Errors
/// The program cannot be started, its input cannot be read, or its output is not wanted any more.
pub(crate) async fn run(
    launch: &Launch,
    folder: Folder,
    temporary: Option<&Path>,
    input: ByteStream,
    mut output: Stdout<'_>,
    machine: &Machine,
) -> Result<Run> {
    let program = &launch.program;
    let mut scripted = Program { command: script(launch), ..program.clone() };
    scripted.environment.extend(temporary.map(|dir| ("TMPDIR".into(), dir.to_string_lossy().into_owned())));
    let (mut process, Pipes { stdin, stdout, stderr }) = Process::start(&scripted, folder, &machine.watchdog)?;
    let (family, mut diagnostics, is_read) = (process.family(), Stderr::default(), Notify::new());
    let work = async {
        let mut reader = OutputReader::new(stdout, program);
        let read = async {
            while let Some(piece) = reader.next().await? {
                match &mut output {
                    Stdout::Passed(events) => send(events, ProgramEvent::Output(piece)).await?,
                    Stdout::Held(spool) => spool.push(&piece).await?,
                }
            }
            Ok::<_, Error>(())
        };
        let read = async { futures::try_join!(read, diagnostics.follow(stderr).map(Ok)).map(|_| is_read.notify_one()) };
        // Once the command has ended, and all in its group, the pipes come to their ends.
        let end = async {
            let status = process.ended().await?;
            if tokio::time::timeout(STRAYS_TIME_MAX, is_read.notified()).await.is_err() {
                process.end_strays().await;
            }
            Ok(status)
        };
        let (status, ()) = futures::try_join!(end, read)?;
        match status.success() {
            true => Ok(()),
            false => Err(failed(program, status, &diagnostics.last_words())),
        }
    };
    let fed = async {
        match feed(stdin, input).await {
            // How the program ends decides.
            Ok(()) => std::future::pending().await,
            Err(error) => error,
        }
    };
    let outcome = tokio::select! {
        // A program that has ended is not checked against its limits any more.
        biased;
        done = work => done,
        error = fed => return Err(error),
        error = exceeded(program, family) => Err(error),
    };
    let log = diagnostics.log();
    let has_log = !log.is_empty();
    machine.logs.add(program, log);
    match outcome {
        Err(Error::Cancelled) => Err(Error::Cancelled),
        outcome => Ok(Run { outcome: outcome.map(|()| process), reported: diagnostics.into_report(), has_log }),
    }
}

/// The script with what the shell needs before it.
fn script(launch: &Launch) -> String {
    let mut script = String::new();
    if !launch.program.files.is_empty() {
        // Files that went along are found by their bare names, as in Hadoop, and hide no installed command.
        script.push_str(r#"PATH="$PATH:$PWD"; "#);
    }
    let mut statements = launch.script.split([';', '&', '\n']).map(str::trim);
    if statements.any(|statement| statement.starts_with("set -") && statement.ends_with("o pipefail")) {
        // Many versions of /bin/sh lack this option.
        let quoted = launch.script.replace('\'', r"'\''");
        script.push_str(&format!("command -v bash >/dev/null && exec bash -c '{quoted}'\n"));
    }
    script + &launch.script
}

/// Writes all input, and then closes the pipe. A program need not read it.
async fn feed(mut stdin: ChildStdin, mut input: ByteStream) -> Result<()> {
    while let Some(piece) = input.next().await {
        if stdin.write_all(&piece?).await.is_err() {
            return Ok(());
        }
    }
    Ok(())
}

/// Reads what a program writes, up to its limit.
pub(crate) struct OutputReader<'a, R> {
    program: &'a Program,
    stdout: R,
    buffer: BytesMut,
    read_bytes: u64,
}

impl<'a, R: AsyncRead + Unpin> OutputReader<'a, R> {
    pub(crate) fn new(stdout: R, program: &'a Program) -> Self {
        Self { program, stdout, buffer: BytesMut::new(), read_bytes: 0 }
    }

    /// The next piece; `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>> {
        self.buffer.reserve(PIECE_BYTES);
        let read = self.stdout.read_buf(&mut self.buffer).await;
        let bytes = read.map_err(|error| Error::invalid(format!("cannot read what a program writes: {error}"), ""))?;
        self.read_bytes += bytes as u64;
        if self.read_bytes > self.program.limits.output_bytes {
            return Err(endless(self.program));
        }
        Ok((bytes > 0).then(|| self.buffer.split().freeze()))
    }
}
