//! Resolves table names of a query to objects.

pub(crate) mod output;
mod publication;
pub(crate) mod remote;
mod rights;
mod table_store;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use shoal_glob::Glob;
use shoal_messages::ScanDetail;
use shoal_objects::gc::holds::Hold;
use shoal_ports::{BoxFuture, LiveStore, Planning, TableFile, TableSource, TableStore};
use shoal_types::{
    Caller, ChunkId, Error, ErrorCode, JobId, JobPlan, JobTerms, ObjectName, ProgramReport, Query, QuerySource, Reach,
    RemoteFile, ReplicationFactor, Result, RustJob, StagePlan, StageTraits, is_remote_url,
};

use crate::jobs::tables::remote::RemoteFiles;
use crate::jobs::tables::rights::{GuardedStore, check_pattern};
use crate::jobs::{self, Jobs};
use crate::keys::audit;
use crate::keys::scratch::caller_at;
use crate::result_cache::answers::{Claim, Lookup};

/// Objects listed in one page.
const PAGE: u32 = 1_000;

/// Endings that may be left out of a table's name.
const ENDINGS: [&str; 6] = ["parquet", "csv", "jsonl", "json", "ndjson", "txt"];

/// Answers the questions of the planner. While this lives, the objects that it has
/// returned can be read even if they are removed: planning may take long if a subquery
/// runs first.
pub(crate) struct Tables {
    pub(super) jobs: Arc<Jobs>,
    pub(super) query: Query,
    pub(super) planned: PlannedJob,
    /// It holds the chunks of the live names that it has returned.
    live: Option<Arc<dyn LiveStore>>,
    known: Arc<Mutex<ResolvedTables>>,
    remote: RemoteFiles,
    has_written: Arc<AtomicBool>,
}

/// The job whose tables are asked for.
#[derive(Clone)]
pub(crate) struct PlannedJob {
    pub(crate) id: JobId,
    pub(crate) priority: i32,
    /// See [`Planning::is_repeated`].
    pub(crate) is_repeated: bool,
    pub(crate) caller: Caller,
    /// Whether it is a step of a view, and no client's job.
    pub(crate) is_step: bool,
    /// Whether it runs programs, as its subqueries then may.
    pub(crate) runs_programs: bool,
    /// Where it may read, whatever the caller may.
    pub(crate) reach: Reach,
    /// Set if it is a Rust job, whose peers also run its subqueries. It has no request, so that those count as no writes.
    pub(crate) rust: Option<RustJob>,
    pub(crate) terms: Arc<JobTerms>,
}

/// What was found out about the tables so far.
#[derive(Default)]
struct ResolvedTables {
    kept: KeptCopies,
    holds: Vec<Hold>,
    /// What the jobs of subqueries have reported, and what was reused.
    report: ProgramReport,
    claim: Option<Claim>,
}

/// The number of copies of table chunks whose buckets do not have the default.
pub(crate) type KeptCopies = BTreeMap<ChunkId, ReplicationFactor>;

impl Tables {
    pub(crate) fn of(jobs: &Arc<Jobs>, query: Query, planned: PlannedJob) -> Self {
        let live = jobs.live_stores.get().filter(|_| jobs.ports.files.is_none()).and_then(|stores| stores(&planned));
        let (known, has_written) = Default::default();
        Self { jobs: jobs.clone(), query, planned, live, known, remote: RemoteFiles::new(&jobs.files), has_written }
    }

    /// Sets a flag before the planner changes anything in the store of tables.
    pub(super) fn noting_writes(self, has_written: Arc<AtomicBool>) -> Self {
        Self { has_written, ..self }
    }

