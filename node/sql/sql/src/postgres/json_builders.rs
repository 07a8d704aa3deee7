//! Expands the functions that build JSON into texts that are joined.
//!
//! ```text
//! before:  json_build_object('id', id)
//! after:   '{' || to_json('id'::TEXT) || ' : ' || __json_member(id) || '}'
//! ```
//!
//! JSON is a text here. So only its expression tells that an argument is a document, and no string.

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CaseWhen, DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, SetExpr,
};
use shoal_types::{Error, Result};

use crate::table_statement::cast;
use crate::tree;

pub(super) fn expand(expr: &mut Expr) -> Result<()> {
    let Expr::Function(call) = expr else { return Ok(()) };
    let (name, arguments) = (tree::function_name(call), tree::arguments(call));
    let pair = |pair: &[&Expr]| {
        let key = tree::call("to_json", [tree::call("__json_key", [cast(pair[0].clone(), DataType::Text)])]);
        joined(vec![key, tree::text(" : "), member(pair[1])])
    };
    let listed = |items: Vec<Expr>| items.into_iter().flat_map(|item| [tree::text(", "), item]).skip(1).collect();
    let (brackets, inner): (_, Vec<Expr>) = match (name.replace("jsonb", "json").as_str(), &arguments[..]) {
        ("json_build_object", _) if arguments.len() % 2 == 1 => {
            return Err(Error::invalid(
                format!("{name} takes keys and values in turn"),
                "write ('id', id, 'name', name)",
            ));
        }
        ("json_build_object", _) => (["{", "}"], listed(arguments.chunks(2).map(pair).collect())),
        ("json_build_array", _) => (["[", "]"], listed(arguments.iter().map(|it| member(it)).collect())),
        ("json_agg", [value]) => (["[", "]"], vec![gathered(call, member(value))]),
        ("json_object_agg", [_, _]) => (["{ ", " }"], vec![gathered(call, pair(&arguments))]),
        _ => return Ok(()),
    };
    let text = joined([vec![tree::text(brackets[0])], inner, vec![tree::text(brackets[1])]].concat());
    *expr = if name.starts_with("jsonb") { cast(text, DataType::JSONB) } else { text };
    Ok(())
}

fn joined(texts: Vec<Expr>) -> Expr {
    let all =
        tree::balanced(texts, |left, right| tree::nested(tree::binary(left, BinaryOperator::StringConcat, right)));
    all.unwrap_or_else(|| tree::text(""))
}

/// Keeps the order, the filter and the window of the call.
fn gathered(call: &Function, item: Expr) -> Expr {
    let mut call = Function { name: vec![Ident::new("string_agg")].into(), ..call.clone() };
    // A row that the filter leaves out may have no key.
    let item = match &call.filter {
        Some(filter) => {
            let conditions = vec![CaseWhen { condition: (**filter).clone(), result: item }];
            let (case_token, end_token) = (AttachedToken::empty(), AttachedToken::empty());
            Expr::Case { case_token, end_token, operand: None, conditions, else_result: None }
        }
        None => item,
    };
    if let FunctionArguments::List(list) = &mut call.args {
        list.args = [item, tree::text(", ")].map(|it| FunctionArg::Unnamed(FunctionArgExpr::Expr(it))).into();
    }
    Expr::Function(call)
}

fn member(value: &Expr) -> Expr {
    let prepared = || tree::call("__json_value", [value.clone()]);
    let json = match tree::without_parentheses(value) {
        _ if is_document(value) => value.clone(),
        Expr::Value(_) | Expr::Cast { .. } => tree::call("to_json", [prepared()]),
        _ => tree::call("__json_member", [prepared()]),
    };
    tree::call("coalesce", [json, tree::text("null")])
}

fn is_document(value: &Expr) -> bool {
    match tree::without_parentheses(value) {
        Expr::Cast { data_type, .. } => matches!(data_type, DataType::JSON | DataType::JSONB),
        Expr::BinaryOp { op, .. } => matches!(op, BinaryOperator::Arrow | BinaryOperator::HashArrow),
        Expr::Function(call) => match tree::function_name(call).replace("jsonb", "json").as_str() {
            "json_build_object" | "json_build_array" | "json_agg" | "json_object_agg" | "json_extract_path" => true,
            "to_json" | "row_to_json" => true,
            "coalesce" => tree::arguments(call).into_iter().any(is_document),
            _ => false,
        },
        Expr::Subquery(query) => matches!(&*query.body, SetExpr::Select(select)
            if select.projection.iter().filter_map(tree::expression_of).any(is_document)),
        _ => false,
    }
}
