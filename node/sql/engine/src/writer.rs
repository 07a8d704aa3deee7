//! Writes the rows of a query into files, and makes them visible at once.
//!
//! ```text
//! CommitExec                      one task: names the files, then writes the table's next log entry
//!   CoalescePartitionsExec
//!     WriteExec                   a task for each partition: stores files, which have no names yet
//!       SortExec                  ┐ for a partitioned table: each value goes to one task,
//!         RepartitionExec         ┘ which has one file open at a time
//!           RulesExec             for a table with rules or a change data feed
//!             query
//! ```
//!
//! Files without a name are given up with their job, so a statement that fails leaves nothing. A table in another
//! store is the exception: its files are written in place. See `docs/design/writes.md`.

mod change_data;
mod commit;
mod compressor;
mod encoder;
mod exec;
mod files;
mod folder;
mod identity;
mod in_place;
pub(crate) mod keep;
mod lines;
mod physical_names;
mod returned_rows;
mod row_files;
mod row_merge;
mod rules_step;
mod text_views;

use std::num::NonZeroU64;
use std::sync::Arc;

use arrow::compute::SortOptions;
use datafusion::common::Result as DfResult;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{LexOrdering, Partitioning, PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use serde::{Deserialize, Serialize};
use shoal_delta::{FileTuning, Transaction};
use shoal_exec::programs::ProgramRunner;

pub(crate) use self::commit::{RowCounts, change_summary};
pub(crate) use self::encoder::FileFormat;
pub(crate) use self::exec::{WriteExec, WriteStep};
pub(crate) use self::folder::FolderMode;
pub(crate) use self::identity::{NumberedColumn, always_generated};
pub(crate) use self::row_merge::merge_rows;
pub(crate) use self::rules_step::JudgedRows;
use self::rules_step::RulesStep;
use crate::keys::RelatedNames;
use crate::operators::arrange::has_fixed_partitions;
use crate::session::values::read_partitions::{PartitionCondition, ReadPartitions};
use crate::session::values::row_rules::RowRules;

/// The rows of a partitioned table are spread over at most this many tasks.
const PARTITIONED_WRITERS_MAX: usize = 64;

/// All that a job needs to write its rows.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct WritePlan {
    pub files: FileLayout,
    pub destination: WriteDestination,
    /// Whether one task writes all rows of a table without partitions.
    pub is_gathered: bool,
    pub rules: RowRules,
    pub judged: JudgedRows,
    /// The query's column that orders the rows of each partition. Only a write without rules has one.
    pub order: Option<usize>,
    pub numbered: Vec<NumberedColumn>,
    /// For a table with keys, the folder that its name stands for, and the tables that its check may open.
    pub keys: (String, RelatedNames),
}

/// How rows become files.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct FileLayout {
    pub folder: String,
    /// The columns that are written, with the partition columns, encoded.
    pub schema: Vec<u8>,
    /// The same with the names and field ids that a table's files have.
    pub physical_schema: Option<Vec<u8>>,
    /// For each of them the query's column that it takes, or none for its default.
    pub sources: Vec<Option<usize>>,
    /// The query's column that holds each row's [`RowAction`](shoal_sql::RowAction). Without it all are inserted.
    pub action: Option<usize>,
    /// The columns whose values name folders, and which are not in the files.
    pub partition_columns: Vec<usize>,
    pub format: FileFormat,
    pub names: FileNames,
    /// A file has at most this many rows.
    pub rows_max: Option<NonZeroU64>,
    /// Whether changed rows also go into the files of a change data feed.
    pub records_changes: bool,
    /// Whether they are also in the answer.
    pub returns_changes: bool,
    /// For each column of a table, the length up to which its texts get spaces.
    pub padded_lengths: Vec<Option<u32>>,
    /// Whether a value that would change in its column fails the write.
    pub is_exact: bool,
    pub tuning: FileTuning,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum FileNames {
    /// Parts whose names hold this id, and are thus never used twice. They get statistics for a log.
    Unique(String),
    Parts,
    /// All rows go into the file of this name.
    One(String),
    /// Parts whose names hold this id, in folders as Hive spells them. All attempts give them the same names.
    Hadoop(String),
}

