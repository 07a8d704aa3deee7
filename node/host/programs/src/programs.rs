use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use close_fds::CloseFdsBuilder;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use shoal_ports::{AnswerEnd, BoxFuture, ByteStream, Launch, Program, ProgramEvent, Programs, TaskIo};
use shoal_types::{Error, Fitness, JobId, ProgramLog, ProgramNeeds, RequestId, Result};
use tokio::sync::mpsc;

use crate::actor_shares::{ActorShares, Reservation};
use crate::environments::{EnvironmentLease, Environments};
use crate::expiry::Expiry;
use crate::family::end_programs;
use crate::files::Files;
use crate::folder::{Folder, Folders, remove_tree};
use crate::launch;
use crate::logs::Logs;
use crate::mark::Marks;
use crate::offer::ProgramOffer;
use crate::resident::ResidentProcess;
use crate::resources::{Claim, Resources};
use crate::running_logs::RunningLogs;
use crate::values::Values;
use crate::waiting::{Worker, WorkerPool};
use crate::watchdog::Watchdog;

/// Pieces of output that wait to be taken.
const PIECES_AHEAD: usize = 4;

/// Runs programs as processes of this machine.
#[derive(Debug, Clone)]
pub struct LocalPrograms(Arc<ProgramsState>);

/// The GPUs that are set aside for a resident process. By default there are none.
#[derive(Debug, Default)]
pub struct ClaimedGpus(Option<Arc<Claim>>);

#[derive(Debug)]
struct ProgramsState {
    folders: Folders,
    files: Files,
    values: Values,
    _expiry: Expiry,
    environments: Environments,
    resources: Resources,
    actors: ActorShares,
    waiting: Arc<WorkerPool>,
    machine: Machine,
}

/// What is known of this machine's processes.
#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) logs: Arc<Logs>,
    pub(crate) running_logs: RunningLogs,
    pub(crate) watchdog: Arc<Watchdog>,
}

impl LocalPrograms {
    /// Programs that run below `dir`, which is this peer's alone and is emptied. What
    /// an earlier process of the peer has left there is ended.
    /// `offer` has the GPUs, memory and labels for programs that ask for them.
    pub fn new(dir: &Path, offer: ProgramOffer) -> Result<Self> {
        let failed = |error: std::io::Error| {
            let hint =
                "programs run in there; make room for it, or start without programs: shoal up --forget allow-exec";
            Error::invalid(format!("cannot make the directory '{}': {error}", dir.display()), hint)
        };
        if dir.exists() {
            end_programs(dir);
            remove_tree(dir);
        }
        let (folders, files) = (dir.join("tasks"), dir.join("files"));
        fs::create_dir_all(&folders).and_then(|()| fs::create_dir_all(&files)).map_err(failed)?;
        // Files that this process inherited open are not for programs.
        CloseFdsBuilder::new().cloexecfrom(3);
        // As the kernel tells it of processes in there.
        let dir = dir.canonicalize().map_err(failed)?;
        let marks = Marks::draw(&dir).map_err(failed)?;
        let (environments, values) = (Environments::beside(&dir), Values(dir.join("values")));
        Ok(Self(Arc::new(ProgramsState {
            folders: Folders::new(dir.join("tasks"), marks, offer.container_bytes),
            files: Files::new(dir.join("files")),
            _expiry: Expiry::start(&environments, offer.cache_dir.clone()).with(values.clone().sweep_periodically()),
            values,
            environments,
            resources: Resources::new(offer),
            actors: ActorShares::default(),
            waiting: Arc::default(),
            machine: Machine {
                logs: Arc::default(),
                running_logs: RunningLogs::default(),
                watchdog: Arc::new(Watchdog::new(marks)),
            },
        })))
    }

