//! Rewrites the syntax of other dialects into syntax that DataFusion plans correctly.

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident, ObjectName,
};
use shoal_types::Result;

use super::{clauses, functions, twins, zone_calls};

/// Puts a statement into words that DataFusion's planner takes as they are
/// meant, or refuses what it would overlook.
pub(crate) fn reworded(statement: &mut Statement) -> Result<()> {
    functions::reworded(statement)?;
    clauses::reworded(statement)?;
    zone_calls::reworded(statement);
    twins::reworded(statement);
    Ok(())
}

/// A call as a statement writes it.
pub(crate) fn call<const N: usize>(name: &str, args: [Expr; N]) -> Expr {
    let args = args.into_iter().map(|arg| FunctionArg::Unnamed(FunctionArgExpr::Expr(arg))).collect();
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList { duplicate_treatment: None, args, clauses: vec![] }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: vec![],
    })
}
