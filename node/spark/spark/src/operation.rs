//! An operation: one `ExecutePlan`, whose responses a client may read over several calls.
//!
//! ```text
//! work ─▶ Responder ─▶ channel ─▶ sent, until released ─▶ reader (ExecutePlan, then any ReattachExecute)
//! ```
//!
//! The work goes on only as fast as it is read. It is cancelled once it has had no reader for a while.

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use prost::Message;
use shoal_budget::{Account, Charge, FREE_BYTES, Purpose};
use shoal_spark_plan::spark_error;
use shoal_types::{Error, Result};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::cursor::{Cursor, add_request};
use crate::messages::Empty;
use crate::messages::execute::{ExecutePlanRequest, ExecutePlanResponse};

/// How long a client has to reattach after its connection has broken.
const REATTACH_TIME_MAX: Duration = Duration::from_secs(5);

/// The responses that are kept after they were sent, since they may be lost on the way. Without memory for
/// read-ahead, only the last one is kept.
const SENT_BYTES_MAX: usize = 32 << 20;

/// The responses that a stalled reader holds: one that is made, one in the channel, and one sent with its encoded copy.
const HELD_RESPONSES: usize = 4;

/// Up to this size an answer is kept whole, even when released. So a command that is sent again does not run again.
const REMEMBERED_BYTES_MAX: usize = 2 << 10;

type Response = Result<ExecutePlanResponse>;

pub(crate) struct Operation {
    pub id: String,
    pub tags: Vec<String>,
    /// Ends the work.
    interrupted: CancellationToken,
    unsent: tokio::sync::Mutex<mpsc::Receiver<Response>>,
    state: Mutex<OperationState>,
    /// The memory of the responses on their way, until the operation is released.
    charge: Arc<Mutex<Charge>>,
}

struct OperationState {
    sent: VecDeque<Response>,
    sent_bytes: usize,
    /// The memory of `sent` without its last response.
    sent_charge: Charge,
    /// The number of the first response in `sent`.
    first: u64,
    /// After the last response in `sent`.
    cursor: Cursor,
    /// What another peer needs to make the answer again.
    request: Option<ExecutePlanRequest>,
    /// Whether the last response has been sent.
    is_over: bool,
    is_released: bool,
    /// Cancelled when another reader comes.
    reader: CancellationToken,
}

/// Takes the responses of an operation's work.
pub(crate) struct Responder {
    sender: mpsc::Sender<Response>,
    /// What the client has from an earlier run, and how much of that this run has made.
    received: Cursor,
    skipped: Arc<Mutex<Cursor>>,
    charge: Arc<Mutex<Charge>>,
}

/// How an operation goes on from another peer, and at one.
pub(crate) struct Resumption {
    pub received: Cursor,
    /// `None` if it must not run again.
    pub request: Option<ExecutePlanRequest>,
}

impl Responder {
    /// Waits until the client has room.
    pub(crate) async fn send(&self, response: ExecutePlanResponse) -> Result<()> {
        if *self.skipped.lock() != self.received {
            let mut skipped = self.skipped.lock();
            skipped.advance(&response);
            let may_match = skipped.responses < self.received.responses || *skipped == self.received;
            return if may_match { Ok(()) } else { Err(answer_changed()) };
        }
        self.charge_rows(&response)?;
        self.sender.send(Ok(response)).await.map_err(|_| Error::Cancelled)
    }

    /// The first long response may be refused. An answer that has begun is not.
    fn charge_rows(&self, response: &ExecutePlanResponse) -> Result<()> {
        let bytes = response.arrow_batch.as_ref().map_or(0, |batch| batch.data.len());
        let (mut charge, held_bytes) = (self.charge.lock(), HELD_RESPONSES * bytes);
        match charge.bytes() {
            _ if bytes <= FREE_BYTES => {}
            0 => charge.resize(held_bytes)?,
            charged => charge.force(charged.max(held_bytes)),
        }
        Ok(())
    }
}

