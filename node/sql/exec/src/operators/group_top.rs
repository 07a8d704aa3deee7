//! Drops rows that cannot be among the first few of their group.
//!
//! The operator keeps the smallest keys of each group, and drops the rows behind them. It compares only the first
//! word of one key, so other rows pass too, ties above all. They keep their order: a window that ranks them later
//! gives its first ranks to the same rows as without this operator.

use std::fmt;
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter_record_batch;
use arrow::datatypes::Schema;
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::BATCH_ROWS;
use shoal_arrow::single_input_plan_methods;

use super::aggregate::group_keys::{GroupKeys, KeyLookup};
use super::aggregate::key_column::stored_type;
use super::key_words::{has_words, read_first_words};
use crate::exchange::row_bytes;

/// The operator holds at most this many bytes, and at most an eighth of its task's memory.
const BYTES_MAX: usize = 64 << 20;

/// Each group has room for this many keys at most.
const RANKS_MAX: usize = 1024;

/// Up to so many keys are all compared, which costs less than a mispredicted branch.
const BRANCHLESS_RANKS_MAX: usize = 4;

/// If nearly each of the first so many rows has a group of its own, the operator gives up.
const SAMPLED_ROWS: usize = 4 * BATCH_ROWS;

/// Says which rows are needed: those of the first `ranks` ranks in each group.
#[derive(Debug, Clone)]
pub struct GroupTop {
    pub groups: Vec<Arc<dyn PhysicalExpr>>,
    /// The first key by which rows are ranked.
    pub order: PhysicalSortExpr,
    pub ranks: usize,
    /// Whether ranks count distinct keys instead of rows.
    pub is_dense: bool,
}

/// Passes the rows that a [`GroupTop`] needs, and some others.
#[derive(Debug)]
pub struct GroupTopExec {
    pub top: GroupTop,
    input: Arc<dyn ExecutionPlan>,
}

impl GroupTopExec {
    /// Returns `None` for keys of a type that the operator cannot compare, and for too many ranks.
    pub fn over(input: Arc<dyn ExecutionPlan>, top: GroupTop) -> Option<Self> {
        let type_of = |key: &Arc<dyn PhysicalExpr>| key.data_type(&input.schema());
        let has_known_keys = top.groups.iter().all(|key| type_of(key).is_ok_and(|of| stored_type(&of).is_some()))
            && type_of(&top.order.expr).is_ok_and(|of| has_words(&of));
        (has_known_keys && (1..=RANKS_MAX).contains(&top.ranks)).then_some(Self { top, input })
    }
}

/// The smallest keys of each group so far, and the rows that wait to be compared with them.
struct SmallestKeys {
    top: GroupTop,
    /// `None` if all rows are one group.
    groups: Option<GroupKeys>,
    /// `ranks` words for each group, in ascending order.
    smallest: Vec<u64>,
    /// Batches with the group and the word of each row. They wait, because later rows may displace them.
    waiting: Vec<(RecordBatch, Vec<u32>, Vec<u64>)>,
    waiting_bytes: usize,
    rows: usize,
    memory: MemoryReservation,
    bytes_max: usize,
}

impl SmallestKeys {
    fn new(top: GroupTop, schema: &Schema, context: &TaskContext) -> DfResult<Self> {
        let types = top.groups.iter().map(|key| key.data_type(schema)).collect::<DfResult<Vec<_>>>()?;
        let groups = (!types.is_empty()).then(|| GroupKeys::new(types, KeyLookup::Groups)).transpose()?;
        let bytes_max = match context.memory_pool().memory_limit() {
            MemoryLimit::Finite(bytes) => BYTES_MAX.min(bytes / 8),
            MemoryLimit::Infinite | MemoryLimit::Unknown => BYTES_MAX,
        };
        let memory = MemoryConsumer::new("the first rows of groups").register(context.memory_pool());
        let (smallest, waiting) = (Vec::new(), Vec::new());
        Ok(Self { top, groups, smallest, waiting, waiting_bytes: 0, rows: 0, memory, bytes_max })
    }

    /// Reads rows until its memory is full. Returns those that pass.
    async fn select(mut self, input: &mut SendableRecordBatchStream) -> DfResult<(Vec<RecordBatch>, RemainingInput)> {
        while let Some(batch) = input.try_next().await? {
            let ends_sample = self.rows < SAMPLED_ROWS && self.rows + batch.num_rows() >= SAMPLED_ROWS;
            if !self.push(batch)? {
                return Ok((self.waiting.into_iter().map(|(batch, ..)| batch).collect(), RemainingInput::PassAll));
            }
            let table_bytes = self.groups.as_ref().map_or(0, GroupKeys::bytes) + size_of_val(&self.smallest[..]);
            let has_memory = match self.memory.try_resize(table_bytes + self.waiting_bytes) {
                Err(DataFusionError::ResourcesExhausted(_)) => false,
                other => other.map(|()| true)?,
            };
            let has_single_rows = ends_sample && self.smallest.len() / self.top.ranks > self.rows / 100 * 98;
            if !has_memory || has_single_rows || table_bytes > self.bytes_max / 2 {
                return Ok((self.take_passing()?, RemainingInput::PassAll));
            }
            if self.waiting_bytes > self.bytes_max / 2 {
                let waiting: usize = self.waiting.iter().map(|(batch, ..)| batch.num_rows()).sum();
                let passing = self.take_passing()?;
                let pays = passing.iter().map(RecordBatch::num_rows).sum::<usize>() <= waiting / 4 * 3;
                return Ok((
                    passing,
                    if pays { RemainingInput::Select(Box::new(self)) } else { RemainingInput::PassAll },
                ));
            }
        }
        Ok((self.take_passing()?, RemainingInput::End))
    }

