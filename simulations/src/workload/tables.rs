//! Reads the tables that jobs have written.

use bytes::Bytes;
use shoal_runtime::Peer;
use shoal_types::{Error, Fingerprint, ObjectName, Result, wire};

use super::asking::whole;
use crate::compute::{LogEntry, decode_file, fingerprint, log_folder};
use crate::world::World;

/// Entries of a log that are read. A right one has a single entry.
const ENTRIES_MAX: u32 = 100;

impl World {
    /// The rows of all files that a table's log lists.
    pub(super) async fn read_table(&self, peer: &Peer, table: &str) -> Result<Fingerprint> {
        let mut rows = Vec::new();
        let (entries, _) = peer.list(log_folder(table), None, ENTRIES_MAX).await?;
        for entry in entries {
            let entry: LogEntry = wire::decode(&self.read_written(peer, entry.name).await?)?;
            for file in entry.files {
                let bytes = self.read_written(peer, ObjectName::new(format!("{table}/{file}"))?).await?;
                rows.extend(decode_file(&bytes).ok_or_else(|| Error::bug(format!("'{file}' ends within a row")))?);
            }
        }
        Ok(fingerprint(&rows))
    }

    /// An object of a table. From now on the mesh must keep it, like any that was put.
    async fn read_written(&self, peer: &Peer, name: ObjectName) -> Result<Bytes> {
        let missing = || Error::bug(format!("'{name}' is listed, and not there"));
        let (manifest, bytes) = whole(peer, name.clone()).await?.ok_or_else(missing)?;
        let now = self.now();
        for chunk in &manifest.chunks {
            self.state().ledger.copies.promise(now, &name, chunk.id);
        }
        Ok(bytes)
    }
}
