//! Copies the output of one process into the logs of all jobs that it is working for.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::{Mutex, MutexGuard};
use shoal_types::JobId;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::process::ChildStderr;

use crate::logs::Logs;
use crate::process::Tail;

/// The bytes of one read. A longer line is logged before it ends.
const PIECE_BYTES: usize = 16 << 10;

/// The most that a pipe holds.
const PIPE_BYTES_MAX: usize = 1 << 20;

/// The standard output and standard error of a [`ResidentProcess`](crate::ResidentProcess).
#[derive(Clone)]
pub struct SharedLog(Arc<Mutex<Reader>>);

/// Sends the output to a job's log until it is dropped.
pub struct LogSubscription(SharedLog, JobId);

struct Reader {
    pipe: ChildStderr,
    logs: Arc<Logs>,
    tail: Tail,
    unfinished_line: Vec<u8>,
    /// The title of each job's log, and the number of its subscriptions.
    jobs: BTreeMap<JobId, (String, usize)>,
}

impl SharedLog {
    /// Reads the pipe until its last writer has ended.
    pub(crate) fn follow(pipe: ChildStderr, logs: Arc<Logs>) -> Self {
        let reader = Reader { pipe, logs, tail: Tail::default(), unfinished_line: Vec::new(), jobs: BTreeMap::new() };
        let log = Self(Arc::new(Mutex::new(reader)));
        let followed = log.clone();
        tokio::spawn(async move { while poll_fn(|context| followed.reader().poll_piece(context)).await {} });
        log
    }

    /// Subscribes a job to what is written from now on. A job gets each line once, however often it subscribes.
    pub fn subscribe(&self, job: JobId, title: &str) -> LogSubscription {
        let mut reader = self.reader();
        if reader.jobs.is_empty() {
            reader.drain();
            reader.end_line();
        }
        reader.jobs.entry(job).or_insert_with(|| (title.to_owned(), 0)).1 += 1;
        LogSubscription(self.clone(), job)
    }

    /// The end of the output, for an error message.
    pub fn last_words(&self) -> String {
        let mut reader = self.reader();
        reader.drain();
        reader.tail.last_words()
    }

    fn reader(&self) -> MutexGuard<'_, Reader> {
        self.0.lock()
    }
}

impl Drop for LogSubscription {
    fn drop(&mut self) {
        let mut reader = self.0.reader();
        let Some((_, subscriptions)) = reader.jobs.get_mut(&self.1) else { return };
        *subscriptions -= 1;
        let is_last = *subscriptions == 0;
        reader.drain();
        if is_last {
            reader.end_line();
            reader.jobs.remove(&self.1);
        }
    }
}

impl Reader {
    /// Reads once, and returns whether more may come.
    fn poll_piece(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        let mut piece = [0; PIECE_BYTES];
        let mut piece = ReadBuf::new(&mut piece);
        let read = ready!(Pin::new(&mut self.pipe).poll_read(context, &mut piece));
        self.push(piece.filled());
        Poll::Ready(read.is_ok() && !piece.filled().is_empty())
    }

    /// Reads all that is written by now. The pipe does not block.
    fn drain(&mut self) {
        let mut piece = [0; PIECE_BYTES];
        for _ in 0..PIPE_BYTES_MAX / PIECE_BYTES {
            let Ok(bytes @ 1..) = rustix::io::read(&self.pipe, &mut piece[..]) else { break };
            self.push(&piece[..bytes]);
        }
    }

    fn push(&mut self, mut bytes: &[u8]) {
        self.tail.push(bytes);
        if let Some(end) = bytes.iter().rposition(|byte| *byte == b'\n') {
            self.unfinished_line.extend_from_slice(&bytes[..end]);
            self.end_line();
            bytes = &bytes[end + 1..];
        }
        self.unfinished_line.extend_from_slice(bytes);
        if self.unfinished_line.len() >= PIECE_BYTES {
            self.end_line();
        }
    }

    fn end_line(&mut self) {
        if self.unfinished_line.is_empty() {
            return;
        }
        let lines = String::from_utf8_lossy(&self.unfinished_line);
        if self.jobs.is_empty() {
            tracing::debug!(%lines, "a worker process wrote outside a job");
        }
        for (job, (title, _)) in &self.jobs {
            self.logs.append(*job, title, &lines);
        }
        self.unfinished_line.clear();
    }
}
