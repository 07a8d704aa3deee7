//! Tells the URLs of databases from other names.

use datafusion::sql::sqlparser::ast::ObjectName;
use shoal_types::{Error, Result};

use crate::table_name::normalized_path;

/// Whether a name is the URL of a table in a PostgreSQL database.
pub fn is_database_url(name: &str) -> bool {
    name.split_once("://").is_some_and(|(scheme, _)| matches!(&*scheme.to_lowercase(), "postgres" | "postgresql"))
}

/// Refuses a database's URL as the table of a statement. The error does not quote it, since it may hold a password.
pub(crate) fn refuse_database_url(name: &ObjectName) -> Result<()> {
    if normalized_path(name).iter().any(|part| is_database_url(part)) {
        let hint = "COPY (query) TO 'postgres://…?table=t' appends, and (OVERWRITE) replaces the rows; \
                    send other statements to the database itself";
        return Err(Error::invalid("a table in a database can only be queried, or written by COPY", hint));
    }
    Ok(())
}
