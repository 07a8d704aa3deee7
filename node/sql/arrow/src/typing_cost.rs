//! Estimates how often DataFusion visits the parts of an expression to find its type.
//!
//! It asks each result of a `CASE` and the body of a lambda twice, for its type and for whether it can be NULL. It
//! asks a condition again for each of its levels. Nested, these multiply: `CASE WHEN a THEN abs(CASE WHEN b THEN …`
//! takes hours at 30 levels.
//!
//! A *typing barrier* ends the second question: `CASE 0 WHEN 1 THEN NULL ELSE x END` has the value of `x`, and can
//! plainly be NULL. Syntax trees and plans get barriers by this one estimate.

/// An expression whose parts are visited more often gets a barrier.
const VISITS_MAX: u32 = 32;

/// The visits of the part of an expression that gets the most.
#[derive(Debug, Clone, Copy)]
pub struct TypingCost {
    /// To find the type of the expression, and whether it can be NULL.
    as_value: u32,
    /// To find whether it can be true.
    as_condition: u32,
    is_case: bool,
}

impl TypingCost {
    /// Returns the cost of an operator or a call. Without operands it is that of a column.
    pub fn of_operator(operands: impl IntoIterator<Item = Self>) -> Self {
        let most = |(value, condition): (u32, u32), it: Self| (value.max(it.as_value), condition.max(it.as_condition));
        let (as_value, below) = operands.into_iter().fold((1, 0), most);
        Self { as_value, as_condition: as_value.saturating_add(below), is_case: false }
    }

    /// Returns the cost of a `CASE`, or of a lambda whose body is the one result.
    pub fn of_case(conditions: impl IntoIterator<Item = Self>, results: impl IntoIterator<Item = Self>) -> Self {
        let results = results.into_iter().map(|it| it.as_value.saturating_mul(if it.is_case { 1 } else { 2 }));
        let visits = results.chain(conditions.into_iter().map(|it| it.as_condition)).max().unwrap_or(1);
        Self { as_value: visits, as_condition: visits, is_case: true }
    }

    /// Returns the cost of a `CASE` from those of its parts, in the order in which they are written.
    pub fn of_case_parts(parts: &[Self], has_operand: bool) -> Self {
        let arms = parts.get(usize::from(has_operand)..).unwrap_or_default().chunks(2);
        Self::of_case(
            arms.clone().filter(|arm| arm.len() == 2).map(|arm| arm[0]),
            arms.filter_map(<[_]>::last).copied(),
        )
    }

    /// Whether a `CASE` or the body of a lambda with this cost needs a barrier around it.
    pub fn needs_barrier(self) -> bool {
        self.as_value > VISITS_MAX
    }
}
