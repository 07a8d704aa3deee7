//! Objects: names, manifests, and the chunks that they list.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{AppliedRequests, Attributes, BucketName, ChunkId, Error, Live, RegisterOp};

/// The value in the register of a name or of a version. `None` before the first put.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NameValue {
    Object(Manifest),
    /// The object was removed. The nonce tells two concurrent removals apart.
    Tombstone {
        nonce: u64,
    },
    /// An object, and the requests that led to it: appends, and puts with an id.
    Appended {
        manifest: Manifest,
        appends: AppliedRequests,
    },
    /// In a version's register: an old version, and until when it was current (wall
    /// clock, ms since the epoch).
    Noncurrent {
        manifest: Manifest,
        replaced_ms: u64,
    },
    /// The object was removed. The ids of earlier requests, or of the removal, are kept.
    TombstoneWithRequests {
        nonce: u64,
        appends: AppliedRequests,
    },
    /// An object whose put has set the reader's options: see [`Manifest::reading`].
    Told {
        manifest: Manifest,
        reading: String,
        appends: AppliedRequests,
        /// As in [`NameValue::Noncurrent`]; 0 in the register of a name.
        replaced_ms: u64,
    },
    /// A source, a materialized view or a sink, and the ids that were drawn for its changes.
    Live {
        live: Box<Live>,
        appends: AppliedRequests,
    },
    /// An object with attributes.
    Described {
        manifest: Manifest,
        reading: Option<String>,
        attributes: Box<Attributes>,
        appends: AppliedRequests,
        /// As in [`NameValue::Told`].
        replaced_ms: u64,
    },
}

impl NameValue {
    /// The value of a name, or with `replaced_ms` that of a version. Without attributes it is
    /// one that earlier releases read.
    pub fn described(
        manifest: Manifest,
        attributes: Attributes,
        appends: AppliedRequests,
        replaced_ms: Option<u64>,
    ) -> Self {
        match (attributes.is_empty(), replaced_ms) {
            (true, None) => Self::of(manifest, appends),
            (true, Some(replaced_ms)) => Self::former(manifest, replaced_ms),
            (false, _) => Self::Described {
                reading: manifest.reading.clone(),
                manifest,
                attributes: Box::new(attributes),
                appends,
                replaced_ms: replaced_ms.unwrap_or(0),
            },
        }
    }

    /// The value of a name with this object, which these requests led to.
    pub fn of(manifest: Manifest, appends: AppliedRequests) -> Self {
        match manifest.reading.clone() {
            Some(reading) => Self::Told { manifest, reading, appends, replaced_ms: 0 },
            None if appends.is_empty() => Self::Object(manifest),
            None => Self::Appended { manifest, appends },
        }
    }

    /// The value of a version's register.
    pub fn former(manifest: Manifest, replaced_ms: u64) -> Self {
        match manifest.reading.clone() {
            Some(reading) => Self::Told { manifest, reading, appends: AppliedRequests::default(), replaced_ms },
            None => Self::Noncurrent { manifest, replaced_ms },
        }
    }

    /// The object, if there is one, without the reader's options.
    pub fn manifest(&self) -> Option<&Manifest> {
        match self {
            Self::Object(manifest)
            | Self::Appended { manifest, .. }
            | Self::Noncurrent { manifest, .. }
            | Self::Told { manifest, .. }
            | Self::Described { manifest, .. } => Some(manifest),
            Self::Tombstone { .. } | Self::TombstoneWithRequests { .. } | Self::Live { .. } => None,
        }
    }

    /// The object, if there is one, with the reader's options and its attributes.
    pub fn into_object(self) -> Option<(Manifest, Attributes)> {
        match self {
            Self::Object(manifest) | Self::Appended { manifest, .. } | Self::Noncurrent { manifest, .. } => {
                Some((manifest, Attributes::default()))
            }
            Self::Told { manifest, reading, .. } => {
                Some((Manifest { reading: Some(reading), ..manifest }, Attributes::default()))
            }
            Self::Described { manifest, reading, attributes, .. } => {
                Some((Manifest { reading, ..manifest }, *attributes))
            }
            Self::Tombstone { .. } | Self::TombstoneWithRequests { .. } | Self::Live { .. } => None,
        }
    }

