//! Takes what clients push into a source, in bounded memory.

use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use futures::stream::BoxStream;
use shoal_cluster::common::ServiceFuture;
use shoal_objects::objects::held_bytes::HeldBytes;
use shoal_ports::{Intake, Records};
use shoal_stream::RequestDigest;
use shoal_types::{AppendReceipt, Error, Format, Live, LiveKind, ObjectName, RequestId, Result};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::streams::Streams;
use crate::streams::requests::{AppendRequest, short_hash};

/// The longest body of one append to a source.
pub const APPEND_BYTES_MAX: usize = 64 << 20;

/// Appends that one peer works on at once. The bodies of others are not read meanwhile.
const APPENDS_MAX: usize = 256;

/// The memory that an append takes while it is decoded and stored, as a multiple of its body.
const DECODED_TIMES: usize = 3;

/// Lets appends in, first come, first served.
pub(super) struct AppendAdmission {
    all: Arc<Semaphore>,
}

impl Default for AppendAdmission {
    fn default() -> Self {
        Self { all: Arc::new(Semaphore::new(APPENDS_MAX)) }
    }
}

impl Streams {
    /// Appends the records of `body` to a source: all or none, and once for each `id`.
    pub(crate) fn push<'a>(
        self: &'a Arc<Self>,
        name: &'a ObjectName,
        source: &'a Arc<Live>,
        format: Option<Format>,
        id: Option<RequestId>,
        mut body: BoxStream<'static, Result<Bytes>>,
    ) -> ServiceFuture<'a, Result<AppendReceipt>> {
        Box::pin(async move {
            require_source(name, source)?;
            let (mut permits, mut bytes) =
                (vec![self.admit(&self.admission.all).await?], HeldBytes::new(&self.objects));
            // A sender that stalls must not keep its place.
            while let Some(piece) = self.timeout("reading an append", self.config.timing.chunk, body.try_next()).await?
            {
                if bytes.length() + piece.len() > APPEND_BYTES_MAX {
                    return Err(Error::invalid(
                        format!("one append to the source '{name}' has at most {} MiB", APPEND_BYTES_MAX >> 20),
                        "nothing was added; send it in several appends",
                    ));
                }
                bytes.push(piece).await?;
            }
            let work_bytes = DECODED_TIMES * bytes.length();
            let (bytes, room) = bytes.load(work_bytes).await?;
            permits.extend(room);
            let body_hash = id.map(|_| short_hash(&bytes));
            let records = Records::Pushed { format: format.unwrap_or(Format::Bytes), bytes };
            let intake = self.engine()?.intake(name, &source.definition, records).await?;
            let digest = body_hash.map(|hash| RequestDigest::new(hash, short_hash(&intake.rows.bytes)));
            let request = id.zip(digest).map(|(id, digest)| AppendRequest { id, digest });
            self.append_once(name, source, request, intake, None, permits).await
        })
    }

    /// Appends the rows of a statement. Planned again, it may give others, as with `now()`, so they are not compared.
    pub(super) async fn append(
        self: &Arc<Self>,
        name: &ObjectName,
        source: &Arc<Live>,
        id: RequestId,
        intake: Intake,
        based_on: Option<Arc<Live>>,
    ) -> Result<AppendReceipt> {
        let request = AppendRequest { id, digest: RequestDigest::default() };
        self.append_once(name, source, Some(request), intake, based_on, Vec::new()).await
    }

    /// Appends rows that the engine has made. The `permits` last until they are committed, even if
    /// the caller goes.
    async fn append_once(
        self: &Arc<Self>,
        name: &ObjectName,
        source: &Arc<Live>,
        request: Option<AppendRequest>,
        intake: Intake,
        based_on: Option<Arc<Live>>,
        permits: Vec<OwnedSemaphorePermit>,
    ) -> Result<AppendReceipt> {
        require_source(name, source)?;
        let (rows, end) = (intake.rows.count, source.log.end);
        if let Some(request) = request
            && let Some(made) = self.find_requests(source, &[request.id]).await?.pop()
        {
            return request.repeat(made, name, source, rows);
        }
        if rows == 0 {
            return Ok(AppendReceipt { append: end.append, rows, watermark_us: end.watermark_us, is_repeated: false });
        }
        let _charge = self.objects.charge(name, false, intake.rows.bytes.len() as u64).await?;
        self.gather(name, source, request, intake, based_on, permits).await
    }

    async fn admit(&self, places: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit> {
        let place = async { places.clone().acquire_owned().await.map_err(|_| self.not_ready("it is stopping")) };
        let busy = |_| Error::Busy { peer: self.me, retry_after_ms: 1_000 };
        self.timeout("waiting to append", self.config.timing.name * 2, place).await.map_err(busy)
    }
}

fn require_source(name: &ObjectName, live: &Live) -> Result<()> {
    match live.definition.kind {
        LiveKind::Source => Ok(()),
        kind => Err(Error::invalid(format!("'{name}' is a {kind}, and takes no appends"), "append to its source")),
    }
}
