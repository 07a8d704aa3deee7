//! Runs programs over text: objects, records, or arguments.

use bytes::Bytes;
use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::execution::SendableRecordBatchStream;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_arrow::error::external;
use shoal_ports::{ByteStream, Launch, ProgramEvent};
use shoal_types::{Error, ProgramReport, ResultKey};

use super::line_end::LineEnd;
use super::pieces::{Out, PieceReader, PieceWriter, channel};
use super::pipelines::judge_each_command;
use super::placeholders::CommandTemplate;
use super::recording::{Events, record, replay};
use super::records::{RecordWriter, lines};
use super::reuse::KeptResults;
use super::spool::Spool;
use super::{OutputNames, ProgramFeed, ProgramRole, ProgramRunner, ProgramStep, StepOutput};

/// Runs a step over one partition of its input.
pub(super) async fn run(
    step: &ProgramStep,
    runner: &ProgramRunner,
    partition: usize,
    input: SendableRecordBatchStream,
    kept: Option<KeptResults<'_>>,
    out: Out,
) -> DfResult<()> {
    let sink = match &step.output {
        StepOutput::Pieces(names) => TextSink::Pieces(PieceWriter::new(out), names),
        StepOutput::Records | StepOutput::Streams | StepOutput::Parquet => TextSink::Records(RecordWriter::new(out)),
    };
    let report = if partition == 0 { step.planner_report.clone() } else { ProgramReport::default() };
    let mut task = ProgramTask { step, runner, partition, processes: 0, sink, report, kept };
    if let Some((name, content)) = step.input_record.as_ref().filter(|_| partition == 0) {
        task.sink.begin(name).await?;
        task.sink.push(content).await?;
        task.sink.end_process(step.publishes_early).await?;
    }
    match &step.feed {
        ProgramFeed::Records => task.over_records(input).await?,
        ProgramFeed::Arguments(template) => task.over_arguments(template, PieceReader::new(input)).await?,
        ProgramFeed::Lines { .. } | ProgramFeed::Objects | ProgramFeed::Rows => {
            task.over_objects(PieceReader::new(input)).await?
        }
    }
    if let Some(kept) = &task.kept {
        task.report.merge(&kept.report);
    }
    runner.io.report_programs(step.role.as_str(), task.report);
    task.sink.flush().await
}

/// The processes of one step and partition, which run one after the other.
struct ProgramTask<'a> {
    step: &'a ProgramStep,
    runner: &'a ProgramRunner,
    partition: usize,
    /// How many have ended.
    processes: usize,
    sink: TextSink<'a>,
    report: ProgramReport,
    kept: Option<KeptResults<'a>>,
}

