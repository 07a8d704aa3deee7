//! Warns wherever a finished plan still takes dates or numbers of a text column for strings.
//!
//! The other passes know a list of operators. This one looks at what they have left, so an operator that they do not
//! know causes a warning instead of a silently wrong order.

use std::collections::BTreeSet;

use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::expr::Sort;
use datafusion::logical_expr::{BinaryExpr, Distinct, Expr, ExprSchemable, LogicalPlan, Operator};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_tables::spelling::{SpelledColumn, is_reader};

use super::SpelledOrigin;
use super::equal_keys::SHOWN_TEXT;
use super::origins::{OriginScope, is_chooser};

/// The functions that order their arguments, or the items of those.
const ORDERING: [&str; 7] = ["min", "max", "greatest", "least", "array_sort", "array_min", "array_max"];

pub(super) struct TextOrder<'a> {
    pub spelled: &'a [SpelledOrigin],
    pub scope: &'a OriginScope<'a>,
    pub warnings: &'a mut BTreeSet<String>,
}

impl<'a> TextOrder<'a> {
    pub(super) fn check(&mut self, node: &LogicalPlan) -> DfResult<()> {
        match node {
            LogicalPlan::Sort(sort) => self.sorts(&sort.expr),
            LogicalPlan::Distinct(Distinct::On(distinct)) => {
                self.sorts(distinct.sort_expr.as_deref().unwrap_or_default());
                self.equates(&distinct.on_expr);
            }
            LogicalPlan::Distinct(Distinct::All(input)) => {
                self.equates(&input.schema().iter().map(Expr::from).collect::<Vec<_>>())
            }
            LogicalPlan::Aggregate(aggregate) => self.equates(&aggregate.group_expr),
            LogicalPlan::Join(join) => self.equates(join.on.iter().flat_map(|(left, right)| [left, right])),
            _ => {}
        }
        node.dyn_apply_expressions(|expr| {
            expr.apply(|part| match part {
                Expr::Alias(alias) if alias.name.starts_with(SHOWN_TEXT) => Ok(TreeNodeRecursion::Jump),
                _ => {
                    self.check_expr(part);
                    Ok(TreeNodeRecursion::Continue)
                }
            })
        })
        .map(drop)
    }

    fn check_expr(&mut self, expr: &Expr) {
        use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
        match expr {
            Expr::BinaryExpr(BinaryExpr { left, op: Lt | LtEq | Gt | GtEq, right }) => self.orders(&[left, right]),
            Expr::BinaryExpr(BinaryExpr { left, op: Eq | NotEq | IsDistinctFrom | IsNotDistinctFrom, right })
                if left.as_literal().or(right.as_literal()).is_none() =>
            {
                self.equates([&**left, right])
            }
            Expr::InSubquery(within) => self.equates([&*within.expr]),
            Expr::Between(between) => self.orders(&[&between.expr, &between.low, &between.high]),
            Expr::ScalarFunction(call) if is_reader(call.name()) => self.reads(expr),
            Expr::ScalarFunction(call) => self.calls(call.name(), &call.args),
            Expr::AggregateFunction(call) => {
                self.calls(call.func.name(), &call.params.args);
                if call.params.distinct || call.func.name() == "mode" {
                    call.params.args.iter().for_each(|key| self.groups(key, call.func.name()));
                }
                self.sorts(&call.params.order_by);
            }
            Expr::WindowFunction(call) => {
                self.calls(call.fun.name(), &call.params.args);
                self.equates(&call.params.partition_by);
                self.sorts(&call.params.order_by);
            }
            Expr::GroupingSet(sets) => {
                sets.distinct_expr().into_iter().for_each(|key| self.groups(key, "ROLLUP, CUBE or GROUPING SETS"))
            }
            Expr::Cast(cast) if *cast.field.data_type() == DataType::Date32 => self.takes_day(&cast.expr),
            Expr::TryCast(cast) if *cast.field.data_type() == DataType::Date32 => self.takes_day(&cast.expr),
            _ => {}
        }
    }

    fn sorts(&mut self, keys: &[Sort]) {
        keys.iter().for_each(|key| self.orders(&[&key.expr]));
    }

