//! Reads exactly one range of one version of a file, however often its body breaks.

use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use shoal_types::{RemoteFile, Result};

use crate::Remote;
use crate::backoff::Backoff;
use crate::body::Body;
use crate::fault::Fault;
use crate::location::{Location, Service};

/// The most memory that is reserved before bytes arrive. A length may come from a damaged log.
const RESERVED_BYTES_MAX: u64 = 64 << 20;

pub(crate) struct RangeReader {
    remote: Remote,
    location: Location,
    file: RemoteFile,
    /// What is still to be read.
    rest: Range<u64>,
    body: Option<Body>,
    backoff: Backoff,
}

impl RangeReader {
    pub(crate) fn new(remote: Remote, file: RemoteFile, range: Range<u64>) -> Result<Self> {
        let location = remote.context.guard.locate(&file.url)?;
        let end = range.end.min(file.bytes);
        let backoff = remote.context.backoff();
        Ok(Self { remote, location, file, rest: range.start.min(end)..end, body: None, backoff })
    }

    /// Begins with a body that is open already.
    pub(crate) fn starting_with(self, body: Body) -> Self {
        Self { body: Some(body), ..self }
    }

    /// The next `bytes_min` bytes or more; fewer only at the end of the range.
    pub(crate) async fn read(&mut self, bytes_min: u64) -> Result<Bytes> {
        let reserved = bytes_min.min(self.rest.end - self.rest.start).min(RESERVED_BYTES_MAX);
        let mut bytes = Vec::with_capacity(reserved as usize);
        while (bytes.len() as u64) < bytes_min
            && let Some(piece) = self.next_piece().await?
        {
            bytes.extend_from_slice(&piece);
        }
        Ok(bytes.into())
    }

    async fn next_piece(&mut self) -> Result<Option<Bytes>> {
        loop {
            let mut body = match self.body.take() {
                Some(body) => body,
                None if self.rest.is_empty() => return Ok(None),
                None if self.location.service == Service::Web => {
                    self.remote.web.open(&self.location, &self.file, self.rest.clone()).await?
                }
                None => self.remote.stores.open(&self.location, &self.file, self.rest.clone()).await?,
            };
            let fault = match body.next().await {
                Some(Ok(piece)) if piece.len() as u64 > self.rest.end - self.rest.start => {
                    return Err(self.file.changed());
                }
                Some(Ok(piece)) => {
                    if !piece.is_empty() {
                        self.backoff = self.remote.context.backoff();
                    }
                    self.rest.start += piece.len() as u64;
                    self.remote.context.http.read_bytes.fetch_add(piece.len() as u64, Ordering::Relaxed);
                    self.body = Some(body);
                    return Ok(Some(piece));
                }
                Some(Err(Fault::Changed)) => return Err(self.file.changed()),
                Some(Err(Fault::Explained(error))) => return Err(error),
                _ if self.rest.is_empty() => return Ok(None),
                Some(Err(fault)) => fault,
                None => Fault::Unreachable("the server's answers end early".into()),
            };
            if !self.backoff.pause(Duration::ZERO).await {
                let settings = self.remote.context.settings(&self.location).await?;
                return Err(fault.explain("read", &self.location, &settings));
            }
        }
    }
}
