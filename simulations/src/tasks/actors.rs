//! Clients that call a program's named actors on a simulated mesh.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, try_join_all};
use parking_lot::Mutex;
use shoal_ports::Clock;
use shoal_runtime::{ActorAnswer, ActorRequest, Peer};
use shoal_tasks::{Actor, ActorClient, ActorRoute};
use shoal_types::{Error, Result};

use super::client::at_any_peer;
use super::{SimulatedMesh, SimulatedRun};
use crate::random::Random;
use crate::world::World;

/// A client gives up on a peer that is silent for so long, and asks another. That peer goes on with the request.
const SILENCE_MAX: Duration = Duration::from_secs(8);

/// How long after the last fault and the last client the final calls are made.
const AFTERMATH: Duration = Duration::from_secs(90);

/// One call of an actor on a [`SimulatedMesh`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct SimulatedCall<R> {
    pub actor: String,
    /// When it was made, and when it was answered, in virtual time.
    pub began: Duration,
    pub ended: Duration,
    pub reply: Result<R>,
}

/// A client outside the mesh, which asks any peer and has the world's own clock.
struct Outside {
    world: World,
    random: Mutex<Random>,
}

impl SimulatedMesh {
    /// Starts a new mesh, on which clients call actors while links, clocks, disks and peers fail.
    ///
    /// Each client makes its calls one after the other, each by the name of an actor. The `last` ones are made once
    /// all has been calm for long, and all clocks have passed the latest time that a wrong one has shown: an alarm that
    /// it has set rings no earlier. The results are in the order of the clients, and end with those of `last`.
    pub fn call_actors<A: Actor>(
        &self,
        clients: Vec<Vec<(String, A::Message)>>,
        last: Vec<(String, A::Message)>,
    ) -> Result<SimulatedRun<SimulatedCall<A::Reply>>> {
        self.run_client(|world, faults| async move {
            world.until_formed().await;
            let (calm, clock_lead) = faults.schedule_chaos(&world);
            let clients = clients.into_iter().zip(1..).map(|(calls, number)| run_client::<A>(&world, number, calls));
            let mut calls: Vec<_> = try_join_all(clients.collect::<Vec<_>>()).await?.into_iter().flatten().collect();
            world.sleep(calm.saturating_sub(world.now()) + AFTERMATH).await;
            if !clock_lead.is_zero() {
                // To wait for those hours would take as long as many runs.
                world.hosts().into_iter().for_each(|host| world.set_clock(host, clock_lead.as_millis() as i64, 0));
                world.sleep(AFTERMATH).await;
            }
            calls.extend(run_client::<A>(&world, 0, last).await?);
            Ok(calls)
        })
    }
}

async fn run_client<A: Actor>(
    world: &World,
    number: u64,
    calls: Vec<(String, A::Message)>,
) -> Result<Vec<SimulatedCall<A::Reply>>> {
    let outside = || Outside { world: world.clone(), random: Mutex::new(world.random(&[704, number])) };
    let (client, mut made) =
        (ActorClient::new(Box::new(outside()), Arc::new(outside()), u128::from(number) << 64), vec![]);
    for (actor, message) in calls {
        let (handle, began) = (client.handle::<A>(&actor)?, world.now());
        let reply = handle.call(message).await;
        made.push(SimulatedCall { actor, began, ended: world.now(), reply });
    }
    Ok(made)
}

impl ActorRoute for Outside {
    fn ask(&self, request: ActorRequest) -> BoxFuture<'_, Result<ActorAnswer>> {
        let mut random = Random::of(self.random.lock().next_u64(), &[]);
        async move {
            let ask = at_any_peer(&self.world, &mut random, async |peer: Peer| peer.ask_named_actor(request).await);
            let silence = self.sleep(SILENCE_MAX).map(|()| None);
            let answer = futures::future::select(ask.boxed(), silence).await.factor_first().0;
            answer.unwrap_or_else(|| Err(Error::Timeout { what: "a peer".into(), ms: SILENCE_MAX.as_millis() as u64 }))
        }
        .boxed()
    }
}

impl Clock for Outside {
    fn now(&self) -> Duration {
        self.world.now()
    }

    fn wall_ms(&self) -> u64 {
        self.world.now().as_millis() as u64
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'static, ()> {
        let world = self.world.clone();
        async move { world.sleep(time).await }.boxed()
    }
}
