//! The records of which `shoal backup` and `shoal restore` make backups.

use shoal_objects::objects::backup::{BackupPage, RecordClass};
use shoal_ports::ByteStream;
use shoal_types::{Error, NameValue, RegisterPlace, RegisterSpan, Result};

use super::Peer;

impl Peer {
    /// The records of a span after `after`. Only the peer's owner gets them `with_secrets`.
    #[doc(hidden)]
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
    #[doc(hidden)]
    pub async fn restore_record(&self, body: ByteStream) -> Result<()> {
        self.caller.check_admin("restore a backup")?;
        let received = self.services.objects.receive_record(body).await?;
        match (received.record.name_value()?, received.record.name().cloned()) {
            (Some(NameValue::Live { .. }), Some(name)) => self.services.streams.restore(&name, received).await,
            _ => self.services.objects.restore_record(received).await,
        }
    }
}