    fn calls(&mut self, name: &str, args: &[Expr]) {
        if ORDERING.contains(&name) {
            self.orders(&args.iter().collect::<Vec<_>>());
        }
    }

    /// `day > ''` only asks whether there is a value.
    fn orders(&mut self, operands: &[&Expr]) {
        let is_blank = |operand: &&Expr| operand.as_literal().and_then(|it| it.try_as_str()) == Some(Some(""));
        let columns = operands.iter().flat_map(|operand| self.columns(operand));
        let misordered: Vec<_> = columns.filter(|it| !it.sorts_as_text()).collect();
        if !misordered.is_empty() && operands.iter().all(|it| self.has_strings(it)) && !operands.iter().any(is_blank) {
            self.warnings.extend(misordered.into_iter().map(SpelledColumn::text_order_warning));
        }
    }

    /// Numbers in a local format may be codes, such as the verses `3,1` and `3,10`, so they are not merged.
    fn equates<'e>(&mut self, keys: impl IntoIterator<Item = &'e Expr>) {
        for key in keys {
            let is_local = |it: &&SpelledColumn| it.is_numbers() && !it.is_plain() && it.check().is_ok();
            if let Some(column) = self.columns(key).into_iter().find(is_local).filter(|_| self.has_strings(key)) {
                self.warnings.insert(format!(
                    "the column {} is compared as text, so a number that is written in two ways counts as two values; \
                     cast it to DOUBLE to compare numbers, or to VARCHAR to compare text",
                    column.name
                ));
            }
        }
    }

    fn groups(&mut self, key: &Expr, by: &str) {
        self.equates([key]);
        let has_synonyms = |it: &&SpelledColumn| it.has_offsets() || it.is_dates() && !it.is_plain();
        if let Some(column) = self.columns(key).into_iter().find(has_synonyms)
            && key.get_type(&self.scope.schema).is_ok_and(|of| of.is_string())
        {
            let to = if column.is_days() { "DATE" } else { "TIMESTAMPTZ" };
            self.warnings.insert(format!(
                "{by} compares the column {} by its text, so one time in two formats is two values; cast it to {to} first",
                column.name
            ));
        }
    }

    fn reads(&mut self, call: &Expr) {
        let columns = self.columns(call);
        if let Some(column) = columns.iter().find(|one| columns.iter().any(|other| one.disagrees_with(other))) {
            self.warnings.insert(format!(
                "the column {} is combined with one in another format, and both are read in the same way; cast each \
                 before they are combined",
                column.name
            ));
        } else if let Some(column) = columns.iter().find(|it| !it.is_plain())
            && matches!(call, Expr::ScalarFunction(call) if call.args.iter().any(has_computed_result))
        {
            self.warnings.insert(format!(
                "all results of a CASE are read in the format of the column {}, also the computed ones; cast each result \
                 instead of the CASE",
                column.name
            ));
        }
    }

    fn takes_day(&mut self, time: &Expr) {
        if let Some(column) = self.columns(time).into_iter().find(|it| it.has_offsets())
            && matches!(time.get_type(&self.scope.schema), Ok(DataType::Timestamp(..)))
        {
            self.warnings.insert(format!(
                "the query computes with the column {0}, so its cast to DATE gives the day in the session's time zone, \
                 not the written one; compute with CAST(\"{0}\" AS TIMESTAMPTZ) instead",
                column.name
            ));
        }
    }

    fn columns(&self, operand: &Expr) -> Vec<&'a SpelledColumn> {
        self.scope.origins(operand).into_iter().map(|at| &self.spelled[at].column).collect()
    }

    fn has_strings(&self, operand: &Expr) -> bool {
        match operand.get_type(&self.scope.schema) {
            Ok(DataType::List(item)) => item.data_type().is_string(),
            of => of.is_ok_and(|of| of.is_string()),
        }
    }
}

fn has_computed_result(operand: &Expr) -> bool {
    let Expr::Case(case) = operand else { return false };
    let mut results = case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
    results.any(|result| matches!(&**result, Expr::ScalarFunction(call) if !is_chooser(call.name())))
}
