//! Balances long chains of `AND`, `OR` and `UNION`, as programs generate them.
//!
//! ```text
//! before:  ((a OR b) OR c) OR d
//! after:   (a OR b) OR (c OR d)
//! ```
//!
//! The parser gives a chain one level for each operand, and most steps of planning recurse. Operands keep
//! their order and get no parentheses, so the tree prints as before and columns keep their names. `+` and `||`
//! stay as they are: they are not associative for floats and lists.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Query, SetExpr, SetOperator, SetQuantifier, UnaryOperator, Value,
};

use crate::tree;

/// Chains with fewer operators stay as they were written.
const LONG: usize = 32;

/// Balances the chain of `AND` or `OR` whose last operator is `expr`.
pub(crate) fn balance_condition(expr: &mut Expr) {
    let Expr::BinaryOp { op: chained @ (BinaryOperator::And | BinaryOperator::Or), .. } = expr else { return };
    let chained = chained.clone();
    let spine = std::iter::successors(Some(&*expr), |expr| match expr {
        Expr::BinaryOp { left, op, .. } if *op == chained => Some(left.as_ref()),
        _ => None,
    });
    if spine.take(LONG).count() < LONG {
        return;
    }
    let (mut operands, mut rest) = (Vec::new(), tree::take(expr));
    let first = loop {
        match rest {
            Expr::BinaryOp { left, op, right } if op == chained => {
                operands.push(*right);
                rest = *left;
            }
            first => break first,
        }
    };
    let operands = std::iter::once(first).chain(operands.into_iter().rev());
    *expr = if chained == BinaryOperator::And { tree::all(operands) } else { tree::any(operands) };
}

/// Balances each run of equal unions in the body of a query.
pub(crate) fn balance_unions(query: &mut Query) {
    // The last operator stays on top: it parts the first rows of a recursive query from its step.
    let SetExpr::SetOperation { left: chain, .. } = query.body.as_mut() else { return };
    let (mut steps, mut rest) = (Vec::new(), std::mem::replace(chain.as_mut(), tree::values(Vec::new())));
    let mut joined = loop {
        match rest {
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                steps.push((op, set_quantifier, right));
                rest = *left;
            }
            first => break first,
        }
    };
    while let Some(&(op, set_quantifier, _)) = steps.last() {
        let length = steps.iter().rev().take_while(|step| (step.0, step.1) == (op, set_quantifier)).count();
        let mut run: Vec<SetExpr> = steps.drain(steps.len() - length..).rev().map(|step| *step.2).collect();
        let join =
            |left, right| SetExpr::SetOperation { left: Box::new(left), op, set_quantifier, right: Box::new(right) };
        if op == SetOperator::Union && length >= LONG {
            if matches!(set_quantifier, SetQuantifier::All | SetQuantifier::Distinct | SetQuantifier::None) {
                run = gather_constant_rows(run);
            }
            run = tree::balanced(run, join).into_iter().collect();
        }
        joined = run.into_iter().fold(joined, join);
    }
    **chain = joined;
}

/// The type of a literal.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LiteralType {
    Null,
    Boolean,
    Integer,
    Float,
    Text,
}

/// Turns neighbours like `SELECT 1, 'a'` into one `VALUES`, which is one operator and one task.
///
/// `VALUES` unifies types by other rules than `UNION`, so only rows of the same types are gathered.
fn gather_constant_rows(branches: Vec<SetExpr>) -> Vec<SetExpr> {
    let (mut gathered, mut rows, mut types) = (Vec::new(), Vec::new(), Vec::new());
    for branch in branches {
        let row = constant_row(&branch);
        let fits = row.as_ref().is_some_and(|(_, its)| {
            let agree =
                |(one, other): (&LiteralType, &LiteralType)| one == other || [one, other].contains(&&LiteralType::Null);
            its.len() == types.len() && its.iter().zip(&types).all(agree)
        });
        if !fits && !rows.is_empty() {
            gathered.push(tree::values(std::mem::take(&mut rows)));
        }
        let Some((row, its)) = row else {
            gathered.push(branch);
            continue;
        };
        if rows.is_empty() {
            types = its;
        } else {
            types
                .iter_mut()
                .zip(its)
                .filter(|(_, its)| *its != LiteralType::Null)
                .for_each(|(known, its)| *known = its);
        }
        rows.push(row);
    }
    gathered.extend((!rows.is_empty()).then(|| tree::values(rows)));
    gathered
}

/// Returns the values of a SELECT that has literals and no other clause.
fn constant_row(branch: &SetExpr) -> Option<(Vec<Expr>, Vec<LiteralType>)> {
    let select = branch.as_select().filter(|select| !select.projection.is_empty())?;
    let row: Vec<&Expr> = select.projection.iter().map(tree::expression_of).collect::<Option<_>>()?;
    let types = row.iter().map(|expr| literal(expr)).collect::<Option<_>>()?;
    (*select == tree::select(select.projection.clone(), None)).then(|| (row.into_iter().cloned().collect(), types))
}

fn literal(expr: &Expr) -> Option<LiteralType> {
    let expr = if let Expr::UnaryOp { op: UnaryOperator::Minus, expr } = expr { expr.as_ref() } else { expr };
    let Expr::Value(value) = expr else { return None };
    match &value.value {
        Value::Null => Some(LiteralType::Null),
        Value::Boolean(_) => Some(LiteralType::Boolean),
        Value::Number(digits, _) if digits.parse::<i64>().is_ok() => Some(LiteralType::Integer),
        Value::Number(digits, _) if digits.contains('.') => Some(LiteralType::Float),
        Value::SingleQuotedString(_) => Some(LiteralType::Text),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use crate::parse;

    proptest::proptest! {
        #![proptest_config(proptest::test_runner::Config {
            cases: 32,
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..Default::default()
        })]

        #[test]
        fn a_balanced_chain_prints_as_it_was_written(runs in proptest::collection::vec((0..4_usize, 1..80_usize), 1..4)) {
            let chain = |operators: [&str; 4], operand: &str| {
                let each = runs.iter().flat_map(|(which, length)| std::iter::repeat_n(operators[*which], *length));
                each.enumerate().fold(operand.to_owned(), |sql, (at, operator)| format!("{sql} {operator} {operand}{at}"))
            };
            let condition = format!("SELECT {}", chain(["AND", "OR", "+", "OR"], "x"));
            for sql in [condition, chain(["UNION ALL", "UNION", "EXCEPT", "UNION ALL BY NAME"], "SELECT x")] {
                proptest::prop_assert_eq!(parse(&sql).unwrap().statement.to_string(), sql);
            }
        }
    }
}