    /// Starts a process that serves many jobs. The program's job, files, time limit and output limit are not used.
    pub fn start_resident(&self, mut program: Program, gpus: &ClaimedGpus) -> Result<ResidentProcess> {
        self.0.resources.offer.pass_variables(&mut program, &ProgramNeeds::default());
        self.0.show_gpus(&mut program, gpus.0.as_deref());
        let mut folder = self.0.folders.make()?;
        folder.share = gpus.0.as_ref().map(|claim| claim.share.clone());
        ResidentProcess::start(program, folder, &self.0.machine)
    }

    /// Waits for the GPUs of a task's resident process, which holds them until it has ended.
    pub async fn claim_gpus(&self, needs: &ProgramNeeds, io: &Arc<dyn TaskIo>) -> Result<ClaimedGpus> {
        self.0.resources.offer.capacity(needs)?;
        Ok(ClaimedGpus(self.0.claim_for_task(needs, io, None).await?.map(|(claim, _)| claim)))
    }

    /// The directory for the executables of resident processes. It is removed when the peer starts.
    pub fn executables_dir(&self) -> PathBuf {
        self.0.folders.dir().with_file_name("executables")
    }
}

impl ProgramsState {
    /// Gives a program its variables and packages, and allows it the memory that it sets aside.
    async fn equip(
        &self,
        program: &mut Program,
        needs: &ProgramNeeds,
        io: &Arc<dyn TaskIo>,
    ) -> Result<EnvironmentLease> {
        self.resources.offer.capacity(needs)?;
        self.resources.offer.pass_variables(program, needs);
        self.resources.offer.show_peer(program, &self.values.0);
        program.limits.memory_bytes = program.limits.memory_bytes.max(needs.memory_bytes);
        self.environments.enter(program, needs.packages.as_deref(), io).await
    }

    /// Waits for a task's share, unless actors hold it.
    async fn claim_for_task(
        &self,
        needs: &ProgramNeeds,
        io: &Arc<dyn TaskIo>,
        reusable: Option<&Program>,
    ) -> Result<Option<(Arc<Claim>, Option<Worker>)>> {
        tokio::select! {
            // An actor that waits comes first.
            biased;
            error = self.actors.crowd_out_task(needs, &self.resources) => Err(error),
            claimed = self.resources.claim(needs, io, reusable, &self.waiting) => Ok(claimed),
        }
    }

    async fn claim_for_actor(
        &self,
        needs: &ProgramNeeds,
        io: &Arc<dyn TaskIo>,
        reservation: &Reservation,
    ) -> Result<Option<Arc<Claim>>> {
        let claim = tokio::select! {
            error = self.actors.crowd_out_actor(needs, &self.resources) => return Err(error),
            claimed = self.resources.claim(needs, io, None, &self.waiting) => claimed.map(|(claim, _)| claim),
        };
        if let Some(claim) = &claim {
            reservation.share.get_or_init(|| claim.share.clone());
        }
        Ok(claim)
    }

    fn show_gpus(&self, program: &mut Program, claim: Option<&Claim>) {
        self.resources.offer.show_gpus(program, claim.map(|it| it.share.gpus.as_slice()).unwrap_or_default());
    }

    /// It is ready for no process if actors hold what the needs take.
    async fn fitness(&self, needs: &ProgramNeeds, io: &Arc<dyn TaskIo>) -> Result<Fitness> {
        let processes = self.resources.offer.capacity(needs)?;
        let is_built = self.environments.prepare(needs.packages.as_deref(), io).await?;
        let processes = processes.map(|most| self.actors.room(needs, most, &self.resources));
        Ok(if is_built { Fitness::Ready { processes } } else { Fitness::Preparing })
    }

    /// A folder with the files of a program in it.
    async fn folder(&self, program: &Program, io: &Arc<dyn TaskIo>) -> Result<Folder> {
        let mut folder = self.folders.make()?;
        for file in &program.files {
            self.files.place(file, io, &mut folder).await?;
        }
        Ok(folder)
    }
}

