//! The rows of a Delta table, and then those that are appended to it.

use arrow::datatypes::TimestampMicrosecondType;
use shoal_engine::{BatchLimit, DeltaHead, DeltaPosition, DeltaSlice, RemovalPolicy, StreamRequest};
use shoal_spark_plan::{
    FormatOptions, Plan, Read, RelationKind, Settings, SparkType, StreamStep, spark_error, unsupported,
};
use shoal_types::{Error, QuerySource, Result};

use super::{SourcePosition, SourceSlice};
use crate::streaming::context::StreamContext;
use crate::streaming::options::{StreamOptions, cast_text, illegal_argument, invalid_value};
use crate::streaming::trigger::Trigger;

/// Delta's default.
const USUAL_LIMIT: BatchLimit = BatchLimit { files: 1_000, ..BatchLimit::NONE };

enum Start {
    Snapshot,
    Latest,
    Version(u64),
    Time { ms: i64 },
}

pub(in crate::streaming) struct DeltaSource {
    pub(super) reader: RelationKind,
    start: Start,
    removals: RemovalPolicy,
    limit: BatchLimit,
    /// As the run has found them.
    columns: Vec<String>,
    /// The first version that this run does not read.
    end: u64,
    has_read: bool,
}

impl DeltaSource {
    pub(super) fn new(reader: &RelationKind, settings: &Settings) -> Result<Self> {
        let mut reader = reader.clone();
        let mut options = StreamOptions(std::mem::take(options_of(&mut reader)?));
        let start = match (options.text("startingVersion"), options.text("startingTimestamp")) {
            (None, None) => Start::Snapshot,
            (Some(text), None) if text.eq_ignore_ascii_case("latest") => Start::Latest,
            (Some(text), None) => Start::Version(text.parse().map_err(|_| invalid_value("startingVersion", &text))?),
            (None, Some(text)) => {
                let time = cast_text::<TimestampMicrosecondType>(&text, &SparkType::Timestamp, &settings.time_zone);
                Start::Time { ms: time.ok_or_else(|| invalid_value("startingTimestamp", &text))? / 1000 }
            }
            _ => return Err(illegal_argument("Give either startingVersion or startingTimestamp.")),
        };
        let removals = match [
            options.flag("skipChangeCommits")?,
            options.flag("ignoreChanges")?,
            options.flag("ignoreDeletes")?,
        ] {
            [true, ..] => RemovalPolicy::SkipCommit,
            [_, true, _] => RemovalPolicy::IgnoreChanges,
            [.., true] => RemovalPolicy::IgnoreDeletes,
            _ => RemovalPolicy::Fail,
        };
        let limit = options.limit()?.unwrap_or(USUAL_LIMIT);
        options.allow("readChangeFeed", "false");
        options.allow("failOnDataLoss", "true");
        options_of(&mut reader)?
            .extend(["path", "mergeschema"].iter().filter_map(|name| options.0.remove_entry(*name)));
        options.finish("a stream from a Delta table")?;
        Ok(Self { reader, start, removals, limit, columns: Vec::new(), end: u64::MAX, has_read: false })
    }

    pub(super) async fn open(&mut self, context: &StreamContext, trigger: Trigger) -> Result<SourcePosition> {
        let mut plan = Plan::default();
        let root = plan.add(self.reader.clone())?;
        let bound = context.runner.query(plan, root, None).await?;
        context.runner.fields(&bound).await?;
        self.reader = bound.plan[root].kind.clone();
        options_of(&mut self.reader)?;
        let DeltaHead { table_id, columns, next_version } = self.head(context, None).await?;
        let next = match self.start {
            Start::Snapshot => DeltaPosition { version: next_version - 1, index: 0, is_snapshot: true },
            Start::Latest => DeltaPosition::before(next_version),
            Start::Version(version) if version <= next_version => DeltaPosition::before(version),
            Start::Version(version) => {
                return Err(illegal_argument(format_args!("The table has no version {version}.")));
            }
            Start::Time { ms } => DeltaPosition::before(self.head(context, Some(ms)).await?.next_version),
        };
        (self.columns, self.limit) = (columns, trigger.limit(self.limit));
        self.end = if trigger.is_bounded() { next_version } else { u64::MAX };
        Ok(SourcePosition::Delta { table_id, next })
    }

    pub(super) async fn poll(
        &mut self,
        context: &StreamContext,
        table_id: &str,
        next: &mut DeltaPosition,
    ) -> Result<Option<SourceSlice>> {
        let head = self.head(context, None).await?;
        if head.table_id != table_id || head.next_version < next.version {
            let what = "The table was replaced by another. Start the query with a new checkpoint.";
            return Err(spark_error("DIFFERENT_DELTA_TABLE_READ_BY_STREAMING_SOURCE", what));
        }
        if head.columns != self.columns {
            return Err(spark_error(
                "DELTA_SCHEMA_CHANGED",
                "The table's columns have changed. Start the query again.",
            ));
        }
        let until = DeltaPosition::before(head.next_version.min(self.end));
        if next.version >= until.version {
            return Ok(None);
        }
        let (reader, slice) = (self.source(context)?, DeltaSlice { from: *next, until, removals: self.removals });
        let checks_columns = !std::mem::replace(&mut self.has_read, true);
        *next = context.ask(StreamRequest::CutSlice { reader, slice, limit: self.limit, checks_columns }).await?;
        Ok(Some(SourceSlice::Delta(DeltaSlice { until: *next, ..slice })))
    }

    pub(super) fn step(&self, slice: DeltaSlice) -> Result<RelationKind> {
        let mut reader = self.reader.clone();
        let slice = serde_json::to_string(&slice).map_err(|error| Error::bug(error.to_string()))?;
        options_of(&mut reader)?.insert(StreamStep::DELTA_SLICE_OPTION.into(), slice);
        Ok(reader)
    }

    async fn head(&self, context: &StreamContext, before_ms: Option<i64>) -> Result<DeltaHead> {
        context.ask(StreamRequest::FindVersion { reader: self.source(context)?, before_ms }).await
    }

    fn source(&self, context: &StreamContext) -> Result<QuerySource> {
        context.query_of(&Plan::default(), self.reader.clone())?.to_source()
    }
}

fn options_of(reader: &mut RelationKind) -> Result<&mut FormatOptions> {
    match reader {
        RelationKind::Read(Read { options, .. }) | RelationKind::Table { options, .. } => Ok(options),
        _ => Err(unsupported("readStream of a view", "spark.table reads a temporary view of a stream")),
    }
}