    /// Adds a batch to those that wait. Returns whether its groups had room.
    fn push(&mut self, batch: RecordBatch) -> DfResult<bool> {
        let evaluate = |key: &Arc<dyn PhysicalExpr>| key.evaluate(&batch)?.into_array(batch.num_rows());
        let (mut groups, mut words) = (Vec::new(), Vec::new());
        match &mut self.groups {
            Some(table) => {
                let keys = self.top.groups.iter().map(evaluate).collect::<DfResult<Vec<ArrayRef>>>()?;
                table.assign(&keys)?;
                groups.extend(table.groups_of_rows().iter().map(|group| *group as u32));
            }
            None => groups.resize(batch.num_rows(), 0),
        }
        let GroupTop { ranks, is_dense, order: PhysicalSortExpr { expr, options }, .. } = &self.top;
        let places = self.groups.as_ref().map_or(1, GroupKeys::len) * ranks;
        if places * size_of::<u64>() > self.bytes_max {
            self.waiting.push((batch, groups, words));
            return Ok(false);
        }
        self.smallest.resize(places, u64::MAX);
        read_first_words(&evaluate(expr)?, *options, &mut words);
        for (group, word) in groups.iter().zip(&words) {
            keep_smallest(&mut self.smallest[*group as usize * ranks..][..*ranks], *word, *is_dense);
        }
        self.rows += batch.num_rows();
        self.waiting_bytes += row_bytes(&batch) + size_of_val(&groups[..]) + size_of_val(&words[..]);
        self.waiting.push((batch, groups, words));
        Ok(true)
    }

    fn take_passing(&mut self) -> DfResult<Vec<RecordBatch>> {
        let (ranks, smallest) = (self.top.ranks, &self.smallest);
        let passing = self.waiting.drain(..).map(|(batch, groups, words)| {
            let passes = |row: usize| words[row] <= smallest[groups[row] as usize * ranks + ranks - 1];
            Ok(filter_record_batch(&batch, &BooleanArray::from(BooleanBuffer::collect_bool(words.len(), passes)))?)
        });
        self.waiting_bytes = 0;
        passing.filter(|batch| !batch.as_ref().is_ok_and(|batch| batch.num_rows() == 0)).collect()
    }
}

/// Inserts a word among sorted ones, and drops the greatest.
#[inline]
fn keep_smallest(smallest: &mut [u64], mut word: u64, is_distinct: bool) {
    if smallest.len() <= BRANCHLESS_RANKS_MAX && !is_distinct {
        smallest.iter_mut().for_each(|kept| (*kept, word) = (word.min(*kept), word.max(*kept)));
    } else if smallest.last().is_some_and(|greatest| word < *greatest) {
        let place = smallest.partition_point(|kept| *kept < word);
        if !is_distinct || smallest[place] != word {
            smallest.copy_within(place..smallest.len() - 1, place + 1);
            smallest[place] = word;
        }
    }
}

/// What happens to the rest of the input.
enum RemainingInput {
    Select(Box<SmallestKeys>),
    PassAll,
    End,
}

type Round = (RemainingInput, SendableRecordBatchStream);

async fn next_round((next, mut input): Round) -> DfResult<Option<(Vec<RecordBatch>, Round)>> {
    let round = match next {
        RemainingInput::Select(selection) => Some(selection.select(&mut input).await?),
        RemainingInput::PassAll => input.try_next().await?.map(|batch| (vec![batch], RemainingInput::PassAll)),
        RemainingInput::End => None,
    };
    Ok(round.map(|(batches, next)| (batches, (next, input))))
}

impl DisplayAs for GroupTopExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let GroupTop { groups, order, ranks, is_dense } = &self.top;
        let groups: Vec<String> = groups.iter().map(ToString::to_string).collect();
        write!(f, "GroupTopExec: groups=[{}], order=[{order}], ranks={ranks}, dense={is_dense}", groups.join(", "))
    }
}

impl ExecutionPlan for GroupTopExec {
    fn name(&self) -> &'static str {
        "GroupTopExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    single_input_plan_methods!(input, |this, input| Ok(Arc::new(Self { top: this.top.clone(), input })));

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let first = RemainingInput::Select(Box::new(SmallestKeys::new(self.top.clone(), &self.schema(), &context)?));
        let input = self.input.execute(partition, context)?;
        let rounds = stream::try_unfold((first, input), next_round);
        let rows = rounds.map_ok(|batches| stream::iter(batches).map(Ok)).try_flatten().boxed();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }
}
