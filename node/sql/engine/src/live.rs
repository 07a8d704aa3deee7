//! Sources and materialized views: how they are read, and how a view takes in new rows.
//!
//! ```text
//! a source           its segments
//! an appended view   its segments ∪ query(new rows)
//! a merged view      rest ← merge ← (runs ∪ keep(new rows))
//! a closing view     its segments ∪ the same, for the windows that have closed since the last step
//! ```
//!
//! A step runs `keep(new rows)` alone, and the peer commits the result. `docs/design/views.md` has the design.
//!
//! - `snapshot` fixes what a query reads of a live name, and `growth` what is new in a Delta table.
//! - `rows` plans that, and `provider` shows the plan as a table.
//! - `keep` splits a view's query into the parts that are kept and the rest.
//! - `define` decides at its creation how a view is kept, and `facts` holds what it has decided.
//! - `step` and `blocks` compute what the peer stores.
//! - `changes` has all that is about primary keys, and `key_index` finds the rows of some keys.

mod added_columns;
mod blocks;
mod changes;
mod clocks;
mod column_history;
mod columns;
mod define;
mod facts;
mod growth;
mod keep;
mod key_index;
mod partners;
mod provider;
mod rows;
mod snapshot;
mod step;
mod table_reach;

pub(crate) use self::added_columns::delivered_columns;
pub(crate) use self::blocks::{RowsWriter, concat, intake, intake_file, intake_whole, stamp, with_columns};
pub(crate) use self::changes::{KnownRows, clean, intake_changes, key_columns, send_deletions};
pub(crate) use self::clocks::view_clocks;
pub(crate) use self::define::define_view;
pub(crate) use self::facts::{LiveFacts, columns_of, keeps_spellings, set_columns};
pub(crate) use self::key_index::{KeyIndexCache, last_changes};
pub(crate) use self::provider::{LiveRows, expand};
pub(crate) use self::rows::plan_rows;
pub(crate) use self::snapshot::{LiveLookup, LiveSnapshot};
pub(crate) use self::step::{merge, step};

/// The hidden column with the watermark before a row's append.
const WATERMARK_COLUMN: &str = "_watermark";

/// The hidden columns of a log, in their order behind its own.
const HIDDEN_COLUMNS: [&str; 3] = [shoal_sql::AT_COLUMN, shoal_sql::APPEND_COLUMN, WATERMARK_COLUMN];
