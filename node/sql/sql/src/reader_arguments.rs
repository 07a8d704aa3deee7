//! Folds the constants that variables and macros leave among the arguments of a table function.
//!
//! ```text
//! before:  read_csv(('2026' || '/') || CAST(7 AS BIGINT) || '.csv')
//! after:   read_csv('2026/7.csv')
//! ```

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{BinaryOperator, DataType, Expr, TableFactor, Value, VisitorMut};
use shoal_arrow::table_kind::TableKind;
use shoal_types::{Error, Result};

use crate::tree;
use crate::walk::{any_expression, rewrite_expressions, walk};

pub(crate) fn fold_arguments(table: &mut TableFactor) {
    let TableFactor::Table { args: Some(call), .. } = table else { return };
    rewrite_expressions(&mut call.args, |expr| match expr {
        Expr::Nested(inner) if matches!(**inner, Expr::Value(_) | Expr::Array(_) | Expr::Dictionary(_)) => {
            *expr = tree::take(inner)
        }
        Expr::Cast { expr: inner, data_type: DataType::BigInt(None), .. } if integer(inner).is_some() => {
            *expr = tree::take(inner)
        }
        Expr::Cast { expr: inner, data_type: DataType::Varchar(None), .. } => {
            if let Some(text) = text(inner) {
                *expr = tree::text(text);
            }
        }
        Expr::BinaryOp { left, op: BinaryOperator::StringConcat, right } => {
            if let Some((left, right)) = text(left).zip(text(right)) {
                *expr = tree::text(left + &right);
            }
        }
        _ => {}
    });
}

/// Removes each reader whose files are still a call, so that the other tables of a query can be listed.
pub(crate) fn forget_unknown_files(statement: &mut Statement) -> Result<()> {
    let Statement::Statement(statement) = statement else { return Ok(()) };
    walk(statement, &mut UnknownFiles)
}

struct UnknownFiles;

impl VisitorMut for UnknownFiles {
    type Break = Error;

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        if let TableFactor::Table { name, args: Some(call), .. } = table
            && TableKind::of_function(&name.to_string().to_ascii_lowercase()).is_some()
            && call.args.first().is_some_and(|files| any_expression(files, |part| matches!(part, Expr::Function(_))))
        {
            *table = tree::derived(tree::query(tree::values(Vec::new())), None);
        }
        ControlFlow::Continue(())
    }
}

fn integer(expr: &Expr) -> Option<i64> {
    let Expr::Value(constant) = expr else { return None };
    if let Value::Number(digits, _) = &constant.value { digits.parse().ok() } else { None }
}

fn text(expr: &Expr) -> Option<String> {
    let Expr::Value(constant) = expr else { return None };
    match &constant.value {
        Value::SingleQuotedString(text) => Some(text.clone()),
        _ => integer(expr).map(|number| number.to_string()),
    }
}
