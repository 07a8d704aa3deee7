//! What a Rust program asks of a peer with the engine: the rows of a statement or a scan, and the files at a URL.

use std::pin::pin;
use std::sync::Arc;

use futures::future::{Either, select};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use shoal_ports::{ByteStream, Flow, TableFile, TableSource};
use shoal_types::{
    Caller, Error, ErrorClass, JobOptions, JobWork, PeerId, Query, QuerySource, RemoteFile, Result, StagePlan,
    StageTraits, wire,
};

use crate::flow_messages;
use crate::jobs::Jobs;
use crate::jobs::answer::Answer;
use crate::jobs::engine_flow::{EngineRequest, no_engine, request_from};
use crate::jobs::tables::remote::RemoteFiles;
use crate::jobs::worker::io::WorkerIo;

/// The answer is sent in messages of this size, each a `Result<Option<Bytes>>`. `None` ends it.
const PIECE_BYTES: usize = 4 << 20;

impl Jobs {
    /// Runs a statement as the owner of the mesh, and returns its rows as blocks. Dropping the future cancels it.
    pub(crate) async fn statement_rows(
        self: &Arc<Self>,
        source: QuerySource,
        title: String,
        options: JobOptions,
    ) -> Result<Vec<u8>> {
        self.ask_engine(EngineRequest::Rows { source, title, options }).await
    }

    /// Lists the files at a URL for a peer that reaches no other stores.
    pub(crate) async fn resolve_through_engine(self: &Arc<Self>, url: String) -> Result<Vec<TableFile>> {
        let files: Vec<RemoteFile> = wire::decode(&self.ask_engine(EngineRequest::Files { url }).await?)?;
        Ok(files.into_iter().map(TableFile::remote).collect())
    }

    /// Answers [`Planning::plan_scan`](shoal_ports::Planning::plan_scan).
    pub(crate) async fn plan_scan(
        self: &Arc<Self>,
        source: QuerySource,
        caller: Caller,
    ) -> Result<Option<(StagePlan, StageTraits)>> {
        wire::decode(&self.ask_engine(EngineRequest::PlanScan { source, caller }).await?)
    }

    /// Answers [`FlowHeader::Engine`](shoal_messages::FlowHeader::Engine).
    pub(crate) async fn serve_engine_request(self: &Arc<Self>, Flow { mut writer, mut reader }: Flow) -> Result<()> {
        let request =
            self.timeout("a request to the engine", self.config.timing.chunk, flow_messages::receive(&mut reader));
        let request = request.await?.ok_or(Error::Cancelled)?;
        let answer = async {
            let mut pieces = pin!(stream::once(self.answer_engine_request(request)).try_flatten());
            loop {
                match pieces.try_next().await {
                    Ok(Some(bytes)) => {
                        for piece in bytes.chunks(PIECE_BYTES) {
                            flow_messages::send(&mut writer, &Ok::<_, Error>(Some(bytes.slice_ref(piece)))).await?;
                        }
                    }
                    end => break flow_messages::send(&mut writer, &end).await?,
                }
            }
            writer.finish().await
        };
        match select(pin!(answer), reader.next()).await {
            Either::Left((sent, _)) => sent,
            Either::Right(_) => Ok(()),
        }
    }

    /// Tries the peers with the engine in turn. A statement's request id makes all tries one job.
    async fn ask_engine(self: &Arc<Self>, mut request: EngineRequest) -> Result<Vec<u8>> {
        let mut failure = no_engine();
        for peer in self.engine_peers().await {
            let answer = pin!(self.ask_engine_at(peer, &request));
            match select(answer, pin!(self.clone().until_parted(peer).map(Err))).await.factor_first().0 {
                Err(error) if error.class() == ErrorClass::Retry => failure = error,
                outcome => return outcome,
            }
            if let EngineRequest::Rows { options, .. } = &mut request {
                options.is_resent = true;
            }
        }
        Err(failure)
    }

    fn ask_engine_at(
        self: &Arc<Self>,
        peer: PeerId,
        request: &EngineRequest,
    ) -> impl Future<Output = Result<Vec<u8>>> + use<> {
        let (jobs, request) = (self.clone(), request.clone());
        async move {
            let answer = match peer == jobs.me {
                true => jobs.answer_engine_request(request).await?,
                false => request_from(&jobs.node, peer, &request).await?,
            };
            answer.map_ok(Vec::from).try_concat().await
        }
    }

    async fn answer_engine_request(self: &Arc<Self>, request: EngineRequest) -> Result<ByteStream> {
        match request {
            EngineRequest::Rows { source, title, options } => {
                let work = JobWork::Source { source, query: Query::new(title) };
                let answer = self.submit(Caller::Owner, work, options, Arc::default(), Vec::new()).await?;
                let next = |mut answer: Answer| async move {
                    Ok(answer.next_frame(|error| error).await?.map(|frame| (frame, answer)))
                };
                Ok(self.ports.compute.answer_as_blocks(stream::try_unfold(answer, next).boxed()))
            }
            EngineRequest::Files { url } => {
                let files = RemoteFiles::new(&self.files).resolve(&url).await?;
                let remote =
                    |file: TableFile| if let TableSource::Remote(file) = file.source { Some(file) } else { None };
                Ok(stream::iter([wire::encode(&Vec::from_iter(files.into_iter().filter_map(remote)))]).boxed())
            }
            EngineRequest::PlanScan { source, caller } => {
                Ok(stream::iter([wire::encode(&self.plan_scan_here(source, &caller).await?)]).boxed())
            }
            EngineRequest::Scan { task, fragment } => {
                Ok(self.ports.compute.scan_blocks(task, fragment, Arc::new(WorkerIo::new(self.runner.clone()))))
            }
        }
    }

    async fn plan_scan_here(
        self: &Arc<Self>,
        source: QuerySource,
        caller: &Caller,
    ) -> Result<Option<(StagePlan, StageTraits)>> {
        let compute = &self.ports.compute;
        // Such a statement may take effect while it is planned.
        if compute.is_write(&source) {
            return Ok(None);
        }
        let (_, planning) = self.planning_without_job(caller, false, Arc::default())?;
        let plan = compute.plan_source(source, Query::TASK_MEMORY_BYTES, planning).await?;
        let Ok([stage]) = <[StagePlan; 1]>::try_from(plan.stages) else { return Ok(None) };
        let traits = compute.stage_traits(&stage)?;
        Ok((traits.is_reusable && traits.is_streamable).then_some((stage, traits)))
    }
}
