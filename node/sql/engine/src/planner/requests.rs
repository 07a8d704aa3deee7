//! Answers the requests that faces make of the engine without a job.

use std::sync::Arc;

use shoal_ports::{Planning, SourceDescription, UntypedMessage};
use shoal_types::{Error, QuerySource, Result, wire};

use super::stream_request::StreamRequest;
use crate::catalog::{Catalog, EntryLookup};
use crate::state::Planner;

impl Planner {
    pub(crate) async fn answer(&self, request: UntypedMessage, planning: &Arc<dyn Planning>) -> Result<UntypedMessage> {
        let catalog = Catalog::new(self, planning);
        match request.downcast::<EntryLookup>().map_err(|other| other.downcast::<StreamRequest>()) {
            Ok(lookup) => Ok(Box::new(Box::pin(catalog.look_up_entry(*lookup)).await?)),
            Err(Ok(request)) => Ok(Box::new(Box::pin(catalog.answer_stream_request(*request)).await?)),
            Err(Err(_)) => Err(Error::invalid("this engine does not know the request", "")),
        }
    }
}

/// Answers a request that `to_source` has made a query of. Returns `None` for any other query.
pub(super) async fn describe_request(catalog: &Catalog<'_>, source: &QuerySource) -> Result<Option<SourceDescription>> {
    let mut description = SourceDescription::default();
    description.schema = match source.front_end.as_str() {
        EntryLookup::FRONT_END => {
            let facts = Box::pin(catalog.look_up_entry(wire::decode(&source.bytes)?)).await?;
            serde_json::json!(facts).to_string().into()
        }
        StreamRequest::FRONT_END => Box::pin(catalog.answer_stream_request(wire::decode(&source.bytes)?)).await?,
        _ => return Ok(None),
    };
    Ok(Some(description))
}
