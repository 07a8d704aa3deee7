//! The partitions that a program asks for, and the order within them: `repartition`, `coalesce`, their hints, and
//! `sortWithinPartitions`.

use arrow::compute::SortOptions;
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, SortExpr};
use shoal_arrow::error::external;
use shoal_engine::Arrangement;
use shoal_spark_functions::{ExprContext, TypedExpr, error, refusal};
use shoal_spark_plan::{Expression, Literal, PARTITION_ID_CALL, RelationId, RelationKind, SortOrder, SparkType};

use super::{attribute, constant, convert, illegal_argument};
use crate::column::{SparkColumn, Visibility, reference};
use crate::expression::{check_is_plain, sort_key};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;
use crate::scope::NameScope;

/// Each partition is a task, and each task before it has a bucket for it.
pub(super) const SHUFFLED_PARTITIONS_MAX: usize = 10_000;

impl Resolver<'_> {
    pub(crate) fn repartition(
        &mut self,
        input: RelationId,
        count: Option<u32>,
        keys: &[Expression],
    ) -> Result<ResolvedRelation> {
        // `DISTRIBUTE BY` may name a column that the select list leaves out.
        let mut input = self.relation_for(input, keys)?;
        self.forget_partitions(&mut input);
        let mut scope = NameScope::new(&[&input])?;
        scope.reveal_dropped(&input);
        let (mut values, mut ranges, mut is_by_id) = (Vec::new(), Vec::new(), false);
        for key in keys {
            let child = match key {
                Expression::SortOrder(order) => &order.child,
                Expression::Function { name, arguments, .. } if name == PARTITION_ID_CALL && arguments.len() == 1 => {
                    is_by_id = true;
                    &arguments[0]
                }
                _ => key,
            };
            let value = self.expression(child, &mut scope)?;
            check_is_plain(&value.expr, &value.name, &scope)?;
            match key {
                Expression::SortOrder(order) => ranges.push(sort_key(order, value)?.0),
                _ => values.push(value),
            }
        }
        if count == Some(1) {
            return input.in_one_partition();
        }
        // Without a count, Spark too goes by the size of the data.
        let count = count.map_or(self.session.config().target_partitions(), |count| count as usize);
        if count > SHUFFLED_PARTITIONS_MAX {
            return Err(refusal(format!("more than {SHUFFLED_PARTITIONS_MAX} partitions"), "ask for fewer"));
        }
        match (values.is_empty(), ranges.is_empty()) {
            (true, true) => Ok(self.arranged(input, Arrangement::RoundRobin { count })),
            (true, false) => {
                let (input, keys) = self.with_keys(input, ranges)?;
                Ok(self.arranged(input, Arrangement::ByRange { keys, count }))
            }
            (false, true) => {
                let number = partition_number(values, is_by_id, count, self.context(input.plan.schema()))?;
                self.by_keys(input, number, count)
            }
            (false, false) => Err(illegal_argument("Either all keys of a partitioning have a sort order, or none.")),
        }
    }

    /// The engine chooses joins itself, so only the hints about partitions do anything.
    pub(crate) fn hint(
        &mut self,
        input: RelationId,
        name: &str,
        parameters: &[Expression],
    ) -> Result<ResolvedRelation> {
        let name = name.to_lowercase();
        if !["coalesce", "repartition", "repartition_by_range", "rebalance"].contains(&name.as_str()) {
            return self.relation(input);
        }
        let (count, keys) = match parameters {
            [Expression::Literal(Literal::Integer(count @ 1..)), keys @ ..] => (Some(count.unsigned_abs()), keys),
            [Expression::Literal(Literal::Integer(_)), ..] => {
                return Err(illegal_argument("The number of partitions must be positive."));
            }
            keys => (None, keys),
        };
        if name == "coalesce" {
            let count = count.ok_or_else(|| illegal_argument("The hint COALESCE expects a number of partitions."))?;
            return self.relation(input).and_then(|input| self.coalesce(input, count as usize));
        }
        let keys = keys.iter().map(|key| {
            let child = match key {
                Expression::Literal(Literal::String(name)) => attribute(name).map_err(external)?,
                other => other.clone(),
            };
            Ok(match name == "repartition_by_range" && !matches!(child, Expression::SortOrder(_)) {
                true => Expression::SortOrder(Box::new(SortOrder { child, is_ascending: true, nulls_first: true })),
                false => child,
            })
        });
        self.repartition(input, count, &keys.collect::<Result<Vec<_>>>()?)
    }

    /// Makes the order of a relation one within each of its partitions.
    pub(crate) fn sorted_within_partitions(&mut self, input: ResolvedRelation) -> Result<ResolvedRelation> {
        self.sort_partitions(input, None)
    }

    /// Sorts the rows into ranges that follow each other, for an operator that sees partitions.
    pub(crate) fn in_sorted_partitions(&mut self, input: ResolvedRelation) -> Result<ResolvedRelation> {
        let count = if has_one_partition(&input) { 1 } else { self.session.config().target_partitions() };
        self.sort_partitions(input, Some(count))
    }

    fn sort_partitions(&mut self, mut input: ResolvedRelation, ranges: Option<usize>) -> Result<ResolvedRelation> {
        if input.order.is_empty() || is_correlated(&input) {
            return Ok(input);
        }
        let order = std::mem::take(&mut input.order);
        let (mut input, keys) = self.with_keys(input, order)?;
        if let Some(count) = ranges {
            input = self.arranged(input, Arrangement::ByRange { keys: keys.clone(), count });
        }
        Ok(self.arranged(input, Arrangement::Sorted { keys }))
    }

    fn coalesce(&mut self, mut input: ResolvedRelation, count: usize) -> Result<ResolvedRelation> {
        self.forget_partitions(&mut input);
        if count == 1 {
            return input.in_one_partition();
        }
        let input = self.in_sorted_partitions(input)?;
        Ok(self.arranged(input, Arrangement::Coalesced { count }))
    }

    /// The engine's joins move rows, where Spark's keep equal keys together. If a function may see that, the rows carry
    /// their partition along.
    fn by_keys(&mut self, input: ResolvedRelation, number: Expr, count: usize) -> Result<ResolvedRelation> {
        let has = |is_kind: fn(&RelationKind) -> bool| self.plan.relations().any(|(_, it)| is_kind(&it.kind));
        if !has(|it| matches!(it, RelationKind::Join(_))) || !has(|it| matches!(it, RelationKind::MapPartitions { .. }))
        {
            return self.by_number(input, number, count);
        }
        let carried = SparkColumn { visibility: Visibility::Hidden, ..self.new_column("_partition_of_row") };
        let mut input = self.extend(input, vec![(carried.id.clone(), number)])?;
        self.partition_columns.insert(carried.id.clone(), count);
        input.columns.push(carried);
        Ok(self.in_carried_partitions(input))
    }

    /// Moves rows into the partitions that they carry along, if they do.
    pub(super) fn in_carried_partitions(&self, rows: ResolvedRelation) -> ResolvedRelation {
        match rows.columns.iter().find_map(|column| self.partition_columns.get_key_value(&column.id)) {
            Some((column, &count)) => self.arranged(rows, Arrangement::ByNumber { column: column.clone(), count }),
            None => rows,
        }
    }

    pub(super) fn forget_partitions(&self, rows: &mut ResolvedRelation) {
        rows.columns.retain(|column| !self.partition_columns.contains_key(&column.id));
    }

    pub(super) fn by_number(
        &mut self,
        input: ResolvedRelation,
        number: Expr,
        count: usize,
    ) -> Result<ResolvedRelation> {
        let column = self.new_id("partition");
        let input = self.extend(input, vec![(column.clone(), number)])?;
        Ok(self.arranged(input, Arrangement::ByNumber { column, count }))
    }

    /// A correlated subquery becomes a join, and so has no partitions of its own.
    pub(super) fn arranged(&self, input: ResolvedRelation, arrangement: Arrangement) -> ResolvedRelation {
        match !self.outer.is_empty() && is_correlated(&input) {
            true => input,
            false => ResolvedRelation::new(arrangement.of(input.plan), input.columns),
        }
    }

    /// Makes a field of each key. In those, all NaNs are equal, and so are both zeros.
    fn with_keys(
        &mut self,
        input: ResolvedRelation,
        order: Vec<SortExpr>,
    ) -> Result<(ResolvedRelation, Vec<(String, SortOptions)>)> {
        let (mut keys, mut added) = (Vec::new(), Vec::new());
        for SortExpr { expr, asc, nulls_first } in order {
            let of = self.context(input.plan.schema()).value(expr.clone(), "")?.data_type.to_arrow();
            let expr =
                if of.is_floating() || of.is_nested() { shoal_functions::normalize().call(vec![expr]) } else { expr };
            let id = expr.try_as_col().map_or_else(|| self.new_id("order"), |field| field.name.clone());
            added.extend((expr != reference(&id)).then(|| (id.clone(), expr)));
            keys.push((id, SortOptions { descending: !asc, nulls_first }));
        }
        Ok((self.extend(input, added)?, keys))
    }
}

