mod each;
mod ended_job;
mod files;
mod output;

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use clap::Args;
use shoal_cli::answer::Progress;
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::interruptible;
use shoal_cli::program_report::{logs_text, report_text, tell};
use shoal_cli::target::Target;
use shoal_cli::units;
use shoal_engine::AnswerReader;
use shoal_gateway::view::{JobStateView, JobView, RunFeed, RunOptions, RunReport, RunRequest};
use shoal_gateway::{Client, ClientError, SqlUpdate};
use shoal_host::Embedded;
use shoal_runtime::Peer;
use shoal_types::{Error, ErrorClass, ProgramFile, ProgramJob, ProgramOptions};

use self::each::EachLines;
use self::ended_job::EndedJob;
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
  shoal run --each urls.txt --output pages/ --keep-going --retries 2 --resume 'curl -f {}'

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
    #[arg(long, value_name = "N", requires = "reduce", value_parser = clap::value_parser!(u32).range(1..=i64::from(ProgramJob::REDUCERS_MAX)))]
    reducers: Option<u32>,

    /// Give each object as it is to a process of its own. Its output is an object of the same name.
    #[arg(long, conflicts_with = "reduce")]
    whole_files: bool,

    /// Begin each part of a file that is split with the file's first line, as the header of a CSV.
    #[arg(long, conflicts_with_all = ["each", "whole_files"])]
    header: bool,

    /// Run the command once for each line of a file (- is stdin), which takes the place of {} in it. As in GNU
    /// parallel, {.}, {/}, {//} and {/.} are parts of the line, and {#} is its number.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["input", "whole_files"])]
    each: Option<PathBuf>,

    /// Where the output goes: an empty folder, or one that is not there. It appears once all of it is there.
    /// Without it, the output is printed.
    #[arg(short, long, value_name = "FOLDER")]
    output: Option<String>,

    /// Replace what is in the output folder.
    #[arg(long, requires = "output")]
    overwrite: bool,

    /// Go on when a process fails. It adds no output, it is listed at the end, and the exit code is 1.
    #[arg(long)]
    keep_going: bool,

    /// Run a process that fails up to N more times.
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=i64::from(ProgramOptions::RETRIES_MAX)))]
    retries: u32,

    /// Run only the lines or files that have no output in the output folder yet, and keep each output at once.
    #[arg(long, requires = "output", conflicts_with = "overwrite")]
    resume: bool,

    /// Keep the files that a process leaves in this folder of its working directory (. for all), beside its output.
    #[arg(long, value_name = "FOLDER", requires = "output")]
    collect: Option<String>,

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
        let (request, options) = self.request(&files)?;
        let client = if self.local { None } else { self.target.client_if_any()? };
        let Some(client) = client else {
            let embedded = Embedded::start().await?;
            let outcome = interruptible(self.here(&embedded.running.peer, request, options, files), async || {}).await;
            // Waits until what a job has not finished is removed.
            embedded.running.peer.stop().await;
            return outcome;
        };
        let current = Mutex::new(None);
        interruptible(self.on_mesh(client, &request, options, files, &current), async || {
            let job: Option<(Client, String)> = current.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some((client, job)) = job {
                // The closed connection cancels it too.
                let _ = client.cancel(&job).await;
            }
        })
        .await
    }

    fn request(&self, files: &[LocalFile]) -> Result<(RunRequest, RunOptions), Failure> {
        let command = self.map.as_ref().or(self.command.as_ref()).cloned().unwrap_or_default();
        let each = self.each.as_deref().map(EachLines::read).transpose()?;
        let mut options = RunOptions::default();
        options.header = self.header;
        options.keep_going = self.keep_going;
        options.retries = self.retries;
        options.resume = self.resume;
        options.collect.clone_from(&self.collect);
        options.each_latin1 = each.as_ref().is_some_and(|each| each.is_latin1);
        let request = RunRequest {
            map: command,
            combine: self.combine.clone(),
            reduce: self.reduce.clone(),
            reducers: self.reducers,
            feed: if self.whole_files { RunFeed::Objects } else { RunFeed::Lines },
            input: self.input.clone(),
            each: each.map(|each| each.lines),
            files: files.iter().map(LocalFile::view).collect(),
            output: self.output.clone(),
            ending: Some(self.ending.clone()),
            overwrite: self.overwrite,
            timeout_s: Some(self.timeout),
            memory: Some(self.memory),
            max_output: Some(self.max_output),
            ..RunRequest::default()
        };
        Ok((request, options))
    }

    /// Runs the job on a peer. If that is lost, another one on this machine runs the job again, once.
    async fn on_mesh(
        &self,
        client: Client,
        request: &RunRequest,
        mut options: RunOptions,
        files: Vec<LocalFile>,
        current: &Mutex<Option<(Client, String)>>,
    ) -> Result<(), Failure> {
        let (others, mut output) = (Others::of(&client), Output::default());
        let address = client.address().to_owned();
        let error = match self.ask(client, request, &options, files.clone(), &mut output, current).await {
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
        if has_begun && self.can_resume() {
            options.resume = true;
        } else if let Some(folder) = self.output.as_ref().filter(|_| has_begun && !self.overwrite) {
            let inside = format!("{}/", folder.trim_end_matches('/'));
            if !other.list(&inside, None).await?.objects.is_empty() {
                let hint =
                    "if it was empty before, the job is done, and this is all of its output; see it with: shoal ls";
                return Err(Failure::mesh(format!("{error}, and there is something in '{inside}'"), hint));
            }
        }
        eprintln!("{error}; asking the one at {}", other.address());
        let outcome = self.ask(other, request, &options, files, &mut Output::default(), current).await;
        outcome.map_err(|trouble| trouble.after(&error).into())
    }

    async fn ask(
        &self,
        client: Client,
        request: &RunRequest,
        options: &RunOptions,
        files: Vec<LocalFile>,
        output: &mut Output,
        current: &Mutex<Option<(Client, String)>>,
    ) -> Result<(), Trouble> {
        let rows = client.run_with(request, options, files::contents(files)).await?;
        let job = rows.job().to_owned();
        *current.lock().unwrap_or_else(PoisonError::into_inner) = Some((client.clone(), job.clone()));
        let received = self.receive(Source::Peer(Box::new(rows)), output).await;
        self.conclude(received, &EndedJob::Mesh(&client, &job), output).await
    }

    async fn here(
        &self,
        peer: &Peer,
        request: RunRequest,
        options: RunOptions,
        files: Vec<LocalFile>,
    ) -> Result<(), Failure> {
        let (mut along, mut stored) = (Vec::new(), Vec::new());
        for file in files {
            let (path, is_executable) = (file.name.clone(), file.is_executable);
            let content = peer.store_unnamed(Box::pin(files::contents(vec![file]))).await?;
            along.push(ProgramFile { path, is_executable, is_replaceable: false, content: content.content.clone() });
            stored.push(content);
        }
        let answer = peer.run_with(request.job(along, Bytes::new())?, options.into(), stored).await?;
        let mut output = Output::default();
        let received = self.receive(Source::Here(answer.updates), &mut output).await;
        self.conclude(received, &EndedJob::Here(peer, answer.job), &output).await.map_err(Failure::from)
    }

    async fn receive(&self, mut source: Source, output: &mut Output) -> Result<Box<JobView>, Trouble> {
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
                    return Ok(job);
                }
            }
        }
        Err(Error::bug("a job without a summary").into())
    }

    /// Tells what the programs wrote to their standard error and reported, and what was written.
    async fn conclude(
        &self,
        received: Result<Box<JobView>, Trouble>,
        ended: &EndedJob<'_>,
        output: &Output,
    ) -> Result<(), Trouble> {
        let job = match received {
            Err(Trouble::Peer(ClientError::Shoal(error))) if error.class() == ErrorClass::User => {
                // The error has the log of the process that failed.
                let (message, mut logs) = (error.to_string(), ended.logs().await);
                logs.retain(|log| !message.starts_with(&format!("{} ended", log.program)));
                tell(&logs_text(&logs, 0));
                return Err(self.with_better_hint(error).into());
            }
            received => received?,
        };
        let report = match ended.report().await {
            Ok(report) => report,
            Err(error) if self.keep_going => {
                let what = format!("the job has ended, but it is not known whether items failed: {error}");
                return Err(Failure::mesh(what, "run it again, with --resume if it has an --output").into());
            }
            // A peer of version 0.2 has logs, but no reports.
            Err(_) => {
                tell(&logs_text(&ended.logs().await, 0));
                RunReport::default()
            }
        };
        if report.logs > 0 {
            tell(&logs_text(&ended.logs().await, report.logs));
        }
        tell(&report_text(&report));
        if let Some(folder) = &self.output {
            output.tell(folder, &job, &report, self.json)?;
        }
        if report.failed == 0 {
            return Ok(());
        }
        let hint = if self.output.is_some() && self.reduce.is_none() { "--resume runs only those again" } else { "" };
        let failed = units::counted(report.failed, "item", "items");
        Err(Failure::request(format!("{failed} failed, whose output is missing"), hint).into())
    }

    /// Gives the error of a failed process the hints that only this side knows.
    fn with_better_hint(&self, error: Error) -> Error {
        match error {
            Error::Invalid { what, hint } if what.contains(" ended with exit code 127") => {
                let hint = match files::failed_crlf_script(&what) {
                    Some(script) => format!("'{script}' has Windows line ends, which break its #! line: dos2unix it"),
                    None if self.each.is_some() && what.starts_with("map '{}' ") => {
                        "to run each line as a command: 'sh -c {}'".to_owned()
                    }
                    None => return Error::Invalid { what, hint },
                };
                Error::invalid(what, hint)
            }
            Error::Invalid { what, hint } if hint.is_empty() && self.each.is_some() && what.starts_with("map '") => {
                Error::invalid(what, "--keep-going runs the other lines; with --output, --resume runs what is missing")
            }
            other => other,
        }
    }

    /// Whether outputs are kept one by one, so that another run can go on from them.
    fn can_resume(&self) -> bool {
        self.output.is_some() && !self.overwrite && self.reduce.is_none() && (self.resume || self.keep_going)
    }
}

fn succeeded(job: &JobView) -> Result<(), ClientError> {
    match (job.state, job.error.clone()) {
        (JobStateView::Failed, Some(error)) => Err(error.into_error().into()),
        (JobStateView::Cancelled, _) => Err(Error::Cancelled.into()),
        _ => Ok(()),
    }
}
