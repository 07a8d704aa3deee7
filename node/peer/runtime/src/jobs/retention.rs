//! Removes the records, packages and tables that have expired, or that a client wants gone.

pub(crate) mod history_removal;
mod removal;
mod stored_packages;
mod sweep;
mod table_trash;