/// What makes the files visible.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum WriteDestination {
    Table {
        name: String,
        transaction: Box<Transaction>,
        /// To be added to the deleted rows that the tasks count: whole files are dropped unread.
        deleted: i64,
        /// Whether only those of the removed files go whose partitions get rows.
        keeps_other_partitions: bool,
        /// The partitions whose rows the transaction depends on, beside those that it replaces.
        read: ReadPartitions,
        /// The partitions that all new rows must belong to.
        confined_to: Option<PartitionCondition>,
    },
    /// Plain files. Unless it `overwrites`, a folder must be empty.
    Files { overwrites: bool },
    /// Plain files, and the marker of Hadoop's committers.
    Folder(FolderMode),
}

impl WritePlan {
    /// A write without rules.
    pub(crate) fn new(files: FileLayout, destination: WriteDestination, is_gathered: bool) -> Self {
        let (rules, numbered, keys) = Default::default();
        Self { files, destination, is_gathered, rules, judged: JudgedRows::New, order: None, numbered, keys }
    }

    /// Says that the write of a table depends only on these of its partitions.
    pub(crate) fn reading(mut self, partitions: ReadPartitions) -> Self {
        if let WriteDestination::Table { read, .. } = &mut self.destination {
            *read = partitions;
        }
        self
    }

    /// Puts the writing operators on top of a query's plan. `runner` is given where the plan runs as it is.
    pub(crate) fn over(
        &self,
        mut plan: Arc<dyn ExecutionPlan>,
        runner: Option<&Arc<ProgramRunner>>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let step = |step, input| WriteExec::try_new(Arc::new(step), input, runner.cloned()).map(Arc::new);
        let (mut files, is_fixed) = (self.files.clone(), has_fixed_partitions(&plan));
        if !self.rules.rules.is_empty()
            || !self.numbered.is_empty()
            || files.records_changes
            || self.judged == JudgedRows::AllInPlace
        {
            let rules = RulesStep {
                files: files.clone(),
                rules: self.rules.clone(),
                judged: self.judged,
                numbered: self.numbered.clone(),
            };
            plan = step(WriteStep::Rules(rules), plan)?;
            let width = files.sources.len();
            (files.sources, files.action) = ((0..width).map(Some).collect(), Some(width));
        }
        let (schema, partitions) = (plan.schema(), plan.output_partitioning().partition_count());
        let sources = files.partition_columns.iter().filter_map(|at| files.sources[*at]);
        let column = |at| Arc::new(Column::new(schema.field(at).name(), at)) as Arc<dyn PhysicalExpr>;
        let keys: Vec<_> = sources.map(column).collect();
        let sorts = keys.iter().cloned().chain(self.order.map(column));
        if let Some(ordering) = LexOrdering::new(sorts.map(|key| PhysicalSortExpr::new(key, SortOptions::default()))) {
            if keys.is_empty() {
                plan = gather(plan);
            } else if partitions > 1 && !is_fixed {
                let by_value = Partitioning::Hash(keys, partitions.min(PARTITIONED_WRITERS_MAX));
                plan = Arc::new(RepartitionExec::try_new(plan, by_value)?);
            }
            plan = Arc::new(SortExec::new(ordering, plan).with_preserve_partitioning(true));
        } else if self.is_gathered {
            plan = gather(plan);
        }
        let files = if is_fixed { WriteStep::SeparateFiles(files) } else { WriteStep::Files(files) };
        let written = gather(step(files, plan)?);
        Ok(step(WriteStep::Commit(Box::new(self.clone())), written)?)
    }
}

pub(crate) fn gather(plan: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
    if plan.output_partitioning().partition_count() > 1 { Arc::new(CoalescePartitionsExec::new(plan)) } else { plan }
}
