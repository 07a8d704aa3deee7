//! Charges what a caller holds to the peer's budget for clients.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use shoal_budget::{Account, ClientBudget, FREE_BYTES, Purpose};
use shoal_objects::objects::read::bytes_held_by_reader;
use shoal_types::{Manifest, Result};

use super::Peer;

impl Peer {
    /// The memory of all clients, which the peer's listeners share.
    pub fn client_budget(&self) -> &ClientBudget {
        &self.services.chunks.client_budget
    }

    /// The caller's memory for a purpose.
    pub fn account(&self, purpose: Purpose) -> Account {
        self.client_budget().account((&self.caller).into(), purpose)
    }

    /// Reads an object for the caller, if the budget has room for another download.
    pub(super) fn download(
        &self,
        manifest: &Manifest,
        range: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, Result<Bytes>>> {
        let account = self.account(Purpose::Downloads);
        let charge = account.charge(bytes_held_by_reader(manifest, range).saturating_sub(FREE_BYTES))?;
        let bytes = self.services.objects.read_as((&self.caller).into(), manifest, range);
        Ok(if charge.bytes() == 0 { bytes } else { bytes.inspect(move |_| _ = charge.bytes()).boxed() })
    }
}
