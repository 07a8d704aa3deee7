//! Creates materialized views, and computes the steps in which they take in new rows.
//!
//! A step runs `keep(new rows)` alone, and the peer commits the result. `docs/design/views.md` has the design.
//!
//! - `define` decides at its creation how a view is kept.
//! - `step` computes what the peer stores.
//! - `changes` handles primary keys, and `key_index` finds the rows of some keys.

pub(crate) mod added_columns;
mod changes;
pub(crate) mod define;
mod key_index;
mod partners;
mod step;

pub(crate) use self::changes::{KnownRows, clean, intake_changes, send_deletions};
pub(crate) use self::key_index::{last_changes, share_a_key};
pub(crate) use self::step::{merge, step};
