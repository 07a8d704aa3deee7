//! Searches the files that a change touches. For each it gives the index, the rows that match, their matches, the rows
//! that change, and the matches that change them.

use datafusion::common::{JoinType, Result};
use datafusion::functions_aggregate::expr_fn::{count, max, sum};
use datafusion::logical_expr::utils::disjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, lit};
use shoal_spark_plan::{ChangePart, ClauseRows};

use super::{ChangeSides, case, numbered};
use crate::column::reference;
use crate::resolver::Resolver;

impl Resolver<'_> {
    /// Searches by the conditions of clauses that see the target alone.
    pub(super) fn files_with_rows(&mut self, sides: ChangeSides<'_>, rows: ClauseRows) -> Result<LogicalPlan> {
        let (file, condition) = (sides.file()?, disjunction(self.conditions_about(&sides, rows)?));
        let found = self.filter(sides.target, condition.unwrap_or(lit(false)))?;
        let files =
            LogicalPlanBuilder::from(found.plan).aggregate([file.clone()], [count(lit(1_i64)).alias("rows")])?;
        numbered(files.build()?, [file].into_iter().chain(["rows"; 4].map(reference)))
    }

    pub(super) fn files_with_matches(&mut self, mut sides: ChangeSides<'_>) -> Result<LogicalPlan> {
        self.join_sides(&mut sides, JoinType::Inner)?;
        let conditions = match sides.change.part {
            ChangePart::MatchedFiles => vec![lit(true)],
            _ => self.conditions_about(&sides, ClauseRows::Matched)?,
        };
        let changes = case(conditions.into_iter().map(|condition| (condition, lit(1_i64))).collect(), lit(0_i64));
        let (file, pairs) = (sides.file()?, self.extend(sides.target, vec![("change".into(), changes)])?);
        let of_row = [
            count(lit(1_i64)).alias("matches"),
            max(reference("change")).alias("is_changed"),
            sum(reference("change")).alias("changes"),
        ];
        let sums = ["matches", "is_changed", "changes"].map(|name| sum(reference(name)));
        let rows = LogicalPlanBuilder::from(pairs.plan).aggregate(sides.ids, of_row)?;
        rows.aggregate([file], [count(lit(1_i64))].into_iter().chain(sums))?.build()
    }

    fn conditions_about(&mut self, sides: &ChangeSides<'_>, rows: ClauseRows) -> Result<Vec<Expr>> {
        sides.change.clauses_about(rows).map(|clause| self.clause_condition(sides, clause)).collect()
    }
}
