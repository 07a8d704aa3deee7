//! Calls the connector of a source when that is created and dropped, from the peer that runs the statement.

use shoal_ports::{Direction, Endpoint};
use shoal_types::{Error, Live, ObjectName, Result};

use super::replica::with_columns;
use super::slot_members::slot_of;
use super::spec::PipeSpec;
use crate::streams::Streams;

impl Streams {
    /// Refuses a source that the other system cannot feed. A peer that may not dial leaves that to the pipe.
    pub(in crate::streams) async fn verify_source(&self, live: &Live) -> Result<()> {
        match source_endpoint(live).zip(self.ports.connector.as_ref()) {
            Some((source, it)) if it.check_allowed(&source, Direction::In).is_ok() => it.verify(&source).await,
            _ => Ok(()),
        }
    }

    /// Removes what the other system has kept for a source that is dropped.
    pub(in crate::streams) async fn release_source(&self, name: &ObjectName, live: &Live) -> Result<()> {
        let Some((mut source, connector)) = source_endpoint(live).zip(self.ports.connector.as_ref()) else {
            return Ok(());
        };
        let released = async {
            if let Some(slot) = slot_of(&live.definition) {
                let others = self.existing_members(slot, &self.slot_members(slot).await?).await?;
                let tables = others.values().filter_map(|other| other.definition.options.get("table").cloned());
                let tables = serde_json::Value::from_iter(tables).to_string();
                source.options.extend((!others.is_empty()).then(|| (Endpoint::OTHER_TABLES.into(), tables)));
            }
            connector.release(&source).await
        };
        released.await.map_err(|error| {
            tracing::warn!(%name, %error, hint = %error.hint(), "a dropped source has left something behind");
            Error::invalid(format!("the source '{name}' is dropped, but {error}"), error.hint())
        })
    }
}

pub(super) fn source_endpoint(live: &Live) -> Option<Endpoint> {
    match PipeSpec::of(live.definition.kind, &live.definition.options, live.id) {
        Ok(PipeSpec::Broker { endpoint, .. }) => Some(with_columns(endpoint, &live.definition)),
        _ => None,
    }
}
