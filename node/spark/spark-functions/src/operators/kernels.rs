//! Computes the arithmetic that DataFusion's operators would get wrong.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowNativeTypeOp, AsArray, Decimal128Array, PrimitiveArray};
use arrow::buffer::NullBuffer;
use arrow::compute::cast;
use arrow::datatypes::*;
use datafusion::common::{DataFusionError, Result, internal_datafusion_err, internal_err};

use super::decimals::DecimalScales;
use crate::cast::{decimal_text, out_of_range, power_of_ten};
use crate::{CastMode, Kernel, KernelArguments, error};

/// Takes two operands and the symbol of an [`ArithmeticOperation`].
pub(super) const ARITHMETIC: Kernel =
    Kernel { name: "spark_arithmetic", run: |arguments| run(arguments, CastMode::Ansi) };
/// The same, where the divisor may be zero.
pub(super) const DIVISION: Kernel = Kernel { name: "spark_divide_or_fail", ..ARITHMETIC };
pub(super) const TRY_ARITHMETIC: Kernel =
    Kernel { name: "spark_try_arithmetic", run: |arguments| run(arguments, CastMode::Try) };
pub(super) const LEGACY_ARITHMETIC: Kernel =
    Kernel { name: "spark_legacy_arithmetic", run: |arguments| run(arguments, CastMode::Legacy) };
pub(super) const NEGATIVE: Kernel = Kernel { name: "spark_negate", run: |arguments| change_signs(arguments, false) };
pub(super) const ABSOLUTE: Kernel = Kernel { name: "spark_absolute", run: |arguments| change_signs(arguments, true) };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ArithmeticOperation {
    Add,
    Subtract,
    Multiply,
    Divide,
    /// Has the sign of the dividend.
    Remainder,
    /// Is not negative, if the divisor is not.
    Modulus,
    /// The whole part of a division.
    Quotient,
}

impl ArithmeticOperation {
    const ALL: [Self; 7] =
        [Self::Add, Self::Subtract, Self::Multiply, Self::Divide, Self::Remainder, Self::Modulus, Self::Quotient];

    pub(super) fn symbol(self) -> &'static str {
        match self {
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Remainder => "%",
            Self::Modulus => "pmod",
            Self::Quotient => "div",
        }
    }

    /// Returns `None` on overflow or for a zero divisor.
    fn compute<T: ArrowNativeTypeOp>(self, left: T, right: T) -> Option<T> {
        match self {
            Self::Add => left.add_checked(right).ok(),
            Self::Subtract => left.sub_checked(right).ok(),
            Self::Multiply => left.mul_checked(right).ok(),
            _ if right.is_zero() => None,
            Self::Divide | Self::Quotient => left.div_checked(right).ok(),
            Self::Remainder => Some(left.mod_wrapping(right)),
            Self::Modulus => match left.mod_wrapping(right) {
                rest if rest < T::ZERO => Some(rest.add_wrapping(right).mod_wrapping(right)),
                rest => Some(rest),
            },
        }
    }

    /// Returns `None` only for a zero divisor.
    fn compute_wrapping<T: ArrowNativeTypeOp>(self, left: T, right: T) -> Option<T> {
        match self {
            Self::Add => Some(left.add_wrapping(right)),
            Self::Subtract => Some(left.sub_wrapping(right)),
            Self::Multiply => Some(left.mul_wrapping(right)),
            Self::Quotient if !right.is_zero() => Some(left.div_wrapping(right)),
            _ => self.compute(left, right),
        }
    }

    /// Returns the error of a division by zero, if this is one.
    fn zero_divisor(self, right: impl ArrowNativeTypeOp) -> Option<DataFusionError> {
        let (class, what) = match self {
            Self::Divide | Self::Quotient => ("DIVIDE_BY_ZERO", "Division by zero. Use `try_divide`"),
            Self::Remainder | Self::Modulus => ("REMAINDER_BY_ZERO", "Remainder by zero. Use `try_mod`"),
            _ => return None,
        };
        right.is_zero().then(|| error(class, format!("{what} to get NULL instead.")))
    }
}

