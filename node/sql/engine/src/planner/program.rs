//! Plans jobs that run programs.

mod headers;
pub(crate) mod input;
pub(crate) mod resume;
pub(crate) mod row_tasks;
pub(crate) mod splits;

use std::sync::Arc;

use arrow::compute::SortOptions;
use chrono::Utc;
use datafusion::common::Result as DfResult;
use datafusion::physical_expr::expressions::col;
use datafusion::physical_expr::{LexOrdering, Partitioning, PhysicalSortExpr};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use shoal_arrow::error::planning_error;
use shoal_exec::programs::{
    OutputNames, ProgramFeed, ProgramRole, ProgramStep, ProgramWork, StepOutput, records_schema,
};
use shoal_ports::Planning;
use shoal_sql::StatementKind;
use shoal_tables::snapshot::FileSnapshot;
use shoal_types::{Error, JobPlan, JobTerms, ProgramInput, ProgramJob, ProgramReport, QuerySource, Result};

use self::input::MapInput;
use self::resume::ExistingOutput;
pub(super) use self::row_tasks::divide_rows;
use super::Sink;
use super::context::{PlannedJob, PlanningContext, title_of};
use super::fallback::Fallback;
use super::output_guard::OutputChange;
use super::program_chain::ProgramChain;
use crate::catalog::Catalog;
use crate::front_end::QueryDerivation;
use crate::session::SessionResources;
use crate::state::Planner;

/// The source of a job that may read any bucket.
const SEVERAL_BUCKETS: &str = "*";

/// A job with its terms.
#[derive(Clone, Copy)]
struct ProgramRequest<'a> {
    job: &'a ProgramJob,
    terms: &'a JobTerms,
    /// See [`ProgramStep::source`]. It is set once the input is known.
    source: &'a str,
}

impl Planner {
    /// The plan of a job that runs programs.
    pub(crate) async fn plan_program(&self, job: &ProgramJob, planning: Arc<dyn Planning>) -> Result<JobPlan> {
        job.check()?;
        let terms = planning.terms();
        if terms.rows_per_task.is_some() && !matches!(job.input, ProgramInput::Query(_) | ProgramInput::Batches(_)) {
            return Err(Error::invalid("rows_per_task is for programs that read Arrow", "leave it out"));
        }
        if let Some(output) = &job.output {
            OutputChange::of_folder(output.overwrites).check(&output.folder, &planning).await?;
        }
        let request = ProgramRequest { job, terms: &terms, source: "" };
        let existing = ExistingOutput::list(request, &planning).await?;
        let mut planned = match &job.input {
            ProgramInput::Query(sql) => self.over_query(request, sql, planning).await?,
            _ => self.over_pieces(request, &existing, planning).await?,
        };
        planned.job.title = title_of(&job.title());
        Ok(planned.job)
    }

    async fn over_query(
        &self,
        request: ProgramRequest<'_>,
        sql: &str,
        planning: Arc<dyn Planning>,
    ) -> Result<PlannedJob> {
        let (catalog, source) = (Catalog::new(self, &planning), QuerySource::sql(sql));
        let (query, StatementKind::Query) = catalog.prepare_sql(&source, QueryDerivation::default(), None).await?
        else {
            return Err(Error::invalid("the input of a program is a query", "for example SELECT * FROM 'trips/*.csv'"));
        };
        let bucket = if query.live.is_empty() { source_of(query.snapshots()) } else { SEVERAL_BUCKETS };
        let request = ProgramRequest { source: bucket, ..request };
        self.plan_job(&query, request.job.task_memory_bytes, &planning, Sink::Programs(request.map_rows())).await
    }

    async fn over_pieces(
        &self,
        request: ProgramRequest<'_>,
        existing: &ExistingOutput,
        planning: Arc<dyn Planning>,
    ) -> Result<PlannedJob> {
        let input = MapInput::plan(request, existing, self.config.scan_bytes_target, &planning).await?;
        let (snapshots, store) = (input.snapshots.clone(), Arc::clone(&input.store));
        let resources = SessionResources {
            store: Arc::clone(&store) as _,
            footers: Arc::clone(&self.footers),
            config: &self.config,
            memory: None,
        };
        let state = self.sessions.open(&resources, 1, Utc::now()).map_err(planning_error)?;
        let bytes = snapshots.iter().map(|snapshot| snapshot.bytes).sum();
        let by_size =
            || crate::operators::partition_counts::shuffle_partitions(bytes, self.config.shuffle_bytes_target);
        let reducers = request.job.reducers.map_or_else(by_size, |reducers| reducers.max(1) as usize);
        let source = source_of(snapshots.iter());
        let plan = ProgramRequest { source, ..request }.steps(input, reducers).map_err(planning_error)?;
        let (title, task_memory_bytes) = (title_of(&request.job.title()), request.job.task_memory_bytes);
        let context = PlanningContext {
            planner: self,
            state,
            store,
            snapshots,
            planning,
            title,
            task_memory_bytes,
            refutable: None,
            has_displays: false,
            selective_joins: Vec::new(),
        };
        context.cut_into_job(plan, false).map_err(|fallback| match fallback {
            Fallback::Failed(error) => error,
            Fallback::SingleTask(why) => Error::bug(format!("the plan of a program cannot be cut: {why}")),
        })
    }
}

