//! `ExecutePlan`: runs a query or a command, and sends its answer.

use bytes::Bytes;
use prost::Message;
use shoal_spark_plan::{Plan, RelationId, RelationKind, SparkType, Statement, StructField, spark_error};
use shoal_spark_protocol::{decode_plan, encode_local_relation, encode_type, is_sql_command};
use shoal_types::{Error, RequestId, Result};
use uuid::Uuid;

use super::operations::{ResponseStream, responses};
use super::{CallerService, address};
use crate::answer::{ArrowStreamEncoder, LocalTable};
use crate::catalog::CatalogListing;
use crate::command::{CommandOrigin, CommandOutcome};
use crate::messages::execute::{
    ArrowBatch, CheckpointCommandResult, CommandPlan, ExecutePlanRequest, ExecutePlanResponse, SqlCommand, SqlRelation,
};
use crate::messages::{Encoded, Text};
use crate::operation::{Operation, Responder};
use crate::runner::PlanRunner;
use crate::show::ShowFormat;
use crate::streaming::{StreamHost, stream_command};

/// An operation's id and tags are kept with it, up to this size in all.
const LABEL_BYTES_MAX: usize = 8 << 10;

impl CallerService {
    pub(super) fn execute(self, request: ExecutePlanRequest) -> Result<ResponseStream> {
        let ExecutePlanRequest { session_id, user_context, observed_session_id, plan, operation_id, tags } = request;
        let id = operation_id.unwrap_or_else(|| Uuid::new_v4().to_string());
        if tags.iter().chain([&id]).map(|label| label.len() + size_of::<String>()).sum::<usize>() > LABEL_BYTES_MAX {
            return Err(spark_error("INVALID_HANDLE.FORMAT", "The operation's id and tags are longer than 8 KiB."));
        }
        let host = StreamHost { service: self.service.clone(), user: user_context.clone().unwrap_or_default().user_id };
        let runner = self.runner(address(session_id, user_context, observed_session_id))?;
        let session = runner.session.clone();
        let origin = CommandOrigin { request_id: request_id(&session.id, &id), is_sql: is_sql_command(plan.clone()) };
        let work = |client| async move {
            match stream_command(plan.clone()) {
                Some(command) => command.perform(runner, host, client).await,
                None => Execution { runner, client }.run(plan, origin).await,
            }
        };
        let operation = session.operations.find_or_start(&id, || Operation::start(id.clone(), tags, work))?;
        responses(&session, &operation, None)
    }
}

/// It is the same at every peer, so a write is made once wherever it is sent again.
fn request_id(session: &str, operation: &str) -> RequestId {
    let mut id = [0; 8];
    blake3::Hasher::new()
        .update(session.as_bytes())
        .update(b"/")
        .update(operation.as_bytes())
        .finalize_xof()
        .fill(&mut id);
    RequestId::drawn(u64::from_le_bytes(id))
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
        let observed_metrics = if origin.is_sql { Vec::new() } else { self.runner.observe(&plan, &statement).await? };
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
                return self.send_relation(sql_relation(bytes)?).await;
            }
            Statement::Query(root) => return self.answer(plan, root).await,
        };
        match self.runner.perform(plan, command, origin).await? {
            CommandOutcome::Done if origin.is_sql => self.send_relation(local_relation(&LocalTable::default())?).await,
            CommandOutcome::Done => Ok(()),
            CommandOutcome::Rows(table) if origin.is_sql => self.send_relation(local_relation(&table)?).await,
            CommandOutcome::Rows(table) => self.send_table(&table).await,
            CommandOutcome::Checkpoint(id) => {
                let checkpoint_command_result = Some(CheckpointCommandResult { relation: Some(Text { text: id }) });
                self.client.send(ExecutePlanResponse { checkpoint_command_result, ..Default::default() }).await
            }
        }
    }

    async fn answer(&self, plan: Plan, root: RelationId) -> Result<()> {
        if let RelationKind::Show { input, rows, truncate, is_vertical, is_html } = plan[root].kind {
            let show = ShowFormat { rows: rows as usize, truncate: truncate as usize, is_vertical, is_html };
            return self.send_table(&self.show(plan, input, show).await?).await;
        }
        let mut rows = self.runner.run(&self.runner.query(plan, root, None).await?, None).await?;
        let mut next = rows.next().await?;
        let fields = rows.fields()?;
        self.send_schema(&fields).await?;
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

    async fn send_table(&self, table: &LocalTable) -> Result<()> {
        self.send_schema(&table.fields).await?;
        self.send_rows(table.encode()?).await
    }

    async fn send_schema(&self, fields: &[StructField]) -> Result<()> {
        let schema = Some(encode_type(&SparkType::Struct(fields.to_vec())));
        self.client.send(ExecutePlanResponse { schema, ..Default::default() }).await
    }

    async fn send_rows(&self, streams: Vec<ArrowBatch>) -> Result<()> {
        for stream in streams {
            self.client.send(ExecutePlanResponse { arrow_batch: Some(stream), ..Default::default() }).await?;
        }
        Ok(())
    }

    async fn send_relation(&self, relation: Bytes) -> Result<()> {
        let sql_command_result = Some(Encoded { bytes: relation });
        self.client.send(ExecutePlanResponse { sql_command_result, ..Default::default() }).await
    }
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
