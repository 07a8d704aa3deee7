//! Lists the operators that may run in a stage, and their names in stage titles.
//!
//! An operator qualifies if each of its partitions depends on one partition of each input, or on a broadcast build
//! side.

use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::datasource::physical_plan::{FileScanConfig, ParquetSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use shoal_arrow::batches::has_dictionary;

/// The distributable operators, each with its word in titles. An empty word is left out.
const KNOWN: &[(&str, &str)] = &[
    ("AggregateExec", "aggregate"),
    ("ClearEquivalencesExec", ""),
    ("ArgumentsExec", "scan"),
    ("ArrangeExec", ""),
    ("BoundedWindowAggExec", "window"),
    ("CoalesceBatchesExec", ""),
    ("CoalescePartitionsExec", ""),
    ("CommitExec", "commit"),
    ("CooperativeExec", ""),
    ("CrossJoinExec", "cross join"),
    ("DataSourceExec", "scan"),
    ("DatabaseScanExec", "scan"),
    ("DatabaseWriteExec", "write"),
    ("DeltaScanExec", "scan"),
    ("EmptyExec", "nothing"),
    ("ExchangeReadExec", "read"),
    ("FilterExec", "filter"),
    ("GlobalLimitExec", "limit"),
    ("GroupTopExec", "top rows"),
    ("HashJoinExec", "join"),
    ("LazyMemoryExec", "series"),
    ("LocalLimitExec", "limit"),
    ("NestedLoopJoinExec", "join"),
    ("PipeExec", "program"),
    ("PlaceholderRowExec", "one row"),
    ("PortionExec", ""),
    ("ProgramExec(combine)", "combine"),
    ("ProgramExec(map)", "map"),
    ("ProgramExec(reduce)", "reduce"),
    ("ProjectionExec", ""),
    ("PublishExec", "publish"),
    ("RecordScanExec", "scan"),
    ("RollupExec", ""),
    ("RulesExec", "rules"),
    ("SortExec", "sort"),
    ("SortExec(TopK)", "top rows"),
    ("SortMergeJoinExec", "join"),
    ("SortPreservingMergeExec", "merge"),
    ("StoreExec", "store"),
    ("UnionExec", "union"),
    ("UnnestExec", "unnest"),
    ("WindowAggExec", "window"),
    ("WriteExec", "write"),
];

/// Checks that a node may be part of a stage. An error gives the reason why not.
pub(super) fn check(node: &dyn ExecutionPlan) -> Result<(), String> {
    let name = node.name();
    if !KNOWN.iter().any(|(known, _)| *known == name) {
        return Err(format!("{name} is not known to be right when it is cut"));
    }
    if node.output_partitioning_count() == 0 {
        return Err(format!("{name} has no partitions"));
    }
    if let Some(source) = node.downcast_ref::<DataSourceExec>() {
        let source = source.data_source();
        let parquet = source
            .downcast_ref::<FileScanConfig>()
            .is_some_and(|config| config.file_source().downcast_ref::<ParquetSource>().is_some());
        if !parquet && source.downcast_ref::<MemorySourceConfig>().is_none() {
            return Err("a source that is neither a table of ours nor values".into());
        }
    }
    let undecided = |join: &HashJoinExec| *join.partition_mode() == PartitionMode::Auto;
    if node.downcast_ref::<HashJoinExec>().is_some_and(undecided) {
        return Err("a join of which the mode was not decided".into());
    }
    if name == "LazyMemoryExec" && node.schema().fields().is_empty() {
        return Err("a generated series of which rows are counted only, which its encoding loses".into());
    }
    if name == "LazyMemoryExec" && node.output_partitioning_count() != 1 {
        return Err("a generated series in several partitions".into());
    }
    if node.schema().fields().iter().any(|field| has_dictionary(field.data_type())) {
        return Err("a column in dictionary encoding".into());
    }
    Ok(())
}

trait Partitions {
    fn output_partitioning_count(&self) -> usize;
}

impl Partitions for dyn ExecutionPlan + '_ {
    fn output_partitioning_count(&self) -> usize {
        self.properties().output_partitioning().partition_count()
    }
}

/// Returns a short title for a stage: its operators from the leaves to the root.
pub(super) fn title(plan: &dyn ExecutionPlan) -> String {
    /// A title has at most this many words. `EXPLAIN` shows the rest.
    const WORDS_MAX: usize = 6;
    let mut words: Vec<&str> = Vec::new();
    collect(plan, &mut words);
    words.dedup();
    if words.len() > WORDS_MAX {
        let left_out = words.len() - WORDS_MAX;
        words.drain(1..=left_out);
        words.insert(1, "…");
    }
    words.join(", ")
}

fn collect<'a>(plan: &'a dyn ExecutionPlan, words: &mut Vec<&'a str>) {
    for child in plan.children() {
        collect(child.as_ref(), words);
    }
    let word = KNOWN.iter().find(|(known, _)| *known == plan.name()).map_or("", |(_, word)| *word);
    if !word.is_empty() {
        words.push(word);
    }
}
