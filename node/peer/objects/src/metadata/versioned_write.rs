use bytes::Bytes;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::common::timestamp::Timestamp;
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_register::{Decision, Ending, Outcome};
use shoal_types::{Error, ObjectName, RegisterKey, Result};

use crate::metadata::Metadata;
use crate::metadata::name_write::NameChange;

/// How often a write meets another value than the one it has archived, before it gives
/// up.
const TRIES: u32 = 32;

impl Metadata {
    /// Changes a name in a bucket with a history: archives the old value first if it
    /// `is_kept`. Costs a read, a write of the history, and the write itself.
    pub(super) async fn write_versioned(
        &self,
        name: &ObjectName,
        is_kept: bool,
        change: NameChange<'_>,
    ) -> Result<Outcome> {
        let key = RegisterKey::Object(name.clone());
        for _ in 0..TRIES {
            let slot = self.consensus.slot_if_contended(&key).await;
            let begin = if slot.is_some() { ProposalStart::WithSlot } else { ProposalStart::Racing };
            let began = Timestamp::now(self);
            let before = self.read_value(name).await?;
            let ending = match change(before.as_ref()) {
                Decision::Write(_) => Ending::Written,
                Decision::Leave => Ending::Left,
                Decision::Refuse => Ending::Refused,
            };
            if ending != Ending::Written {
                return Ok(Outcome { value: before, ending });
            }
            let replaced = before.as_ref().filter(|_| is_kept);
            let is_late = self.has_injected(InjectedBug::KeepsHistoryLate);
            if let (Some(replaced), false) = (replaced, is_late) {
                self.archive_version(name, replaced, began).await?;
            }
            // If the machine slept, the archived version may have expired.
            let has_slept = || began.age(self) > self.config.timing.name * 2;
            let mut has_moved = false;
            let swap = |now: Option<&Bytes>| {
                has_moved = now != before.as_ref() || has_slept();
                if has_moved { Decision::Refuse } else { change(now) }
            };
            let outcome = self.propose(&key, begin, swap).await?;
            if outcome.ending != Ending::Refused || !has_moved {
                if let (Some(replaced), true) = (replaced, is_late) {
                    self.archive_version(name, replaced, began).await?;
                }
                // The version was replaced later than archived.
                if let (Some(replaced), Ending::Written, true) = (replaced, outcome.ending, has_slept())
                    && let Err(error) = self.archive_version(name, replaced, began).await
                {
                    tracing::info!(%name, %error, "the archived version expires early");
                }
                return Ok(outcome);
            }
            self.consensus.note_contended(&key);
        }
        Err(Error::contended(name.to_string(), TRIES))
    }
}
