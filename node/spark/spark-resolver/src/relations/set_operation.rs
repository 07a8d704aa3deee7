//! Unions, intersections and differences, by position or by name.

use std::sync::Arc;

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Projection, SortExpr, Union, lit,
};
use shoal_spark_functions::{ExprContext, TypedExpr, barrier, cast_by_name, common_type, error};
use shoal_spark_plan::{Literal, SetOperation, SetOperator, SparkType, StructField};

use super::{check_comparable, constant, convert, not_among};
use crate::column::{SparkColumn, reference};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

/// A union keeps the orders of its inputs while they have at most this many keys together.
const ORDER_KEYS_MAX: usize = 16;

/// The fields of one input of a union, in the sequence of its columns.
type Fields = Vec<Expr>;

impl Resolver<'_> {
    pub(crate) fn set_operation(&mut self, operation: &SetOperation) -> Result<ResolvedRelation> {
        let (left, right) = (self.relation(operation.left)?, self.relation(operation.right)?);
        let mut columns: Vec<SparkColumn> =
            left.visible().map(|column| SparkColumn { copy_of: None, ..column.clone() }).collect();
        let pairs = match operation.by_name {
            true => self.pairs_by_name(&left, &right, operation)?,
            false => pairs_by_position(&left, &right, operation)?,
        };
        columns.extend(pairs[columns.len()..].iter().map(|[_, added]| self.new_column(&added.name)));
        let [mut left_fields, mut right_fields] = self.widen(pairs, [&left, &right], operation)?;

        let mut ids: Vec<String> = columns.iter().map(|column| column.id.clone()).collect();
        if operation.operator != SetOperator::Union {
            let other_ids: Vec<String> = columns.iter().map(|column| self.new_id(&column.name)).collect();
            let (left, right) = (select(left.plan, left_fields, &ids)?, select(right.plan, right_fields, &other_ids)?);
            let plan = match operation.operator {
                SetOperator::Intersect => LogicalPlanBuilder::intersect(left, right, operation.is_all)?,
                _ => LogicalPlanBuilder::except(left, right, operation.is_all)?,
            };
            return Ok(ResolvedRelation::new(plan, columns));
        }
        let mut order = Vec::new();
        if operation.is_all {
            for (key, [of_left, of_right]) in self.union_order(&left, &right)? {
                ids.extend(key.expr.try_as_col().map(|field| field.name.clone()));
                order.push(key);
                left_fields.push(of_left);
                right_fields.push(of_right);
            }
        }
        let plan = union([select(left.plan, left_fields, &ids)?, select(right.plan, right_fields, &ids)?])?;
        let united = ResolvedRelation { plan, columns, order };
        match operation.is_all {
            true if self.outer.is_empty() => united.gathered_if_long(),
            true => Ok(united),
            false => self.distinct(united),
        }
    }

    fn pairs_by_name(
        &self,
        left: &ResolvedRelation,
        right: &ResolvedRelation,
        operation: &SetOperation,
    ) -> Result<Vec<[TypedExpr; 2]>> {
        let [ones, mut others] = [left.values()?, right.values()?];
        let same = |one: &TypedExpr, other: &TypedExpr| self.settings.same_name(&one.name, &other.name);
        for values in [&ones, &others] {
            let mut repeated =
                values.iter().enumerate().filter(|(at, one)| values[..*at].iter().any(|it| same(it, one)));
            if let Some((_, TypedExpr { name, .. })) = repeated.next() {
                return Err(error("COLUMN_ALREADY_EXISTS", format!("The column `{name}` already exists. Rename one.")));
            }
        }
        let null = constant(Literal::Null(SparkType::Null), self.context(left.plan.schema()))?;
        let mut pairs = Vec::new();
        for one in ones {
            let other = match others.iter().position(|other| same(&one, other)) {
                Some(at) => others.remove(at),
                None if operation.allows_missing_columns => null.clone(),
                None => return Err(not_among(&one.name, right.visible())),
            };
            pairs.push([one, other]);
        }
        if !others.is_empty() && !operation.allows_missing_columns {
            pairs_by_position(left, right, operation)?;
        }
        pairs.extend(others.into_iter().map(|other| [null.clone(), other]));
        Ok(pairs)
    }

    /// Casts each pair of columns to its common type.
    fn widen(
        &self,
        pairs: Vec<[TypedExpr; 2]>,
        inputs: [&ResolvedRelation; 2],
        operation: &SetOperation,
    ) -> Result<[Fields; 2]> {
        let contexts = inputs.map(|input| self.context(input.plan.schema()));
        let mut fields = [Vec::new(), Vec::new()];
        for (at, pair) in pairs.into_iter().enumerate() {
            if operation.operator != SetOperator::Union {
                check_comparable(&pair)?;
            }
            let [one, other] = [&pair[0].data_type, &pair[1].data_type];
            let Some(common) = united_type(one, other, operation, contexts[0]) else {
                let (name, position, one, other) = (name_of(operation), at + 1, one.sql(), other.sql());
                let what =
                    format!("{name} needs compatible types, but column {position} has \"{one}\" and \"{other}\".");
                return Err(error("INCOMPATIBLE_COLUMN_TYPE", what));
            };
            for ((value, context), fields) in pair.into_iter().zip(contexts).zip(&mut fields) {
                let cast = if operation.by_name { cast_by_name } else { convert };
                fields.push(cast(value, &common, context)?.expr);
            }
        }
        Ok(fields)
    }

    /// Returns keys by which the left rows come first, and each side in its own order, with their values on each side.
    fn union_order(&self, left: &ResolvedRelation, right: &ResolvedRelation) -> Result<Vec<(SortExpr, [Expr; 2])>> {
        if !(1..=ORDER_KEYS_MAX).contains(&(left.order.len() + right.order.len())) {
            return Ok(Vec::new());
        }
        // DataFusion fails to merge sorted inputs whose keys are constant in different places, so barriers hide that.
        let new_key = || reference(&self.new_id("order"));
        let mut keys = vec![(new_key().sort(true, true), [false, true].map(|is_right| barrier(lit(is_right))))];
        for (side, input) in [left, right].into_iter().enumerate() {
            for key in &input.order {
                let null = barrier(lit(ScalarValue::try_from(key.expr.get_type(input.plan.schema())?)?));
                let mut values = [null.clone(), null];
                values[side] = key.expr.clone();
                keys.push((key.with_expr(new_key()), values));
            }
        }
        Ok(keys)
    }
}

