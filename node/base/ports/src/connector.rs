//! Other systems as the input of a source and as the output of a sink.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use shoal_types::Result;

/// Reads records from brokers and writes rows to them, where the peer's owner allows it.
///
/// It keeps no position and retries little. After any error the caller drops the reader or
/// writer, waits, and opens another at the position in the register. No error holds a secret.
/// The futures may be polled on any runtime.
pub trait Connector: Send + Sync {
    /// Whether the options are complete, known and well formed. It makes no request.
    fn check(&self, endpoint: &Endpoint, direction: Direction) -> Result<()>;

    /// Whether this peer's owner allows it to dial the endpoint. It makes no request.
    fn check_allowed(&self, endpoint: &Endpoint, direction: Direction) -> Result<()>;

    /// Reads on from these positions. With none at all it starts where the options say.
    fn read(&self, endpoint: &Endpoint, from: Offsets) -> BoxFuture<'static, Result<Box<dyn RecordReader>>>;

    /// Tells where all sources are that have one [`Endpoint::SLOT`], before one is read and every few seconds after.
    /// The other system must keep what any of them has yet to read.
    fn keep_log_for(&self, _sources: &[(Endpoint, Offsets)]) {}

    /// Measures [`Fetch::RETAINED_BYTES`] for a source that cannot be read.
    fn retained_bytes(&self, _source: &Endpoint) -> BoxFuture<'static, Result<Option<u64>>> {
        Box::pin(async { Ok(None) })
    }

    fn write(&self, endpoint: &Endpoint) -> BoxFuture<'static, Result<Box<dyn RowWriter>>>;

    /// Asks the other system whether a source that is about to be created can work. It changes nothing there.
    fn verify(&self, _source: &Endpoint) -> BoxFuture<'static, Result<()>> {
        Box::pin(async { Ok(()) })
    }

    /// Removes what the other system keeps for a source that has been dropped. Its reader may still be open.
    /// An error says what is left, and how to remove it.
    fn release(&self, _source: &Endpoint) -> BoxFuture<'static, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Into a source.
    In,
    /// Out of a sink.
    Out,
}

/// The other end of one source or sink.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The same on every peer, and another one for a name that is dropped and created again.
    pub id: String,
    /// The kind: `kafka`, `nats`, `mqtt`, `postgres` or `http`.
    pub connector: String,
    /// The options of the statement that are the connector's, with names in lower case.
    pub options: BTreeMap<String, String>,
}

impl Endpoint {
    /// The option in which a `postgres` source gets its columns: a JSON array of `[name, SQL type, is in the key]`.
    pub const COLUMNS: &str = "#columns";

    /// The option with the id of the replication slot that a `postgres` source shares. All such are read in one peer.
    pub const SLOT: &str = "#slot";

    /// At [`Connector::release`], the tables of the sources that keep that slot, as a JSON array. Absent if none does.
    pub const OTHER_TABLES: &str = "#other tables";
}

/// For each partition, the offset of the next record to read.
pub type Offsets = BTreeMap<String, u64>;

/// Reads no further ahead than one [`FetchedRecords`], so a slow caller slows the reading down.
pub trait RecordReader: Send {
    /// The next records, some MiB at most. It returns within about a second, with none if need be.
    /// Dropping the future spoils the reader.
    fn fetch(&mut self) -> BoxFuture<'_, Result<Fetch>>;

    /// Says that all records fetched so far are stored. A broker that keeps the position itself
    /// may now forget them.
    fn acknowledge(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

/// What one fetch has brought.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Fetch {
    pub partitions: FetchedRecords,
    /// One for each record, in their order.
    pub envelopes: Vec<Envelope>,
    /// What the next reader needs beside offsets, such as a topic's id. Each key begins with [`Fetch::NOTE`].
    /// They are stored with the offsets, in the place of all earlier notes, and [`Connector::read`] gets both.
    pub notes: Offsets,
    /// Whether the source's rows no longer count, as after a `TRUNCATE`. They are deleted before these records.
    pub starts_anew: bool,
    /// Whether these records begin a copy of all rows, of which the source may have most.
    pub repeats_rows: bool,
    /// Why the reader has long been waiting, as a sentence. The source shows it as its error, and keeps the reader.
    pub obstacle: Option<String>,
    /// Whether the reader has heard nothing since the last fetch, and only repeats that. It clears no failure.
    pub is_waiting: bool,
}

impl Fetch {
    pub const NOTE: char = '#';

