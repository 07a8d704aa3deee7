//! `+ - * / %`, `div`, `pmod`, signs, and their `try_` forms.

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, Operator, binary_expr, lit};
use shoal_spark_plan::SparkType;

use super::decimals;
use super::kernels::{self, ArithmeticOperation};
use super::operands::{different_operands, name_infix, wrong_operands};
use crate::function::{FunctionFamily, SparkFunction};
use crate::{CastMode, FunctionCall, TypedExpr, cast, common_type, datetime};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["+"], |call| match call.arguments.len() {
            1 => positive(call),
            _ => infix(call, ArithmeticOperation::Add),
        }),
        SparkFunction::scalar(&["-"], |call| match call.arguments.len() {
            1 => negative(call),
            _ => infix(call, ArithmeticOperation::Subtract),
        }),
        SparkFunction::scalar(&["*"], |call| infix(call, ArithmeticOperation::Multiply)),
        SparkFunction::scalar(&["/"], |call| infix(call, ArithmeticOperation::Divide)),
        SparkFunction::scalar(&["%"], |call| infix(call, ArithmeticOperation::Remainder)),
        SparkFunction::scalar(&["div"], |call| infix(call, ArithmeticOperation::Quotient)),
        SparkFunction::scalar(&["mod"], |call| binary(call, ArithmeticOperation::Remainder, call.context.cast_mode())),
        SparkFunction::scalar(&["pmod"], |call| binary(call, ArithmeticOperation::Modulus, call.context.cast_mode())),
        SparkFunction::scalar(&["try_add"], |call| binary(call, ArithmeticOperation::Add, CastMode::Try)),
        SparkFunction::scalar(&["try_subtract"], |call| binary(call, ArithmeticOperation::Subtract, CastMode::Try)),
        SparkFunction::scalar(&["try_multiply"], |call| binary(call, ArithmeticOperation::Multiply, CastMode::Try)),
        SparkFunction::scalar(&["try_divide"], |call| binary(call, ArithmeticOperation::Divide, CastMode::Try)),
        SparkFunction::scalar(&["try_mod"], |call| binary(call, ArithmeticOperation::Remainder, CastMode::Try)),
        SparkFunction::scalar(&["negative"], negative),
        SparkFunction::scalar(&["positive"], positive),
        SparkFunction::scalar(&["abs"], absolute),
    ],
    kernels: &[
        kernels::ARITHMETIC,
        kernels::DIVISION,
        kernels::TRY_ARITHMETIC,
        kernels::LEGACY_ARITHMETIC,
        kernels::NEGATIVE,
        kernels::ABSOLUTE,
    ],
};

fn infix(call: &mut FunctionCall<'_>, operation: ArithmeticOperation) -> Result<Expr> {
    name_infix(call, operation.symbol())?;
    binary(call, operation, call.context.cast_mode())
}

