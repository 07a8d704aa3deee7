//! Reads plain columns wherever their order or their equality counts. What a query shows of them stays as written.
//! A text that has no value, such as `still open`, is compared as a text.
//!
//! ```text
//! before:  seen >= '2026-01-05 18:00'                        -- seen is '2026-01-05T21:00:00Z'
//! after:   coalesce(plain_moment(seen) >= plain_time('2026-01-05 18:00'), present(seen) >= '2026-01-05 18:00')
//!
//! before:  settings || '{"mail": "off"}'                     -- settings is declared as jsonb
//! after:   json_merge(settings, '{"mail": "off"}')
//! ```

use std::sync::Arc;

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::logical_expr::expr::{AggregateFunctionParams, Sort};
use datafusion::logical_expr::{
    Between, BinaryExpr, Case, Distinct, Expr, ExprSchemable, JoinConstraint, LogicalPlan, LogicalPlanBuilder,
    Operator, Projection, Subquery, cast, lit, when,
};
use shoal_arrow::function_names::{JSON_CANONICAL, JSON_MERGE};
use shoal_arrow::walk::Walk;
use shoal_optimizer::{compared_operands, without_alias};
use shoal_tables::json::documents::{function, is_document};
use shoal_tables::spelling::{PlainFunction, SpelledColumn, day_of_time};

use super::SpelledOrigin;
use super::origins::OriginScope;

pub(super) struct PlainOperands<'a> {
    pub spelled: &'a [SpelledOrigin],
    pub scope: &'a OriginScope<'a>,
    pub is_changed: &'a mut bool,
}

