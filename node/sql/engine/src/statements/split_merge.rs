//! Splits the full join of a `MERGE`, so that the table's rows are rewritten where they are read.
//!
//! A full join shuffles both sides with all their columns, and each row passes a CASE for each column. Its three
//! parts can broadcast a small source, and the clause that applies to the rows without a match is often a constant.
//!
//! ```text
//! before            after
//! Projection        Union
//!   Full Join         Projection, with NULL for the source
//!     target            LeftAnti Join: target, source
//!     source          Projection
//!                       Inner Join: target, source
//!                     Projection, with NULL for the target
//!                       RightAnti Join: target, source
//! ```
//!
//! Both plans give the same rows. A task that plans the whole query again therefore keeps the first.

use std::sync::Arc;

use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Expr, Join, JoinType, LogicalPlan, LogicalPlanBuilder, Projection, lit};
use shoal_arrow::async_method;
use shoal_sql::TARGET_TABLE;

use super::same_choice::chooses_same_rows;
use crate::config::EngineConfig;
use crate::front_end::{ParsedQuery, TableOptions, TableRequest};
use crate::planner::PreparedQuery;

/// Files of less than this share of a partition cost little to shuffle.
const PARTITION_SHARE: u64 = 4;

/// The source is read three times, so the rewritten files must have this many times its bytes.
const BYTES_RATIO_MIN: u64 = 4;

/// The query of a statement's changed rows, with its full join split.
struct SplitMerge(Box<dyn ParsedQuery>);

/// Splits the full join in a query of changed rows, if it has one and the source is the smaller part of the work.
pub(super) fn split_if_cheaper(query: PreparedQuery, config: &EngineConfig) -> PreparedQuery {
    let target = query.tables.iter().filter(|table| table.reference.path == [TARGET_TABLE]);
    let target_bytes: u64 = target.flat_map(|table| &table.snapshots).map(|file| file.bytes).sum();
    let source_bytes = query.snapshots().map(|file| file.bytes).sum::<u64>() - target_bytes;
    let is_cheaper = target_bytes >= config.shuffle_bytes_target / PARTITION_SHARE
        && target_bytes / BYTES_RATIO_MIN >= source_bytes
        && query.tables.iter().all(|table| table.database.is_none())
        && !query.parsed.calls_programs();
    if is_cheaper { PreparedQuery { parsed: Box::new(SplitMerge(query.parsed)), ..query } } else { query }
}

impl ParsedQuery for SplitMerge {
    fn text(&self) -> &str {
        self.0.text()
    }

    fn tables(&self) -> &[TableRequest] {
        self.0.tables()
    }

    async_method! {
        fn logical_plan<'a>(
            self: &SplitMerge,
            session: &'a SessionState,
        ) -> DfResult<LogicalPlan> = SplitMerge::build_plan
    }

    fn has_documents(&self) -> bool {
        self.0.has_documents()
    }

    fn loads_exactly(&self, files: &str) -> bool {
        self.0.loads_exactly(files)
    }

    fn finish(&self, plan: LogicalPlan, session: &SessionState) -> DfResult<LogicalPlan> {
        let plan = self.0.finish(plan, session)?;
        // All parts must see the same source.
        let is_repeatable = |split: &LogicalPlan| session.optimize(split).is_ok_and(|it| chooses_same_rows(&it));
        Ok(split(&plan).filter(is_repeatable).unwrap_or(plan))
    }

    fn table_options(&self) -> TableOptions {
        self.0.table_options()
    }
}

impl SplitMerge {
    async fn build_plan(&self, session: &SessionState) -> DfResult<LogicalPlan> {
        self.0.logical_plan(session).await
    }
}

fn split(plan: &LogicalPlan) -> Option<LogicalPlan> {
    let [kept, matched, new] = [JoinType::LeftAnti, JoinType::Inner, JoinType::RightAnti].map(|it| part_of(plan, it));
    LogicalPlanBuilder::from(kept?).union(matched?).ok()?.union(new?).ok()?.build().ok()
}

/// Returns the rows that come from one part of a full join, if all nodes above that take one row at a time.
fn part_of(plan: &LogicalPlan, part: JoinType) -> Option<LogicalPlan> {
    match plan {
        LogicalPlan::Join(join) if join.join_type == JoinType::Full => padded_join(join, part).ok(),
        LogicalPlan::Projection(projection) => {
            let input = Arc::new(part_of(&projection.input, part)?);
            Projection::try_new(projection.expr.clone(), input).map(LogicalPlan::Projection).ok()
        }
        LogicalPlan::SubqueryAlias(alias) => plan.with_new_exprs(Vec::new(), vec![part_of(&alias.input, part)?]).ok(),
        _ => None,
    }
}

/// Gives a join another type, and NULL for the columns that it then lacks.
fn padded_join(join: &Join, join_type: JoinType) -> DfResult<LogicalPlan> {
    let mut columns = Vec::with_capacity(join.schema.fields().len());
    for (side, lost_in) in [(&join.left, JoinType::RightAnti), (&join.right, JoinType::LeftAnti)] {
        for (table, field) in side.schema().iter() {
            columns.push(match join_type == lost_in {
                true => {
                    lit(ScalarValue::try_new_null(field.data_type())?).alias_qualified(table.cloned(), field.name())
                }
                false => Expr::from((table, field)),
            });
        }
    }
    let joined = LogicalPlan::Join(Join { join_type, ..join.clone() }).recompute_schema()?;
    Projection::try_new(columns, Arc::new(joined)).map(LogicalPlan::Projection)
}
