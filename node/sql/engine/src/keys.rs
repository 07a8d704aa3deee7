//! Enforces primary, unique and foreign keys. Every commit to a table with keys passes through a [`KeyGuard`].
//!
//! The guard compares the files that a commit adds and removes, so it does not depend on the kind of statement.
//! `docs/design/keys.md` has the protocol.
//!
//! | module | job |
//! |---|---|
//! | `guard` | checks and commits the changes of a statement or a transaction |
//! | `change` | checks one change against the primary and unique keys of its table |
//! | `references` | checks one change against foreign keys |
//! | `related` | finds the tables that foreign keys connect |
//! | `key_set` | holds the keys that a change adds or removes, and searches files for them |
//! | `reader` | reads key columns, and skips files by their statistics |

mod change;
mod guard;
mod key_set;
mod reader;
mod references;
mod related;

pub(crate) use self::guard::KeyGuard;
pub(crate) use self::reader::compared_type;
pub(crate) use self::related::RelatedNames;