fn run(arguments: &KernelArguments<'_>, mode: CastMode) -> Result<ArrayRef> {
    let symbol = arguments.constant_text(2)?;
    let operation = ArithmeticOperation::ALL.into_iter().find(|operation| operation.symbol() == symbol);
    let operation = operation.ok_or_else(|| internal_datafusion_err!("there is no operator {symbol}"))?;
    let operands = Operands { left: arguments.array(0)?, right: arguments.array(1)?, operation, mode };
    match (operands.left.data_type(), operands.right.data_type()) {
        (DataType::Int8, DataType::Int8) => operands.plain::<Int8Type>(),
        (DataType::Int16, DataType::Int16) => operands.plain::<Int16Type>(),
        (DataType::Int32, DataType::Int32) => operands.plain::<Int32Type>(),
        (DataType::Int64, DataType::Int64) => operands.plain::<Int64Type>(),
        (DataType::Float32, DataType::Float32) => operands.plain::<Float32Type>(),
        (DataType::Float64, DataType::Float64) => operands.plain::<Float64Type>(),
        (DataType::Decimal128(_, left), DataType::Decimal128(_, right)) => {
            operands.decimal(*left, *right, arguments.returns)
        }
        _ => {
            let (left, right) = (ticks(&operands.left)?, ticks(&operands.right)?);
            Operands { left, right, ..operands }.plain::<Int64Type>()
        }
    }
}

/// Returns intervals as months or microseconds.
fn ticks(intervals: &ArrayRef) -> Result<ArrayRef> {
    match intervals.as_primitive_opt::<IntervalYearMonthType>() {
        Some(months) => Ok(Arc::new(months.unary::<_, Int64Type>(i64::from))),
        None => Ok(cast(intervals, &DataType::Int64)?),
    }
}

struct Operands {
    left: ArrayRef,
    right: ArrayRef,
    operation: ArithmeticOperation,
    mode: CastMode,
}

impl Operands {
    fn plain<T: ArrowPrimitiveType>(&self) -> Result<ArrayRef> {
        let failure = |left, right| overflow::<T>(format!("{left:?} {} {right:?}", self.operation.symbol()));
        if self.mode == CastMode::Legacy {
            return Ok(Arc::new(
                self.each::<T, T>(|left, right| self.operation.compute_wrapping(left, right), failure)?,
            ));
        }
        Ok(Arc::new(self.each::<T, T>(|left, right| self.operation.compute(left, right), failure)?))
    }

    fn decimal(&self, left: i8, right: i8, returns: &DataType) -> Result<ArrayRef> {
        let text = |a, b| format!("{} {} {}", decimal_text(a, left), self.operation.symbol(), decimal_text(b, right));
        let DataType::Decimal128(precision, result) = *returns else {
            let compute = |a, b| {
                let whole = DecimalScales { left, right, result: 0 }.compute(self.operation, a, b)?;
                if self.mode == CastMode::Legacy { Some(whole as i64) } else { whole.try_into().ok() }
            };
            let failure = |a, b| overflow::<Int64Type>(text(a, b));
            return Ok(Arc::new(self.each::<Decimal128Type, Int64Type>(compute, failure)?));
        };
        let is_whole_product = self.operation == ArithmeticOperation::Multiply && result == left + right;
        if is_whole_product
            && precision == DECIMAL128_MAX_PRECISION
            && let Some(products) = short_products(self.left.as_primitive(), self.right.as_primitive())
        {
            return Ok(Arc::new(products.with_data_type(returns.clone())));
        }
        let (scales, bound) =
            (DecimalScales { left, right, result }, power_of_ten(precision.into()).unwrap_or(i128::MAX));
        let compute = |a, b| scales.compute(self.operation, a, b).filter(|value| -bound < *value && *value < bound);
        let values =
            self.each::<Decimal128Type, Decimal128Type>(compute, |a, b| out_of_range(&text(a, b), precision, result))?;
        Ok(Arc::new(values.with_data_type(returns.clone())))
    }

