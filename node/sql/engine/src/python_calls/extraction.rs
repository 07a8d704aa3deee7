//! Computes the calls in expressions as further columns of their input.
//!
//! A pipe gets all rows. So each call has a *guard*, a column that is true in the rows which reach the call:
//!
//! ```text
//! before:  CASE WHEN x > 0 THEN f(1 / x) END
//! after:   CASE WHEN guard THEN result END
//!            Pipe: result = f(argument) where guard
//!              Projection: CASE WHEN guard THEN 1 / x END AS argument
//!                Projection: x > 0 IS TRUE AS guard
//! ```

use std::cell::Cell;
use std::mem::take;
use std::sync::Arc;

use arrow::datatypes::Field;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DataFusionError, Result as DfResult};
use datafusion::logical_expr::{Case, Expr, ExprSchemable, LogicalPlan, Operator, lit, when};
use shoal_arrow::error::external;
use shoal_arrow::walk::Walk;
use shoal_sql::PythonFunction;
use shoal_types::Error;

use super::marker::{call_of, has_call, misplaced};
use super::process::{Call, pipe_calls};
use super::{columns_of, project};

/// The names of the added columns begin so.
pub(super) const ADDED_PREFIX: &str = "__python_column_";

/// The most columns that are added to a query. Each may make its plan deeper.
const ADDED_MAX: usize = 1_000;

/// The most processes that one operator needs in a task.
const PIPES_MAX: usize = 16;

pub(super) struct Extraction<'a> {
    plan: LogicalPlan,
    /// Counts the added columns of the whole query.
    names: &'a Cell<usize>,
    /// Columns and calls that are not yet in `plan`. They wait for others, to share a projection or a process.
    columns: Vec<Expr>,
    calls: Vec<Call>,
    pipes: usize,
    /// Each expression so far, with its guard and its replacement.
    known: Vec<(Expr, Option<Expr>, Expr)>,
}

impl<'a> Extraction<'a> {
    pub(super) fn over(plan: LogicalPlan, names: &'a Cell<usize>) -> Self {
        Self { plan, names, columns: Vec::new(), calls: Vec::new(), pipes: 0, known: Vec::new() }
    }

    /// Returns the input, with the columns that the rewritten expressions read.
    pub(super) fn finish(mut self) -> DfResult<LogicalPlan> {
        self.flush_calls()?;
        Ok(self.plan)
    }

    /// Returns an expression without calls, which has the same value in the rows where `guard` is true.
    pub(super) fn rewrite(&mut self, expr: Expr, guard: Option<&Expr>) -> DfResult<Expr> {
        if !has_call(&expr) {
            return Ok(expr);
        }
        let known = self.known.iter().find(|it| it.0 == expr && (it.1.is_none() || it.1.as_ref() == guard));
        if let Some((.., replacement)) = known {
            return Ok(replacement.clone());
        }
        let replacement = match call_of(&expr) {
            Some((function, arguments)) => self.call(&expr, function, arguments, guard)?,
            None => self.rewrite_parts(expr.clone(), guard)?,
        };
        if !expr.is_volatile() {
            self.known.push((expr, guard.cloned(), replacement.clone()));
        }
        Ok(replacement)
    }

    fn rewrite_parts(&mut self, mut expr: Expr, guard: Option<&Expr>) -> DfResult<Expr> {
        // The guard of the parts that still have calls after this match.
        let mut rest = guard.cloned();
        match &mut expr {
            Expr::Lambda(_) => return Err(misplaced("in a lambda")),
            Expr::Case(case) => rest = self.branches(case, rest)?,
            Expr::BinaryExpr(it) if matches!(it.op, Operator::And | Operator::Or) && has_call(&it.right) => {
                let left = self.compute(&mut it.left, guard)?;
                rest = Some(both(rest, if it.op == Operator::And { left.is_not_false() } else { left.is_not_true() }));
            }
            Expr::ScalarFunction(it) if ["coalesce", "nvl"].contains(&it.name()) => {
                let last = it.args.iter().rposition(has_call).unwrap_or(0);
                for argument in &mut it.args[..last] {
                    let value = self.compute(argument, rest.as_ref())?;
                    rest = Some(both(rest, value.is_null()));
                }
            }
            Expr::ScalarFunction(it) if it.name() == "nvl2" && it.args.len() == 3 => {
                let tested = self.compute(&mut it.args[0], guard)?;
                self.compute(&mut it.args[1], Some(&both(rest.clone(), tested.clone().is_not_null())))?;
                rest = Some(both(rest, tested.is_null()));
            }
            Expr::AggregateFunction(it) => {
                if let Some(filter) = &mut it.params.filter {
                    rest = Some(self.compute(filter, None)?.is_true());
                }
            }
            Expr::WindowFunction(it) => {
                if let Some(filter) = &mut it.params.filter {
                    let passes = self.compute(filter, None)?.is_true();
                    for argument in &mut it.params.args {
                        *argument = self.rewrite(take(argument), Some(&passes))?;
                    }
                }
            }
            _ => {}
        }
        expr.map_children(|part| self.rewrite(part, rest.as_ref()).map(Transformed::yes)).data()
    }

