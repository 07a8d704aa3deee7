mod each;
mod ended_job;
mod files;
mod left_files;
mod output;
mod terms;
mod variables;

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use clap::Args;
use futures::StreamExt;
use shoal_cli::failover::Failover;
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::interruptible;
use shoal_cli::submission::{JobFlags, JobRequest, Submission, SubmissionError, parse_duration_ms};
use shoal_cli::target::{ADD_LOCAL, Target};
use shoal_cli::units;
use shoal_gateway::ClientError;
use shoal_gateway::view::{JobView, RunFeed, RunRequest};
use shoal_host::Embedded;
use shoal_runtime::Peer;
use shoal_types::{Error, ErrorCode, JobOptions, JobTerms, JobWork, ProgramFile, ProgramJob, ProgramOptions};

use self::each::EachLines;
use self::ended_job::EndedJob;
use self::files::LocalFile;
use self::output::Output;
use super::job::print_detached;
use super::sql::origin::{Origin, mesh_is_not_asked};
use super::sql::source::Source;

/// Run any program over data, where the data is. The mesh does it, over its objects. With --local, or where no
/// peer has ever run, this machine does, over local files.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal run --input logs/ 'grep ERROR'                     lines on stdin; what it prints comes back
  shoal run --input logs/ --map 'python3 mapper.py' --reduce 'python3 reducer.py' --output counts/
  shoal run --input images/ --whole-files --output small/ './thumb.sh'           a process for each
  shoal run --each seeds.txt --output runs/ 'python3 simulate.py {}'             one for each line
  shoal run --input events/ --file lib --file model.bin 'python3 score.py'       files that go along
  shoal run --each urls.txt --output pages/ --keep-going --retries 2 --resume 'curl -f {}'
  shoal run --detach --input logs/ --output errors/ 'grep ERROR'                 prints a job id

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

    /// A variable for the programs, with the value that it has here by default. Local programs inherit all.
    #[arg(long, value_name = "NAME[=VALUE]")]
    env: Vec<String>,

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
    terms: terms::TermFlags,

    #[command(flatten)]
    job: JobFlags,

    /// Fail the whole job if it has not ended after this time, for example 90s or 2h.
    #[arg(long, value_name = "TIME", value_parser = parse_duration_ms, help_heading = "Job")]
    job_timeout: Option<u64>,

    /// Start a slow task again on another peer, and take the first that ends. The program must bear running twice.
    #[arg(long, help_heading = "Job")]
    speculate: bool,

    #[command(flatten)]
    target: Target,
}

impl RunArgs {
    pub(crate) async fn run(mut self) -> Result<(), Failure> {
        let of_mesh = self.input.iter().chain(&self.output).find(|name| name.starts_with("shoal://")).cloned();
        for name in self.input.iter_mut().chain(&mut self.output) {
            *name = name.trim_start_matches("shoal://").to_owned();
        }
        let commands = [&self.command, &self.map, &self.combine, &self.reduce];
        let commands: Vec<&str> = commands.into_iter().flatten().map(String::as_str).collect();
        let files = files::going_along(&commands, &self.file)?;
        self.terms.default_version(&commands)?;
        let mut request = self.request(&files)?;
        let mesh = self.target.mesh_unless_local(self.local)?;
        request.env = variables::choose(&commands, &files, &self.env, self.terms.inheritance(mesh.is_none()))?;
        let Some(client) = mesh else {
            if let Some(name) = of_mesh.filter(|_| !matches!(self.target.mesh(ADD_LOCAL), Ok(None))) {
                return Err(mesh_is_not_asked(&name));
            }
            JobFlags::check_local(&self.job_options())?;
            let embedded = Embedded::start().await?;
            let outcome = interruptible(self.here(&embedded.running.peer, request, files), async || {}).await;
            // Waits until what a job has not finished is removed.
            embedded.running.peer.stop().await;
            return outcome;
        };
        let failover = Failover::new(client);
        let files = Box::new(move || files::contents(files.clone()).boxed());
        let request = JobRequest::Run { request: Box::new(request), files };
        interruptible(self.on_mesh(&failover, request), async || failover.cancel_job().await).await
    }

    async fn job_terms(&self, mesh: Option<&Failover>) -> Result<JobTerms, Failure> {
        self.terms.added_to(self.job.terms(), mesh).await
    }

    fn job_options(&self) -> JobOptions {
        JobOptions { races_programs: self.speculate, ..self.job.options(self.job_timeout) }
    }

    fn request(&self, files: &[LocalFile]) -> Result<RunRequest, Failure> {
        let command = self.map.as_ref().or(self.command.as_ref()).cloned().unwrap_or_default();
        let each = self.each.as_deref().map(EachLines::read).transpose()?;
        if let Some(each) = &each {
            files::refuse_tests_of_local_files(&command, &each.lines, files)?;
        }
        Ok(RunRequest {
            map: command,
            combine: self.combine.clone(),
            reduce: self.reduce.clone(),
            reducers: self.reducers,
            feed: if self.whole_files { RunFeed::Objects } else { RunFeed::Lines },
            input: self.input.clone(),
            each_latin1: each.as_ref().is_some_and(|each| each.is_latin1),
            each: each.map(|each| each.lines),
            files: files.iter().map(LocalFile::view).collect(),
            output: self.output.clone(),
            ending: Some(self.ending.clone()),
            overwrite: self.overwrite,
            timeout_s: Some(self.timeout),
            memory: Some(self.memory),
            max_output: Some(self.max_output),
            header: self.header,
            keep_going: self.keep_going,
            retries: self.retries,
            resume: self.resume,
            collect: self.collect.clone(),
            return_files: self.output.is_none(),
            ..RunRequest::default()
        })
    }

