//! Builds the nodes of the queries of table statements.

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CaseWhen, CastKind, DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList,
    FunctionArguments, GroupByExpr, Ident, ObjectName, Query, Select, SelectItem, SetExpr, TableAlias, TableFactor,
    TableFunctionArgs, TableWithJoins, Value, With,
};

use crate::tree;
pub(super) use crate::tree::{named, number, quoted};

/// `SELECT projection FROM from WHERE selection GROUP BY group_by`.
pub(crate) fn select(
    projection: Vec<SelectItem>,
    from: Vec<TableWithJoins>,
    selection: Option<Expr>,
    group_by: Vec<Expr>,
) -> Box<Query> {
    let group_by = GroupByExpr::Expressions(group_by, Vec::new());
    Box::new(tree::query_of(Select { from, selection, group_by, ..tree::select(projection, None) }))
}

/// Puts a query under a WITH clause.
pub(super) fn under(with: Option<&With>, inner: Box<Query>) -> Box<Query> {
    let Some(with) = with else { return inner };
    let mut outer = if inner.with.is_none() { inner } else { Box::new(tree::query(SetExpr::Query(inner))) };
    outer.with = Some(with.clone());
    outer
}

/// `SELECT *, more FROM relation`.
pub(super) fn all_of(relation: TableFactor, more: Option<SelectItem>) -> Box<Query> {
    let projection = [SelectItem::Wildcard(Default::default())].into_iter().chain(more).collect();
    select(projection, vec![alone(relation)], None, Vec::new())
}

pub(super) fn alone(relation: TableFactor) -> TableWithJoins {
    TableWithJoins { relation, joins: Vec::new() }
}

pub(crate) fn table(
    table_name: ObjectName,
    arguments: Option<Vec<FunctionArg>>,
    given: Option<TableAlias>,
) -> TableFactor {
    let mut table = tree::table(quoted(""));
    if let TableFactor::Table { name, args, alias, .. } = &mut table {
        (*name, *args, *alias) = (table_name, arguments.map(|args| TableFunctionArgs { args, settings: None }), given);
    }
    table
}

pub(crate) fn derived_table(subquery: Box<Query>, alias: TableAlias) -> TableFactor {
    TableFactor::Derived { lateral: false, subquery, alias: Some(alias), sample: None }
}

pub(crate) fn alias(name: Ident) -> TableAlias {
    TableAlias { explicit: true, name, columns: Vec::new(), at: None }
}

pub(super) fn column(table: &Ident, name: &str) -> Expr {
    Expr::CompoundIdentifier(vec![table.clone(), quoted(name)])
}

pub(crate) fn text(value: Option<&str>) -> Expr {
    Expr::value(value.map_or(Value::Null, |value| Value::SingleQuotedString(value.to_owned())))
}

pub(crate) fn cast(expr: Expr, data_type: DataType) -> Expr {
    Expr::Cast { kind: CastKind::Cast, expr: Box::new(expr), data_type, format: None }
}

pub(super) fn argument(expr: Expr) -> FunctionArg {
    FunctionArg::Unnamed(FunctionArgExpr::Expr(expr))
}

pub(crate) fn call(function: &str, args: Vec<Expr>) -> Expr {
    let args = args.into_iter().map(argument).collect();
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(function)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList { duplicate_treatment: None, args, clauses: Vec::new() }),
        within_group: Vec::new(),
        filter: None,
        null_treatment: None,
        over: None,
    })
}

pub(super) fn and(left: Expr, right: Expr) -> Expr {
    let nested = |expr| Box::new(Expr::Nested(Box::new(expr)));
    Expr::BinaryOp { left: nested(left), op: BinaryOperator::And, right: nested(right) }
}

/// `CASE operand WHEN … THEN … ELSE otherwise END`, or just `otherwise` if there are no arms.
pub(super) fn case(operand: Option<Expr>, arms: Vec<(Expr, Expr)>, otherwise: Expr) -> Expr {
    if arms.is_empty() {
        return otherwise;
    }
    Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: operand.map(Box::new),
        conditions: arms.into_iter().map(|(condition, result)| CaseWhen { condition, result }).collect(),
        else_result: Some(Box::new(otherwise)),
    }
}
