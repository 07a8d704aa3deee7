//! Sets programs up when the first one runs. Ending them reads all of `/proc`, which takes longer than a small query.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use futures::future::{self, BoxFuture, FutureExt};
use futures::stream::{self, BoxStream, StreamExt};
use shoal_ports::{AnswerEnd, ByteStream, Launch, Program, ProgramEvent, Programs, TaskIo};
use shoal_programs::{ProgramOffer, end_programs};
use shoal_types::{Fitness, JobId, ProgramLog, ProgramNeeds, Result};

use crate::start::programs;

/// The user's own programs, on the user's own machine.
#[derive(Debug)]
pub(super) struct LazyPrograms {
    dir: PathBuf,
    memory_bytes: u64,
    programs: OnceLock<Result<Arc<dyn Programs>>>,
}

impl LazyPrograms {
    pub(super) fn new(dir: PathBuf, memory_bytes: u64) -> Self {
        Self { dir, memory_bytes, programs: OnceLock::new() }
    }

    /// Ends the programs that still run.
    pub(super) fn end(&self) {
        if self.programs.get().is_some() {
            end_programs(&self.dir);
        }
    }

    fn get(&self) -> &Result<Arc<dyn Programs>> {
        self.programs.get_or_init(|| {
            let mut offer = ProgramOffer::of_user(self.memory_bytes);
            offer.container_bytes = shoal_mesh::host::container_memory_bytes();
            programs(&self.dir, offer)
        })
    }

    fn start<T: Send + 'static>(
        &self,
        start: impl FnOnce(&dyn Programs) -> BoxStream<'static, Result<T>>,
    ) -> BoxStream<'static, Result<T>> {
        match self.get() {
            Ok(programs) => start(programs.as_ref()),
            Err(error) => stream::iter([Err(error.clone())]).boxed(),
        }
    }
}

impl Programs for LazyPrograms {
    fn launch(
        &self,
        launch: Launch,
        io: Arc<dyn TaskIo>,
        input: ByteStream,
    ) -> BoxStream<'static, Result<ProgramEvent>> {
        self.start(|programs| programs.launch(launch, io, input))
    }

    fn ask(
        &self,
        program: Program,
        needs: ProgramNeeds,
        is_fresh: bool,
        io: Arc<dyn TaskIo>,
        input: ByteStream,
        is_whole: AnswerEnd,
    ) -> ByteStream {
        self.start(|programs| programs.ask(program, needs, is_fresh, io, input, is_whole))
    }

    fn fitness(&self, needs: ProgramNeeds, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Fitness> {
        match self.get() {
            Ok(programs) => programs.fitness(needs, io),
            Err(error) => future::ready(Fitness::Unfit(error.clone())).boxed(),
        }
    }

    fn logs(&self, job: JobId) -> Vec<ProgramLog> {
        self.programs.get().into_iter().flatten().flat_map(|programs| programs.logs(job)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_set_up_until_a_program_needs_it() {
        let parent = tempfile::tempdir().unwrap();
        let programs = LazyPrograms::new(parent.path().join("programs"), 1 << 30);
        assert!(programs.logs(JobId::from_bytes([1; 10])).is_empty());
        programs.end();
        assert!(!programs.dir.exists());
        assert!(programs.get().is_ok() && programs.dir.exists());
    }
}
