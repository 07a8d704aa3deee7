//! Verifies the body of a request while it streams: its length, its MD5 and its checksum.
//!
//! s3s verifies the signature and the SHA-256 that is part of it, and nothing else. A body that fails here ends
//! with an error, so that whatever reads it stores nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use data_encoding::BASE64;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, TryStreamExt};
use http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use s3s::crypto::{Checksum as _, Md5};
use s3s::{S3Error, S3ErrorCode, S3Request, S3Result, TrailingHeaders, s3_error};
use shoal_listener::BodyMemory;
use shoal_types::Error;

use crate::checksum::{Algorithm, Checksum, Hasher};
use crate::error::to_s3;
use crate::header;
use crate::limits::SIGNED_CHUNK_BYTES_MAX;
use crate::skipped_text::SkippedText;

pub(crate) type Body = BoxStream<'static, S3Result<Bytes>>;

/// What a client says of a body.
#[derive(Default)]
pub(crate) struct BodyVerifier {
    bytes_left: Option<u64>,
    md5: Option<(Md5, [u8; 16])>,
    hasher: Option<Hasher>,
    claimed: Option<Checksum>,
    /// Set if the checksum comes behind the body.
    trailers: Option<TrailingHeaders>,
    backlog: Backlog,
    /// Set for an XML document.
    skipped_text: Option<SkippedText>,
}

/// How a body has ended: with its checksum, or with the error for the client.
#[derive(Clone, Default)]
pub(crate) struct BodyVerdict(Arc<Mutex<Option<S3Result<Option<Checksum>>>>>);

/// The bytes that s3s has read and not passed on. It holds a whole chunk of an `aws-chunked` body.
#[derive(Clone, Default)]
pub(crate) struct Backlog(Arc<AtomicU64>);

impl BodyVerifier {
    /// For the bytes of an object or a part. The MD5 is left to the store, which computes it for the ETag anyway.
    ///
    /// `claimed` is the checksum in the headers. `wanted` is computed if the client sends none.
    pub(crate) fn of_upload<T>(
        request: &S3Request<T>,
        bytes: Option<u64>,
        claimed: Option<Checksum>,
        wanted: Option<Algorithm>,
    ) -> S3Result<Self> {
        if let Some(memory) = request.extensions.get::<BodyMemory>() {
            memory.stream(0);
        }
        let in_trailer = header::text(&request.headers, "x-amz-trailer")
            .map(|name| Algorithm::parse(name.trim().to_ascii_lowercase().trim_start_matches("x-amz-checksum-")))
            .transpose()?;
        if in_trailer.is_some() && request.trailing_headers.is_none() {
            return Err(s3_error!(InvalidRequest, "a checksum behind the body needs a V4 signature in a header"));
        }
        let in_headers = Algorithm::ALL.into_iter().filter_map(|it| it.find(&request.headers)).count();
        let mut in_link: Vec<_> = header::parameters(&request.uri)
            .filter_map(|(name, value)| Checksum::of_parameter(&name, &value))
            .filter(|checksum| !checksum.is_placeholder() && Some(checksum) != claimed.as_ref())
            .collect();
        if in_headers + in_link.len() + usize::from(in_trailer.is_some()) > 1 {
            return Err(s3_error!(InvalidRequest, "the request has several checksums: send one"));
        }
        let claimed = claimed.or(in_link.pop());
        let sent = in_trailer.or(claimed.as_ref().map(|checksum| checksum.algorithm));
        if let (Some(sent), Some(wanted)) = (sent, wanted)
            && sent != wanted
        {
            return Err(s3_error!(InvalidRequest, "a {} was announced, and a {} sent", wanted.name(), sent.name()));
        }
        Ok(Self {
            bytes_left: bytes,
            md5: None,
            hasher: sent.or(wanted).map(Algorithm::hasher),
            claimed,
            trailers: in_trailer.and(request.trailing_headers.clone()),
            backlog: request.extensions.get().cloned().unwrap_or_default(),
            skipped_text: None,
        })
    }

    /// For an XML document. The checksum in the headers is that of the document only if `has_checksum`.
    pub(crate) fn of_document(headers: &HeaderMap, has_checksum: bool) -> S3Result<Self> {
        let claimed = Algorithm::ALL.into_iter().find_map(|it| it.find(headers)).filter(|_| has_checksum);
        Ok(Self {
            md5: content_md5(headers)?.map(|md5| (Md5::new(), md5)),
            hasher: claimed.as_ref().map(|checksum| checksum.algorithm.hasher()),
            claimed,
            skipped_text: Some(SkippedText::default()),
            ..Self::default()
        })
    }

    /// For bytes from the mesh itself, of which only a checksum is wanted.
    pub(crate) fn of_copy(wanted: Option<Algorithm>) -> Self {
        Self { hasher: wanted.map(Algorithm::hasher), ..Self::default() }
    }

    /// Passes the body on without copying it.
    pub(crate) fn verify(self, body: Body) -> (BoxStream<'static, shoal_types::Result<Bytes>>, BodyVerdict) {
        let step = |(mut verifier, mut body, verdict): (Self, Body, BodyVerdict)| async move {
            let end = match body.next().await.map(|piece| piece.and_then(|bytes| verifier.update(bytes))) {
                Some(Ok(bytes)) => return Ok(Some((bytes, (verifier, body, verdict)))),
                Some(Err(error)) => Err(error),
                None => verifier.finish(),
            };
            let is_good = end.is_ok();
            verdict.with(|slot| *slot = Some(end));
            if is_good { Ok(None) } else { Err(Error::invalid("the body is not what its request says", "")) }
        };
        let verdict = BodyVerdict::default();
        (stream::try_unfold((self, body, verdict.clone()), step).fuse().boxed(), verdict)
    }

