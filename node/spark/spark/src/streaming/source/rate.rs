//! Numbered rows, so many each second (`rate`) or each batch (`rate-micro-batch`).

use std::ops::Range;

use shoal_spark_plan::{Expression, Plan, Read, RelationKind, SparkType, StructField, unsupported};
use shoal_types::Result;

use super::{SourcePosition, SourceSlice};
use crate::streaming::context::now_ms;
use crate::streaming::options::{StreamOptions, illegal_argument};
use crate::streaming::plan_edits::{call, long};
use crate::streaming::trigger::Trigger;

pub(in crate::streaming) struct RateSource {
    rows: i64,
    /// For `rate-micro-batch`: the first batch's time, and the step to the next.
    batch_times_ms: Option<(i64, i64)>,
    partitions: u32,
    polls_left: u64,
}

impl RateSource {
    pub(super) fn new(read: &Read, format: &str) -> Result<Self> {
        if read.schema.is_some() {
            return Err(unsupported(format_args!("a schema for the format {format}"), "it has timestamp and value"));
        }
        let mut options = StreamOptions(read.options.clone());
        let (rows, batch_times_ms) = if format == "rate" {
            (options.positive("rowsPerSecond")?.unwrap_or(1), None)
        } else {
            let rows =
                options.positive("rowsPerBatch")?.ok_or_else(|| illegal_argument("Give the option rowsPerBatch."))?;
            let step_ms = options.parsed::<u32>("advanceMillisPerBatch")?.unwrap_or(1000);
            (rows, Some((options.parsed("startTimestamp")?.unwrap_or(0), step_ms.into())))
        };
        let partitions = options.positive("numPartitions")?.unwrap_or(1) as u32;
        options.allow("rampUpTime", "0s");
        options.allow("rampUpTime", "0");
        options.finish(format).map(|()| Self { rows: rows as i64, batch_times_ms, partitions, polls_left: u64::MAX })
    }

    pub(super) fn open(&mut self, trigger: Trigger) -> SourcePosition {
        self.polls_left = if trigger.is_bounded() { 1 } else { u64::MAX };
        SourcePosition::Rate { value: 0, time_ms: self.batch_times_ms.map_or_else(now_ms, |(first, _)| first) }
    }

    pub(super) fn poll(&mut self, value: &mut i64, next_ms: &mut i64) -> Option<SourceSlice> {
        let is_first = matches!(self.polls_left, 1 | u64::MAX) && *value == 0;
        self.polls_left = self.polls_left.checked_sub(1)?;
        let seconds = (now_ms().saturating_sub(*next_ms) / 1000).max(0);
        let (rows, span_ms, step_ms) = match self.batch_times_ms {
            Some((_, step_ms)) => (self.rows, 0, step_ms),
            None => (self.rows.saturating_mul(seconds), seconds * 1000, seconds * 1000),
        };
        let (start, time_ms) = (*value, *next_ms);
        (*value, *next_ms) = (start.saturating_add(rows), time_ms.saturating_add(step_ms));
        // Spark's first batch is empty.
        (rows > 0 || is_first).then_some(SourceSlice::Rate { start, end: *value, time_ms, span_ms })
    }

    pub(super) fn step(&self, plan: &mut Plan, values: Range<i64>, time_ms: i64, span_ms: i64) -> Result<RelationKind> {
        let Range { start, end } = values;
        let input = plan.add(RelationKind::Range { start, end, step: 1, partitions: Some(self.partitions) })?;
        let (value, row_ms) = (Expression::column("id"), call("/", [long(span_ms), long((end - start).max(1))]));
        let offset = call("round", [call("*", [call("-", [value.clone(), long(start)]), row_ms])]);
        let time = call("timestamp_millis", [call("+", [offset.cast(SparkType::Long), long(time_ms)])]);
        Ok(RelationKind::Project { input, expressions: vec![time.alias("timestamp"), value.alias("value")] })
    }
}

pub(super) fn no_rows() -> RelationKind {
    let schema = vec![StructField::new("timestamp", SparkType::Timestamp), StructField::new("value", SparkType::Long)];
    RelationKind::Local { streams: Vec::new(), schema: Some(schema) }
}
