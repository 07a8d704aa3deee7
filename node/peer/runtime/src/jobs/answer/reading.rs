//! Reads the outputs of an answer at the pace of its client.
//!
//! An open output holds frames that were encoded ahead, and a flow if its holder is another peer. Only a few answers
//! may keep those while their clients do not read. Any other closes its output when its client stalls, and later opens
//! it again and skips the frames that the client has.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{Either, select};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use shoal_budget::{Charge, Client, FREE_BYTES, Purpose};
use shoal_ports::FrameStream;
use shoal_types::{InputPin, Result};
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use super::AnswerPart;
use crate::jobs::Jobs;

/// The outputs that an answer with read-ahead has open.
const OPEN_OUTPUTS: usize = 4;

/// The memory of one open output.
const OPEN_OUTPUT_BYTES: usize = 3 << 20;

/// The answers that have read-ahead. They take at most half of the flows that another peer accepts from this one.
pub(crate) const READ_AHEAD_ANSWERS_MAX: usize = 16;

/// How long an output stays open for a client that does not read.
const STALL_MIN: Duration = Duration::from_millis(500);

/// The assumed rate of skipping. An output stays open for as long as it would take to skip to its position again.
const SKIPPED_BYTES_PER_SECOND: u64 = 8 << 20;

pub(super) struct Reading {
    jobs: Arc<Jobs>,
    part: AnswerPart,
    position: Position,
    /// The frames behind the position, each with the index of its output.
    open: Option<BoxStream<'static, Result<(usize, Bytes)>>>,
}

/// An output, and how much of it the client has.
#[derive(Default, Clone, Copy)]
struct Position {
    output: usize,
    frames: usize,
    bytes: u64,
}

/// The next frame, or `None` at the end.
type Next = Result<Option<Bytes>>;

enum Reader {
    /// The caller reads. The number counts the bytes that it has received.
    Caller(Reading, usize),
    Task(Arc<Jobs>, mpsc::Receiver<Next>),
}

impl Reading {
    /// Returns the frames of a part. A short one is read by its caller, and the rest of a long one by a task.
    pub(super) fn frames(jobs: Arc<Jobs>, part: AnswerPart) -> FrameStream {
        let reading = Self { jobs, part, position: Position::default(), open: None };
        let frames = stream::try_unfold(Reader::Caller(reading, 0), |reader| async move {
            match reader {
                Reader::Caller(mut reading, bytes) => {
                    let Some(frame) = reading.next(OPEN_OUTPUTS).await? else { return Ok(None) };
                    let rest = match bytes + frame.len() {
                        bytes @ ..=FREE_BYTES => Reader::Caller(reading, bytes),
                        _ => Reader::Task(reading.jobs.clone(), reading.spawn()),
                    };
                    Ok(Some((frame, rest)))
                }
                Reader::Task(jobs, mut frames) => {
                    let frame = frames.recv().await.unwrap_or_else(|| Err(jobs.not_ready("it is stopping")))?;
                    Ok(frame.map(|frame| (frame, Reader::Task(jobs, frames))))
                }
            }
        });
        frames.boxed()
    }

    /// The task ends when the receiver is dropped.
    fn spawn(self) -> mpsc::Receiver<Next> {
        let (sender, receiver) = mpsc::channel(1);
        self.jobs.clone().spawn("answer reading", async move {
            select(pin!(self.forward(&sender)), pin!(sender.closed())).await;
        });
        receiver
    }

    async fn forward(mut self, sender: &mpsc::Sender<Next>) {
        let mut read_ahead = self.try_read_ahead();
        if read_ahead.is_none() && self.position.output + 1 < self.part.outputs.len() {
            self.open = None;
        }
        loop {
            let room = pin!(sender.reserve());
            let room = if read_ahead.is_some() {
                room.await
            } else {
                let patience = STALL_MIN + Duration::from_secs(self.position.bytes / SKIPPED_BYTES_PER_SECOND);
                let stalled = self.jobs.ports.clock.sleep(patience);
                match select(room, stalled).await {
                    Either::Left((room, _)) => room,
                    Either::Right(((), room)) => {
                        self.open = None;
                        let room = room.await;
                        read_ahead = self.try_read_ahead();
                        room
                    }
                }
            };
            let Ok(room) = room else { return };
            let frame = self.next(if read_ahead.is_some() { OPEN_OUTPUTS } else { 1 }).await;
            let is_last = !matches!(frame, Ok(Some(_)));
            room.send(frame);
            if is_last {
                return;
            }
        }
    }

    fn try_read_ahead(&self) -> Option<(OwnedSemaphorePermit, Charge)> {
        let permit = self.jobs.read_ahead_answers.clone().try_acquire_owned().ok()?;
        let account = self.jobs.chunks.client_budget.account(Client::ThisPeer, Purpose::ReadAhead);
        Some((permit, account.try_charge(OPEN_OUTPUT_BYTES * OPEN_OUTPUTS.min(self.part.outputs.len()))?))
    }

    /// Returns the next frame. If no output is open, it opens `open_outputs` at a time.
    async fn next(&mut self, open_outputs: usize) -> Next {
        let mut open = self.open.take().unwrap_or_else(|| self.open_at_position(open_outputs));
        let Some((output, frame)) = open.try_next().await? else { return Ok(None) };
        if output != self.position.output {
            self.position = Position { output, frames: 0, bytes: 0 };
        }
        self.position.frames += 1;
        self.position.bytes += frame.len() as u64;
        self.open = Some(open);
        Ok(Some(frame))
    }

    fn open_at_position(&self, open_outputs: usize) -> BoxStream<'static, Result<(usize, Bytes)>> {
        let (jobs, position) = (self.jobs.clone(), self.position);
        let (bucket, first) = (self.part.encoding.bucket(), self.part.first);
        let open = move |(at, pin): (usize, InputPin)| {
            let jobs = jobs.clone();
            async move {
                let mut frames = jobs.exchange.fetch_output(pin, bucket).await?;
                // Each output begins with the schema, which only the first one keeps.
                let skipped = usize::from(first + at > 0) + if at == position.output { position.frames } else { 0 };
                for _ in 0..skipped {
                    frames.try_next().await?;
                }
                Result::<_>::Ok(frames.map_ok(move |frame| (at, frame)))
            }
        };
        let outputs = self.part.outputs.clone().into_iter().enumerate().skip(position.output);
        stream::iter(outputs).map(open).buffered(open_outputs).try_flatten().boxed()
    }
}
