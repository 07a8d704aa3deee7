//! Runs the statements about the session, and ends a transaction that was left open.

use std::time::Duration;

use shoal_cli::failure::Failure;
use shoal_cli::interrupt::say;
use shoal_cli::submission::SubmissionError;
use shoal_engine::{NamedQueries, ScriptStatement, TransactionControl};
use shoal_gateway::ClientError;
use shoal_types::{Error, ErrorClass};

use super::session::Session;
use super::source::Events;

/// How often a COMMIT is sent while its outcome is unknown, and the pause between.
const COMMIT_TRIES: u32 = 3;
const COMMIT_PAUSE: Duration = Duration::from_secs(1);

const UNKNOWN_OUTCOME: &str =
    "the transaction may have been committed; before you repeat it, look at: DESCRIBE HISTORY SCHEMA.TABLE";

/// Runs a statement that [is about the session](ScriptStatement::is_about_session).
pub(super) async fn run(
    session: &Session,
    statement: &ScriptStatement,
    named: &mut NamedQueries,
) -> Result<(), Failure> {
    let control = statement.transaction_control();
    if control == Some(TransactionControl::Commit) && session.carried().is_in_transaction() {
        return commit(session, named).await;
    }
    session.answer(&named.within(statement), None).await?;
    if let Some(control) = control.or(statement.discards_temporary().then_some(TransactionControl::DiscardTemporary)) {
        session.temporary().follow(&control, named).await;
    }
    Ok(())
}

/// Ends the session after its statements. Fails if a transaction's changes are lost for want of a COMMIT.
pub(super) async fn close(session: &Session, mut outcome: Result<(), Failure>) -> Result<(), Failure> {
    let named = &mut NamedQueries::default();
    finish_commit(session, named).await;
    let has_written = session.carried().state().session.transaction.as_ref().map(|it| it.has_written());
    if let Some(has_written) = has_written {
        if has_written && outcome.is_ok() {
            let what = "the transaction was left open, and is rolled back";
            outcome = Err(Failure::request(what, "end it with COMMIT to keep its changes"));
        } else {
            say("the transaction is rolled back");
        }
        roll_back(session, named).await;
    }
    if !session.carried().state().session.temporary.is_empty() {
        // What stays expires.
        let _ = send(session, "DISCARD TEMP").await;
    }
    session.temporary().close().await;
    outcome
}

/// Finds out what has become of a COMMIT that was interrupted.
pub(super) async fn finish_commit(session: &Session, named: &mut NamedQueries) {
    if !session.carried().state().is_committing {
        return;
    }
    say("warning: the COMMIT has begun, and cannot be cancelled");
    match commit(session, named).await {
        Ok(()) => say("the transaction is committed"),
        Err(failure) => _ = failure.report(),
    }
}

/// Commits the transaction. It is over afterwards, whatever the outcome.
async fn commit(session: &Session, named: &mut NamedQueries) -> Result<(), Failure> {
    session.carried().state().is_committing = true;
    let mut sent = send(session, "COMMIT").await;
    for _ in 1..COMMIT_TRIES {
        if sent.as_ref().is_err_and(|error| !is_refusal(error)) {
            tokio::time::sleep(COMMIT_PAUSE).await;
            sent = send(session, "COMMIT").await;
        }
    }
    session.carried().state().is_committing = false;
    match sent {
        Ok(()) => {
            session.temporary().follow(&TransactionControl::Commit, named).await;
            Ok(())
        }
        Err(error) if is_refusal(&error) => {
            say("the transaction is rolled back");
            roll_back(session, named).await;
            Err(error.into())
        }
        Err(error) => {
            abandon(session, named).await;
            Err(Failure::from(error).hinting(UNKNOWN_OUTCOME))
        }
    }
}

fn is_refusal(error: &SubmissionError) -> bool {
    matches!(error, SubmissionError::Peer(ClientError::Shoal(error))
        if error.class() == ErrorClass::User && !error.is_in_doubt() && *error != Error::Cancelled)
}

/// A transaction that no peer hears of again is rolled back too; only its files stay longer.
async fn roll_back(session: &Session, named: &mut NamedQueries) {
    let _ = send(session, "ROLLBACK").await;
    abandon(session, named).await;
}

async fn abandon(session: &Session, named: &mut NamedQueries) {
    session.carried().state().session.abandon_transaction();
    session.temporary().follow(&TransactionControl::Rollback, named).await;
}

async fn send(session: &Session, sql: &str) -> Result<(), SubmissionError> {
    session.receive(&ScriptStatement { sql: sql.into(), line: 1 }, &mut Events::default()).await.map(drop)
}
