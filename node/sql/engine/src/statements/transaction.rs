//! `BEGIN`, `COMMIT`, `ROLLBACK` and savepoints, and what a transaction may do. See `docs/design/transactions.md`.

mod commit;
mod fate;
mod journal;
mod rounds;
mod steps;

use std::collections::BTreeSet;

use shoal_sql::{
    OpenTransaction, Parameters, Session, TableAction, TableName, TableStatement, TransactionControl,
    parse_transaction_control,
};
use shoal_types::{Error, ErrorCode, QuerySource, Result};

use self::fate::Fate;
pub(super) use self::journal::finish_commits;
use self::steps::CommitSteps;
use crate::catalog::Catalog;
use crate::catalog::scratch::{
    delete_expired_scratch, delete_scratch, is_in_scratch, is_usable, new_scratch_id, scratch_root,
};

pub(crate) fn is_commit(source: &QuerySource) -> bool {
    let text = (source.front_end == Session::FRONT_END).then(|| Parameters::text_of(source)).flatten();
    text.is_some_and(|text| parse_transaction_control(&text) == Ok(Some(TransactionControl::Commit)))
}

/// Runs a statement about the transaction.
pub(super) async fn control(catalog: &Catalog<'_>, control: &TransactionControl, task_memory_bytes: u64) -> Result<()> {
    let mut session = catalog.with_session(|session| session.clone()).unwrap_or_default();
    match control {
        TransactionControl::Begin(modes) => session.begin(new_scratch_id(), catalog.now_us(), *modes)?,
        TransactionControl::SetModes(modes) => session.open_transaction()?.set_modes(*modes)?,
        TransactionControl::Savepoint(name) => session.add_savepoint(name)?,
        TransactionControl::Release(name) => session.release_savepoint(name)?,
        TransactionControl::RollbackTo(name) => session.roll_back_to(name)?,
        TransactionControl::DiscardTemporary => session.temporary.clear(),
        TransactionControl::Commit => {
            let transaction = session.open_transaction()?.clone();
            if transaction.has_written() {
                check_age(catalog).and_then(|()| check_tables_commit_together(catalog))?;
                commit::commit(catalog, &transaction, &CommitSteps::of(&session), task_memory_bytes).await?;
            }
            session.end_committed();
        }
        TransactionControl::Rollback => {
            let steps = CommitSteps::of(&session);
            commit::refuse_if_committed(catalog, session.open_transaction()?, &steps).await?;
            roll_back(catalog, session.open_transaction()?).await?;
            session.abandon_transaction();
        }
    }
    catalog.with_session(|old| *old = session);
    Ok(())
}

/// Deletes the files that the transaction has added to tables.
async fn roll_back(catalog: &Catalog<'_>, transaction: &OpenTransaction) -> Result<()> {
    Fate::Rollback.decide(catalog, transaction).await?;
    for (home, last) in transaction.changes.entries.iter().filter(|(home, _)| !is_in_scratch(home)) {
        if let Err(error) = catalog.stored_log(home)?.delete_pending_files(last).await {
            tracing::debug!(%error, table = home, "files of a transaction that was rolled back stay until VACUUM");
        }
    }
    Ok(())
}

/// Refuses a change that could not wait for the commit, or that a temporary name cannot have.
pub(super) async fn check_allowed(catalog: &Catalog<'_>, statement: &TableStatement) -> Result<()> {
    let TableStatement { name, action } = statement;
    let is_temporary = catalog.temporary_name(&name.folder).is_some();
    if !catalog.is_private(&name.folder) {
        return Ok(());
    }
    if catalog.with_transaction(|it| it.is_read_only) == Some(true) && !is_temporary {
        let what = format!("{name} cannot be changed in a read-only transaction");
        return Err(
            Error::invalid(what, "end it, and BEGIN without READ ONLY").with_code(ErrorCode::ReadOnlyTransaction)
        );
    }
    const OF_STREAMS: &str = "a change of a source, a materialized view or a sink";
    let what = match action {
        TableAction::CreateLive(_) | TableAction::DropLive { .. } => OF_STREAMS,
        TableAction::Undrop { .. } => "UNDROP",
        TableAction::Copy(_) if is_temporary => "COPY",
        _ if !catalog.is_in_transaction() => return Ok(()),
        TableAction::Optimize(_) => "OPTIMIZE",
        TableAction::Vacuum { .. } | TableAction::Purge => "VACUUM",
        TableAction::Repair { .. } => "FSCK",
        _ if catalog.live(&name.folder).await?.is_some() => OF_STREAMS,
        _ => return Ok(()),
    };
    Err(match catalog.is_in_transaction() {
        true => Error::invalid(format!("{what} cannot run inside a transaction"), "run it after COMMIT")
            .with_code(ErrorCode::ActiveTransaction),
        false => Error::invalid(format!("{what} cannot have the temporary name {name}"), "name another schema"),
    })
}

pub(super) fn check_age(catalog: &Catalog<'_>) -> Result<()> {
    match catalog.with_transaction(|it| is_usable(&it.id)) {
        Some(false) => Err(Error::invalid("the transaction is older than six days", "say ROLLBACK, and begin again")),
        Some(true) | None => Ok(()),
    }
}

/// Refuses changes to several tables that cannot be one commit: one might succeed, and another conflict.
pub(super) fn check_tables_commit_together(catalog: &Catalog<'_>) -> Result<()> {
    let session = catalog.with_session(|session| session.transaction.is_some().then(|| session.clone())).flatten();
    let steps = session.map(|session| CommitSteps::of(&session)).unwrap_or_default();
    let ([one, other, ..], Some(why)) = (&steps.contested[..], steps.obstacle) else { return Ok(()) };
    let [one, other] = [one, other].map(|step| TableName::of_folder(&step.folder));
    Err(Error::not_supported(
        format!("a transaction can change only one existing table {why}, and this one would change {one} and {other}"),
        "COMMIT first; new tables, temporary tables and views do not count",
    ))
}

/// Deletes the hidden folders that a session no longer needs, and the expired ones beside them. What stays expires.
pub(super) async fn delete_unused_scratch(catalog: &Catalog<'_>, before: &Session, after: &Session) {
    let Some(store) = catalog.planning.cleanup_store().filter(|_| after.transaction.is_none()) else { return };
    let mut unused: Vec<&String> = match &before.transaction {
        Some(transaction) => transaction.scratch.iter().chain(transaction.earlier_temporary()).collect(),
        None => before.temporary.values().collect(),
    };
    unused.retain(|folder| !after.temporary.values().any(|home| home == *folder));
    let roots: BTreeSet<_> = unused.iter().map(|folder| scratch_root(folder, &catalog.planning.caller())).collect();
    let deleted = async {
        // The fate is in the transaction's oldest folder, and must outlast the pending entries.
        for folder in unused.iter().rev() {
            delete_scratch(&store, folder).await?;
        }
        for root in &roots {
            delete_expired_scratch(&store, root).await?;
        }
        Result::<()>::Ok(())
    };
    if let Err(error) = deleted.await {
        tracing::warn!(%error, "hidden files of a session stay until they expire");
    }
}
