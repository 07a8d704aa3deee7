//! The functions that ask the catalogue about one thing. Each gets all of its answers as a constant, so that it can
//! stand in any clause and run on any peer.
//!
//! ```text
//! written:    obj_description(c.oid)
//! rewritten:  pg_lookup('comment', c.oid)
//! bound:      pg_lookup('comment', c.oid, '{"70341": "All orders"}')
//! ```

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::Expr;

use super::casts::constant_text;
use crate::tree;
use crate::walk::rewrite_expressions;

/// A question to the catalogue. Its key is the OID or the name of a relation, unless it says otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lookup {
    /// Fails for an unknown name.
    Oid,
    OptionalOid,
    /// With the schema, unless the search path finds it.
    Name,
    IsVisible,
    MayWrite,
    Comment,
    /// Its key is `OID:POSITION`.
    ColumnComment,
    ViewQuery,
    Bytes,
    /// Its key is the OID of a constraint.
    KeyDefinition,
    /// Its key is `OID:POSITION:IS_PRETTY`, where the position 0 stands for the whole index.
    IndexDefinition,
    /// The key of these is a schema.
    SchemaOid,
    SchemaName,
    MayWriteSchema,
}

impl Lookup {
    pub const FUNCTION: &str = "pg_lookup";

    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "oid" => Self::Oid,
            "optional oid" => Self::OptionalOid,
            "name" => Self::Name,
            "is visible" => Self::IsVisible,
            "may write" => Self::MayWrite,
            "comment" => Self::Comment,
            "column comment" => Self::ColumnComment,
            "view query" => Self::ViewQuery,
            "key definition" => Self::KeyDefinition,
            "index definition" => Self::IndexDefinition,
            "bytes" => Self::Bytes,
            "schema oid" => Self::SchemaOid,
            "schema name" => Self::SchemaName,
            "may write schema" => Self::MayWriteSchema,
            _ => return None,
        })
    }

    /// Returns the question and the key of a call.
    pub(super) fn of_call(expr: &Expr) -> Option<(Self, &Expr)> {
        let Expr::Function(call) = expr else { return None };
        match tree::arguments(call)[..] {
            [name, key] if tree::function_name(call) == Self::FUNCTION => {
                Some((Self::named(constant_text(name)?)?, key))
            }
            _ => None,
        }
    }
}

/// Gives each call its answers, as a JSON object.
pub fn bind_lookups(statement: &mut Statement, answers: &mut dyn FnMut(Lookup) -> String) {
    let Statement::Statement(statement) = statement else { return };
    rewrite_expressions(statement, |expr| {
        if let Some((lookup, _)) = Lookup::of_call(expr)
            && let Expr::Function(call) = expr
        {
            tree::push_argument(call, tree::text(answers(lookup)));
        }
    });
}
