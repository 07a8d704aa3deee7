//! Takes the values that one task gives, and writes them for their next reader.

use serde::Serialize;
use shoal_types::{Fingerprint, Result, TaskReport};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::Value;
use crate::encoding::{CheckedEncoder, encode_json};
use crate::run::{FrameStore, Run, RunWriter};

/// The output of a task: records in buckets, or JSON lines. Its methods block.
pub(crate) struct Output {
    buckets: Vec<RunWriter>,
    is_json: bool,
    report: TaskReport,
    record: Vec<u8>,
    encoder: CheckedEncoder,
}

#[derive(Serialize)]
struct KeyValue<K, V> {
    key: K,
    value: V,
}

impl Output {
    pub(crate) fn new(store: &FrameStore, buckets: u32, is_json: bool) -> Self {
        let buckets: Vec<_> = (0..buckets.max(1)).map(|_| RunWriter::new(store)).collect();
        let report = TaskReport { rows: vec![0; buckets.len()], bytes: vec![0; buckets.len()], ..Default::default() };
        Self { buckets, is_json, report, record: Vec::new(), encoder: CheckedEncoder::default() }
    }

    pub(crate) fn push<T: Value>(&mut self, value: &T) -> Result<()> {
        self.encode(value)?;
        self.write(0)
    }

    /// Adds values that come in no fixed order, sorted by their bytes.
    pub(crate) fn push_sorted<T: Value>(&mut self, values: impl Iterator<Item = T>) -> Result<()> {
        let records = values.map(|value| self.encode(&value).map(|()| self.record.clone()));
        let mut records = records.collect::<Result<Vec<_>>>()?;
        records.sort_unstable();
        records.into_iter().try_for_each(|record| {
            self.record = record;
            self.write(0)
        })
    }

    pub(crate) fn push_pair_to<K: Value, V: Value>(&mut self, bucket: usize, key: &K, value: &V) -> Result<()> {
        if self.is_json {
            self.encode_line(&KeyValue { key, value })?;
        } else {
            self.encode(key)?;
            self.encoder.encode(value, &mut self.record)?;
        }
        self.write(bucket)
    }

    /// Adds a pair to the bucket that the hash of its key's bytes chooses. The output must not be JSON.
    pub(crate) fn push_pair<K: Value, V: Value>(&mut self, key: &K, value: &V) -> Result<()> {
        self.encode(key)?;
        let bucket = if self.buckets.len() == 1 { 0 } else { xxh3_64(&self.record) % self.buckets.len() as u64 };
        self.encoder.encode(value, &mut self.record)?;
        self.write(bucket as usize)
    }

    pub(crate) fn finish(self) -> Result<(Vec<Run>, TaskReport)> {
        Ok((self.buckets.into_iter().map(RunWriter::finish).collect::<Result<_>>()?, self.report))
    }

    fn encode<T: Value>(&mut self, value: &T) -> Result<()> {
        if self.is_json {
            return self.encode_line(value);
        }
        self.record.clear();
        self.encoder.encode(value, &mut self.record)
    }

    fn encode_line<T: Serialize>(&mut self, value: &T) -> Result<()> {
        self.record.clear();
        encode_json(value, &mut self.record)?;
        // SQL reads each line as a row, so each is an object.
        if !self.record.starts_with(b"{") {
            self.record = [b"{\"value\":", &self.record[..], b"}"].concat();
        }
        self.record.push(b'\n');
        Ok(())
    }

    fn write(&mut self, bucket: usize) -> Result<()> {
        let TaskReport { rows, bytes, fingerprint, .. } = &mut self.report;
        rows[bucket] += 1;
        bytes[bucket] += self.record.len() as u64;
        *fingerprint = fingerprint.and(Fingerprint { rows: 1, sum: xxh3_128(&self.record) });
        match self.is_json {
            true => self.buckets[bucket].write(&self.record),
            false => self.buckets[bucket].write_record(&self.record),
        }
    }
}
