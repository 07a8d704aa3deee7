//! From SQL text to a bound statement.

mod binder;
mod desugar;
mod dialect;
mod script;
mod shorthand;
mod statement;
mod table_refs;
mod unsupported;
mod walk;

pub use binder::{ColumnsByTable, bind_names};
pub use desugar::desugar;
pub use dialect::ShoalDialect;
pub use script::{Copied, Named, NamedQueries, ScriptStatement, is_ended, statements};
pub use statement::{ONLY_QUERIES, ParsedStatement, StatementKind, parse, tables_of};
pub use table_refs::{TableRef, table_refs};
