//! PostgreSQL's types, its dialect, and the shape of its catalogue. See `docs/guides/postgres/dialect.md`.
//!
//! ```text
//! tokens ─▶ parser ─▶ tables ─▶ output_names ─▶ empty_relations ─▶ vectors ─▶ expressions (casts, functions)
//! ```
//!
//! What depends on types is only marked here, and the engine plans it. The engine also has the catalogue's rows.

mod aggregates;
mod alternatives;
mod casts;
mod catalog_needs;
mod declared_type;
mod empty_relations;
mod expressions;
mod functions;
mod integer_rows;
mod json_builders;
mod lookups;
mod output_names;
mod padded_names;
mod patterns;
mod relations;
mod strict;
mod tables;
mod texts;
mod time_literals;
mod tokens;
mod types;
mod vectors;

use arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::Statement;
use shoal_types::Result;

pub(crate) use self::casts::read_literal_arguments;
pub use self::catalog_needs::{CatalogNeeds, Detail, RelationFilter};
pub use self::declared_type::DeclaredType;
pub use self::expressions::TypedRewrite;
pub use self::lookups::{Lookup, bind_lookups};
pub use self::relations::{PG_CATALOG, SystemColumn, SystemRelation};
pub use self::strict::{StrictRewrite, unmark_strict};
pub use self::texts::{RESERVED_WORDS, array_elements, parse_ident, query_of_view, quote_ident};
pub use self::time_literals::respelled_time;
pub(crate) use self::tokens::normalize_tokens;
pub use self::tokens::refuse_missing_statement;
pub use self::types::{ColumnType, PgType, TYPE_KEY, TYPES};
use crate::limits;
use crate::session::SessionSettings;

/// The release of PostgreSQL whose catalogue a peer shows.
pub const SERVER_VERSION: &str = "15.0";

/// The type of `numeric` without a precision. Its values are written without the zeros that fill their scale.
pub const BARE_NUMERIC: DataType = DataType::Decimal128(38, 10);

/// The type of a float that is cast to `numeric`. It holds 15 digits of ordinary values, and is written likewise.
pub const FLOAT_NUMERIC: DataType = DataType::Decimal128(38, 19);

/// Whether a type stands for `numeric` without a precision.
pub fn is_bare_numeric(of: &DataType) -> bool {
    [BARE_NUMERIC, FLOAT_NUMERIC].contains(of)
}

/// Rewrites a query so that it has PostgreSQL's meaning in Shoal's dialect.
pub(crate) fn rewrite(statement: &mut Statement, settings: &SessionSettings) -> Result<()> {
    let Statement::Query(query) = statement else { return Ok(()) };
    let reads_catalog = tables::rewrite(query, settings)?;
    crate::walk::rewrite_expressions(query, casts::drop_cast_of_path);
    output_names::name_outputs(query)?;
    if reads_catalog {
        empty_relations::fold(query)?;
        vectors::rewrite(query)?;
    }
    casts::show_names_of_oids(&mut query.body);
    expressions::rewrite(query, settings)?;
    limits::check(query)
}
