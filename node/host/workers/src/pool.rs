//! Keeps one worker for each shipment, and repeats the calls of a worker that has died.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use parking_lot::Mutex;
use shoal_mesh::host::MeshParts;
use shoal_mesh::host::shipping::executable_for_this_machine;
use shoal_programs::{ClaimedGpus, LocalPrograms};
use shoal_runtime::{TurnInput, TurnOutput};
use shoal_tasks::worker::{Call, Channel, Setup, ShippedAttempt, TaskWorkers};
use shoal_types::{Error, ErrorClass, JobId, PeerId, ProgramLimits, Result, Shipment, TaskReport, wire};
use tokio::sync::SetOnce;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::cache::Cache;
use crate::callbacks::Callbacks;
use crate::executables::Executables;
use crate::worker::{Worker, WorkerSpec};

/// The interval at which idle workers and executables are evicted.
const SWEEP_EVERY: Duration = Duration::from_secs(2);

/// A worker's runs may take its memory limit divided by this, as those of a peer do.
const RUNS_SHARE: u64 = 8;

pub(crate) struct Pool {
    peer: PeerId,
    programs: LocalPrograms,
    slots: u32,
    /// The peer's own budget for runs, which also bounds that of a worker.
    memory_bytes: u64,
    /// It is weak because the peer owns the pool.
    mesh: SetOnce<Weak<MeshParts>>,
    executables: Executables,
    /// The shared workers, by the ids of their shipments.
    workers: Cache<String, Worker>,
    /// The workers with GPUs that wait for the next task of their job. Each sweep ends them.
    idle_gpu_workers: Mutex<Vec<(JobId, Arc<Worker>)>>,
    stop: CancellationToken,
}

struct StopOnDrop(Arc<Pool>);

impl Pool {
    pub(crate) fn new(peer: PeerId, programs: LocalPrograms, memory_bytes: u64, slots: u32) -> Self {
        Self {
            peer,
            executables: Executables::new(programs.executables_dir()),
            programs,
            slots,
            memory_bytes,
            mesh: SetOnce::new(),
            workers: Cache::new(),
            idle_gpu_workers: Mutex::default(),
            stop: CancellationToken::new(),
        }
    }

