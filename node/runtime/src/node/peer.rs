//! A running peer, as the gateway and the binary hold it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use futures::stream::BoxStream;
use ractor::{Actor, ActorRef, call};
use shoal_cluster::common::client_load::ClientRequest;
use shoal_cluster::common::config::PeerConfig;
use shoal_cluster::common::gauge::Gauge;
use shoal_cluster::common::meters::Meters;
use shoal_cluster::common::shutdown::Stopped;
use shoal_cluster::membership::members::MembersMsg;
use shoal_objects::metadata::terms::{PutCondition, Terms};
use shoal_objects::metadata::versions::NoncurrentVersion;
use shoal_objects::objects::put::Stored;
use shoal_objects::objects::request::{CopyVersion, Said};
use shoal_objects::objects::unnamed::Unnamed;
use shoal_objects::repair::scrub::on_demand::ScrubUpdate;
use shoal_ports::{Inbound, Ports};
use shoal_types::{
    BucketChange, BucketName, BucketSettings, ChunkId, ClusterRecoveryStats, Credential, CredentialSummary, Error,
    Etag, Faces, Format, JobDetails, JobId, JobOptions, JobSummary, JobWork, Layout, Manifest, ObjectEntry, ObjectName,
    PeerCondition, PeerId, PeerInfo, ProgramJob, ProgramLog, ProgramOptions, ProgramReport, Query, QuerySource,
    RecoveryStats, RegisterPlace, RemoteFile, Request, RequestId, Response, Result, RoleChange, SecretText, Secrets,
    Status, Transfer, TransferUpdate,
};
use tokio::sync::{mpsc, watch};

use crate::admin::disaster::{Recover, RecoveryUpdate};
use crate::admin::doctor::Examination;
use crate::admin::health::CheckupUpdate;
use crate::jobs::answer::Answer;
use crate::jobs::remote::RemoteCacheUsage;
use crate::node::credentials::MeshCredentials;
use crate::node::supervisor::{Start, Stop, Supervisor};
use crate::services::Services;

/// A handle on a running peer. Cheap to clone.
#[derive(Clone)]
pub struct Peer {
    services: Arc<Services>,
    supervisor: ActorRef<Stop>,
    stopped: watch::Receiver<Option<Stopped>>,
}

impl Peer {
    /// Starts a peer's actors over its ports. `inbound` is the transport's.
    pub async fn start(config: PeerConfig, ports: Ports, inbound: mpsc::Receiver<Inbound>) -> Result<Peer> {
        let services = Services::new(config, ports);
        MeshCredentials::connect(&services);
        let (stop, stopped) = watch::channel(None);
        let start = Start { services: services.clone(), inbound, stopped: stop };
        let (supervisor, _) = Actor::spawn(None, Supervisor, start)
            .await
            .map_err(|error| services.not_ready(&format!("it does not start: {error}")))?;
        Ok(Peer { services, supervisor, stopped })
    }

    pub fn id(&self) -> PeerId {
        self.services.me
    }

    /// The mesh as this peer sees it. Asks no other peer.
    pub async fn status(&self) -> Result<Status> {
        self.services.status().await
    }

    /// The memory that this peer's share of remote files takes, and may take.
    pub fn remote_cache(&self) -> RemoteCacheUsage {
        self.services.jobs.remote_cache.usage()
    }

    /// Sets how much memory this peer's share of remote files may take.
    pub fn limit_remote_cache(&self, bytes_max: u64) {
        self.services.jobs.remote_cache.limit(bytes_max);
    }

    /// The progress of repair on all peers together; `here` is that of this peer's
    /// status, so that both agree. `None` if no peer sends anything. Takes a second at
    /// most.
    pub async fn moving(&self, here: Option<RecoveryStats>) -> Result<Option<ClusterRecoveryStats>> {
        self.services.cluster_recovery(here).await
    }

