//! The answer of a job as it is kept for later: in the job's record, or as an object beside it.

use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_ports::{ByteStream, FrameStream};
use shoal_types::{Caller, Error, Format, JobId, ObjectName, Result};

use crate::jobs::record::{Records, key_of};

/// The folder of the answers. Their names begin with that of their record.
pub(crate) const ANSWERS: &str = SystemRecord::Answer.prefix();

/// The longest answer that is kept in the record, in bytes.
const INLINE_BYTES_MAX: usize = 16 << 10;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum StoredAnswer {
    Inline(Vec<Bytes>),
    /// Each frame follows its length in four bytes.
    Object(ObjectName),
}

impl Records {
    pub(crate) async fn store_answer(
        &self,
        job: JobId,
        epoch: u32,
        caller: &Caller,
        mut frames: FrameStream,
    ) -> Result<StoredAnswer> {
        let (mut first, mut bytes) = (Vec::new(), 0);
        while bytes <= INLINE_BYTES_MAX {
            let Some(frame) = frames.try_next().await? else { return Ok(StoredAnswer::Inline(first)) };
            bytes += frame.len();
            first.push(frame);
        }
        let with_length = |frame: Bytes| [Bytes::copy_from_slice(&(frame.len() as u32).to_be_bytes()), frame].map(Ok);
        let frames = stream::iter(first).map(Ok).chain(frames);
        let body = frames.map_ok(move |frame| stream::iter(with_length(frame))).try_flatten().boxed();
        let payer = self.payer_suffix(caller).await?;
        let name = ObjectName::system(&format!("{ANSWERS}{}/{job}-{epoch}{payer}", key_of(job)))?;
        self.objects.put(name.clone(), Format::Bytes.into(), PutCondition::Always.into(), body).await?;
        Ok(StoredAnswer::Object(name))
    }

    /// The end of an answer's name, which has it count for the first of the caller's buckets that has a quota.
    async fn payer_suffix(&self, caller: &Caller) -> Result<String> {
        let buckets = caller.key().and_then(|key| key.rights.buckets.clone()).unwrap_or_default();
        for bucket in &buckets {
            if self.objects.quota(bucket).await?.is_some() {
                return Ok(format!("@{bucket}"));
            }
        }
        Ok(buckets.first().map(|bucket| format!("@{bucket}")).unwrap_or_default())
    }

    pub(crate) async fn read_answer(self: &Arc<Self>, job: JobId, answer: &StoredAnswer) -> Result<FrameStream> {
        match answer {
            StoredAnswer::Inline(frames) => Ok(stream::iter(frames.clone()).map(Ok).boxed()),
            StoredAnswer::Object(name) => {
                let manifest = self.metadata.read(name).await?.ok_or_else(|| not_kept(job))?;
                Ok(split_into_frames(self.objects.read(&manifest, None)))
            }
        }
    }
}

pub(crate) fn not_kept(job: JobId) -> Error {
    Error::not_found(
        format!("the answer of job {job} is not kept: it went to its client, or its time has passed"),
        "a job that is submitted with --detach keeps its answer, for as long as --keep says; in Rust, use \
         Submission::detached and keep_for",
    )
}

fn split_into_frames(pieces: ByteStream) -> FrameStream {
    let frames = stream::try_unfold((pieces, Bytes::new()), |(mut pieces, mut piece)| async move {
        if piece.is_empty() {
            let Some(next) = pieces.try_next().await? else { return Ok(None) };
            piece = next;
        }
        let length = take(&mut pieces, &mut piece, size_of::<u32>()).await?.get_u32();
        let frame = take(&mut pieces, &mut piece, length as usize).await?;
        Ok(Some((frame, (pieces, piece))))
    });
    frames.boxed()
}

/// Copies `length` bytes out of `piece` and those that follow it. A piece is charged to its reader until it is dropped.
async fn take(pieces: &mut ByteStream, piece: &mut Bytes, length: usize) -> Result<Bytes> {
    let mut taken = BytesMut::new();
    while taken.len() < length {
        if piece.is_empty() {
            *piece =
                pieces.try_next().await?.ok_or_else(|| Error::bug("a stored answer is not a sequence of frames"))?;
        }
        taken.extend_from_slice(&piece.split_to(piece.len().min(length - taken.len())));
    }
    Ok(taken.freeze())
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;

    #[test]
    fn frames_come_back_wherever_their_bytes_are_cut_and_a_short_answer_is_an_error() {
        let bytes = b"\0\0\0\x02ab\0\0\0\x01c\0\0\0\x03def";
        let read = |bytes: &'static [u8], size| {
            let pieces = stream::iter(bytes.chunks(size)).map(|piece| Ok(Bytes::from_static(piece)));
            block_on(split_into_frames(pieces.boxed()).try_collect::<Vec<_>>())
        };
        for size in 1..=bytes.len() {
            assert_eq!(read(bytes, size).unwrap(), ["ab", "c", "def"]);
            assert!(read(&bytes[..bytes.len() - 1], size).is_err());
        }
    }
}