    /// Serves a running peer. Dropping the future stops the pool.
    pub(crate) async fn serve(self: Arc<Self>, mesh: Arc<MeshParts>) {
        let _guard = StopOnDrop(self.clone());
        drop(self.mesh.set(Arc::downgrade(&mesh)));
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            self.workers.sweep(Instant::now());
            self.idle_gpu_workers.lock().clear();
            self.executables.files.sweep(Instant::now());
        }
    }

    pub(crate) fn stop(&self) {
        self.stop.cancel();
        self.workers.clear();
        self.executables.files.clear();
    }

    /// Returns the shared worker of a shipment, or the reason why this peer cannot run it.
    pub(crate) async fn shared_worker(&self, shipment: &Arc<Shipment>) -> Result<Arc<Worker>> {
        self.workers.get_or_make(shipment.id.clone(), self.start_worker(shipment, None)).await
    }

    pub(crate) async fn run_turn(&self, shipment: &Arc<Shipment>, turn: TurnInput) -> Result<TurnOutput> {
        let title = format!("actor '{}'", turn.name);
        let request = &wire::encode(&Call::Turn(Box::new(turn)))?;
        let exchange = |channel: Arc<Channel>| async move {
            channel.send(request.clone()).await?;
            channel.receive_value().await
        };
        self.call(shipment, &title, None, exchange).await
    }

    /// Runs a call in the shared worker, or in one with its GPUs. If that dies and the call may be innocent, it runs once more, alone.
    async fn call<T, F: Future<Output = Result<T>>>(
        &self,
        shipment: &Arc<Shipment>,
        title: &str,
        attempt: Option<Arc<ShippedAttempt>>,
        exchange: impl Fn(Arc<Channel>) -> F,
    ) -> Result<T> {
        let default_limit = Duration::from_secs(ProgramLimits::default().seconds);
        let time_limit = shipment.limits.call_timeout_ms.map_or(default_limit, Duration::from_millis);
        let subject = || format!("the {title} on peer {}", self.peer.short());
        let with_gpus = attempt.as_deref().filter(|attempt| attempt.needs().milli_gpus > 0);
        let mut started = match with_gpus {
            Some(attempt) => self.gpu_worker(shipment, attempt).await,
            None => self.shared_worker(shipment).await,
        };
        let mut is_repeat = false;
        loop {
            let worker = started.map_err(|error| self.retry_elsewhere(error))?;
            let mut call = worker.begin_call(title, attempt.clone());
            let Ok(outcome) = tokio::time::timeout(time_limit, exchange(call.channel.clone())).await else {
                let what = format!("{} ran for longer than {time_limit:?} and was stopped", subject());
                return Err(Error::invalid(what, "if it needs longer, raise Tasks::task_timeout"));
            };
            if outcome.is_ok() {
                call.has_succeeded = true;
                self.idle_gpu_workers.lock().extend(with_gpus.map(|attempt| (attempt.job(), worker.clone())));
                return outcome;
            }
            let Some(death) = worker.death().await else { return outcome };
            self.check_running()?;
            if is_repeat || worker.has_had_one_call() && !death.is_external() {
                return Err(death.call_error(&subject()));
            }
            tracing::warn!(call = title, cause = ?death.cause, "a worker process has ended; repeating its call alone");
            drop(call);
            started = self.start_worker(shipment, with_gpus).await;
            is_repeat = true;
        }
    }

    /// A process sees only its own GPUs, so it runs one such task at a time.
    async fn gpu_worker(&self, shipment: &Arc<Shipment>, attempt: &ShippedAttempt) -> Result<Arc<Worker>> {
        let idle = self.idle_gpu_workers.lock().extract_if(.., |(job, _)| *job == attempt.job()).next();
        match idle {
            Some((_, worker)) => Ok(worker),
            None => self.start_worker(shipment, Some(attempt)).await,
        }
    }

    fn start_worker<'a>(
        &'a self,
        shipment: &'a Arc<Shipment>,
        with_gpus: Option<&'a ShippedAttempt>,
    ) -> BoxFuture<'a, Result<Arc<Worker>>> {
        Box::pin(async move {
            self.check_running()?;
            let mesh = self.mesh.wait().await.upgrade().ok_or_else(|| self.stopping())?;
            let chunks = mesh.peer().temporary_store();
            let offered = shipment.clone();
            let chosen = tokio::task::spawn_blocking(move || executable_for_this_machine(&offered).cloned());
            let executable = chosen.await.map_err(|_| self.stopping())??;
            let memory_bytes_max = shipment.limits.memory_bytes.unwrap_or(ProgramLimits::default().memory_bytes);
            let memory_bytes = self.memory_bytes.min(memory_bytes_max / RUNS_SHARE);
            let gpus = match with_gpus {
                Some(attempt) => self.programs.claim_gpus(&attempt.needs(), attempt.io()).await?,
                None => ClaimedGpus::default(),
            };
            let spec = WorkerSpec {
                gpus,
                programs: &self.programs,
                file: self.executables.get(&executable, &chunks).await?,
                executable,
                setup: Setup { peer: self.peer, shipment: shipment.clone(), slots: self.slots, memory_bytes },
                memory_bytes_max,
                callbacks: Callbacks { mesh, chunks },
                stop: &self.stop,
            };
            let started = spec.start().await;
            self.check_running().and(started)
        })
    }

    /// The program has started here before, so a failure to start it again is this peer's fault.
    fn retry_elsewhere(&self, error: Error) -> Error {
        match error.class() {
            ErrorClass::User => Error::NotReady { peer: self.peer, why: error.to_string() },
            ErrorClass::Retry | ErrorClass::Bug => error,
        }
    }

    fn check_running(&self) -> Result<()> {
        if self.stop.is_cancelled() { Err(self.stopping()) } else { Ok(()) }
    }

    fn stopping(&self) -> Error {
        Error::NotReady { peer: self.peer, why: "it is stopping".into() }
    }
}

impl TaskWorkers for Pool {
    fn run(
        self: Arc<Self>,
        shipment: Arc<Shipment>,
        attempt: ShippedAttempt,
    ) -> BoxFuture<'static, Result<TaskReport>> {
        async move {
            let title = format!("task '{}'", attempt.task_name());
            let attempt = &Arc::new(attempt);
            let exchange = |channel: Arc<Channel>| async move { attempt.run_on(&channel).await };
            self.call(&shipment, &title, Some(attempt.clone()), exchange).await
        }
        .boxed()
    }

    fn forget(&self, job: JobId) {
        self.workers.values().iter().for_each(|worker| worker.forget(job));
        self.idle_gpu_workers.lock().retain(|(its, _)| *its != job);
    }
}

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}
