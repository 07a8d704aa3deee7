//! Keeps the results of scalar functions within the [allowance](shoal_arrow::allowance) of a call.
//!
//! ```text
//! arguments ─▶ upper bound of the result ─┬─ fits ───────▶ the function
//!                                         ├─ many rows ──▶ each half by itself, while the real results fit
//!                                         └─ one row ────▶ refused
//! ```
//!
//! Every function is taken to make about as much as it is given, with constants and shared texts copied for each row.
//! [`Growth`] lists only those that multiply their arguments, and [`Work`] those that take more than linear time.

mod concatenation;
mod growth;
mod lambdas;
mod matching;
mod measure;
mod work;

use std::sync::{Arc, LazyLock};

use arrow::array::ArrayRef;
use arrow::compute::concat;
use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result as DfResult, ScalarValue};
use datafusion::execution::SessionStateDefaults;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::interval_arithmetic::Interval;
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::sort_properties::{ExprProperties, SortProperties};
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, ExpressionPlacement, HigherOrderUDF, Operator, ReturnFieldArgs,
    ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, StructFieldMapping, Volatility,
};
use shoal_arrow::allowance::{self, MORE_MEMORY};
use shoal_arrow::batches::BATCH_ROWS;
use shoal_arrow::cancellation::check_cancelled;
use shoal_arrow::error::external;
use shoal_arrow::walk::Walk;
use shoal_types::Error;

use self::growth::Growth;
use self::lambdas::LambdaLimited;
use self::measure::{argument_bytes, held_bytes};
use self::work::Work;
use crate::distinct_values::invoke_once_per_value;

/// A function that makes a value from a number, such as `range`, makes at most this many bytes for a batch.
const COUNTED_BYTES_MAX: usize = 256 << 20;

/// Planning folds no call whose arguments are larger. A statement's own literals are smaller.
const FOLDED_BYTES_MAX: f64 = (4 << 20) as f64;

/// So many constant calls within each other may be folded unchecked, although each may double its argument.
const UNCHECKED_DEPTH: usize = 5;

/// A call above this many levels of calls checks for cancellation when it is asked for its type. DataFusion's passes
/// take time in the cube of the depth, and have no check of their own.
const UNCANCELLABLE_DEPTH: usize = 32;

/// Replaces the functions that multiply their arguments, or take more than linear time, by limited ones. Their calls
/// may be folded during planning.
pub(crate) fn limit_sizes(state: &mut SessionState) {
    // Registration fails only for a read-only registry.
    let _ = state.register_udf(matching::function(matching::LIKE));
    let _ = state.register_udf(matching::function(matching::REGEX));
    let superlinear = Work::SUPERLINEAR.map(|(name, _)| (name, Growth::Linear));
    for (name, growth) in Growth::MULTIPLYING.into_iter().chain(superlinear) {
        if let Some(plain) = state.udf(name).ok().filter(|function| !function.inner().is::<SizeLimited>()) {
            let _ = state.register_udf(Arc::new(SizeLimited::function(plain, growth)));
        }
    }
}

/// Limits all other functions, in a session that runs tasks. Planning needs them plain: it knows them by their types.
pub fn limit_all_sizes(state: &mut SessionState) {
    let _ = state.register_udf(concatenation::function());
    let with_lambdas = state.higher_order_functions().iter().filter(|(name, function)| *name == function.name());
    for plain in with_lambdas.map(|(_, function)| Arc::clone(function)).collect::<Vec<_>>() {
        let _ = state.register_higher_order_function(Arc::new(HigherOrderUDF::from(LambdaLimited(plain))));
    }
    let is_plain = |function: &ScalarUDF| !function.inner().is::<SizeLimited>();
    // Scans recognise `get_field`, which makes nothing.
    let is_limited = |function: &ScalarUDF| {
        function.signature().volatility == Volatility::Immutable && function.name() != "get_field"
    };
    let functions = state.scalar_functions().iter().filter(|(name, function)| name.as_str() == function.name());
    let functions: Vec<_> = functions.map(|(_, function)| Arc::clone(function)).collect();
    for plain in functions.into_iter().filter(|function| is_plain(function) && is_limited(function)) {
        // An alias may have become the name of another function.
        let others: Vec<_> = plain.aliases().iter().filter_map(|alias| state.udf(alias).ok()).collect();
        let is_shadowed = others.iter().any(|other| other.name() != plain.name());
        if !is_shadowed {
            let _ = state.register_udf(Arc::new(SizeLimited::function(plain, Growth::Linear)));
        }
    }
}

