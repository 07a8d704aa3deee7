//! Runs a program once, from its first input to its end.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::{FutureExt, StreamExt};
use shoal_ports::{ByteStream, Program};
use shoal_types::{Error, Result};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::ChildStdin;
use tokio::sync::Notify;
use tokio::sync::mpsc::Sender;

use crate::folder::Folder;
use crate::limits::{endless, exceeded};
use crate::process::{Pipes, Process, Tail};
use crate::programs::Machine;
use crate::words::{failed, is_well};

/// Output is passed on in pieces of up to this many bytes.
const PIECE_BYTES: usize = 256 << 10;

/// What has left the group of a program may hold its output open for so long after its end.
const STRAYS_TIME_MAX: Duration = Duration::from_millis(500);

/// Runs `program` in `folder` over `input`; its output goes to `output`.
pub(crate) async fn run(
    program: &Program,
    folder: Folder,
    input: ByteStream,
    output: Sender<Result<Bytes>>,
    machine: &Machine,
) -> Result<()> {
    let (mut process, Pipes { stdin, stdout, stderr }) = Process::start(program, folder, &machine.watchdog)?;
    let (family, tail, is_read) = (process.family(), Tail::default(), Notify::new());
    let work = async {
        let mut reader = Reader::new(stdout, program);
        let read = async {
            while let Some(piece) = reader.next().await? {
                output.send(Ok(piece)).await.map_err(|_| Error::Cancelled)?;
            }
            Ok(())
        };
        let read = async { futures::try_join!(read, tail.follow(stderr).map(Ok)).map(|_| is_read.notify_one()) };
        // Once the command has ended, and all in its group, the pipes come to their ends.
        let end = async {
            let status = process.ended().await?;
            if tokio::time::timeout(STRAYS_TIME_MAX, is_read.notified()).await.is_err() {
                process.end_strays().await;
            }
            Ok(status)
        };
        let (status, ()) = futures::try_join!(end, read)?;
        match is_well(program, status) {
            true => Ok(()),
            false => Err(failed(program, status, &tail.last_words())),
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
        // What has ended is not asked whether it was in time.
        biased;
        done = work => done,
        error = fed => Err(error),
        error = exceeded(program, family) => Err(error),
    };
    machine.logs.add(program, tail.text());
    outcome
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
pub(crate) struct Reader<'a, R> {
    program: &'a Program,
    stdout: R,
    buffer: BytesMut,
    read_bytes: u64,
}

impl<'a, R: AsyncRead + Unpin> Reader<'a, R> {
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
