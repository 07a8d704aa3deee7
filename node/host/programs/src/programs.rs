use std::fs;
use std::path::Path;
use std::sync::Arc;

use close_fds::CloseFdsBuilder;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use shoal_ports::{AnswerEnd, BoxFuture, ByteStream, Launch, Program, ProgramEvent, Programs, TaskIo};
use shoal_types::{Error, Fitness, JobId, ProgramLog, ProgramNeeds, Result};
use tokio::sync::mpsc;

use crate::environments::Environments;
use crate::family::end_programs;
use crate::files::Files;
use crate::folder::{Folder, Folders, remove_tree};
use crate::launch;
use crate::logs::Logs;
use crate::mark::Marks;
use crate::resources::Resources;
use crate::running_logs::RunningLogs;
use crate::waiting::{Worker, WorkerPool};
use crate::watchdog::Watchdog;

/// Pieces of output that wait to be taken.
const PIECES_AHEAD: usize = 4;

/// Runs programs as processes of this machine.
#[derive(Debug, Clone)]
pub struct LocalPrograms(Arc<ProgramsState>);

#[derive(Debug)]
struct ProgramsState {
    folders: Folders,
    files: Files,
    environments: Environments,
    resources: Resources,
    waiting: Arc<WorkerPool>,
    machine: Machine,
}

/// What is known of this machine's processes.
#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) logs: Logs,
    pub(crate) running_logs: RunningLogs,
    pub(crate) watchdog: Arc<Watchdog>,
}

impl LocalPrograms {
    /// Programs that run below `dir`, which is this peer's alone and is emptied. What
    /// an earlier process of the peer has left there is ended.
    pub fn new(dir: &Path) -> Result<Self> {
        let failed = |error: std::io::Error| {
            let hint = "programs run in there; make room for it, or leave out --allow-exec";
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
        Ok(Self(Arc::new(ProgramsState {
            folders: Folders::new(dir.join("tasks"), marks),
            files: Files::new(dir.join("files")),
            environments: Environments::beside(&dir),
            resources: Resources::default(),
            waiting: Arc::default(),
            machine: Machine {
                logs: Logs::default(),
                running_logs: RunningLogs::default(),
                watchdog: Arc::new(Watchdog::new(marks)),
            },
        })))
    }
}

impl ProgramsState {
    /// Gives a program what it needs.
    async fn equip(&self, program: &mut Program, needs: &ProgramNeeds, io: &Arc<dyn TaskIo>) -> Result<()> {
        self.resources.capacity(needs)?;
        self.environments.enter(program, needs.packages.as_deref(), io).await
    }

    async fn fitness(&self, needs: &ProgramNeeds, io: &Arc<dyn TaskIo>) -> Result<Fitness> {
        let processes = self.resources.capacity(needs)?;
        let is_built = self.environments.prepare(needs.packages.as_deref(), io).await?;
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
    fn run(&self, program: Program, io: Arc<dyn TaskIo>, input: ByteStream) -> ByteStream {
        let output = self.launch(Launch::new(program), io, input).try_filter_map(async |event| match event {
            ProgramEvent::Output(bytes) => Ok(Some(bytes)),
            ProgramEvent::Ended { failure: Some(failure), .. } => Err(failure),
            ProgramEvent::Ended { failure: None, .. } | ProgramEvent::File { .. } => Ok(None),
        });
        output.boxed()
    }

    fn launch(
        &self,
        mut launch: Launch,
        io: Arc<dyn TaskIo>,
        input: ByteStream,
    ) -> BoxStream<'static, Result<ProgramEvent>> {
        let this = Arc::clone(&self.0);
        output_of(|events| async move {
            this.equip(&mut launch.program, &launch.needs, &io).await?;
            let new_folder = || this.folder(&launch.program, &io);
            launch::launch(&launch, new_folder, input, events, this.folders.dir(), &this.machine).await
        })
    }

    fn ask(
        &self,
        program: Program,
        is_fresh: bool,
        io: Arc<dyn TaskIo>,
        input: ByteStream,
        is_whole: AnswerEnd,
    ) -> ByteStream {
        self.ask_with(program, ProgramNeeds::default(), is_fresh, io, input, is_whole)
    }

    fn ask_with(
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
            this.equip(&mut program, &needs, &io).await?;
            let worker = match this.waiting.take(&program).await.filter(|_| !is_fresh) {
                Some(mut worker) => {
                    worker.update(&program, &this.files, &io).await?;
                    worker
                }
                None => Worker::start(&program, this.folder(&program, &io).await?, &this.machine)?,
            };
            if let Some(worker) = worker.answer(&program, input, is_whole, output, &this.machine).await? {
                this.waiting.keep(worker);
            }
            Ok(())
        })
    }

    fn fitness(&self, needs: ProgramNeeds, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Fitness> {
        let this = Arc::clone(&self.0);
        Box::pin(async move { this.fitness(&needs, &io).await.unwrap_or_else(Fitness::Unfit) })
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
