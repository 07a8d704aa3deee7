//! What only the binary and the engine need of the machine: local files as tables, and the parent process.

mod files;
mod parent;
mod table_store;

pub use files::SystemFiles;
pub use parent::{end_with_parent, leave_session};
