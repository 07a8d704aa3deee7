use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::JobView;

/// The first rows of an answer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RowsView {
    pub columns: Vec<ColumnView>,
    /// A value for each column. Whole numbers beyond 2⁵³, decimals and times are text.
    pub rows: Vec<Vec<Value>>,
    /// Whether the answer has more rows than these.
    pub cut: bool,
    /// Rows of the whole answer; `null` where counting them took too long.
    pub total: Option<u64>,
    /// The query, once it is done; without its events.
    pub job: Option<JobView>,
}

/// A column of an answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnView {
    pub name: String,
    /// Its type, as Arrow calls it.
    #[serde(rename = "type")]
    pub kind: String,
    pub numeric: bool,
}
