//! Both ends of a job that a task submits from a worker. Only the worker knows the type of the results.

use std::marker::PhantomData;

use bytes::Bytes;
use futures::{StreamExt, stream};
use shoal_runtime::{Answer, Peer};
use shoal_types::{Error, JobOptions, JobWork, Result, RustJob};

use super::{Callback, Channel, PeerClient};
use crate::encoding::decode;
use crate::fragment::answer_header;
use crate::request::RequestHead;
use crate::run::RecordBuffer;
use crate::stored_values::store_large_values;
use crate::{TaskRequest, Value};

impl PeerClient {
    /// Runs a job through the peer, and returns all its results.
    pub async fn run_job<T: Value>(&self, request: &TaskRequest<T>) -> Result<Vec<T>> {
        let channel = self.open(Callback::RunJob(Box::new(request.to_job()?))).await?;
        if channel.receive().await? != answer_header(&request.head.task, false) {
            return Err(Error::bug("a nested job answered with the results of another task"));
        }
        let mut records = RecordBuffer::default();
        let mut values = Vec::new();
        while let Some(frame) = channel.next().await? {
            records.push(&frame);
            while let Some(value) = records.next(decode) {
                values.push(value?);
            }
        }
        records.finish().map(|()| values)
    }
}

/// Answers [`Callback::RunJob`].
pub async fn run_nested_job(peer: &Peer, job: RustJob, channel: &Channel) -> Result<()> {
    let (head, mut input) = RequestHead::decode(&job)?;
    let values = store_large_values(peer, &mut input).await?;
    // Deeper tasks come first, so that few wait at a time.
    let options = JobOptions { priority: head.depth.into(), ..JobOptions::default() };
    let work = JobWork::Rust(TaskRequest::<Bytes> { head, input, results: PhantomData }.to_job()?);
    let answer = peer.submit(work, options, Vec::from_iter(values)).await?;
    let next =
        |mut answer: Answer| async move { Ok(answer.next_frame(|error| error).await?.map(|frame| (frame, answer))) };
    channel.send_all(stream::try_unfold(answer, next).boxed()).await
}
