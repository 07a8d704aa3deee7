//! Looks into expressions before they are resolved.

use shoal_spark_functions::{FunctionKind, function};
use shoal_spark_plan::{Expression, Literal};

/// One part of the name of an attribute.
#[derive(Debug, Clone)]
pub(crate) struct NamePart {
    pub name: String,
    pub plan_id: Option<i64>,
    pub is_qualified: bool,
}

/// Returns all names that may be those of columns. Subqueries are left out.
pub(crate) fn mentions<'e>(expressions: impl IntoIterator<Item = &'e Expression>) -> Vec<NamePart> {
    let (mut found, mut pending) = (Vec::new(), Vec::from_iter(expressions));
    while let Some(expression) = pending.pop() {
        if let Expression::Attribute { name, plan_id } = expression {
            let mention =
                |(at, part): (usize, &String)| NamePart { name: part.clone(), plan_id: *plan_id, is_qualified: at > 0 };
            found.extend(name.iter().enumerate().map(mention));
        }
        expression.push_children(&mut pending);
    }
    found
}

/// Whether an expression calls an aggregate function, also over a window.
pub(crate) fn calls_aggregate(expression: &Expression) -> bool {
    let mut pending = vec![expression];
    while let Some(expression) = pending.pop() {
        if let Expression::Function { name, .. } = expression
            && (kind_of(expression) == Some(FunctionKind::Aggregate) || name == "grouping" || name == "grouping_id")
        {
            return true;
        }
        expression.push_children(&mut pending);
    }
    false
}

/// Returns the kind of function that an expression is a call of.
pub(crate) fn kind_of(expression: &Expression) -> Option<FunctionKind> {
    let Expression::Function { name, .. } = expression else { return None };
    function(name).map(|function| function.kind)
}

pub(crate) fn without_alias(mut expression: &Expression) -> &Expression {
    while let Expression::Alias { child, .. } = expression {
        expression = child;
    }
    expression
}

/// Returns the position that a key of `GROUP BY` or `ORDER BY` stands for, counted from 1.
pub(crate) fn ordinal(expression: &Expression) -> Option<i32> {
    match expression {
        Expression::Literal(Literal::Integer(position)) => Some(*position),
        _ => None,
    }
}

/// Returns the element at a position that is counted from 1.
pub(crate) fn at_ordinal<T>(mut elements: impl Iterator<Item = T>, position: i32) -> Option<T> {
    elements.nth(usize::try_from(position).ok()?.checked_sub(1)?)
}
