//! Reads and changes the attributes of objects.

use bytes::Bytes;
use shoal_cluster::common::release::Release;
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_register::{Decision, Ending};
use shoal_types::{Attributes, Error, ObjectName, PeerId, PeerInfo, RequestId, Result, StoredObject};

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
            self.check_attributes(&attributes)?;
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

    /// Refuses attributes that are too long, and any while a live peer could not read them.
    pub(super) fn check_attributes(&self, attributes: &Attributes) -> Result<()> {
        if attributes.is_empty() {
            return Ok(());
        }
        attributes.check()?;
        match self.peer_of_earlier_release(|_| true) {
            None => Ok(()),
            Some(peer) => Err(Error::invalid(
                format!("peer {} runs a release that cannot read objects with attributes", peer.short()),
                "update that peer first",
            )),
        }
    }

    pub(super) fn is_of_earlier_release(&self, peer: PeerId) -> bool {
        self.peer_of_earlier_release(|other| other == peer).is_some()
    }

    fn peer_of_earlier_release(&self, is_wanted: impl Fn(PeerId) -> bool) -> Option<PeerId> {
        let is_earlier = |info: &PeerInfo| Release::ATTRIBUTES.is_lacking_at(info);
        self.members.look(|table| {
            let mut wanted = table.live().filter(|(peer, _)| is_wanted(*peer));
            wanted.find(|(_, entry)| entry.info.as_deref().is_some_and(is_earlier)).map(|(peer, _)| peer)
        })
    }
}
