//! `ExecutePlan`: runs a query or a command, and sends its answer.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use shoal_budget::Purpose;
use shoal_spark_plan::{Plan, RelationId, RelationKind, SparkType, Statement, StructField, spark_error};
use shoal_spark_protocol::{decode_plan, encode_local_relation, encode_type, is_sql_command};
use shoal_types::{Error, Result};
use uuid::Uuid;

use super::observe::ObservedRows;
use super::operations::{ResponseStream, responses};
use super::{CallerService, address};
use crate::answer::{ArrowStreamEncoder, LocalTable};
use crate::catalog::CatalogListing;
use crate::command::{CommandOrigin, CommandOutcome};
use crate::cursor::Cursor;
use crate::messages::execute::{
    ArrowBatch, CheckpointCommandResult, CommandPlan, ExecutePlanRequest, ExecutePlanResponse, SqlCommand, SqlRelation,
};
use crate::messages::{Encoded, Text};
use crate::operation::{Operation, Responder, Resumption, position_lost};
use crate::repeats::request_id;
use crate::runner::PlanRunner;
use crate::session::Session;
use crate::show::ShowFormat;
use crate::streaming::{StreamHost, stream_command};

/// An operation's id and tags are kept with it, up to this size in all.
const LABEL_BYTES_MAX: usize = 8 << 10;

impl CallerService {
    pub(super) async fn execute(self, request: ExecutePlanRequest) -> Result<ResponseStream> {
        let (id, user, observed_id) =
            (request.session_id.clone(), request.user_context.clone(), request.observed_session_id.clone());
        let session = self.session(address(id, user, observed_id)).await?;
        self.start(session, request, None)
    }

    /// Leaves out the responses up to the one whose id is `after`.
    pub(super) fn start(
        self,
        session: Arc<Session>,
        request: ExecutePlanRequest,
        after: Option<&str>,
    ) -> Result<ResponseStream> {
        let ExecutePlanRequest { user_context, plan, operation_id, tags, .. } = request;
        let id = operation_id.unwrap_or_else(|| Uuid::new_v4().to_string());
        if tags.iter().chain([&id]).map(|label| label.len() + size_of::<String>()).sum::<usize>() > LABEL_BYTES_MAX {
            return Err(spark_error("INVALID_HANDLE.FORMAT", "The operation's id and tags are longer than 8 KiB."));
        }
        let host = StreamHost { service: self.service.clone(), user: user_context.unwrap_or_default().user_id };
        let runner = PlanRunner { peer: self.peer.clone(), session: session.clone(), command: None };
        let origin = CommandOrigin {
            request_id: request_id(session.id.as_bytes(), id.as_bytes()),
            is_sql: is_sql_command(plan.clone()),
        };
        let stream_command = stream_command(plan.clone());
        let may_run_again =
            session.is_stored() && stream_command.as_ref().is_none_or(|it| it.query.is_some() || it.manager.is_some());
        let resumption = Resumption {
            received: after.map_or(Some(Cursor::default()), Cursor::after).ok_or_else(position_lost)?,
            request: may_run_again.then(|| ExecutePlanRequest {
                plan: plan.clone(),
                tags: tags.clone(),
                ..Default::default()
            }),
        };
        let work = |client| async move {
            match stream_command {
                Some(command) => command.perform(runner, host, client).await,
                None => Execution { runner, client }.run(plan, origin).await,
            }
        };
        let memory = self.peer.account(Purpose::Answers);
        let operation =
            session.operations.find_or_start(&id, || Operation::start(id.clone(), tags, resumption, &memory, work))?;
        responses(self.peer, &session, &operation, after)
    }
}

impl PlanRunner {
    /// Decodes a plan on a thread that may block: a large one takes a while.
    pub(crate) async fn decode(&self, bytes: Bytes) -> Result<(Plan, Statement)> {
        let session = self.session.clone();
        let decoded = tokio::task::spawn_blocking(move || {
            let (mut plan, variables) =
                (Plan::default(), |key: &str| session.state().config.given(key).map(String::from));
            decode_plan(bytes, &variables, &mut plan).map(|statement| (plan, statement))
        });
        decoded.await.map_err(|error| Error::bug(format!("decoding a plan broke off: {error}")))?
    }
}

/// It sends nothing before the first rows: only a client that has had no response may send its plan again.
struct Execution {
    runner: PlanRunner,
    client: Responder,
}

impl Execution {
    async fn run(self, bytes: Bytes, origin: CommandOrigin) -> Result<()> {
        let (plan, statement) = self.runner.decode(bytes.clone()).await?;
        let mut kept = ObservedRows::new(&self.runner);
        let observed_metrics =
            if origin.is_sql { Vec::new() } else { self.runner.observe(&plan, &statement, &mut kept).await? };
        self.run_statement(plan, statement, bytes, origin).await?;
        if !observed_metrics.is_empty() {
            self.client.send(ExecutePlanResponse { observed_metrics, ..Default::default() }).await?;
        }
        Ok(())
    }