fn pairs_by_position(
    left: &ResolvedRelation,
    right: &ResolvedRelation,
    operation: &SetOperation,
) -> Result<Vec<[TypedExpr; 2]>> {
    let (ones, others) = (left.values()?, right.values()?);
    if ones.len() != others.len() {
        let (name, one, other) = (name_of(operation), ones.len(), others.len());
        let what = format!("{name} needs inputs with the same number of columns, but they have {one} and {other}.");
        return Err(error("NUM_COLUMNS_MISMATCH", what));
    }
    Ok(ones.into_iter().zip(others).map(<[TypedExpr; 2]>::from).collect())
}

fn name_of(operation: &SetOperation) -> String {
    format!("{:?}", operation.operator).to_uppercase()
}

/// Like [`common_type`], but in a union by name the fields of structs match by name too.
fn united_type(
    one: &SparkType,
    other: &SparkType,
    operation: &SetOperation,
    context: ExprContext<'_>,
) -> Option<SparkType> {
    use SparkType::{Array, Struct};
    let (fields, others) = match (one, other) {
        (Array { element, contains_null }, Array { element: other, contains_null: other_null }) => {
            let element = Box::new(united_type(element, other, operation, context)?);
            return Some(Array { element, contains_null: *contains_null || *other_null });
        }
        (Struct(fields), Struct(others)) if operation.by_name => (fields, others),
        _ => return common_type(one, other, context),
    };
    let (mut united, mut others) = (Vec::new(), Vec::from_iter(others));
    for field in fields {
        let is_match = |other: &&StructField| context.settings.same_name(&field.name, &other.name);
        united.push(match others.iter().position(is_match).map(|at| others.remove(at)) {
            Some(other) => StructField {
                data_type: united_type(&field.data_type, &other.data_type, operation, context)?,
                is_nullable: field.is_nullable || other.is_nullable,
                ..field.clone()
            },
            None if operation.allows_missing_columns => StructField { is_nullable: true, ..field.clone() },
            None => return None,
        });
    }
    let is_complete = others.is_empty() || operation.allows_missing_columns;
    united.extend(others.into_iter().map(|other| StructField { is_nullable: true, ..other.clone() }));
    is_complete.then_some(Struct(united))
}

/// Gives a plan exactly these fields. One that has them stays as it is, so that a chain of unions becomes one.
fn select(plan: LogicalPlan, fields: Fields, ids: &[String]) -> Result<LogicalPlan> {
    let named = |(expr, id): (Expr, &String)| if expr == reference(id) { expr } else { expr.alias(id) };
    let exprs: Vec<Expr> = fields.into_iter().zip(ids).map(named).collect();
    if plan.schema().columns().into_iter().map(Expr::Column).eq(exprs.iter().cloned()) {
        return Ok(plan);
    }
    Projection::try_new(exprs, Arc::new(plan)).map(LogicalPlan::Projection)
}

fn union(sides: [LogicalPlan; 2]) -> Result<LogicalPlan> {
    let inputs = sides.into_iter().flat_map(|side| match side {
        LogicalPlan::Union(union) => union.inputs,
        other => vec![Arc::new(other)],
    });
    Union::try_new(inputs.collect()).map(LogicalPlan::Union)
}
