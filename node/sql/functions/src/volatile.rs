//! Seeds `random()` and `uuid()`, so that a retried task produces the same rows.
//!
//! A value that a query uses twice is drawn once; see [`draw_once`].

mod hoist_calls;

use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::{ArrayRef, Float64Array, Int64Array, StringArray};
use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use shoal_arrow::error::external;
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_types::{Error, TaskId, wire};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed, xxh3_128_with_seed};

/// The seed during planning, when no values are drawn.
pub const UNSEEDED: u64 = 0;

const NAMES: [&str; 2] = ["random", "uuid"];

/// The function that numbers rows. It is for front ends: SQL cannot call it.
const ROW_POSITION: &str = "row_position";

/// The number of low bits of a [`row_position`] that count the rows of a partition.
pub const ROW_BITS: u32 = 33;

/// Returns a task's seed, which is the same for all its attempts.
pub fn seed(task: TaskId) -> u64 {
    wire::encode(&task).map_or(UNSEEDED, |bytes| xxh3_64(&bytes))
}

/// Replaces DataFusion's functions by seeded ones.
pub fn register(state: &mut SessionState, seed: u64) {
    for name in NAMES {
        if let Some(function) = function(name, seed) {
            // Registration fails only for a read-only registry.
            let _ = state.register_udf(function);
        }
    }
    let _ = state.register_udf(hoist_calls::drawn_once());
}

