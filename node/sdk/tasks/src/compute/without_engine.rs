//! The [`Compute`] of a peer that has no query engine. It refuses queries, and cuts the formats that need none.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::{self, BoxFuture, FutureExt};
use shoal_chunker::{CutLimits, SpoolDir};
use shoal_ports::{Compute, Cut, Cutter, FrameStream, Planning, Spool, TaskIo};
use shoal_types::{Error, Format, JobId, JobPlan, OutputId, PeerId, Query, Result, TaskReport, TaskSpec};

pub(super) struct WithoutEngine {
    pub(super) peer: PeerId,
    pub(super) spill_dir: Option<Arc<SpoolDir>>,
    pub(super) cut_limits: CutLimits,
}

impl Compute for WithoutEngine {
    fn plan(&self, _: Query, _: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        future::err(no_engine()).boxed()
    }

    fn run(&self, _: TaskSpec, _: Bytes, _: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<TaskReport>> {
        future::err(no_engine()).boxed()
    }

    fn output(&self, output: OutputId, _: u32) -> Result<FrameStream> {
        Err(Error::OutputLost { output, holder: self.peer })
    }

    fn release(&self, _: JobId) {}

    fn forget(&self, _: JobId) {}

    fn cutter(&self, name: &str, format: Format) -> Box<dyn Cutter> {
        shoal_chunker::cutter(self.spill_dir.clone(), name, format, self.cut_limits).unwrap_or_else(|| {
            let what = format!("'{name}' is {}, which only a peer with the query engine can cut", format.as_str());
            Box::new(RefusingCutter(Error::invalid(what, "put it with shoal put, at a peer of shoal up in this mesh")))
        })
    }

    fn spool(&self) -> Option<Box<dyn Spool>> {
        self.spill_dir.clone().map(SpoolDir::spool)
    }

    fn ends_record(&self, name: &str, format: Format, bytes: &[u8]) -> bool {
        shoal_chunker::ends_record(name, format, bytes)
    }
}

fn no_engine() -> Error {
    Error::invalid("this peer has no query engine", "send SQL to a peer of shoal up")
}

/// Fails a put. Every kind of peer must cut an object into the same chunks.
struct RefusingCutter(Error);

impl Cutter for RefusingCutter {
    fn push(&mut self, _: Bytes) -> Result<Vec<Cut>> {
        Err(self.0.clone())
    }

    fn finish(&mut self) -> Result<Vec<Cut>> {
        Err(self.0.clone())
    }
}
