//! Builds aggregates.
//!
//! ```text
//! k + 1, sum(v) / count(v)  by k      Projection: k + 1, sum(v) / count(v)
//!                                       Aggregate: by k: sum(v), count(v)
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions_aggregate::expr_fn::{count, grouping};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{Aggregate, Expr, GroupingSet, LogicalPlan, LogicalPlanBuilder, cast, lit};
use shoal_arrow::walk::Walk;
use shoal_spark_functions::{depends_on_order, error, refusal};

use crate::column::{ComputedField, OutputColumn, reference};
use crate::expression::{has, has_aggregate, has_window};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

/// `grouping_id` has one bit for each key of grouping sets.
const SET_KEYS_MAX: usize = 48;

/// An aggregate whose calls are collected from the expressions above it.
pub(crate) struct PendingAggregate {
    input: ResolvedRelation,
    keys: Vec<ComputedField>,
    /// The positions of the keys of each grouping set.
    sets: Option<Vec<Vec<usize>>>,
    calls: Vec<ComputedField>,
    /// Whether the expressions are now of `HAVING` or `ORDER BY`, to which other columns than keys are unknown.
    pub is_past_list: bool,
}

impl Resolver<'_> {
    /// Groups by `keys`. `outputs` are all columns of the result: expressions of keys and aggregates over `input`.
    pub(crate) fn aggregate(
        &mut self,
        input: ResolvedRelation,
        keys: Vec<Expr>,
        mut outputs: Vec<OutputColumn>,
    ) -> Result<ResolvedRelation> {
        let mut groups = PendingAggregate::new(self, input, keys, None)?;
        for output in &mut outputs {
            groups.rewrite(self, &mut output.expr)?;
        }
        let groups = groups.finish(self)?;
        self.project(groups, outputs)
    }
}

impl PendingAggregate {
    pub(crate) fn new(
        resolver: &Resolver<'_>,
        input: ResolvedRelation,
        keys: Vec<Expr>,
        sets: Option<Vec<Vec<Expr>>>,
    ) -> Result<Self> {
        let mut groups = Self { input, keys: Vec::new(), sets: None, calls: Vec::new(), is_past_list: false };
        for key in keys {
            groups.add_key(resolver, key)?;
        }
        let mut positions = Vec::new();
        for set in sets.into_iter().flatten() {
            let set = set.into_iter().map(|key| groups.add_key(resolver, key)).collect::<Result<BTreeSet<_>>>()?;
            positions.push(Vec::from_iter(set));
        }
        if positions.is_empty() || (groups.keys.is_empty() && positions.len() == 1) {
            return Ok(groups);
        }
        if groups.keys.is_empty() || groups.keys.len() > SET_KEYS_MAX {
            return Err(refusal(format!("grouping sets without keys, or with more than {SET_KEYS_MAX}"), ""));
        }
        if positions.iter().flatten().collect::<BTreeSet<_>>().len() < groups.keys.len() {
            return Err(refusal("a key that is in no grouping set", "leave it out"));
        }
        Ok(Self { sets: Some(positions), ..groups })
    }

    fn add_key(&mut self, resolver: &Resolver<'_>, key: Expr) -> Result<usize> {
        if has_aggregate(&key) {
            return Err(error("GROUP_BY_AGGREGATE", "Aggregate functions are not allowed in GROUP BY."));
        }
        Ok(self.position(&key).unwrap_or_else(|| {
            let id = key.try_as_col().map_or_else(|| resolver.new_id("key"), |field| field.name.clone());
            self.keys.push((id, key));
            self.keys.len() - 1
        }))
    }

    fn position(&self, key: &Expr) -> Option<usize> {
        self.keys.iter().position(|(_, known)| known == key)
    }

    /// Turns an expression of the input's rows into one of the groups. Fields that the input lacks stay as they are.
    pub(crate) fn rewrite(&mut self, resolver: &Resolver<'_>, expr: &mut Expr) -> Result<()> {
        // A constant key is NULL in some grouping sets, but the same constant inside an expression is not.
        let is_whole_key = self.sets.is_some() && self.position(expr).is_some();
        let replace = |part: Expr| {
            let key = self.position(&part).filter(|_| is_whole_key || part.as_literal().is_none());
            let replaced = match (key, part) {
                (Some(at), _) => reference(&self.keys[at].0),
                (_, Expr::AggregateFunction(call)) if call.func.name() == "grouping" => {
                    self.grouping(resolver, &call)?
                }
                (_, Expr::AggregateFunction(call)) => self.add_call(resolver, call)?,
                (_, Expr::Column(field)) if self.input.plan.schema().has_column(&field) => {
                    return Err(self.not_grouped(&field.name));
                }
                (_, other) => return Ok(Transformed::no(other)),
            };
            Ok(Transformed::new(replaced, true, TreeNodeRecursion::Jump))
        };
        *expr = std::mem::take(expr).transform_down(replace).data()?;
        Ok(())
    }

    fn add_call(&mut self, resolver: &Resolver<'_>, mut call: AggregateFunction) -> Result<Expr> {
        self.check_arguments(&call)?;
        if depends_on_order(&call) {
            call.params.order_by.clone_from(&self.input.order);
        }
        Ok(self.reference_to(resolver, Expr::AggregateFunction(call)))
    }

