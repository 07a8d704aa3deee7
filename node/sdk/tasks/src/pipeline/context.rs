//! The state that the sources, operators and sink of one running task share.

use std::cell::{Cell, OnceCell, RefCell};
use std::fmt;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use shoal_ports::TaskIo;
use shoal_types::{ChunkId, Error, RemoteFile, Result, TaskId};

use super::diverted::Diverted;
use crate::blocking::wait_for;
use crate::body::call_user;
use crate::cancellation::{check_cancelled, is_cancelled};
use crate::compute::Shared;
use crate::run::{FrameStore, Run};

/// One task of a pipeline. It lives on the task's thread, and its methods may block.
pub(crate) struct TaskContext {
    pub(crate) peer: Arc<Shared>,
    pub(crate) io: Arc<dyn TaskIo>,
    pub(crate) id: TaskId,
    /// The name of the pipeline.
    pub(crate) name: String,
    /// What the task reads of its source.
    pub(crate) part: Bytes,
    /// The engine's fragment, if the source is a query that is scanned in place.
    pub(crate) scan: Option<Bytes>,
    /// The task's position among all tasks that write to the destination.
    pub(crate) output_index: u32,
    /// Holds temporary runs.
    pub(crate) scratch: FrameStore,
    /// Holds the task's output.
    pub(crate) store: FrameStore,
    pub(crate) buckets: u32,
    /// The serialized size of the rows that an operator may hold in memory. It is the same on every peer.
    pub(crate) working_bytes: u64,
    /// The task's partition of each side of the shuffle that it reads, as one run from each producer.
    pub(crate) sides: Cell<Vec<Vec<Run>>>,
    /// The boundaries of the partitions of the sort that it feeds.
    pub(crate) splitters: Run,
    pub(crate) state: TaskState,
}

#[derive(Default)]
pub(crate) struct TaskState {
    place: Place,
    /// Whether an operator so far takes rows before it yields earlier ones.
    pub(crate) reads_ahead: Cell<bool>,
    pub(crate) diverted: RefCell<Diverted>,
    failure: OnceCell<Error>,
    pub(crate) scanned_local_bytes: Cell<u64>,
    pub(crate) scanned_remote_bytes: Cell<u64>,
}

/// Where in its input a task is, for error messages.
#[derive(Default)]
struct Place(RefCell<String>);

thread_local! {
    /// That of the task on this thread.
    static OPEN_FILE: RefCell<Option<OpenFile>> = const { RefCell::new(None) };
}

/// The file that the source is reading.
#[derive(Clone)]
pub(crate) struct OpenFile {
    pub(crate) name: String,
    /// Gives the line of the latest row, and the byte from which lines are counted.
    pub(crate) line: Rc<dyn Fn() -> Option<(usize, u64)>>,
}

impl TaskContext {
    /// Blocks until asynchronous work has finished, or the task is cancelled.
    pub(crate) fn wait<T: Send + 'static>(&self, work: impl Future<Output = Result<T>> + Send + 'static) -> Result<T> {
        wait_for(&self.peer.config.threads, work)
    }

    pub(crate) fn read_chunk(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> Result<Bytes> {
        let io = self.io.clone();
        self.scan(async move { io.read_chunk(chunk, range).await })
    }

    pub(crate) fn read_remote(&self, file: &RemoteFile, range: Range<u64>) -> Result<Bytes> {
        let (io, file) = (self.io.clone(), file.clone());
        self.scan(async move { io.read_remote(&file, range).await })
    }

    fn scan(&self, read: impl Future<Output = Result<(Bytes, bool)>> + Send + 'static) -> Result<Bytes> {
        let (bytes, is_local) = self.wait(read)?;
        let scanned = if is_local { &self.state.scanned_local_bytes } else { &self.state.scanned_remote_bytes };
        scanned.update(|sum| sum + bytes.len() as u64);
        Ok(bytes)
    }

    /// Takes the input of a shuffle that has one side.
    pub(crate) fn take_input(&self) -> Run {
        self.sides.take().into_iter().flatten().collect()
    }

    /// Sets the phrase, such as `on 'a.csv'`, that locates a later failure of the user's code.
    pub(crate) fn set_place(&self, place: String) {
        self.state.place.0.replace(place);
    }

    /// Fails the task. Later errors are ignored, since they may be consequences of the first.
    #[cold]
    pub(crate) fn fail(&self, error: Error) {
        self.state.failure.get_or_init(|| error);
    }

    #[inline]
    pub(crate) fn is_stopped(&self) -> bool {
        self.state.failure.get().is_some() || is_cancelled()
    }

    /// Fails if the rows may have ended early.
    pub(crate) fn check(&self) -> Result<()> {
        self.state.failure.get().cloned().map_or_else(check_cancelled, Err)
    }

    /// Converts the error of a user's function into the task's error.
    pub(crate) fn user_result<T>(&self, result: Result<T, impl fmt::Display>) -> Result<T> {
        result.or_else(|error| call_user(&self.name, &self.state.place, || Err(format!("{error:#}"))))
    }

    /// Runs the whole task. A recorded failure takes precedence over its result and over a panic.
    pub(crate) fn run<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let outcome = call_user(&self.name, &self.state.place, || Ok(work()));
        // The file's reader refers to this context.
        OpenFile::set(None);
        self.check()?;
        outcome?
    }
}

impl OpenFile {
    pub(crate) fn set(file: Option<Self>) {
        OPEN_FILE.replace(file);
    }

    pub(crate) fn get() -> Option<Self> {
        OPEN_FILE.with_borrow(Clone::clone)
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.borrow().fmt(f)?;
        match OpenFile::get().and_then(|file| (file.line)()) {
            Some((line, 0)) => write!(f, " after reading line {line}"),
            Some((line, start)) => write!(f, " after reading line {line} after byte {start}"),
            None => Ok(()),
        }
    }
}