impl<'a> PlainOperands<'a> {
    pub(super) fn of_expr(&mut self, expr: &mut Expr) -> DfResult<()> {
        match expr {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::StringConcat, right }) => {
                if self.are_documents(&[left, right]) {
                    let both = vec![std::mem::take(left.as_mut()), std::mem::take(right.as_mut())];
                    self.change(expr, |_| function(JSON_MERGE).call(both));
                }
            }
            Expr::AggregateFunction(call) => self.aggregate(call.func.name(), &mut call.params),
            Expr::WindowFunction(call) => {
                self.extreme(call.fun.name(), &mut call.params.args);
                self.order(&mut call.params.order_by);
                let params = &mut call.params;
                let counted = params.args.iter_mut().filter(|_| params.distinct && call.fun.name() == "count");
                counted.chain(&mut params.partition_by).for_each(|key| self.identify(key));
            }
            Expr::InSubquery(test) => self.compare_with_rows(&mut test.expr, &mut test.subquery, false)?,
            Expr::SetComparison(test) => {
                let is_ordered = !matches!(test.op, Operator::Eq | Operator::NotEq);
                self.compare_with_rows(&mut test.expr, &mut test.subquery, is_ordered)?;
            }
            Expr::ScalarFunction(call) if matches!(call.name(), "greatest" | "least") => {
                let operands: Vec<&mut Expr> = call.args.iter_mut().collect();
                if let Some(column) = self.ordered_column(&operands).filter(|_| self.are_texts(&operands)) {
                    operands.into_iter().for_each(|text| self.change(text, |it| column.plain_choice(it)));
                    self.change(expr, |it| PlainFunction::TextOfChoice.call(it));
                }
            }
            Expr::ScalarFunction(call)
                if call.name() == "nullif"
                    && let [text, other] = &call.args[..] =>
            {
                let mut is_same = text.clone().eq(other.clone());
                let as_texts = is_same.clone();
                self.comparison(&mut is_same);
                if is_same != as_texts {
                    *expr = when(is_same.is_not_true(), text.clone()).end()?;
                }
            }
            // One bound may have a value, and the other none.
            Expr::Between(Between { expr: value, negated, low, high })
                if [&*value, &*low, &*high].iter().any(|operand| self.column(operand).is_some()) =>
            {
                let mut sides = [value.clone().gt_eq((**low).clone()), value.clone().lt_eq((**high).clone())];
                sides.iter_mut().for_each(|side| self.comparison(side));
                let [from, until] = sides;
                *expr = if *negated { !from.and(until) } else { from.and(until) };
            }
            _ => self.comparison(expr),
        }
        Ok(())
    }

    /// Returns what is equal for all texts that spell the same time or document as a key does.
    pub(super) fn identity(&self, key: &Expr) -> Option<Expr> {
        let (column, text) = (self.column(key)?, without_alias(key).clone());
        match column.is_documents() {
            true => Some(function(JSON_CANONICAL).call(vec![text])),
            false => (column.is_times() || !column.is_plain()).then(|| column.time_identity(text)),
        }
    }

    fn identify(&mut self, key: &mut Expr) {
        if let Some(identity) = self.identity(key) {
            self.change(key, |_| identity);
        }
    }

    fn compare_with_rows(&mut self, value: &mut Expr, rows: &mut Subquery, is_ordered: bool) -> DfResult<()> {
        let plan = Arc::clone(&rows.subquery);
        let [field] = &plan.schema().fields()[..] else { return Ok(()) };
        // The scope knows the origins of a subquery, so that stands for its column.
        let mut column = Expr::ScalarSubquery(rows.clone());
        self.read_apart(vec![value, &mut column], is_ordered);
        if !matches!(column, Expr::ScalarSubquery(_)) {
            let read = column.transform_up(|part| match part {
                Expr::ScalarSubquery(_) => Ok(Transformed::yes(Expr::from(plan.schema().qualified_field(0)))),
                other => Ok(Transformed::no(other)),
            })?;
            let read = Projection::try_new(vec![read.data.alias(field.name())], Arc::clone(&plan))?;
            rows.subquery = Arc::new(LogicalPlan::Projection(read));
        }
        Ok(())
    }

    /// Handles what a node itself orders or compares.
    pub(super) fn of_node(&mut self, node: &mut LogicalPlan) {
        match node {
            LogicalPlan::Sort(sort) => self.order(&mut sort.expr),
            // The keys must stay the same as the first of the order.
            LogicalPlan::Distinct(Distinct::On(distinct)) => {
                let order = distinct.sort_expr.as_deref_mut().unwrap_or_default();
                let (first, later) = order.split_at_mut(distinct.on_expr.len().min(order.len()));
                self.order(later);
                for key in distinct.on_expr.iter_mut().chain(first.iter_mut().map(|sort| &mut sort.expr)) {
                    match self.column(key).filter(|column| column.is_numbers()) {
                        Some(column) => self.change(key, |it| column.plain_choice(it)),
                        None => self.identify(key),
                    }
                }
            }
            LogicalPlan::Join(join) => {
                join.on.iter_mut().for_each(|(left, right)| self.read_apart(vec![left, right], false));
                // The keys of USING must be columns.
                if join.on.iter().any(|(left, right)| left.try_as_col().and(right.try_as_col()).is_none()) {
                    join.join_constraint = JoinConstraint::On;
                }
            }
            LogicalPlan::AsOfJoin(join) => {
                let condition = join.match_condition.as_mut();
                self.read_apart(vec![&mut condition.left, &mut condition.right], true);
            }
            _ => {}
        }
    }

    fn change(&mut self, expr: &mut Expr, change: impl FnOnce(Expr) -> Expr) {
        *expr = change(std::mem::take(expr));
        *self.is_changed = true;
    }

    fn order(&mut self, keys: &mut [Sort]) {
        keys.iter_mut().for_each(|key| self.read_apart(vec![&mut key.expr], true));
    }

    fn aggregate(&mut self, name: &str, call: &mut AggregateFunctionParams) {
        self.extreme(name, &mut call.args);
        let counts_values = call.distinct && name == "count" || name == "approx_distinct";
        call.args.iter_mut().filter(|_| counts_values).for_each(|key| self.identify(key));
        // With DISTINCT, the order must be that of the arguments.
        for key in call.order_by.iter_mut().filter(|_| !call.distinct) {
            let is_present = key.expr.clone().is_not_null();
            self.order(std::slice::from_mut(key));
            // So `arg_max` leaves out a placeholder, as it does NULL.
            let with_key =
                |part| Ok(Transformed::yes(if part == is_present { key.expr.clone().is_not_null() } else { part }));
            if let Some(filter) = &mut call.filter
                && let Ok(changed) = (**filter).clone().transform_up(with_key)
            {
                **filter = changed.data;
            }
        }
    }

    fn extreme(&mut self, name: &str, args: &mut [Expr]) {
        if let ("min" | "max", [text]) = (name, args)
            && let Some(column) = self.ordered_column(&[&mut *text])
        {
            self.change(text, |it| column.plain_choice(it));
        }
    }

    /// Beside a day, a constant loses its time, as it does beside a DATE. A row that no sample had may have a time.
    fn comparison(&mut self, expr: &mut Expr) {
        let operands = compared_operands(expr);
        let variables = || operands.iter().filter(|operand| constant(operand).is_none());
        let is_time = |operand: &&mut Expr| constant(operand).and_then(day_of_time).is_some();
        let applies =
            operands.iter().any(is_time) && variables().all(|it| self.column(it).is_some_and(SpelledColumn::is_days));
        let has_time = variables().filter(|_| applies).map(|days| (**days).clone().like(lit("%:%"))).reduce(Expr::or);
        let Some(has_time) = has_time else { return self.compare_texts(expr) };
        let mut as_days = expr.clone();
        for operand in compared_operands(&mut as_days) {
            if let Some(day) = constant(operand).and_then(day_of_time) {
                *operand = lit(day);
            }
        }
        self.compare_texts(&mut as_days);
        self.compare_texts(expr);
        let by_row = |as_times| Case::new(None, vec![(has_time.into(), Box::new(as_times))], Some(as_days.into()));
        self.change(expr, |as_times| Expr::Case(by_row(as_times)));
    }

    fn compare_texts(&mut self, expr: &mut Expr) {
        use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        let is_ordered = matches!(expr, Expr::BinaryExpr(BinaryExpr { op: Lt | LtEq | Gt | GtEq, .. }));
        let is_equality = matches!(expr, Expr::InList(_) | Expr::BinaryExpr(BinaryExpr { op: Eq | NotEq, .. }));
        let operands = compared_operands(expr);
        // A join needs an equality of two keys.
        let has_constants = operands.iter().filter(|operand| constant(operand).is_none()).count() == 1;
        let column =
            self.ordered_column(&operands).filter(|it| is_ordered || is_equality && has_constants && it.is_dates());
        let Some(column) = column.filter(|_| self.are_texts(&operands)) else {
            return self.read_apart(operands, is_ordered);
        };
        let mut values = expr.clone();
        for text in compared_operands(&mut values) {
            self.change(text, |it| column.plain_value(without_text_casts(&it).clone()));
        }
        for text in compared_operands(expr) {
            if is_ordered && self.column(text).is_some() {
                self.change(text, |it| PlainFunction::Present.call(it));
            }
        }
        self.change(expr, |texts| coalesce(vec![values, texts]));
    }

    /// Replaces each of the operands that are compared by something that compares rightly.
    fn read_apart(&mut self, operands: Vec<&mut Expr>, is_ordered: bool) {
        if !is_ordered && self.are_documents(&operands.iter().map(|it| &**it).collect::<Vec<_>>()) {
            let canonical = |text| function(JSON_CANONICAL).call(vec![text]);
            return operands.into_iter().for_each(|text| self.change(text, canonical));
        }
        let Some(column) = self.ordered_column(&operands) else { return };
        if !self.are_texts(&operands) {
            return self.read_beside_values(operands, column);
        }
        // Numbers that are texts on both sides may be codes.
        for text in operands.into_iter().filter(|_| is_ordered || column.is_dates()) {
            let column = self.column(text).filter(|own| own.is_dates() && column.is_dates()).unwrap_or(column);
            self.change(text, |it| if is_ordered { column.plain_key(it) } else { column.time_identity(it) });
        }
    }

    /// Here a text that has no value is an error, unless it is a placeholder.
    fn read_beside_values(&mut self, operands: Vec<&mut Expr>, column: &SpelledColumn) {
        let is_inexact = |whole: i64| whole.unsigned_abs() > 1 << f64::MANTISSA_DIGITS;
        let is_long = |it: &&mut Expr| matches!(it.as_literal(), Some(ScalarValue::Int64(Some(it))) if is_inexact(*it));
        let has_long_numbers = operands.iter().any(is_long);
        if !operands.iter().any(|operand| column.spells(&self.data_type(operand))) {
            return;
        }
        for operand in operands {
            match (self.column(operand), self.data_type(operand)) {
                (Some(_), _) if has_long_numbers => self.change(operand, |it| PlainFunction::Present.call(it)),
                (Some(own), _) => self.change(operand, |it| own.read_to_compare(it)),
                (None, DataType::Date32) => {
                    self.change(operand, |day| cast(day, DataType::Timestamp(TimeUnit::Microsecond, None)))
                }
                _ => {}
            }
        }
    }

    /// Returns the column by whose meaning operands compare. ISO dates do so as texts, which lets a scan skip by them.
    fn ordered_column(&self, operands: &[&mut Expr]) -> Option<&'a SpelledColumn> {
        let columns = operands.iter().filter_map(|operand| self.column(operand));
        let column = columns.filter(|it| !it.is_documents()).min_by_key(|it| it.is_equal_as_text(it))?;
        let is_iso_date = |operand: &Expr| match (constant(operand), self.column(operand)) {
            (Some(text), _) => text.len() == "2026-01-31".len() && text.as_bytes()[4] == b'-',
            (_, Some(other)) => column.is_equal_as_text(other),
            _ => self.data_type(operand) == DataType::Date32,
        };
        (!operands.iter().all(|operand| is_iso_date(operand))).then_some(column)
    }

    fn are_texts(&self, operands: &[&mut Expr]) -> bool {
        operands.iter().map(|operand| self.data_type(operand)).all(|of| of.is_string() || of.is_null())
    }

    /// Whether one operand is declared as `jsonb`, and each other one is JSON too.
    fn are_documents(&self, operands: &[&Expr]) -> bool {
        let is_declared = |operand: &Expr| self.column(operand).is_some_and(SpelledColumn::is_documents);
        let is_made = |name: &str| name.contains("json") && !name.ends_with("string");
        let is_json = |operand: &Expr| match without_text_casts(operand) {
            Expr::ScalarFunction(call) if is_made(call.name()) => self.data_type(operand).is_string(),
            other => is_declared(other) || constant(other).is_some_and(is_document),
        };
        operands.iter().any(|operand| is_declared(operand)) && operands.iter().all(|operand| is_json(operand))
    }

    /// Returns a plain column that an operand passes on as text: of several, one whose texts need to be read.
    fn column(&self, operand: &Expr) -> Option<&'a SpelledColumn> {
        let columns = self.scope.origins(operand).into_iter().map(|at| &self.spelled[at].column);
        columns.min_by_key(|it| it.is_equal_as_text(it)).filter(|_| self.data_type(operand).is_string())
    }

    fn data_type(&self, operand: &Expr) -> DataType {
        operand.get_type(&self.scope.schema).unwrap_or(DataType::Null)
    }
}