    /// Stores `body` under `name`. Returns when every live owner has each chunk synced
    /// and the name is written. Chunks that the owners have already are not sent again.
    /// After an error the name is unchanged, unless the error [is in
    /// doubt](Error::is_in_doubt): then the write may take effect.
    pub async fn put(
        &self,
        name: ObjectName,
        said: impl Into<Said>,
        terms: impl Into<Terms>,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<Stored> {
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.put(name, said.into(), None, terms.into(), body).await
    }

    /// Like [`Peer::put`], with the options by which queries read the object as a table
    /// ([`Manifest::reading`]). An append keeps them, and another put does not.
    ///
    /// # Errors
    /// [`Error::Invalid`] for options that the format does not have, and while a live
    /// peer runs another version, which might read the object without them.
    pub async fn put_read_as(
        &self,
        name: ObjectName,
        said: impl Into<Said>,
        reading: String,
        terms: impl Into<Terms>,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<Stored> {
        let _request = ClientRequest::begin(&self.services.node);
        self.require_one_version()?;
        self.services.objects.put(name, said.into(), Some(reading), terms.into(), body).await
    }

    /// Refuses while a live peer runs another version.
    fn require_one_version(&self) -> Result<()> {
        let ours = self.services.info().version.clone();
        let is_other = |info: &PeerInfo| info.version != ours;
        let other = self.services.members.look(|table| {
            table.live().find(|(_, entry)| entry.info.as_deref().is_some_and(is_other)).map(|(peer, _)| peer)
        });
        match other {
            None => Ok(()),
            Some(peer) => Err(Error::invalid(
                format!("peer {} runs another version, and might read the object without its options", peer.short()),
                "update that peer first, or say the options in each query: read_csv('…', delim => ';')",
            )),
        }
    }

    /// Appends `body` to an object, or creates it: all of it or nothing, behind all
    /// that is there at that moment. A repeated append with the same `id` is made once.
    ///
    /// # Errors
    /// [`Error::Conflict`] if it is not that `version`, or others were faster for too
    /// long; [`Error::Invalid`] if it would break the object's format.
    pub async fn append(
        &self,
        name: ObjectName,
        format: Option<Format>,
        id: RequestId,
        version: Option<Etag>,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<Manifest> {
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.append(name, format, id, version, body).await
    }

    /// An id for an append whose client has none.
    pub fn new_append_id(&self) -> RequestId {
        let mut id = [0; 16];
        self.services.ports.rng.fill(&mut id);
        RequestId::from_bytes(id)
    }

    /// Gives the content of `from` the name `to` as well; no data moves. With a
    /// version, only if `from` has or had that one.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no `from`, [`Error::Conflict`] if it has another
    /// version or the condition on `to` does not hold.
    pub async fn copy(
        &self,
        from: ObjectName,
        to: ObjectName,
        version: CopyVersion,
        terms: impl Into<Terms>,
    ) -> Result<Manifest> {
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.copy(&from.for_clients()?, &to.for_clients()?, &version, &terms.into()).await
    }

    /// Has some live peer copy one file from or to a URL. Dropping the stream ends that.
    ///
    /// # Errors
    /// [`Error::Invalid`] if this peer's owner does not allow a URL of it.
    pub fn transfer(&self, transfer: Transfer) -> Result<BoxStream<'static, Result<TransferUpdate>>> {
        self.services.transfers.start(transfer)
    }

    /// The file at `url` if there is one, or with `recursive` all files below it.
    pub async fn remote_files(&self, url: &str, recursive: bool) -> Result<Vec<RemoteFile>> {
        self.services.transfers.list(url, recursive).await
    }

    pub async fn stat(&self, name: ObjectName) -> Result<Manifest> {
        let _request = ClientRequest::begin(&self.services.node);
        self.services.metadata.require(&name).await
    }

    /// Whether a live member has each chunk of an object. Free for content inside the
    /// manifest, otherwise mostly a call to some of its owners.
    pub async fn is_whole(&self, manifest: &Manifest) -> Result<bool> {
        let _request = ClientRequest::begin(&self.services.node);
        let chunks: BTreeSet<ChunkId> = manifest.chunks.iter().map(|chunk| chunk.id).collect();
        Ok(chunks.is_empty() || self.services.chunks.all_available(chunks).await?)
    }

    /// The bytes of `range` (offset, length), verified, in order.
    pub async fn get(
        &self,
        name: ObjectName,
        range: Option<(u64, u64)>,
    ) -> Result<(Manifest, BoxStream<'static, Result<Bytes>>)> {
        let _request = ClientRequest::begin(&self.services.node);
        let manifest = self.services.metadata.require(&name).await?;
        let bytes = self.services.objects.read(&manifest, range);
        Ok((manifest, bytes))
    }

    /// A verified chunk, from any holder. It needs no name and no quorum: one reachable
    /// holder is enough. `ChunkLost` if there is none.
    pub async fn chunk(&self, chunk: ChunkId) -> Result<Bytes> {
        let _request = ClientRequest::begin(&self.services.node);
        Ok(self.services.chunks.read(chunk, None).await?.0)
    }

    /// Objects whose name begins with `prefix`, in byte order, after `after`; and
    /// whether there may be more.
    pub async fn list(&self, prefix: String, after: Option<String>, limit: u32) -> Result<(Vec<ObjectEntry>, bool)> {
        let _request = ClientRequest::begin(&self.services.node);
        self.services.jobs.list(&prefix, after.as_deref(), limit).await
    }

    /// Removes a name; returns whether it existed, or was removed by this very request.
    ///
    /// # Errors
    /// [`Error::Conflict`] if it has another version.
    pub async fn remove(&self, name: ObjectName, terms: impl Into<Terms>) -> Result<bool> {
        let _request = ClientRequest::begin(&self.services.node);
        self.services.metadata.remove(&name, &terms.into(), false).await
    }

    /// Removes a name with all of its versions; returns how many there were. Versions
    /// that others write meanwhile may stay.
    pub async fn purge(&self, name: ObjectName) -> Result<u64> {
        let was_there = self.services.metadata.remove(&name, &PutCondition::Always.into(), true).await?;
        Ok(u64::from(was_there) + self.services.metadata.purge_versions(&name, None).await?)
    }

    /// Deletes the old versions of a name whose ETag begins with `version`; returns how
    /// many. The current version stays.
    pub async fn purge_version(&self, name: ObjectName, version: String) -> Result<u64> {
        self.services.metadata.purge_versions(&name, Some(&version)).await
    }

    /// The version of a name whose ETag begins with `version`: the current one, or else
    /// the latest in its bucket's history.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is none, [`Error::Invalid`] if several ETags begin
    /// so.
    pub async fn stat_version(&self, name: ObjectName, version: String) -> Result<Manifest> {
        self.services.metadata.find_version(&name, &version).await
    }

    /// The bytes of a version; see [`Peer::stat_version`].
    pub async fn get_version(
        &self,
        name: ObjectName,
        version: String,
        range: Option<(u64, u64)>,
    ) -> Result<(Manifest, BoxStream<'static, Result<Bytes>>)> {
        let manifest = self.services.metadata.find_version(&name, &version).await?;
        let bytes = self.services.objects.read(&manifest, range);
        Ok((manifest, bytes))
    }

    /// Old versions of objects whose name begins with `prefix`, by name, in no order of
    /// time, after `after`; and whether there may be more. One that is still current
    /// may be among them.
    pub async fn versions(
        &self,
        prefix: String,
        after: Option<RegisterPlace>,
        limit: u32,
    ) -> Result<(Vec<NoncurrentVersion>, bool)> {
        self.services.metadata.list_versions(&prefix, after, limit).await
    }

    /// The settings of a bucket.
    pub async fn bucket(&self, bucket: BucketName) -> Result<BucketSettings> {
        self.services.metadata.bucket_settings(&bucket).await
    }

    /// Buckets with settings of their own, by name.
    pub async fn buckets(&self) -> Result<Vec<(BucketName, BucketSettings)>> {
        self.services.metadata.list_buckets().await
    }

    /// Changes the settings of a bucket and returns them. They hold for every put, at
    /// any peer, that begins after this has returned; that takes some seconds.
    ///
    /// # Errors
    /// [`Error::Invalid`] for impossible settings; nothing is changed then.
    pub async fn change_bucket(&self, bucket: BucketName, change: BucketChange) -> Result<BucketSettings> {
        self.services.metadata.change_bucket(&bucket, change).await
    }

    /// The mesh's credentials for other stores, without their values.
    pub async fn credentials(&self) -> Result<Vec<CredentialSummary>> {
        Ok(self.services.read_credentials().await?.0.iter().map(Credential::summary).collect())
    }

    /// Adds a credential. Every peer uses it once this has returned, which takes a second.
    ///
    /// # Errors
    /// [`Error::Invalid`] if it is incomplete, or if its name is taken and it `replaces` none.
    pub async fn add_credential(&self, credential: Credential, replaces: bool) -> Result<()> {
        self.services.add_credential(credential, replaces).await
    }

    /// Removes a credential; [`Error::NotFound`] if there is none of this name.
    pub async fn remove_credential(&self, name: &str) -> Result<()> {
        self.services.remove_credential(name).await
    }

    /// Submits a job. This peer coordinates it, unless its request has a job already. `files`
    /// are those that go along with programs. A detached job has no updates.
    ///
    /// # Errors
    /// [`Error::Busy`] while the queue is full; [`Error::Invalid`] if the request's id was used for other work.
    pub async fn submit(&self, work: JobWork, options: JobOptions, files: Vec<Unnamed>) -> Result<Answer> {
        if let JobWork::Program { job, options } = &work {
            options.check(job)?;
            self.services.jobs.check_output(job.output.as_ref())?;
        }
        self.services.require_layout()?;
        self.services.jobs.submit(work, options, files).await
    }

    /// Runs a query. This peer coordinates it.
    pub async fn query(&self, query: Query) -> Result<Answer> {
        self.submit(JobWork::Query(query), JobOptions::default(), Vec::new()).await
    }

    /// Runs a query of any front end that the engine has. This peer coordinates it.
    pub async fn query_source(&self, source: QuerySource, task_memory_bytes: u64) -> Result<Answer> {
        let title = format!("a query of the front end {}", source.front_end);
        self.query_source_with(source, Query { task_memory_bytes, ..Query::new(title) }).await
    }

    /// Like [`Peer::query_source`], with the memory and the tables of `query`. Its text is only the job's title.
    pub async fn query_source_with(&self, source: QuerySource, query: Query) -> Result<Answer> {
        self.submit(JobWork::Source { source, query }, JobOptions::default(), Vec::new()).await
    }

    /// Runs programs. This peer coordinates it; `files` are those that go along.
    pub async fn run(&self, job: ProgramJob, files: Vec<Unnamed>) -> Result<Answer> {
        self.run_with(job, ProgramOptions::default(), files).await
    }

    /// Like [`Peer::run`], with further options.
    pub async fn run_with(&self, job: ProgramJob, options: ProgramOptions, files: Vec<Unnamed>) -> Result<Answer> {
        self.submit(JobWork::Program { job: Arc::new(job), options }, JobOptions::default(), files).await
    }

    /// Stores bytes without a name, for as long as what comes back lives.
    pub async fn store_unnamed(&self, body: BoxStream<'static, Result<Bytes>>) -> Result<Unnamed> {
        self.services.require_layout()?;
        self.services.objects.store_unnamed(&ObjectName::new("programs/file")?, body).await
    }

    /// The live peers that run programs: those whose owners allow it. Takes a second
    /// at most.
    pub async fn program_peers(&self) -> Vec<PeerId> {
        self.services.jobs.program_peers().await
    }

    /// What programs of a job have written to their standard error, by peer. Each keeps
    /// some of its last jobs.
    pub async fn program_logs(&self, job: JobId) -> Vec<(PeerId, Vec<ProgramLog>)> {
        let ask = |peer| async move {
            match self.services.call(peer, Request::ProgramLogs { job }).await {
                Ok(Response::ProgramLogs(logs)) if !logs.is_empty() => Some((peer, logs)),
                _ => None,
            }
        };
        join_all(self.live().into_iter().chain([self.id()]).map(ask)).await.into_iter().flatten().collect()
    }

    /// What the programs of a finished job have reported, wherever it was coordinated.
    pub async fn program_report(&self, job: JobId) -> Result<ProgramReport> {
        self.services.jobs.find_report(job).await
    }

    /// The names and patterns of the tables that a statement reads, as it
    /// names them; none where it is wrong.
    pub async fn tables_of(&self, sql: String) -> Result<Vec<String>> {
        self.services.ports.compute.tables(sql).await
    }

    /// The jobs of all peers that answer, and the newest recorded ones, newest first. It lists all records.
    pub async fn jobs(&self) -> Result<Vec<JobSummary>> {
        Ok(self.services.jobs.recent_and_recorded().await)
    }

    /// Like [`Peer::jobs`], without those that only a record knows. Cheap enough for polling.
    pub async fn recent_jobs(&self) -> Result<Vec<JobSummary>> {
        Ok(self.services.jobs.recent().await)
    }

    /// The jobs that this peer coordinates now.
    pub fn coordinated_jobs(&self) -> Vec<JobId> {
        self.services.jobs.coordinated()
    }

    /// A job, wherever it is coordinated or recorded.
    pub async fn job(&self, id: JobId) -> Result<JobSummary> {
        self.services.jobs.find(id).await.map(|details| details.summary)
    }

    /// Like [`Peer::job`], with its options and what it waits for.
    pub async fn job_details(&self, id: JobId) -> Result<JobDetails> {
        self.services.jobs.find_with_waits(id).await
    }

    /// Follows a job to its end, and gives its stored answer. Dropping that cancels nothing.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such job, or its answer is not kept.
    pub async fn job_result(&self, id: JobId) -> Result<Answer> {
        self.services.jobs.result(id).await
    }

    /// Cancels a job, wherever it is coordinated. Nothing happens if it is over.
    pub async fn cancel(&self, id: JobId) -> Result<()> {
        self.services.jobs.cancel_anywhere(id).await
    }

    /// Call it before a stopping peer drops its clients: their jobs are then left to other peers, not cancelled.
    pub fn hand_over_jobs(&self) {
        self.services.jobs.begin_to_stop();
    }

    /// Changes the role of a member: its zone or weight, or that it leaves. Returns
    /// once that member has stored it; the layout follows. A peer that has handed over
    /// all data stops as [`Stopped::Left`].
    ///
    /// # Errors
    /// [`Error::Invalid`] for an impossible role, or if no other member could take over
    /// the data; [`Error::Unreachable`] if the member is.
    pub async fn change_role(&self, member: PeerId, change: RoleChange) -> Result<()> {
        self.services.call(member, Request::RoleChange(change)).await.map(|_| ())
    }

    /// Checks whether everything is at full replication: see
    /// [`Checkup`](crate::Checkup). A quick check takes a few seconds at most and trusts
    /// the members' own counts. Dropping the stream ends it.
    pub fn checkup(&self, is_quick: bool) -> BoxStream<'static, Result<CheckupUpdate>> {
        self.services.checkup(is_quick)
    }

    /// Lets the survivors of a disaster go on without the lost members, or tells what
    /// that would cost. Dropping the stream ends a preview, but not a recovery.
    pub fn recover(&self, asked: Recover) -> BoxStream<'static, Result<RecoveryUpdate>> {
        self.services.recover(asked)
    }