    fn check_arguments(&self, call: &AggregateFunction) -> Result<()> {
        let arguments = || call.params.args.iter().chain(call.params.filter.as_deref());
        let any = |test: &dyn Fn(&Expr) -> bool| arguments().any(|argument| has(argument, test));
        if arguments().any(has_aggregate) {
            let what = "An aggregate function cannot be in the argument of another. Compute the inner one first.";
            return Err(error("NESTED_AGGREGATE_FUNCTION", what));
        }
        if arguments().any(has_window) {
            let what =
                "It is not allowed to use a window function inside an aggregate function. Make it a column first.";
            return Err(error("_LEGACY_ERROR_TEMP_1037", what));
        }
        if any(&|part| part.try_as_col().is_some_and(|field| !self.input.plan.schema().has_column(field))) {
            let what = "An aggregate function cannot use an alias of the same select list.";
            return Err(error("UNSUPPORTED_FEATURE.LATERAL_COLUMN_ALIAS_IN_AGGREGATE_FUNC", what));
        }
        if any(&|part| matches!(part, Expr::OuterReferenceColumn(..))) && !any(&|part| matches!(part, Expr::Column(_)))
        {
            return Err(refusal("an aggregate of the outer query in a subquery", "compute it in a WITH query"));
        }
        Ok(())
    }

    /// A call goes by DataFusion's name for it, since some of its rules pass over calls with an alias.
    fn reference_to(&mut self, resolver: &Resolver<'_>, call: Expr) -> Expr {
        if let Some((id, _)) = self.calls.iter().find(|(_, known)| *known == call) {
            return reference(id);
        }
        let name = call.schema_name().to_string();
        let id = if self.calls.iter().any(|(id, _)| *id == name) { resolver.new_id(&name) } else { name };
        let expr = reference(&id);
        self.calls.push((id, call));
        expr
    }

    /// Returns a number with one bit for each argument, which is set where the grouping set lacks that key.
    fn grouping(&mut self, resolver: &Resolver<'_>, call: &AggregateFunction) -> Result<Expr> {
        if self.sets.is_none() {
            let what = "grouping()/grouping_id() can only be used with GroupingSets/Cube/Rollup.";
            return Err(error("UNSUPPORTED_GROUPING_EXPRESSION", what));
        }
        let all: Vec<usize> = (0..self.keys.len()).collect();
        let positions = match &call.params.args[..] {
            [Expr::Literal(null, _)] if null.is_null() => Some(all),
            [key] => self.position(key).map(|at| vec![at]),
            keys => keys.iter().map(|key| self.position(key)).collect::<Option<_>>().filter(|given| *given == all),
        };
        let Some(positions) = positions else {
            let class =
                if call.params.args.len() == 1 { "GROUPING_COLUMN_MISMATCH" } else { "GROUPING_ID_COLUMN_MISMATCH" };
            return Err(error(class, "The columns of grouping() or grouping_id() are not the keys of the grouping."));
        };
        let bits = positions.into_iter().map(|at| {
            let call = grouping(reference(&self.keys[at].0));
            cast(self.reference_to(resolver, call), DataType::Int64)
        });
        let number = bits.reduce(|higher, bit| higher * lit(2_i64) + bit).unwrap_or_default();
        // It is never NULL, and Spark declares it so.
        Ok(coalesce(vec![number, lit(0_i64)]))
    }

    fn not_grouped(&self, id: &str) -> DataFusionError {
        let name = self.input.columns.iter().find(|column| column.id == id).map_or(id, |column| &column.name);
        let remedy = format!("Add it to the GROUP BY, aggregate it, or use \"any_value({name})\".");
        match self.keys.is_empty() {
            _ if self.is_past_list => {
                let what = format!("A column with name `{name}` cannot be resolved after the grouping. {remedy}");
                error("UNRESOLVED_COLUMN.WITH_SUGGESTION", what)
            }
            true => {
                error("MISSING_GROUP_BY", format!("The query has no GROUP BY clause, but uses \"{name}\". {remedy}"))
            }
            false => {
                error("MISSING_AGGREGATION", format!("The non-aggregating expression \"{name}\" is no key. {remedy}"))
            }
        }
    }

    /// Returns the groups. Their columns are those of the input that are keys.
    pub(crate) fn finish(mut self, resolver: &mut Resolver<'_>) -> Result<ResolvedRelation> {
        // Spark has no grand total of no rows. DataFusion has no aggregate without keys and calls.
        let needs_count = self.sets.is_some() || (self.keys.is_empty() && self.calls.is_empty());
        let rows = needs_count.then(|| self.reference_to(resolver, count(lit(1_i64))));
        let keys: Vec<Expr> = self.keys.iter().map(|(id, _)| reference(id)).collect();
        let computed = self.keys.into_iter().filter(|(_, key)| key.try_as_col().is_none());
        let mut input = resolver.extend(self.input, computed.collect())?;
        input.columns.retain(|column| keys.contains(&column.expr()));

        let (ids, mut calls): (Vec<_>, Vec<_>) = self.calls.into_iter().unzip();
        let plan = resolver.extract_python(input.plan, &mut calls)?;
        let named =
            |(call, id): (Expr, String)| if call.schema_name().to_string() == id { call } else { call.alias(id) };
        let calls = calls.into_iter().zip(ids).map(named).collect();
        let by = match &self.sets {
            None => keys,
            Some(sets) => {
                let sets = sets.iter().map(|set| set.iter().map(|&at| keys[at].clone()).collect());
                vec![Expr::GroupingSet(GroupingSet::GroupingSets(sets.collect()))]
            }
        };
        let mut plan = LogicalPlan::Aggregate(Aggregate::try_new(Arc::new(plan), by, calls)?);
        if let (Some(rows), Some(_)) = (rows, &self.sets) {
            plan = LogicalPlanBuilder::from(plan).filter(rows.gt(lit(0_i64)))?.build()?;
        }
        Ok(ResolvedRelation::new(plan, input.columns))
    }
}
