//! The first step of a write to a table with rules or a change data feed.
//!
//! It comes before rows are sorted into partitions, since a computed or an old value may decide the partition.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch};
use arrow::compute::{filter, filter_record_batch, interleave_record_batch};
use arrow::datatypes::{DataType, Field, Fields, Schema, SchemaRef};
use datafusion::common::Result as DfResult;
use datafusion::execution::SendableRecordBatchStream;
use futures::{Stream, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_arrow::error::external;
use shoal_arrow::schema_codec::decode_schema;
use shoal_delta::DeltaLog;
use shoal_sql::RowAction::{self, Delete, Insert, Keep, Replaced, Update};

use super::files::{actions_of, is_among};
use super::{FileLayout, NumberedColumn};
use crate::session::values::assign::conform;
use crate::session::values::row_rules::{CompiledRules, RowRules, all_nullable};

/// Turns a query's rows into those of the table, each with its action behind it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct RulesStep {
    pub files: FileLayout,
    pub rules: RowRules,
    pub judged: JudgedRows,
    pub numbered: Vec<NumberedColumn>,
}

/// The rows that the rules apply to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum JudgedRows {
    /// Those that are inserted or updated.
    #[default]
    New,
    /// Also those that are kept, since the rules are new.
    All,
    /// Likewise, but they stay in their files, and none is written.
    AllInPlace,
}

impl RulesStep {
    pub(super) fn output_schema(&self) -> DfResult<SchemaRef> {
        let action = Arc::new(Field::new("__shoal_action", DataType::Int64, true));
        let columns = all_nullable(&*decode_schema(&self.files.schema)?);
        Ok(Arc::new(Schema::new(columns.fields().iter().cloned().chain([action]).collect::<Fields>())))
    }

    pub(super) async fn run(
        self,
        seed: u64,
        log: Option<DeltaLog>,
        input: SendableRecordBatchStream,
    ) -> DfResult<impl Stream<Item = DfResult<RecordBatch>>> {
        let (columns, output) = (all_nullable(&*decode_schema(&self.files.schema)?), self.output_schema()?);
        let rules = Box::pin(self.rules.compile(&columns, seed)).await.map_err(external)?;
        let shared = Arc::new((self, columns, output, rules, log));
        let batches = move |rows: RecordBatch| {
            let shared = Arc::clone(&shared);
            async move {
                let (step, columns, output, rules, log) = &*shared;
                let actions = actions_of(&rows, step.files.action)?;
                let old = step.old_rows(&rows, &actions, columns)?;
                let judged = step.judged_rows(&rows, &actions, columns, (rules, log.as_ref())).await?;
                let parts =
                    [old, judged].into_iter().flatten().map(|it| Ok(RecordBatch::try_new(Arc::clone(output), it)?));
                DfResult::Ok(stream::iter(parts.collect::<Vec<DfResult<_>>>()))
            }
        };
        Ok(input.and_then(batches).try_flatten())
    }

    /// The updated rows as they were. For a change data feed, the query has their values behind the action.
    fn old_rows(
        &self,
        rows: &RecordBatch,
        actions: &Int64Array,
        columns: &SchemaRef,
    ) -> DfResult<Option<Vec<ArrayRef>>> {
        let is_updated = is_among(actions, &[Update]);
        let Some(action) = self.files.action.filter(|_| self.files.records_changes && is_updated.has_true()) else {
            return Ok(None);
        };
        let sources: Vec<_> = (action + 1..rows.num_columns()).map(Some).collect();
        let old = conform(&filter_record_batch(rows, &is_updated)?, &sources, columns)?;
        Ok(Some([old.columns(), &[Arc::new(Int64Array::from_value(Replaced as i64, old.num_rows()))]].concat()))
    }

    async fn judged_rows(
        &self,
        rows: &RecordBatch,
        actions: &Int64Array,
        columns: &SchemaRef,
        (rules, log): (&CompiledRules, Option<&DeltaLog>),
    ) -> DfResult<Option<Vec<ArrayRef>>> {
        let goes_on = is_among(actions, &[Keep, Insert, Update, Delete]);
        let given = filter_record_batch(rows, &goes_on)?;
        rules.check_given(&given, &self.files.sources, columns)?;
        let mut rows = conform(&given, &self.files.sources, columns)?;
        let actions = filter(actions, &goes_on)?;
        for column in &self.numbered {
            let log = log.ok_or_else(|| external(shoal_types::Error::bug("a task has no store for tables")))?;
            rows = column.fill(log, rows, actions.as_primitive()).await?;
        }
        let judged: &[RowAction] =
            if self.judged == JudgedRows::New { &[Insert, Update] } else { &[Keep, Insert, Update] };
        let is_judged = is_among(actions.as_primitive(), judged);
        if !is_judged.has_false() && is_judged.has_true() {
            rows = rules.apply(rows)?;
        } else if is_judged.has_true() {
            let completed = rules.apply(filter_record_batch(&rows, &is_judged)?)?;
            let mut places: Vec<_> = (0..rows.num_rows()).map(|row| (0, row)).collect();
            is_judged.values().set_indices().enumerate().for_each(|(nth, row)| places[row] = (1, nth));
            rows = interleave_record_batch(&[&rows, &completed], &places)?;
        }
        Ok((self.judged != JudgedRows::AllInPlace && rows.num_rows() > 0)
            .then(|| [rows.columns(), &[actions]].concat()))
    }
}
