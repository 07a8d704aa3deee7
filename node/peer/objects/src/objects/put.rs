//! Puts an object: its bytes become chunks on their owners, then its name is written.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use shoal_cluster::common::ServiceFuture;
use shoal_types::{Attributes, Error, Etag, Format, Manifest, ObjectName, Result};

use crate::gc::lease::Lease;
use crate::metadata::conditional_write::{ConditionalWrite, PutCondition};
use crate::metadata::names::{EarlierWrite, WriteOutcome};
use crate::objects::Objects;
use crate::objects::format_detection::{Chunker, detect_format};
use crate::objects::ingest::{Cuts, Ingest};
use crate::objects::request::{ContentMd5, ContentOptions};
use crate::objects::upload::ChunkUpload;

/// The result of a put.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutOutcome {
    pub manifest: Manifest,
    /// Bytes that were not sent, since all owners had the chunks already: from an
    /// interrupted put, or the same content under another name.
    pub there_bytes: u64,
}

/// How the bytes of a put are stored.
pub(super) struct IngestOptions {
    pub(super) options: ContentOptions,
    /// Whether bytes that lack the format of their name are stored as plain bytes, not refused.
    pub(super) is_lenient: bool,
    /// Content up to this size is stored in the manifest.
    pub(super) inline_bytes_max: usize,
    /// Whether the bucket's quota may refuse the bytes.
    pub(super) is_charged: bool,
}

impl IngestOptions {
    /// That of `shoal put`.
    pub(super) fn of(options: ContentOptions) -> Self {
        Self { options, is_lenient: false, inline_bytes_max: Manifest::INLINE_BYTES_MAX, is_charged: true }
    }
}

/// How often writing a manifest is retried while the layout changes.
const LISTING_TRIES: u32 = 8;

/// The longest record that a manifest takes on a full disk. It fits a register.
const INLINE_RECORD_BYTES_MAX: usize = 768 << 10;