impl ProgramRequest<'_> {
    /// The plan from the input to the output.
    fn steps(self, input: MapInput, reducers: usize) -> DfResult<Arc<dyn ExecutionPlan>> {
        let MapInput { leaf, feed, names, report, record, .. } = input;
        if feed == ProgramFeed::Rows {
            return Ok(self.map_rows().over(leaf));
        }
        let map = ProgramStep {
            planner_report: report,
            input_record: record,
            ..self.step(ProgramRole::Map, &self.job.map, feed)
        };
        let Some(reduce) = &self.job.reduce else {
            return Ok(self.last(map, StepOutput::Pieces(names)).over(leaf));
        };
        let mut plan = ProgramChain(vec![ProgramWork::Program(Box::new(map))]).over(leaf);
        if let Some(combine) = &self.job.combine {
            let combine = self.step(ProgramRole::Combine, combine, ProgramFeed::Records);
            plan = ProgramChain(vec![ProgramWork::Program(Box::new(combine))]).over(sort_records(plan)?);
        }
        let key = col("key", &records_schema())?;
        let shuffled = RepartitionExec::try_new(plan, Partitioning::Hash(vec![key], reducers))?;
        let parts = StepOutput::Pieces(OutputNames::Parts(self.ending().to_owned()));
        Ok(self
            .last(self.step(ProgramRole::Reduce, reduce, ProgramFeed::Records), parts)
            .over(sort_records(Arc::new(shuffled))?))
    }

    /// The works of a program that reads rows as Arrow.
    fn map_rows(self) -> ProgramChain {
        let output = if self.job.output.is_some() { StepOutput::Parquet } else { StepOutput::Streams };
        self.last(self.step(ProgramRole::Map, &self.job.map, ProgramFeed::Rows), output)
    }

    /// A step that gives records to a later one.
    fn step(self, role: ProgramRole, command: &str, feed: ProgramFeed) -> ProgramStep {
        ProgramStep {
            role,
            command: command.into(),
            files: self.job.files.clone(),
            limits: self.job.limits,
            feed,
            output: StepOutput::Records,
            retries: self.job.options.retries,
            keeps_going: self.job.options.keeps_going,
            collect: None,
            returns_files: false,
            variables: self.job.variables.clone(),
            input_record: None,
            publishes_early: false,
            planner_report: ProgramReport::default(),
            source: self.source.into(),
        }
    }

    /// The step that gives the output of the job, and the works that store it.
    fn last(self, step: ProgramStep, output: StepOutput) -> ProgramChain {
        let (collect, publishes_early) = (self.job.options.collect.clone(), self.job.publishes_early());
        let returns_files = self.job.returns_files;
        let mut works = vec![ProgramWork::Program(Box::new(ProgramStep {
            output,
            collect,
            returns_files,
            publishes_early,
            ..step
        }))];
        if let Some(output) = &self.job.output {
            let folder = output.folder.clone();
            match publishes_early {
                true => works.push(ProgramWork::PublishEach { folder }),
                false => works.extend([ProgramWork::Store { folder }, ProgramWork::Publish(output.clone())]),
            }
        }
        ProgramChain(works)
    }

    /// The ending of the output's names.
    fn ending(&self) -> &str {
        self.job.output.as_ref().map_or("txt", |output| output.ending.as_str())
    }
}

/// The bucket that these files lie in.
fn source_of<'a>(files: impl Iterator<Item = &'a FileSnapshot>) -> &'a str {
    let mut buckets = files.filter_map(|file| Some(file.name.split_once('/')?.0));
    let first = buckets.next().unwrap_or_default();
    if buckets.all(|bucket| bucket == first) { first } else { SEVERAL_BUCKETS }
}

/// Sorts records by key and by value, so that their order does not depend on which task made them.
fn sort_records(plan: Arc<dyn ExecutionPlan>) -> DfResult<Arc<dyn ExecutionPlan>> {
    let schema = plan.schema();
    let by = |name: &str| -> DfResult<PhysicalSortExpr> {
        let options = SortOptions { descending: false, nulls_first: true };
        Ok(PhysicalSortExpr::new(col(name, &schema)?, options))
    };
    let value = by("value")?;
    let ordering = LexOrdering::from([by("key")?, value]);
    Ok(Arc::new(SortExec::new(ordering, plan).with_preserve_partitioning(true)))
}
