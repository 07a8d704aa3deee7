//! The limits of the S3 endpoint. Those on connections are the listener's.

use std::time::Duration;

use shoal_types::Manifest;

/// An object whose chunks have the usual 16 MiB: some 427 GiB.
pub(crate) const OBJECT_BYTES_MAX: u64 = Manifest::CHUNKS_MAX as u64 * (16 << 20);

/// Every part of an upload but the last has this size at least, as at Amazon.
pub(crate) const PART_BYTES_MIN: u64 = 5 << 20;

/// One chunk of an `aws-chunked` body, which is held in memory. Most clients send 64 KiB to 1 MiB.
pub(crate) const SIGNED_CHUNK_BYTES_MAX: u64 = 128 << 20;

/// An XML document, which is held in memory. Enough for 10,000 parts, or 1,000 keys.
pub(crate) const DOCUMENT_BYTES_MAX: usize = 8 << 20;

/// The file of a browser's form, which is held in memory.
pub(crate) const FORM_FILE_BYTES_MAX: u64 = 8 << 20;

/// The other fields of a form together.
pub(crate) const FORM_FIELDS_BYTES_MAX: usize = 64 << 10;

/// The keys in one `DeleteObjects`.
pub(crate) const DELETED_KEYS_MAX: usize = 1_000;

/// The names that one request reads or changes at the same time.
pub(crate) const NAMES_AT_ONCE: usize = 32;

/// How far the clock of a client may be from the peer's.
pub(crate) const CLOCK_SKEW_MAX: Duration = Duration::from_secs(15 * 60);

/// How long a link with a V4 signature may last.
pub(crate) const LINK_TIME_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// How long completing an upload may take before the answer begins, with spaces. Clients wait 30 s or more.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(20);

/// The tags of an object, as at Amazon.
pub(crate) const TAGS_MAX: usize = 10;
pub(crate) const TAG_KEY_CHARS_MAX: usize = 128;
pub(crate) const TAG_VALUE_CHARS_MAX: usize = 256;

/// The CORS rules of a bucket, as at Amazon.
pub(crate) const CORS_RULES_MAX: usize = 100;
pub(crate) const CORS_BYTES_MAX: usize = 64 << 10;
