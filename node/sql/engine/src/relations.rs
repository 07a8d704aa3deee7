//! What a query carries about the relations that are not files: live names, kept rows and PostgreSQL's catalogue.

pub(crate) mod columns;
pub(crate) mod kept_rows;
pub(crate) mod live_rows;
pub(crate) mod pg_catalog;
