//! Reads and changes the attributes of objects.

use bytes::Bytes;
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_register::{Decision, Ending};
use shoal_types::{Attributes, ObjectName, RequestId, Result, StoredObject};

use crate::metadata::Metadata;
use crate::metadata::names::{self, NameRecord};

impl Metadata {
    /// The object of a name with its attributes, if it exists.
    pub async fn find_object(&self, name: &ObjectName) -> Result<Option<StoredObject>> {
        Ok(self.read_record(name).await?.into_object(name.clone()))
    }

    /// Changes the attributes that clients give. The object keeps its ETag and its time, and
    /// gets no new version. `edit` may be called again, with newer attributes.
    pub async fn change_attributes(
        &self,
        name: &ObjectName,
        edit: impl Fn(&mut Attributes) + Send + Sync,
    ) -> Result<StoredObject> {
        let (drawn, mut refusal) = (RequestId::drawn(self.random()), None);
        let edited = |found: Option<&Bytes>| -> Result<Decision> {
            let there = NameRecord::of(found.cloned())?;
            let manifest = there.manifest.as_ref().ok_or_else(|| names::missing(name))?;
            manifest.require_object(name.as_str())?;
            let mut given = there.attributes.clone();
            edit(&mut given);
            let attributes = there.attributes.clone().with(given);
            if there.is_by(Some(drawn)) || attributes == there.attributes {
                return Ok(Decision::Leave);
            }
            attributes.check()?;
            let appends = there.appends.put_by_drawn(Some(drawn), None);
            Ok(Decision::Write(Some(names::put_by(manifest, &attributes, appends)?)))
        };
        let mut change = |found: Option<&Bytes>| {
            edited(found).unwrap_or_else(|error| {
                refusal = Some(error);
                Decision::Refuse
            })
        };
        let outcome = self.change_name(name, false, ProposalStart::Preparing, &mut change).await?;
        match refusal {
            Some(error) if outcome.ending == Ending::Refused => Err(error),
            _ => NameRecord::of(outcome.value)?.into_object(name.clone()).ok_or_else(|| names::missing(name)),
        }
    }
}
