//! What calls of functions need beyond jobs: the values that they leave on peers, and room to wait for each other.

use futures::FutureExt;
use shoal_ports::{BoxFuture, ByteStream};
use shoal_types::{PeerId, RequestId, Result};

use super::Peer;

impl Peer {
    /// Reads a value that a program has left at `holder` for the client `owner`.
    pub fn read_value(&self, holder: PeerId, owner: RequestId, value: RequestId) -> BoxFuture<'_, Result<ByteStream>> {
        async move {
            self.caller.check_exec()?;
            self.services.jobs.read_value(holder, owner, value).await
        }
        .boxed()
    }

    /// Drops these values of a client on all peers, and keeps its others for a while. Without a list, it drops all.
    pub fn release_values(&self, owner: RequestId, released: Option<Vec<RequestId>>) -> BoxFuture<'_, Result<()>> {
        async move {
            self.caller.check_exec()?;
            self.services.jobs.release_values(owner, released).await;
            Ok(())
        }
        .boxed()
    }

    /// Checks that the process which this handle's terms name may wait here.
    pub fn check_waiter(&self) -> Result<()> {
        let Some(waiter) = self.terms.waiter else { return Ok(()) };
        self.caller.check_exec().and_then(|()| self.services.jobs.runner.check_room_to_wait(waiter))
    }
}
