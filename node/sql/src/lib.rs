//! Turns SQL text into a statement that DataFusion can plan.
//!
//! Shoal accepts much of DuckDB's and PostgreSQL's syntax. DataFusion lacks some of it and silently
//! ignores some. This crate closes the gap on the syntax tree: it rewrites each such construct, or
//! refuses it and names an alternative. It reads no files; the caller supplies the schemas of the
//! tables.
//!
//! ```text
//! script ─▶ statements ─▶ parse ─▶ desugar ─▶ table_refs ─▶ bind_names ─▶ DataFusion's planner
//! ```
//!
//! | module | job |
//! |---|---|
//! | `script` | splits a script into [`statements`]; handles `COPY` and named queries |
//! | `statement` | parses one statement into a [`ParsedStatement`] |
//! | `parameters` | binds [`Parameters`], the values that come apart from the text |
//! | `dialect` | defines the grammar, [`ShoalDialect`] |
//! | `shorthand` | expands DuckDB shorthand that the parser rejects |
//! | `unsupported` | rewrites or refuses clauses that DataFusion would ignore |
//! | `table_refs` | finds the tables that a statement reads |
//! | `desugar` | rewrites the functions and clauses of other dialects |
//! | `binder` | binds each name to a column |
//! | `walk` | walks syntax trees |

mod binder;
mod desugar;
mod dialect;
mod parameters;
mod script;
mod shorthand;
mod statement;
mod table_refs;
mod unsupported;
mod walk;

pub use binder::{ColumnsByTable, bind_names};
pub use desugar::desugar;
pub use dialect::ShoalDialect;
pub use parameters::Parameters;
pub use script::{Copied, Export, Named, NamedQueries, ScriptStatement, is_ended, statements};
pub use statement::{ONLY_QUERIES, ParsedStatement, StatementKind, parse, parse_with, tables_of};
pub use table_refs::{TableRef, table_refs};