    /// Rewrites the branches up to the last call. Returns the guard of the rows that take none of those.
    fn branches(&mut self, case: &mut Case, mut rest: Option<Expr>) -> DfResult<Option<Expr>> {
        let branches = &mut case.when_then_expr;
        if let Some(mut operand) = case.expr.take() {
            let operand = self.compute(&mut operand, rest.as_ref())?;
            for (value, _) in branches.iter_mut() {
                **value = operand.clone().eq(take(value.as_mut()));
            }
        }
        let count = match case.else_expr.as_deref().is_some_and(has_call) {
            true => branches.len(),
            false => branches.iter().rposition(|it| has_call(&it.0) || has_call(&it.1)).map_or(0, |at| at + 1),
        };
        for (condition, value) in &mut branches[..count] {
            let holds = self.compute(condition, rest.as_ref())?;
            **value = self.rewrite(take(value.as_mut()), Some(&holds.clone().is_true()))?;
            rest = Some(both(rest, holds.is_not_true()));
        }
        Ok(rest)
    }

    fn call(
        &mut self,
        call: &Expr,
        function: &Arc<PythonFunction>,
        given: &[Expr],
        guard: Option<&Expr>,
    ) -> DfResult<Expr> {
        let result = Field::new(self.new_name()?, call.get_type(self.plan.schema())?, true);
        let given: Vec<_> = given.iter().map(|it| self.rewrite(it.clone(), guard)).collect::<DfResult<_>>()?;
        let arguments = given.into_iter().map(|it| self.add_column(it, guard)).collect::<DfResult<_>>()?;
        let guard = self.add_column(guard.cloned().unwrap_or_else(|| lit(true)), None)?;
        if self.calls.first().is_some_and(|first| !first.shares_process_with(function)) {
            self.flush_calls()?;
        }
        let column = Expr::Column(Column::from_name(result.name()));
        self.calls.push(Call { function: Arc::clone(function), guard, arguments, result });
        Ok(column)
    }

    /// Replaces an expression by a column, which is NULL outside the guard, and returns that too.
    fn compute(&mut self, expr: &mut Expr, guard: Option<&Expr>) -> DfResult<Expr> {
        let value = self.rewrite(take(expr), guard)?;
        *expr = Expr::Column(Column::from_name(self.add_column(value, guard)?));
        Ok(expr.clone())
    }

    fn add_column(&mut self, value: Expr, guard: Option<&Expr>) -> DfResult<String> {
        let value = match guard {
            Some(guard) => when(guard.clone(), value).end()?,
            None => value,
        };
        let read = value.column_refs();
        if self.calls.iter().any(|call| read.contains(&Column::from_name(call.result.name()))) {
            self.flush_calls()?;
        } else if !read.iter().all(|column| self.plan.schema().has_column(column)) {
            self.flush_columns()?;
        }
        let name = self.new_name()?;
        self.columns.push(value.alias(&name));
        Ok(name)
    }

    fn new_name(&self) -> DfResult<String> {
        match self.names.replace(self.names.get() + 1) {
            ADDED_MAX.. => Err(too_many(format!("{ADDED_MAX} columns for their arguments, conditions and results"))),
            number => Ok(format!("{ADDED_PREFIX}{number}")),
        }
    }

    fn flush_columns(&mut self) -> DfResult<()> {
        if !self.columns.is_empty() {
            let present = columns_of(self.plan.schema()).into_iter().map(Expr::Column);
            self.plan = project(take(&mut self.plan), present.chain(take(&mut self.columns)).collect())?;
        }
        Ok(())
    }

    fn flush_calls(&mut self) -> DfResult<()> {
        self.flush_columns()?;
        self.pipes += usize::from(!self.calls.is_empty());
        if self.pipes > PIPES_MAX {
            return Err(too_many(format!("{PIPES_MAX} processes in a row")));
        }
        self.plan = pipe_calls(take(&mut self.plan), &take(&mut self.calls))?;
        Ok(())
    }
}

fn both(guard: Option<Expr>, condition: Expr) -> Expr {
    match guard {
        Some(guard) => guard.and(condition),
        None => condition,
    }
}

fn too_many(limit: String) -> DataFusionError {
    let what = format!("the calls of Python functions need more than {limit}");
    external(Error::invalid(what, "do more in one function, or store a part first"))
}
