//! Rows that change. `docs/design/changes.md` has the design.
//!
//! ```text
//! the log          _append  _deleted  id  city        a read     id  city       after append 1   id  city   weight
//!                        1     false   7  Oslo                    7  Lima                         7  Oslo       -1
//!                        1     false   8  Rome                                                    8  Rome       -1
//!                        2     false   7  Lima                                                    7  Lima       +1
//!                        3      true   8
//! ```
//!
//! - `log` plans these from the rows of a log, and `snapshot` fixes which rows that takes.
//! - `view_key` finds the key of a view, and `step` logs how its rows have changed.
//! - `lookups` finds how the sources of a join are linked, and `touched_joins` narrows a step by that.
//! - `clean` drops the rows that are overwritten, and `deletions` deletes all.
//! - `unchanged` completes the updates that leave values out, and `known_rows` drops those that change nothing.

pub(crate) mod clean;
mod deletions;
mod known_rows;
mod snapshot;
mod step;
mod touched_joins;
mod unchanged;
mod view_key;

pub(crate) use self::clean::clean;
pub(crate) use self::deletions::send_deletions;
pub(crate) use self::known_rows::KnownRows;
pub(super) use self::step::step_with_changes;
pub(crate) use self::unchanged::intake_changes;
pub(super) use self::view_key::{choose_key, source_columns, traced_columns};