    /// The files that a name stands for in the mesh, on this machine, or in another store.
    fn look_up(&self, table: String) -> BoxFuture<'static, Result<Vec<TableFile>>> {
        let (caller, reach) = (self.caller(), self.planned.reach.clone());
        if is_remote_url(&table) {
            let (remote, jobs) = (self.remote.clone(), self.jobs.clone());
            return async move {
                caller.check_read(&table)?;
                reach.check(&table)?;
                match jobs.capabilities.has_engine() {
                    true => remote.resolve(&table).await,
                    false => jobs.resolve_through_engine(table).await,
                }
            }
            .boxed();
        }
        let (jobs, known) = (self.jobs.clone(), self.known.clone());
        async move {
            if let Some(files) = jobs.ports.files.clone() {
                return jobs.blocking(move || files.resolve(&table)).await;
            }
            let found = jobs.resolve_table(&caller_at(&caller, &table), &table).await?;
            found.iter().try_for_each(|file| reach.check(&file.name))?;
            jobs.retain_files(&found, &known).await?;
            Ok(found)
        }
        .boxed()
    }

    /// Replaces a finished plan by its answer, if the mesh has kept that.
    pub(super) async fn reuse_answer(&self, plan: JobPlan) -> Result<JobPlan> {
        if self.planned.rust.is_some() {
            return Ok(plan);
        }
        match self.jobs.find_answer(&plan, &self.planned, self.query.task_memory_bytes).await {
            Lookup::Hit(frames) => {
                self.known.lock().report.count(ProgramReport::REUSED, "answers", 1);
                self.jobs.ports.compute.plan_kept_answer(&plan, frames)
            }
            Lookup::Miss(claim) => {
                self.known.lock().claim = claim;
                Ok(plan)
            }
        }
    }

    /// The claim on the plan's answer, after a miss.
    pub(super) fn take_claim(&self) -> Option<Claim> {
        self.known.lock().claim.take()
    }

    /// What planning and its subqueries have reused, and their requests to other stores.
    pub(crate) fn remote_report(&self) -> ProgramReport {
        let mut report = self.remote.report();
        report.merge(&self.known.lock().report);
        report
    }

    /// The chunks of all tables so far that have another number of copies than most.
    pub(crate) fn kept(&self) -> KeptCopies {
        self.known.lock().kept.clone()
    }
}

