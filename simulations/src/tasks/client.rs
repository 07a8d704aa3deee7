//! The client of a user's job: it stores the input, and asks peers until it has the results.

use std::time::Duration;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::{StreamExt, stream};
use shoal_runtime::{ContentOptions, Peer, PutCondition};
use shoal_tasks::{Submission, TaskRequest, Value};
use shoal_types::{Error, ErrorClass, ObjectName, Result};

use super::faults::FaultSchedule;
use crate::random::Random;
use crate::workload::blames_a_task;
use crate::world::World;

/// The pause before another peer is asked.
const AGAIN: Duration = Duration::from_secs(1);

/// How long after the last fault a failure may still be its consequence.
const AFTERMATH: Duration = Duration::from_secs(120);

pub(super) async fn run_job<T: Value>(
    world: World,
    objects: Vec<(String, Bytes)>,
    request: TaskRequest<T>,
    faults: FaultSchedule,
) -> Result<Vec<T>> {
    let mut random = world.random(&[702]);
    world.until_formed().await;
    for (name, bytes) in objects {
        let (name, body) = (ObjectName::new(name)?.for_clients()?, stream::iter([Ok(bytes)]).boxed());
        let put = async move |peer: Peer| peer.put(name, ContentOptions::default(), PutCondition::Always, body).await;
        at_any_peer(&world, &mut random, put).await.ok_or(Error::Cancelled)??;
    }
    world.tell(None, "the objects are stored, and the job is submitted");
    let calm = faults.schedule(&world) + AFTERMATH;
    // A request that is sent again finds its job. After a failure, the next number starts a new one.
    let mut number = 0;
    loop {
        let (request, id) = (request.clone(), number.to_string());
        let run = async move |peer: Peer| Submission::new(&peer, Ok(request)).detached().request_id(&id).await?.await;
        match at_any_peer(&world, &mut random, run).await {
            None => world.tell(None, "the client has lost its peer, and asks another"),
            Some(Err(error)) if world.now() < calm && (error.class() == ErrorClass::Retry || blames_a_task(&error)) => {
                world.tell(None, format!("the client asks again: {error}"));
                number += u32::from(matches!(error, Error::Exhausted { .. }) || blames_a_task(&error));
            }
            Some(outcome) => return outcome,
        }
        world.sleep(AGAIN).await;
    }
}

/// Asks a random peer; `None` if that dies, or none is up.
pub(super) async fn at_any_peer<T, F>(world: &World, random: &mut Random, ask: impl FnOnce(Peer) -> F) -> Option<T>
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    let (host, peer) = world.any_peer(random)?;
    let (asking, (tell, told)) = (ask(peer), oneshot::channel());
    world.at_host(host, async move { drop(tell.send(asking.await)) });
    told.await.ok()
}