    async fn run_statement(&self, plan: Plan, statement: Statement, bytes: Bytes, origin: CommandOrigin) -> Result<()> {
        let command = match statement {
            Statement::Command(command) => command,
            // `spark.sql` only checks a query. It comes again as a relation, with each action.
            Statement::Query(root) if origin.is_sql => {
                self.runner.fields(&self.runner.query(plan, root, None).await?).await?;
                return self.client.send(relation_response(sql_relation(bytes)?)).await;
            }
            Statement::Query(root) => return self.answer(plan, root).await,
        };
        let perform = |runner: PlanRunner| async move {
            responses_of(Box::pin(runner.perform(plan, command, origin)).await?, origin)
        };
        let responses = self.runner.once(origin.request_id, perform).await?;
        self.send_all(responses.map_or_else(|| responses_of(CommandOutcome::Rows(LocalTable::default()), origin), Ok)?)
            .await
    }

    async fn answer(&self, plan: Plan, root: RelationId) -> Result<()> {
        if let RelationKind::Show { input, rows, truncate, is_vertical, is_html } = plan[root].kind {
            let show = ShowFormat { rows: rows as usize, truncate: truncate as usize, is_vertical, is_html };
            return self.send_all(table_responses(&self.show(plan, input, show).await?)?).await;
        }
        let mut rows = self.runner.run(&self.runner.query(plan, root, None).await?, None).await?;
        let mut next = rows.next().await?;
        let fields = rows.fields()?;
        self.client.send(schema_response(&fields)).await?;
        let mut encoder = ArrowStreamEncoder::new(&fields);
        while let Some(batch) = next {
            self.send_rows(encoder.push(&batch)?).await?;
            next = rows.next().await?;
        }
        self.send_rows(Vec::from_iter(encoder.finish()?)).await
    }

    async fn show(&self, mut plan: Plan, input: RelationId, show: ShowFormat) -> Result<LocalTable> {
        let input = plan.add(RelationKind::Limit { input, rows: show.rows as u64 + 1 })?;
        let root = plan.add(RelationKind::AsText { input })?;
        let mut rows = self.runner.run(&self.runner.query(plan, root, None).await?, None).await?;
        let (batches, fields) = (rows.collect().await?, rows.fields()?);
        let text = show.draw_batches(&batches, &fields)?;
        CatalogListing::of_one_row().text(if show.is_html { "html_string" } else { "show_string" }, [text]).table()
    }

    async fn send_all(&self, responses: Vec<ExecutePlanResponse>) -> Result<()> {
        for response in responses {
            self.client.send(response).await?;
        }
        Ok(())
    }

    async fn send_rows(&self, streams: Vec<ArrowBatch>) -> Result<()> {
        self.send_all(streams.into_iter().map(rows_response).collect()).await
    }
}

fn responses_of(outcome: CommandOutcome, origin: CommandOrigin) -> Result<Vec<ExecutePlanResponse>> {
    Ok(match outcome {
        CommandOutcome::Done if origin.is_sql => vec![relation_response(local_relation(&LocalTable::default())?)],
        CommandOutcome::Done => Vec::new(),
        CommandOutcome::Rows(table) if origin.is_sql => vec![relation_response(local_relation(&table)?)],
        CommandOutcome::Rows(table) => table_responses(&table)?,
        CommandOutcome::Checkpoint(id) => {
            let checkpoint_command_result = Some(CheckpointCommandResult { relation: Some(Text { text: id }) });
            vec![ExecutePlanResponse { checkpoint_command_result, ..Default::default() }]
        }
    })
}

fn table_responses(table: &LocalTable) -> Result<Vec<ExecutePlanResponse>> {
    Ok([schema_response(&table.fields)].into_iter().chain(table.encode()?.into_iter().map(rows_response)).collect())
}

fn schema_response(fields: &[StructField]) -> ExecutePlanResponse {
    ExecutePlanResponse { schema: Some(encode_type(&SparkType::Struct(fields.to_vec()))), ..Default::default() }
}

fn rows_response(stream: ArrowBatch) -> ExecutePlanResponse {
    ExecutePlanResponse { arrow_batch: Some(stream), ..Default::default() }
}

fn relation_response(relation: Bytes) -> ExecutePlanResponse {
    ExecutePlanResponse { sql_command_result: Some(Encoded { bytes: relation }), ..Default::default() }
}

fn local_relation(table: &LocalTable) -> Result<Bytes> {
    table.encode_whole().map(encode_local_relation)
}

/// Returns the relation in the plan of a `sql_command`.
fn sql_relation(plan: Bytes) -> Result<Bytes> {
    let broken = |error| Error::invalid(format!("the command does not decode: {error}"), "");
    let sql = CommandPlan::decode(plan).map_err(broken)?.command.unwrap_or_default().sql_command;
    let input = SqlCommand::decode(sql.clone()).map_err(broken)?.input;
    Ok(input.unwrap_or_else(|| SqlRelation { sql }.encode_to_vec().into()))
}