#[warn(clippy::missing_trait_methods)]
impl Planning for Tables {
    fn resolve(&self, table: String) -> BoxFuture<'static, Result<Vec<TableFile>>> {
        if let Some(target) = self.query.tables.get(&table) {
            let (name, found) = (table, self.look_up(target.clone()));
            return async move { Ok(named(&name, found.await?)) }.boxed();
        }
        self.look_up(table)
    }

    fn read_chunk(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> BoxFuture<'static, Result<Bytes>> {
        let jobs = self.jobs.clone();
        async move { jobs.chunks.read(chunk, range).await.map(|(bytes, _)| bytes) }.boxed()
    }

    fn read_remote(&self, file: &RemoteFile, range: Range<u64>) -> BoxFuture<'static, Result<Bytes>> {
        let (remote, file, allowed) = (self.remote.clone(), file.clone(), self.planned.check_read(&file.url));
        async move {
            allowed?;
            remote.read(&file, range).await.map(|(bytes, _)| bytes)
        }
        .boxed()
    }

    fn evaluate(&self, plan: JobPlan) -> BoxFuture<'static, Result<Vec<Bytes>>> {
        let (jobs, query, known) = (self.jobs.clone(), self.query.clone(), self.known.clone());
        let whole = self.planned.clone();
        async move {
            let mut claim = match jobs.find_answer(&plan, &whole, query.task_memory_bytes).await {
                Lookup::Hit(frames) => {
                    known.lock().report.count(ProgramReport::REUSED, "subqueries", 1);
                    return Ok(frames);
                }
                Lookup::Miss(claim) => claim,
            };
            let bound = jobs.config.bounds.subquery_bytes;
            let jobs::answer::Answer { job, mut updates, .. } = jobs.submit_subquery(plan, query, &whole)?;
            let (mut frames, mut bytes) = (Vec::new(), 0);
            while let Some(update) = updates.next().await {
                if let crate::jobs::answer::Update::Frame(frame) = update? {
                    bytes += frame.len();
                    if bytes > bound {
                        return Err(Error::invalid(
                            format!("a subquery that should give one value gives more than {bound} bytes"),
                            "add an aggregate or LIMIT 1 to it",
                        )
                        .with_code(ErrorCode::SubqueryTooLarge));
                    }
                    claim = claim.and_then(|claim| claim.record(Some(&frame)));
                    frames.push(frame);
                }
            }
            let report = jobs.program_report(job).unwrap_or_default();
            known.lock().report.merge(&report);
            if let Some(claim) = claim {
                claim.record(None);
            }
            Ok(frames)
        }
        .boxed()
    }

    fn run_statement(&self, index: u32, source: QuerySource) -> BoxFuture<'static, Result<Vec<Bytes>>> {
        let (jobs, known, verifies) = (self.jobs.clone(), self.known.clone(), self.planned.terms.verifies);
        let statement = jobs.clone().run_statement(self.planned.clone(), index, source, self.query.clone());
        async move {
            let (job, frames) = statement.await?;
            if verifies && let Ok(report) = jobs.find_report(job).await {
                known.lock().report.merge(&report);
            }
            Ok(frames)
        }
        .boxed()
    }

    fn plan_scan(&self, source: QuerySource) -> BoxFuture<'static, Result<Option<(StagePlan, StageTraits)>>> {
        let (jobs, known, caller) = (self.jobs.clone(), self.known.clone(), self.caller());
        async move {
            let scan = jobs.plan_scan(source, caller).await?;
            let chunks = scan.iter().flat_map(|(stage, _)| stage.chunks.concat());
            known.lock().holds.push(jobs.gc.holds.hold(chunks.collect()));
            Ok(scan)
        }
        .boxed()
    }

    fn job(&self) -> Option<JobId> {
        Some(self.planned.id)
    }

    fn terms(&self) -> Arc<JobTerms> {
        self.planned.terms.clone()
    }

    fn is_repeated(&self) -> bool {
        self.planned.is_repeated
    }

    fn caller(&self) -> Caller {
        self.planned.caller.clone()
    }

    fn check_write(&self, folder: &str) -> Result<()> {
        audit::check_write(
            &caller_at(&self.planned.caller, folder),
            &format!("write in job {}", self.planned.id),
            folder,
        )
    }

    fn table_store(&self) -> Option<Arc<dyn TableStore>> {
        let (store, has_written) = (self.remote.table_store()?, self.has_written.clone());
        Some(Arc::new(GuardedStore { store, job: self.planned.clone(), has_written }))
    }

    fn cleanup_store(&self) -> Option<Arc<dyn TableStore>> {
        let store = self.remote.table_store()?;
        Some(Arc::new(GuardedStore { store, job: self.planned.clone(), has_written: Arc::default() }))
    }

    fn has_auto_vacuum(&self) -> bool {
        self.jobs.layout().is_some_and(|layout| self.jobs.settings_of(layout.mesh).auto_vacuum())
    }

    fn schedule_purge(&self, table: &str, after_ms: u64) -> BoxFuture<'static, Result<()>> {
        let (jobs, job, table) = (self.jobs.clone(), self.planned.id, table.to_owned());
        async move { jobs.schedule_purge(job, table, after_ms).await }.boxed()
    }

    fn live_store(&self) -> Option<Arc<dyn LiveStore>> {
        self.live.clone()
    }

    fn alias_target(&self, table: &str) -> Option<String> {
        self.query.tables.get(table).cloned()
    }

    fn retain(&self, files: Vec<TableFile>) -> BoxFuture<'static, Result<()>> {
        let (jobs, known) = (self.jobs.clone(), self.known.clone());
        // The log of a table may name files anywhere.
        let allowed = files.iter().try_for_each(|file| self.planned.check_file(file));
        async move {
            allowed?;
            jobs.retain_files(&files, &known).await
        }
        .boxed()
    }
}

/// A single file under the name that the query has for it, with its ending,
/// which says how it is read.
fn named(table: &str, mut files: Vec<TableFile>) -> Vec<TableFile> {
    if let [file] = &mut files[..] {
        let last = file.name.rsplit('/').next().unwrap_or_default();
        file.name = last.split_once('.').map_or_else(|| table.to_owned(), |(_, ending)| format!("{table}.{ending}"));
    }
    files
}

impl Jobs {
    /// Holds the chunks of files, and notes how many copies they have.
    async fn retain_files(&self, files: &[TableFile], known: &Mutex<ResolvedTables>) -> Result<()> {
        let chunks = files.iter().filter_map(TableFile::manifest).flat_map(|manifest| &manifest.chunks);
        let hold = self.gc.holds.hold(chunks.map(|chunk| chunk.id).collect());
        known.lock().holds.push(hold);
        for file in files {
            if let TableSource::Object(name, manifest) = &file.source {
                let copies = match self.metadata.bucket_settings(&name.bucket_name()).await {
                    // The number of copies only helps to place tasks near their chunks.
                    Err(Error::NoQuorum { .. }) => break,
                    settings => settings?.copies(),
                };
                if copies != ReplicationFactor::DEFAULT {
                    known.lock().kept.extend(manifest.chunks.iter().map(|chunk| (chunk.id, copies)));
                }
            }
        }
        Ok(())
    }

