//! What `COPY … FROM` does otherwise than an INSERT of the same files.

use arrow::datatypes::{DataType, Schema};
use shoal_arrow::type_names::sql_type_name;
use shoal_sql::{Insert, SqlDialect};
use shoal_types::{Error, Result};

use crate::planner::PreparedQuery;
use crate::session::values::lossless::find_column;
use crate::statements::request::{ColumnMapping, StatementRequest};

/// A decimal of 38 digits has room for this many more in 256 bits.
const SPARE_PLACES: i16 = 37;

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
    if insert.copied_format.is_none() {
        doubt_unrelated_header(query, given, table);
    }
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
            let name = match to {
                // The reader would round, so the writer gets the further places and refuses to lose them.
                DataType::Decimal128(digits, scale) => {
                    format!("DECIMAL({}, {})", i16::from(*digits) + SPARE_PLACES, i16::from(*scale) + SPARE_PLACES)
                }
                _ => sql_type_name(to),
            };
            query.tables.iter_mut().for_each(|files| files.read_column_as(given.field(*at).name(), &name));
        }
    }
    Ok(())
}

/// Makes the reader refuse a first line of text that names nothing in the table or the statement. It is likely a row.
fn doubt_unrelated_header(query: &mut PreparedQuery, given: &Schema, table: &Schema) {
    let text = query.parsed.text().to_lowercase();
    let is_written = |name: &str| {
        text.match_indices(&name.to_lowercase()).any(|(at, name)| {
            !text[..at].ends_with(char::is_alphanumeric) && !text[at + name.len()..].starts_with(char::is_alphanumeric)
        })
    };
    let names: Vec<String> = given.fields().iter().map(|field| field.name().clone()).collect();
    if let [files] = &mut query.tables[..]
        && files.infers_types()
        && !names.iter().any(|name| find_column(table, name).is_some() || is_written(name))
    {
        files.reference.options.doubt_header(names);
    }
}

fn is_postgres(request: &StatementRequest<'_>) -> bool {
    request.catalog.with_session(|session| session.settings.dialect) == Some(SqlDialect::Postgres)
}
