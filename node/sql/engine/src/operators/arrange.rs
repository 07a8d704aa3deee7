//! Partitions, and orders within them, that a query asks for and the optimizer must not change.
//!
//! DataFusion removes repartitions and sorts that no operator needs. So an arrangement is one opaque node while a plan
//! is optimized, and gets its operators afterwards.
//!
//! ```text
//! optimized                         expanded
//! ArrangeExec: ByNumber(p, 3)       ArrangeExec: Fixed
//!   scan                              RepartitionExec: Range(p: 1, 2)
//!                                       scan
//! ```

mod exec;

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use arrow::compute::SortOptions;
use datafusion::common::{DFSchemaRef, Result as DfResult, internal_err};
use datafusion::logical_expr::{Expr, Extension, LogicalPlan, UserDefinedLogicalNodeCore};

pub(crate) use self::exec::{ArrangeExec, has_fixed_partitions};

/// Where the rows of a plan go. Columns are named as its fields. A partition gets its rows in the order of the input.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
#[non_exhaustive]
pub enum Arrangement {
    /// The partitions stay as they are.
    Fixed,
    /// A column of 64-bit integers has the partition of each row.
    ByNumber { column: String, count: usize },
    /// Each partition of the input deals its rows out in turn.
    RoundRobin { count: usize },
    /// Neighbouring partitions are joined, until there are at most so many.
    Coalesced { count: usize },
    /// At most so many ranges of about equal size. A job of its own samples the input first.
    ByRange { keys: Vec<(String, SortOptions)>, count: usize },
    /// Each partition is sorted.
    Sorted { keys: Vec<(String, SortOptions)> },
}

impl Arrangement {
    /// The name of the logical nodes that move rows.
    pub const MOVING_NODE: &str = "Arrange";

    /// Returns a plan with the rows of `input`, so arranged. A write makes separate files of its partitions.
    pub fn of(self, input: LogicalPlan) -> LogicalPlan {
        LogicalPlan::Extension(Extension { node: Arc::new(ArrangeNode { arrangement: self, input }) })
    }

    fn uses(&self, name: &str) -> bool {
        match self {
            Self::Fixed | Self::RoundRobin { .. } | Self::Coalesced { .. } => false,
            Self::ByNumber { column, .. } => column == name,
            Self::ByRange { keys, .. } | Self::Sorted { keys } => keys.iter().any(|(key, _)| key == name),
        }
    }
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Hash)]
pub(crate) struct ArrangeNode {
    pub arrangement: Arrangement,
    input: LogicalPlan,
}

impl UserDefinedLogicalNodeCore for ArrangeNode {
    fn name(&self) -> &str {
        if self.arrangement == Arrangement::Fixed { "FixedPartitions" } else { Arrangement::MOVING_NODE }
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        self.input.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        HashSet::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Arrange: {:?}", self.arrangement)
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, mut inputs: Vec<LogicalPlan>) -> DfResult<Self> {
        match inputs.pop() {
            Some(input) => Ok(Self { arrangement: self.arrangement.clone(), input }),
            None => internal_err!("an arrangement has one input"),
        }
    }

    fn necessary_children_exprs(&self, outputs: &[usize]) -> Option<Vec<Vec<usize>>> {
        let fields = self.input.schema().fields().iter().enumerate();
        // Rows without any column cannot be shuffled.
        let is_output = |at: &usize| outputs.contains(at) || outputs.is_empty() && *at == 0;
        let needed = fields.filter(|(at, field)| is_output(at) || self.arrangement.uses(field.name()));
        Some(vec![needed.map(|(at, _)| at).collect()])
    }
}
