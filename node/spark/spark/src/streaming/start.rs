//! Starts a query. It checks the plan, the sources and the sink before it takes the checkpoint over.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::FutureExt;
use prost::Message;
use serde_json::json;
use shoal_spark_plan::{Query, RelationKind, Statement, StreamStep, spark_error};
use shoal_types::{Error, Result};
use uuid::Uuid;

use super::analysis::{OutputMode, StreamSteps, analyze};
use super::checkpoint::Checkpoint;
use super::context::{StreamContext, StreamHost, now_ms};
use super::handle::QueryHandle;
use super::micro_batch::QueryRun;
use super::options::{StreamOptions, plain_folder};
use super::plan_edits::{Place, kind_mut};
use super::progress::time_text;
use super::sink::{Sink, publish_staged};
use super::source::{SourceSpec, with_located_tables};
use super::state::StatefulStep;
use super::trigger::Trigger;
use super::watermark::EventTime;
use crate::messages::Encoded;
use crate::messages::streaming::{QueryId, QueryInstance, StreamStart};
use crate::runner::PlanRunner;

pub(super) async fn start(runner: PlanRunner, host: StreamHost, request: StreamStart) -> Result<QueryInstance> {
    let (trigger, mode) = (Trigger::of(&request)?, OutputMode::parse(&request.output_mode)?);
    let name = Some(request.query_name.clone()).filter(|name| !name.is_empty());
    let session = runner.session.clone();
    session.operations.streams.check_room(name.as_deref())?;
    let (plan, Statement::Query(root)) =
        runner.decode(Encoded { bytes: request.input.clone() }.encode_to_vec().into()).await?
    else {
        return Err(spark_error("WRITE_STREAM_NOT_ALLOWED", "`writeStream` needs a streaming DataFrame."));
    };
    let query = runner.query(plan, root, None).await?;
    let plan = with_located_tables(&runner, &query).await?;
    let Query { root, settings, title, .. } = query.clone();
    let StreamSteps { sources, watermarks, stateful } = analyze(&plan, root, mode, &settings)?;
    let context = StreamContext { runner, host, settings, title };

    let mut options =
        StreamOptions(request.options.iter().map(|(key, value)| (key.to_lowercase(), value.clone())).collect());
    let below = |all| format!("{all}/{}", name.clone().unwrap_or_else(|| Uuid::new_v4().to_string()));
    let folder = options.text("checkpointLocation").or_else(|| context.setting("checkpointLocation").map(below));
    let sink = Sink::new(&context, request, options, mode, folder.is_some())?;
    let checkpoint = Checkpoint::open(&context, folder.as_deref().map(plain_folder).transpose()?).await?;

    let id = QueryId { id: checkpoint.entry.query_id.clone(), run_id: checkpoint.entry.run_id.clone() };
    let handle = Arc::new(QueryHandle::new(id, name, sink.needs_client()));
    handle.status.send_modify(|status| status.sample = Some(query));
    let (event_times, states) = Default::default();
    let mut run = QueryRun {
        context,
        handle: handle.clone(),
        trigger,
        plan,
        root,
        sources: Vec::new(),
        event_times,
        states,
        sink,
        checkpoint,
    };
    run.open_sources(sources).await?;
    run.open_states(watermarks, stateful, mode).await?;
    run.open_sink().await?;
    run.take_checkpoint_over().await?;

    session.operations.streams.add(handle.clone());
    let started_event = Some(handle.event(json!({ "timestamp": time_text(now_ms()), "jobTags": [] })).to_string());
    let instance = QueryInstance { started_event, ..handle.instance() };
    tokio::spawn(async move {
        let outcome = handle.stopping.run_until_cancelled(AssertUnwindSafe(run.run().boxed()).catch_unwind()).await;
        let outcome = outcome.unwrap_or(Ok(Ok(()))).unwrap_or_else(|_| Err(Error::bug("a streaming query broke off")));
        if let Err(error) = &outcome {
            tracing::info!(query = handle.id.id, %error, "a streaming query of Spark has failed");
        }
        session.operations.streams.end(&handle, outcome);
    });
    Ok(instance)
}

impl QueryRun {
    async fn open_sources(&mut self, readers: Vec<(RelationKind, Vec<Place>)>) -> Result<()> {
        // As in Spark, a new run stops the one before. That may log more until it has.
        let id = &self.handle.id;
        if let Some(earlier) =
            self.context.runner.session.operations.streams.active().into_iter().find(|it| it.id.id == id.id)
        {
            earlier.stop().await;
            self.checkpoint = Checkpoint::open(&self.context, self.checkpoint.folder.clone()).await?;
            self.checkpoint.entry.run_id.clone_from(&id.run_id);
        }
        let (stored, mut positions) = (&self.checkpoint.entry.positions, Vec::new());
        for (at, (reader, uses)) in readers.into_iter().enumerate() {
            let mut source = SourceSpec::of(&reader, &self.context.settings)?;
            positions.push(source.open(&self.context, self.trigger, stored.get(at)).await?);
            self.sources.push((source, uses));
        }
        let [before, now] =
            [stored, &positions].map(|all| Vec::from_iter(all.iter().map(|it| it.description())).join(", "));
        if self.checkpoint.number == 0 {
            self.checkpoint.entry.positions = positions;
        } else if before != now {
            return Err(self.checkpoint.refusal(&format!("is of a query that reads {before}, not {now}")));
        }
        Ok(())
    }

    async fn open_states(&mut self, watermarks: Vec<Place>, stateful: Vec<Place>, mode: OutputMode) -> Result<()> {
        let (mut sample, mut kinds) = (self.plan_of(&[])?, Vec::new());
        for place in &stateful {
            let kind = kind_mut(place.plan_in(&mut sample)?, place.id)?;
            kinds.push(kind.clone());
            if let RelationKind::Stream(StreamStep::DeduplicateWithinWatermark { input, .. }) = *kind {
                *kind = RelationKind::Same { input };
            }
        }
        for place in watermarks {
            self.event_times.push(EventTime::mark(&self.context, &mut sample, place).await?);
        }
        for (place, kind) in stateful.into_iter().zip(kinds) {
            self.states.extend(StatefulStep::analyze(&self.context, &mut sample, place, kind, mode).await?);
        }
        self.checkpoint.entry.watermarks.each.resize(self.event_times.len(), 0);
        self.checkpoint.adopt_states(self.states.iter().map(StatefulStep::description).collect())
    }

    async fn open_sink(&mut self) -> Result<()> {
        let mut sample = self.plan_of(&[])?;
        for state in &self.states {
            state.check(&self.context, &mut sample).await?;
        }
        if super::is_streaming(&sample)? {
            return Err(super::analysis::refusal("a stream inside a subquery"));
        }
        let fields = self.context.fields(&sample, self.root).await?;
        self.sink.open(&self.context, &self.checkpoint, fields).await
    }

    /// Fences earlier runs, and then checks what they have left.
    async fn take_checkpoint_over(&mut self) -> Result<()> {
        let Self { context, checkpoint, .. } = self;
        checkpoint.save(context).await?;
        for (at, state) in self.states.iter().enumerate() {
            state.check_stored(context, checkpoint, at).await?;
        }
        if let Sink::Stored(sink) = &self.sink {
            sink.check_progress(context, checkpoint).await?;
        }
        publish_staged(context, checkpoint).await
    }
}