impl Programs for LocalPrograms {
    fn launch(
        &self,
        mut launch: Launch,
        io: Arc<dyn TaskIo>,
        input: ByteStream,
    ) -> BoxStream<'static, Result<ProgramEvent>> {
        let this = Arc::clone(&self.0);
        let reservation = this.actors.reserve(&launch);
        output_of(|events| async move {
            let _environment = this.equip(&mut launch.program, &launch.needs, &io).await?;
            let claim = match &reservation {
                Some(reservation) => this.claim_for_actor(&launch.needs, &io, reservation).await?,
                None => this.claim_for_task(&launch.needs, &io, None).await?.map(|(claim, _)| claim),
            };
            this.show_gpus(&mut launch.program, claim.as_deref());
            let new_folder = || this.folder(&launch.program, &io);
            launch::launch(&launch, new_folder, input, events, this.folders.dir(), &this.machine).await
        })
    }

    fn ask(
        &self,
        mut program: Program,
        needs: ProgramNeeds,
        is_fresh: bool,
        io: Arc<dyn TaskIo>,
        input: ByteStream,
        is_whole: AnswerEnd,
    ) -> ByteStream {
        let this = Arc::clone(&self.0);
        output_of(|output| async move {
            let _environment = this.equip(&mut program, &needs, &io).await?;
            let (claim, idle) = match this.claim_for_task(&needs, &io, Some(&program)).await? {
                Some((claim, Some(worker))) => (Some(claim), worker.if_clean_for(&program).await),
                Some((claim, None)) => (Some(claim), None),
                None => (None, this.waiting.take(&program).await),
            };
            this.show_gpus(&mut program, claim.as_deref());
            let worker = match idle.filter(|_| !is_fresh) {
                Some(mut worker) => {
                    worker.update(&program, &this.files, &io).await?;
                    worker
                }
                None => {
                    let mut folder = this.folder(&program, &io).await?;
                    folder.share = claim.as_ref().map(|claim| claim.share.clone());
                    Worker::start(&program, folder, &this.machine)?
                }
            };
            let worker = worker.answer(&program, input, is_whole, output, &io, &this.machine).await?;
            if let Some(worker) = worker.filter(|_| claim.is_none_or(|claim| !claim.is_borrowed)) {
                this.waiting.keep(worker);
            }
            Ok(())
        })
    }

    fn fitness(&self, needs: ProgramNeeds, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Fitness> {
        let this = Arc::clone(&self.0);
        Box::pin(async move { this.fitness(&needs, &io).await.unwrap_or_else(Fitness::Unfit) })
    }

    fn read_value(&self, owner: RequestId, value: RequestId) -> ByteStream {
        self.0.values.read(owner, value)
    }

    fn release_values(&self, owner: RequestId, released: Option<Vec<RequestId>>) -> BoxFuture<'static, ()> {
        Box::pin(self.0.values.clone().release(owner, released))
    }

    fn logs(&self, job: JobId) -> Vec<ProgramLog> {
        [self.0.machine.logs.of(job), self.0.machine.running_logs.of(job)].concat()
    }
}

/// What `work` puts out, and at last its error. Dropping the stream ends it.
fn output_of<T, F>(work: impl FnOnce(mpsc::Sender<Result<T>>) -> F) -> BoxStream<'static, Result<T>>
where
    T: Send + 'static,
    F: Future<Output = Result<()>> + Send + 'static,
{
    let (output, mut arrived) = mpsc::channel(PIECES_AHEAD);
    let work = work(output.clone());
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn(async move {
        if let Err(error) = work.await {
            // Nobody may want it any more.
            let _ = output.send(Err(error)).await;
        }
    });
    stream::poll_fn(move |cx| {
        // Held by the stream, as dropping it ends the work.
        let _ = &tasks;
        arrived.poll_recv(cx)
    })
    .boxed()
}

#[cfg(test)]
mod tests;