/// Makes texts again of the keys that `min` and `max` have chosen in a node, or in what is `merged` of it.
pub(super) fn with_texts_of_keys(
    node: LogicalPlan,
    merged: Option<LogicalPlan>,
    types: &[DataType],
) -> DfResult<LogicalPlan> {
    let calls = match &node {
        LogicalPlan::Aggregate(aggregate) => &aggregate.aggr_expr[..],
        LogicalPlan::Window(window) => &window.window_expr,
        _ => &[],
    };
    if !calls.iter().any(chooses_key) {
        return Ok(merged.unwrap_or(node));
    }
    let mut columns: Vec<Expr> = node.schema().iter().map(Expr::from).collect();
    let first = columns.len() - calls.len();
    for (at, _) in calls.iter().enumerate().filter(|(_, call)| chooses_key(call)) {
        let (table, field) = node.schema().qualified_field(first + at);
        let text =
            cast(PlainFunction::TextOfChoice.call(std::mem::take(&mut columns[first + at])), types[first + at].clone());
        columns[first + at] = text.alias_qualified(table.cloned(), field.name());
    }
    LogicalPlanBuilder::from(merged.unwrap_or(node)).project(columns)?.build()
}

fn chooses_key(call: &Expr) -> bool {
    let args = match without_alias(call) {
        Expr::AggregateFunction(call) => &call.params.args,
        Expr::WindowFunction(call) => &call.params.args,
        _ => return false,
    };
    matches!(args.first().and_then(PlainFunction::of), Some(PlainFunction::TimeChoice | PlainFunction::NumberChoice))
}

fn without_text_casts(mut operand: &Expr) -> &Expr {
    while let Expr::Cast(given) = operand
        && given.field.data_type().is_string()
    {
        operand = &given.expr;
    }
    operand
}

fn constant(operand: &Expr) -> Option<&str> {
    without_text_casts(operand).as_literal()?.try_as_str()?
}
