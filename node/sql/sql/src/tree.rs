//! Builds nodes of SQL syntax trees.
//!
//! A rewrite never prints SQL to parse it again: the printer does not escape every text, so a value could
//! become syntax.

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, ExcludeSelectItem, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList,
    FunctionArguments, GroupByExpr, Ident, Join, JoinConstraint, JoinOperator, ObjectName, Parens, Query, Select,
    SelectFlavor, SelectItem, SetExpr, SetOperator, SetQuantifier, TableAlias, TableFactor, TableWithJoins, Value,
    Values, WildcardAdditionalOptions,
};

/// Builds a name that keeps its capitals.
pub(crate) fn quoted(name: impl Into<String>) -> Ident {
    Ident::with_quote('"', name)
}

pub(crate) fn text(text: impl Into<String>) -> Expr {
    Expr::value(Value::SingleQuotedString(text.into()))
}

pub(crate) fn number(number: impl std::fmt::Display) -> Expr {
    Expr::value(Value::Number(number.to_string(), false))
}

pub(crate) fn nested(expr: Expr) -> Expr {
    Expr::Nested(Box::new(expr))
}

pub(crate) fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) }
}

/// Joins terms by AND; no terms are true.
pub(crate) fn all(terms: impl IntoIterator<Item = Expr>) -> Expr {
    let joined = balanced(terms.into_iter().collect(), |left, right| binary(left, BinaryOperator::And, right));
    joined.unwrap_or_else(|| Expr::value(Value::Boolean(true)))
}

/// Joins terms by OR; no terms are false.
pub(crate) fn any(terms: impl IntoIterator<Item = Expr>) -> Expr {
    let joined = balanced(terms.into_iter().collect(), |left, right| binary(left, BinaryOperator::Or, right));
    joined.unwrap_or_else(|| Expr::value(Value::Boolean(false)))
}

/// Joins operands in their order, into a tree of logarithmic depth. `join` must be associative.
pub(crate) fn balanced<T>(mut operands: Vec<T>, join: impl Fn(T, T) -> T) -> Option<T> {
    while operands.len() > 1 {
        let mut rest = std::mem::take(&mut operands).into_iter();
        while let Some(left) = rest.next() {
            operands.push(match rest.next() {
                Some(right) => join(left, right),
                None => left,
            });
        }
    }
    operands.pop()
}

/// Moves an expression out of its place.
pub(crate) fn take(expr: &mut Expr) -> Expr {
    std::mem::replace(expr, Expr::value(Value::Null))
}

/// Moves a table out of its place.
pub(crate) fn take_table(factor: &mut TableFactor) -> TableFactor {
    std::mem::replace(factor, table(quoted("")))
}

/// Moves the body out of a query.
pub(crate) fn take_body(query: &mut Query) -> SetExpr {
    std::mem::replace(&mut query.body, values(Vec::new()))
}