    /// Only what an [`ObjectSummary`](crate::ObjectSummary) needs, some 130 bytes. What is no
    /// object becomes a tombstone.
    #[must_use]
    pub fn abridged(self) -> Self {
        let Some((manifest, Attributes { s3_etag, is_folder, .. })) = self.into_object() else {
            return Self::Tombstone { nonce: 0 };
        };
        let manifest = Manifest { chunks: Vec::new(), inline: None, reading: None, ..manifest };
        let attributes = Attributes { s3_etag, is_folder, ..Attributes::default() };
        Self::described(manifest, attributes, AppliedRequests::default(), None)
    }

    /// The chunks that it keeps from garbage collection.
    pub fn chunks(&self) -> impl Iterator<Item = &ChunkRef> {
        let live = if let Self::Live { live, .. } = self { Some(live.chunks()) } else { None };
        self.manifest().into_iter().flat_map(|manifest| &manifest.chunks).chain(live.into_iter().flatten())
    }
}

/// The name of an object: `bucket/key`.
///
/// The bucket is the part before the first `/` ([`BucketName`]). The key is
/// everything after: 1–1024 bytes of UTF-8, no control characters, no empty, `.`
/// or `..` segment.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct ObjectName(String);

impl ObjectName {
    pub const KEY_BYTES_MAX: usize = 1024;

    /// The end of the name of a folder marker.
    const MARKER_END: &str = "/ ";

    /// A name that clients may use.
    pub fn new(text: impl Into<String>) -> Result<Self, Error> {
        Self::try_from(text.into())?.for_clients()
    }

    /// The name for a key of S3, which may end in `/`.
    ///
    /// Such a key stands for a *folder marker*: an object that keeps an empty folder in
    /// existence. Its name is the key and a space, which sorts before all else in the folder.
    pub fn of_key(bucket: &BucketName, key: &str) -> Result<Self, Error> {
        if key.ends_with(Self::MARKER_END) {
            let what = format!("the key '{}' ends in a slash and a space", key.chars().take(120).collect::<String>());
            return Err(Error::invalid(what, "that name is kept for the folder's marker; choose another"));
        }
        Self::new(format!("{bucket}/{key}{}", if key.ends_with('/') { " " } else { "" }))
    }

    /// Whether it is the name that a [folder marker](ObjectName::of_key) has.
    pub fn is_folder_marker(&self) -> bool {
        self.key().ends_with(Self::MARKER_END)
    }

    /// The key from which [`ObjectName::of_key`] makes this name.
    pub fn folder_key(&self) -> &str {
        let key = self.key();
        key.strip_suffix(' ').filter(|_| self.is_folder_marker()).unwrap_or(key)
    }

    /// A name in [the mesh's own bucket](BucketName::SYSTEM).
    pub fn system(key: &str) -> Result<Self, Error> {
        Self::try_from(format!("{}/{key}", BucketName::SYSTEM))
    }

    /// Refuses a name in the mesh's own bucket.
    pub fn for_clients(self) -> Result<Self, Error> {
        self.bucket_name().for_clients()?;
        Ok(self)
    }

