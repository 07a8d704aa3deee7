//! Makes a DECIMAL of a literal with a point that meets one. Elsewhere such a literal is a DOUBLE.
//!
//! ```text
//! before:  price * (Int64(1) + Float64(0.19))             weight * Float64(0.19)
//! after:   price * (Int64(1) + Decimal128(0.19, 2, 2))    weight * Float64(0.19)
//! ```
//!
//! It happens while the expression is planned, so every node above it sees the final type.

use std::collections::HashMap;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use shoal_arrow::function_names::{CHOOSING_FUNCTIONS, WITH_LITERALS};

use crate::decimal_divide::{divide, quotient};
use crate::expressions::compared_operands;

/// Plans the operator [`WITH_LITERALS`].
#[derive(Debug)]
pub(crate) struct DecimalLiteralPlanner;

impl ExprPlanner for DecimalLiteralPlanner {
    fn plan_binary_op(&self, expr: RawBinaryExpr, schema: &DFSchema) -> DfResult<PlannerResult<RawBinaryExpr>> {
        if !matches!(&expr.op, BinaryOperator::Custom(name) if name == WITH_LITERALS) {
            return Ok(PlannerResult::Original(expr));
        }
        Ok(PlannerResult::Planned(with_decimal_literals(expr.left, &expr.right, schema)))
    }
}

/// Converts the literals of an expression that meet a decimal. `digits` has them as they are written.
pub(crate) fn with_decimal_literals(expr: Expr, digits: &Expr, schema: &DFSchema) -> Expr {
    let texts = digits.as_literal().and_then(|texts| texts.try_as_str()?).unwrap_or_default();
    if texts.is_empty() {
        return expr;
    }
    let written = texts.split(' ').filter_map(|text| Some((text.parse::<f64>().ok()?.to_bits(), text))).collect();
    let mut exact = expr.clone();
    Literals { written, schema }.settle(&mut exact);
    // A product may have more digits after the point than a DECIMAL holds.
    if exact.get_type(schema).is_ok() { exact } else { expr }
}

/// What an operand is. Operands that meet are together the greatest of their kinds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NumberKind {
    /// A whole number, or NULL.
    Integer,
    /// A DOUBLE only because of its literals.
    Literal,
    Decimal,
    Other,
}

struct Literals<'a> {
    /// The literals without an exponent, by the bits of their DOUBLE.
    written: HashMap<u64, &'a str>,
    schema: &'a DFSchema,
}

impl Literals<'_> {
    /// Converts the literals within an expression that meet a decimal there.
    fn settle(&self, expr: &mut Expr) -> NumberKind {
        let compared = compared_operands(expr);
        let is_comparison = !compared.is_empty();
        self.meet(compared);
        match expr {
            Expr::Case(case) if case.expr.is_none() => {
                case.when_then_expr.iter_mut().for_each(|(condition, _)| _ = self.settle(condition));
            }
            Expr::Case(_) => {}
            _ if is_comparison => return NumberKind::Other,
            Expr::Literal(ScalarValue::Float64(Some(value)), _) if self.decimal(*value).is_some() => {
                return NumberKind::Literal;
            }
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Divide, right }) => {
                return match self.meet(vec![left.as_mut(), right.as_mut()]) {
                    NumberKind::Integer => NumberKind::Integer,
                    NumberKind::Decimal => {
                        *expr = divide(std::mem::take(left.as_mut()), std::mem::take(right.as_mut()));
                        NumberKind::Other
                    }
                    NumberKind::Literal | NumberKind::Other => NumberKind::Other,
                };
            }
            Expr::ScalarFunction(call) if call.name() == quotient().name() => {
                self.meet(call.args.iter_mut().collect());
            }
            _ => {}
        }
        let operands = operands(expr);
        if !operands.is_empty() {
            return self.meet(operands);
        }
        match expr.get_type(self.schema) {
            Ok(of) if of.is_decimal() => NumberKind::Decimal,
            Ok(of) if of.is_integer() || of == DataType::Null => NumberKind::Integer,
            _ => NumberKind::Other,
        }
    }

    fn meet(&self, mut operands: Vec<&mut Expr>) -> NumberKind {
        let kinds: Vec<NumberKind> = operands.iter_mut().map(|operand| self.settle(operand)).collect();
        let together = kinds.iter().copied().max().unwrap_or(NumberKind::Other);
        for (operand, kind) in operands.into_iter().zip(kinds) {
            if (kind, together) == (NumberKind::Literal, NumberKind::Decimal) {
                self.convert(operand);
            }
        }
        together
    }

    fn convert(&self, expr: &mut Expr) {
        if let Expr::Literal(ScalarValue::Float64(Some(value)), _) = expr
            && let Some(decimal) = self.decimal(*value)
        {
            *expr = lit(decimal);
        }
        operands(expr).into_iter().for_each(|operand| self.convert(operand));
    }

    fn decimal(&self, value: f64) -> Option<ScalarValue> {
        let (whole, fraction) = self.written.get(&value.abs().to_bits())?.split_once('.')?;
        let digits = u8::try_from(whole.trim_start_matches('0').len() + fraction.len()).ok()?;
        let unscaled =
            format!("{whole}{fraction}").parse::<i128>().ok().filter(|_| digits <= DECIMAL128_MAX_PRECISION)?;
        let signed = if value.is_sign_negative() { -unscaled } else { unscaled };
        Some(ScalarValue::Decimal128(Some(signed), digits.max(1), i8::try_from(fraction.len()).ok()?))
    }
}

/// Returns the operands whose types decide that of an expression.
fn operands(expr: &mut Expr) -> Vec<&mut Expr> {
    use Operator::{Minus, Modulo, Multiply, Plus};
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: Plus | Minus | Multiply | Modulo, right }) => {
            vec![left.as_mut(), right.as_mut()]
        }
        Expr::Negative(operand) => vec![operand.as_mut()],
        Expr::Case(case) => {
            let results = case.when_then_expr.iter_mut().map(|(_, result)| result.as_mut());
            results.chain(case.else_expr.as_deref_mut()).collect()
        }
        Expr::ScalarFunction(call) if CHOOSING_FUNCTIONS.contains(&call.name()) => call.args.iter_mut().collect(),
        _ => Vec::new(),
    }
}
