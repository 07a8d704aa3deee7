//! Builds projections, and the windows below them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result};
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::expr::{AggregateFunction, WindowFunction};
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Projection, WindowFrameUnits, WindowFunctionDefinition, cast,
    lit,
};
use shoal_arrow::walk::Walk;
use shoal_engine::is_deep_expression;
use shoal_functions::volatile::depends_on_position;
use shoal_spark_functions::{barrier, depends_on_order};

use crate::column::{ComputedField, OutputColumn, SparkColumn, Visibility, reference};
use crate::expression::{has, has_window};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

impl Resolver<'_> {
    /// Computes these columns. Their expressions may have windows. The order of the rows stays.
    pub(crate) fn project(
        &mut self,
        mut input: ResolvedRelation,
        outputs: Vec<OutputColumn>,
    ) -> Result<ResolvedRelation> {
        let (mut columns, mut exprs) = (Vec::new(), Vec::new());
        let mut ids = BTreeSet::new();
        for OutputColumn { mut column, expr } in outputs {
            if ids.contains(&column.id) {
                column.copy_of = Some(column.original().to_owned());
                column.id = self.new_id(&column.name);
            }
            ids.insert(column.id.clone());
            columns.push(column);
            exprs.push(expr);
        }
        self.keep_unlisted(std::mem::take(&mut input.columns), &ids, &mut columns);
        exprs.extend(columns[exprs.len()..].iter().map(SparkColumn::expr));
        let input = self.compute_below(input, &mut exprs)?;

        let mut fields: Vec<ComputedField> = columns.iter().map(|column| column.id.clone()).zip(exprs).collect();
        let mut order = input.order;
        for key in &mut order {
            // A column may keep its id and change its value, so a key that is not passed on as it is gets a new one.
            let is_passed = |(id, expr): &ComputedField| *expr == key.expr && *expr == reference(id);
            if !fields.iter().any(is_passed) {
                let id = self.new_id("order");
                fields.push((id.clone(), std::mem::replace(&mut key.expr, reference(&id))));
            }
        }
        self.growth.count_fields(&fields)?;
        Ok(ResolvedRelation { plan: projection(input.plan, fields)?, columns, order })
    }

    /// Adds the hidden columns of the input, and the dropped ones that a filter or a sort further up names.
    fn keep_unlisted(&self, input: Vec<SparkColumn>, listed: &BTreeSet<String>, columns: &mut Vec<SparkColumn>) {
        let unlisted = input.into_iter().filter(|column| !listed.contains(&column.id));
        let (older, newer): (Vec<_>, Vec<_>) = unlisted.partition(|column| column.visibility == Visibility::Dropped);
        for generation in [newer, older] {
            let nearer = columns.len();
            for mut column in generation {
                let same_name = |name: &str| self.settings.same_name(name, &column.name);
                let is_shadowed = || {
                    columns[..nearer]
                        .iter()
                        .any(|other| other.visibility != Visibility::Hidden && same_name(&other.name))
                };
                let mut mentions = self.wanted.iter().filter(|mention| same_name(&mention.name));
                if column.visibility == Visibility::Hidden {
                    columns.push(column);
                } else if mentions.any(|mention| match mention.plan_id {
                    Some(plan_id) => column.place_in(plan_id).is_some(),
                    None => (mention.is_qualified && !column.qualifier.is_empty()) || !is_shadowed(),
                }) {
                    column.visibility = Visibility::Dropped;
                    columns.push(column);
                }
            }
        }
    }

    /// Adds fields to the plan of a relation, but no columns.
    pub(crate) fn extend(&mut self, input: ResolvedRelation, added: Vec<ComputedField>) -> Result<ResolvedRelation> {
        if added.is_empty() {
            return Ok(input);
        }
        let (ids, mut exprs): (Vec<_>, Vec<_>) = added.into_iter().unzip();
        let present = input.plan.schema().columns().into_iter().map(|field| (field.name.clone(), Expr::Column(field)));
        let input = self.compute_below(input, &mut exprs)?;
        let fields: Vec<ComputedField> = present.chain(ids.into_iter().zip(exprs)).collect();
        self.growth.count_fields(&fields)?;
        Ok(ResolvedRelation { plan: projection(input.plan, fields)?, ..input })
    }

    /// Computes the parts of expressions that need operators of their own, and leaves references in their place.
    pub(crate) fn compute_below(
        &mut self,
        mut input: ResolvedRelation,
        exprs: &mut [Expr],
    ) -> Result<ResolvedRelation> {
        let is_partition_id =
            |part: &Expr| matches!(part, Expr::ScalarFunction(call) if call.name() == "spark_partition_of_row");
        if !input.order.is_empty() && exprs.iter().any(|expr| has(expr, is_partition_id)) {
            input = self.in_sorted_partitions(input)?;
        }
        if !input.order.is_empty() {
            exprs.iter_mut().try_for_each(number_rows_in_order)?;
        }
        while exprs.iter().any(has_window) {
            input = self.compute_innermost_windows(input, exprs)?;
        }
        input.plan = self.extract_python(input.plan, exprs)?;
        Ok(input)
    }

    fn compute_innermost_windows(
        &mut self,
        mut input: ResolvedRelation,
        exprs: &mut [Expr],
    ) -> Result<ResolvedRelation> {
        let (mut calls, mut ids) = (Vec::new(), Vec::new());
        let mut pull = |part: Expr| {
            let mut is_innermost = matches!(part, Expr::WindowFunction(_));
            if is_innermost {
                part.apply_children(|child| {
                    is_innermost &= !has_window(child);
                    Ok(TreeNodeRecursion::Continue)
                })?;
            }
            if !is_innermost {
                return Ok(Transformed::no(part));
            }
            let at = calls.iter().position(|call| *call == part).unwrap_or(calls.len());
            if at == calls.len() {
                calls.push(part);
                ids.push(self.new_id("window"));
            }
            Ok(Transformed::yes(reference(&ids[at])))
        };
        for expr in exprs {
            *expr = std::mem::take(expr).transform_down(&mut pull).data()?;
        }
        let mut reorders = false;
        for call in &mut calls {
            let Expr::WindowFunction(call) = call else { continue };
            reorders |= !call.params.partition_by.is_empty() || !call.params.order_by.is_empty();
            if call.params.order_by.is_empty() && follows_rows(call) {
                call.params.order_by.clone_from(&input.order);
            }
        }
        if reorders {
            input.order.clear();
        }
        let plan = self.extract_python(input.plan, &mut calls)?;
        let calls = calls.into_iter().zip(ids).map(|(call, id)| call.alias(id));
        Ok(ResolvedRelation { plan: LogicalPlanBuilder::window_plan(plan, calls)?, ..input })
    }
}

