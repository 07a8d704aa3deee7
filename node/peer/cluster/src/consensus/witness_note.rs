//! What a peer stores of its own promises' history, and of those whose witness it is.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_messages::{PromiseHistory, PromiseMark};
use shoal_ports::Store;
use shoal_stored::{Kind, Stored};
use shoal_types::{Error, ErrorCode, PeerId, Result};

const NOTE: &str = "witnesses";

/// The note with the details of a verdict.
const VERDICT_NOTE: &str = "witness-verdict";

/// The stored finding that a directory has forgotten its promises. It keeps the peer from starting.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HistoryVerdict {
    /// The name and address of the member that has seen a later state.
    pub witness: Option<String>,
}

impl Stored for HistoryVerdict {
    const KIND: Kind = Kind::HistoryVerdict;
}

impl HistoryVerdict {
    /// The verdict on the stopped peer `me`, if there is one.
    pub fn read(store: &dyn Store, me: PeerId) -> Result<Option<Self>> {
        if WitnessNote::stored(store)?.refused != Some(me) {
            return Ok(None);
        }
        Ok(Some(store.note_get(VERDICT_NOTE)?.map(|note| shoal_stored::decode(&note)).transpose()?.unwrap_or_default()))
    }

    /// Lets a stopped peer start again. Its own marks stay, so a member of another history still refuses it.
    ///
    /// The marks of others are dropped. It may have taken some from their copies, and would accuse the originals.
    pub fn lift(store: &dyn Store) -> Result<()> {
        WitnessNote { history: WitnessNote::stored(store)?.history, ..WitnessNote::default() }.write(store)?;
        Self::default().write(store)
    }

    pub(super) fn write(&self, store: &dyn Store) -> Result<()> {
        store.note_put(VERDICT_NOTE, &shoal_stored::encode(self)?)
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct WitnessNote {
    pub(super) history: PromiseHistory,
    /// The latest mark of each peer that has reported here.
    pub(super) seen: BTreeMap<PeerId, PromiseMark>,
    /// The identity under which this directory was found to have forgotten.
    pub(super) refused: Option<PeerId>,
}

impl Stored for WitnessNote {
    const KIND: Kind = Kind::Witnesses;
}

impl WitnessNote {
    /// # Errors
    /// Those of the store, and the [`refusal`] if that was found before.
    pub(crate) fn read(store: &dyn Store, me: PeerId) -> Result<Self> {
        let note = Self::stored(store)?;
        if note.refused == Some(me) { Err(refusal(me)) } else { Ok(note) }
    }

    /// Reads the note for a run. A peer that is to join drops the marks of others: they may be of another history.
    pub(super) fn load(store: &dyn Store, me: PeerId, is_member: bool) -> Result<Self> {
        let mut note = Self::read(store, me)?;
        if !note.seen.is_empty() && !is_member {
            note.seen.clear();
            if let Err(error) = note.write(store) {
                tracing::debug!(%error, "could not store the marks of promises");
            }
        }
        Ok(note)
    }

    fn stored(store: &dyn Store) -> Result<Self> {
        Ok(store.note_get(NOTE)?.map(|note| shoal_stored::decode(&note)).transpose()?.unwrap_or_default())
    }

    pub(super) fn write(&self, store: &dyn Store) -> Result<()> {
        store.note_put(NOTE, &shoal_stored::encode(self)?)
    }
}

/// Tells a peer that has forgotten why it stops, and how to go on.
pub(super) fn refusal(me: PeerId) -> Error {
    Error::invalid(
        format!(
            "peer {} has forgotten what it promised: its data directory is a copy or was rolled back, \
             and another member has seen a later state of it",
            me.short()
        ),
        "to join as a new member, delete the file 'identity' in this directory and start again; give a copy a name \
         of its own (--name, or MeshBuilder::name in Rust). \
         To restore a whole mesh, stop all members first, and then unpack all copies anew. If this is \
         the original and the others are copies, stop those, and run: shoal recover --keep-history --dir DIR",
    )
    .with_code(ErrorCode::ForgottenPromises)
}

/// Tells a peer that has met a member of another history why it stops, and how to go on.
pub(super) fn divergence(me: PeerId, member: &str) -> Error {
    Error::invalid(
        format!(
            "peer {} has forgotten what it promised in another history: two copies of this mesh have run separately, \
             and {member} is of the other one",
            me.short()
        ),
        "only one history can go on, without what the other has written since the copy. To keep this one, stop all \
         peers of the other, and start this peer again. To keep the other, move this directory away, and join with \
         an empty one: shoal up --invite, or MeshBuilder::invite in Rust",
    )
    .with_code(ErrorCode::ForgottenPromises)
}

#[cfg(test)]
mod tests {
    use shoal_mocks::{Store as Kept, info};

    use super::*;

    #[test]
    fn a_refused_directory_accuses_nobody_once_it_is_freed_or_has_a_new_identity() {
        let store = Kept::default();
        let me = info(1).id;
        let mut refused = WitnessNote { refused: Some(me), ..WitnessNote::default() };
        refused.history.advance(7);
        refused.seen.insert(info(2).id, PromiseMark { run: 8, count: 1 });
        refused.write(&store).unwrap();
        assert!(HistoryVerdict::read(&store, me).unwrap().is_some());
        HistoryVerdict::lift(&store).unwrap();
        let freed = WitnessNote::read(&store, me).unwrap();
        assert!(freed.seen.is_empty() && freed.history == refused.history);

        refused.write(&store).unwrap();
        assert!(WitnessNote::load(&store, info(3).id, false).unwrap().seen.is_empty());
    }
}
