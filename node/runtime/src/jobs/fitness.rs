//! Whether peers meet the needs of programs.

use std::sync::Arc;

use shoal_types::{Error, Fitness, ProgramNeeds};

use crate::jobs::Jobs;
use crate::jobs::worker::io::WorkerIo;

impl Jobs {
    /// Answers [`shoal_types::Request::Fitness`].
    pub(crate) async fn fitness_here(self: &Arc<Self>, needs: ProgramNeeds) -> Fitness {
        match self.ports.compute.programs() {
            Some(programs) => programs.fitness(needs, Arc::new(WorkerIo::new(self.clone()))).await,
            None => Fitness::Unfit(Error::invalid("it runs no programs", "start it with: shoal up --allow-exec")),
        }
    }
}