impl Objects {
    /// Stores `body` under `name`. Without a given format, the name and the first bytes
    /// decide; `reading` says how queries read it. Returns once every chunk is synced on
    /// every live owner and the name is written. After an error the name is unchanged,
    /// unless the error [is in doubt](Error::is_in_doubt): then the write may take effect.
    ///
    /// # Errors
    /// For a repeated request, [`Error::NotFound`] if its object was removed since, and
    /// [`Error::Invalid`] if it had other bytes.
    pub async fn put(
        self: &Arc<Self>,
        name: ObjectName,
        options: ContentOptions,
        conditional: ConditionalWrite,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<PutOutcome> {
        let (PutOutcome { manifest, there_bytes }, lease) = self.take_in(&name, options, body).await?;
        let manifest = match self.write_manifest(&name, &manifest, &conditional, lease).await? {
            Some(earlier) => put_before(&name, manifest, earlier)?,
            None => manifest,
        };
        Ok(PutOutcome { manifest, there_bytes })
    }

    /// Stores a record that must be written for space to be freed or a right to be taken away: the keys, or an entry of
    /// a table's log. No quota refuses it. If the disks take no chunk, it is kept in the manifest.
    pub async fn put_record(self: &Arc<Self>, name: ObjectName, content: Bytes, condition: PutCondition) -> Result<()> {
        let (stored, lease) = self.take_in_record(&name, content, Manifest::INLINE_BYTES_MAX).await?;
        self.write_manifest(&name, &stored.manifest, &condition.into(), lease).await.map(drop)
    }

    /// Stores the bytes of a [record](Objects::put_record), and does not write its name.
    pub(super) async fn take_in_record(
        self: &Arc<Self>,
        name: &ObjectName,
        content: Bytes,
        inline_bytes_max: usize,
    ) -> Result<(PutOutcome, Lease)> {
        let take_in = |inline_bytes_max| {
            let intake =
                IngestOptions { inline_bytes_max, is_charged: false, ..IngestOptions::of(Format::Bytes.into()) };
            self.take_in_as(name, intake, stream::iter([Ok(content.clone())]).boxed())
        };
        match take_in(inline_bytes_max).await {
            Err(Error::DiskFull { .. }) => take_in(INLINE_RECORD_BYTES_MAX).await,
            taken_in => taken_in,
        }
    }

    /// Stores a record that is replaced often. Up to so many bytes lie in its register, and leave no chunk behind.
    pub(super) async fn take_in_inline(
        self: &Arc<Self>,
        name: &ObjectName,
        content: Bytes,
        inline_bytes_max: usize,
    ) -> Result<(PutOutcome, Lease)> {
        let options = IngestOptions::of(Format::Bytes.into());
        let intake = IngestOptions { inline_bytes_max, is_charged: false, ..options };
        self.take_in_as(name, intake, stream::iter([Ok(content)]).boxed()).await
    }

    /// Stores the bytes that are to have this name, and does not write the name.
    pub(super) async fn take_in(
        self: &Arc<Self>,
        name: &ObjectName,
        options: ContentOptions,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<(PutOutcome, Lease)> {
        self.take_in_as(name, IngestOptions::of(options), body).await
    }

    pub(super) fn take_in_as<'a>(
        self: &'a Arc<Self>,
        name: &'a ObjectName,
        intake: IngestOptions,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> ServiceFuture<'a, Result<(PutOutcome, Lease)>> {
        Box::pin(async move {
            let IngestOptions { options, is_lenient, inline_bytes_max, is_charged } = intake;
            let (body, charge) = if is_charged { self.metered(name, true, body).await? } else { (body, None) };
            let (recognised, body) = detect_format(name, options.format, body).await?;
            if let Some(reading) = &options.reading {
                self.ports.compute.check_reading(name.as_str(), recognised, reading)?;
            }
            let chunker = Chunker::new(self, name, options.format, recognised);
            let mut ingest = Ingest::new(self, if is_lenient { chunker.lenient() } else { chunker }, body);
            if options.md5 != ContentMd5::Left {
                ingest = ingest.with_md5();
            }
            let durability = self.metadata.durability(name).await?;
            let mut upload = ChunkUpload::new(self, durability);
            // Short content is cut too, which checks it, and is stored whole in the
            // manifest.
            let mut small = Vec::new();
            loop {
                let Cuts { chunks: cuts, room } = ingest.next().await?;
                let is_last = cuts.is_empty();
                small.extend(cuts);
                if ingest.bytes() > inline_bytes_max as u64 {
                    for cut in small.drain(..) {
                        upload.push_in(cut, room.clone()).await?;
                    }
                }
                if is_last {
                    break;
                }
            }
            let (chunks, there_bytes, lease) = upload.finish().await?;
            let taken_in = ingest.finish().await?;
            let md5 = taken_in.md5.map(|md5| data_encoding::HEXLOWER.encode(&md5));
            if let (ContentMd5::Expected(expected), Some(md5)) = (options.md5, &md5) {
                let expected = data_encoding::HEXLOWER.encode(&expected);
                if expected != *md5 {
                    return Err(Error::invalid(
                        format!("the content of '{name}' was to have the MD5 {expected}, and has {md5}"),
                        "nothing was stored; it was changed on its way, or the MD5 is that of something else",
                    ));
                }
            }
            let inline = (taken_in.bytes <= inline_bytes_max as u64).then(|| Bytes::from(small.concat()));
            let etag = match (taken_in.blake3, &inline, chunks.as_slice()) {
                (_, Some(content), _) => Etag(blake3::hash(content).to_hex().to_string()),
                (Some(hash), ..) => Etag(hash.to_hex().to_string()),
                (None, None, [only]) => Etag(only.id.to_string()),
                (None, None, _) => return Err(Error::bug("several chunks, and no hash of the whole")),
            };
            let manifest = Manifest {
                bytes: taken_in.bytes,
                etag,
                md5,
                format: taken_in.format,
                modified_ms: self.ports.clock.wall_ms(),
                chunks,
                inline,
                reading: options.reading,
            };
            Ok((PutOutcome { manifest, there_bytes }, lease.with_guard(charge)))
        })
    }

    /// Writes the manifest of a name, and renews the lease of its chunks if it has
    /// expired. Returns the object as it is stored, if that is not `manifest`: this very request was made
    /// before, or a history has given the object a later time.
    pub(super) async fn write_manifest(
        &self,
        name: &ObjectName,
        manifest: &Manifest,
        conditional: &ConditionalWrite,
        lease: Lease,
    ) -> Result<Option<EarlierWrite>> {
        self.write_described(name, manifest, &Attributes::default(), conditional, lease, name).await
    }

    /// Like [`Objects::write_manifest`], with attributes. The chunks have as many copies as
    /// those of `kept_like`.
    pub(super) fn write_described<'a>(
        &'a self,
        name: &'a ObjectName,
        manifest: &'a Manifest,
        attributes: &'a Attributes,
        conditional: &'a ConditionalWrite,
        mut lease: Lease,
        kept_like: &'a ObjectName,
    ) -> ServiceFuture<'a, Result<Option<EarlierWrite>>> {
        Box::pin(async move {
            for _ in 0..LISTING_TRIES {
                let write = self.metadata.write(name, manifest, attributes, conditional, lease.expiry(&self.node));
                let outcome = self.gc.list_leased(std::slice::from_ref(&lease), Box::pin(write)).await?;
                match outcome {
                    WriteOutcome::Written { modified_ms } if modified_ms == manifest.modified_ms => return Ok(None),
                    WriteOutcome::Written { modified_ms } => {
                        let manifest = Manifest { modified_ms, ..manifest.clone() };
                        return Ok(Some(EarlierWrite { manifest, is_replaced: false }));
                    }
                    WriteOutcome::WasWritten(earlier) => return Ok(Some(earlier)),
                    WriteOutcome::TooLate => {
                        lease = self.claim(kept_like, manifest).await?;
                    }
                }
            }
            Err(self.not_ready("members come and go, and what was put could not be listed in between"))
        })
    }

    /// Has the owners keep the chunks of a manifest, with the copies that the bucket of `name` wants.
    pub(super) async fn claim(&self, name: &ObjectName, manifest: &Manifest) -> Result<Lease> {
        let chunks: Vec<_> = manifest.chunks.iter().map(|chunk| chunk.id).collect();
        self.gc.claim(&chunks, self.metadata.durability(name).await?).await
    }
}

/// Compares a repeated put with the object that the first one left, as far as that is
/// possible.
pub(super) fn put_before(name: &ObjectName, put: Manifest, earlier: EarlierWrite) -> Result<Manifest> {
    match earlier {
        // The first object was replaced, so there is nothing to compare.
        EarlierWrite { is_replaced: true, .. } => Ok(put),
        EarlierWrite { manifest, .. } if manifest.etag == put.etag => Ok(manifest),
        EarlierWrite { manifest, .. } => Err(Error::invalid(
            format!("'{name}' was put under this id with other bytes: it has ETag {}", manifest.etag),
            "nothing was changed; put these under an id of their own",
        )),
    }
}