    fn check(text: String) -> Result<Self, Error> {
        let complain = |why: &str| {
            Err(Error::Invalid {
                what: format!("'{}' is not an object name: {why}", text.chars().take(120).collect::<String>()),
                hint: "a name is BUCKET/KEY, for example trips/2026/january.parquet".into(),
            })
        };
        let (bucket, key) = text.split_once('/').unwrap_or((&text, ""));
        if let Some(why) = BucketName::complaint(bucket) {
            return complain(why);
        }
        if key.is_empty() {
            return complain("it is a bucket, and has no key");
        }
        if key.len() > Self::KEY_BYTES_MAX {
            return complain("a key has 1 to 1024 bytes");
        }
        if key.chars().any(char::is_control) {
            return complain("a key has no control characters");
        }
        if key.split('/').any(|segment| matches!(segment, "" | "." | "..")) {
            return complain("no segment of a key is empty, '.' or '..'");
        }
        Ok(Self(text))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn bucket(&self) -> &str {
        self.0.split_once('/').map_or("", |(bucket, _)| bucket)
    }

    pub fn bucket_name(&self) -> BucketName {
        BucketName::of_checked(self.bucket())
    }

    pub fn key(&self) -> &str {
        self.0.split_once('/').map_or("", |(_, key)| key)
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TryFrom<String> for ObjectName {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        Self::check(text)
    }
}

impl FromStr for ObjectName {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::new(text)
    }
}

/// The format of an object: how its bytes are read as rows, and where it may be cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    Parquet,
    Csv,
    Json,
    Text,
    /// Anything else: no cut means anything.
    Bytes,
    Avro,
    /// Arrow IPC, file or stream.
    Arrow,
    /// Cut after members where they say how long they are (BGZF).
    Gzip,
    Zstd,
    Bzip2,
}

impl Format {
    /// All of them.
    pub const ALL: &[Self] = &[
        Self::Parquet,
        Self::Csv,
        Self::Json,
        Self::Text,
        Self::Bytes,
        Self::Avro,
        Self::Arrow,
        Self::Gzip,
        Self::Zstd,
        Self::Bzip2,
    ];

    /// By the name's ending: `.parquet`, `.csv`/`.tsv`, `.json`/`.jsonl`/`.ndjson`,
    /// `.txt`/`.log`/`.text`/`.md`, `.avro`, `.arrow`/`.arrows`/`.ipc`/`.feather`;
    /// of what is compressed the compression: `.gz`/`.bgz`/`.tgz`, `.zst`/`.zstd`,
    /// `.bz2`. All else is [`Format::Bytes`]. [`Format::of`] looks at the bytes too.
    pub fn of_name(name: &str) -> Self {
        let lower = name.to_ascii_lowercase();
        match lower.rsplit_once('.').map(|(_, ending)| ending) {
            Some("parquet" | "pq") => Self::Parquet,
            Some("csv" | "tsv") => Self::Csv,
            Some("json" | "jsonl" | "ndjson") => Self::Json,
            Some("txt" | "log" | "text" | "md") => Self::Text,
            Some("avro") => Self::Avro,
            Some("arrow" | "arrows" | "ipc" | "feather") => Self::Arrow,
            Some("gz" | "bgz" | "tgz") => Self::Gzip,
            Some("zst" | "zstd") => Self::Zstd,
            Some("bz2") => Self::Bzip2,
            _ => Self::Bytes,
        }
    }

    /// What separates the fields of a CSV of that name: tabs where it ends in
    /// `.tsv`, else commas.
    pub fn delimiter_of_name(name: &str) -> u8 {
        if name.to_ascii_lowercase().ends_with(".tsv") { b'\t' } else { b',' }
    }

    /// Whether scans take each chunk for whole records, so that chunks must be cut at them.
    pub const fn is_text(self) -> bool {
        matches!(self, Self::Csv | Self::Json | Self::Text)
    }

    /// Whether more bytes at the end extend an object of the format, rather than break it.
    pub const fn grows(self) -> bool {
        match self {
            Self::Csv | Self::Json | Self::Text | Self::Bytes => true,
            // Another member, frame or stream.
            Self::Gzip | Self::Zstd | Self::Bzip2 => true,
            // They end in a footer, or in an end mark, or have a marker of their own between blocks.
            Self::Parquet | Self::Avro | Self::Arrow => false,
        }
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Parquet => "parquet",
            Self::Csv => "csv",
            Self::Json => "json",
            Self::Text => "text",
            Self::Bytes => "bytes",
            Self::Avro => "avro",
            Self::Arrow => "arrow",
            Self::Gzip => "gzip",
            Self::Zstd => "zstd",
            Self::Bzip2 => "bzip2",
        }
    }
}