    fn each<T: ArrowPrimitiveType, Out: ArrowPrimitiveType>(
        &self,
        compute: impl Fn(T::Native, T::Native) -> Option<Out::Native>,
        overflow: impl Fn(T::Native, T::Native) -> DataFusionError,
    ) -> Result<PrimitiveArray<Out>> {
        let (left, right) = (self.left.as_primitive::<T>(), self.right.as_primitive::<T>());
        let mut nulls = NullBuffer::union(left.nulls(), right.nulls());
        // Rows that are NULL are computed too, which keeps the loop short. Only a failure looks at them.
        let mut failed = Vec::new();
        let one = |(row, (left, right)): (usize, (&T::Native, &T::Native))| {
            compute(*left, *right).unwrap_or_else(|| {
                failed.push(row);
                Out::Native::default()
            })
        };
        let values: Vec<_> = left.values().iter().zip(right.values()).enumerate().map(one).collect();
        if let Some(&row) = failed.iter().find(|row| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(**row))) {
            if self.mode == CastMode::Ansi {
                let (left, right) = (left.value(row), right.value(row));
                return Err(self.operation.zero_divisor(right).unwrap_or_else(|| overflow(left, right)));
            }
            let mut is_valid = vec![true; values.len()];
            failed.into_iter().for_each(|row| is_valid[row] = false);
            nulls = NullBuffer::union(nulls.as_ref(), Some(&is_valid.into()));
        }
        Ok(PrimitiveArray::new(values.into(), nulls))
    }
}

/// Multiplies without checks, if all factors have 64 bits. Their products have at most 38 digits.
pub fn short_products(left: &Decimal128Array, right: &Decimal128Array) -> Option<Decimal128Array> {
    let (mut products, mut are_short) = (vec![0; left.len()], true);
    for ((product, &left), &right) in products.iter_mut().zip(&left.values()[..]).zip(&right.values()[..]) {
        let (low_left, low_right) = (left as i64 as i128, right as i64 as i128);
        are_short &= (low_left == left) & (low_right == right);
        *product = low_left * low_right;
    }
    are_short.then(|| Decimal128Array::new(products.into(), NullBuffer::union(left.nulls(), right.nulls())))
}

fn overflow<T: ArrowPrimitiveType>(what: String) -> DataFusionError {
    let is_short = matches!(T::DATA_TYPE, DataType::Int8 | DataType::Int16);
    let class = if is_short { "BINARY_ARITHMETIC_OVERFLOW" } else { "ARITHMETIC_OVERFLOW" };
    error(class, format!("{what} causes an overflow. Cast to a wider type first."))
}

fn change_signs(arguments: &KernelArguments<'_>, keeps_positive: bool) -> Result<ArrayRef> {
    fn change<T: ArrowPrimitiveType>(array: &ArrayRef, keeps_positive: bool, wraps: bool) -> Result<ArrayRef> {
        // In this order -0.0 is below zero.
        let one = |value: T::Native| match keeps_positive && value.is_ge(T::Native::ZERO) {
            true => Ok(value),
            false if wraps => Ok(value.neg_wrapping()),
            false => value
                .neg_checked()
                .map_err(|_| error("ARITHMETIC_OVERFLOW", format!("-({value:?}) causes an overflow."))),
        };
        Ok(Arc::new(array.as_primitive::<T>().try_unary::<_, T, _>(one)?.with_data_type(array.data_type().clone())))
    }
    let (array, wraps) = (arguments.array(0)?, arguments.is_lenient());
    match array.data_type() {
        DataType::Int8 => change::<Int8Type>(&array, keeps_positive, wraps),
        DataType::Int16 => change::<Int16Type>(&array, keeps_positive, wraps),
        DataType::Int32 => change::<Int32Type>(&array, keeps_positive, wraps),
        DataType::Int64 => change::<Int64Type>(&array, keeps_positive, wraps),
        DataType::Float32 => change::<Float32Type>(&array, keeps_positive, wraps),
        DataType::Float64 => change::<Float64Type>(&array, keeps_positive, wraps),
        DataType::Decimal128(..) => change::<Decimal128Type>(&array, keeps_positive, wraps),
        other => internal_err!("{other} has no sign"),
    }
}
