//! `+ - * / %`, `div`, `pmod`, signs, and their `try_` forms.

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, Operator, binary_expr, lit};
use shoal_spark_plan::SparkType;

use super::decimals;
use super::kernels::{self, Operation};
use super::operands::{different_operands, name_infix, wrong_operands};
use crate::function::{Family, Function};
use crate::{Call, CastMode, Value, cast, common_type, datetime};

pub(super) const FAMILY: Family = Family {
    functions: &[
        Function::scalar(&["+"], |call| match call.arguments.len() {
            1 => positive(call),
            _ => infix(call, Operation::Add),
        }),
        Function::scalar(&["-"], |call| match call.arguments.len() {
            1 => negative(call),
            _ => infix(call, Operation::Subtract),
        }),
        Function::scalar(&["*"], |call| infix(call, Operation::Multiply)),
        Function::scalar(&["/"], |call| infix(call, Operation::Divide)),
        Function::scalar(&["%"], |call| infix(call, Operation::Remainder)),
        Function::scalar(&["div"], |call| infix(call, Operation::Quotient)),
        Function::scalar(&["mod"], |call| binary(call, Operation::Remainder, CastMode::Ansi)),
        Function::scalar(&["pmod"], |call| binary(call, Operation::Modulus, CastMode::Ansi)),
        Function::scalar(&["try_add"], |call| binary(call, Operation::Add, CastMode::Try)),
        Function::scalar(&["try_subtract"], |call| binary(call, Operation::Subtract, CastMode::Try)),
        Function::scalar(&["try_multiply"], |call| binary(call, Operation::Multiply, CastMode::Try)),
        Function::scalar(&["try_divide"], |call| binary(call, Operation::Divide, CastMode::Try)),
        Function::scalar(&["try_mod"], |call| binary(call, Operation::Remainder, CastMode::Try)),
        Function::scalar(&["negative"], negative),
        Function::scalar(&["positive"], positive),
        Function::scalar(&["abs"], absolute),
    ],
    kernels: &[kernels::ARITHMETIC, kernels::DIVISION, kernels::TRY_ARITHMETIC, kernels::NEGATIVE, kernels::ABSOLUTE],
};

fn infix(call: &mut Call<'_>, operation: Operation) -> Result<Expr> {
    name_infix(call, operation.symbol())?;
    binary(call, operation, CastMode::Ansi)
}

fn binary(call: &mut Call<'_>, operation: Operation, mode: CastMode) -> Result<Expr> {
    call.expect(2..=2)?;
    let is_basic = matches!(operation, Operation::Add | Operation::Subtract | Operation::Multiply | Operation::Divide);
    if is_basic && is_temporal(call) {
        return datetime::arithmetic(call, operation.symbol(), mode);
    }
    let common = operand_type(call, operation)?;
    let (left, right) = (call.arguments[0].clone(), call.arguments[1].clone());
    // Beside an integer, text must be an integer, even in a division.
    let parsed = |operand: Value, other: usize| match operand.data_type {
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
        let changes_type = operation == Operation::Multiply && (is_neutral(&left) || is_neutral(&right));
        ([left, right], returns, is_exact && !changes_type)
    } else {
        let [left, right] = [left, right].map(|operand| cast(operand, &common, mode, call.context));
        ([left?, right?], if operation == Operation::Quotient { SparkType::Long } else { common }, true)
    };
    // DataFusion would fold constants that overflow, even in a branch that no row takes.
    let is_constant = operands.iter().all(|operand| !operand.expr.any_column_refs());
    let is_safe_divisor = operands[1].constant().is_some_and(|divisor| !is_zero(divisor));
    let [left, right] = operands.map(|operand| operand.expr);
    let native = match operation {
        Operation::Add => Some(Operator::Plus),
        Operation::Subtract => Some(Operator::Minus),
        Operation::Multiply => Some(Operator::Multiply),
        _ => None,
    };
    let arguments = |left, right| vec![left, right, lit(operation.symbol())];
    Ok(match native {
        _ if mode == CastMode::Try => kernels::TRY_ARITHMETIC.call(arguments(left, right), &returns),
        Some(operator) if is_native && !is_constant => binary_expr(left, operator, right),
        Some(_) => kernels::ARITHMETIC.call_strict(arguments(left, right), &returns),
        None if is_safe_divisor => kernels::ARITHMETIC.call(arguments(left, right), &returns),
        None => kernels::DIVISION.call(arguments(left, right), &returns),
    })
}

/// Returns the type in which an operation is done. Decimals keep their own precision and scale.
fn operand_type(call: &Call<'_>, operation: Operation) -> Result<SparkType> {
    let (left, right) = (&call.arguments[0].data_type, &call.arguments[1].data_type);
    let common = common_type(left, right, call.context).ok_or_else(|| different_operands(call))?;
    Ok(match (operation, &common) {
        (_, SparkType::Decimal { .. }) => common,
        (Operation::Quotient, SparkType::YearMonthInterval | SparkType::DayTimeInterval) => common,
        (Operation::Quotient, _) if common.is_integral() || common == SparkType::Null => SparkType::Long,
        (Operation::Quotient, _) => return Err(wrong_operands(call, "BIGINT\" or \"DECIMAL", &common)),
        (_, SparkType::Null) => SparkType::Double,
        _ if !common.is_numeric() => return Err(wrong_operands(call, "NUMERIC", &common)),
        (Operation::Divide, _) => SparkType::Double,
        _ => common,
    })
}

fn is_zero(value: &ScalarValue) -> bool {
    ScalarValue::new_zero(&value.data_type()).is_ok_and(|zero| zero == value.clone().normalize())
}

fn is_neutral(factor: &Value) -> bool {
    let is_one = |value: &ScalarValue| ScalarValue::new_one(&value.data_type()).is_ok_and(|one| one == *value);
    factor.constant().is_some_and(|value| is_zero(value) || is_one(value))
}

fn is_temporal(call: &Call<'_>) -> bool {
    call.arguments.iter().any(|operand| datetime::is_temporal(&operand.data_type))
}

fn negative(call: &mut Call<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    if call.name == "-" {
        call.shown = Some(format!("(- {})", call.arguments[0].name));
    }
    if is_temporal(call) {
        return datetime::arithmetic(call, "negative", CastMode::Ansi);
    }
    let number = call.number(0)?;
    Ok(kernels::NEGATIVE.call_strict(vec![number.expr], &number.data_type))
}

fn positive(call: &mut Call<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    call.shown = Some(format!("(+ {})", call.arguments[0].name));
    match call.arguments[0].data_type {
        SparkType::YearMonthInterval | SparkType::DayTimeInterval | SparkType::CalendarInterval => {
            Ok(call.arguments[0].expr.clone())
        }
        _ => Ok(call.number(0)?.expr),
    }
}

fn absolute(call: &mut Call<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    if is_temporal(call) {
        return datetime::arithmetic(call, "abs", CastMode::Ansi);
    }
    let number = call.number(0)?;
    Ok(kernels::ABSOLUTE.call_strict(vec![number.expr], &number.data_type))
}
