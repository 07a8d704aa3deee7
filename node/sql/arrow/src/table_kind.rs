//! The readers that a query can ask for.

use serde::{Deserialize, Serialize};

/// The reader that a query selects for a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableKind {
    /// The table's format and name select the reader.
    ByName,
    Parquet,
    Avro,
    Csv,
    Json,
    Text,
    Lines,
    Words,
    Workbook,
    Orc,
    /// The blocks of a Rust pipeline. No table function stands for it.
    Columns,
}

impl TableKind {
    /// The reader that a table function such as `read_csv` stands for.
    pub fn of_function(name: &str) -> Option<Self> {
        Some(match name {
            "read_parquet" | "parquet_scan" => Self::Parquet,
            "read_avro" => Self::Avro,
            "read_orc" => Self::Orc,
            "read_csv" | "read_csv_auto" => Self::Csv,
            "read_json" | "read_json_auto" | "read_ndjson" | "read_ndjson_auto" => Self::Json,
            "read_xlsx" | "read_excel" | "read_xls" | "read_ods" => Self::Workbook,
            "read_text" => Self::Text,
            "lines" => Self::Lines,
            "words" => Self::Words,
            _ => return None,
        })
    }
}
