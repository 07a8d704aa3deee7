//! The tables that describe the catalogue and the functions.

pub(crate) mod function_list;
mod function_manual;
pub(crate) mod information_schema;
pub(crate) mod pg_catalog;
