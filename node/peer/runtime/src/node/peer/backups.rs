//! The records of which `shoal backup` and `shoal restore` make backups.

use futures::{StreamExt, TryStreamExt, stream};
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_objects::objects::backup::{BackupPage, RecordClass};
use shoal_ports::ByteStream;
use shoal_types::{Error, KeyId, NameValue, ObjectName, RegisterPlace, RegisterSpan, Result};

use super::Peer;

/// The records of jobs that are read at the same time.
const READ_AT_ONCE: usize = 16;

impl Peer {
    /// The records of a span after `after`. Only the peer's owner gets them `with_secrets`.
    ///
    /// The requests of jobs are only in the spans of their own two folders.
    pub async fn backup_page(
        &self,
        span: &RegisterSpan,
        after: Option<&RegisterPlace>,
        with_secrets: bool,
    ) -> Result<BackupPage> {
        self.caller.check_admin("back up the mesh")?;
        if with_secrets && self.caller.key().is_some() {
            let hint = "run it on a peer's machine, as its owner; or leave out --keys";
            return Err(Error::forbidden("no key is given the secrets of keys and credentials", hint));
        }
        if [SystemRecord::Job, SystemRecord::JobTombstone].iter().any(|kind| span.prefix == kind.path()) {
            let page = self.services.objects.backup_page(span, after, RecordClass::Request).await?;
            let saved: Vec<_> = page.records.into_iter().map(|it| self.services.jobs.saved_request(it)).collect();
            let saved: Vec<_> = stream::iter(saved).buffered(READ_AT_ONCE).try_collect().await?;
            return Ok(BackupPage { records: saved.into_iter().flatten().collect(), ..page });
        }
        let last = if with_secrets { RecordClass::Secret } else { RecordClass::Setting };
        self.services.objects.backup_page(span, after, last).await
    }

    /// Stores one record of a backup with its chunks. Doing it again changes nothing.
    ///
    /// # Errors
    /// [`Error::Conflict`] if its name stands for something else.
    pub async fn restore_record(&self, body: ByteStream) -> Result<()> {
        self.restore_record_with(body, None).await
    }

    /// Like [`Peer::restore_record`]. If the backup's keys are left behind, `revoked` has those that had ended. The
    /// work of actors goes on without the others.
    pub async fn restore_record_with(&self, body: ByteStream, revoked: Option<&[KeyId]>) -> Result<()> {
        self.caller.check_admin("restore a backup")?;
        let received = self.services.objects.receive_record(body).await?;
        let (Some(value), Some(name)) = (received.record.name_value()?, received.record.name().cloned()) else {
            return self.services.objects.restore_record(received).await;
        };
        match (SystemRecord::of(&name), &value, value.manifest()) {
            (_, NameValue::Stream { .. }, _) => self.services.streams.restore(&name, received).await,
            (Some((SystemRecord::ActorHead, actor)), _, Some(manifest)) => {
                self.services.named_actors.restore(&ObjectName::new(actor)?, manifest.clone(), revoked).await
            }
            (Some((kind @ (SystemRecord::Job | SystemRecord::JobTombstone), _)), _, Some(manifest)) => {
                self.services.jobs.restore_request(manifest, kind == SystemRecord::Job).await
            }
            // Its name is a hash of its content.
            (Some((SystemRecord::ActorCode, _)), ..) => match self.services.objects.restore_record(received).await {
                Err(error @ Error::Conflict { .. }) if !error.is_in_doubt() => Ok(()),
                outcome => outcome,
            },
            _ => self.services.objects.restore_record(received).await,
        }
    }
}
