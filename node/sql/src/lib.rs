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

pub use binder::{Tables, resolved};
pub use desugar::reworded;
pub use dialect::Grammar;
pub use script::{Copied, Named, NamedQueries, ScriptStatement, is_ended, statements};
pub use statement::{ONLY_QUERIES, Parsed, Wanted, parse, tables_of};
pub use table_refs::{TableRef, table_refs};