impl ResolvedRelation {
    fn in_one_partition(self) -> Result<Self> {
        if self.order.is_empty() && !is_correlated(&self) {
            return Ok(Self::new(Arrangement::Coalesced { count: 1 }.of(self.plan), self.columns));
        }
        // A limit makes one partition, and keeps the order.
        self.slice(0, Some(u64::MAX))
    }
}

fn has_one_partition(rows: &ResolvedRelation) -> bool {
    use datafusion::logical_expr::LogicalPlan::{Filter, Limit, Projection};
    let mut plan = &rows.plan;
    loop {
        plan = match plan {
            Projection(projection) => &projection.input,
            Filter(filter) => &filter.input,
            other => return matches!(other, Limit(_)),
        };
    }
}

pub(super) fn is_correlated(rows: &ResolvedRelation) -> bool {
    !rows.plan.all_out_ref_exprs().is_empty()
}

/// Returns Spark's own partition for each row: the remainder of the keys' hash, or of the one id.
fn partition_number(mut keys: Vec<TypedExpr>, is_id: bool, count: usize, context: ExprContext<'_>) -> Result<Expr> {
    let number = if is_id {
        if keys.iter().any(|key| !key.data_type.is_integral() && key.data_type != SparkType::Null) {
            return Err(error("DATATYPE_MISMATCH.UNEXPECTED_INPUT_TYPE", "The id of a partition is a whole number."));
        }
        keys.push(constant(Literal::Integer(0), context)?);
        context.call("coalesce", keys)?
    } else {
        // Equal maps may have their entries in different orders.
        let hashable = keys.into_iter().map(|key| match key.data_type {
            SparkType::Map { .. } => context.call("sort_array", vec![context.call("map_entries", vec![key])?]),
            _ => Ok(key),
        });
        context.call("hash", hashable.collect::<Result<_>>()?)?
    };
    let arguments = vec![convert(number, &SparkType::Long, context)?, constant(Literal::Long(count as i64), context)?];
    Ok(context.call("pmod", arguments)?.expr)
}
