//! The sources of a stream. Each finds its next slice, and turns a slice into a step of a plan.

mod delta;
mod files;
mod kafka;
mod located;
mod rate;

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_engine::{DeltaPosition, DeltaSlice};
use shoal_ports::Offsets;
use shoal_spark_plan::{Plan, RelationKind, Settings, unsupported};
use shoal_types::{Error, Result};

use self::delta::DeltaSource;
use self::files::FileSource;
pub(super) use self::files::forget_deleted_files;
use self::kafka::KafkaSource;
pub(super) use self::located::with_located_tables;
use self::rate::RateSource;
use super::context::StreamContext;
use super::trigger::Trigger;

pub(super) enum SourceSpec {
    Files(Box<FileSource>),
    Delta(Box<DeltaSource>),
    Rate(RateSource),
    Kafka(Box<KafkaSource>),
}

/// What a source is, and what has been taken from it.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum SourcePosition {
    /// `seen` has when each file was taken, by its name.
    Files {
        path: String,
        batches: u64,
        seen: BTreeMap<String, i64>,
    },
    Delta {
        table_id: String,
        next: DeltaPosition,
    },
    /// The next row's value and time.
    Rate {
        value: i64,
        time_ms: i64,
    },
    Kafka {
        topics: String,
        offsets: Offsets,
    },
}

/// The input of one micro-batch from one source.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum SourceSlice {
    Files(Vec<String>),
    Delta(DeltaSlice),
    Rate {
        start: i64,
        end: i64,
        time_ms: i64,
        span_ms: i64,
    },
    /// An Arrow stream, which the checkpoint keeps under the name `data`.
    Records {
        data: String,
        #[serde(skip)]
        rows: Bytes,
    },
}

impl SourceSpec {
    /// Checks the options of `readStream`. It makes no request.
    pub(super) fn of(reader: &RelationKind, settings: &Settings) -> Result<Self> {
        let RelationKind::Read(read) = reader else {
            return Ok(Self::Delta(DeltaSource::new(reader, settings)?.into()));
        };
        Ok(match read.format.as_deref().unwrap_or(&settings.default_format) {
            "delta" => Self::Delta(DeltaSource::new(reader, settings)?.into()),
            format @ ("rate" | "rate-micro-batch") => Self::Rate(RateSource::new(read, format)?),
            "kafka" => Self::Kafka(KafkaSource::new(read)?.into()),
            format @ ("socket" | "jdbc" | "iceberg" | "cloudfiles") => {
                let remedy = "streams read files, delta, kafka and rate";
                return Err(unsupported(format_args!("readStream of the format {format}"), remedy));
            }
            _ => Self::Files(FileSource::new(read)?.into()),
        })
    }

    /// Returns a step with the source's columns.
    pub(super) fn as_batch(&self) -> RelationKind {
        match self {
            Self::Files(source) => source.as_batch(),
            Self::Delta(source) => source.reader.clone(),
            Self::Rate(_) => rate::no_rows(),
            Self::Kafka(source) => source.rows(Vec::new()),
        }
    }

    /// Returns where a new query would begin. `stored` is where an earlier run has stopped.
    pub(super) async fn open(
        &mut self,
        context: &StreamContext,
        trigger: Trigger,
        stored: Option<&SourcePosition>,
    ) -> Result<SourcePosition> {
        match self {
            Self::Files(source) => source.open(context, trigger, stored.is_some()).await,
            Self::Delta(source) => source.open(context, trigger).await,
            Self::Rate(source) => Ok(source.open(trigger)),
            Self::Kafka(source) => source.open(context, trigger, stored).await,
        }
    }

    /// Takes what is new, and moves the position behind it.
    pub(super) async fn poll(
        &mut self,
        context: &StreamContext,
        at: &mut SourcePosition,
    ) -> Result<Option<SourceSlice>> {
        match (self, at) {
            (Self::Files(source), SourcePosition::Files { batches, seen, .. }) => {
                Ok(source.poll(context, seen).await?.inspect(|_| *batches += 1))
            }
            (Self::Delta(source), SourcePosition::Delta { table_id, next }) => {
                source.poll(context, table_id, next).await
            }
            (Self::Rate(source), SourcePosition::Rate { value, time_ms }) => Ok(source.poll(value, time_ms)),
            (Self::Kafka(source), SourcePosition::Kafka { offsets, .. }) => source.poll(offsets).await,
            _ => Err(Error::bug("a source has the position of another")),
        }
    }

    /// Returns the step that gives the rows of a slice, or none.
    pub(super) fn step(&self, plan: &mut Plan, slice: Option<&SourceSlice>) -> Result<RelationKind> {
        match (self, slice) {
            (Self::Files(source), Some(SourceSlice::Files(names))) => source.step(plan, names),
            (Self::Files(source), None) => source.step(plan, &[]),
            (Self::Delta(source), Some(SourceSlice::Delta(slice))) => source.step(*slice),
            (Self::Delta(source), None) => source.step(DeltaSlice::default()),
            (Self::Rate(source), Some(&SourceSlice::Rate { start, end, time_ms, span_ms })) => {
                source.step(plan, start..end, time_ms, span_ms)
            }
            (Self::Kafka(source), Some(SourceSlice::Records { rows, .. })) => Ok(source.rows(vec![rows.clone()])),
            (_, None) => Ok(self.as_batch()),
            _ => Err(Error::bug("a source has the slice of another")),
        }
    }
}

impl SourcePosition {
    /// Names the source. A checkpoint is continued only with the same one.
    pub(super) fn description(&self) -> String {
        match self {
            Self::Files { path, .. } => format!("FileStreamSource[{path}]"),
            Self::Delta { table_id, .. } => format!("DeltaSource[{table_id}]"),
            Self::Rate { .. } => "RateStreamV2".into(),
            Self::Kafka { topics, .. } => format!("KafkaV2[Subscribe[{topics}]]"),
        }
    }

    /// The offset in a report of progress.
    pub(super) fn offset(&self) -> serde_json::Value {
        use serde_json::json;
        match self {
            Self::Files { batches, .. } => json!(batches.checked_sub(1).map(|last| json!({ "logOffset": last }))),
            Self::Delta { table_id, next } => json!({
                "sourceVersion": 1, "reservoirId": table_id, "reservoirVersion": next.version,
                "index": next.index as i64 - 1, "isStartingVersion": next.is_snapshot,
            }),
            Self::Rate { value, .. } => json!(value),
            Self::Kafka { topics, offsets } => json!(kafka::offsets_by_topic(topics, offsets)),
        }
    }
}

impl SourceSlice {
    pub(super) fn data(&self) -> Option<String> {
        if let Self::Records { data, .. } = self { Some(data.clone()) } else { None }
    }
}
