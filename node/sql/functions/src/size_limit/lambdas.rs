//! Runs a lambda on some items of its lists at a time.
//!
//! DataFusion copies each column that a lambda uses for each item, so `list_filter(a, x -> list_has(b, x))` takes the
//! product of both lengths. Here it copies only the numbers of the rows, and [`InParts`] copies the columns.

use std::cell::Cell;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch, UInt32Array};
use arrow::compute::{concat, take_arrays};
use arrow::datatypes::{DataType, FieldRef, Schema, UInt32Type};
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, HigherOrderFunctionArgs, HigherOrderReturnFieldArgs, HigherOrderSignature, HigherOrderUDF,
    HigherOrderUDFImpl, LambdaArgument, LambdaParametersProgress, ValueOrLambda,
};
use datafusion::physical_expr::PhysicalExpr;
use shoal_arrow::allowance::{self, MORE_MEMORY};
use shoal_arrow::batches::DECODED_BYTES_TARGET;
use shoal_arrow::cancellation::check_cancelled;
use shoal_arrow::error::external;
use shoal_types::Error;

use super::measure::{argument_bytes, held_bytes, is_variable};

/// A function of a list and a lambda, for a session that runs tasks.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct LambdaLimited(pub Arc<HigherOrderUDF>);

impl HigherOrderUDFImpl for LambdaLimited {
    fn invoke_with_args(&self, mut call: HigherOrderFunctionArgs) -> DfResult<ColumnarValue> {
        if let [ValueOrLambda::Value(list), ValueOrLambda::Lambda(returns)] = &call.arg_fields[..]
            && let [_, ValueOrLambda::Lambda(lambda)] = &mut call.args[..]
            && let LambdaParametersProgress::Complete(mut parameters) =
                self.0.lambda_parameters(0, &[ValueOrLambda::Value(Arc::clone(list)), ValueOrLambda::Lambda(None)])?
            && let Some(parameters) = parameters.pop()
        {
            let rows: ArrayRef = Arc::new(UInt32Array::from_iter_values(0..call.number_rows as u32));
            let (rows, all) = (RecordBatch::try_from_iter([("row", rows)])?, Vec::from_iter(0..parameters.len()));
            let body = InParts { name: self.name().to_owned(), lambda: lambda.clone(), returns: Arc::clone(returns) };
            *lambda = LambdaArgument::new(parameters, Arc::new(body), Some(rows), &all);
        }
        self.0.invoke_with_args(call)
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn aliases(&self) -> &[String] {
        self.0.aliases()
    }

    fn signature(&self) -> &HigherOrderSignature {
        self.0.signature()
    }

    fn lambda_parameters(
        &self,
        step: usize,
        fields: &[ValueOrLambda<FieldRef, Option<FieldRef>>],
    ) -> DfResult<LambdaParametersProgress> {
        self.0.lambda_parameters(step, fields)
    }

    fn coerce_values_for_lambdas(
        &self,
        types: &[ValueOrLambda<DataType, DataType>],
    ) -> DfResult<Option<Vec<DataType>>> {
        self.0.coerce_values_for_lambdas(types)
    }

    fn coerce_value_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        self.0.coerce_value_types(types)
    }

    fn return_field_from_args(&self, args: HigherOrderReturnFieldArgs) -> DfResult<FieldRef> {
        self.0.return_field_from_args(args)
    }

    fn clear_null_values(&self) -> bool {
        self.0.clear_null_values()
    }
}

/// The body of a lambda for one call. Its input has each item's row, and then the lambda's parameters.
#[derive(Debug)]
struct InParts {
    name: String,
    lambda: LambdaArgument,
    returns: FieldRef,
}

impl InParts {
    /// Returns `None` if the copies of columns for several items would be too large.
    fn try_part(&self, items: &RecordBatch) -> DfResult<Option<ColumnarValue>> {
        let (rows, is_too_large) = (items.column(0).as_primitive::<UInt32Type>(), Cell::new(false));
        let parameters: Vec<_> = items.columns()[1..].iter().map(|values| || Ok(Arc::clone(values))).collect();
        let parameters: Vec<_> = parameters.iter().map(|values| values as &dyn Fn() -> DfResult<ArrayRef>).collect();
        let result = self.lambda.evaluate(&parameters, |columns| {
            is_too_large.set(rows.len() > 1 && copied_bytes(columns, rows.values()) > DECODED_BYTES_TARGET as f64);
            if is_too_large.get() { internal_err!("too many items") } else { Ok(take_arrays(columns, rows, None)?) }
        });
        if is_too_large.get() { Ok(None) } else { result.map(Some) }
    }

    fn too_large(&self) -> Error {
        let what = format!(
            "{} would make too much for a batch; the limit is {} MiB",
            self.name,
            allowance::call_bytes() >> 20
        );
        Error::invalid(what, format!("make rows of the items with unnest, or ask for shorter values; {MORE_MEMORY}"))
    }
}

impl PhysicalExpr for InParts {
    fn evaluate(&self, items: &RecordBatch) -> DfResult<ColumnarValue> {
        // The result may replace the items.
        let mut left = allowance::call_bytes() as f64 + items.columns().iter().map(held_bytes).sum::<f64>();
        let (mut results, mut parts) = (Vec::<ArrayRef>::new(), vec![(0, items.num_rows())]);
        while let Some((start, length)) = parts.pop() {
            check_cancelled()?;
            let Some(result) = self.try_part(&items.slice(start, length))? else {
                parts.extend([(start + length / 2, length - length / 2), (start, length / 2)]);
                continue;
            };
            left -= match &result {
                ColumnarValue::Array(values) => held_bytes(values),
                constant @ ColumnarValue::Scalar(_) => argument_bytes(constant, length),
            };
            if left < 0.0 {
                return Err(external(self.too_large()));
            }
            if length == items.num_rows() {
                return Ok(result);
            }
            results.push(result.into_array(length)?);
        }
        Ok(ColumnarValue::Array(concat(&results.iter().map(AsRef::as_ref).collect::<Vec<_>>())?))
    }

    fn return_field(&self, _: &Schema) -> DfResult<FieldRef> {
        Ok(Arc::clone(&self.returns))
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        Vec::new()
    }

    fn with_new_children(self: Arc<Self>, _: Vec<Arc<dyn PhysicalExpr>>) -> DfResult<Arc<dyn PhysicalExpr>> {
        Ok(self)
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for InParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the lambda of {}", self.name)
    }
}

/// It is never part of a plan, so it equals only itself.
impl PartialEq for InParts {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for InParts {}

impl Hash for InParts {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

/// Returns the bytes of the texts and lists in these rows, in which equal rows are adjacent.
fn copied_bytes(columns: &[ArrayRef], rows: &[u32]) -> f64 {
    let of_column = |column: &ArrayRef| {
        let row_bytes = |row: u32| argument_bytes(&ColumnarValue::Array(column.slice(row as usize, 1)), 1);
        rows.chunk_by(|one, next| one == next).map(|same| row_bytes(same[0]) * same.len() as f64).sum::<f64>()
    };
    columns.iter().filter(|column| is_variable(column.data_type())).map(of_column).sum()
}
