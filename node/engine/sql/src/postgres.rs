//! PostgreSQL's types and dialect.

mod types;

pub use self::types::{ColumnType, PgType, TYPE_KEY, TYPES};

/// The release of PostgreSQL whose catalogue a peer shows.
pub const SERVER_VERSION: &str = "15.0";