    /// The note with the bytes that a server keeps only for this reader.
    pub const RETAINED_BYTES: &str = "#retained";
}

impl From<FetchedRecords> for Fetch {
    fn from(partitions: FetchedRecords) -> Self {
        let envelopes = vec![Envelope::default(); partitions.iter().map(|it| it.records.len()).sum()];
        Self { partitions, envelopes, ..Self::default() }
    }
}

/// What a broker has of a record beside its payload.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Envelope {
    /// Or the subject.
    pub topic: Option<Arc<str>>,
    pub partition: Option<i32>,
    pub key: Option<Bytes>,
    /// In µs since the epoch.
    pub time_us: Option<i64>,
    pub headers: Vec<(String, Option<Bytes>)>,
    /// Whether it has no payload at all, which deletes its key.
    pub is_tombstone: bool,
    /// What the source's schema registry has under the id with which the key begins.
    pub key_schema: Option<Arc<WriterSchema>>,
    /// The same for the payload.
    pub value_schema: Option<Arc<WriterSchema>>,
}

/// A schema from a registry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WriterSchema {
    /// `AVRO`, `JSON` or `PROTOBUF`.
    pub language: String,
    pub text: String,
    /// The schemas that it refers to, each after those that it refers to itself.
    pub references: Vec<String>,
}

impl WriterSchema {
    /// Splits what begins with a zero and a schema's id, as Confluent's serializers write it.
    pub fn split_id(framed: &[u8]) -> Option<(u32, &[u8])> {
        let (id, rest) = framed.strip_prefix(&[0])?.split_first_chunk()?;
        Some((u32::from_be_bytes(*id), rest))
    }
}

/// Every partition that the reader knows, also those without new records.
pub type FetchedRecords = Vec<PartitionRecords>;

/// What one fetch has brought of one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionRecords {
    pub partition: String,
    /// By rising offset, all below `next`. Offsets may have gaps.
    pub records: Vec<Record>,
    /// Where to read on. It may move without a record.
    pub next: u64,
    /// How many offsets the broker has beyond `next`; at least 1 if that is not known.
    pub behind: u64,
    /// Set if the broker no longer had the offsets before `records`: what was lost, as a sentence.
    pub lost: Option<String>,
}

/// One message: any number of rows in the source's format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub offset: u64,
    pub payload: Bytes,
}

pub trait RowWriter: Send {
    /// Returns when the other system has taken all rows. After an error it may have any of them.
    ///
    /// `rows` is an Arrow IPC stream of whole appends in the order of the log, with the hidden
    /// columns. A row's id is made of the endpoint's id, its append and its place in that.
    fn deliver(&mut self, rows: Bytes) -> BoxFuture<'_, Result<()>>;

    /// After an error: how many rows the other system has not confirmed, if this writer can go on.
    /// The caller then keeps it and delivers the same rows again, of which it sends only those.
    fn unconfirmed_rows(&self) -> Option<usize> {
        None
    }

    /// Whether the other system refuses all writers of this sink that were opened before this one.
    fn fences(&self) -> bool {
        false
    }
}

/// Appends of a live name that are to be added to a Delta table. See [`Compute::plan_delivery`](crate::Compute::plan_delivery).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableDelivery {
    /// The table's folder.
    pub table: String,
    /// The name under which the table's log records how far the sink is.
    pub sink: String,
    pub input: String,
    /// The rows are those with `after < _append <= until`.
    pub after: u64,
    pub until: u64,
}