    /// The objects that `table` names: one by its exact name; all that match a glob;
    /// all under a prefix (`trips/`, or `trips` for short); or one whose ending was
    /// left out. Globs and prefixes skip live names and hidden objects ([`TableFile::is_hidden`]).
    async fn resolve_table(&self, caller: &Caller, table: &str) -> Result<Vec<TableFile>> {
        let table = table.trim_start_matches("shoal://");
        check_pattern(caller, table)?;
        if let Ok(name) = ObjectName::new(table)
            && caller.may_read(table)
            && let Some(manifest) = self.metadata.read(&name).await?
        {
            manifest.require_object(table)?;
            return Ok(vec![TableFile { name: table.into(), source: TableSource::Object(name, manifest) }]);
        }
        if table.contains(['*', '?', '[', '{']) {
            let glob = Glob::new(table)?;
            let literal = table.find(['*', '?', '[', '{', '\\']).unwrap_or(table.len());
            let folder = table[..literal].rfind('/').map_or(0, |at| at + 1);
            // A pattern such as `_*` includes them.
            let all = has_hidden_part(&table[folder..]);
            let is_meant = |name: &str| glob.is_match(name) && (all || !has_hidden_part(&name[folder..]));
            return some(self.list_files(caller, &table[..literal], is_meant).await?, table);
        }
        let folder = format!("{}/", table.trim_end_matches('/'));
        if !caller.may_read(table) {
            // The planner tries `schema.table` as a bucket first, and goes on only if there is none.
            return some(Vec::new(), table);
        }
        let inside = self.list_files(caller, &folder, |name| !has_hidden_part(&name[folder.len()..])).await?;
        if !inside.is_empty() {
            return Ok(inside);
        }
        for ending in ENDINGS {
            if let Ok(name) = ObjectName::new(format!("{table}.{ending}"))
                && let Some(manifest) = self.metadata.read(&name).await?
            {
                manifest.require_object(name.as_str())?;
                return Ok(vec![TableFile { name: name.to_string(), source: TableSource::Object(name, manifest) }]);
            }
        }
        some(inside, table)
    }

    async fn list_files(&self, caller: &Caller, prefix: &str, wanted: impl Fn(&str) -> bool) -> Result<Vec<TableFile>> {
        let mut files = Vec::new();
        let mut after: Option<String> = None;
        loop {
            let (entries, more) =
                self.files.list_for(caller, ScanDetail::Whole, prefix, after.as_deref(), PAGE).await?;
            after = entries.last().map(|entry| entry.name.to_string());
            for entry in
                entries.into_iter().filter(|entry| entry.manifest.live_kind().is_none() && wanted(entry.name.as_str()))
            {
                if files.len() >= self.config.bounds.table_files {
                    return Err(Error::invalid(
                        format!("'{prefix}' stands for more than {} objects", self.config.bounds.table_files),
                        "name fewer with a longer prefix",
                    ));
                }
                files.push(TableFile {
                    name: entry.name.to_string(),
                    source: TableSource::Object(entry.name, entry.manifest),
                });
            }
            if !more || after.is_none() {
                return Ok(files);
            }
        }
    }
}

pub(super) fn has_hidden_part(path: &str) -> bool {
    path.split('/').any(TableFile::is_hidden)
}

fn some(files: Vec<TableFile>, table: &str) -> Result<Vec<TableFile>> {
    if files.is_empty() {
        return Err(Error::not_found(
            format!("there is no table '{table}': no object of the mesh has that name"),
            "see what there is with: shoal ls; bring a local file in with: shoal put FILE BUCKET/",
        )
        .with_code(ErrorCode::UndefinedTable));
    }
    Ok(files)
}

impl Jobs {
    /// Looks for a kept answer, unless the job must compute its own.
    async fn find_answer(&self, plan: &JobPlan, job: &PlannedJob, memory_bytes: u64) -> Lookup {
        if job.terms.is_fresh || job.terms.verifies || job.is_step {
            return Lookup::Miss(None);
        }
        self.kept_answers.find_answer(plan, memory_bytes).await
    }
}