impl FromStr for Format {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::ALL.iter().copied().find(|format| format.as_str() == text).ok_or_else(|| {
            let all: Vec<&str> = Self::ALL.iter().map(|format| format.as_str()).collect();
            Error::invalid(
                format!("'{}' is not a format", text.chars().take(40).collect::<String>()),
                format!("the formats are {}", all.join(", ")),
            )
        })
    }
}

/// The version of an object.
///
/// After a put, or an append to an object whose content was available as a whole: the BLAKE3
/// hash of all its bytes, in hex. After an append to a longer one: `HASH-N`, where `HASH` is
/// over the ETag before and the hash of the appended bytes, and `N` is the number of appends
/// since the put. An append reads only the last chunk, so the hash of the whole is not known.
/// Like S3's ETag of a multipart upload, that is no hash of the content
/// ([`Etag::content_hash`]): equal contents may have different ETags, but equal ETags always
/// mean equal contents.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Etag(pub String);

impl Etag {
    /// The ETag after append number `appends`, of bytes with this BLAKE3 hash.
    pub fn of_append(before: &Self, appended: &[u8; 32], appends: u64) -> Self {
        let mut hash = blake3::Hasher::new();
        hash.update(&(before.0.len() as u64).to_le_bytes()).update(before.0.as_bytes()).update(appended);
        Self(format!("{}-{appends}", hash.finalize().to_hex()))
    }

    /// The ETag of content that was joined from `parts` parts, which have these chunks.
    pub fn of_parts(chunks: &[ChunkRef], parts: usize) -> Self {
        let mut hash = blake3::Hasher::new_derive_key("shoal etag of parts");
        for chunk in chunks {
            hash.update(chunk.id.as_bytes());
        }
        Self(format!("{}-{parts}", hash.finalize().to_hex()))
    }

    /// The BLAKE3 hash of the content, in hex, if this is one.
    pub fn content_hash(&self) -> Option<&str> {
        (!self.0.contains('-')).then_some(&self.0)
    }
}

impl fmt::Display for Etag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A chunk as a manifest lists it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkRef {
    pub id: ChunkId,
    pub bytes: u32,
}

impl ChunkRef {
    /// In a frame: the id and its length, and the bytes as a varint.
    const ENCODED_BYTES_MAX: usize = 32 + 1 + 5;
}

/// An object: an ordered list of chunks whose concatenation is its bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub bytes: u64,
    pub etag: Etag,
    /// The MD5 of the content, in hex, if the put asked for it. It costs more than everything
    /// else that a put computes. An append removes it.
    #[serde(with = "empty_is_none")]
    pub md5: Option<String>,
    pub format: Format,
    /// Wall-clock time of the put, in ms since the epoch. For people only.
    pub modified_ms: u64,
    pub chunks: Vec<ChunkRef>,
    /// The content of a short object, which has no chunks. Every object of at most
    /// [`Manifest::INLINE_BYTES_MAX`] bytes has it.
    pub inline: Option<Bytes>,
    /// The reader's options that the put set for a CSV, JSON or text file, in the words of SQL:
    /// `delim => ';', header => false`. They are no part of an encoded manifest, but stand
    /// beside it in the value of the name.
    #[serde(skip)]
    pub reading: Option<String>,
}

impl Manifest {
    /// Objects up to this size live in their manifest.
    pub const INLINE_BYTES_MAX: usize = 3 * 1024;

    /// The longest [`Manifest::reading`].
    pub const READING_BYTES_MAX: usize = 1000;

    /// The most chunks of an object. So many fit into the register of its name, with everything
    /// else there. With chunks of the usual length that is some 427 GiB.
    pub const CHUNKS_MAX: usize = (RegisterOp::VALUE_BYTES_MAX - Self::REST_BYTES_MAX) / ChunkRef::ENCODED_BYTES_MAX;

    /// An upper bound for the rest of a name's value, mostly the remembered requests.
    const REST_BYTES_MAX: usize = 4 << 10;

    /// Checks that an object can have this number of chunks.
    ///
    /// # Errors
    /// [`Error::Invalid`], with what to do instead.
    pub fn check_chunks(chunks: usize) -> Result<(), Error> {
        if chunks <= Self::CHUNKS_MAX {
            return Ok(());
        }
        Err(Error::invalid(
            format!("an object has at most {} chunks, and this one has more", Self::CHUNKS_MAX),
            "put it as several objects, under one prefix",
        ))
    }

