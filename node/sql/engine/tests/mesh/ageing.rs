//! Lets time pass for tables, by moving the times in their logs back. The Delta kernel has no clock to set.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use arrow::array::{ArrayRef, AsArray, RecordBatch, StructArray};
use arrow::datatypes::Int64Type;
use bytes::Bytes;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReader;
use serde_json::Value;

use super::Mesh;

const TIMES: [&str; 3] = ["timestamp", "modificationTime", "deletionTimestamp"];

impl Mesh {
    /// Makes all commits so much older. An engine that has kept a table still waits for its own clock.
    pub(crate) fn age_tables(&self, ms: i64) {
        for name in self.names().into_iter().filter(|name| name.contains("/_delta_log/0")) {
            let content = self.objects.content(&self.objects.files.lock()[&name]);
            let aged = if name.ends_with(".json") { aged_entry(&content, ms) } else { aged_checkpoint(content, ms) };
            self.objects.put(&name, aged);
        }
    }

    pub(crate) fn stored_bytes(&self) -> u64 {
        self.objects.files.lock().values().map(|manifest| manifest.bytes).sum()
    }

    /// The names that listings have returned since the last call.
    pub(crate) fn take_listed(&self) -> usize {
        self.objects.listed.swap(0, SeqCst)
    }
}

fn aged_entry(content: &[u8], ms: i64) -> Vec<u8> {
    let mut aged = String::new();
    for line in serde_json::Deserializer::from_slice(content).into_iter::<Value>() {
        let mut line = line.unwrap();
        for action in line.as_object_mut().unwrap().values_mut() {
            for key in TIMES {
                if let Some(time) = action[key].as_i64() {
                    action[key] = (time - ms).into();
                }
            }
        }
        aged.push_str(&format!("{line}\n"));
    }
    aged.into_bytes()
}

fn aged_checkpoint(content: Bytes, ms: i64) -> Vec<u8> {
    let batches: Vec<_> = ParquetRecordBatchReader::try_new(content, 8_192).unwrap().map(Result::unwrap).collect();
    let mut writer = ArrowWriter::try_new(Vec::new(), batches[0].schema(), None).unwrap();
    for batch in batches {
        writer.write(&RecordBatch::from(aged_struct(batch.into(), ms))).unwrap();
    }
    writer.into_inner().unwrap()
}

fn aged_struct(array: StructArray, ms: i64) -> StructArray {
    let (fields, columns, nulls) = array.into_parts();
    let mut aged = Vec::<ArrayRef>::new();
    for (field, column) in fields.iter().zip(columns) {
        if let Some(inner) = column.as_struct_opt() {
            aged.push(Arc::new(aged_struct(inner.clone(), ms)));
        } else if TIMES.contains(&field.name().as_str()) {
            aged.push(Arc::new(column.as_primitive::<Int64Type>().unary::<_, Int64Type>(|time| time.wrapping_sub(ms))));
        } else {
            aged.push(column);
        }
    }
    StructArray::new(fields, aged, nulls)
}