    async fn on_mesh(&self, failover: &Failover, request: JobRequest) -> Result<(), Failure> {
        let terms = self.job_terms(Some(failover)).await?;
        let outcome = async {
            let mut submission = Submission::start(failover.clone(), request, self.job_options(), terms).await?;
            if self.job.detach {
                return print_detached(submission.job(), self.json).map_err(SubmissionError::from);
            }
            let mut output = Output::default();
            let received = Source::Peer(&mut submission).receive(&mut output).await;
            self.conclude(received, &EndedJob::Mesh(failover, submission.job()), &mut output).await
        };
        match outcome.await {
            Err(SubmissionError::Peer(error @ ClientError::Shoal(Error::NotFound { .. }))) => {
                let peer = Some(failover.client().address().to_owned());
                Err(Origin { tables: self.input.clone(), peer, has_mesh: true }.hinted(error.into(), None).await)
            }
            outcome => outcome.map_err(Failure::from),
        }
    }

    async fn here(&self, peer: &Peer, request: RunRequest, files: Vec<LocalFile>) -> Result<(), Failure> {
        let (mut along, mut stored) = (Vec::new(), Vec::new());
        for file in files {
            let (path, is_executable) = (file.name.clone(), file.is_executable);
            let content = peer.store_unnamed(Box::pin(files::contents(vec![file]))).await?;
            along.push(ProgramFile { path, is_executable, is_replaceable: false, content: content.content.clone() });
            stored.push(content);
        }
        let work = JobWork::Program(Arc::new(request.job(along, Bytes::new())?));
        let answer = peer.with_terms(self.job_terms(None).await?).submit(work, self.job_options(), stored).await?;
        let mut output = Output::default();
        let received = Source::Here(answer.updates).receive(&mut output).await;
        self.conclude(received, &EndedJob::Here(peer, answer.job), &mut output).await.map_err(Failure::from)
    }

    /// Tells what the programs wrote to their standard error and reported, and what was written.
    async fn conclude(
        &self,
        received: Result<JobView, SubmissionError>,
        ended: &EndedJob<'_>,
        output: &mut Output,
    ) -> Result<(), SubmissionError> {
        let job = match ended.tell_logs_of_failure(received).await {
            Err(SubmissionError::Peer(ClientError::Shoal(error))) => return Err(self.with_better_hint(error).into()),
            received => received?,
        };
        let report = ended.tell_report(self.keep_going).await?;
        let last = [&self.reduce, &self.map, &self.command].into_iter().flatten().next();
        output.save_left_files(last.map_or("", String::as_str))?;
        if let Some(folder) = &self.output {
            output.tell(folder, &job, &report, self.json)?;
        }
        let hint = if self.output.is_some() && self.reduce.is_none() { "--resume runs only those again" } else { "" };
        Ok(ended_job::check_items(&report, hint)?)
    }

    /// Gives the error of a failed process the hints that only this side knows.
    fn with_better_hint(&self, error: Error) -> Error {
        let map = self.map.as_deref().or(self.command.as_deref());
        match error.code() {
            Some(ErrorCode::CommandNotFound) => match files::failed_crlf_script(&error.to_string()) {
                Some(script) => {
                    error.with_hint(format!("'{script}' has Windows line ends, which break its #! line: dos2unix it"))
                }
                None if self.each.is_some() && map == Some("{}") => {
                    error.with_hint("to run each line as a command: 'sh -c {}'")
                }
                None => error,
            },
            // With --reduce, the process that has failed may be a reducer, to which this advice does not apply.
            Some(ErrorCode::TaskFailed) if error.hint().is_empty() && self.each.is_some() && self.reduce.is_none() => {
                error.with_hint("--keep-going runs the other lines; with --output, --resume runs what is missing")
            }
            _ => error,
        }
    }
}

/// Prints the stored answer of a job of programs, as `shoal run` does that of its own.
pub(super) async fn print_result(
    failover: &Failover,
    mut submission: Submission,
    is_json: bool,
) -> Result<(), Failure> {
    let mut output = Output::default();
    let received = Source::Peer(&mut submission).receive(&mut output).await;
    let ended = EndedJob::Mesh(failover, submission.job());
    let job = ended.tell_logs_of_failure(received).await?;
    let report = ended.tell_report(true).await?;
    output.save_left_files(&job.title)?;
    if let Some(folder) = output.folder() {
        output.tell(folder, &job, &report, is_json)?;
    }
    ended_job::check_items(&report, "")
}
