//! Lists the nameless chunks that a detached job reads, so that they outlive the program that submitted it.
//!
//! The lists lie beside the job's stored answers, so a sweeper of any release removes them with the job's record.

use shoal_types::{ChunkRef, Etag, Format, JobId, Manifest, ObjectEntry, ObjectName, Result};

use crate::jobs::record::stored_answer::ANSWERS;
use crate::jobs::record::{Records, key_of};

/// The ETag of every list.
const ETAG: &str = "pinned-inputs";

impl Records {
    /// Keeps chunks until the first sweep after the job's end. The job must have its record.
    pub(crate) async fn pin_chunks(&self, job: JobId, kind: &str, chunks: &[ChunkRef]) -> Result<()> {
        for (number, chunks) in chunks.chunks(Manifest::CHUNKS_MAX).enumerate() {
            let name = ObjectName::system(&format!("{ANSWERS}{}/{job}-{kind}-{number}", key_of(job)))?;
            let list = Manifest {
                bytes: chunks.iter().map(|chunk| u64::from(chunk.bytes)).sum(),
                etag: Etag(ETAG.into()),
                md5: None,
                format: Format::Bytes,
                modified_ms: self.node.ports.clock.wall_ms(),
                chunks: chunks.to_vec(),
                inline: None,
                reading: None,
            };
            self.objects.name(&name, &list).await?;
        }
        Ok(())
    }
}

/// Whether an entry in the folder of answers is such a list.
pub(crate) fn is_pinned_inputs(entry: &ObjectEntry) -> bool {
    entry.manifest.etag.0 == ETAG
}
