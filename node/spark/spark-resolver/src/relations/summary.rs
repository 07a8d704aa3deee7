//! `describe` and `summary`: one row of text for each statistic.

use datafusion::common::Result;
use shoal_spark_functions::{CastMode, ExprContext, TypedExpr, cast, error, extract};
use shoal_spark_plan::{Literal, SparkType};

use super::{call_distinct, constant, convert, illegal_argument, texts, unnest};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

pub(super) const DESCRIBED: [&str; 5] = ["count", "mean", "stddev", "min", "max"];
pub(super) const SUMMARIZED: [&str; 8] = ["count", "mean", "stddev", "min", "25%", "50%", "75%", "max"];

enum Measure {
    /// An aggregate of the values as they are.
    Plain(&'static str),
    /// An aggregate of those values that are numbers.
    Numeric(&'static str),
    DistinctCount,
    /// The position of a share among those that are asked for. One aggregate finds them all.
    Percentile(i32),
}

impl Resolver<'_> {
    /// Only numbers and strings are summarized.
    pub(super) fn summary(
        &mut self,
        input: ResolvedRelation,
        columns: Vec<TypedExpr>,
        statistics: &[&str],
    ) -> Result<ResolvedRelation> {
        let mut shares = Vec::new();
        let measures = statistics.iter().map(|name| parse(name, &mut shares)).collect::<Result<Vec<_>>>()?;
        let context = self.context(input.plan.schema());
        let shares = constant(Literal::Array { element: SparkType::Double, elements: shares }, context)?;
        let mut outputs =
            vec![self.named("summary", texts(statistics.iter().map(|name| (*name).into()), context)?.expr)];
        for column in
            columns.iter().filter(|column| column.data_type.is_numeric() || column.data_type == SparkType::String)
        {
            let cell = |measure| convert(compute(measure, column, &shares, context)?, &SparkType::String, context);
            let cells = measures.iter().map(cell).collect::<Result<_>>()?;
            outputs.push(self.named(&column.name, context.call("array", cells)?.expr));
        }
        let columns: Vec<_> = outputs.iter().map(|output| output.column.clone()).collect();
        unnest(self.aggregate(input, Vec::new(), outputs)?, &columns)
    }
}

fn parse(statistic: &str, shares: &mut Vec<Literal>) -> Result<Measure> {
    let percent = statistic.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
    Ok(match (statistic.to_lowercase().as_str(), percent) {
        ("count", _) => Measure::Plain("count"),
        ("count_distinct", _) => Measure::DistinctCount,
        ("approx_count_distinct", _) => Measure::Plain("approx_count_distinct"),
        ("min", _) => Measure::Plain("min"),
        ("max", _) => Measure::Plain("max"),
        ("mean", _) => Measure::Numeric("avg"),
        ("stddev", _) => Measure::Numeric("stddev"),
        (_, Some(percent @ 0.0..=100.0)) => {
            shares.push(Literal::Double(percent / 100.0));
            Measure::Percentile(shares.len() as i32 - 1)
        }
        (_, Some(_)) => return Err(illegal_argument("requirement failed: Percentiles must be in the range [0, 1]")),
        _ => {
            let known = "count, count_distinct, approx_count_distinct, mean, stddev, min, max, and such as 25%";
            return Err(error("UNRECOGNIZED_STATISTIC", format!("The statistic '{statistic}' is none of {known}.")));
        }
    })
}

fn compute(measure: &Measure, column: &TypedExpr, shares: &TypedExpr, context: ExprContext<'_>) -> Result<TypedExpr> {
    let number = || match column.data_type {
        SparkType::String => cast(column.clone(), &SparkType::Double, CastMode::Try, context),
        _ => Ok(column.clone()),
    };
    match measure {
        Measure::Plain(name) => context.call(name, vec![column.clone()]),
        Measure::Numeric(name) => context.call(name, vec![number()?]),
        Measure::DistinctCount => call_distinct("count", column.clone(), context),
        Measure::Percentile(at) => {
            let all = context.call("percentile_approx", vec![number()?, shares.clone()])?;
            let value = extract(all, constant(Literal::Integer(*at), context)?, context)?;
            if matches!(value.data_type, SparkType::Decimal { .. }) { decimal_text(value, context) } else { Ok(value) }
        }
    }
}

/// Spark prints the percentile of decimals with the digits of a double, but never with an exponent.
fn decimal_text(decimal: TypedExpr, context: ExprContext<'_>) -> Result<TypedExpr> {
    let short = convert(convert(decimal.clone(), &SparkType::Double, context)?, &SparkType::String, context)?;
    let has_exponent =
        context.call("contains", vec![short.clone(), constant(Literal::String("E".into()), context)?])?;
    context.call("if", vec![has_exponent, convert(decimal, &SparkType::String, context)?, short])
}
