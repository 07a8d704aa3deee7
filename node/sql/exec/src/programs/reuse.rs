//! Finds and keeps the results of programs, by a hash of the program and of the bytes that it reads.
//!
//! Nothing is ever invalidated: another program or input has another key.

use std::collections::VecDeque;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::execution::TaskContext;
use datafusion::execution::disk_manager::DiskManager;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use shoal_arrow::error::external;
use shoal_ports::Program;
use shoal_types::{JobId, ProgramFile, ProgramReport, ResultKey};
use tokio::sync::OnceCell;

use super::spool::Spool;
use super::{ProgramFeed, ProgramRunner, ProgramStep, StepOutput};

/// Changes with the format of keys or of kept results.
const KEY_CONTEXT: &str = "shoal result 2";

/// A shell script that may go along with a program over rows. What it prints stands for the command and for the
/// replaceable files, which may then differ between runs.
const IDENTITY_SCRIPT: &str = "shoal-identity";

/// A key begins with so many bytes of the hash of [`ProgramStep::source`]. A purge finds its results by them.
const SOURCE_BYTES: usize = 4;

/// The script runs once for each job and peer. So many outputs are remembered.
const IDENTITIES_MAX: usize = 64;

/// A job, and the address of a peer's port for programs.
type JobAtPeer = (JobId, usize);

type Identity = Arc<OnceCell<blake3::Hash>>;

static IDENTITIES: Mutex<VecDeque<(JobAtPeer, Identity)>> = Mutex::new(VecDeque::new());

/// The kept results of one step, as one task sees them.
pub(super) struct KeptResults<'a> {
    runner: &'a ProgramRunner,
    disk: Arc<DiskManager>,
    source: blake3::Hash,
    /// Has taken all that the step's keys share.
    program: blake3::Hasher,
    pub(super) report: ProgramReport,
}

impl<'a> KeptResults<'a> {
    /// Returns `None` unless the job asks for reuse.
    pub(super) async fn open(
        step: &ProgramStep,
        runner: &'a ProgramRunner,
        context: &TaskContext,
    ) -> DfResult<Option<Self>> {
        let terms = runner.io.terms();
        let Some(version) = &terms.reuse else { return Ok(None) };
        let script = step.files.iter().find(|file| file.path == IDENTITY_SCRIPT && step.feed == ProgramFeed::Rows);
        let identity = match script {
            Some(script) => identity(step, runner, script).await?,
            None => blake3::hash(step.command.as_bytes()),
        };
        // The lock's name is its hash. Its folder depends on the client.
        let lock = terms.needs.packages.as_deref().and_then(|name| name.rsplit('/').next()).unwrap_or_default();
        let mut program = blake3::Hasher::new_derive_key(KEY_CONTEXT);
        let format = [step.feed == ProgramFeed::Rows, step.output == StepOutput::Parquet].map(u8::from);
        add_fields(&mut program, &[identity.as_bytes(), &format]);
        let collect = step.collect.as_deref().unwrap_or_default();
        add_fields(&mut program, &[version.as_str(), lock, step.role.as_str(), collect].map(str::as_bytes));
        for file in step.files.iter().filter(|file| script.is_none() || !file.is_replaceable) {
            let inline = file.content.inline.as_deref().unwrap_or_default();
            let chunks: String = file.content.chunks.iter().map(|chunk| chunk.id.to_string()).collect();
            add_fields(
                &mut program,
                &[file.path.as_bytes(), &[u8::from(file.is_executable)], inline, chunks.as_bytes()],
            );
        }
        add_fields(&mut program, &[]);
        let (disk, source) = (Arc::clone(&context.runtime_env().disk_manager), blake3::hash(step.source.as_bytes()));
        Ok(Some(Self { runner, disk, source, program, report: ProgramReport::default() }))
    }

    /// The key of the result for what one run of the program is given.
    pub(super) fn key(&self, given: &[&[u8]]) -> ResultKey {
        let mut hasher = self.program.clone();
        add_fields(&mut hasher, given);
        let mut key = *hasher.finalize().as_bytes();
        key[..SOURCE_BYTES].copy_from_slice(&self.source.as_bytes()[..SOURCE_BYTES]);
        ResultKey::from_bytes(key)
    }

    pub(super) fn spool(&self) -> Spool {
        Spool::new(&self.disk)
    }

    /// Reads all of a kept result. One that cannot be read counts as absent.
    pub(super) async fn find(&mut self, key: ResultKey) -> Option<Spool> {
        let read = match self.runner.io.find_result(key).await {
            Ok(found) => self.spool().fill(found?, |_| ()).await,
            Err(error) => Err(external(error)),
        };
        read.inspect_err(|error| self.report.warn(&format!("a result could not be reused: {error}"))).ok()
    }

    /// Keeps a result. The job goes on if that fails.
    pub(super) async fn keep(&mut self, key: ResultKey, result: &Spool) -> DfResult<()> {
        if let Err(error) = self.runner.io.keep_result(key, result.read()?).await {
            self.warn_not_kept(&error.to_string());
        }
        Ok(())
    }

    /// Leaves out the figures in brackets, by which each result would get a warning of its own.
    pub(super) fn warn_not_kept(&mut self, error: &str) {
        let cause = error.split_once(" (").map_or(error, |(cause, _)| cause);
        self.report.warn(&format!("a result was not kept for reuse: {cause}"));
    }

    /// Counts rows or processes: as `rows` if they were reused, and as `rows in all`.
    pub(super) fn count(&mut self, unit: &str, amount: usize, is_reused: bool) {
        self.report.count(ProgramReport::REUSED, unit, if is_reused { amount as i64 } else { 0 });
        self.report.count(ProgramReport::REUSED, &format!("{unit} in all"), amount as i64);
    }
}

/// Hashes fields with their lengths, so that no two lists give the same bytes.
fn add_fields(hasher: &mut blake3::Hasher, fields: &[&[u8]]) {
    hasher.update(&(fields.len() as u64).to_le_bytes());
    for field in fields {
        hasher.update(&(field.len() as u64).to_le_bytes()).update(field);
    }
}

/// The hash of what the identity script prints on this peer.
async fn identity(step: &ProgramStep, runner: &ProgramRunner, script: &ProgramFile) -> DfResult<blake3::Hash> {
    let identity = identity_at((runner.output.task.job, Arc::as_ptr(runner.programs()?).addr()));
    identity.get_or_try_init(|| run_script(step, runner, script)).await.copied()
}

fn identity_at(here: JobAtPeer) -> Identity {
    let mut known = IDENTITIES.lock();
    if let Some((_, identity)) = known.iter().find(|(at, _)| *at == here) {
        return Arc::clone(identity);
    }
    let identity = Identity::default();
    known.push_front((here, Arc::clone(&identity)));
    known.truncate(IDENTITIES_MAX);
    identity
}

async fn run_script(step: &ProgramStep, runner: &ProgramRunner, script: &ProgramFile) -> DfResult<blake3::Hash> {
    let (command, files) = (format!(". ./{IDENTITY_SCRIPT}"), vec![script.clone()]);
    let program = Program { command, files, ..runner.program(step, 0, "nothing") };
    let mut printed = runner.programs()?.run(program, Arc::clone(&runner.io), stream::empty().boxed());
    let mut hasher = blake3::Hasher::new_derive_key(IDENTITY_SCRIPT);
    while let Some(piece) = printed.try_next().await.map_err(external)? {
        hasher.update(&piece);
    }
    Ok(hasher.finalize())
}
