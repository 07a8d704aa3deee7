//! The methods of `df.stat`.

use datafusion::common::{Result, internal_err};
use shoal_arrow::error::external;
use shoal_spark_functions::{ExprContext, TypedExpr, literal};
use shoal_spark_plan::{Expression, Literal, RelationId, SparkType, Statistic};

use super::missing::without_nan;
use super::summary::{DESCRIBED, SUMMARIZED};
use super::{attribute, attributes, constant, convert, illegal_argument};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

/// The least support of `freqItems`, as in Spark. A column keeps the inverse number of values.
const SUPPORT_MIN: f64 = 1e-4;

impl Resolver<'_> {
    pub(crate) fn statistic(&mut self, input: RelationId, statistic: &Statistic) -> Result<ResolvedRelation> {
        let input = self.relation(input)?;
        match statistic {
            Statistic::Describe { columns } => {
                let columns = self.targets(columns, &input)?;
                self.summary(input, columns, &DESCRIBED)
            }
            Statistic::Summary { statistics } => {
                let (columns, given) = (input.values()?, Vec::from_iter(statistics.iter().map(String::as_str)));
                self.summary(input, columns, if given.is_empty() { &SUMMARIZED } else { &given })
            }
            Statistic::Crosstab { rows, columns, values: Some(values) } => {
                self.crosstab(input, [rows, columns], values)
            }
            Statistic::Crosstab { .. } => internal_err!("the values of a crosstab are not known"),
            Statistic::Covariance(one, other) => self.of_pairs(input, [one, other], "covar_samp", 0.0),
            Statistic::Correlation(one, other) => self.of_pairs(input, [one, other], "corr", f64::NAN),
            Statistic::ApproxQuantile { columns, probabilities, relative_error } => {
                self.quantiles(input, columns, probabilities, *relative_error)
            }
            Statistic::FrequentItems { columns, support } => self.frequent_items(input, columns, *support),
            Statistic::SampleBy { column, fractions, seed } => self.sample_by(input, column, fractions, *seed),
        }
    }

    /// Counts the pairs first, so that the work for each of many columns is on few rows.
    fn crosstab(
        &mut self,
        input: ResolvedRelation,
        [rows, columns]: [&String; 2],
        values: &[Literal],
    ) -> Result<ResolvedRelation> {
        let row = self.value(&text_or_null(rows).map_err(external)?, &input)?.expr;
        let column = self.value(&crosstab_label(columns).map_err(external)?, &input)?.expr;
        let context = self.context(input.plan.schema());
        let count = context.call("count", vec![constant(Literal::Integer(1), context)?])?.expr;
        let name = format!("{rows}_{columns}");
        let outputs =
            vec![self.named(name, row.clone()), self.named("column", column.clone()), self.named("count", count)];
        let pairs = self.aggregate(input, vec![row, column], outputs)?;

        let (context, fields) = (self.context(pairs.plan.schema()), pairs.values()?);
        let mut outputs = vec![pairs.columns[0].keep()];
        for value in values {
            let label = literal(value, context)?;
            let is_match = context.call("==", vec![fields[1].clone(), label.clone()])?;
            let total = context.call("sum", vec![context.call("when", vec![is_match, fields[2].clone()])?])?;
            outputs.push(self.named(label.name, or_else(total, Literal::Long(0), context)?.expr));
        }
        self.aggregate(pairs, vec![fields[0].expr.clone()], outputs)
    }

    /// As in Spark, NULL counts as 0, and too few rows give `otherwise`.
    fn of_pairs(
        &mut self,
        input: ResolvedRelation,
        names: [&String; 2],
        function: &str,
        otherwise: f64,
    ) -> Result<ResolvedRelation> {
        let (numbers, context) = (self.numbers(&names.map(String::clone), &input)?, self.context(input.plan.schema()));
        let arguments = numbers.into_iter().map(|number| or_else(number, Literal::Double(0.0), context));
        let value = context.call(function, arguments.collect::<Result<_>>()?)?;
        let output = self.named(function, or_else(value, Literal::Double(otherwise), context)?.expr);
        self.aggregate(input, Vec::new(), vec![output])
    }

    /// Gives one cell, with an array of quantiles for each column.
    fn quantiles(
        &mut self,
        input: ResolvedRelation,
        names: &[String],
        shares: &[f64],
        error: f64,
    ) -> Result<ResolvedRelation> {
        if error.is_nan() || error < 0.0 {
            return Err(illegal_argument(format!(
                "requirement failed: Relative Error must be non-negative but got {error}"
            )));
        }
        let (numbers, context) = (self.numbers(names, &input)?, self.context(input.plan.schema()));
        let doubles = |elements| Literal::Array { element: SparkType::Double, elements };
        let shares = constant(doubles(shares.iter().copied().map(Literal::Double).collect()), context)?;
        let accuracy = constant(Literal::Integer(((1.0 / error).ceil() as i32).max(1)), context)?;
        let mut arrays = Vec::new();
        for number in numbers {
            let arguments = vec![without_nan(number, context)?, shares.clone(), accuracy.clone()];
            arrays.push(or_else(context.call("percentile_approx", arguments)?, doubles(Vec::new()), context)?);
        }
        let output = self.named("approx_quantile", context.call("array", arrays)?.expr);
        self.aggregate(input, Vec::new(), vec![output])
    }

    fn frequent_items(&mut self, input: ResolvedRelation, names: &[String], support: f64) -> Result<ResolvedRelation> {
        if !(SUPPORT_MIN..=1.0).contains(&support) {
            return Err(illegal_argument(format!(
                "requirement failed: Support must be in [1e-4, 1], but got {support}."
            )));
        }
        let (columns, context) = (attributes(self, names, &input)?, self.context(input.plan.schema()));
        let (kept, mut outputs) = (constant(Literal::Integer((1.0 / support) as i32), context)?, Vec::new());
        for (name, column) in names.iter().zip(columns) {
            let items = context.call("collect_frequent_items", vec![column, kept.clone()])?;
            outputs.push(self.named(format!("{name}_freqItems"), items.expr));
        }
        self.aggregate(input, Vec::new(), outputs)
    }

    /// Returns numeric columns as doubles.
    fn numbers(&mut self, names: &[String], input: &ResolvedRelation) -> Result<Vec<TypedExpr>> {
        let (columns, context) = (attributes(self, names, input)?, self.context(input.plan.schema()));
        let as_double = |column: TypedExpr| match column.data_type.is_numeric() {
            true => convert(column, &SparkType::Double, context),
            false => Err(illegal_argument(format!("`{}` is a {}, and no number.", column.name, column.data_type))),
        };
        columns.into_iter().map(as_double).collect()
    }
}

/// Returns the name of the column of a crosstab in which a row is counted.
pub(crate) fn crosstab_label(column: &str) -> shoal_types::Result<Expression> {
    Ok(Expression::call("replace", vec![text_or_null(column)?, Literal::String("`".into()).into()]))
}

fn text_or_null(column: &str) -> shoal_types::Result<Expression> {
    Ok(Expression::call(
        "coalesce",
        vec![attribute(column)?.cast(SparkType::String), Literal::String("null".into()).into()],
    ))
}

fn or_else(value: TypedExpr, otherwise: Literal, context: ExprContext<'_>) -> Result<TypedExpr> {
    context.call("coalesce", vec![value, constant(otherwise, context)?])
}