fn binary(call: &mut FunctionCall<'_>, operation: ArithmeticOperation, mode: CastMode) -> Result<Expr> {
    call.expect(2..=2)?;
    let is_basic = matches!(
        operation,
        ArithmeticOperation::Add
            | ArithmeticOperation::Subtract
            | ArithmeticOperation::Multiply
            | ArithmeticOperation::Divide
    );
    if is_basic && is_temporal(call) {
        return datetime::arithmetic(call, operation.symbol(), mode);
    }
    if !call.context.is_ansi() {
        for operand in call.arguments.iter_mut().filter(|operand| operand.data_type == SparkType::String) {
            *operand = cast(operand.clone(), &SparkType::Double, CastMode::Legacy, call.context)?;
        }
    }
    let common = operand_type(call, operation)?;
    let (left, right) = (call.arguments[0].clone(), call.arguments[1].clone());
    // Beside an integer, text must be an integer, even in a division.
    let parsed = |operand: TypedExpr, other: usize| match operand.data_type {
        SparkType::String if call.arguments[other].data_type.is_integral() => {
            cast(operand, &SparkType::Long, mode, call.context)
        }
        _ => Ok(operand),
    };
    let (left, right) = (parsed(left, 1)?, parsed(right, 0)?);
    let (operands, returns, is_native) = if let SparkType::Decimal { .. } = common {
        let [left, right] = [left, right].map(|operand| decimals::operand(operand, &common, call.context));
        let (left, right) = (left?, right?);
        let (returns, is_exact) = decimals::result_type(operation, &left.data_type, &right.data_type)?;
        // The optimizer drops a factor of one or zero, and with it its scale.
        let changes_type = operation == ArithmeticOperation::Multiply && (is_neutral(&left) || is_neutral(&right));
        ([left, right], returns, is_exact && !changes_type)
    } else {
        let [left, right] = [left, right].map(|operand| cast(operand, &common, mode, call.context));
        ([left?, right?], if operation == ArithmeticOperation::Quotient { SparkType::Long } else { common }, true)
    };
    // DataFusion would fold constants that overflow, even in a branch that no row takes.
    let is_constant = operands.iter().all(|operand| !operand.expr.any_column_refs());
    let is_nullable = operands.iter().any(|operand| operand.is_nullable);
    let is_safe_divisor = operands[1].constant().is_some_and(|divisor| !is_zero(divisor));
    let [left, right] = operands.map(|operand| operand.expr);
    let native = match operation {
        ArithmeticOperation::Add => Some(Operator::Plus),
        ArithmeticOperation::Subtract => Some(Operator::Minus),
        ArithmeticOperation::Multiply => Some(Operator::Multiply),
        _ => None,
    };
    let arguments = |left, right| vec![left, right, lit(operation.symbol())];
    // With ANSI mode off, Spark declares each decimal result nullable.
    let adds_nulls = native.is_none() || (matches!(returns, SparkType::Decimal { .. }) && !(is_native && is_nullable));
    Ok(match native {
        _ if mode == CastMode::Try => kernels::TRY_ARITHMETIC.call(arguments(left, right), &returns),
        Some(_) if mode == CastMode::Legacy && returns.is_integral() => {
            kernels::LEGACY_ARITHMETIC.call_strict(arguments(left, right), &returns)
        }
        _ if mode == CastMode::Legacy && adds_nulls => {
            kernels::LEGACY_ARITHMETIC.call(arguments(left, right), &returns)
        }
        Some(operator) if is_native && !is_constant => binary_expr(left, operator, right),
        Some(_) => kernels::ARITHMETIC.call_strict(arguments(left, right), &returns),
        None if is_safe_divisor => kernels::ARITHMETIC.call(arguments(left, right), &returns),
        None => kernels::DIVISION.call(arguments(left, right), &returns),
    })
}

/// Returns the type in which an operation is done. Decimals keep their own precision and scale.
fn operand_type(call: &FunctionCall<'_>, operation: ArithmeticOperation) -> Result<SparkType> {
    let (left, right) = (&call.arguments[0].data_type, &call.arguments[1].data_type);
    let common = common_type(left, right, call.context).ok_or_else(|| different_operands(call))?;
    Ok(match (operation, &common) {
        (_, SparkType::Decimal { .. }) => common,
        (ArithmeticOperation::Quotient, SparkType::YearMonthInterval | SparkType::DayTimeInterval) => common,
        (ArithmeticOperation::Quotient, _) if common.is_integral() || common == SparkType::Null => SparkType::Long,
        (ArithmeticOperation::Quotient, _) => return Err(wrong_operands(call, "BIGINT\" or \"DECIMAL", &common)),
        (_, SparkType::Null) => SparkType::Double,
        _ if !common.is_numeric() => return Err(wrong_operands(call, "NUMERIC", &common)),
        (ArithmeticOperation::Divide, _) => SparkType::Double,
        _ => common,
    })
}

fn is_zero(value: &ScalarValue) -> bool {
    ScalarValue::new_zero(&value.data_type()).is_ok_and(|zero| zero == value.clone().normalize())
}

fn is_neutral(factor: &TypedExpr) -> bool {
    let is_one = |value: &ScalarValue| ScalarValue::new_one(&value.data_type()).is_ok_and(|one| one == *value);
    factor.constant().is_some_and(|value| is_zero(value) || is_one(value))
}

fn is_temporal(call: &FunctionCall<'_>) -> bool {
    call.arguments.iter().any(|operand| datetime::is_temporal(&operand.data_type))
}

fn negative(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    if call.name == "-" {
        call.shown = Some(format!("(- {})", call.arguments[0].name));
    }
    if is_temporal(call) {
        return datetime::arithmetic(call, "negative", CastMode::Ansi);
    }
    let number = call.number(0)?;
    Ok(kernels::NEGATIVE.call_strict(call.with_leniency(vec![number.expr]), &number.data_type))
}

fn positive(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    call.shown = Some(format!("(+ {})", call.arguments[0].name));
    match call.arguments[0].data_type {
        SparkType::YearMonthInterval | SparkType::DayTimeInterval | SparkType::CalendarInterval => {
            Ok(call.arguments[0].expr.clone())
        }
        _ => Ok(call.number(0)?.expr),
    }
}

fn absolute(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    if is_temporal(call) {
        return datetime::arithmetic(call, "abs", CastMode::Ansi);
    }
    let number = call.number(0)?;
    Ok(kernels::ABSOLUTE.call_strict(call.with_leniency(vec![number.expr]), &number.data_type))
}