    fn update(&mut self, bytes: Bytes) -> S3Result<Bytes> {
        self.backlog.0.store(0, Ordering::Relaxed);
        if let Some(left) = &mut self.bytes_left {
            let too_long = || s3_error!(InvalidRequest, "the body is longer than its request says");
            *left = left.checked_sub(bytes.len() as u64).ok_or_else(too_long)?;
        }
        if let Some(skipped_text) = &mut self.skipped_text {
            skipped_text.check(&bytes)?;
        }
        if let Some((md5, _)) = &mut self.md5 {
            md5.update(&bytes);
        }
        if let Some(hasher) = &mut self.hasher {
            hasher.update(&bytes);
        }
        Ok(bytes)
    }

    fn finish(self) -> S3Result<Option<Checksum>> {
        if let Some(left @ 1..) = self.bytes_left {
            return Err(s3_error!(IncompleteBody, "the last {left} bytes of the body are missing; nothing was stored"));
        }
        if self.md5.is_some_and(|(md5, claimed)| md5.finalize() != claimed) {
            return Err(wrong_md5());
        }
        let Some(checksum) = self.hasher.map(Hasher::finish) else { return Ok(None) };
        if let Some(trailers) = self.trailers {
            let missing = || s3_error!(IncompleteBody, "the checksum behind the body is missing; nothing was stored");
            checksum.verify(&trailers.read(|it| checksum.algorithm.find(it)).flatten().ok_or_else(missing)?)?;
        }
        if let Some(claimed) = self.claimed {
            checksum.verify(&claimed)?;
        }
        Ok(Some(checksum))
    }
}

impl BodyVerdict {
    /// What reading the body has given, and its checksum. Of two errors that of the body is the cause.
    pub(crate) fn conclude<T>(self, read: shoal_types::Result<T>) -> S3Result<(T, Option<Checksum>)> {
        match (self.with(Option::take), read) {
            (Some(Err(error)), _) => Err(error),
            (_, Err(error)) => Err(to_s3(error)),
            (Some(Ok(checksum)), Ok(read)) => Ok((read, checksum)),
            (None, Ok(_)) => Err(to_s3(Error::bug("a body was not read to its end"))),
        }
    }

    /// Why the body was refused, if it was.
    pub(crate) fn take_error(&self) -> Option<S3Error> {
        self.with(|slot| slot.take_if(|end| end.is_err())?.err())
    }

    fn with<T>(&self, work: impl FnOnce(&mut Option<S3Result<Option<Checksum>>>) -> T) -> T {
        work(&mut self.0.lock())
    }
}

impl Backlog {
    /// Counts bytes that s3s reads.
    pub(crate) fn add(&self, bytes: Bytes, memory: Option<&BodyMemory>) -> Result<Bytes, axum::Error> {
        let held_bytes = self.0.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        if let Some(memory) = memory {
            memory.stream(held_bytes as usize);
        }
        if held_bytes > SIGNED_CHUNK_BYTES_MAX {
            let mib = SIGNED_CHUNK_BYTES_MAX >> 20;
            return Err(axum::Error::new(format!("an aws-chunked chunk has at most {mib} MiB: upload in parts")));
        }
        Ok(bytes)
    }
}

/// The body that a client sends.
pub(crate) fn from_client<E: ToString + 'static>(body: impl Stream<Item = Result<Bytes, E>> + Send + 'static) -> Body {
    body.map_err(|error| broken(&error.to_string())).boxed()
}

/// The header `Content-MD5`.
pub(crate) fn content_md5(headers: &HeaderMap) -> S3Result<Option<[u8; 16]>> {
    headers.get("content-md5").map(|value| parse_md5(value.as_bytes())).transpose()
}

pub(crate) fn parse_md5(base64: &[u8]) -> S3Result<[u8; 16]> {
    let md5 = BASE64.decode(base64).ok().and_then(|bytes| bytes.try_into().ok());
    md5.ok_or_else(|| s3_error!(InvalidDigest, "Content-MD5 is not 16 bytes in base64"))
}

pub(crate) fn wrong_md5() -> S3Error {
    s3_error!(BadDigest, "what arrived has another MD5 than Content-MD5 says; nothing was stored")
}

/// The error for a body that could not be read. s3s keeps the types of its errors to itself.
fn broken(cause: &str) -> S3Error {
    if cause.contains("Sha256Mismatch") {
        let message = "what arrived has another SHA-256 than x-amz-content-sha256 says; nothing was stored";
        let mut error = S3Error::with_message(S3ErrorCode::Custom("XAmzContentSHA256Mismatch".into()), message);
        error.set_status_code(StatusCode::BAD_REQUEST);
        error
    } else if cause.contains("SignatureMismatch") {
        s3_error!(SignatureDoesNotMatch, "a chunk of the body has a wrong signature; nothing was stored")
    } else {
        s3_error!(IncompleteBody, "the body broke off, and nothing was stored: {cause}")
    }
}
