//! Kernels: plain functions over arrays, for what DataFusion does not compute as Spark does.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, PrimitiveArray, StringViewArray};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{ArrowPrimitiveType, DataType, Field, FieldRef};
use datafusion::common::{Result, ScalarValue, internal_datafusion_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};
use shoal_arrow::cancellation::check_cancelled;
use shoal_spark_plan::SparkType;

/// A pure function over arrays.
///
/// It has no state, so a task finds it by name. Patterns and time zones reach it as constant arguments. Its caller
/// casts the arguments and says the type of the result.
#[derive(Debug, Clone, Copy)]
pub struct Kernel {
    /// Begins with `spark_`. If it ends in `_or_fail`, the other terms of an `AND` or `OR` keep their rows from it.
    pub name: &'static str,
    /// Returns one value for each row. The result is cast if its layout is not that of [`KernelArguments::returns`].
    pub run: fn(&KernelArguments<'_>) -> Result<ArrayRef>,
}

/// The arguments of a kernel for one batch.
pub struct KernelArguments<'a> {
    pub values: &'a [ColumnarValue],
    pub rows: usize,
    pub returns: &'a DataType,
}

impl Kernel {
    /// Returns a call whose result may be NULL.
    pub fn call(&self, arguments: Vec<Expr>, returns: &SparkType) -> Expr {
        self.typed(returns.to_arrow(), Nullability::Anywhere).call(arguments)
    }

    /// Returns a call whose result is NULL only where an argument is.
    pub fn call_strict(&self, arguments: Vec<Expr>, returns: &SparkType) -> Expr {
        self.typed(returns.to_arrow(), Nullability::OfArguments).call(arguments)
    }

    /// Returns a call whose result may be NULL, and is where an argument is. A filter on it makes an outer join inner.
    pub(crate) fn call_passing_nulls(&self, arguments: Vec<Expr>, returns: &SparkType) -> Expr {
        self.typed(returns.to_arrow(), Nullability::AtLeastOfArguments).call(arguments)
    }

    /// Returns a call whose result is never NULL.
    pub fn call_not_null(&self, arguments: Vec<Expr>, returns: &SparkType) -> Expr {
        self.typed(returns.to_arrow(), Nullability::Never).call(arguments)
    }

    /// An encoded plan has the type of each call, so this one needs none.
    pub(crate) fn for_tasks(&self) -> Arc<ScalarUDF> {
        Arc::new(self.typed(DataType::Null, Nullability::Anywhere))
    }

    fn typed(&self, returns: DataType, nulls: Nullability) -> ScalarUDF {
        debug_assert!(self.is_listed(), "{} is in no family", self.name);
        let signature =
            Signature::one_of(vec![TypeSignature::VariadicAny, TypeSignature::Nullary], Volatility::Immutable);
        ScalarUDF::new_from_impl(TypedKernel { kernel: *self, returns, nulls, signature })
    }
}

impl KernelArguments<'_> {
    /// Returns an argument with one value for each row.
    pub fn array(&self, index: usize) -> Result<ArrayRef> {
        let value =
            self.values.get(index).ok_or_else(|| internal_datafusion_err!("a kernel lacks argument {index}"))?;
        value.to_array(self.rows)
    }

    pub fn text(&self, index: usize) -> Result<StringViewArray> {
        Ok(cast(&self.array(index)?, &DataType::Utf8View)?.as_string_view().clone())
    }

    /// Returns an argument that its caller has cast to this type.
    pub fn primitive<T: ArrowPrimitiveType>(&self, index: usize) -> Result<PrimitiveArray<T>> {
        let array = self.array(index)?;
        let typed = array.as_primitive_opt::<T>().cloned();
        typed.ok_or_else(|| internal_datafusion_err!("argument {index} of a kernel is {}", array.data_type()))
    }

    /// Returns an argument if it is a constant. One that its caller has given as a literal always is.
    pub fn constant(&self, index: usize) -> Option<&ScalarValue> {
        match self.values.get(index)? {
            ColumnarValue::Scalar(value) => Some(value),
            ColumnarValue::Array(_) => None,
        }
    }

    /// Whether the last argument is the constant `true`, by which a call says that bad input is no error.
    pub(crate) fn is_lenient(&self) -> bool {
        matches!(self.values.last(), Some(ColumnarValue::Scalar(ScalarValue::Boolean(Some(true)))))
    }

    /// Returns an argument that its caller has given as a literal text.
    pub fn constant_text(&self, index: usize) -> Result<&str> {
        let text = self.constant(index).and_then(|value| value.try_as_str()?);
        text.ok_or_else(|| internal_datafusion_err!("argument {index} of a kernel is no constant text"))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Nullability {
    Anywhere,
    OfArguments,
    AtLeastOfArguments,
    Never,
}

#[derive(Debug)]
struct TypedKernel {
    kernel: Kernel,
    returns: DataType,
    nulls: Nullability,
    signature: Signature,
}

impl TypedKernel {
    fn identity(&self) -> (&str, &DataType, Nullability) {
        (self.kernel.name, &self.returns, self.nulls)
    }
}

impl PartialEq for TypedKernel {
    fn eq(&self, other: &Self) -> bool {
        self.identity() == other.identity()
    }
}

impl Eq for TypedKernel {}

impl Hash for TypedKernel {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.identity().hash(state);
    }
}

impl ScalarUDFImpl for TypedKernel {
    fn name(&self) -> &str {
        self.kernel.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.returns.clone())
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        check_cancelled()?;
        let is_nullable = match self.nulls {
            Nullability::Anywhere | Nullability::AtLeastOfArguments => true,
            Nullability::OfArguments => arguments.arg_fields.iter().any(|field| field.is_nullable()),
            Nullability::Never => false,
        };
        Ok(Arc::new(Field::new(self.kernel.name, self.returns.clone(), is_nullable)))
    }

    fn is_strict(&self) -> bool {
        self.nulls == Nullability::AtLeastOfArguments
    }

    /// An array may be large. As a literal it would be part of the plan, and be copied for each row unchecked.
    fn should_evaluate_const(&self, _: &[&ScalarValue]) -> bool {
        !matches!(self.returns, DataType::List(_))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        check_cancelled()?;
        let returns = call.return_field.data_type();
        let mut result = (self.kernel.run)(&KernelArguments { values: &call.args, rows: call.number_rows, returns })?;
        if result.data_type() != returns {
            result = cast_with_options(&result, returns, &CastOptions { safe: false, ..CastOptions::default() })?;
        }
        Ok(ColumnarValue::Array(result))
    }
}
