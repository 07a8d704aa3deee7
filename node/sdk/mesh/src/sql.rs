//! Runs SQL from a program.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shoal_tasks::run_statement;
use shoal_types::{JobOptions, RequestId, Result};

use crate::Mesh;

/// The rows that a statement has changed in a table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Changes {
    pub inserted: u64,
    pub updated: u64,
    pub deleted: u64,
    /// The table's version afterwards, if the statement has made one.
    pub version: Option<u64>,
}

impl Mesh {
    /// Runs one statement on a peer of `shoal up`, and returns all its rows. Dropping the future cancels it.
    ///
    /// `params` are the values of its placeholders: a tuple for `$1`, a struct or a map for `$name`, or `()` for none.
    /// A struct takes columns by name, a tuple by position, and any other type the only column.
    ///
    /// # Errors
    /// That of the statement; that the rows do not fit `T`; or that no peer has the query engine.
    pub async fn sql<T: DeserializeOwned>(&self, sql: &str, params: impl Serialize) -> Result<Vec<T>> {
        let mut request = [0; 16];
        self.parts.rng.fill(&mut request);
        let (request_id, is_resent) = (Some(RequestId::from_bytes(request)), AtomicBool::new(false));
        let options = || JobOptions { request_id, is_resent: is_resent.swap(true, Relaxed), ..JobOptions::default() };
        self.parts.retry(|| run_statement(&self.peer, sql, &params, options())).await
    }

    /// Like [`Mesh::sql`], for a statement whose rows are not needed. A write is made once, whichever peers fail.
    pub async fn execute(&self, sql: &str, params: impl Serialize) -> Result<Changes> {
        Ok(self.sql(sql, params).await?.pop().unwrap_or_default())
    }
}