/// Makes `monotonically_increasing_id()` follow the order of the rows, and not their place in a partition.
fn number_rows_in_order(expr: &mut Expr) -> Result<()> {
    let is_row_id = |part: &Expr| matches!(part, Expr::ScalarFunction(call) if call.name() == "spark_row_id");
    let replace = |part| match is_row_id(&part) {
        true => Ok(Transformed::yes(cast(row_number(), DataType::Int64) - lit(1_i64))),
        false => Ok(Transformed::no(part)),
    };
    if has(expr, is_row_id) {
        *expr = std::mem::take(expr).transform_up(replace).data()?;
    }
    Ok(())
}

/// Whether a window function without an order of its own depends on that of its input.
fn follows_rows(call: &WindowFunction) -> bool {
    let frame = &call.params.window_frame;
    let is_whole = frame.start_bound.is_unbounded() && frame.end_bound.is_unbounded();
    frame.units == WindowFrameUnits::Rows
        && match &call.fun {
            WindowFunctionDefinition::AggregateUDF(function) if is_whole => {
                depends_on_order(&AggregateFunction::new_udf(Arc::clone(function), vec![], false, None, vec![], None))
            }
            _ => true,
        }
}

/// Builds a projection. One below it is merged into it, unless that would compute something twice.
fn projection(input: LogicalPlan, mut fields: Vec<ComputedField>) -> Result<LogicalPlan> {
    // Without barriers the optimizer would apply later filters first, which changes the positions of rows.
    if fields.iter().any(|(_, expr)| depends_on_position(expr)) {
        for (_, expr) in fields.iter_mut().filter(|(_, expr)| !expr.is_volatile()) {
            *expr = barrier(std::mem::take(expr));
        }
    }
    let exprs = fields.iter().map(|(id, expr)| named(expr.clone(), id)).collect();
    let upper = wide_projection(exprs, Arc::new(input))?;
    let LogicalPlan::Projection(lower) = upper.input.as_ref() else { return Ok(LogicalPlan::Projection(upper)) };
    let Some(definitions) = definitions(lower, &fields) else { return Ok(LogicalPlan::Projection(upper)) };
    let substitute = |part: Expr| match part.try_as_col().and_then(|used| definitions.get(used.name.as_str())) {
        Some(&definition) => Ok(Transformed::yes(definition.clone())),
        None => Ok(Transformed::no(part)),
    };
    let exprs = fields.into_iter().map(|(id, expr)| Ok(named(expr.transform_up(substitute).data()?, &id)));
    let (exprs, input) = (exprs.collect::<Result<_>>()?, Arc::clone(&lower.input));
    Projection::try_new_with_schema(exprs, input, Arc::clone(&upper.schema)).map(LogicalPlan::Projection)
}

