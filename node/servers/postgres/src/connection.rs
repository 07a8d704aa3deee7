//! Answers the messages of one client.

mod copy_in;
mod describe;
mod execute;
mod extended;
mod insert_batch;
mod jobs;
mod portal;
mod sending;
mod settings;
mod transaction;

use std::collections::BTreeMap;
use std::sync::Arc;

use shoal_budget::{Charge, Purpose};
use shoal_runtime::Peer;
use shoal_sql::Session;
use tokio::time::Instant;

use self::insert_batch::InsertBatch;
use self::portal::{Portal, Prepared};
use self::transaction::Block;
use crate::backends::{Backend, Signal};
use crate::encode::Formats;
use crate::error::{PgError, Result, state};
use crate::replies::Reply;
use crate::startup::StartupParameters;
use crate::statement::{StatementKind, split};
use crate::wire::{BUFFER_BYTES, Message, Wire};

pub(crate) struct Connection {
    wire: Wire,
    peer: Peer,
    backend: Backend,
    session: Session,
    block: Block,
    statements: BTreeMap<String, Arc<Prepared>>,
    /// Cursors are portals too.
    portals: BTreeMap<String, Portal>,
    /// The memory of the statements, the portals and the session.
    charge: Charge,
    /// The length of the session when it was last sent with a statement.
    session_bytes: usize,
    batch: Option<InsertBatch>,
    /// When the statement under way exceeds `statement_timeout`.
    deadline: Option<Instant>,
    /// The settings as the client knows them.
    reported: BTreeMap<&'static str, String>,
    /// The homes of the temporary tables that end with the transaction.
    dropped_at_commit: Vec<String>,
    /// Whether the statement under way has `RETURNING`.
    wants_changed_rows: bool,
}

impl Connection {
    pub(crate) fn new(mut wire: Wire, peer: Peer, backend: Backend) -> Self {
        let (session, block, statements, portals, batch, deadline, reported, dropped_at_commit) = Default::default();
        wire.charge = Some(peer.account(Purpose::Requests).empty());
        Self {
            charge: peer.account(Purpose::Sessions).empty(),
            session_bytes: 0,
            wire,
            peer,
            backend,
            session,
            block,
            statements,
            portals,
            batch,
            deadline,
            reported,
            dropped_at_commit,
            wants_changed_rows: false,
        }
    }

    pub(crate) async fn serve(mut self, parameters: &StartupParameters) {
        let ending = self.answer_messages(parameters).await.err();
        self.withdraw_batch();
        self.portals.clear();
        drop(self.backend);
        tokio::join!(self.wire.close(ending), transaction::end_session(&self.peer, &mut self.session));
    }

    async fn answer_messages(&mut self, parameters: &StartupParameters) -> Result<()> {
        self.wire.stream.keep_open();
        self.wire.replies.authenticated();
        self.session.settings = settings::at_startup(parameters)?;
        self.enter_database(parameters).await?;
        self.wire.replies.backend_key(self.backend.pid, self.backend.secret());
        loop {
            if self.block != Block::Failed {
                self.report_settings();
            }
            self.recount_held();
            self.wire.replies.ready(self.transaction_status());
            self.wire.flush().await?;
            let mut message = self.next_message().await?;
            // A cancel request that came too late is not for the next statement.
            self.backend.forget_cancel();
            let mut has_failed = false;
            // After an error, the messages of the extended protocol are skipped up to their Sync.
            loop {
                let ends_cycle = match message.0 {
                    b'X' => return Ok(()),
                    kind => kind == b'S' || kind == b'Q' && !has_failed,
                };
                if !has_failed && let Err(error) = async { self.answer(message.1?).await }.await {
                    self.fail(error).await?;
                    has_failed = true;
                }
                if ends_cycle {
                    break;
                }
                message = self.next_message().await?;
            }
        }
    }

    /// Returns the type of the next message, and the message or what is wrong with it.
    async fn next_message(&mut self) -> Result<(u8, Result<Message>)> {
        let stopping = self.wire.stream.stopping();
        let read = async {
            loop {
                match (self.wire.peek().await?, self.wire.next().await) {
                    (_, Err(error)) if error.is_fatal => return Err(error),
                    // The rest of a COPY that has failed.
                    (_, Ok(Message::CopyData(_) | Message::CopyDone(_) | Message::CopyFail(_))) => {}
                    message => return Ok(message),
                }
            }
        };
        tokio::select! {
            biased;
            error = self.backend.signalled(Signal::Terminate) => Err(error),
            () = stopping => Err(PgError::new(state::ADMIN_SHUTDOWN, "the peer stops").hint("connect to another")),
            message = read => message,
        }
    }

    async fn answer(&mut self, message: Message) -> Result<()> {
        self.peer.check_key_is_valid().await?;
        if self.ends_batch(&message) {
            self.run_batch(matches!(message, Message::Sync(_))).await?;
        }
        self.start_clock();
        match message {
            Message::Query(query) => self.simple_query(&query.query).await?,
            Message::Parse(parse) => self.parse(parse)?,
            Message::Bind(bind) => self.bind(bind).await?,
            Message::Describe(describe) => self.describe(describe).await?,
            Message::Execute(execute) => self.execute_portal(execute).await?,
            Message::Close(close) => self.close(close),
            Message::Flush(_) => self.wire.flush().await?,
            Message::Sync(_) => self.end_cycle().await?,
            _ => return Err(PgError::protocol("this message belongs to the start of a connection").fatal()),
        }
        self.flush_if_full().await
    }

    async fn simple_query(&mut self, query: &str) -> Result<()> {
        let mut statements = split(query).peekable();
        if statements.peek().is_none() {
            self.wire.replies.push(Reply::EmptyQuery);
        }
        while let Some(sql) = statements.next() {
            self.start_clock();
            let mut portal = Portal::new(Prepared::new(sql, &[])?, Vec::new(), Formats::default());
            if let StatementKind::Fetch(fetch) = &portal.statement.kind {
                portal.formats = Formats::all(self.portals.get(&fetch.name).is_some_and(|it| it.is_binary_cursor));
            }
            if let Some(columns) = self.describe_portal(&mut portal).await? {
                self.wire.replies.row_description(&columns, &portal.formats);
            }
            self.execute(&mut portal, usize::MAX, statements.peek().is_none()).await?;
            self.flush_if_full().await?;
        }
        self.end_cycle().await
    }

    async fn fail(&mut self, error: PgError) -> Result<()> {
        if error.is_fatal {
            return Err(error);
        }
        // Its transaction fails, so its rows would be undone.
        self.batch = None;
        self.abort_transaction().await;
        self.wire.replies.error(&error);
        self.wire.flush().await
    }

    async fn flush_if_full(&mut self) -> Result<()> {
        if self.batch.is_some() || self.wire.replies.bytes.len() < BUFFER_BYTES {
            return Ok(());
        }
        self.wire.flush().await
    }
}
