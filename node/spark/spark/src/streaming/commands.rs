//! Answers the calls of `writeStream`, `StreamingQuery` and `spark.streams`.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use shoal_spark_plan::unsupported;
use shoal_types::{Error, Result};

use super::StreamHost;
use super::start::start;
use crate::messages::execute::ExecutePlanResponse;
use crate::messages::streaming::{
    ActiveQueries, ListenerEvents, ManagerCommand, ManagerResult, QueryCommand, QueryException, QueryResult,
    QueryStatus, RecentProgress, StreamCommand, StreamPlan,
};
use crate::messages::{Flag, Text};
use crate::operation::Responder;
use crate::runner::PlanRunner;

const EXCEPTION: &str = "org.apache.spark.sql.streaming.StreamingQueryException";

/// Returns the command in a `spark.connect.Plan`, if it is one of structured streaming.
pub(crate) fn stream_command(plan: Bytes) -> Option<StreamCommand> {
    let command = StreamPlan::decode(plan).ok()?.command;
    command.filter(|it| it.start.is_some() || it.query.is_some() || it.manager.is_some() || it.listener.is_some())
}

impl StreamCommand {
    pub(crate) async fn perform(self, runner: PlanRunner, host: StreamHost, client: Responder) -> Result<()> {
        let mut response = ExecutePlanResponse::default();
        if let Some(request) = self.start {
            response.stream_start_result = Some(Box::pin(start(runner, host, request)).await?);
        } else if let Some(command) = self.query {
            response.stream_query_result = Some(ask_query(&runner, command).await?);
        } else if let Some(command) = self.manager {
            response.stream_manager_result = Some(ask_manager(&runner, command).await?);
        } else {
            let mut events = runner.session.operations.streams.listen();
            let mut next =
                self.listener.filter(|it| it.adds).map(|_| ListenerEvents { events: Vec::new(), is_added: Some(true) });
            while next.is_some() {
                client.send(ExecutePlanResponse { stream_events: next, ..Default::default() }).await?;
                next = events.recv().await.map(|event| ListenerEvents { events: vec![event], is_added: None });
            }
            return Ok(());
        }
        client.send(response).await
    }
}

async fn ask_query(runner: &PlanRunner, command: QueryCommand) -> Result<QueryResult> {
    let query = runner.session.operations.streams.find(&command.id.unwrap_or_default().run_id)?;
    let mut result = QueryResult { id: Some(query.id.clone()), ..Default::default() };
    if command.status {
        let status = query.status.borrow();
        result.status = Some(QueryStatus {
            message: status.message.into(),
            is_data_available: status.has_data,
            is_trigger_active: status.is_working,
            is_active: status.end.is_none(),
        });
    } else if command.last_progress || command.recent_progress {
        let all = &query.status.borrow().progress;
        let skipped = if command.last_progress { all.len().saturating_sub(1) } else { 0 };
        result.progress = Some(RecentProgress { json: all.iter().skip(skipped).cloned().collect() });
    } else if command.stop {
        query.stop().await;
    } else if command.process_all_available {
        query.process_all_available().await?;
    } else if command.explain.is_some() {
        let sample = query.status.borrow().sample.clone();
        let text = match sample {
            Some(sample) => runner.explain(&sample).await?,
            None => "No physical plan. The query has ended.".into(),
        };
        result.explain = Some(Text { text });
    } else if command.exception {
        let error = query.status.borrow().end.clone().and_then(Result::err);
        result.exception = error
            .map(|it| QueryException { message: Some(format!("{EXCEPTION}: {it}")), class: Some(EXCEPTION.into()) });
    } else if let Some(wait) = command.await_termination {
        result.terminated = Some(ends_within(wait.timeout_ms, query.wait_for(|_| false)).await?);
    } else if let Some(report) = command.next_batch {
        result.explain = Some(Text { text: query.next_batch(report).await });
    } else {
        return Err(unsupported("this call of a streaming query", ""));
    }
    Ok(result)
}

async fn ask_manager(runner: &PlanRunner, command: ManagerCommand) -> Result<ManagerResult> {
    let (streams, mut result) = (&runner.session.operations.streams, ManagerResult::default());
    if command.active {
        result.active =
            Some(ActiveQueries { queries: streams.active().iter().map(|query| query.instance()).collect() });
    } else if let Some(id) = command.get_query {
        result.query = streams.active().iter().find(|query| query.id.id == id).map(|query| query.instance());
    } else if let Some(wait) = command.await_any {
        let mut last = streams.last_end.subscribe();
        let end =
            async { last.wait_for(Option::is_some).await.map_err(|_| Error::Cancelled)?.clone().unwrap_or(Ok(())) };
        result.terminated = Some(ends_within(wait.timeout_ms, end).await?);
    } else if command.reset_terminated {
        streams.last_end.send_replace(None);
        result.reset_terminated = true;
    } else {
        return Err(unsupported("listeners that run in the server", "a client of Spark 4 runs them itself"));
    }
    Ok(result)
}

async fn ends_within(timeout_ms: Option<i64>, end: impl Future<Output = Result<()>>) -> Result<Flag> {
    let time = timeout_ms.map_or(Duration::MAX, |ms| Duration::from_millis(ms.max(0) as u64));
    Ok(Flag { is_set: tokio::time::timeout(time, end).await.ok().transpose()?.is_some() })
}
