//! `df.na`: filling, dropping and replacing. NaN counts as missing.

use arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, cast, lit};
use shoal_spark_functions::{ExprContext, TypedExpr, error, literal};
use shoal_spark_plan::{Literal, RelationId, SparkType};

use super::{attributes, constant, convert, illegal_argument};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

impl Resolver<'_> {
    pub(crate) fn fill_missing(
        &mut self,
        input: RelationId,
        names: &[String],
        fills: &[Literal],
    ) -> Result<ResolvedRelation> {
        let input = self.relation(input)?;
        let targets = self.targets(names, &input)?;
        let pairs: Vec<(TypedExpr, &Literal)> = match fills {
            [fill] => targets.into_iter().filter(|target| fits(fill, target)).map(|target| (target, fill)).collect(),
            _ if fills.len() == targets.len() && !names.is_empty() => targets.into_iter().zip(fills).collect(),
            _ => return Err(illegal_argument("fillna takes one value, or one for each column.")),
        };
        self.change(input, |value, context| {
            let Some((_, fill)) = pairs.iter().find(|(target, _)| target.expr == value.expr) else { return Ok(None) };
            let fill = convert(literal(fill, context)?, &value.data_type, context)?;
            context.call("coalesce", vec![without_nan(value, context)?, fill]).map(Some)
        })
    }

    pub(crate) fn drop_missing(
        &mut self,
        input: RelationId,
        names: &[String],
        least: Option<u32>,
    ) -> Result<ResolvedRelation> {
        let input = self.relation(input)?;
        let (targets, context) = (self.targets(names, &input)?, self.context(input.plan.schema()));
        let present = targets.into_iter().map(|target| Ok(without_nan(target, context)?.expr.is_not_null()));
        let present = present.collect::<Result<Vec<_>>>()?;
        let condition = match least.map(i64::from) {
            None => balanced(present, Expr::and).unwrap_or_else(|| lit(true)),
            Some(least) => {
                let ones = present.into_iter().map(|is_present| cast(is_present, DataType::Int64)).collect();
                balanced(ones, |one, other| one + other).unwrap_or_else(|| lit(0_i64)).gt_eq(lit(least))
            }
        };
        self.filter(input, condition)
    }

    pub(crate) fn replace(
        &mut self,
        input: RelationId,
        names: &[String],
        replacements: &[(Literal, Literal)],
    ) -> Result<ResolvedRelation> {
        let input = self.relation(input)?;
        let targets = self.targets(names, &input)?;
        if let Some(nested) = targets.iter().find(|target| target.expr.try_as_col().is_none()) {
            let what = format!("The replace function does not support nested column `{}`.", nested.name);
            return Err(error("UNSUPPORTED_FEATURE.REPLACE_NESTED_COLUMN", what));
        }
        self.change(input, |value, context| {
            let is_fit = replacements.first().is_some_and(|(old, _)| fits(old, &value));
            if !is_fit || !targets.iter().any(|target| target.expr == value.expr) {
                return Ok(None);
            }
            let mut branches = Vec::new();
            for (old, new) in replacements {
                branches.push(context.call("==", vec![value.clone(), literal(old, context)?])?);
                branches.push(convert(literal(new, context)?, &value.data_type, context)?);
            }
            branches.push(value);
            context.call("when", branches).map(Some)
        })
    }

    /// No names stand for all columns.
    pub(super) fn targets(&mut self, names: &[String], input: &ResolvedRelation) -> Result<Vec<TypedExpr>> {
        if names.is_empty() { input.values() } else { attributes(self, names, input) }
    }

    /// Replaces the columns for which `change` returns a value.
    fn change(
        &mut self,
        input: ResolvedRelation,
        change: impl Fn(TypedExpr, ExprContext<'_>) -> Result<Option<TypedExpr>>,
    ) -> Result<ResolvedRelation> {
        let mut outputs = Vec::new();
        for column in input.visible() {
            let changed = change(input.value(column)?, self.context(input.plan.schema()))?;
            outputs.push(changed.map_or_else(|| column.keep(), |value| self.named(&column.name, value.expr)));
        }
        self.project(input, outputs)
    }
}

/// Whether a constant is meant for a column: a number for numbers, and otherwise for its own type.
fn fits(constant: &Literal, column: &TypedExpr) -> bool {
    let of = constant.data_type();
    of == column.data_type || (of.is_numeric() && column.data_type.is_numeric())
}

/// Turns NaN into NULL.
pub(super) fn without_nan(value: TypedExpr, context: ExprContext<'_>) -> Result<TypedExpr> {
    match value.data_type {
        SparkType::Float | SparkType::Double => {
            let null = constant(Literal::Null(value.data_type.clone()), context)?;
            context.call("nanvl", vec![value, null])
        }
        _ => Ok(value),
    }
}

/// Combines expressions in a tree of the least depth, since there may be thousands of columns.
fn balanced(mut exprs: Vec<Expr>, combine: fn(Expr, Expr) -> Expr) -> Option<Expr> {
    if exprs.len() <= 1 {
        return exprs.pop();
    }
    let later = exprs.split_off(exprs.len() / 2);
    Some(combine(balanced(exprs, combine)?, balanced(later, combine)?))
}
