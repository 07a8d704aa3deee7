//! The rows that subqueries refer to, and the joins that bring the subqueries' results to them.

use std::cell::Cell;

use datafusion::common::{Column, JoinType, Result as DfResult};
use datafusion::logical_expr::{Expr, LogicalPlan};

use super::domain::{Domain, FlatSubquery};
use super::nodes::{UniqueNames, columns, outer_references};
use super::repeatable::is_repeatable;
use crate::SharedRows;

pub(super) struct OuterPlan<'a> {
    pub names: &'a UniqueNames,
    /// The rows with all that has been joined to them.
    pub plan: LogicalPlan,
    /// The rows before any join. Domains read these.
    rows: &'a LogicalPlan,
    /// Columns that subqueries know by the first name, and the rows have by the second.
    renamed: &'a [(Column, Column)],
    is_read_again: &'a Cell<bool>,
    /// Rows that `plan` scans.
    pub shared: Vec<SharedRows>,
}

impl<'a> OuterPlan<'a> {
    /// Lets `work` join subqueries to `rows`. Returns the joined plan and the result of `work`.
    ///
    /// If a domain reads rows that are not repeatable, `work` is done again over a shared copy.
    pub(super) fn join_to<T>(
        names: &UniqueNames,
        rows: LogicalPlan,
        renamed: &[(Column, Column)],
        work: impl Fn(&mut OuterPlan<'_>) -> DfResult<T>,
    ) -> DfResult<(LogicalPlan, T)> {
        let is_read_again = Cell::new(false);
        let attempt = |rows: &LogicalPlan| -> DfResult<(LogicalPlan, T)> {
            let is_read_again = &is_read_again;
            let mut outer = OuterPlan { names, plan: rows.clone(), rows, renamed, is_read_again, shared: Vec::new() };
            let result = work(&mut outer)?;
            Ok((outer.shared.into_iter().try_fold(outer.plan, |plan, shared| shared.around(plan))?, result))
        };
        let joined = attempt(&rows)?;
        if !is_read_again.get() || is_repeatable(&rows)? {
            return Ok(joined);
        }
        let shared = SharedRows::new(rows);
        let (plan, result) = attempt(&shared.scan())?;
        Ok((shared.around(plan)?, result))
    }

    /// Returns the domain of the references to these rows. Other references belong to queries further out.
    pub(super) fn domain(&self, subquery: &LogicalPlan) -> Domain<'a> {
        let known = columns(self.rows);
        let with_argument = |parameter: Column| {
            let renamed = self.renamed.iter().find(|(name, _)| *name == parameter);
            let argument = renamed.map_or(&parameter, |(_, name)| name).clone();
            known.contains(&argument).then_some((parameter, argument))
        };
        let (parameters, arguments) = outer_references(subquery).into_iter().filter_map(with_argument).unzip();
        let (names, outer, is_read) = (self.names, self.rows, self.is_read_again);
        Domain { names, parameters, outer, arguments, is_distinct: true, is_read }
    }

    /// Joins each row with its own rows of the subquery.
    pub(super) fn join(&mut self, subquery: &LogicalPlan, kind: JoinType, on: Vec<Expr>) -> DfResult<()> {
        let domain = self.domain(subquery);
        self.join_flat(&domain, domain.flatten(subquery)?, kind, on)
    }

    pub(super) fn join_flat(
        &mut self,
        domain: &Domain<'_>,
        flat: FlatSubquery,
        kind: JoinType,
        on: Vec<Expr>,
    ) -> DfResult<()> {
        self.plan = domain.join((std::mem::take(&mut self.plan), &domain.arguments), flat, kind, on)?;
        Ok(())
    }
}