impl ProgramTask<'_> {
    async fn over_records(&mut self, input: SendableRecordBatchStream) -> DfResult<()> {
        let mut input = input.try_filter(|batch| std::future::ready(batch.num_rows() > 0));
        // As in Hadoop, no process starts without input: many reducers print their last key in any case.
        let Some(first) = input.try_next().await? else {
            return self.sink.begin(&self.output_name("")).await;
        };
        let (to_program, fed) = channel();
        let feed = async move {
            let mut input = stream::iter([Ok(first)]).chain(input);
            while let Some(batch) = input.try_next().await? {
                // The program may end before its input does.
                if to_program.send(Ok(lines(&batch)?)).await.is_err() {
                    break;
                }
            }
            Ok(())
        };
        let launch = self.launch(&format!("partition {}", self.partition));
        tokio::try_join!(feed, self.run_process(launch, "", fed)).map(drop)
    }

    async fn over_arguments(&mut self, template: &CommandTemplate, mut pieces: PieceReader) -> DfResult<()> {
        while let Some(object) = pieces.object().await? {
            let line = pieces.next_of(&object).await?.unwrap_or_default();
            let number = object.parse().map_err(|_| internal_datafusion_err!("a line has the number '{object}'"))?;
            let mut launch = self.launch(&String::from_utf8_lossy(&line));
            let (script, variables) = template.bind(&line, number);
            launch.script = script;
            launch.program.environment.extend(variables);
            self.run_process(launch, &object, stream::empty().boxed()).await?;
        }
        Ok(())
    }

    async fn over_objects(&mut self, mut pieces: PieceReader) -> DfResult<()> {
        let is_text = matches!(self.step.feed, ProgramFeed::Lines { .. });
        while let Some(object) = pieces.object().await? {
            let header = self.step.feed.header(self.partition, self.processes);
            let (to_program, fed) = channel();
            let feed = async {
                // Sending fails once the program has ended. The rest of its object is skipped then.
                let (to_program, mut end) = (to_program, LineEnd::default());
                if let Some(header) = header {
                    let _ = to_program.send(Ok(header)).await;
                }
                while let Some(piece) = pieces.next_of(&object).await? {
                    end.push(&piece);
                    let _ = to_program.send(Ok(piece)).await;
                }
                if is_text && end.is_missing() {
                    let _ = to_program.send(Ok(Bytes::from_static(b"\n"))).await;
                }
                Ok(())
            };
            tokio::try_join!(feed, self.run_process(self.launch(&object), &object, fed))?;
        }
        Ok(())
    }

    fn launch(&self, reads: &str) -> Launch {
        let mut launch = Launch::new(self.runner.program(self.step, self.partition, reads));
        launch.needs = self.runner.io.terms().needs.clone();
        launch.retries = self.step.retries;
        launch.holds_output = self.step.keeps_going;
        launch.collect.clone_from(&self.step.collect);
        launch.returns_files = true;
        launch
    }

    /// Runs one process over `object`, unless its result is kept, and passes on all that it makes.
    async fn run_process(&mut self, mut launch: Launch, object: &str, input: ByteStream) -> DfResult<()> {
        launch.script = require_variables(self.step) + &judge_each_command(&launch.script);
        let (programs, io) = (self.runner.programs()?, self.runner.io.clone());
        let Some(kept) = &mut self.kept else {
            return self.pass_on(programs.launch(launch, io, input), object, None).await;
        };
        let mut hasher = blake3::Hasher::new();
        let input = kept.spool().fill(input, |piece| _ = hasher.update(piece)).await?;
        let key = key_of(kept, self.step.role, &launch, hasher.finalize());
        let found = kept.find(key).await;
        kept.count("processes", 1, found.is_some());
        let recording = Some((key, kept.spool()));
        match &found {
            Some(result) => self.pass_on(replay(result.read()?), object, None).await,
            None => self.pass_on(programs.launch(launch, io, input.read()?), object, recording).await,
        }
    }

    /// Passes on the events of one process. A recording of them is kept if it succeeds.
    async fn pass_on(
        &mut self,
        mut events: Events,
        object: &str,
        mut recording: Option<(ResultKey, Spool)>,
    ) -> DfResult<()> {
        let name = self.output_name(object);
        let mut end = LineEnd::default();
        self.processes += 1;
        while let Some(event) = events.try_next().await.map_err(external)? {
            if let (Some((key, spool)), Some(kept)) = (&mut recording, &mut self.kept) {
                if let Err(error) = record(&event, spool) {
                    kept.warn_not_kept(&error.to_string());
                    recording = None;
                } else if matches!(event, ProgramEvent::Ended { failure: None, .. }) {
                    kept.keep(*key, spool).await?;
                }
            }
            match event {
                ProgramEvent::File { path, bytes } if self.step.collect.is_some() => {
                    self.sink.push_file(&name, &path, &bytes).await?;
                }
                ProgramEvent::File { path, bytes } if self.step.returns_files => {
                    self.sink.begin(&format!("/{}-{}/{path}", self.partition, self.processes)).await?;
                    self.sink.push(&bytes).await?;
                }
                ProgramEvent::File { path, .. } => return Err(external(file_would_be_lost(self.step, &path))),
                ProgramEvent::Output(bytes) => {
                    end.push(&bytes);
                    self.sink.begin(&name).await?;
                    self.sink.push(&bytes).await?;
                }
                ProgramEvent::Ended { failure: Some(failure), .. } if !self.step.keeps_going => {
                    return Err(external(failure));
                }
                ProgramEvent::Ended { report, failure: Some(_) } => {
                    self.report.merge(&report);
                    return Ok(());
                }
                ProgramEvent::Ended { report, failure: None } => {
                    self.report.merge(&report);
                    self.sink.begin(&name).await?;
                    // The next output must not continue its last line. Whole files and arguments give bytes.
                    if end.is_missing() && matches!(self.step.feed, ProgramFeed::Lines { .. } | ProgramFeed::Records) {
                        self.sink.push(b"\n").await?;
                    }
                    return self.sink.end_process(self.step.publishes_early).await;
                }
            }
        }
        Err(internal_datafusion_err!("a program's events stopped before its end"))
    }

    /// What the output of the next process is called.
    fn output_name(&self, object: &str) -> String {
        match &self.sink {
            TextSink::Records(_) => String::new(),
            TextSink::Pieces(_, names) => names.of(object, self.partition, self.processes),
        }
    }
}

