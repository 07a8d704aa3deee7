//! Hands the requests and flows of other peers to the services that answer them.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use shoal_cluster::common::client_load::ClientRequest;
use shoal_cluster::common::rpc::{RequestHandler, read_end, send_error};
use shoal_job::PrefetchOrder;
use shoal_messages::{FlowHeader, Request, Response};
use shoal_ports::Flow;
use shoal_types::{Error, JobSummary, PeerId, RegisterKey, RegisterOp, Result, wire};

use crate::capabilities::platforms::own_platform;
use crate::jobs::worker::WorkerMsg;
use crate::node::erasure::ErasureStep;
use crate::services::Services;

impl RequestHandler for Services {
    fn handle(self: Arc<Self>, from: PeerId, request: Request) -> BoxFuture<'static, Result<Response>> {
        async move { self.answer(from, request).await }.boxed()
    }
}

impl Services {
    pub(super) async fn answer(&self, from: PeerId, request: Request) -> Result<Response> {
        if reads_registers(&request) {
            self.consensus.await_confirmation(from).await?;
        } else if spreads_decisions(&request) {
            self.consensus.await_common_history(from).await?;
        }
        match request {
            Request::LayoutGet => Ok(Response::Layout(self.layout().map(|layout| layout.layout().as_ref().clone()))),
            Request::LayoutLearn(layout) => self.layouts.learn(layout).await.map(|()| Response::Done),
            Request::RebalanceStatus(layout) => {
                self.layouts.rebalance_status.report(layout).map(Response::RebalanceStatus)
            }
            Request::Register { layout, key, op } => {
                self.layouts.fetch_if_newer(from, layout)?;
                // No client waits for a register of the layout. A read costs an acceptor little, and most are
                // polls of keys and live names, which would hold repair back for good.
                let is_awaited = !matches!(key, RegisterKey::Layout(..)) && !matches!(op, RegisterOp::Read);
                let _request = is_awaited.then(|| ClientRequest::begin(&self.node));
                self.consensus.accept_from(from, layout, key, op).await.map(Response::Register)
            }
            Request::RegisterScan { layout, span, after, limit, detail } => {
                self.metadata.scan_here(detail, from, layout, span, after, limit).await
            }
            Request::ChunkHas { chunks } => {
                self.chunks.has(chunks.into_iter().map(|chunk| (chunk, None)).collect()).await.map(Response::Has)
            }
            Request::EnsureReplication { chunks } => {
                let chunks = chunks.into_iter().map(|(chunk, copies)| (chunk, Some(copies))).collect();
                self.chunks.has(chunks).await.map(Response::Has)
            }
            Request::ReuseChunk { chunk, copies } => {
                self.gc.note_writer(from);
                self.chunks.reuse(chunk, copies).await.map(|has| Response::Has(vec![has]))
            }
            Request::RenewChunkLease { chunks, copies } => {
                self.gc.note_writer(from);
                self.chunks.claim(chunks, copies).await.map(Response::Has)
            }
            Request::Examine { addresses } => self.examine_peer(addresses).await.map(Response::Examined),
            Request::SecretsLearn(theirs) => {
                self.membership.learn_secrets(&theirs).await?;
                Ok(Response::Secrets(self.membership.secrets.look(Clone::clone)))
            }
            Request::SettingsLearn(theirs) => self.layouts.learn_settings(theirs).await.map(Response::Settings),
            Request::RoleChange(change) => self.membership.change_role(&change).await.map(|()| Response::Done),
            Request::IsEmpty { replicas } => {
                let insists = self.layouts.other_replicas(replicas).is_some();
                Ok(Response::Empty(!insists && self.layouts.holds_nothing().await?))
            }
            Request::JobList => Ok(latest_that_fit(self.jobs.summaries().await)),
            Request::JobForget { job } => {
                self.jobs.disown(job);
                Ok(Response::Done)
            }
            Request::JobCancel { job } => {
                self.jobs.cancel(job);
                Ok(Response::Done)
            }
            Request::JobRelease { job } => {
                let _ = self.jobs.runner.actor.require(self)?.cast(WorkerMsg::Release(job));
                Ok(Response::Done)
            }
            Request::ListReferencedChunks { layout, beside, from: begin } => {
                self.gc.references(from, layout, beside, begin).await
            }
            Request::ListHeldChunks { after } => self.gc.held_chunks(after),
            Request::RescanReferences(layout) => {
                self.consensus.flush(layout).await?;
                self.gc.rescan_references().await;
                Ok(Response::Done)
            }
            Request::RecoveryStats => Ok(Response::RecoveryStats(self.repair.recovery())),
            Request::RegisterSums { layout, branch } => {
                Ok(Response::RegisterSums(self.consensus.sums.of(layout, from, branch)))
            }
            Request::RegisterBallots { layout, leaves, kind, after } => {
                self.metadata.register_ballots(from, layout, leaves, kind, after).await
            }
            Request::ChunkSums { layout, branch, total } => {
                Ok(Response::ChunkSums(self.repair.chunk_trees.sums_unless(layout, from, branch, total)))
            }
            Request::CleanupStatus(layout) => Ok(Response::CleanupStatus(self.metadata.cleanup_status.is_done(layout))),
            Request::Faces => Ok(Response::Faces(self.faces.own.lock().clone())),
            Request::MayConnect { kind, options } => self.streams.may_connect(kind, &options).map(|()| Response::Done),
            Request::Neighbours => Ok(Response::Neighbours(self.neighbours())),
            Request::RepairQuota { bytes } => Ok(Response::RetryAfter(self.repair.grant_quota(bytes))),
            Request::Usage => Ok(Response::Usage(self.usage())),
            // Boxed, since it calls other peers and would enlarge every answer's future.
            Request::Links => Ok(Response::Links(self.measure_links().boxed().await)),
            Request::RunsPrograms => Ok(Response::Runs(self.jobs.runner.runs_programs())),
            Request::Fitness(needs) => Ok(Response::Fitness(self.jobs.runner.fitness_here(*needs).await)),
            Request::AnswersForget => {
                self.kept_answers.forget();
                Ok(Response::Done)
            }
            Request::ProgramLogs { job } => Ok(Response::ProgramLogs(self.ports.compute.program_logs(job))),
            Request::ProgramReport { job } => Ok(Response::ProgramReport(self.jobs.program_report(job).map(Box::new))),
            Request::JobDetails { job } => Ok(Response::JobDetails(self.jobs.details(job).await.map(Box::new))),
            Request::JobGraph { job } => Ok(Response::JobGraph(self.jobs.graph(job).await)),
            Request::JobStanding { job } => Ok(Response::JobStanding(self.jobs.standing(job))),
            Request::JobStandBy(note) => {
                self.jobs.stand_by(from, note);
                Ok(Response::Done)
            }
            Request::WaitingTasks { job } => self.jobs.tasks_waiting(job).await.map(Response::WaitingTasks),
            Request::JobKeys { job } => Ok(Response::JobKeys(self.jobs.keys_here(job))),
            Request::RecoverySurvey => Ok(Response::Survivor(Box::new(self.layouts.survey()))),
            Request::RecoveryLearn(record) => {
                if !record.layout.involves(self.me) {
                    self.consensus.refuse_recovered_copy(from).boxed().await?;
                }
                self.layouts.learn_record(record).await?;
                Ok(Response::Survivor(Box::new(self.layouts.survey())))
            }
            Request::RecoveryRestore { layout, entries } => {
                self.layouts.restore_registers(layout, entries).await.map(|()| Response::Done)
            }
            Request::LiveChanged { name, version } => {
                self.streams.hinted(&name, version);
                Ok(Response::Done)
            }
            Request::LiveWait { name, version } => {
                self.streams.serve_wait(&name, version).await;
                Ok(Response::Done)
            }
            Request::Condition => self.condition().await.map(Response::Condition),
            Request::Capabilities => Ok(Response::Capabilities((*self.capabilities.own).clone())),
            Request::Witness { history, witnesses, seen, uptime_ms } => {
                Ok(self.consensus.witness(from, &history, witnesses, seen, uptime_ms))
            }
            Request::History => Ok(self.consensus.tell_history()),
            Request::DropOutputs { outputs } => {
                self.jobs.runner.drop_outputs_here(outputs);
                Ok(Response::Done)
            }
            Request::Prefetch { outputs, buckets, bucket_bytes } => {
                self.jobs.runner.prefetch_here(PrefetchOrder { peer: self.me, outputs, buckets, bucket_bytes });
                Ok(Response::Done)
            }
            Request::Time => {
                Ok(Response::Time { machine_ms: self.time.machine_ms(), agreed_ms: self.time.agreed_ms() })
            }
            Request::Platform => Ok(Response::Platform(own_platform())),
            Request::Disk { failure } => {
                self.note_disk_report(from, failure.as_deref());
                Ok(Response::Done)
            }
            Request::QuerySource { owner, source, options } => {
                self.jobs.clone().serve_query_source(owner, source, options).boxed().await
            }
            Request::ActorJob { caller, source, title, options } => {
                self.jobs.clone().serve_actor_job(caller, source, title, options).boxed().await
            }
            Request::ShipmentFitness { shipment } => {
                Ok(Response::Fitness(self.jobs.runner.shipment_fitness_here(&shipment).boxed().await))
            }
            Request::Unknown => Err(self.unknown_message()),
        }
    }

