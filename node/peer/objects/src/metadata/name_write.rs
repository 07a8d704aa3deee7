//! Changes names, one operation after another through each peer.

use bytes::Bytes;
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_register::{Decision, Ending, Outcome};
use shoal_types::{ObjectName, RegisterKey, Result};

use crate::metadata::Metadata;
use crate::metadata::buckets::CachedSettings;

/// Decides what becomes of the value that it is given. It may be called again with
/// another one.
pub(super) type NameChange<'a> = &'a mut (dyn FnMut(Option<&Bytes>) -> Decision + Send);

impl Metadata {
    /// Changes a name by the settings of its bucket. In a bucket with a history the old
    /// value is archived if `is_kept`.
    pub(super) fn change_name<'a>(
        &'a self,
        name: &'a ObjectName,
        is_kept: bool,
        begin: ProposalStart,
        change: NameChange<'a>,
    ) -> ServiceFuture<'a, Result<Outcome>> {
        Box::pin(async move {
            let changed = async {
                let mut lock = self.write_locks.of(name, self.me).await?;
                loop {
                    let believed = self.cached_settings(&name.bucket_name()).await?;
                    if believed.settings.history_s > 0 {
                        return self.write_versioned(name, is_kept, change).await;
                    }
                    // Of many who race for one version most lose, and one round tells them all.
                    if let Some(value) = lock.shared().filter(|_| begin == ProposalStart::Racing)
                        && matches!(change(value.as_ref()), Decision::Refuse)
                    {
                        return Ok(Outcome { value: value.clone(), ending: Ending::Refused });
                    }
                    if let Some(outcome) = self.write_unversioned(name, &believed, begin, change).await? {
                        if outcome.ending == Ending::Refused {
                            lock.share(outcome.value.clone());
                        }
                        return Ok(outcome);
                    }
                }
            };
            // The running operation and this one, of which one may wait for slow members.
            self.timeout(&format!("'{name}'"), self.config.timing.busy() + self.config.timing.name, changed).await
        })
    }

    /// Changes a name in a bucket without a history. `None` if nothing was changed because
    /// the bucket may have got one: this machine may have slept in the middle.
    async fn write_unversioned(
        &self,
        name: &ObjectName,
        believed: &CachedSettings,
        begin: ProposalStart,
        change: NameChange<'_>,
    ) -> Result<Option<Outcome>> {
        let (key, mut is_late) = (RegisterKey::Object(name.clone()), false);
        let in_time = |found: Option<&Bytes>| {
            is_late = believed.is_outlived(self);
            if is_late { Decision::Refuse } else { change(found) }
        };
        let outcome = self.propose(&key, begin, in_time).await?;
        Ok((!is_late || outcome.ending != Ending::Refused).then_some(outcome))
    }
}
