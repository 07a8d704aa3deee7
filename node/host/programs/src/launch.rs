//! Runs a program until it succeeds or has no retries left, and passes on what it made.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use shoal_ports::{ByteStream, Launch, ProgramEvent};
use shoal_types::{Error, ProgramReport, Result};
use tokio::sync::mpsc::Sender;

use crate::folder::Folder;
use crate::left_files::LeftFiles;
use crate::messages::reason;
use crate::programs::Machine;
use crate::run::{Run, Stdout, run};
use crate::spool::{Spool, read_file};

/// The pause before the first retry. It doubles with each further one.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Where the events of a program go.
pub(crate) type Events = Sender<Result<ProgramEvent>>;

/// Runs `launch` over `input`, each time in a new folder. Data that is held back lies on the disk of `spool_dir`.
pub(crate) async fn launch<F: Future<Output = Result<Folder>>>(
    launch: &Launch,
    new_folder: impl Fn() -> F,
    input: ByteStream,
    events: Events,
    spool_dir: &Path,
    machine: &Machine,
) -> Result<()> {
    let (mut once, mut kept_input) = (Some(input), Spool::new(spool_dir));
    if let Some(mut input) = once.take_if(|_| launch.retries > 0) {
        while let Some(piece) = input.try_next().await? {
            kept_input.push(&piece).await?;
        }
    }
    let is_held = launch.holds_output || launch.retries > 0 || launch.collect.is_some();
    let mut report = ProgramReport::default();
    let failure = loop {
        let folder = new_folder().await?;
        if let Some(collect) = &launch.collect {
            fs::create_dir_all(folder.path().join(collect)).map_err(|error| {
                Error::invalid(format!("cannot make the folder '{collect}' to collect: {error}"), "")
            })?;
        }
        // Temporary files must not be taken for results.
        let scratch = (launch.returns_files || launch.collect.is_some()).then(|| tempfile::tempdir_in(spool_dir));
        let scratch = scratch.transpose().map_err(|error| {
            Error::invalid(format!("cannot make a temporary folder for a program: {error}"), "free some disk space")
        })?;
        let temporary = scratch.as_ref().map(tempfile::TempDir::path);
        let mut held = Spool::new(spool_dir);
        let stdout = if is_held { Stdout::Held(&mut held) } else { Stdout::Passed(&events) };
        let input = once.take().unwrap_or_else(|| kept_input.read());
        let Run { outcome, reported, has_log } = run(launch, folder, temporary, input, stdout, machine).await?;
        report.logs += u64::from(has_log);
        let left = match outcome {
            Ok(process) => left_files(launch, process.folder()).await.map(|left| (process, left)),
            Err(failure) => Err(failure),
        };
        match left {
            // The folder lasts as long as the process is held.
            Ok((_process, left)) => {
                report.merge(&reported);
                left.dropped.iter().for_each(|path| report.add_dropped(path));
                let (before, after) =
                    left.collected.split_at(launch.collect.as_ref().map_or(0, |_| left.collected.len()));
                send_files(before, &events).await?;
                let mut pieces = held.read();
                while let Some(piece) = pieces.try_next().await? {
                    send(&events, ProgramEvent::Output(piece)).await?;
                }
                send_files(after, &events).await?;
                break None;
            }
            Err(failure) if report.retries >= u64::from(launch.retries) => break Some(failure),
            Err(_) => {
                let pause = RETRY_PAUSE_MIN * (1 << report.retries.min(16));
                tokio::time::sleep(pause.min(RETRY_PAUSE_MAX)).await;
                report.retries += 1;
            }
        }
    };
    if let Some(failure) = &failure {
        report.add_failure(&launch.program.reads, &reason(&launch.program, failure));
    }
    send(&events, ProgramEvent::Ended { report: Box::new(report), failure }).await
}

pub(crate) async fn send(events: &Events, event: ProgramEvent) -> Result<()> {
    events.send(Ok(event)).await.map_err(|_| Error::Cancelled)
}

async fn left_files(launch: &Launch, folder: &Folder) -> Result<LeftFiles> {
    let (launch, dir, sent) = (launch.clone(), folder.path().to_owned(), folder.sent_files());
    tokio::task::spawn_blocking(move || LeftFiles::find(&launch, &dir, &sent)).await.map_err(|_| Error::Cancelled)?
}

async fn send_files(files: &[(String, PathBuf)], events: &Events) -> Result<()> {
    for (name, path) in files {
        let file = File::open(path).map_err(|error| Error::invalid(format!("cannot collect '{name}': {error}"), ""))?;
        send(events, ProgramEvent::File { path: name.clone(), bytes: Bytes::new() }).await?;
        let mut pieces = read_file(Arc::new(file));
        while let Some(bytes) = pieces.try_next().await? {
            send(events, ProgramEvent::File { path: name.clone(), bytes }).await?;
        }
    }
    Ok(())
}
