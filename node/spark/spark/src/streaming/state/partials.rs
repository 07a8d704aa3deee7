//! Splits an aggregate into partial results that can be merged.
//!
//! A merge sees at most two rows of a group: that of the state, and that of the batch.

use shoal_spark_functions::{FunctionKind, function};
use shoal_spark_plan::{Expression, PythonFunction, Settings, SparkType};
use shoal_types::Result;

use super::{IS_CHANGED, state_column};
use crate::streaming::analysis::refusal;
use crate::streaming::plan_edits::{boolean, call, long};

/// PySpark's evaluation types of aggregate functions.
const PYTHON_AGGREGATES: [i32; 4] = [202, 217, 252, 254];

/// The columns of a state that follow its keys.
#[derive(Default)]
pub(super) struct Partials {
    pub key_count: usize,
    /// Over the rows of a batch.
    pub computed: Vec<Expression>,
    pub merged: Vec<Expression>,
    pub functions: Vec<String>,
}

pub(in crate::streaming) fn is_aggregate_call(expression: &Expression, settings: &Settings) -> bool {
    let aggregates = |function: &PythonFunction| PYTHON_AGGREGATES.contains(&function.eval_type);
    match expression {
        Expression::Function { name, .. } => match settings.functions.get(name) {
            Some(own) => aggregates(own),
            None => function(name).is_some_and(|function| function.kind == FunctionKind::Aggregate),
        },
        Expression::Python { function, .. } => aggregates(function),
        Expression::IgnoreNulls(call) | Expression::RespectNulls(call) => is_aggregate_call(call, settings),
        other => matches!(other, Expression::Filtered { .. } | Expression::WithinGroup { .. }),
    }
}

impl Partials {
    /// Adds the partials of a call whose result has the type `returns`. Returns that result, as computed from them.
    pub(super) fn add_call(&mut self, whole: &Expression, returns: &SparkType) -> Result<Expression> {
        match whole {
            Expression::Filtered { call, condition } => {
                let first = self.computed.len();
                let result = self.add_call(call, returns)?;
                for partial in &mut self.computed[first..] {
                    *partial = Expression::Filtered { call: partial.clone().into(), condition: condition.clone() };
                }
                Ok(result)
            }
            Expression::Function { is_distinct: true, .. } => Err(refusal("distinct aggregates, as in Spark,")),
            Expression::Function { name, arguments, .. } => {
                self.functions.push(name.clone());
                let result = self.add_function(name, arguments, returns);
                result.ok_or_else(|| refusal(format_args!("the aggregate {name}")))
            }
            _ => Err(refusal("aggregates of Python, IGNORE NULLS and WITHIN GROUP")),
        }
    }

    fn add_function(&mut self, name: &str, arguments: &[Expression], returns: &SparkType) -> Option<Expression> {
        let (whole, value) = (Expression::call(name, arguments.to_vec()), arguments.first()?.clone());
        let sum = |partial| call("sum", [partial]);
        let joined = |partial| call("flatten", [call("collect_list", [partial])]);
        let united = |partial| call("array_sort", [call("array_distinct", [joined(partial)])]);
        Some(match name {
            "count" | "count_if" => call("coalesce", [self.add(whole, sum), long(0)]),
            "sum" | "min" | "max" | "bool_and" | "every" | "bool_or" | "any" | "some" | "bit_and" | "bit_or"
            | "bit_xor" => self.add(whole, |partial| call(name, [partial])),
            "avg" | "mean" => {
                let value = if *returns == SparkType::Double { value.cast(SparkType::Double) } else { value };
                call("try_divide", [self.add(sum(value.clone()), sum), self.add(call("count", [value]), sum)])
            }
            "first" | "first_value" | "any_value" | "last" | "last_value" => {
                let ignores_nulls = arguments.get(1).is_some_and(|flag| *flag != boolean(false));
                let rows = self.add(call("count", [if ignores_nulls { value } else { long(1) }]), sum);
                let age = call("when", [call(">", [rows, long(0)]), Expression::column(IS_CHANGED)]);
                self.add(whole, |partial| {
                    call(if name.starts_with("last") { "max_by" } else { "min_by" }, [partial, age])
                })
            }
            "min_by" | "max_by" if arguments.len() == 2 => {
                let extreme = |partial| call(&name[..3], [partial]);
                let order = self.add(extreme(arguments[1].clone()), extreme);
                self.add(whole, |partial| call(name, [partial, order]))
            }
            "collect_list" | "array_agg" => self.add(whole, |partial| {
                let of = |is_new| {
                    joined(call(
                        "when",
                        [call("==", [Expression::column(IS_CHANGED), boolean(is_new)]), partial.clone()],
                    ))
                };
                call("concat", [of(false), of(true)])
            }),
            "collect_set" => self.add(whole, united),
            "approx_count_distinct" => call("size", [self.add(call("collect_set", [value]), united)]),
            "variance" | "var_samp" => self.add_variance(value, 1),
            "var_pop" => self.add_variance(value, 0),
            "stddev" | "std" | "stddev_samp" => call("sqrt", [self.add_variance(value, 1)]),
            "stddev_pop" => call("sqrt", [self.add_variance(value, 0)]),
            _ => return None,
        })
    }

    /// Keeps the count, the mean and the population's variance, and merges them as Chan, Golub and LeVeque do.
    fn add_variance(&mut self, value: Expression, correction: i64) -> Expression {
        let value = value.cast(SparkType::Double);
        let count = self.add(call("count", [value.clone()]), |count| call("sum", [count]));
        let share = |part| call("try_divide", [part, call("sum", [count.clone()])]);
        let weighted = |partial| share(call("sum", [call("*", [partial, count.clone()])]));
        let mean = self.add(call("avg", [value.clone()]), weighted);
        let distance = call("-", [call("max", [mean.clone()]), call("min", [mean])]);
        let between =
            call("*", ["min", "max"].map(|end| share(call("*", [distance.clone(), call(end, [count.clone()])]))));
        let variance = self.add(call("var_pop", [value]), |within| call("+", [weighted(within), between]));
        call("try_divide", [call("*", [variance, count.clone()]), call("-", [count, long(correction)])])
    }

    /// Adds a column, and returns it.
    fn add(&mut self, computed: Expression, merge: impl FnOnce(Expression) -> Expression) -> Expression {
        let column = state_column(self.key_count + self.computed.len());
        self.computed.push(computed);
        self.merged.push(merge(column.clone()));
        column
    }
}
