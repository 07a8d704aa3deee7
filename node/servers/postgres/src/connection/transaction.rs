//! PostgreSQL's rules around the session's transaction: implicit transactions, and the state after an error.

use shoal_runtime::Peer;
use shoal_sql::{Session, TransactionControl};

use super::Connection;
use crate::error::{PgError, Result, state};
use crate::job::Job;
use crate::lexer::Lexer;
use crate::replies::TransactionStatus;
use crate::statement::{Sql, StatementKind};

/// What the client knows of the session's transaction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Block {
    /// It has not said BEGIN. If a transaction is open, that ends with the query or pipeline.
    #[default]
    Implicit,
    Open,
    /// A statement has failed, and only a rollback is taken.
    Failed,
}

impl Connection {
    pub(super) fn transaction_status(&self) -> TransactionStatus {
        match self.block {
            Block::Implicit => TransactionStatus::Idle,
            Block::Open => TransactionStatus::Open,
            Block::Failed => TransactionStatus::Failed,
        }
    }

    /// Runs a statement about the transaction, and returns its tag.
    pub(super) async fn control(
        &mut self,
        control: &TransactionControl,
        sql: &Sql,
        is_last: bool,
    ) -> Result<&'static str> {
        use TransactionControl::{Begin, Commit, DiscardTemporary, Release, Rollback, RollbackTo, Savepoint, SetModes};
        match control {
            Begin(modes) => {
                if self.block == Block::Open {
                    self.wire.replies.warning(state::ACTIVE_TRANSACTION, "there is already a transaction in progress");
                }
                match &mut self.session.transaction {
                    Some(transaction) => transaction.set_modes(*modes)?,
                    None => drop(self.command(sql, &Vec::new()).await?),
                }
                self.block = Block::Open;
                if Lexer::new(&sql.text).eat("START") {
                    return Ok("START TRANSACTION");
                }
            }
            Commit | Rollback => {
                let block = std::mem::take(&mut self.block);
                if block == Block::Implicit {
                    self.wire.replies.warning(state::NO_TRANSACTION, "there is no transaction in progress");
                }
                if *control == Rollback || block == Block::Failed {
                    self.abort_transaction().await;
                    return Ok("ROLLBACK");
                }
                self.end_cycle().await?;
            }
            SetModes(_) if is_last && self.session.transaction.is_none() => {
                self.wire
                    .replies
                    .warning(state::NO_TRANSACTION, "SET TRANSACTION can only be used in transaction blocks");
            }
            SetModes(_) | DiscardTemporary => {
                self.begin_implicitly(is_last).await?;
                self.command(sql, &Vec::new()).await?;
            }
            Savepoint(_) | Release(_) | RollbackTo(_) => {
                self.require_block("a savepoint")?;
                self.command(sql, &Vec::new()).await?;
                self.block = Block::Open;
            }
        }
        Ok(control.tag())
    }

    /// Opens a transaction before a change, unless no other statement follows that could fail.
    pub(super) async fn begin_implicitly(&mut self, is_last: bool) -> Result<()> {
        if !is_last && self.session.transaction.is_none() {
            self.command(&Sql::own("BEGIN"), &Vec::new()).await?;
        }
        Ok(())
    }

    /// Ends a query or a pipeline, and commits its implicit transaction.
    pub(super) async fn end_cycle(&mut self) -> Result<()> {
        if self.block != Block::Implicit {
            return Ok(());
        }
        self.portals.retain(|_, portal| portal.is_held);
        let homes = std::mem::take(&mut self.dropped_at_commit);
        let passing = self.session.temporary.iter().filter(|(_, home)| homes.contains(home));
        for name in Vec::from_iter(passing.map(|(name, _)| name.replace('"', "\"\""))) {
            run_to_end(&self.peer, &mut self.session, &format!("DROP TABLE pg_temp.\"{name}\" CASCADE")).await?;
        }
        if has_files(&self.session) {
            return run_to_end(&self.peer, &mut self.session, "COMMIT").await;
        }
        self.session.end_committed();
        Ok(())
    }

    pub(super) async fn abort_transaction(&mut self) {
        if self.block == Block::Implicit {
            self.portals.retain(|_, portal| portal.is_held);
            self.dropped_at_commit.clear();
            roll_back(&self.peer, &mut self.session).await;
        } else {
            self.block = Block::Failed;
        }
    }

    pub(super) fn check_not_failed(&self, kind: &StatementKind) -> Result<()> {
        if self.block == Block::Failed && !kind.runs_after_failure() {
            let what = "current transaction is aborted, commands ignored until end of transaction block";
            return Err(PgError::new(state::FAILED_TRANSACTION, what));
        }
        Ok(())
    }

    pub(super) fn require_block(&self, what: &str) -> Result<()> {
        if self.block == Block::Implicit {
            return Err(PgError::new(state::NO_TRANSACTION, format!("{what} can only be used in transaction blocks")));
        }
        Ok(())
    }
}

/// Deletes what the session of a closed connection has stored.
pub(super) async fn end_session(peer: &Peer, session: &mut Session) {
    roll_back(peer, session).await;
    if !session.temporary.is_empty()
        && let Err(error) = run_to_end(peer, session, "DISCARD TEMP").await
    {
        tracing::debug!(error = error.message, "temporary tables stay until they expire");
    }
}

async fn roll_back(peer: &Peer, session: &mut Session) {
    if has_files(session)
        && let Err(error) = run_to_end(peer, session, "ROLLBACK").await
    {
        tracing::debug!(error = error.message, "the files of a transaction stay until they expire");
    }
    session.abandon_transaction();
}

/// Whether the end of the transaction may have anything to commit or to delete. If not, it needs no job.
fn has_files(session: &Session) -> bool {
    session
        .transaction
        .as_ref()
        .is_some_and(|it| it.has_written() || it.earlier_temporary().ne(session.temporary.values()))
}

/// Runs a statement that nothing interrupts.
async fn run_to_end(peer: &Peer, session: &mut Session, sql: &str) -> Result<()> {
    let source = session.source(sql, None)?;
    let mut job = loop {
        match Job::submit(peer, &source, sql).await? {
            Ok(job) => break job,
            Err(pause) => tokio::time::sleep(pause).await,
        }
    };
    job.read_into(&mut Vec::new()).await?;
    Ok(job.update(session)?)
}
