//! Plans the reading of sources and materialized views.
//!
//! ```text
//! a source           its segments
//! an appended view   its segments ∪ query(new rows)
//! a merged view      rest ← merge ← (runs ∪ keep(new rows))
//! a closing view     its segments ∪ the same, for the windows that have closed since the last step
//! ```
//!
//! `docs/design/views.md` has the design.
//!
//! - `snapshot` fixes what a query reads of a live name, and `growth` what is new in a Delta table.
//! - `rows` plans that, and `change_log` and `lookups` the parts that depend on a primary key.
//! - `keep` splits a view's query into the parts that are kept and the rest, and `facts` records that split.
//! - `blocks` encodes the rows that the peer stores.

pub(crate) mod blocks;
pub(crate) mod change_log;
mod clocks;
mod column_history;
pub(crate) mod facts;
pub(crate) mod growth;
pub(crate) mod keep;
pub(crate) mod lookups;
mod rows;
pub(crate) mod snapshot;
mod table_reach;

pub(crate) use self::blocks::{RowsWriter, concat, decompress, intake, intake_file, intake_whole, stamp, with_columns};
pub(crate) use self::change_log::key_columns;
pub(crate) use self::clocks::view_clocks;
pub(crate) use self::facts::{LiveFacts, columns_of, set_columns};
pub(crate) use self::rows::plan_rows;
pub(crate) use self::snapshot::{LiveLookup, LiveSnapshot};

/// The hidden column with the watermark before a row's append.
const WATERMARK_COLUMN: &str = "_watermark";

/// The hidden columns of a log, in their order behind its own.
pub(crate) const HIDDEN_COLUMNS: [&str; 3] = [shoal_sql::AT_COLUMN, shoal_sql::APPEND_COLUMN, WATERMARK_COLUMN];
