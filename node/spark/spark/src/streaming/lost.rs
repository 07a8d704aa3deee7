//! A streaming query ends with its peer. At the next one, its session has it as a query that has failed.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_types::Error;

use super::StreamRegistry;
use super::handle::QueryHandle;
use crate::messages::streaming::QueryId;

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredQuery {
    id: String,
    pub run_id: String,
    name: Option<String>,
}

impl StreamRegistry {
    pub(crate) fn to_stored(&self) -> Vec<StoredQuery> {
        let stored = |query: Arc<QueryHandle>| {
            let QueryId { id, run_id } = query.id.clone();
            StoredQuery { id, run_id, name: query.name.clone() }
        };
        self.active().into_iter().map(stored).collect()
    }

    pub(crate) fn add_lost(&self, StoredQuery { id, run_id, name }: StoredQuery) {
        let query = Arc::new(QueryHandle::new(QueryId { id, run_id }, name, false));
        self.add(query.clone());
        let remedy = "start it again: with the same checkpointLocation, it goes on where it was";
        self.end(&query, Err(Error::invalid("the session has left the peer that ran this query", remedy)));
    }
}
