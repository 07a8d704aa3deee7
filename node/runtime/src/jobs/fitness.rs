//! Whether peers meet the needs of programs.

use std::sync::Arc;

use shoal_types::{Error, ErrorClass, ErrorCode, Fitness, PeerId, ProgramNeeds, Request, Response};

use crate::jobs::Jobs;
use crate::jobs::worker::io::WorkerIo;

impl Jobs {
    /// Asks a peer, perhaps this one. `None` if it was not reached.
    pub(crate) async fn ask_fitness(&self, peer: PeerId, needs: ProgramNeeds) -> Option<Fitness> {
        match self.call(peer, Request::Fitness(Box::new(needs))).await {
            Ok(Response::Fitness(fitness)) => Some(fitness),
            Ok(_) | Err(Error::BadFrame { .. }) => {
                Some(Fitness::Unfit(Error::invalid("its release knows no needs of programs", "upgrade it")))
            }
            Err(error) if error.class() == ErrorClass::Retry => None,
            Err(error) => Some(Fitness::Unfit(error)),
        }
    }

    /// Answers [`shoal_types::Request::Fitness`].
    pub(crate) async fn fitness_here(self: &Arc<Self>, needs: ProgramNeeds) -> Fitness {
        match self.ports.compute.programs() {
            Some(programs) => programs.fitness(needs, Arc::new(WorkerIo::new(self.clone()))).await,
            None => Fitness::Unfit(Error::invalid(
                ErrorCode::RunsNoPrograms.message(&[]),
                "start it with: shoal up --allow-exec",
            )),
        }
    }
}
