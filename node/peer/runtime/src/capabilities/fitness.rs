//! Whether peers meet the needs of programs.

use std::time::Duration;

use shoal_messages::{Request, Response};
use shoal_types::{Error, ErrorClass, Fitness, PeerId, ProgramNeeds};

use super::KnownCapabilities;

/// A new job or actor waits so long for what actors hold: one of them may be ending.
pub(crate) const ENDING_WAIT: Duration = Duration::from_millis(2500);

pub(crate) const MAKE_ROOM: &str = "close an actor, or add a peer; 'shoal actor ls' lists them";

/// Why a peer is ready for no process.
pub(crate) fn held_by_actors() -> Error {
    Error::invalid("actors hold its GPUs or its memory", MAKE_ROOM)
}

impl KnownCapabilities {
    /// Asks a peer, perhaps this one. `None` if it was not reached.
    pub(crate) async fn ask_fitness(&self, peer: PeerId, needs: ProgramNeeds) -> Option<Fitness> {
        match self.call(peer, Request::Fitness(Box::new(needs))).await {
            Ok(Response::Fitness(fitness)) => Some(fitness),
            Ok(_) => None,
            Err(error) if error.class() == ErrorClass::Retry => None,
            Err(error) => Some(Fitness::Unfit(error)),
        }
    }
}
