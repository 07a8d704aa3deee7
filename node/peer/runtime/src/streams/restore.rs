//! Brings live names back from a backup.

use std::sync::Arc;

use shoal_objects::objects::backup::ReceivedRecord;
use shoal_types::{Caller, Key, KeyToken, Live, LiveDefinition, ObjectName, Result, Rights, SecretText, is_remote_url};

use crate::streams::Streams;
use crate::streams::pipe::connector_folder;

/// What a restore has to know of a source, view or sink.
pub struct RestoredStream;

impl RestoredStream {
    /// The name of the owner of paused connectors. It is a key that has expired, so `shoal key adopt` starts them.
    pub const PAUSING_KEY: &str = "restore";

    /// The table that a sink writes, or the folder that a source reads, if that is in the mesh.
    pub fn folder_in_mesh(definition: &LiveDefinition) -> Option<String> {
        connector_folder(definition).filter(|folder| !is_remote_url(folder))
    }

    /// Whether its connector works with another system, which the original may still be using.
    pub fn reaches_outside(definition: &LiveDefinition) -> bool {
        definition.connector().is_some() && Self::folder_in_mesh(definition).is_none()
    }

    /// Keeps its connector from starting.
    pub fn pause(live: &mut Live) -> Result<()> {
        let id = KeyToken::of_random([0; 10], [0; SecretText::RANDOM_BYTES]).id();
        let rights = Rights { buckets: None, is_read_only: true, may_exec: false, is_admin: false };
        let key = Key { id, name: Self::PAUSING_KEY.parse()?, rights, created_ms: 0, expires_ms: Some(0) };
        live.creator = Caller::Key(Arc::new(key));
        Ok(())
    }

    /// Whether it has not been started since its restore. What it has in the other system is then the original's.
    pub(super) fn is_paused(live: &Live) -> bool {
        live.creator.key().is_some_and(|key| key.expires_ms == Some(0))
    }
}

impl Streams {
    /// Writes the record of a live name, and has its keepers start.
    pub(crate) async fn restore(self: &Arc<Self>, name: &ObjectName, received: ReceivedRecord) -> Result<()> {
        self.mark(name).await?;
        self.objects.restore_record(received).await?;
        self.announce_to_all(name);
        Ok(())
    }
}
