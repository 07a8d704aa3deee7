//! What a peer stores of its own promises' history, and of those whose witness it is.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_messages::{PromiseHistory, PromiseMark};
use shoal_ports::Store;
use shoal_types::{Error, ErrorCode, PeerId, Result, wire};

const NOTE: &str = "witnesses";

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct WitnessNote {
    pub(super) history: PromiseHistory,
    /// The latest mark of each peer that has reported here.
    pub(super) seen: BTreeMap<PeerId, PromiseMark>,
    /// The identity under which this directory was found to have forgotten.
    pub(super) refused: Option<PeerId>,
}

impl WitnessNote {
    /// # Errors
    /// Those of the store, and the [`refusal`] if that was found before.
    pub(crate) fn read(store: &dyn Store, me: PeerId) -> Result<Self> {
        let note: Self = store.note_get(NOTE)?.map(|note| wire::decode(&note)).transpose()?.unwrap_or_default();
        if note.refused == Some(me) { Err(refusal(me)) } else { Ok(note) }
    }

    pub(super) fn write(&self, store: &dyn Store) -> Result<()> {
        store.note_put(NOTE, &wire::encode(self)?)
    }
}

/// Tells a peer that has forgotten why it stops, and how to go on.
pub(super) fn refusal(me: PeerId) -> Error {
    Error::invalid(
        ErrorCode::ForgottenPromises.message(&[&me.short()])
            + ": its data directory is a copy or was rolled back, and another member has seen a later state of it",
        "to join as a new member, delete the file 'identity' in this directory and start again; give a copy a --name \
         of its own. To restore a whole mesh, stop all members first, and then unpack all copies anew",
    )
}