/// Makes each call in a plan draw one value for a row, however often that value is used.
pub fn draw_once(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let mut draws = false;
    plan.dyn_apply_with_subqueries(|node| {
        node.dyn_apply_expressions(|expr| {
            draws |= expr.is_volatile();
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    if draws { hoist_calls::hoist_calls(plan) } else { Ok(plan) }
}

/// Like [`draw_once`], for a plan whose calls were made without `state`. They get its seed.
pub fn seed_calls(plan: LogicalPlan, state: &SessionState) -> DfResult<LogicalPlan> {
    let seed = |expr: Expr| match seeded_call(&expr).filter(|function| NAMES.contains(&function.name)) {
        Some(function) => Ok(Transformed::yes(state.udf(function.name)?.call(Vec::new()))),
        None => Ok(Transformed::no(expr)),
    };
    let seed_node = |node: LogicalPlan| node.dyn_map_expressions(|expr| expr.transform_up(seed));
    draw_once(plan.dyn_transform_up_with_subqueries(seed_node).data()?)
}

/// Returns a call that numbers the rows of a task from 0, with the task's partition above [`ROW_BITS`].
pub fn row_position() -> Expr {
    ScalarUDF::from(SeededFunction::new(ROW_POSITION, UNSEEDED)).call(Vec::new())
}

/// Whether an expression calls [`row_position`].
pub fn depends_on_position(expr: &Expr) -> bool {
    expr.exists(|part| Ok(seeded_call(part).is_some_and(|function| function.name == ROW_POSITION))).unwrap_or(false)
}

/// Returns a call of `random()`. [`seed_calls`] seeds it.
pub fn random() -> Expr {
    ScalarUDF::from(SeededFunction::new("random", UNSEEDED)).call(Vec::new())
}

/// Whether a function needs a seed at run time.
pub fn is_volatile(name: &str) -> bool {
    NAMES.contains(&name) || name == ROW_POSITION
}

/// Like [`function`], for a task of this partition.
pub fn function_of_task(name: &str, seed: u64, partition: u32) -> Option<Arc<ScalarUDF>> {
    if name != ROW_POSITION {
        return function(name, seed);
    }
    let drawn = AtomicU64::new(u64::from(partition) << ROW_BITS);
    Some(Arc::new(ScalarUDF::from(SeededFunction { drawn, ..SeededFunction::new(ROW_POSITION, seed) })))
}

/// Returns the seeded function of this name.
pub fn function(name: &str, seed: u64) -> Option<Arc<ScalarUDF>> {
    let name = NAMES.into_iter().find(|known| *known == name)?;
    // Each function in a query gets its own sequence.
    let seed = xxh3_64_with_seed(name.as_bytes(), seed);
    Some(Arc::new(ScalarUDF::from(SeededFunction::new(name, seed))))
}

/// Returns the function of a call of `random()` or `uuid()`.
fn seeded_call(expr: &Expr) -> Option<&SeededFunction> {
    match expr {
        Expr::ScalarFunction(call) if call.args.is_empty() => call.func.inner().downcast_ref(),
        _ => None,
    }
}

fn drawn_twice_error() -> DataFusionError {
    external(Error::invalid(
        "a value of random() or uuid() is used twice, and would be drawn anew for each use",
        "draw it at the start of the query: WITH drawn AS (SELECT *, random() AS r FROM t) SELECT …",
    ))
}

/// A function without arguments whose n-th value depends only on the seed and n.
#[derive(Debug)]
struct SeededFunction {
    name: &'static str,
    seed: u64,
    drawn: AtomicU64,
    aliases: [String; 1],
    signature: Signature,
}

impl SeededFunction {
    fn new(name: &'static str, seed: u64) -> Self {
        let signature = Signature::nullary(Volatility::Volatile);
        Self { name, seed, drawn: AtomicU64::new(0), aliases: ["rand".to_owned()], signature }
    }

    /// Returns a function with its own sequence, for the call with this number.
    fn for_call(&self, number: u64) -> ScalarUDF {
        ScalarUDF::from(Self::new(self.name, xxh3_64_with_seed(&number.to_le_bytes(), self.seed)))
    }
}

impl PartialEq for SeededFunction {
    fn eq(&self, other: &Self) -> bool {
        (self.name, self.seed) == (other.name, other.seed)
    }
}

impl Eq for SeededFunction {}

impl Hash for SeededFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.name, self.seed).hash(state);
    }
}

impl ScalarUDFImpl for SeededFunction {
    fn name(&self) -> &str {
        self.name
    }

    /// Covers all of DataFusion's aliases; a missing one would stay unseeded.
    fn aliases(&self) -> &[String] {
        if self.name == "random" { &self.aliases } else { &[] }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(match self.name {
            "random" => DataType::Float64,
            ROW_POSITION => DataType::Int64,
            _ => DataType::Utf8,
        })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let rows = args.number_rows as u64;
        let first = self.drawn.fetch_add(rows, Ordering::Relaxed);
        let numbers = (first..first + rows).map(|at| at.to_le_bytes());
        let values: ArrayRef = match self.name {
            "random" => {
                // A float between 0 and 1 holds only the upper 53 bits.
                let unit = |bits: u64| (bits >> 11) as f64 / (1u64 << 53) as f64;
                Arc::new(numbers.map(|at| unit(xxh3_64_with_seed(&at, self.seed))).collect::<Float64Array>())
            }
            "uuid" => {
                let texts = numbers.map(|at| uuid(xxh3_128_with_seed(&at, self.seed)));
                Arc::new(StringArray::from_iter_values(texts))
            }
            ROW_POSITION => Arc::new(Int64Array::from_iter_values(numbers.map(i64::from_le_bytes))),
            name => return Err(DataFusionError::Internal(format!("{name} is not seeded"))),
        };
        Ok(ColumnarValue::Array(values))
    }
}

/// Formats these bits as a version 4 UUID.
fn uuid(bits: u128) -> String {
    let bits = (bits & !(0xf << 76) & !(0b11 << 62)) | (4 << 76) | (0b10 << 62);
    let hex = format!("{bits:032x}");
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_uuid_says_that_it_is_random() {
        assert_eq!(uuid(0), "00000000-0000-4000-8000-000000000000");
        assert_eq!(uuid(u128::MAX), "ffffffff-ffff-4fff-bfff-ffffffffffff");
    }
}
