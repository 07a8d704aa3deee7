//! Follows structs and lists through expressions, so that `u.*` and `unnest(u)` can name their columns.
//!
//! ```text
//! before:  SELECT items[1].sku, items[1].* FROM t
//! after:   SELECT items[1]['sku'], get_field(items[1], 'sku') AS sku, get_field(items[1], 'n') AS n FROM t
//! ```

use arrow::datatypes::{DataType, Field};
use datafusion::sql::sqlparser::ast::{self, AccessExpr, ArrayElemTypeDef, Expr, Ident, Subscript};

use super::scope::{self, Relation, Scope, WildcardColumn};
use crate::macros::PythonFunction;
use crate::tree;
use crate::tree::call;

/// Parts `t.items[1].sku` into the name `t.items` and subscripts, the only form that DataFusion plans.
pub(crate) fn normalize_access(root: &mut Expr, chain: &mut Vec<AccessExpr>) {
    if let Expr::Identifier(first) = root {
        let mut parts = vec![first.clone()];
        parts.extend(chain.iter().map_while(|access| match access {
            AccessExpr::Dot(Expr::Identifier(name)) => Some(name.clone()),
            _ => None,
        }));
        if parts.len() > 1 {
            chain.drain(..parts.len() - 1);
            *root = Expr::CompoundIdentifier(parts);
        }
    }
    for access in chain {
        if let AccessExpr::Dot(Expr::Identifier(name)) = access {
            *access = field_access(name);
        }
    }
}

pub(super) fn field_access(name: &Ident) -> AccessExpr {
    AccessExpr::Subscript(Subscript::Index { index: tree::text(&name.value) })
}

/// Lists the fields of a struct as columns; `None` unless `expr` is known to be a struct.
pub(super) fn fields_of(scopes: &[Scope], expr: &Expr) -> Option<Vec<WildcardColumn>> {
    let DataType::Struct(fields) = type_of(scopes, expr)? else { return None };
    let column = |name: &String| WildcardColumn {
        table: Vec::new(),
        name: name.clone(),
        meant: call("get_field", [expr.clone(), tree::text(name)]),
    };
    Some(fields.iter().map(|field| column(field.name())).collect())
}

/// Returns the type of an expression that passes on a column or a part of it, or that builds a struct or list.
/// A part whose type is unknown has the type of NULL.
pub(super) fn type_of(scopes: &[Scope], expr: &Expr) -> Option<DataType> {
    let member = |name: &str, value: &Expr| Field::new(name, type_of(scopes, value).unwrap_or(DataType::Null), true);
    let list_of = |element: &Expr| Some(DataType::new_list(type_of(scopes, element)?, true));
    match tree::without_parentheses(expr) {
        Expr::Identifier(name) => type_of_name(scopes, std::slice::from_ref(name)),
        Expr::CompoundIdentifier(parts) => type_of_name(scopes, parts),
        Expr::CompoundFieldAccess { root, access_chain } => {
            let (mut root, mut chain) = (root.as_ref().clone(), access_chain.clone());
            normalize_access(&mut root, &mut chain);
            chain.iter().try_fold(type_of(scopes, &root)?, |whole, access| match access {
                AccessExpr::Subscript(Subscript::Index { index }) => part(&whole, text_of(index).as_deref()),
                AccessExpr::Subscript(Subscript::Slice { .. }) => Some(whole),
                AccessExpr::Dot(_) => None,
            })
        }
        Expr::Dictionary(fields) => {
            Some(DataType::Struct(fields.iter().map(|field| member(&field.key.value, &field.value)).collect()))
        }
        Expr::Array(list) => list.elem.iter().find_map(list_of),
        Expr::Function(call) => match (tree::function_name(call).as_str(), &tree::arguments(call)[..]) {
            ("unnest" | "unnest_outer", [list]) => part(&type_of(scopes, list)?, None),
            ("get_field", [whole, name]) => part(&type_of(scopes, whole)?, text_of(name).as_deref()),
            ("named_struct", pairs) => {
                let fields = pairs.chunks(2).map(|pair| Some(member(&text_of(pair[0])?, pair.get(1)?)));
                Some(DataType::Struct(fields.collect::<Option<Vec<_>>>()?.into()))
            }
            (name, [Expr::Cast { data_type, .. }, ..]) if name.starts_with(PythonFunction::MARKER) => {
                Some(shape_of(data_type))
            }
            ("array_agg" | "make_array", elements) => elements.iter().copied().find_map(list_of),
            ("first_value" | "last_value" | "any_value" | "lag" | "lead", [first, ..]) => type_of(scopes, first),
            _ => None,
        },
        _ => None,
    }
}

/// Returns the structs and lists of a declared type.
fn shape_of(declared: &ast::DataType) -> DataType {
    match declared {
        ast::DataType::Array(ArrayElemTypeDef::SquareBracket(item, _) | ArrayElemTypeDef::AngleBracket(item)) => {
            DataType::new_list(shape_of(item), true)
        }
        ast::DataType::Struct(fields, _) => {
            let field = |it: &ast::StructField| {
                Some(Field::new(super::normalize_name(it.field_name.as_ref()?), shape_of(&it.field_type), true))
            };
            fields
                .iter()
                .map(field)
                .collect::<Option<Vec<_>>>()
                .map_or(DataType::Null, |it| DataType::Struct(it.into()))
        }
        _ => DataType::Null,
    }
}

fn text_of(expr: &Expr) -> Option<String> {
    if let Expr::Value(value) = expr { value.value.clone().into_string() } else { None }
}

/// Returns the type of `table.column.field…`, where the table and the fields are optional.
fn type_of_name(scopes: &[Scope], parts: &[Ident]) -> Option<DataType> {
    for scope in scopes.iter().rev() {
        for skipped in (0..parts.len()).rev() {
            let (table, name, fields) = (&parts[..skipped], &parts[skipped], &parts[skipped + 1..]);
            let tables = scope.relations.iter().filter(|relation: &&Relation| relation.is_called(table));
            let columns = tables.flat_map(|table| &table.columns).filter(|column| scope::matches(name, &column.name));
            if let Some(column) = columns.min_by_key(|column| column.name != name.value) {
                return fields
                    .iter()
                    .try_fold(column.data_type.clone()?, |whole, field| part(&whole, Some(&field.value)));
            }
        }
    }
    None
}

/// Returns the type of a struct's field, a list's elements or a map's values.
fn part(whole: &DataType, name: Option<&str>) -> Option<DataType> {
    let field = match whole {
        DataType::Struct(fields) => {
            let name = Ident::new(name?);
            let found = fields.iter().filter(|field| scope::matches(&name, field.name()));
            found.min_by_key(|field| *field.name() != name.value)?
        }
        DataType::List(element) | DataType::LargeList(element) | DataType::FixedSizeList(element, _) => element,
        DataType::Map(entries, _) => match entries.data_type() {
            DataType::Struct(entry) => entry.last()?,
            _ => return None,
        },
        _ => return None,
    };
    Some(field.data_type().clone())
}