/// Returns commands that end the shell if the peer lacks a variable that the job needs from it.
fn require_variables(step: &ProgramStep) -> String {
    let required = step.variables.iter().filter(|(_, value)| value.is_none());
    let check = |(name, _)| {
        format!(": \"${{{name}?is set only where the job was submitted, so pass it with --env {name}}}\"; ")
    };
    required.map(check).collect()
}

fn file_would_be_lost(step: &ProgramStep, path: &str) -> Error {
    let remedy = match step.output {
        StepOutput::Records => "only the last step can keep files",
        _ => "to keep it with the output, add: --output FOLDER --collect .",
    };
    let what = format!("{} '{}' has left the file '{path}', which would be deleted", step.role.as_str(), step.command);
    Error::invalid(what, format!("write temporary files to $TMPDIR, or remove them; {remedy}"))
}

/// The key of a process's result. Variables that name its job or task are left out, but for a reducer's number.
fn key_of(kept: &KeptResults<'_>, role: ProgramRole, launch: &Launch, input: blake3::Hash) -> ResultKey {
    let reads = if role == ProgramRole::Combine { "" } else { launch.program.reads.as_str() };
    let mut given: Vec<&[u8]> = vec![input.as_bytes(), launch.script.as_bytes(), reads.as_bytes()];
    for (name, value) in &launch.program.environment {
        if name != "SHOAL_JOB" && !name.starts_with("mapreduce_") {
            given.extend([name.as_bytes(), value.as_bytes()]);
        }
    }
    kept.key(&given)
}

/// Where the output of programs goes.
enum TextSink<'a> {
    Records(RecordWriter),
    Pieces(PieceWriter, &'a OutputNames),
}

impl TextSink<'_> {
    /// The next bytes belong to this object, as the last ones may.
    async fn begin(&mut self, object: &str) -> DfResult<()> {
        match self {
            Self::Records(_) => Ok(()),
            Self::Pieces(writer, _) => writer.begin(object).await,
        }
    }

    async fn push(&mut self, bytes: &[u8]) -> DfResult<()> {
        match self {
            Self::Records(writer) => writer.push(bytes).await,
            Self::Pieces(writer, _) => writer.push(bytes).await,
        }
    }

    /// Takes a piece of a file that the process with this output has left.
    async fn push_file(&mut self, output: &str, path: &str, bytes: &[u8]) -> DfResult<()> {
        let Self::Pieces(writer, names) = self else {
            return Err(internal_datafusion_err!("files are collected from the last step only"));
        };
        writer.begin(&format!("{}/{path}", names.folder_beside(output))).await?;
        writer.push(bytes).await
    }

    async fn end_process(&mut self, ends_object: bool) -> DfResult<()> {
        match self {
            Self::Records(writer) => writer.end(),
            Self::Pieces(writer, _) if ends_object => writer.end_object().await?,
            Self::Pieces(..) => {}
        }
        Ok(())
    }

    async fn flush(&mut self) -> DfResult<()> {
        match self {
            Self::Records(writer) => writer.flush().await,
            Self::Pieces(writer, _) => writer.flush().await,
        }
    }
}
