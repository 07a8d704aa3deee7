//! Operations on objects of 1 KiB.

use std::sync::Arc;

use bytes::Bytes;
use futures::stream;
use shoal_cli::failure::Failure;
use shoal_gateway::{Client, ClientError};
use shoal_runtime::PutCondition;
use shoal_types::{Error, Etag, ObjectName};

use super::throughput::{Attempt, Job};

const OBJECT_BYTES: usize = 1 << 10;

/// Puts new names, one after the other.
pub(super) struct Put {
    pub(super) client: Client,
    /// The prefix of this job's names, which no other job uses.
    pub(super) prefix: String,
    /// The names put so far.
    pub(super) names: Vec<ObjectName>,
}

impl Job for Put {
    async fn attempt(&mut self) -> Result<Attempt, Failure> {
        let name = ObjectName::new(format!("{}/{}", self.prefix, self.names.len()))?;
        put(&self.client, &name, &PutCondition::Always, self.names.len() as u64).await?;
        self.names.push(name);
        Ok(Attempt::Done)
    }
}

/// Gets existing objects in a cycle.
pub(super) struct Get {
    pub(super) client: Client,
    /// At least one.
    pub(super) names: Arc<[ObjectName]>,
    /// The position in `names`.
    pub(super) at: usize,
}

impl Job for Get {
    async fn attempt(&mut self) -> Result<Attempt, Failure> {
        get(&self.client, &self.names[self.at % self.names.len()]).await?;
        self.at += 1;
        Ok(Attempt::Done)
    }
}

/// Compare-and-set: puts over the version that was seen last.
pub(super) struct Swap {
    pub(super) client: Client,
    pub(super) name: ObjectName,
    /// A number unique to this job, so that no two versions have the same content.
    pub(super) job: u64,
    /// The version seen last. `None` if it must be read again.
    pub(super) seen: Option<Etag>,
    pub(super) swaps: u64,
}

impl Job for Swap {
    async fn attempt(&mut self) -> Result<Attempt, Failure> {
        let seen = match self.seen.take() {
            Some(seen) => seen,
            None => match none_if_contended(self.client.stat(&self.name).await)? {
                Some(manifest) => Etag(manifest.object.etag),
                None => return Ok(Attempt::Refused),
            },
        };
        self.swaps += 1;
        let content = self.job << 40 | self.swaps;
        let written = put(&self.client, &self.name, &PutCondition::IfMatch(seen), content).await;
        self.seen = none_if_contended(written)?;
        Ok(if self.seen.is_some() { Attempt::Done } else { Attempt::Refused })
    }
}

/// Returns `None` if another job won, or if contention made the peer give up.
fn none_if_contended<T>(outcome: Result<T, ClientError>) -> Result<Option<T>, Failure> {
    match outcome {
        Ok(value) => Ok(Some(value)),
        Err(ClientError::Shoal(Error::Conflict { .. } | Error::Busy { .. } | Error::Timeout { .. })) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Gets an object of 1 KiB, and checks its length.
pub(super) async fn get(client: &Client, name: &ObjectName) -> Result<(), Failure> {
    let (mut download, mut bytes) = (client.get(name).await?, 0);
    while let Some(piece) = download.next().await? {
        bytes += piece.len();
    }
    if bytes != OBJECT_BYTES {
        return Err(Failure::mesh(format!("'{name}' came back as {bytes} bytes of {OBJECT_BYTES}"), ""));
    }
    Ok(())
}

/// Puts 1 KiB that begins with `content`.
pub(super) async fn put(
    client: &Client,
    name: &ObjectName,
    condition: &PutCondition,
    content: u64,
) -> Result<Etag, ClientError> {
    let mut bytes = vec![0; OBJECT_BYTES];
    bytes[..size_of::<u64>()].copy_from_slice(&content.to_le_bytes());
    let body = stream::iter([Ok(Bytes::from(bytes))]);
    Ok(Etag(client.put(name, None, condition, body).await?.object.etag))
}
