//! Reads the record batches of one partition as `read_committed` sees them.
//!
//! The broker sends every batch below the last stable offset, also those of aborted transactions,
//! and lists where each of those begins. One ends with the next control batch of its producer.
//!
//! The records are parsed here because the library reserves memory by the counts that a batch claims.

use std::collections::BTreeSet;
use std::io;

use bytes::{Buf, Bytes};
use kafka_protocol::records::{BatchDecodeInfo, RecordBatchDecoder, TimestampType};
use shoal_ports::{Envelope, Record};

use super::compression::decompress;

/// The base offset and the length, which does not count these.
const PREFIX_BYTES: usize = 12;
const MAGIC_AT: usize = 16;
const LAST_OFFSET_DELTA_AT: usize = 23;
const MAX_TIMESTAMP_AT: usize = 35;
const HEADER_BYTES: usize = 61;

/// The records and headers that one fetch takes of one batch. Each needs far more memory than its bytes.
const ITEMS_MAX: usize = 1 << 17;

/// A transaction that was aborted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AbortedTransaction {
    pub(super) first_offset: i64,
    pub(super) producer: i64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct CommittedRecords {
    pub(super) records: Vec<Record>,
    /// One for each record, without topic and partition.
    pub(super) envelopes: Vec<Envelope>,
    /// Where to read on.
    pub(super) next: u64,
    /// The leader epoch of the last batch that was read.
    pub(super) epoch: Option<i32>,
    /// What could not be read, as a sentence. It is skipped, so that it stops nothing.
    pub(super) lost: Option<String>,
}

/// Reads from offset `from`, until the records take `budget` bytes. A last batch may be cut short.
///
/// A tombstone is a record with an empty payload.
pub(super) fn read(
    mut bytes: Bytes,
    from: u64,
    mut aborted: Vec<AbortedTransaction>,
    budget: &mut usize,
) -> io::Result<CommittedRecords> {
    let mut committed = CommittedRecords { next: from, ..CommittedRecords::default() };
    aborted.sort_unstable();
    let mut aborted = aborted.into_iter().peekable();
    let mut aborting = BTreeSet::new();
    while *budget > 0
        && committed.lost.is_none()
        && let Some(batch) = split_batch(&mut bytes)
    {
        let (header, last) = header(&batch)?;
        while let Some(transaction) = aborted.next_if(|it| it.first_offset <= last.cast_signed()) {
            aborting.insert(transaction.producer);
        }
        if header.control {
            aborting.remove(&header.producer_id);
        }
        let is_hidden = header.control || header.transactional && aborting.contains(&header.producer_id);
        if last < committed.next {
            continue;
        }
        committed.epoch = Some(header.partition_leader_epoch);
        if !is_hidden {
            match add_records(&batch, &header, last, &mut committed, budget) {
                Ok(true) => {}
                Ok(false) => break,
                Err(why) => {
                    committed.lost = Some(format!("offsets {} to {last} cannot be read: {why}", committed.next));
                }
            }
        }
        // Compaction may have removed a batch's last records, or all. Its header still spans them.
        committed.next = last + 1;
    }
    Ok(committed)
}

fn split_batch(bytes: &mut Bytes) -> Option<Bytes> {
    let length = PREFIX_BYTES + bytes.get(8..PREFIX_BYTES)?.get_u32() as usize;
    (length <= bytes.len()).then(|| bytes.split_to(length))
}

/// The header of a batch whose checksum is right, and its last offset.
fn header(batch: &Bytes) -> io::Result<(BatchDecodeInfo, u64)> {
    if batch.len() < HEADER_BYTES || batch[MAGIC_AT] != 2 {
        return Err(io::Error::other("its messages are in a format from before Kafka 0.11"));
    }
    let headers = RecordBatchDecoder::decode_batch_info(&mut batch.clone());
    let header = headers.map_err(|error| io::Error::other(error.to_string()))?.pop().ok_or_else(malformed)?;
    let last = header.min_offset.checked_add((&batch[LAST_OFFSET_DELTA_AT..]).get_i32().into());
    Ok((header, last.and_then(|last| u64::try_from(last).ok()).ok_or_else(malformed)?))
}

/// Returns whether it has come to the end of the batch.
fn add_records(
    batch: &Bytes,
    header: &BatchDecodeInfo,
    last: u64,
    to: &mut CommittedRecords,
    budget: &mut usize,
) -> io::Result<bool> {
    if header.record_count == 0 {
        return Ok(true);
    }
    let (mut plain, mut items) = (decompress(batch.slice(HEADER_BYTES..), header.compression)?, 0);
    *budget = budget.saturating_sub(plain.len());
    for _ in 0..header.record_count {
        if items >= ITEMS_MAX {
            return Ok(false);
        }
        let mut record = sized(&mut plain)?.ok_or_else(malformed)?;
        let (_attributes, time_delta) = (record.try_get_u8()?, varint(&mut record)?);
        let offset = header.min_offset.checked_add(varint(&mut record)?).and_then(|it| u64::try_from(it).ok());
        let offset = offset.filter(|offset| *offset <= last).ok_or_else(malformed)?;
        // A fetch starts with the whole batch that holds its offset.
        if offset < to.next {
            continue;
        }
        let time_ms = match header.timestamp_type {
            TimestampType::Creation => header.min_timestamp.saturating_add(time_delta),
            TimestampType::LogAppend => (&batch[MAX_TIMESTAMP_AT..]).get_i64(),
        };
        let (key, value, mut envelope) = (sized(&mut record)?, sized(&mut record)?, Envelope::default());
        (envelope.key, envelope.is_tombstone, envelope.headers) = (key, value.is_none(), headers(&mut record)?);
        envelope.time_us = time_ms.checked_mul(1000).filter(|_| time_ms >= 0);
        items += 1 + envelope.headers.len();
        *budget = budget.saturating_sub(size_of::<(Record, Envelope)>() + size_of_val(envelope.headers.as_slice()));
        to.records.push(Record { offset, payload: value.unwrap_or_default() });
        to.envelopes.push(envelope);
        to.next = offset + 1;
    }
    Ok(true)
}

fn headers(record: &mut Bytes) -> io::Result<Vec<(String, Option<Bytes>)>> {
    let count = usize::try_from(varint(record)?).ok().filter(|count| *count <= ITEMS_MAX).ok_or_else(malformed)?;
    let mut headers = Vec::with_capacity(count);
    for _ in 0..count {
        let name = sized(record)?.ok_or_else(malformed)?;
        headers.push((String::from_utf8_lossy(&name).into_owned(), sized(record)?));
    }
    Ok(headers)
}

/// Bytes behind their length; `None` for the length -1.
fn sized(bytes: &mut Bytes) -> io::Result<Option<Bytes>> {
    match usize::try_from(varint(bytes)?) {
        Ok(length) if length <= bytes.len() => Ok(Some(bytes.split_to(length))),
        Ok(_) => Err(malformed()),
        Err(_) => Ok(None),
    }
}

/// A zigzag varint, as in Protocol Buffers.
fn varint(bytes: &mut Bytes) -> io::Result<i64> {
    let mut value = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = bytes.try_get_u8()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed());
        }
    }
    Err(malformed())
}

fn malformed() -> io::Error {
    io::Error::other("a record batch is malformed")
}
