//! A hash join that finds the matches of rows faster than DataFusion's.
//!
//! Rows come out in the order of the probe side, and the matches of one row in the order of the build side. The build
//! rows that an outer, semi, anti or mark join returns for themselves come last.
//!
//! ```text
//! keys ─▶ key_codes ─▶ one integer ─▶ key_index ─▶ the key's number ─▶ table ─▶ its build rows ─▶ probe
//! ```
//!
//! A join `without_equality` finds its matches by a `search` instead, and shares the rest. So does a join on keys
//! and an interval, within the rows of a key, if those are many.

mod build_column;
mod comparisons;
mod key_codes;
mod key_index;
mod probe;
mod row_pairs;
mod search;
mod shared;
mod table;
#[cfg(test)]
mod tests;
mod without_equality;

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::common::{JoinSide, JoinType, NullEquality};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::joins::utils::{ColumnIndex, JoinFilter, build_join_schema};

use self::comparisons::SearchedKeys;
pub use self::shared::with_shared_tables;
pub use self::table::{JoinTable, table_bytes};
pub use self::without_equality::with_search_joins;
use super::aggregate::key_column::stored_type;

/// Three ranks and a row number.
const SEARCH_ROW_BYTES: usize = 28;

/// What a join compares and returns, apart from its inputs.
#[derive(Debug)]
pub struct HashJoin {
    join_type: JoinType,
    build_schema: SchemaRef,
    build_keys: Vec<Arc<dyn PhysicalExpr>>,
    probe_keys: Vec<Arc<dyn PhysicalExpr>>,
    /// The comparisons of a join without keys. In one with keys, they are also part of the filter.
    searched: Option<SearchedKeys>,
    filter: Option<JoinFilter>,
    /// Where each column of `schema` comes from. That of a mark has no side.
    columns: Vec<ColumnIndex>,
    schema: SchemaRef,
    has_limit: bool,
}

impl HashJoin {
    /// Returns the join if its keys are integers, decimals, times or texts, and NULL matches nothing.
    pub fn of(planned: &HashJoinExec) -> Option<Arc<Self>> {
        let (build_schema, probe_schema) = (planned.left().schema(), planned.right().schema());
        let is_comparable = |(build, probe): &(Arc<dyn PhysicalExpr>, Arc<dyn PhysicalExpr>)| {
            matches!((build.data_type(&build_schema), probe.data_type(&probe_schema)),
                (Ok(build), Ok(probe)) if build == probe && stored_type(&build).is_some())
        };
        let is_plain = !planned.null_aware && planned.null_equality() == NullEquality::NullEqualsNothing;
        if !is_plain || planned.on().is_empty() || !planned.on().iter().all(is_comparable) {
            return None;
        }
        let sides = [Arc::clone(&build_schema), probe_schema];
        let columns = output_columns(&sides, *planned.join_type(), planned.projection.as_deref())?;
        let (build_keys, probe_keys) = planned.on().iter().cloned().unzip();
        Some(Arc::new(Self {
            join_type: *planned.join_type(),
            build_schema,
            build_keys,
            probe_keys,
            searched: planned.filter().and_then(SearchedKeys::of_interval),
            filter: planned.filter().cloned(),
            columns,
            schema: planned.schema(),
            has_limit: planned.fetch().is_some(),
        }))
    }

    /// Whether only a search finds the matches.
    fn needs_search(&self) -> bool {
        self.build_keys.is_empty()
    }

    /// The memory that the indexes of a search take for each build row.
    fn index_row_bytes(&self) -> usize {
        self.searched.as_ref().map_or(0, |searched| searched.alternatives.len() * SEARCH_ROW_BYTES)
    }

    /// Whether the output, the filter or the search has this column of the build side.
    fn reads_build_column(&self, index: usize) -> bool {
        let mut columns = self.columns.iter().chain(self.filter.iter().flat_map(JoinFilter::column_indices));
        columns.any(|column| column.side == JoinSide::Left && column.index == index)
            || self.searched.as_ref().is_some_and(|searched| searched.reads_build_column(index))
    }
}

fn output_columns(
    sides: &[SchemaRef; 2],
    join_type: JoinType,
    projection: Option<&[usize]>,
) -> Option<Vec<ColumnIndex>> {
    let (_, columns) = build_join_schema(&sides[0], &sides[1], &join_type);
    match projection {
        Some(projection) => projection.iter().map(|at| columns.get(*at).cloned()).collect(),
        None => Some(columns),
    }
}
