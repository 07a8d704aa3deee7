//! Tells a recovery of this mesh from a recovery that has run in a copy of it.

use shoal_messages::{Request, Response};
use shoal_types::{PeerId, Result};

use crate::consensus::Consensus;

impl Consensus {
    /// Answers [`Request::History`].
    pub fn tell_history(&self) -> Response {
        Response::History(self.witnesses.note.lock().history.clone())
    }

    /// Checks the sender of a recovery's record. A true survivor has every mark that this peer has seen of it.
    ///
    /// Only proof counts, since a lost member must stop even if the sender is too old or too busy to answer.
    ///
    /// # Errors
    /// [`Error::NotReady`](shoal_types::Error::NotReady) if `from` is a copy that lacks a mark of its original.
    pub async fn refuse_recovered_copy(&self, from: PeerId) -> Result<()> {
        let Some(known) = self.mark_of(from) else { return Ok(()) };
        let answer = self.ports.transport.call(from, Request::History.encode()?, self.config.timing.call).await;
        match answer.and_then(|frame| Response::decode(&frame)) {
            Ok(Response::History(history)) if !history.contains(known) => {
                let member = self.describe_member(from);
                tracing::warn!(member, "ignored a recovery that has run in a copy of this mesh; stop one of the two");
                Err(self.not_ready("the recovery has run in a copy of its mesh"))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }
}