    fn unknown_message(&self) -> Error {
        let (name, version) = (&self.config.info.name, &self.config.info.version);
        Error::not_supported(format!("{name} runs Shoal {version}, which does not know this request"), "upgrade it")
    }

    async fn refuse_flow(&self, Flow { writer, reader }: Flow, error: Error) -> Result<()> {
        let told = send_error(writer, error).await;
        self.drain(reader).await;
        told
    }

    /// Serves a flow that another peer opened, to its end.
    pub(super) async fn serve_flow(self: Arc<Self>, from: PeerId, header: Bytes, flow: Flow) {
        let served = match FlowHeader::decode(&header) {
            Ok(header) => self.serve_header(from, header, flow).await,
            Err(error) => self.refuse_flow(flow, error).await,
        };
        if let Err(error) = served {
            tracing::debug!(%error, from = %from.short(), "a flow ended early");
        }
    }

    async fn serve_header(self: &Arc<Self>, from: PeerId, header: FlowHeader, flow: Flow) -> Result<()> {
        match header {
            FlowHeader::ChunkPut { chunk, bytes, copies } => {
                self.gc.note_writer(from);
                self.chunks.receive(from, chunk, bytes, copies, flow).await
            }
            FlowHeader::ChunkRepair { chunk, bytes, copies } => {
                self.repair.receive(from, chunk, bytes, copies, flow).await
            }
            FlowHeader::ChunkGet { chunk, range } => self.chunks.serve(chunk, range, read_end(flow).await?).await,
            FlowHeader::ChunkSlice { chunk, range } => {
                self.chunks.serve_slice(chunk, range, read_end(flow).await?).await
            }
            FlowHeader::FragmentGet { job, fragment } => {
                self.jobs.serve_fragment(from, job, fragment, read_end(flow).await?).await
            }
            FlowHeader::OutputsGet { outputs, bucket } => {
                let parts = outputs.into_iter().map(move |output| (output, bucket));
                self.jobs.exchange.serve_outputs(from, parts, read_end(flow).await?).await
            }
            FlowHeader::Scrub { bytes_per_second } => {
                self.repair.serve_scrub(bytes_per_second, read_end(flow).await?).await
            }
            FlowHeader::SumRegisters => self.serve_erasure(ErasureStep::Sum, read_end(flow).await?).await,
            FlowHeader::RepairRegisters => self.serve_erasure(ErasureStep::Repair, read_end(flow).await?).await,
            FlowHeader::RewriteRegisters => self.serve_erasure(ErasureStep::Rewrite, read_end(flow).await?).await,
            FlowHeader::CollectGarbage { is_dry_run } => {
                self.gc.serve_collection(is_dry_run, read_end(flow).await?).await
            }
            FlowHeader::Orders(orders) => {
                self.await_links_as_guest().await;
                self.jobs.runner.serve_orders(from, *orders, flow).boxed().await
            }
            FlowHeader::OutputParts { parts } => {
                self.jobs.exchange.serve_outputs(from, parts.into_iter(), read_end(flow).await?).boxed().await
            }
            FlowHeader::NamedActor => self.named_actors.serve_named_actor(flow).boxed().await,
            FlowHeader::Engine => self.jobs.serve_engine_request(flow).boxed().await,
            FlowHeader::Value => self.jobs.serve_value(flow).boxed().await,
            FlowHeader::Admin(request) => self.serve_admin_request(from, request, read_end(flow).await?).boxed().await,
            FlowHeader::Echo { padding } => {
                let mut writer = read_end(flow).await?;
                writer.send(padding).await?;
                writer.finish().await
            }
            FlowHeader::Unknown => self.refuse_flow(flow, self.unknown_message()).await,
            FlowHeader::KeptAnswer(key) => self.kept_answers.serve_kept_answer(key, flow).await,
            FlowHeader::ActorRun => self.user_actors.serve_actor(flow).await,
            FlowHeader::TaskAwait { output, epoch } => self.jobs.runner.serve_await(output, epoch, flow).await,
            FlowHeader::JobAdopt { job, epoch, plan } => {
                self.jobs.serve_salvage(from, (job, epoch, plan), read_end(flow).await?).await
            }
            FlowHeader::JobFollow { job, is_submitter } => self.jobs.serve_follower(job, is_submitter, flow).await,
            FlowHeader::RemoteGet { file, range } => {
                self.remote_blocks.serve_remote(file, range, read_end(flow).await?).await
            }
            FlowHeader::Transfer(transfer) => self.transfers.serve(transfer, read_end(flow).await?).await,
            FlowHeader::RegisterSlot { key } => self.consensus.serve_slot(from, key, flow).await,
        }
    }
}

/// Leaves the oldest jobs out of an answer that would not fit a frame.
fn latest_that_fit(mut jobs: Vec<JobSummary>) -> Response {
    while wire::named::encode(&jobs).is_ok_and(|frame| frame.len() > wire::FRAME_BYTES_MAX / 8 * 7) {
        jobs.truncate(jobs.len() * 3 / 4);
    }
    Response::Jobs(jobs)
}

/// Whether the caller relies on this peer to remember its promises.
fn reads_registers(request: &Request) -> bool {
    matches!(
        request,
        Request::Register { .. }
            | Request::RegisterScan { .. }
            | Request::RegisterBallots { .. }
            | Request::ListReferencedChunks { .. }
    )
}

/// Whether a request passes on what the mesh has decided, which must not cross into another history.
fn spreads_decisions(request: &Request) -> bool {
    matches!(
        request,
        Request::LayoutGet | Request::LayoutLearn(_) | Request::SecretsLearn(_) | Request::SettingsLearn(_)
    )
}
