//! Private items that the tests in `tests/` need. Any release may change them.

use shoal_types::Result;

use crate::DatabaseUrl;

pub use crate::read::column::{Column, ValueType};
pub use crate::read::decode::decode_rows;
pub use crate::replication::json::{Conversion, JsonField, JsonRow};
pub use crate::replication::pgoutput::{Message, RowChange, Value, decode, decode_row};

/// Returns the table and the query that a URL names.
pub fn table_and_query(url: &str) -> Result<(Option<String>, Option<String>)> {
    let url = DatabaseUrl::parse(url)?;
    Ok((url.table().ok().map(str::to_owned), url.query))
}