    /// Each chunk with the offset at which it begins.
    pub fn offsets(&self) -> impl Iterator<Item = (u64, &ChunkRef)> {
        self.chunks.iter().scan(0u64, |at, chunk| {
            let start = *at;
            *at += u64::from(chunk.bytes);
            Some((start, chunk))
        })
    }
}

/// On disk and on the wire an empty string stands for `None`.
mod empty_is_none {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(text: &Option<String>, serializer: S) -> Result<S::Ok, S::Error> {
        text.as_deref().unwrap_or_default().serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
        Ok(Some(String::deserialize(deserializer)?).filter(|text| !text.is_empty()))
    }
}

/// A line of `shoal ls`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectEntry {
    pub name: ObjectName,
    pub manifest: Manifest,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Ballot, LayoutId, MeshId, PeerId, PrepareReply, RegisterEntry, RegisterKey, RegisterReply, Request, RequestId,
        Response, wire,
    };

    #[test]
    fn names_that_could_escape_or_confuse_are_refused() {
        for bad in ["", "x", "/x", "b/", "b//x", "b/../x", "b/./x", "../x", "b/a\nb", "b c/x", "b/x/"] {
            assert!(ObjectName::new(bad).is_err(), "{bad:?}");
        }
        let name = ObjectName::new("trips/2026/a b.parquet").unwrap();
        // Nor are they read from a frame.
        assert_eq!(wire::decode::<ObjectName>(&wire::encode(&name).unwrap()).unwrap(), name);
        assert!(wire::decode::<ObjectName>(&wire::encode(&"b/../x").unwrap()).is_err());
        assert_eq!((name.bucket(), name.key()), ("trips", "2026/a b.parquet"));
    }

    #[test]
    fn the_marker_of_a_folder_sorts_before_all_else_in_it() {
        let of = |key| ObjectName::of_key(&"b".parse().unwrap(), key);
        let keys = ["a", "a.", "a/", "a/ x", "a/!", "a/b/", "a0"];
        let names = keys.map(|key| of(key).unwrap());
        assert!(names.is_sorted() && names.iter().map(ObjectName::folder_key).eq(keys));
        assert!(!of(" ").unwrap().is_folder_marker());
        for bad in ["", "/", "a//", "a/ "] {
            assert!(of(bad).is_err(), "{bad:?}");
        }
    }

    /// Of a bucket it was said that it has none.
    #[test]
    fn what_a_name_lacks_is_said() {
        for (bad, why) in
            [("b", "it is a bucket, and has no key"), ("b/", "has no key"), ("/x", "a bucket has 1 to 63")]
        {
            let error = ObjectName::new(bad).unwrap_err();
            assert!(error.to_string().contains(why) && error.hint().contains("BUCKET/KEY"), "{bad}: {error}");
        }
    }

    #[test]
    fn an_md5_that_is_not_there_takes_a_byte_and_reads_back_as_none() {
        let manifest = |md5: Option<&str>| Manifest {
            bytes: 0,
            etag: Etag(String::new()),
            md5: md5.map(str::to_owned),
            format: Format::Bytes,
            modified_ms: 0,
            chunks: Vec::new(),
            inline: None,
            reading: None,
        };
        let [with, without] = [manifest(Some("ab")), manifest(None)];
        let bytes = [&with, &without].map(|manifest| wire::encode(manifest).unwrap());
        assert_eq!(bytes[0].len(), bytes[1].len() + 2);
        assert_eq!(bytes.map(|bytes| wire::decode::<Manifest>(&bytes).unwrap()), [with, without]);
    }

    /// Without a bound, the acceptor of the peer that put an object of 500 GiB kept a value
    /// that fits no frame. The name was unreadable from then on, and no layout change could
    /// finish.
    #[test]
    fn a_manifest_of_as_many_chunks_as_there_may_be_fits_a_frame_with_all_that_goes_with_it() {
        let appends =
            (0..200).fold(AppliedRequests::default(), |appends, n| appends.and(RequestId::from_bytes([n; 16])));
        let appends = (0..200).fold(appends, |appends, n| appends.put_by(Some(RequestId::drawn(n))));
        let manifest = Manifest {
            bytes: u64::MAX,
            etag: Etag::of_append(&Etag("a".repeat(64)), &[1; 32], u64::MAX),
            md5: Some("a".repeat(32)),
            format: Format::Bzip2,
            modified_ms: u64::MAX,
            chunks: vec![ChunkRef { id: ChunkId::from_bytes([255; 32]), bytes: u32::MAX }; Manifest::CHUNKS_MAX],
            inline: None,
            reading: None,
        };
        let told = Manifest { reading: Some("x".repeat(Manifest::READING_BYTES_MAX)), ..manifest.clone() };
        let name = ObjectName::new(format!("{}/{}", "b".repeat(63), "k".repeat(ObjectName::KEY_BYTES_MAX))).unwrap();
        let ballot = Ballot { counter: u64::MAX, proposer: PeerId::from_bytes([255; 32]) };
        let layout = LayoutId { mesh: MeshId::from_bytes([255; 16]), version: u64::MAX };
        for value in [
            NameValue::of(told, appends.clone()),
            NameValue::Appended { manifest: manifest.clone(), appends },
            NameValue::Noncurrent { manifest, replaced_ms: u64::MAX },
        ] {
            let value = wire::encode(&value).unwrap();
            assert!(value.len() <= RegisterOp::VALUE_BYTES_MAX, "{}", value.len());
        }
        let value = Some(Bytes::from(vec![0; RegisterOp::VALUE_BYTES_MAX]));
        let key = RegisterKey::Version(name, u64::MAX);
        let op = RegisterOp::Accept { ballot, value: value.clone() };
        let promised = PrepareReply::Promised { accepted: ballot, value: value.clone() };
        let entry = RegisterEntry { key: key.clone(), promised: ballot, accepted: ballot, value: value.clone() };
        for frame in [
            wire::encode(&Request::Register { layout, key, op }).unwrap(),
            answer(Response::Register(RegisterReply::Prepare(promised))),
            answer(Response::Register(RegisterReply::Read { accepted: ballot, value })),
            answer(Response::Entries { entries: vec![entry], more: true }),
        ] {
            assert!(frame.len() <= wire::FRAME_BYTES_MAX, "{}", frame.len());
        }
        assert!(Manifest::check_chunks(Manifest::CHUNKS_MAX).is_ok());
        assert!(Manifest::check_chunks(Manifest::CHUNKS_MAX + 1).unwrap_err().hint().contains("several objects"));
    }

    fn answer(response: Response) -> Bytes {
        wire::encode(&Ok::<_, Error>(response)).unwrap()
    }

    #[test]
    fn the_etag_of_an_append_is_no_hash_of_the_content_and_tells_what_went_before() {
        let (one, other) = (Etag("a".repeat(64)), Etag("b".repeat(64)));
        let hash = blake3::hash(b"x");
        let appended = Etag::of_append(&one, hash.as_bytes(), 3);
        assert!(appended.0.ends_with("-3") && appended.content_hash().is_none());
        assert_eq!(one.content_hash(), Some(one.0.as_str()));
        assert_ne!(appended, Etag::of_append(&other, hash.as_bytes(), 3));
        assert_ne!(appended, Etag::of_append(&one, blake3::hash(b"y").as_bytes(), 3));
    }

    #[test]
    fn a_format_follows_the_name() {
        for format in Format::ALL {
            assert_eq!(format.as_str().parse(), Ok(*format));
        }
        assert!("xls".parse::<Format>().unwrap_err().hint().contains("parquet"));
        assert_eq!(Format::of_name("a/B.PARQUET"), Format::Parquet);
        assert_eq!(Format::of_name("a/b.csv"), Format::Csv);
        assert_eq!(Format::of_name("a/b.csv.gz"), Format::Gzip);
        assert_eq!(Format::of_name("README"), Format::Bytes);
    }
}
