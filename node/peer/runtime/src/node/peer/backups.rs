//! The records of which `shoal backup` and `shoal restore` make backups.

use shoal_objects::metadata::system_record::SystemRecord;
use shoal_objects::objects::backup::{BackupPage, RecordClass};
use shoal_ports::ByteStream;
use shoal_types::{Error, NameValue, ObjectName, RegisterPlace, RegisterSpan, Result};

use super::Peer;

impl Peer {
    /// The records of a span after `after`. Only the peer's owner gets them `with_secrets`.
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
        let last = if with_secrets { RecordClass::Secret } else { RecordClass::Setting };
        self.services.objects.backup_page(span, after, last).await
    }

    /// Stores one record of a backup with its chunks. Doing it again changes nothing.
    ///
    /// # Errors
    /// [`Error::Conflict`] if its name stands for something else.
    pub async fn restore_record(&self, body: ByteStream) -> Result<()> {
        self.restore_record_with(body, false).await
    }

    /// Like [`Peer::restore_record`]. If the backup's keys are `left_behind`, the work of actors goes on without them.
    pub async fn restore_record_with(&self, body: ByteStream, left_behind: bool) -> Result<()> {
        self.caller.check_admin("restore a backup")?;
        let received = self.services.objects.receive_record(body).await?;
        let (Some(value), Some(name)) = (received.record.name_value()?, received.record.name().cloned()) else {
            return self.services.objects.restore_record(received).await;
        };
        match (SystemRecord::of(&name), &value, value.manifest()) {
            (_, NameValue::Stream { .. }, _) => self.services.streams.restore(&name, received).await,
            (Some((SystemRecord::ActorHead, actor)), _, Some(manifest)) => {
                self.services.named_actors.restore(&ObjectName::new(actor)?, manifest.clone(), left_behind).await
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
