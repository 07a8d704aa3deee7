use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{self, BoxFuture, FutureExt};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use shoal_types::{
    Error, Fitness, JobId, ProgramFile, ProgramLimits, ProgramLog, ProgramNeeds, ProgramReport, RequestId, Result,
};

use crate::TaskIo;

/// What a program reads or writes, piece by piece.
pub type ByteStream = BoxStream<'static, Result<Bytes>>;

/// Whether an answer is whole with these further bytes.
pub type AnswerEnd = Box<dyn FnMut(&[u8]) -> Result<bool> + Send>;

/// Runs programs as processes of this machine. An engine has it only where
/// the peer's owner allows that.
///
/// A process has a folder of its own as its working directory, with the files
/// of its program in it. Both are gone when it ends, and so is all that it has
/// started. Dropping the stream that comes back ends it.
///
/// # Errors
/// A program's failure, such as an exit code other than 0, is the user's error:
/// the job does not retry it.
pub trait Programs: fmt::Debug + Send + Sync {
    /// Runs a program over `input`; gives what it writes. `io` reads the chunks of its files.
    fn run(&self, program: Program, io: Arc<dyn TaskIo>, input: ByteStream) -> ByteStream {
        let output = self.launch(Launch::new(program), io, input).try_filter_map(async |event| match event {
            ProgramEvent::Output(bytes) => Ok(Some(bytes)),
            ProgramEvent::Ended { failure: Some(failure), .. } => Err(failure),
            ProgramEvent::Ended { failure: None, .. } | ProgramEvent::File { .. } => Ok(None),
        });
        output.boxed()
    }

    /// Like [`Programs::run`], with retries, collected files and a report.
    ///
    /// # Errors
    /// Only where the input, the disk or the peer fails. The program's own failure is an event.
    fn launch(
        &self,
        launch: Launch,
        io: Arc<dyn TaskIo>,
        input: ByteStream,
    ) -> BoxStream<'static, Result<ProgramEvent>>;

    /// Sends one request to a long-lived program. An idle process is reused, unless
    /// `is_fresh`. `is_whole` sees all bytes of the answer.
    ///
    /// # Errors
    /// [`Error::NotReady`] if the idle process
    /// has ended: ask a fresh one.
    fn ask(
        &self,
        program: Program,
        needs: ProgramNeeds,
        is_fresh: bool,
        io: Arc<dyn TaskIo>,
        input: ByteStream,
        is_whole: AnswerEnd,
    ) -> ByteStream;

    /// Whether this machine meets the needs. It begins to install their packages, which `io` reads, and answers
    /// within a second.
    fn fitness(&self, needs: ProgramNeeds, _io: Arc<dyn TaskIo>) -> BoxFuture<'static, Fitness> {
        let fitness = if needs.is_empty() { Fitness::Ready { processes: None } } else { Fitness::Unfit(unmet_needs()) };
        future::ready(fitness).boxed()
    }

    /// Reads a value that a process has left on this machine for a client.
    fn read_value(&self, _owner: RequestId, _value: RequestId) -> ByteStream {
        stream::iter([Err(Error::not_found("programs leave no values here", ""))]).boxed()
    }

    /// Drops these values of a client, and keeps its others for a while. Without a list, it drops all.
    fn release_values(&self, _owner: RequestId, _released: Option<Vec<RequestId>>) -> BoxFuture<'static, ()> {
        future::ready(()).boxed()
    }

    /// What processes of a job have written to their standard error, as far as it is kept.
    fn logs(&self, job: JobId) -> Vec<ProgramLog>;
}

fn unmet_needs() -> Error {
    Error::invalid("programs get no packages, GPUs, labels or reserved memory here", "")
}

/// A program as one process runs it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    pub job: JobId,
    /// A command line for `/bin/sh`.
    pub command: String,
    pub files: Vec<ProgramFile>,
    pub limits: ProgramLimits,
    /// Variables besides those that every process gets.
    pub environment: Vec<(String, String)>,
    /// What it does in its job, and what it reads, for messages: `map`, `logs/a.txt`.
    pub role: String,
    pub reads: String,
}

/// A program with the details of how to run it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Launch {
    pub program: Program,
    /// What the shell runs. Messages show the program's command instead.
    pub script: String,
    /// How many more times it is run, over the same input, if it fails.
    pub retries: u32,
    /// Whether its output is held back until it has succeeded. With `retries` or `collect` it always is.
    pub holds_output: bool,
    /// A folder in its working directory, or `.`, whose files are output too.
    pub collect: Option<String>,
    /// Without `collect`: whether the visible files that it leaves follow its output. Otherwise they are deleted.
    pub returns_files: bool,
    pub needs: ProgramNeeds,
}

impl Launch {
    /// Runs the program's command once, and passes its output on as it comes.
    pub fn new(program: Program) -> Self {
        Self {
            script: program.command.clone(),
            program,
            retries: 0,
            holds_output: false,
            collect: None,
            returns_files: false,
            needs: ProgramNeeds::default(),
        }
    }
}

/// What a launched program gives: collected files, its standard output, returned files, and its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProgramEvent {
    /// A piece of a collected file. An empty file has one empty piece.
    File { path: String, bytes: Bytes },
    /// A piece of its standard output.
    Output(Bytes),
    /// It has ended. `failure` says how, unless it succeeded.
    Ended { report: Box<ProgramReport>, failure: Option<Error> },
}