/// Replaces a call, the operator `||` or a costly match by its limited function in a session of [`limit_all_sizes`].
pub fn with_size_limit(expr: Expr, limited: &SessionState) -> Transformed<Expr> {
    let functions = limited.scalar_functions();
    match expr {
        Expr::ScalarFunction(mut call) => {
            let is_of_call = |function: &&Arc<ScalarUDF>| {
                function.inner().downcast_ref::<SizeLimited>().is_some_and(|limited| limited.plain == call.func)
            };
            let Some(function) = functions.get(call.func.name()).filter(is_of_call) else {
                return Transformed::no(Expr::ScalarFunction(call));
            };
            call.func = Arc::clone(function);
            Transformed::yes(Expr::ScalarFunction(call))
        }
        Expr::HigherOrderFunction(mut call) => {
            let function = Arc::new(HigherOrderUDF::from(LambdaLimited(Arc::clone(&call.func))));
            let is_limited = limited.higher_order_functions().get(call.func.name()) == Some(&function);
            if is_limited {
                call.func = function;
            }
            Transformed::new_transformed(Expr::HigherOrderFunction(call), is_limited)
        }
        Expr::BinaryExpr(binary) if binary.op == Operator::StringConcat => match functions.get(concatenation::NAME) {
            Some(function) => Transformed::yes(function.call(vec![*binary.left, *binary.right])),
            None => Transformed::no(Expr::BinaryExpr(binary)),
        },
        _ if matching::is_costly_match(&expr) => match functions.get(matching::name_for(&expr)) {
            Some(function) => Transformed::yes(matching::as_call(expr, function)),
            None => Transformed::no(expr),
        },
        other => Transformed::no(other),
    }
}

/// Limits a call over deeply nested constants, or a costly match of constants, before planning folds it. A very deep
/// call is limited too, which lets its planning be cancelled.
pub fn with_folding_limit(expr: Expr) -> Transformed<Expr> {
    match expr {
        Expr::ScalarFunction(mut call)
            if !call.func.inner().is::<SizeLimited>()
                && call.func.signature().volatility == Volatility::Immutable
                && is_deep(&call) =>
        {
            call.func = Arc::new(SizeLimited::function(call.func, Growth::Linear));
            Transformed::yes(Expr::ScalarFunction(call))
        }
        _ if matching::is_costly_match(&expr) && matching::has_constant_texts(&expr) => {
            let function = SizeLimited::function(matching::function(matching::name_for(&expr)), Growth::Linear);
            Transformed::yes(matching::as_call(expr, &function))
        }
        other => Transformed::no(other),
    }
}

fn is_deep(call: &ScalarFunction) -> bool {
    // Rules and codecs know other functions by their types.
    static PLAIN: LazyLock<Vec<Arc<ScalarUDF>>> = LazyLock::new(SessionStateDefaults::default_scalar_functions);
    let nests = |depth| call.args.iter().any(|arg| has_nested_calls(arg, depth));
    nests(UNCHECKED_DEPTH)
        && (!call.args.iter().any(Expr::any_column_refs)
            || nests(UNCANCELLABLE_DEPTH) && call.name() != "get_field" && PLAIN.contains(&call.func))
}

