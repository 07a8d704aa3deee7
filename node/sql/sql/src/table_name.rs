//! Maps the names of stored tables to folders.
//!
//! | name | folder |
//! |---|---|
//! | `shop.orders`, `shoal.shop.orders` | `shop/orders` |
//! | `'lake/2026/orders/'` | `lake/2026/orders` |
//! | `'s3://lake/orders/'` | `s3://lake/orders` |

use std::fmt;

use datafusion::sql::sqlparser::ast::{Ident, ObjectName};
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;
use shoal_types::{Error, Result, is_remote_url, is_web_url, shown_url};

use crate::dialect::ShoalDialect;

/// The name of the only catalog, which a three-part name begins with.
pub const CATALOG: &str = "shoal";

/// The schema whose tables describe all others.
pub const INFORMATION_SCHEMA: &str = "information_schema";

/// The table, view or schema that a statement changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableName {
    /// Where it is kept, without a trailing slash.
    pub folder: String,
    /// The name for messages and answers.
    pub shown: String,
}

impl TableName {
    /// Reads a name that stands by itself: `shop.orders`, or a folder or URL without quotes.
    pub fn parse(text: &str) -> Result<Self> {
        if text.contains('/') {
            return Self::of(&ObjectName::from(vec![Ident::with_quote('\'', text)]));
        }
        let parse = || {
            let mut parser = Parser::new(&ShoalDialect).try_with_sql(text)?;
            let name = parser.parse_object_name(false)?;
            parser.expect_token(&Token::EOF).map(|_| name)
        };
        Self::of(&parse().map_err(|_| Error::invalid(format!("'{text}' is not the name of a table"), NAMES))?)
    }

    /// Checks the name of a table or view. A bare name is refused: in a script it means a named query.
    pub(crate) fn of(name: &ObjectName) -> Result<Self> {
        let path = normalized_path(name);
        if is_bare(name) {
            let bare = path.concat();
            return Err(Error::invalid(
                format!("{bare} has no schema, and a stored table needs one"),
                format!("write SCHEMA.{bare}, where the schema is a bucket or a folder here; or a path in quotes"),
            ));
        }
        if let Some(url) = path.iter().find(|part| is_web_url(part)) {
            let what = format!("'{}' is on the web, which is only read", shown_url(url));
            return Err(Error::invalid(what, "name a folder in a store, as in 's3://bucket/orders/'"));
        }
        let refuse = |why: &str| Err(Error::invalid(format!("{name} cannot be written: {why}"), NAMES));
        let Some(folder) = table_folder(&path) else { return refuse("it is not the name of one folder") };
        if folder.split('/').next() == Some(INFORMATION_SCHEMA) {
            return refuse("information_schema only describes other tables");
        }
        if path.len() > 1 && folder.split('/').next() == Some(crate::postgres::PG_CATALOG) {
            return refuse("pg_catalog only describes other tables");
        }
        if path.len() > 1
            && folder
                .split_once('/')
                .is_some_and(|(schema, name)| schema.starts_with(['_', '.']) || is_reserved_name(name))
        {
            return refuse(
                "a schema that begins with _ or ., and a table that begins with . or _shoal, would be hidden",
            );
        }
        Ok(Self::of_folder(&folder))
    }

    /// Checks the name of a schema.
    pub(crate) fn of_schema(name: &ObjectName) -> Result<Self> {
        match &normalized_path(name)[..] {
            [schema] if is_plain(schema) && !schema.starts_with(['_', '.']) && schema != INFORMATION_SCHEMA => {
                Ok(Self { folder: schema.clone(), shown: schema.clone() })
            }
            _ => Err(Error::invalid(format!("{name} cannot be the name of a schema"), NAMES)),
        }
    }

    /// Returns the name of what is in `folder`: `schema.table` if it can have one, or else the path.
    pub fn of_folder(folder: &str) -> Self {
        let shown = match folder.split_once('/') {
            Some((schema, table)) if is_plain(schema) && is_plain(table) => {
                format!("{}.{}", quoted_name(schema), quoted_name(table))
            }
            _ => format!("{folder}/"),
        };
        Self { folder: folder.to_owned(), shown }
    }

    /// Returns the name as a statement would write it.
    pub fn as_sql(&self) -> String {
        if self.shown.ends_with('/') { quoted_text(&self.shown) } else { self.shown.clone() }
    }
}

/// Quotes a name for people to copy into a statement, if it needs that.
pub fn quoted_name(name: &str) -> String {
    let is_word = name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
        && !["primary", "unique", "check", "foreign", "constraint", "key", "index"].contains(&name);
    if is_word { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// Quotes a text for people to copy into a statement.
pub fn quoted_text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.shown)
    }
}

const NAMES: &str = "a table is SCHEMA.TABLE, as in shop.orders, or a folder in quotes, as in 'lake/orders/'";

/// Returns a path without `shoal://`, which every path of the mesh may begin with.
pub fn plain_path(path: &str) -> &str {
    path.trim_start_matches("shoal://")
}

/// Returns the folder in which a table of this name would be; `None` for a glob or a web address.
pub fn table_folder(path: &[String]) -> Option<String> {
    match path {
        [folder] => {
            let folder = plain_path(folder).trim_end_matches('/');
            let has_folders = !folder.contains("://") || is_remote_url(folder) && !is_web_url(folder);
            let is_one = !folder.is_empty() && !folder.contains(['*', '?', '\0']) && has_folders;
            is_one.then(|| folder.to_owned())
        }
        [schema, table] => (is_plain(schema) && is_plain(table)).then(|| format!("{schema}/{table}")),
        [catalog, rest @ ..] if catalog == CATALOG && rest.len() == 2 => table_folder(rest),
        _ => None,
    }
}

/// Whether a folder in a schema is one that Shoal or another engine keeps for itself.
pub fn is_reserved_name(name: &str) -> bool {
    let is_own = |start: &&str| name.starts_with(start);
    [".", "_shoal"].iter().any(is_own)
        || ["_delta_log", "_change_data", "_temporary", "_spark_metadata"].contains(&name)
}

fn is_plain(part: &str) -> bool {
    !matches!(part, "" | "." | "..") && !part.contains(['/', '*', '?']) && !part.contains(char::is_control)
}

/// Whether a name has neither a schema nor the look of a path.
pub(crate) fn is_bare(name: &ObjectName) -> bool {
    let [part] = &name.0[..] else { return false };
    part.as_ident().is_some_and(|part| part.quote_style != Some('\'') && !part.value.contains('/'))
}

/// Returns the parts of a name as the planner compares them.
pub(crate) fn normalized_path(name: &ObjectName) -> Vec<String> {
    name.0.iter().filter_map(|part| part.as_ident()).map(normalized).collect()
}

fn normalized(part: &Ident) -> String {
    if part.quote_style.is_some() { part.value.clone() } else { part.value.to_ascii_lowercase() }
}
