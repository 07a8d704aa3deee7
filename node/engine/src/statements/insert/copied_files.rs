//! What `COPY … FROM` does otherwise than an INSERT of the same files.

use arrow::datatypes::Schema;
use shoal_arrow::type_names::sql_type_name;
use shoal_sql::{Insert, SqlDialect};
use shoal_types::{Error, Result};

use crate::planner::PreparedQuery;
use crate::statements::request::{ColumnMapping, StatementRequest, find_column};

/// Whether the files have just these columns, in any order. PostgreSQL heeds no name in a header.
pub(super) fn meet_by_name(request: &StatementRequest<'_>, insert: &Insert, given: &Schema, names: &[String]) -> bool {
    insert.copied_format.as_ref().is_some_and(|format| format != "csv" || !is_postgres(request))
        && names.len() == given.fields().len()
        && names.iter().all(|name| find_column(given, name).is_some())
}

/// Prepares the reader of text files for the types of the table.
pub(super) fn fit_reader(
    request: &StatementRequest<'_>,
    insert: &Insert,
    (query, given): (&mut PreparedQuery, &Schema),
    (table, mapping): (&Schema, &ColumnMapping),
) -> Result<()> {
    if !matches!(insert.copied_format.as_deref(), Some("csv" | "json")) {
        return Ok(());
    }
    for (field, at) in table.fields().iter().zip(&mapping.sources) {
        let (to, Some(at)) = (field.data_type(), at) else { continue };
        if to.is_binary() && !is_postgres(request) {
            return Err(Error::invalid(
                format!("COPY cannot tell how the file spells the bytes of {}", field.name()),
                "use Parquet, or INSERT a query with decode(…, 'hex')",
            ));
        }
        if to.is_string() {
            query.tables.iter_mut().for_each(|files| files.keep_empty_texts(given.field(*at).name()));
        }
        // Only the reader can leave a row out.
        if insert.ignores_errors && !(to.is_nested() || to.is_binary() || to.is_string()) {
            query.tables.iter_mut().for_each(|files| files.read_column_as(given.field(*at).name(), &sql_type_name(to)));
        }
    }
    Ok(())
}

fn is_postgres(request: &StatementRequest<'_>) -> bool {
    request.catalog.with_session(|session| session.settings.dialect) == Some(SqlDialect::Postgres)
}