    /// Has members read all of their copies, at so many bytes a second at most, and
    /// replaces bad ones. A member that cannot reports its error once, and the others
    /// go on. Dropping the stream stops all of them within a second or so.
    pub fn scrub(&self, members: Vec<PeerId>, bytes_per_second: u64) -> BoxStream<'static, ScrubUpdate> {
        self.services.repair.scrub(members, bytes_per_second)
    }

    /// Has every live member check whether it can reach this peer, and how far the
    /// clocks are apart.
    pub async fn examine(&self) -> Vec<Examination> {
        self.services.examine().await
    }

    /// Replaces the mesh's secret. Returns once this peer has stored the new one. The
    /// old one is valid until all members know the new one.
    ///
    /// # Errors
    /// [`Error::Invalid`] while a change is in progress.
    pub async fn rotate_secret(&self) -> Result<()> {
        self.services.membership.rotate_secret().await
    }

    /// The mesh's certificate authority with its private key. A mesh that has none takes `proposal`.
    pub async fn certificate_authority(&self, proposal: Option<SecretText>) -> Result<Option<SecretText>> {
        self.services.certificate_authority(proposal).await
    }

    /// Tells the other members where this peer serves clients. Only the first call counts.
    pub fn publish_faces(&self, faces: Faces) {
        self.services.faces.own.get_or_init(|| faces);
    }

    /// Where the live members serve clients. Each is asked once; one that does not answer
    /// within a second is left out.
    pub async fn faces(&self) -> BTreeMap<PeerId, Faces> {
        self.services.live_faces().await
    }

    /// The secrets that admit to the mesh, and their version.
    pub fn secrets(&self) -> (u64, Secrets) {
        (self.services.membership.secrets.version(), self.services.membership.secrets.look(Clone::clone))
    }

    /// Waits for a later version of the secrets than `seen`.
    pub async fn secrets_after(&self, seen: u64) {
        self.services.membership.secrets.after(seen).await;
    }

    /// Says goodbye and stops every actor. The data stays on disk.
    pub async fn stop(&self) {
        self.hand_over_jobs();
        if let Some(members) = self.services.membership.actor.get() {
            // One that does not answer has stopped already.
            let _ = call!(members, MembersMsg::Leave);
        }
        let _ = self.supervisor.cast(Stop(Stopped::Asked));
        self.stopped().await;
    }

    /// Waits until the peer has stopped; returns why.
    pub async fn stopped(&self) -> Stopped {
        let mut stopped = self.stopped.clone();
        let reason = match stopped.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone(),
            Err(_) => None,
        };
        reason.unwrap_or_else(|| Stopped::Failed("its supervisor has failed".into()))
    }

    /// Ends every actor at once and without goodbye, like a crash. The caller must
    /// abort the tasks of its spawner, and owns the transport.
    pub fn kill(&self) {
        self.hand_over_jobs();
        self.supervisor.kill();
        // Ractor kills the children too, but in a random order.
        for actor in self.services.jobs.coordinators().into_iter().chain(self.services.actors()) {
            actor.kill();
        }
    }

    /// The layout in force here.
    pub fn layout(&self) -> Option<Arc<Layout>> {
        self.services.layout().map(|layout| layout.layout().clone())
    }

    /// The owners of a chunk by the layout in force here, the present ones first.
    pub fn owners_of_chunk(&self, chunk: ChunkId) -> Vec<PeerId> {
        self.services.layout().map_or_else(Vec::new, |layout| layout.owners(chunk).all())
    }

    /// The other peers that are reachable now, by id.
    pub fn live(&self) -> Vec<PeerId> {
        self.services.members.look(|table| table.live().map(|(peer, _)| peer).collect())
    }

    /// The number of [`Peer::live`] peers.
    pub fn live_count(&self) -> usize {
        self.services.members.look(|table| table.live().count())
    }

    /// Calls back when a job has ended that this peer coordinated. Only the first
    /// callback counts; it must not block.
    pub fn on_job_end(&self, callback: impl Fn(JobId) + Send + Sync + 'static) {
        self.services.jobs.ended.connect(callback);
    }

    /// What this peer has done since it started.
    pub fn meters(&self) -> &Meters {
        &self.services.meters
    }

    /// The condition of this peer's disk and the replicas on it.
    pub async fn condition(&self) -> Result<PeerCondition> {
        self.services.condition().await
    }

    /// The queues and caches of this peer, with their bounds.
    pub fn gauges(&self) -> Vec<Gauge> {
        self.services.gauges()
    }
}