pub(crate) fn without_parentheses(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

/// Returns the name of a called function in lowercase.
pub(crate) fn function_name(call: &Function) -> String {
    call.name.0.last().and_then(|part| part.as_ident()).map(|name| name.value.to_lowercase()).unwrap_or_default()
}

/// Returns the unnamed arguments of a call.
pub(crate) fn arguments(call: &Function) -> Vec<&Expr> {
    match &call.args {
        FunctionArguments::List(list) => unnamed(&list.args),
        _ => Vec::new(),
    }
}

pub(crate) fn unnamed(arguments: &[FunctionArg]) -> Vec<&Expr> {
    let exprs = arguments.iter().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    exprs.collect()
}

pub(crate) fn push_argument(call: &mut Function, argument: Expr) {
    if let FunctionArguments::List(list) = &mut call.args {
        list.args.push(FunctionArg::Unnamed(FunctionArgExpr::Expr(argument)));
    }
}

/// Returns the ON, USING or NATURAL of a kind of join that needs one.
pub(crate) fn constraint(join: &Join) -> Option<&JoinConstraint> {
    use JoinOperator as J;
    match &join.join_operator {
        J::Join(on) | J::Inner(on) | J::Left(on) | J::LeftOuter(on) | J::Right(on) | J::RightOuter(on) => Some(on),
        J::FullOuter(on) | J::Semi(on) | J::LeftSemi(on) | J::RightSemi(on) => Some(on),
        J::Anti(on) | J::LeftAnti(on) | J::RightAnti(on) => Some(on),
        _ => None,
    }
}

/// Returns the expression of a select item that is one column.
pub(crate) fn expression_of(item: &SelectItem) -> Option<&Expr> {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

/// Builds `expr AS "name"`.
pub(crate) fn named(expr: Expr, name: impl Into<String>) -> SelectItem {
    SelectItem::ExprWithAlias { expr, alias: quoted(name) }
}

/// Builds `*`, or `* EXCLUDE (…)`.
pub(crate) fn wildcard(excluded: impl IntoIterator<Item = Ident>) -> SelectItem {
    let names: Vec<ObjectName> = excluded.into_iter().map(|name| ObjectName::from(vec![name])).collect();
    let opt_exclude = (!names.is_empty()).then_some(ExcludeSelectItem::Multiple(names));
    SelectItem::Wildcard(WildcardAdditionalOptions { opt_exclude, ..WildcardAdditionalOptions::default() })
}

pub(crate) fn select(projection: Vec<SelectItem>, from: Option<TableFactor>) -> Select {
    Select {
        select_token: AttachedToken::empty(),
        optimizer_hints: Vec::new(),
        distinct: None,
        select_modifiers: None,
        top: None,
        top_before_distinct: false,
        projection,
        exclude: None,
        into: None,
        from: from.into_iter().map(|relation| TableWithJoins { relation, joins: Vec::new() }).collect(),
        lateral_views: Vec::new(),
        prewhere: None,
        selection: None,
        connect_by: Vec::new(),
        group_by: GroupByExpr::Expressions(Vec::new(), Vec::new()),
        cluster_by: Vec::new(),
        distribute_by: Vec::new(),
        sort_by: Vec::new(),
        having: None,
        named_window: Vec::new(),
        qualify: None,
        window_before_qualify: false,
        value_table_mode: None,
        flavor: SelectFlavor::Standard,
    }
}

pub(crate) fn values(rows: Vec<Vec<Expr>>) -> SetExpr {
    let row =
        |content| Parens { opening_token: AttachedToken::empty(), content, closing_token: AttachedToken::empty() };
    SetExpr::Values(Values { explicit_row: false, value_keyword: false, rows: rows.into_iter().map(row).collect() })
}

pub(crate) fn union(left: SetExpr, set_quantifier: SetQuantifier, right: SetExpr) -> SetExpr {
    SetExpr::SetOperation { left: Box::new(left), op: SetOperator::Union, set_quantifier, right: Box::new(right) }
}

pub(crate) fn query(body: SetExpr) -> Query {
    Query {
        with: None,
        body: Box::new(body),
        order_by: None,
        limit_clause: None,
        fetch: None,
        locks: Vec::new(),
        for_clause: None,
        settings: None,
        format_clause: None,
        pipe_operators: Vec::new(),
    }
}

pub(crate) fn query_of(select: Select) -> Query {
    query(SetExpr::Select(Box::new(select)))
}

pub(crate) fn alias(name: impl Into<String>) -> TableAlias {
    TableAlias { explicit: true, name: quoted(name), columns: Vec::new(), at: None }
}

/// Builds a subquery in FROM.
pub(crate) fn derived(subquery: Query, alias: Option<TableAlias>) -> TableFactor {
    TableFactor::Derived { lateral: false, subquery: Box::new(subquery), alias, sample: None }
}

pub(crate) fn table(name: Ident) -> TableFactor {
    TableFactor::Table {
        name: ObjectName::from(vec![name]),
        alias: None,
        args: None,
        with_hints: Vec::new(),
        version: None,
        with_ordinality: false,
        partitions: Vec::new(),
        json_path: None,
        sample: None,
        index_hints: Vec::new(),
    }
}

/// Builds the syntax tree of a function call.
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