fn has_nested_calls(expr: &Expr, depth: usize) -> bool {
    let below = depth - usize::from(matches!(expr, Expr::ScalarFunction(_)));
    let search = |child: &Expr| {
        Ok(if has_nested_calls(child, below) { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    };
    below == 0 || expr.apply_children(search).is_ok_and(|end| end == TreeNodeRecursion::Stop)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct SizeLimited {
    plain: Arc<ScalarUDF>,
    growth: Growth,
    work: Option<Work>,
}

impl SizeLimited {
    fn function(plain: Arc<ScalarUDF>, growth: Growth) -> ScalarUDF {
        ScalarUDF::from(Self { work: Work::of(plain.name()), plain, growth })
    }

    fn bytes_max(&self) -> usize {
        allowance::call_bytes().min(if self.growth.is_counted() { COUNTED_BYTES_MAX } else { usize::MAX })
    }

    fn too_large(&self, bytes: f64, rows: usize) -> DataFusionError {
        let name = match self.name() {
            concatenation::NAME => "||",
            // The user has called no function: these are the keys of an operator.
            crate::flat_key::NAME => "out of memory budget: count(DISTINCT …)",
            name => name,
        };
        let (mib, mib_max) = ((bytes / f64::from(1 << 20)).ceil(), self.bytes_max() >> 20);
        let rows = if rows == 1 { "one row".to_owned() } else { format!("a batch of {rows} rows") };
        let hint = match self.growth {
            Growth::Series => format!("make rows instead of a list, which has no limit: SELECT * FROM {name}(…)"),
            _ if self.bytes_max() < COUNTED_BYTES_MAX => format!("ask for shorter values; {MORE_MEMORY}"),
            _ => "ask for shorter values".to_owned(),
        };
        external(Error::invalid(format!("{name} would make {mib} MiB for {rows}; the limit is {mib_max} MiB"), hint))
    }

    /// Calls the function for parts of a batch whose upper bound is too high, and fails once their results are.
    fn invoke_in_parts(&self, call: ScalarFunctionArgs, bytes_max: f64) -> DfResult<ColumnarValue> {
        let (rows, returns) = (call.number_rows, call.return_type());
        let (mut results, mut made) = (Vec::<ArrayRef>::new(), 0.0);
        let mut parts = vec![(0, rows)];
        while let Some((start, length)) = parts.pop() {
            check_cancelled()?;
            let part = part_of(&call, start, length);
            if length == 1 {
                self.check_row(&part.args, returns, bytes_max)?;
            } else if self.growth.bytes(&part.args, length, returns)? > self.bytes_max() as f64 {
                parts.extend([(start + length / 2, length - length / 2), (start, length / 2)]);
                continue;
            }
            let result = self.invoke_in_steps(part)?.into_array(length)?;
            made += held_bytes(&result);
            if made > bytes_max {
                return Err(self.too_large(made * rows as f64 / (start + length) as f64, rows));
            }
            results.push(result);
        }
        Ok(ColumnarValue::Array(concat(&results.iter().map(AsRef::as_ref).collect::<Vec<_>>())?))
    }

    fn invoke(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        match self.signature().volatility {
            Volatility::Immutable => invoke_once_per_value(self.name(), call, |call| self.invoke_in_steps(call)),
            Volatility::Stable | Volatility::Volatile => self.invoke_in_steps(call),
        }
    }

    /// Calls the function, and checks for cancellation before each part of a batch that takes long.
    fn invoke_in_steps(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        check_cancelled()?;
        let has_rows = call.args.iter().any(|arg| matches!(arg, ColumnarValue::Array(_)));
        let parts = match self.work {
            Some(work) => work.parts(self.name(), &call.args, if has_rows { call.number_rows } else { 1 })?,
            None => Vec::new(),
        };
        if parts.is_empty() {
            return self.plain.inner().invoke_with_args(call);
        }
        let compute = |(start, length): (usize, usize)| -> DfResult<ArrayRef> {
            check_cancelled()?;
            self.plain.inner().invoke_with_args(part_of(&call, start, length))?.into_array(length)
        };
        let results = parts.into_iter().map(compute).collect::<DfResult<Vec<_>>>()?;
        Ok(ColumnarValue::Array(concat(&results.iter().map(AsRef::as_ref).collect::<Vec<_>>())?))
    }

    fn check_row(&self, args: &[ColumnarValue], returns: &DataType, bytes_max: f64) -> DfResult<()> {
        if !measure::is_variable(returns) || self.growth.bytes(args, 1, returns)? <= bytes_max {
            return Ok(());
        }
        let bytes = self.growth.row_bytes(args, returns)?;
        if bytes > bytes_max { Err(self.too_large(bytes, 1)) } else { Ok(()) }
    }
}

/// Returns the call for some of the rows.
fn part_of(call: &ScalarFunctionArgs, start: usize, length: usize) -> ScalarFunctionArgs {
    let slice = |arg: &ColumnarValue| match arg {
        ColumnarValue::Array(values) => ColumnarValue::Array(values.slice(start, length)),
        ColumnarValue::Scalar(_) => arg.clone(),
    };
    ScalarFunctionArgs {
        args: call.args.iter().map(slice).collect(),
        arg_fields: call.arg_fields.clone(),
        number_rows: length,
        return_field: Arc::clone(&call.return_field),
        config_options: Arc::clone(&call.config_options),
    }
}

impl ScalarUDFImpl for SizeLimited {
    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        // Constant arguments make one value even for a batch without rows.
        let rows = call.number_rows.max(1);
        let bytes = self.growth.bytes(&call.args, rows, call.return_type())?;
        if bytes <= self.bytes_max() as f64 {
            return self.invoke(call);
        }
        if self.growth.is_counted() {
            return Err(self.too_large(bytes, rows));
        }
        // A result may replace an argument that is in memory already.
        let held = |value: &ColumnarValue| match value {
            ColumnarValue::Array(values) => held_bytes(values),
            ColumnarValue::Scalar(_) => argument_bytes(value, 1),
        };
        let bytes_max = self.bytes_max() as f64 + call.args.iter().map(held).fold(0.0, f64::max);
        if bytes <= bytes_max {
            // A function such as `encode` makes more than it is given, and the next call would take that as given.
            let result = self.invoke_in_steps(call)?;
            let made = held(&result);
            return if made > bytes_max { Err(self.too_large(made, rows)) } else { Ok(result) };
        }
        if rows > 1 && call.args.iter().any(|arg| matches!(arg, ColumnarValue::Array(_))) {
            return self.invoke_in_parts(call, bytes_max);
        }
        self.check_row(&call.args, call.return_type(), bytes_max)?;
        let result = self.invoke_in_steps(call)?;
        // A constant is copied for each row later.
        let bytes = argument_bytes(&result, rows);
        if bytes > bytes_max { Err(self.too_large(bytes, rows)) } else { Ok(result) }
    }

    /// A large constant is not folded: it would be part of the plan, and be copied for each row unchecked.
    fn should_evaluate_const(&self, values: &[&ScalarValue]) -> bool {
        let args: Vec<_> = values.iter().map(|value| ColumnarValue::Scalar(ScalarValue::clone(value))).collect();
        let given: f64 = args.iter().filter(|_| !self.growth.is_counted()).map(|arg| argument_bytes(arg, 1)).sum();
        let bytes_max = given + (self.bytes_max().min(COUNTED_BYTES_MAX) / BATCH_ROWS) as f64;
        self.plain.inner().should_evaluate_const(values)
            && given <= FOLDED_BYTES_MAX
            && self.growth.row_bytes(&args, &DataType::Utf8).is_ok_and(|bytes| bytes <= bytes_max)
    }

    fn name(&self) -> &str {
        self.plain.name()
    }

    fn aliases(&self) -> &[String] {
        self.plain.aliases()
    }

    fn schema_name(&self, args: &[Expr]) -> DfResult<String> {
        self.plain.inner().schema_name(args)
    }

    fn signature(&self) -> &Signature {
        self.plain.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        self.plain.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        self.plain.return_type(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> DfResult<FieldRef> {
        check_cancelled()?;
        self.plain.return_field_from_args(args)
    }

    fn with_updated_config(&self, config: &datafusion::config::ConfigOptions) -> Option<ScalarUDF> {
        let plain = Arc::new(self.plain.inner().with_updated_config(config)?);
        Some(Self::function(plain, self.growth))
    }

    fn is_strict(&self) -> bool {
        self.plain.inner().is_strict()
    }

    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> DfResult<ExprSimplifyResult> {
        self.plain.inner().simplify(args, info)
    }

    fn preimage(&self, args: &[Expr], value: &Expr, info: &SimplifyContext) -> DfResult<PreimageResult> {
        self.plain.inner().preimage(args, value, info)
    }

    fn conditional_arguments<'a>(&self, args: &'a [Expr]) -> Option<(Vec<&'a Expr>, Vec<&'a Expr>)> {
        self.plain.inner().conditional_arguments(args)
    }

    fn short_circuits(&self) -> bool {
        self.plain.inner().short_circuits()
    }

    fn evaluate_bounds(&self, inputs: &[&Interval]) -> DfResult<Interval> {
        self.plain.inner().evaluate_bounds(inputs)
    }

    fn propagate_constraints(&self, interval: &Interval, inputs: &[&Interval]) -> DfResult<Option<Vec<Interval>>> {
        self.plain.inner().propagate_constraints(interval, inputs)
    }

    fn struct_field_mapping(&self, literals: &[Option<ScalarValue>]) -> Option<StructFieldMapping> {
        self.plain.inner().struct_field_mapping(literals)
    }

    fn output_ordering(&self, inputs: &[ExprProperties]) -> DfResult<SortProperties> {
        self.plain.inner().output_ordering(inputs)
    }

    fn supports_range_key_locality_analysis(&self, types: &[DataType], literals: &[Option<&ScalarValue>]) -> bool {
        self.plain.inner().supports_range_key_locality_analysis(types, literals)
    }

    fn preserves_lex_ordering(&self, inputs: &[ExprProperties]) -> DfResult<bool> {
        self.plain.inner().preserves_lex_ordering(inputs)
    }

    fn strictly_order_preserving(&self, inputs: &[ExprProperties]) -> DfResult<bool> {
        self.plain.inner().strictly_order_preserving(inputs)
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.plain.inner().documentation()
    }

    fn placement(&self, args: &[ExpressionPlacement]) -> ExpressionPlacement {
        self.plain.inner().placement(args)
    }
}
