//! The sign and payload of a NaN, which depend on the processor, change no answer and no fingerprint.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{ArrayRef, DictionaryArray, Float64Array, Int32Array, ListArray, RecordBatch, StructArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::Result as DfResult;
use datafusion::common::float_semantics::has_float_leaf;
use datafusion::datasource::{MemTable, provider_as_source};
use datafusion::execution::session_state::SessionStateBuilder;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::type_coercion::functions::{UDFCoercionExt, fields_with_udf};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlanBuilder, Volatility, col, lit};
use datafusion::optimizer::simplify_expressions::SimplifyExpressions;
use datafusion::physical_plan::collect;
use datafusion::prelude::SessionContext;
use shoal_engine::fingerprint;
use shoal_engine::internals::planning_state;

/// The arguments that each function is offered: a letter for a column of [`rows`], `1`, `q` for 0.25 or `t` for a string.
const ARGUMENTS: [&str; 17] =
    ["x", "l", "s", "xy", "x1", "xq", "tx", "ly", "yl", "lm", "l1", "lt", "xyy", "x1q", "lyq", "l11", "lyq1"];

/// The NaN of ARM in one table. That of x86, and one with a payload, in the other.
fn tables() -> [RecordBatch; 2] {
    [rows(f64::NAN, f64::NAN), rows(f64::from_bits(0xFFF8 << 48), f64::from_bits(0x7FFA << 48))]
}

/// The float `x`, the list `l` and the struct `s` have these NaNs. The float `y` and the list `m` have the normal one.
fn rows(one: f64, other: f64) -> RecordBatch {
    let values = [1.0, one, 2.0, other, 3.0, one];
    let lists = |values: [f64; 6]| {
        let lists = values.map(|value| Some([Some(4.0), Some(value), Some(values[3])]));
        Arc::new(ListArray::from_iter_primitive::<Float64Type, _, _>(lists))
    };
    let x: ArrayRef = Arc::new(Float64Array::from(values.to_vec()));
    let columns: [(&str, ArrayRef); 8] = [
        ("y", Arc::new(Float64Array::from(vec![f64::NAN, f64::NAN, 5.0, f64::NAN, 3.0, 1.0]))),
        ("l", lists(values)),
        ("m", lists([f64::NAN; 6])),
        ("s", Arc::new(StructArray::try_from(vec![("t", Arc::clone(&x))]).unwrap())),
        ("single", cast(&x, &DataType::Float32).unwrap()),
        ("half", cast(&x, &DataType::Float16).unwrap()),
        ("coded", Arc::new(DictionaryArray::new(Int32Array::from_iter_values(0..6), Arc::clone(&x)))),
        ("x", x),
    ];
    RecordBatch::try_from_iter(columns).unwrap()
}

fn scan(rows: RecordBatch) -> LogicalPlanBuilder {
    let table = MemTable::try_new(rows.schema(), vec![vec![rows]]).unwrap();
    LogicalPlanBuilder::scan("t", provider_as_source(Arc::new(table)), None).unwrap()
}

/// Returns the lists of arguments that a function takes without casting their floats away.
fn accepted_arguments(function: &impl UDFCoercionExt, table: &LogicalPlanBuilder) -> Vec<Vec<Expr>> {
    let argument = |letter| match letter {
        '1' => lit(1_i64),
        'q' => lit(0.25),
        't' => lit("t"),
        column => col(column.to_string()),
    };
    let is_accepted = |args: &Vec<Expr>| {
        let fields: Vec<_> = args.iter().map(|arg| arg.to_field(table.schema()).unwrap().1).collect();
        fields_with_udf(&fields, function).is_ok_and(|taken| taken.iter().any(|it| has_float_leaf(it.data_type())))
    };
    ARGUMENTS.iter().map(|letters| letters.chars().map(argument).collect()).filter(is_accepted).collect()
}

