//! Opens the tables of a query, for each kind of storage.

mod database_table;
pub(crate) mod delta_table;
mod iceberg_table;
pub(crate) mod infer_missing_columns;
mod optional_table;
mod skip_remote_partitions;
pub(crate) mod stored_options;
pub(crate) mod text_columns;
