//! The named actor that the liveness check calls.

use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use serde::{Deserialize, Serialize};
use shoal_runtime::{ActorAnswer, ActorRequest, Peer};
use shoal_tasks::{Actor, ActorClient, ActorContext, ActorRoute, Tasks};
use shoal_types::{Error, Result};

use crate::host::HostId;
use crate::ports::ClockPort;
use crate::world::World;

#[derive(Default, Serialize, Deserialize)]
struct Counter(u64);

/// Makes every error final, since the client would otherwise hide it by trying again.
struct WithoutRetries(Peer);

/// The actor classes that peers need for the liveness check.
pub(crate) fn actors() -> Tasks {
    Tasks::new().actor::<Counter>()
}

/// Adds one to a counter and returns its new value.
pub(super) async fn increment(world: &World, host: HostId, peer: &Peer, name: &str, serial: u64) -> Result<u64> {
    let incarnation = world.state().hosts[host.index()].incarnations;
    let clock = Arc::new(ClockPort::new(world.clone(), host, incarnation));
    let client = ActorClient::new(Box::new(WithoutRetries(peer.clone())), clock, u128::from(serial) << 64);
    client.handle::<Counter>(name)?.call(1).await
}

impl Actor for Counter {
    const CLASS: &'static str = "Counter";
    type Message = u64;
    type Reply = u64;

    fn handle(&mut self, amount: u64, _: &mut ActorContext) -> u64 {
        self.0 += amount;
        self.0
    }
}

impl ActorRoute for WithoutRetries {
    fn ask(&self, request: ActorRequest) -> BoxFuture<'_, Result<ActorAnswer>> {
        self.0.ask_named_actor(request).map_err(|error| Error::unknown_outcome(&error, "")).boxed()
    }
}
