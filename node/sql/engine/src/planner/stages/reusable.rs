//! Decides whether the answer of a plan may be reused. What is not listed here is computed each time.

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::logical_expr::Volatility;
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_expr::expressions::Literal;
use shoal_arrow::walk::Walk;
use shoal_tables::snapshot::{FileSnapshot, SnapshotSource};

use super::stage_draft::StageDraft;

/// A plan that scans less is computed about as fast as its answer is found.
const SCANNED_BYTES_MIN: u64 = 1 << 20;

/// The operators without effects, whose rows depend only on their encoding, their inputs and their snapshots.
const PURE_OPERATORS: &[&str] = &[
    "AggregateExec",
    "ArrangeExec",
    "BoundedWindowAggExec",
    "ClearEquivalencesExec",
    "CoalesceBatchesExec",
    "CoalescePartitionsExec",
    "CooperativeExec",
    "CrossJoinExec",
    "DataSourceExec",
    "DeltaScanExec",
    "EmptyExec",
    "ExchangeReadExec",
    "FilterExec",
    "GlobalLimitExec",
    "GroupTopExec",
    "HashJoinExec",
    "LazyMemoryExec",
    "LocalLimitExec",
    "NestedLoopJoinExec",
    "OrderedCoalesceExec",
    "PlaceholderRowExec",
    "ProjectionExec",
    "RecordScanExec",
    "RollupExec",
    "SortExec",
    "SortExec(TopK)",
    "SortMergeJoinExec",
    "SortPreservingMergeExec",
    "UnionExec",
    "UnnestExec",
    "WindowAggExec",
];

/// Whether the stages of a job scan enough, and have only pure operators.
pub(crate) fn is_candidate(stages: &[StageDraft]) -> bool {
    let bytes = stages.iter().map(StageDraft::scanned_bytes).fold(0, u64::saturating_add);
    let is_pure =
        |stage: &StageDraft| matches!(stage.plan.exists(|node| Ok(!PURE_OPERATORS.contains(&node.name()))), Ok(false));
    bytes >= SCANNED_BYTES_MIN && stages.iter().all(is_pure)
}

/// Whether a snapshot names the content of its file. A time, or another store's ETag, may outlast a change.
pub(super) fn is_named_by_content(snapshot: &FileSnapshot) -> bool {
    matches!(snapshot.source, SnapshotSource::Object(_))
}

/// Whether a call gives the same value on any day.
///
/// Spark reads the text `12:30` as a time of today, so a front end's function must parse no timestamps.
pub(crate) fn is_timeless(call: &ScalarFunctionExpr, input: &Schema, is_of_front_end: bool) -> bool {
    let may_parse_timestamps = || {
        let result = Schema::new(vec![Field::new("", call.return_type().clone(), true)]);
        let mut variables = call.args().iter().filter(|argument| argument.downcast_ref::<Literal>().is_none());
        result.flattened_fields().iter().any(|field| matches!(field.data_type(), DataType::Timestamp(..)))
            && variables.any(|argument| !argument.data_type(input).is_ok_and(|it| it.is_primitive()))
    };
    call.fun().signature().volatility == Volatility::Immutable && !(is_of_front_end && may_parse_timestamps())
}
