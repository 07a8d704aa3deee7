//! The table that is written: its name, its columns, and the statements that create and empty it.

use std::fmt;

use serde::{Deserialize, Serialize};
use shoal_types::{Error, ErrorCode, Result};
use tokio_postgres::types::Type;

use crate::DatabaseUrl;
use crate::connection::{Connection, Fault};
use crate::quoting::quote_name;

/// The server would cut a longer name short.
const NAME_BYTES_MAX: usize = 63;

const RESOLVE_NAME: &str = "SELECT parse_ident($1), coalesce((SELECT nspname FROM pg_class c \
    JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = to_regclass($1)), current_schema())::text";

/// Unlike `to_regclass`, this uses no cache, so it finds a table that was created while it waited for a lock.
const FIND_TABLE: &str = "SELECT 1 FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace \
    WHERE nspname = $1::name AND relname = $2::name";

const LIST_COLUMNS: &str = "SELECT attname::text, coalesce(nullif(typbasetype, 0), atttypid) \
    FROM pg_attribute JOIN pg_type t ON t.oid = atttypid \
    WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum";

/// Finds the other tables that a DELETE would change by their foreign keys.
const FIND_CASCADES: &str = "WITH RECURSIVE parts (oid) AS \
    (SELECT $1::regclass::oid UNION SELECT inhrelid FROM pg_inherits JOIN parts ON inhparent = parts.oid) \
    SELECT conrelid::regclass::text FROM pg_constraint \
    WHERE confrelid IN (TABLE parts) AND conrelid NOT IN (TABLE parts) AND confdeltype IN ('c', 'n', 'd')";

/// It is displayed as SQL.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Target {
    pub schema: String,
    pub name: String,
}

impl Target {
    /// A name without a schema is looked up in the user's search path.
    pub(super) async fn resolve(connection: &Connection, url: &DatabaseUrl) -> Result<Self, Fault> {
        let row = connection.row(RESOLVE_NAME, &[url.table()?]).await?;
        match (&row.try_get::<_, Vec<&str>>(0)?[..], &row.try_get::<_, Option<&str>>(1)?) {
            ([.., schema, name], _) | ([name], Some(schema)) => {
                Ok(Self { schema: check_length(schema)?.into(), name: check_length(name)?.into() })
            }
            _ => Err(Error::invalid(format!("'{url}' names no schema"), "write ?table=SCHEMA.TABLE").into()),
        }
    }

    pub(super) async fn exists(&self, connection: &Connection) -> Result<bool, Fault> {
        Ok(!connection.rows(FIND_TABLE, &[&self.schema, &self.name]).await?.is_empty())
    }

    /// Whether this transaction is to create the table. Other writes that ask wait until it has ended.
    pub(super) async fn claim_if_missing(&self, connection: &Connection) -> Result<bool, Fault> {
        if self.exists(connection).await? {
            return Ok(false);
        }
        lock_key(connection, &self.to_string()).await?;
        Ok(!self.exists(connection).await?)
    }

    pub(super) async fn create(&self, connection: &Connection, columns: &[(String, String)]) -> Result<(), Fault> {
        let columns = columns.iter().map(|(name, of)| Ok(format!("{} {of}", quote_name(check_length(name)?))));
        let columns = columns.collect::<Result<Vec<_>>>()?.join(", ");
        // A publication of all tables would refuse the deletions of the next OVERWRITE from a table without a key.
        let is_published = "SELECT FROM pg_publication WHERE puballtables AND pubdelete";
        let identity = match connection.rows(is_published, &[]).await?.is_empty() {
            true => String::new(),
            false => format!("; ALTER TABLE {self} REPLICA IDENTITY FULL"),
        };
        connection.run(&format!("CREATE TABLE {self} ({columns}){identity}")).await
    }

    /// Deletes all rows. TRUNCATE would wait for all readers, of which the query itself may be one.
    pub(super) async fn delete_rows(&self, connection: &Connection) -> Result<(), Fault> {
        connection.run(&format!("LOCK TABLE {self} IN SHARE ROW EXCLUSIVE MODE")).await?;
        if let Some(other) = connection.rows(FIND_CASCADES, &[&self.to_string()]).await?.pop() {
            let what = format!("overwriting {self} would change {} by its foreign key", other.try_get::<_, &str>(0)?);
            return Err(Error::invalid(what, "write to another table, and merge the rows in the database").into());
        }
        connection.run(&format!("DELETE FROM {self}")).await
    }

    /// Returns the table's columns for those of a query: as SQL, and their types. Capitals count only where they tell two apart.
    pub(super) async fn match_columns(
        &self,
        connection: &Connection,
        given: &[(String, String)],
    ) -> Result<(String, Vec<Type>), Fault> {
        let rows = connection.rows(LIST_COLUMNS, &[&self.to_string()]).await?;
        let own = rows.iter().map(|row| row.try_get(0)).collect::<Result<Vec<&str>, _>>()?;
        let find = |(name, _): &(String, String)| {
            let alike = own.iter().enumerate().filter(|(_, own)| own.to_lowercase() == name.to_lowercase());
            alike.min_by_key(|(_, own)| **own != name).map(|(at, _)| at).ok_or_else(|| {
                let hint = format!("name the query's columns with AS; the table has: {}", own.join(", "));
                Error::invalid(format!("the table {self} has no column {name}"), hint)
                    .with_code(ErrorCode::MissingColumn)
            })
        };
        let (mut names, mut types) = (Vec::new(), Vec::new());
        for column in given {
            let at = find(column)?;
            names.push(quote_name(own[at]));
            types.push(Type::from_oid(rows[at].try_get(1)?).unwrap_or(Type::UNKNOWN));
        }
        Ok((names.join(", "), types))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", quote_name(&self.schema), quote_name(&self.name))
    }
}

/// Takes an advisory lock until the transaction ends.
pub(super) async fn lock_key(connection: &Connection, key: &str) -> Result<(), Fault> {
    connection.rows("SELECT pg_advisory_xact_lock(hashtext('shoal'), hashtext($1))", &[key]).await.map(drop)
}

fn check_length(name: &str) -> Result<&str> {
    match name.len() {
        ..=NAME_BYTES_MAX => Ok(name),
        _ => Err(Error::invalid(format!("the name {name} has more than {NAME_BYTES_MAX} bytes"), "take a shorter one")),
    }
}
