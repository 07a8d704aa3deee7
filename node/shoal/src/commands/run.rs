mod files;
mod output;

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use clap::Args;
use shoal_cli::answer::Progress;
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::interruptible;
use shoal_cli::target::Target;
use shoal_cli::units;
use shoal_engine::AnswerReader;
use shoal_gateway::view::{JobStateView, JobView, RunFeed, RunRequest};
use shoal_gateway::{Client, ClientError, SqlUpdate};
use shoal_host::Embedded;
use shoal_runtime::Peer;
use shoal_types::{Error, ProgramFile};

use self::files::LocalFile;
use self::output::Output;
use super::sql::origin::Origin;
use super::sql::source::{Others, Source, Trouble};

/// Run any program over data, where the data is. Where a peer runs, the mesh does it, over its objects; elsewhere
/// this machine does, over local files.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal run --input logs/ 'grep ERROR'                     lines on stdin; what it prints comes back
  shoal run --input logs/ --map 'python3 mapper.py' --reduce 'python3 reducer.py' --output counts/
  shoal run --input images/ --whole-files --output small/ './thumb.sh'           a process for each
  shoal run --each seeds.txt --output runs/ 'python3 simulate.py {}'             one for each line
  shoal run --input events/ --file lib --file model.bin 'python3 score.py'       files that go along

What comes before the first tab of a line that --map prints is its key. --reduce reads the lines sorted, those of \
one key together.

Files of this directory that the commands name go along, and those of --file. The peers of a mesh run programs only \
if they were started with --allow-exec.")]
pub(crate) struct RunArgs {
    /// A command that reads the input, as --map.
    #[arg(value_name = "COMMAND", required_unless_present = "map", conflicts_with = "map")]
    command: Option<String>,

    /// What is read: an object or file, a folder, or a pattern in quotes. May be given several times.
    #[arg(short, long, value_name = "NAME", required_unless_present = "each")]
    input: Vec<String>,

    /// A command that reads lines and prints lines, each a key, a tab and a value.
    #[arg(long, value_name = "COMMAND")]
    map: Option<String>,

    /// A command that reads what --map printed, sorted by key.
    #[arg(long, value_name = "COMMAND")]
    reduce: Option<String>,

    /// A command that shortens the output of each map task as --reduce would, before it is sent on.
    #[arg(long, value_name = "COMMAND", requires = "reduce")]
    combine: Option<String>,

    /// How many processes reduce [default: by the size of the input].
    #[arg(long, value_name = "N", requires = "reduce", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    reducers: Option<u32>,

    /// Give each object as it is to a process of its own. Its output is an object of the same name.
    #[arg(long, conflicts_with = "reduce")]
    whole_files: bool,

    /// Run the command once for each line of a file (- is stdin), which takes the place of {} in it.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["input", "whole_files"])]
    each: Option<PathBuf>,

    /// Where the output goes: an empty folder, or one that is not there. It appears once all of it is there.
    /// Without it, the output is printed.
    #[arg(short, long, value_name = "FOLDER")]
    output: Option<String>,

    /// Replace what is in the output folder.
    #[arg(long, requires = "output")]
    overwrite: bool,

    /// The ending of the objects that are written, by which queries read them: txt, tsv, csv, jsonl.
    #[arg(long, value_name = "ENDING", requires = "output", default_value = "txt")]
    ending: String,

    /// A file or folder that goes along, into the working directory of each process.
    #[arg(short, long, value_name = "FILE")]
    file: Vec<PathBuf>,

    /// How long one process may run, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 3600, value_parser = clap::value_parser!(u64).range(1..))]
    timeout: u64,

    /// The memory that one process may use, with all that it starts.
    #[arg(long, value_name = "SIZE", value_parser = units::parse_bytes, default_value = "4GiB")]
    memory: u64,

    /// What one process may print.
    #[arg(long, value_name = "SIZE", value_parser = units::parse_bytes, default_value = "4GiB")]
    max_output: u64,

    /// Run on this machine, over local files, whether or not a peer runs.
    #[arg(long, conflicts_with = "peer")]
    local: bool,

