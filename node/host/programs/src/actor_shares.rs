//! Tracks the GPUs and memory of users' actors. An actor may never end, so nothing waits for its share.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use shoal_ports::Launch;
use shoal_types::{Error, PeerId, ProgramNeeds};

use crate::resources::{Resources, Share};

/// The role with which a peer launches an actor.
const ACTOR_ROLE: &str = "actor";

/// How often a waiting process checks whether actors leave it any room.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The pause before a task that was crowded out runs again.
const RETRY_AFTER_MS: u64 = 1000;

/// Room for more processes than this is not counted.
const COUNTED_MAX: u32 = 256;

/// The reservations of this peer's actors, oldest first.
#[derive(Debug, Default)]
pub(crate) struct ActorShares(Mutex<Vec<Weak<Reservation>>>);

/// What an actor holds, or will hold once tasks have given it back.
#[derive(Debug)]
pub(crate) struct Reservation {
    needs: ProgramNeeds,
    pub(crate) share: OnceLock<Arc<Share>>,
}

impl ActorShares {
    /// Reserves the needs of a launch, if it is an actor's and takes a share.
    pub(crate) fn reserve(&self, launch: &Launch) -> Option<Arc<Reservation>> {
        if launch.program.role != ACTOR_ROLE || !takes_share(&launch.needs) {
            return None;
        }
        let reservation = Arc::new(Reservation { needs: launch.needs.clone(), share: OnceLock::new() });
        let mut all = self.0.lock();
        all.retain(|it| it.strong_count() > 0);
        all.push(Arc::downgrade(&reservation));
        Some(reservation)
    }

    /// Of `most` processes that fit on an empty peer, the number that fit beside the actors.
    pub(crate) fn room(&self, needs: &ProgramNeeds, most: u32, resources: &Resources) -> u32 {
        let (mut held, waiting) = self.shares();
        if held.is_empty() && waiting.is_empty() {
            return most;
        }
        let mut place = |needs: &ProgramNeeds| {
            let Some(share) = resources.place(needs, &held) else { return false };
            held.push(Arc::new(share));
            true
        };
        for actor in &waiting {
            place(actor);
        }
        (0..most.min(COUNTED_MAX)).take_while(|_| place(needs)).count() as u32
    }

    /// Ends once actors leave no room for a task. Its coordinator names the peer, and runs the task again.
    pub(crate) async fn crowd_out_task(&self, needs: &ProgramNeeds, resources: &Resources) -> Error {
        while !takes_share(needs) || self.room(needs, 1, resources) > 0 {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        Error::Busy { peer: PeerId::from_bytes([0; 32]), retry_after_ms: RETRY_AFTER_MS }
    }

    /// Ends once other actors leave no room for one that waits. Their parts of GPUs may lie otherwise than foreseen.
    pub(crate) async fn crowd_out_actor(&self, needs: &ProgramNeeds, resources: &Resources) -> Error {
        while resources.place(needs, &self.shares().0).is_some() {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        Error::invalid("other actors have taken the GPUs that it waited for", "make it again")
    }

    /// The shares that actors hold, and the needs of those that wait for theirs.
    fn shares(&self) -> (Vec<Arc<Share>>, Vec<ProgramNeeds>) {
        let (mut held, mut waiting) = (Vec::new(), Vec::new());
        for reservation in self.0.lock().iter().filter_map(Weak::upgrade) {
            match reservation.share.get() {
                Some(share) => held.push(share.clone()),
                None => waiting.push(reservation.needs.clone()),
            }
        }
        (held, waiting)
    }
}

fn takes_share(needs: &ProgramNeeds) -> bool {
    needs.milli_gpus > 0 || needs.memory_bytes > 0
}
