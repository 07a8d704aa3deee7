//! Reports a micro-batch in the JSON of Spark's `StreamingQueryProgress`.

use arrow::temporal_conversions::timestamp_ms_to_datetime;
use serde_json::{Map, Value as Json, json};

use super::checkpoint::CheckpointEntry;
use super::context::now_ms;
use super::source::SourcePosition;

/// What is noted while a batch runs.
pub(super) struct BatchReport {
    pub began_ms: i64,
    /// Since the poll before.
    gap_ms: i64,
    batch: u64,
    start_offsets: Vec<Json>,
    event_time: Map<String, Json>,
    pub input_rows: Vec<i64>,
    pub states: Vec<Json>,
}

impl BatchReport {
    pub(super) fn begin(entry: &CheckpointEntry, last_poll_ms: Option<i64>) -> Self {
        let (began_ms, watermarks) = (now_ms(), &entry.watermarks);
        let watermark = watermarks.each.first().map(|_| ("watermark".into(), time_text(watermarks.closing).into()));
        // The start of a batch that is repeated is not known any more.
        let start = |position: &SourcePosition| if entry.pending.is_some() { Json::Null } else { position.offset() };
        Self {
            began_ms,
            gap_ms: last_poll_ms.map_or(0, |last| began_ms - last),
            batch: entry.batch,
            start_offsets: entry.positions.iter().map(start).collect(),
            event_time: Map::from_iter(watermark),
            input_rows: vec![0; entry.positions.len()],
            states: Vec::new(),
        }
    }

    pub(super) fn note_event_times(&mut self, times: [i64; 3]) {
        for (name, ms) in ["min", "avg", "max"].into_iter().zip(times) {
            self.event_time.entry(name).or_insert(time_text(ms).into());
        }
    }

    pub(super) fn finish(self, positions: &[SourcePosition], sink: &str) -> Json {
        let duration_ms = (now_ms() - self.began_ms).max(0);
        let with_rows = |mut report: Json, rows: i64| {
            let rate = |ms: i64| json!(if ms > 0 { rows as f64 * 1000.0 / ms as f64 } else { 0.0 });
            (report["numInputRows"], report["inputRowsPerSecond"]) = (json!(rows), rate(self.gap_ms));
            report["processedRowsPerSecond"] = rate(duration_ms);
            report
        };
        let source = |(at, position): (usize, &SourcePosition)| {
            let offsets = json!({
                "description": position.description(), "startOffset": self.start_offsets[at],
                "endOffset": position.offset(), "latestOffset": null, "metrics": {},
            });
            with_rows(offsets, self.input_rows[at])
        };
        let report = json!({
            "timestamp": time_text(self.began_ms), "batchId": self.batch, "batchDuration": duration_ms,
            "durationMs": { "triggerExecution": duration_ms }, "eventTime": self.event_time,
            "stateOperators": self.states, "sources": Vec::from_iter(positions.iter().enumerate().map(source)),
            "sink": { "description": sink, "numOutputRows": -1, "metrics": {} }, "observedMetrics": {},
        });
        with_rows(report, self.input_rows.iter().sum())
    }
}

pub(super) fn time_text(ms: i64) -> String {
    timestamp_ms_to_datetime(ms)
        .map_or_else(|| ms.to_string(), |time| time.format("%Y-%m-%dT%H:%M:%S%.3fZ").to_string())
}