    /// Tell as JSON what was written.
    #[arg(long, requires = "output")]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl RunArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let commands = [&self.command, &self.map, &self.combine, &self.reduce];
        let commands: Vec<&str> = commands.into_iter().flatten().map(String::as_str).collect();
        let files = files::going_along(&commands, &self.file)?;
        let request = self.request(&files)?;
        let client = if self.local { None } else { self.target.client_if_any()? };
        let Some(client) = client else {
            let embedded = Embedded::start().await?;
            let outcome = interruptible(self.here(&embedded.running.peer, request, files), async || {}).await;
            // Waits until what a job has not finished is removed.
            embedded.running.peer.stop().await;
            return outcome;
        };
        let current = Mutex::new(None);
        interruptible(self.on_mesh(client, &request, files, &current), async || {
            let job: Option<(Client, String)> = current.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some((client, job)) = job {
                // The closed connection cancels it too.
                let _ = client.cancel(&job).await;
            }
        })
        .await
    }

    fn request(&self, files: &[LocalFile]) -> Result<RunRequest, Failure> {
        let command = self.map.as_ref().or(self.command.as_ref()).cloned().unwrap_or_default();
        Ok(RunRequest {
            map: command,
            combine: self.combine.clone(),
            reduce: self.reduce.clone(),
            reducers: self.reducers,
            feed: if self.whole_files { RunFeed::Objects } else { RunFeed::Lines },
            input: self.input.clone(),
            each: self.each.as_deref().map(arguments).transpose()?,
            files: files.iter().map(LocalFile::view).collect(),
            output: self.output.clone(),
            ending: Some(self.ending.clone()),
            overwrite: self.overwrite,
            timeout_s: Some(self.timeout),
            memory: Some(self.memory),
            max_output: Some(self.max_output),
            ..RunRequest::default()
        })
    }

    /// Asks a peer; when it is lost on the way, has another that it knew run the job from the beginning, once.
    async fn on_mesh(
        &self,
        client: Client,
        request: &RunRequest,
        files: Vec<LocalFile>,
        current: &Mutex<Option<(Client, String)>>,
    ) -> Result<(), Failure> {
        let (others, mut output) = (Others::of(&client), Output::default());
        let address = client.address().to_owned();
        let error = match self.ask(client, request, files.clone(), &mut output, current).await {
            Err(Trouble::Peer(error)) if error.is_peer_lost() => error,
            Err(Trouble::Peer(error @ ClientError::Shoal(Error::NotFound { .. }))) => {
                let origin = Origin { tables: self.input.clone(), peer: Some(address), has_mesh: true };
                return Err(origin.hinted(error.into(), None).await);
            }
            outcome => return outcome.map_err(Failure::from),
        };
        if output.has_printed() {
            eprintln!("what was printed so far is not the whole output");
            return Err(Failure::from(error).hinting("run it again; with --output, all of it appears or nothing"));
        }
        let Some(other) = others.pick(&address).await else { return Err(error.into()) };
        let has_begun = current.lock().unwrap_or_else(PoisonError::into_inner).is_some();
        if let Some(folder) = self.output.as_ref().filter(|_| has_begun && !self.overwrite) {
            let inside = format!("{}/", folder.trim_end_matches('/'));
            if !other.list(&inside, None).await?.objects.is_empty() {
                let hint =
                    "if it was empty before, the job is done, and this is all of its output; see it with: shoal ls";
                return Err(Failure::mesh(format!("{error}, and there is something in '{inside}'"), hint));
            }
        }
        eprintln!("{error}; asking the one at {}", other.address());
        self.ask(other, request, files, &mut Output::default(), current).await.map_err(Failure::from)
    }

    async fn ask(
        &self,
        client: Client,
        request: &RunRequest,
        files: Vec<LocalFile>,
        output: &mut Output,
        current: &Mutex<Option<(Client, String)>>,
    ) -> Result<(), Trouble> {
        let rows = client.run(request, files::contents(files)).await?;
        let job = rows.job().to_owned();
        *current.lock().unwrap_or_else(PoisonError::into_inner) = Some((client, job));
        self.receive(Source::Peer(Box::new(rows)), output).await
    }

    async fn here(&self, peer: &Peer, request: RunRequest, files: Vec<LocalFile>) -> Result<(), Failure> {
        let (mut along, mut stored) = (Vec::new(), Vec::new());
        for file in files {
            let (path, is_executable) = (file.name.clone(), file.is_executable);
            let content = peer.store_unnamed(Box::pin(files::contents(vec![file]))).await?;
            along.push(ProgramFile { path, is_executable, is_replaceable: false, content: content.content.clone() });
            stored.push(content);
        }
        let answer = peer.run(request.job(along, Bytes::new())?, stored).await?;
        self.receive(Source::Here(answer.updates), &mut Output::default()).await.map_err(Failure::from)
    }

    async fn receive(&self, mut source: Source, output: &mut Output) -> Result<(), Trouble> {
        let (mut reader, mut progress) = (AnswerReader::new(), Progress::new());
        while let Some(update) = progress.while_waiting(source.next()).await? {
            match update {
                SqlUpdate::Event(event) => progress.event(&event.event),
                SqlUpdate::Frame(frame) => {
                    progress.clear();
                    if let Some(batch) = reader.push(frame)? {
                        output.take(&batch, self.output.is_some())?;
                    }
                }
                SqlUpdate::Summary(job) => {
                    progress.clear();
                    succeeded(&job)?;
                    return match &self.output {
                        Some(folder) => Ok(output.tell(folder, &job, self.json)?),
                        None => Ok(()),
                    };
                }
            }
        }
        Err(Error::bug("a job without a summary").into())
    }
}

fn succeeded(job: &JobView) -> Result<(), ClientError> {
    match (job.state, job.error.clone()) {
        (JobStateView::Failed, Some(error)) => Err(error.into_error().into()),
        (JobStateView::Cancelled, _) => Err(Error::Cancelled.into()),
        _ => Ok(()),
    }
}

/// The lines of a file, or of stdin.
fn arguments(path: &Path) -> Result<Vec<String>, Failure> {
    let text = match path.as_os_str() == "-" {
        true => std::io::read_to_string(std::io::stdin()),
        false => std::fs::read_to_string(path),
    };
    let text = text.map_err(|error| Failure::file("read", path, &error))?;
    let lines: Vec<String> = text.lines().map(ToOwned::to_owned).collect();
    match lines.is_empty() {
        true => Err(Failure::usage(format!("'{}' has no lines", path.display()), "each line is a process")),
        false => Ok(lines),
    }
}
