//! Gathers the executions of one INSERT in a pipeline, so that they make one job and one file.
//!
//! Their replies wait in the buffer until the job has succeeded. If it fails, the client sees the first one fail.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use shoal_budget::{Charge, FREE_BYTES, Purpose};

use super::Connection;
use super::extended::OF_STATEMENT;
use super::portal::{Portal, Prepared, Values};
use crate::error::Result;
use crate::statement::{InsertValues, Sql, split};
use crate::wire::Message;

/// The most bytes of a batch's texts and values, and of its replies. The engine takes a text of 1 MiB.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// What a longer number may add to each placeholder.
const RENUMBERING_BYTES: usize = 5;

pub(super) struct InsertBatch {
    statement: Arc<Prepared>,
    insert: InsertValues,
    executions: usize,
    values: Values,
    /// The type of each parameter that has had one.
    types: BTreeMap<usize, String>,
    bytes: usize,
    /// Without memory, a batch runs early.
    charge: Charge,
    /// Where the reply to the first execution begins.
    replies_start: usize,
    /// The statements that were prepared behind the first execution.
    pub prepared_since: BTreeSet<String>,
}

impl Connection {
    pub(super) async fn add_to_batch(&mut self, portal: Portal, insert: InsertValues) -> Result<()> {
        self.check_not_failed(&portal.statement.kind)?;
        let bytes = portal.held_bytes() + RENUMBERING_BYTES * portal.statement.sql.text.matches('$').count();
        let (statement, values) = (portal.statement, portal.values);
        // VALUES would bring a decimal and a double, say, to one type.
        let fits = |batch: &mut InsertBatch| {
            batch.bytes + bytes <= BATCH_BYTES_MAX
                && batch.charge.try_resize((batch.bytes + bytes).saturating_sub(FREE_BYTES))
                && types(&values).all(|(number, name)| batch.types.get(&number).is_none_or(|known| *known == name))
        };
        if !self.batch.as_mut().is_none_or(fits) {
            self.run_batch(false).await?;
        }
        let batch = self.batch.get_or_insert_with(|| {
            let (executions, values, types, bytes, prepared_since) = Default::default();
            let replies_start = self.wire.replies.bytes.len();
            let charge = self.peer.account(Purpose::ReadAhead).empty();
            InsertBatch { statement, insert, executions, values, types, bytes, charge, replies_start, prepared_since }
        });
        let before = batch.executions * batch.statement.placeholders.len();
        batch.types.extend(types(&values));
        batch.values.extend(values.into_iter().map(|(number, value)| (before + number, value)));
        (batch.executions, batch.bytes) = (batch.executions + 1, batch.bytes + bytes);
        self.wire.replies.complete(&format!("INSERT 0 {}", insert.rows));
        Ok(())
    }

    /// Whether there is a batch, which must run before this message is answered.
    pub(super) fn ends_batch(&self, message: &Message) -> bool {
        let Some(batch) = &self.batch else { return false };
        let is_same = |sql: Option<&Sql>| sql.is_some_and(|sql| sql.text == batch.statement.sql.text);
        let statement = |name: &Option<String>| self.statements.get(name.as_deref().unwrap_or("")).map(|it| &it.sql);
        let portal =
            |name: &Option<String>| self.portals.get(name.as_deref().unwrap_or("")).map(|it| &it.statement.sql);
        let continues = match message {
            Message::Parse(parse) => is_same(split(&parse.query).next().as_ref()),
            Message::Bind(bind) => is_same(statement(&bind.statement_name)),
            Message::Describe(describe) if describe.target_type == OF_STATEMENT => is_same(statement(&describe.name)),
            Message::Describe(describe) => is_same(portal(&describe.name)),
            Message::Execute(execute) => is_same(portal(&execute.name)),
            Message::Close(_) => true,
            _ => false,
        };
        !continues || self.wire.replies.bytes.len() > BATCH_BYTES_MAX
    }

    pub(super) async fn run_batch(&mut self, is_last: bool) -> Result<()> {
        let Some(InsertBatch { statement, insert, executions, values, .. }) = &mut self.batch else { return Ok(()) };
        let text = insert.repeat(&statement.sql.text, *executions, statement.placeholders.len());
        let (sql, values) =
            (Sql { text, offset: statement.sql.offset.filter(|_| *executions == 1) }, std::mem::take(values));
        self.start_clock();
        let inserted = async {
            self.begin_implicitly(is_last).await?;
            self.command(&sql, &values).await
        };
        inserted.await.inspect_err(|_| self.withdraw_batch())?;
        self.batch = None;
        self.flush_if_full().await
    }

    /// Takes back the replies of a batch that was not inserted, and all that came behind them.
    pub(super) fn withdraw_batch(&mut self) {
        if let Some(batch) = self.batch.take() {
            self.wire.replies.bytes.truncate(batch.replies_start);
            self.statements.retain(|name, _| !batch.prepared_since.contains(name));
        }
    }
}

/// The type of each value, as its JSON shows it. NULLs and integers keep their values beside any other type.
fn types(values: &Values) -> impl Iterator<Item = (usize, String)> {
    values.iter().filter_map(|(number, value)| {
        let item = value.get().trim_start_matches(|sign| "[],nul".contains(sign));
        let name = match item.bytes().next()? {
            b'{' => item.split_once(':')?.0,
            b'"' => "text",
            b't' | b'f' => "boolean",
            _ if value.get().starts_with('[') => "integers",
            _ => return None,
        };
        Some((*number, name.to_owned()))
    })
}