impl Operation {
    /// Starts the work. Interrupting drops it, which cancels its job.
    pub(crate) fn start<F>(
        id: String,
        tags: Vec<String>,
        resumption: Resumption,
        memory: &Account,
        work: impl FnOnce(Responder) -> F,
    ) -> Arc<Self>
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let ((sender, receiver), interrupted) = (mpsc::channel(1), CancellationToken::new());
        let (Resumption { received, request }, skipped) = (resumption, Arc::<Mutex<Cursor>>::default());
        let charge = Arc::new(Mutex::new(memory.empty()));
        let client = Responder { sender: sender.clone(), received, skipped: skipped.clone(), charge: charge.clone() };
        let work = AssertUnwindSafe(work(client)).catch_unwind();
        let work = interrupted.clone().run_until_cancelled_owned(work);
        tokio::spawn(async move {
            let outcome = match work.await {
                Some(Ok(Ok(()))) if *skipped.lock() != received => Err(answer_changed()),
                Some(Ok(outcome)) => outcome,
                Some(Err(_)) => Err(Error::bug("a request of Spark broke off")),
                None => Err(Error::Cancelled),
            };
            let complete = |()| ExecutePlanResponse { result_complete: Some(Empty {}), ..Default::default() };
            // It fails only if nobody can read any more.
            let _ = sender.send(outcome.map(complete)).await;
        });
        let state = OperationState {
            first: received.responses,
            cursor: received,
            request,
            sent: VecDeque::new(),
            sent_bytes: 0,
            sent_charge: memory.for_purpose(Purpose::ReadAhead).empty(),
            is_over: false,
            is_released: false,
            reader: CancellationToken::new(),
        };
        Arc::new(Self { id, tags, interrupted, unsent: receiver.into(), state: state.into(), charge })
    }

    /// Reads the responses after the one of this id, or all. An earlier reader ends.
    pub(crate) fn read(self: &Arc<Self>, after: Option<&str>) -> Result<BoxStream<'static, Response>> {
        let mut state = self.state.lock();
        let next = after.map_or(Some(0), |id| Some(Cursor::after(id)?.responses));
        let next = next.filter(|next| (state.first..=state.end()).contains(next)).ok_or_else(position_lost)?;
        std::mem::take(&mut state.reader).cancel();
        let reader = ResponseReader { operation: self.clone(), replaced: state.reader.clone(), next };
        Ok(stream::unfold(reader, |mut reader| async move { Some((reader.next().await?, reader)) }).boxed())
    }

    /// Cancels the work. Returns whether it was still under way.
    pub(crate) fn interrupt(&self) -> bool {
        let was_under_way = self.is_under_way();
        self.interrupted.cancel();
        was_under_way
    }

    pub(crate) fn is_under_way(&self) -> bool {
        !self.interrupted.is_cancelled() && !self.state.lock().is_over
    }

    /// Forgets the responses up to the one of this id.
    pub(crate) fn release_until(&self, id: &str) {
        let mut state = self.state.lock();
        let received = Cursor::after(id).unwrap_or_default().responses;
        while !state.is_remembered() && state.first < received && state.forget_first() {}
    }

    /// Ends the work, and forgets all but a short answer. That may be one which no reader has seen.
    pub(crate) async fn release(&self) {
        self.interrupted.cancel();
        let mut unsent = self.unsent.lock().await;
        while let Some(response) = unsent.recv().await {
            self.state.lock().push(response);
        }
        self.charge.lock().force(0);
        let mut state = self.state.lock();
        (state.is_released, state.request) = (true, None);
        while !state.is_remembered() && state.forget_first() {}
    }

    pub(crate) fn is_released(&self) -> bool {
        self.state.lock().is_released
    }

    /// Whether it is of no use to a client that sends its request again.
    pub(crate) fn is_forgotten(&self) -> bool {
        let state = self.state.lock();
        state.is_released && !state.is_remembered()
    }
}

impl OperationState {
    fn end(&self) -> u64 {
        self.first + self.sent.len() as u64
    }

    fn is_remembered(&self) -> bool {
        self.first == 0 && self.sent_bytes <= REMEMBERED_BYTES_MAX
    }

    fn push(&mut self, response: Response) {
        self.is_over = response.as_ref().map_or(true, |response| response.result_complete.is_some());
        let response = response.map(|response| {
            self.cursor.advance(&response);
            ExecutePlanResponse { response_id: self.cursor.to_string(), ..response }
        });
        while !self.may_keep_sent() && self.forget_first() {}
        self.sent_bytes += size(&response);
        self.sent.push_back(response);
    }

    fn may_keep_sent(&mut self) -> bool {
        self.sent_bytes <= SENT_BYTES_MAX && self.sent_charge.try_resize(self.sent_bytes.saturating_sub(FREE_BYTES))
    }

    fn forget_first(&mut self) -> bool {
        let Some(response) = self.sent.pop_front() else { return false };
        self.first += 1;
        self.sent_bytes -= size(&response);
        self.sent_charge.force(self.sent_charge.bytes().min(self.sent_bytes.saturating_sub(FREE_BYTES)));
        true
    }
}

struct ResponseReader {
    operation: Arc<Operation>,
    replaced: CancellationToken,
    next: u64,
}

impl ResponseReader {
    async fn next(&mut self) -> Option<Response> {
        let Operation { unsent, state, .. } = &*self.operation;
        let mut unsent = self.replaced.run_until_cancelled(unsent.lock()).await?;
        if self.next == state.lock().end() {
            let response = self.replaced.run_until_cancelled(unsent.recv()).await??;
            state.lock().push(response);
        }
        let state = state.lock();
        let mut response = self.next.checked_sub(state.first).and_then(|at| state.sent.get(at as usize)).cloned();
        if let (Some(Ok(response)), Some(request)) = (&mut response, &state.request) {
            add_request(response, request);
        }
        self.next += 1;
        Some(response.unwrap_or_else(|| Err(position_lost())))
    }
}

impl Drop for ResponseReader {
    fn drop(&mut self) {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let operation = Arc::downgrade(&self.operation);
        runtime.spawn(self.replaced.clone().run_until_cancelled_owned(async move {
            tokio::time::sleep(REATTACH_TIME_MAX).await;
            if let Some(operation) = operation.upgrade() {
                operation.release().await;
            }
        }));
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        self.interrupted.cancel();
    }
}

fn size(response: &Response) -> usize {
    response.as_ref().map_or_else(|error| error.to_string().len(), Message::encoded_len)
}

fn answer_changed() -> Error {
    let message = "The connection broke, and the query now gives other rows than those that have arrived. Run the \
                   action again; cache a DataFrame whose rows change.";
    spark_error("INVALID_CURSOR.POSITION_NOT_AVAILABLE", message)
}

pub(crate) fn position_lost() -> Error {
    let message = "The connection broke, and the part of the answer that was lost is not kept. Run the action again.";
    spark_error("INVALID_CURSOR.POSITION_NOT_AVAILABLE", message)
}