/// Like [`Projection::try_new`], which searches all fields of the input for each column that is passed on.
fn wide_projection(exprs: Vec<Expr>, input: Arc<LogicalPlan>) -> Result<Projection> {
    let below = input.schema();
    if !below.functional_dependencies().is_empty() {
        return Projection::try_new(exprs, input);
    }
    let unqualified = below.iter().filter(|(qualifier, _)| qualifier.is_none());
    let by_name: BTreeMap<&str, _> = unqualified.map(|(_, field)| (field.name().as_str(), field)).collect();
    let field = |expr: &Expr| {
        let passed = expr.try_as_col().filter(|column| column.relation.is_none());
        match passed.and_then(|column| by_name.get(column.name.as_str())) {
            Some(&field) => Ok((None, Arc::clone(field))),
            None => expr.to_field(below),
        }
    };
    let fields = exprs.iter().map(field).collect::<Result<_>>()?;
    let schema = DFSchema::new_with_metadata(fields, below.metadata().clone())?;
    Projection::try_new_with_schema(exprs, input, Arc::new(schema))
}

/// Returns the expression of each field of `lower`, if they may stand for their uses in `upper`.
fn definitions<'p>(lower: &'p Projection, upper: &[ComputedField]) -> Option<BTreeMap<&'p str, &'p Expr>> {
    let names = lower.schema.fields().iter().map(|field| field.name().as_str());
    let definitions: BTreeMap<_, _> = names.zip(lower.expr.iter().map(shoal_functions::without_alias)).collect();
    let mut used = BTreeSet::new();
    let mut is_obstacle = |part: &Expr, is_whole: bool| match part {
        // A subquery refers to the fields by name.
        Expr::ScalarSubquery(_) | Expr::Exists(_) | Expr::InSubquery(_) => true,
        Expr::Column(field) => match definitions.get_key_value(field.name.as_str()) {
            Some((_, Expr::Column(_) | Expr::Literal(..))) => false,
            Some((name, definition)) => {
                !used.insert(*name) || (!is_whole && (is_pinned(definition) || is_deep_expression(definition)))
            }
            None => true,
        },
        _ => false,
    };
    let mut obstacles =
        upper.iter().map(|(_, expr)| expr.exists(|part| Ok(is_obstacle(part, std::ptr::eq(part, expr)))));
    let merges = definitions.len() == lower.expr.len() && obstacles.all(|found| matches!(found, Ok(false)));
    merges.then_some(definitions)
}

/// Whether an expression must not move into another, which may compute it for some rows only, or several times.
fn is_pinned(expr: &Expr) -> bool {
    has(expr, |part| {
        part.is_volatile_node()
            || matches!(part, Expr::Lambda(_) | Expr::ScalarSubquery(_) | Expr::Exists(_) | Expr::InSubquery(_))
    })
}

fn named(expr: Expr, id: &str) -> Expr {
    match &expr {
        Expr::Column(field) if field.relation.is_none() && field.name == id => expr,
        _ => expr.alias(id),
    }
}
