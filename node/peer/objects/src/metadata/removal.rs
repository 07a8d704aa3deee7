//! Removes names. In a bucket with a history a removal leaves a delete marker.

use std::collections::BTreeSet;

use bytes::Bytes;
use shoal_cluster::common::ServiceFuture;
use shoal_register::{Decision, Ending};
use shoal_types::{Error, ObjectName, Result};

use crate::metadata::conditional_write::{ConditionalWrite, PutCondition};
use crate::metadata::names::{NameRecord, begin_under, gone, holds, refusal};
use crate::metadata::version_id::VersionId;
use crate::metadata::{Metadata, versions};

/// What a removal leaves in a bucket with a history.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Removal {
    ForGood,
    /// The old version and a delete marker.
    Archived,
    /// A delete marker even if there was no object.
    Marked,
}

impl Metadata {
    /// Removes a name, if the condition holds. Returns whether it existed, or was
    /// removed by this very request. In a bucket with a history the old value is
    /// archived, unless `for_good` is set; then it cannot be archived later either.
    ///
    /// # Errors
    /// [`Error::Conflict`] if the name has another version; [`Error::Invalid`] for a live name.
    pub fn remove<'a>(
        &'a self,
        name: &'a ObjectName,
        conditional: &'a ConditionalWrite,
        for_good: bool,
    ) -> ServiceFuture<'a, Result<bool>> {
        let removal = if for_good { Removal::ForGood } else { Removal::Archived };
        Box::pin(async move { Ok(self.remove_as(name, conditional, removal).await?.0) })
    }

    /// Like [`Metadata::remove`], and returns the id of the delete marker in a bucket with a history. Without a
    /// condition it leaves one even if the name did not exist.
    pub async fn remove_with_marker(
        &self,
        name: &ObjectName,
        conditional: &ConditionalWrite,
    ) -> Result<Option<VersionId>> {
        let removal = if conditional.condition == PutCondition::Always { Removal::Marked } else { Removal::Archived };
        Ok(self.remove_as(name, conditional, removal).await?.1)
    }

    fn remove_as<'a>(
        &'a self,
        name: &'a ObjectName,
        conditional: &'a ConditionalWrite,
        removal: Removal,
    ) -> ServiceFuture<'a, Result<(bool, Option<VersionId>)>> {
        Box::pin(async move {
            if conditional.condition == PutCondition::IfAbsent {
                return Err(Error::invalid(
                    "what is absent cannot be removed",
                    "name the version that is to go, or none",
                ));
            }
            let (nonce, ConditionalWrite { condition, request }) = (self.random(), conditional.clone());
            // Folders have no history.
            let clock = self.version_clock(name).await?.filter(|_| !name.is_folder_marker());
            let (for_good, marks_absent) = (removal == Removal::ForGood, removal == Removal::Marked && clock.is_some());
            let (drawn, mut deleted_ms) = (self.draw_id(&condition, clock), None);
            // Every value that this was applied to: it is not known which attempt counted.
            let mut replaced = BTreeSet::new();
            let mut change = |found: Option<&Bytes>| {
                let there = match NameRecord::of(found.cloned()) {
                    Ok(there) if there.is_by(request) || there.is_by(drawn) => return Decision::Leave,
                    Ok(there) if there.manifest.is_none() && !marks_absent => return Decision::Leave,
                    Ok(there) if there.is_live() => return Decision::Refuse,
                    Ok(there) => there,
                    // An unreadable value remembers no requests.
                    Err(_) => NameRecord::default(),
                };
                replaced.extend(found.map(versions::number));
                if !holds(&condition, found) {
                    return Decision::Refuse;
                }
                deleted_ms = clock.map(|now_ms| there.next_ms(now_ms));
                let value = gone(nonce, there.appends.put_by_drawn(drawn, request), deleted_ms);
                value.map_or(Decision::Refuse, |value| Decision::Write(Some(value)))
            };
            let outcome = self.change_name(name, !for_good, begin_under(&condition), &mut change).await?;
            if for_good && outcome.ending == Ending::Written {
                for number in replaced {
                    self.write_version_tombstone(name, number).await?;
                }
            }
            let (is_removed, is_by_this_call) = match outcome.ending {
                Ending::Written => (true, true),
                Ending::Left => {
                    let there = NameRecord::of(outcome.value)?;
                    (there.is_by(request) || there.is_by(drawn), there.is_by(drawn))
                }
                Ending::Refused => return Err(refusal(name, outcome.value.as_ref())?),
            };
            match deleted_ms.filter(|_| is_by_this_call && !for_good) {
                Some(deleted_ms) => Ok((true, Some(self.archive_delete_marker(name, deleted_ms).await))),
                None => Ok((is_removed, None)),
            }
        })
    }
}