#[tokio::test]
async fn no_function_tells_one_nan_from_another() {
    // Some functions exist only to be simplified. The other rules would just take time.
    let state = SessionStateBuilder::new_from_existing(planning_state(Arc::default()))
        .with_optimizer_rules(vec![Arc::new(SimplifyExpressions::new())])
        .with_physical_optimizer_rules(Vec::new())
        .build();
    let context = state.task_ctx();
    let [normal, other] = tables().map(scan);
    let mut calls = Vec::new();
    for (name, function) in state.scalar_functions().iter().filter(|(name, it)| *name == it.name()) {
        if function.signature().volatility != Volatility::Volatile {
            calls.extend(accepted_arguments(&**function, &normal).into_iter().map(|args| (name, function.call(args))));
        }
    }
    for (name, function) in state.aggregate_functions().iter().filter(|(name, it)| *name == it.name()) {
        for args in accepted_arguments(&**function, &normal) {
            calls.push((name, function.call(args.clone())));
            calls.push((name, WindowFunction::new(Arc::clone(function), args).into()));
        }
    }
    for (name, function) in state.window_functions().iter().filter(|(name, it)| *name == it.name()) {
        calls.extend(accepted_arguments(&**function, &normal).into_iter().map(|args| (name, function.call(args))));
    }

    let run = async |table: &LogicalPlanBuilder, call: &Expr| -> DfResult<_> {
        let plan = match call {
            Expr::AggregateFunction(_) => table.clone().aggregate(Vec::<Expr>::new(), [call.clone()]),
            Expr::WindowFunction(_) => table.clone().window([call.clone()]),
            _ => table.clone().project([call.clone()]),
        };
        let plan = state.create_physical_plan(&plan?.build()?).await?;
        Ok(fingerprint(&collect(plan, Arc::clone(&context)).await?).unwrap())
    };
    let mut compared = BTreeSet::new();
    let mut differing = Vec::new();
    for (name, call) in calls {
        // A signature admits more than its function takes, and an internal function trusts its caller.
        let attempt = futures::FutureExt::catch_unwind(std::panic::AssertUnwindSafe(run(&normal, &call)));
        let Ok(Ok(expected)) = attempt.await else { continue };
        compared.insert(name.as_str());
        if run(&other, &call).await.ok() != Some(expected) {
            differing.push(call.to_string());
        }
    }
    assert!(differing.is_empty(), "{differing:#?}");
    for name in ["approx_percentile_cont", "array_union", "array_replace_n", "greatest", "lag", "max", "__row_hash"] {
        assert!(compared.contains(name), "{name} is not among {compared:?}");
    }
    assert!(compared.len() >= 100, "{compared:?}");
}

#[tokio::test]
async fn no_operator_tells_one_nan_from_another_in_any_layout() {
    let sessions = tables().map(|rows| {
        let session = SessionContext::new_with_state(planning_state(Arc::default()));
        session.register_batch("t", rows).unwrap();
        session
    });
    for column in ["x", "single", "half", "coded", "l", "s"] {
        for query in [
            "SELECT $, count(*) FROM t GROUP BY $",
            "SELECT $, row_number() OVER (ORDER BY $ ROWS 1 PRECEDING) FROM t",
            "SELECT count(*) FROM t a JOIN t b ON a.$ = b.$",
            "SELECT min($), max($) FROM t",
        ] {
            let sql = query.replace('$', column);
            let mut answers = Vec::new();
            for session in &sessions {
                let rows = session.sql(&sql).await.expect(&sql).collect().await.expect(&sql);
                answers.push(fingerprint(&rows).unwrap());
            }
            assert_eq!(answers[0], answers[1], "{sql}");
        }
    }
}

#[test]
fn a_fingerprint_ignores_the_bits_of_a_nan_but_not_the_sign_of_zero() {
    for column in 0..tables()[0].num_columns() {
        let [normal, other] = tables().map(|rows| fingerprint([&rows.project(&[column]).unwrap()]).unwrap());
        assert_eq!(normal, other, "column {column}");
    }
    assert_ne!(fingerprint([&rows(0.0, 0.0)]).unwrap(), fingerprint([&rows(-0.0, 0.0)]).unwrap());
}

/// A processor makes one sign, and negation makes the other.
#[tokio::test]
async fn constants_partitions_and_constraints_take_either_nan_for_the_greatest_number() {
    let mesh = crate::mesh::Mesh::new(1);
    mesh.put("parts/p=0/rows.csv", "n\n1\n");
    for (table, sign) in [("plain", ""), ("negated", "-")] {
        for sql in [
            format!("SELECT 1 WHERE '{sign}NaN'::DOUBLE > 1"),
            format!("SELECT value FROM (SELECT 0e0 AS x, value FROM range(1)) WHERE {sign}(x / x) > 1"),
            format!("SELECT n FROM 'parts/*/*.csv' WHERE {sign}(p::DOUBLE / 0e0) > 1"),
            format!("WITH RECURSIVE r (x) AS (SELECT '{sign}NaN'::DOUBLE UNION SELECT -x FROM r) SELECT x FROM r"),
        ] {
            assert_eq!(mesh.sql(&sql).await.expect(&sql).rows(), 1, "{sql}");
        }
        mesh.sql(&format!("CREATE TABLE nans.{table} (x DOUBLE, CHECK ({sign}(x - x) > 1))")).await.unwrap();
        mesh.sql(&format!("INSERT INTO nans.{table} VALUES ('inf'::DOUBLE)")).await.unwrap();
    }
}
