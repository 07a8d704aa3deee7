//! Takes the steps of a commit. Each knows whether it was taken before, so any peer can repeat the whole.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use shoal_delta::{
    DecidingStep, FormerName, Isolation, JointPart, JointVersion, Leftover, PreparedCommit, Transaction,
};
use shoal_sql::{NameChange, OpenTransaction, StoredKind, TableName};
use shoal_types::{Error, ErrorClass, Result, is_remote_url, wire};
use uuid::Uuid;

use super::fate::Fate;
use super::journal;
use super::rounds::CommitRounds;
use super::steps::{CommitSteps, Step, StepAction, new_name_of};
use crate::catalog::{Catalog, CatalogEntry, CatalogTable, SCHEMA_FILE, ViewDefinition};
use crate::keys::KeyGuard;
use crate::session::values::read_partitions::ReadPartitions;
use crate::statements::create_view::schema_definition;
use crate::statements::drop::{drop_table, own_retention_ms, remind_of_purge};
use crate::statements::rename::{check_places, check_unused};
use crate::statements::repeated::uuid_of;
use crate::statements::request::rows_in;
use crate::statements::upkeep::{Writer, keep_table};

/// Makes all changes of a transaction visible, or none.
pub(super) async fn commit(
    catalog: &Catalog<'_>,
    transaction: &OpenTransaction,
    steps: &CommitSteps,
    task_memory_bytes: u64,
) -> Result<()> {
    let mut committer = Committer::new(catalog, transaction)?;
    let deciding: Vec<&Step> = steps.creations.iter().chain(&steps.contested).collect();
    deciding.iter().copied().chain(&steps.rest).try_for_each(|step| catalog.planning.check_write(&step.folder))?;
    Fate::Commit.decide(catalog, transaction).await?;
    journal::open(catalog, transaction, steps).await?;
    if let Err(error) = committer.decide_in_rounds(steps).await {
        if !is_refusal(&error) {
            return Err(error);
        }
        // Another attempt may have committed, and deleted what this one was about to read.
        if deciding.is_empty() || !committer.is_decided(steps, &error).await? {
            for step in &steps.creations {
                committer.undo(step).await.map_err(Error::after_write)?;
            }
            committer.remove_marks(steps).await?;
            Fate::give_up(catalog, transaction).await?;
            journal::close(catalog, transaction).await?;
            return Err(error);
        }
    }
    committer.remove_marks(steps).await.map_err(Error::after_write)?;
    committer.finish(&steps.rest).await.map_err(Error::after_write)?;
    committer.purge_dropped(&steps.contested).await.map_err(Error::after_write)?;
    journal::close(catalog, transaction).await.map_err(Error::after_write)?;
    for Step { folder, .. } in steps.contested.iter().filter(|step| !step.is_drop()) {
        let (outside, name) = (Catalog::new(catalog.planner, catalog.planning), TableName::of_folder(folder));
        if let Err(error) = Box::pin(keep_table(&outside, &name, Writer::Statement, task_memory_bytes)).await {
            tracing::warn!(%error, table = %name, "the upkeep of a table waits for its next write");
        }
    }
    Ok(())
}

/// Whether another attempt would fail in the same way.
pub(super) fn is_refusal(error: &Error) -> bool {
    error.class() == ErrorClass::User && !error.is_in_doubt()
}

/// Refuses to roll back what is committed. The fate cannot tell that: it goes with the transaction's folder.
pub(super) async fn refuse_if_committed(
    catalog: &Catalog<'_>,
    transaction: &OpenTransaction,
    steps: &CommitSteps,
) -> Result<()> {
    match steps.creations.iter().chain(&steps.contested).rfind(|step| !step.is_drop()) {
        Some(deciding) if Committer::new(catalog, transaction)?.is_taken(deciding).await == Ok(true) => {
            Err(Fate::Rollback.too_late())
        }
        _ => Ok(()),
    }
}

struct Committer<'a> {
    catalog: &'a Catalog<'a>,
    transaction: &'a OpenTransaction,
    /// The same for all attempts at the commit.
    digest: Bytes,
    rounds: CommitRounds,
}

/// A step whose slow part is done.
enum PreparedStep {
    Commit(Box<PreparedCommit>),
    CreateView(Bytes),
    ReplaceView(Bytes),
    DropTable(CatalogTable, u64),
    RenameTable(CatalogTable, Option<Box<PreparedCommit>>),
    KeepReplaced(CatalogTable, u64),
    CreateSchema,
    /// Removes the file of this name.
    Remove(String),
}

impl<'a> Committer<'a> {
    fn new(catalog: &'a Catalog<'a>, transaction: &'a OpenTransaction) -> Result<Self> {
        let digest = wire::encode(&(&transaction.id, &transaction.changes))?;
        Ok(Self { catalog, transaction, digest, rounds: CommitRounds::default() })
    }

    /// Decides the commit. At `READ COMMITTED`, it tries again after others have rewritten the same files.
    async fn decide_in_rounds(&mut self, steps: &CommitSteps) -> Result<()> {
        loop {
            match Box::pin(self.decide(steps)).await {
                Err(error) if is_refusal(&error) && self.transaction.reads_committed => {
                    let with_ids = steps.contested.iter().map(|step| (step, self.id_of(step))).collect();
                    if !Box::pin(self.rounds.advance(self.catalog, with_ids)).await? {
                        return Err(error);
                    }
                }
                decided => return decided,
            }
        }
    }

    /// Checks all that can be checked, and then takes the steps that can fail in quick succession.
    async fn decide(&self, steps: &CommitSteps) -> Result<()> {
        let (creations, contested) = self.untaken(steps).await?;
        let (mut prepared, mut parts) = (Vec::new(), Vec::new());
        let is_provisional = |step: &Step| steps.provisional().iter().any(|it| std::ptr::eq(it, step));
        for step in &creations {
            prepared.push(self.prepare(step, is_provisional(step)).await?);
        }
        for step in &contested {
            parts.push(self.prepare(step, false).await?);
        }
        let has_none = steps.creations.is_empty() && steps.contested.is_empty();
        if !prepared.is_empty() || !parts.is_empty() || has_none && !self.catalog.planning.is_repeated() {
            for step in steps.rest.iter().chain(contested.iter().copied()).filter(|step| step.is_drop()) {
                self.check_unchanged(&step.folder).await?;
            }
        }
        let mut guard = KeyGuard::of_planner(self.catalog)?;
        for (step, prepared) in creations.iter().zip(&prepared).chain(contested.iter().zip(&parts)).collect::<Vec<_>>()
        {
            self.admit(&mut guard, step, prepared).await?;
        }
        guard.check_all().await?;
        let mut created = Vec::new();
        let are_several = steps.creations.len() + steps.contested.len() > 1;
        for (step, prepared) in creations.iter().zip(&prepared).chain(contested.iter().zip(&parts)).collect::<Vec<_>>()
        {
            if let PreparedStep::Commit(commit) = prepared
                && are_several
            {
                let (log, transaction) = (self.catalog.stored_log(&step.folder)?, &commit.transaction);
                log.check_conflicts(transaction, &*ReadPartitions::of_commit(commit)).await?;
                let is_new = matches!(step.action, StepAction::PutTable { replaces: false, .. });
                created.extend(
                    transaction.metadata.iter().filter(|_| is_new).map(|it| JointVersion::new(&log, &it.id, 0)),
                );
            }
        }
        for (step, prepared) in creations.into_iter().zip(prepared) {
            if let Some(deciding) = steps.deciding().filter(|_| is_provisional(step)) {
                let log = self.catalog.stored_log(&step.folder)?;
                log.mark_undecided(&self.id_of(step), &deciding.folder, self.evidence_of(deciding)?).await?;
            }
            self.take_checked(&guard, step, prepared).await?;
        }
        if parts.len() > 1 {
            return Box::pin(self.take_jointly(&guard, contested.into_iter().zip(parts).collect(), created)).await;
        }
        match (contested.first(), parts.pop()) {
            (Some(step), Some(PreparedStep::DropTable(table, retain_ms))) => {
                let drop = self.prepare_drop(step, &table, retain_ms).await?;
                table.log.commit_drop(&table.snapshot, &drop, true).await
            }
            (Some(step), Some(mut prepared)) => {
                if let PreparedStep::Commit(commit) = &mut prepared {
                    commit.transaction.created = created;
                }
                self.take_checked(&guard, step, prepared).await
            }
            _ => Ok(()),
        }
    }

    /// Adds the change of a step to the check of keys.
    async fn admit(&self, guard: &mut KeyGuard<'_>, step: &Step, prepared: &PreparedStep) -> Result<()> {
        let (log, commit) = match prepared {
            PreparedStep::Commit(commit) => (self.catalog.stored_log(&step.folder)?, commit),
            PreparedStep::RenameTable(table, Some(commit)) => (table.log.clone(), commit),
            _ => return Ok(()),
        };
        guard.admit(self.catalog, (&step.folder, &log), &commit.transaction).await
    }

    /// Tells readers how to see whether a step was taken.
    fn evidence_of(&self, step: &Step) -> Result<DecidingStep> {
        let id = self.id_of(step);
        Ok(match &step.action {
            StepAction::PutTable { .. } | StepAction::ChangeTable { .. } => {
                DecidingStep::Commit { id, first_version: self.first_version(&step.folder) }
            }
            StepAction::RenameTable { from } => DecidingStep::Commit { id, first_version: self.first_version(from) },
            StepAction::DropTable { table_id, .. } => DecidingStep::Drop { table_id: table_id.clone() },
            StepAction::PutView { .. } => DecidingStep::File { name: ViewDefinition::FILE.to_owned(), id },
            StepAction::KeepReplaced { .. }
            | StepAction::DropView { .. }
            | StepAction::CreateSchema
            | StepAction::DropSchema => return Err(Error::bug("a step that cannot conflict decides a commit")),
        })
    }

    async fn remove_marks(&self, steps: &CommitSteps) -> Result<()> {
        for step in steps.provisional() {
            self.catalog.stored_log(&step.folder)?.remove_mark(&self.id_of(step)).await?;
        }
        Ok(())
    }

    /// The first version of a table that the transaction has not read.
    fn first_version(&self, folder: &str) -> u64 {
        self.transaction.pins.get(folder).map_or(0, |pin| pin.version.saturating_add(1))
    }

    async fn take_jointly(
        &self,
        guard: &KeyGuard<'_>,
        steps: Vec<(&Step, PreparedStep)>,
        created: Vec<JointVersion>,
    ) -> Result<()> {
        let mut parts = Vec::new();
        for (step, prepared) in steps {
            let commit = match prepared {
                PreparedStep::Commit(commit) => *commit,
                PreparedStep::DropTable(table, retain_ms) => self.prepare_drop(step, &table, retain_ms).await?,
                _ => return Err(Error::bug("a rename is part of a commit to several tables")),
            };
            let (log, was_read) = (self.catalog.stored_log(&step.folder)?, ReadPartitions::of_commit(&commit));
            parts.push(JointPart { log, commit, was_read });
        }
        let id = uuid_of(&[&self.digest[..], &self.rounds.number.to_le_bytes()].concat());
        guard.commit_jointly((&id, &Uuid::new_v4().to_string()), parts, created).await
    }

    async fn prepare_drop(&self, step: &Step, table: &CatalogTable, retain_ms: u64) -> Result<PreparedCommit> {
        let drop =
            table.log.prepare_drop(&table.snapshot, &self.id_of(step), Some(retain_ms).filter(|ms| *ms > 0)).await?;
        if retain_ms > 0 {
            remind_of_purge(self.catalog, table.log.folder(), retain_ms).await;
        } else {
            table.log.purge_former_names().await?;
        }
        Ok(drop)
    }

    /// Deletes the former versions of the files of tables that the deciding steps have dropped with `PURGE`.
    async fn purge_dropped(&self, contested: &[Step]) -> Result<()> {
        for step in contested {
            // `is_taken` also deletes the files that an interrupted drop has left.
            if matches!(step.action, StepAction::DropTable { retain_ms: Some(0), .. }) && self.is_taken(step).await? {
                self.catalog.stored_log(&step.folder)?.purge_deleted_files().await?;
            }
        }
        Ok(())
    }

    async fn finish(&self, rest: &[Step]) -> Result<()> {
        for step in rest {
            if !self.is_taken(step).await? {
                self.take(step, self.prepare(step, false).await?).await?;
            }
        }
        Ok(())
    }

    /// The creations and the contested steps that are left.
    async fn untaken<'s>(&self, steps: &'s CommitSteps) -> Result<(Vec<&'s Step>, Vec<&'s Step>)> {
        let mut creations = Vec::new();
        for step in &steps.creations {
            creations.extend((!self.is_taken(step).await?).then_some(step));
        }
        // They are taken all or none. A table that is gone may have been dropped by another, and so proves less.
        let mut contested: Vec<&Step> = steps.contested.iter().collect();
        match contested.iter().find(|step| !step.is_drop()) {
            Some(step) if self.is_taken(step).await? => {
                for step in std::mem::take(&mut contested).into_iter().filter(|step| step.is_drop()).collect::<Vec<_>>()
                {
                    self.is_taken(step).await?;
                }
            }
            None if creations.is_empty() => {
                for step in std::mem::take(&mut contested) {
                    contested.extend((!self.is_taken(step).await?).then_some(step));
                }
            }
            Some(_) | None => {}
        }
        Ok((creations, contested))
    }

    /// Whether another attempt has decided the transaction, which this one has failed to do with `error`.
    async fn is_decided(&self, steps: &CommitSteps, error: &Error) -> Result<bool> {
        let (creations, contested) = self.untaken(steps).await?;
        let only_drops = !steps.contested.is_empty() && steps.contested.iter().all(Step::is_drop);
        let is_own_conflict =
            only_drops && matches!(error, Error::Conflict { .. }) && !self.catalog.planning.is_repeated();
        Ok(creations.is_empty() && contested.is_empty() && !is_own_conflict)
    }

    async fn is_taken(&self, step: &Step) -> Result<bool> {
        let (folder, id, store) = (&step.folder, self.id_of(step), self.catalog.store()?);
        let log = self.catalog.stored_log(folder)?;
        Ok(match &step.action {
            StepAction::PutTable { .. } | StepAction::ChangeTable { .. } => {
                log.find_commit_from(self.first_version(folder), &id).await?.is_some()
            }
            StepAction::RenameTable { from } => self.has_moved_with(from, &id).await?,
            StepAction::PutView { .. } => {
                ViewDefinition::read(store, folder).await?.is_some_and(|(view, _)| view.created_by == Some(id))
            }
            StepAction::DropTable { table_id, .. } => match self.latest(folder).await? {
                Some(table) => table.snapshot.metadata.id != *table_id,
                None => log.finish_drop().await.map(|_| true)?,
            },
            StepAction::DropView { etag } => {
                store.find(&ViewDefinition::file_name(folder)).await?.is_none_or(|file| file.etag != *etag)
            }
            StepAction::KeepReplaced { .. } | StepAction::CreateSchema | StepAction::DropSchema => false,
        })
    }

    /// Whether the transaction has moved the table of a folder, and the log has this commit.
    async fn has_moved_with(&self, from: &str, id: &str) -> Result<bool> {
        let Some(to) = new_name_of(&self.transaction.changes, from) else { return Ok(false) };
        // The look-up ends a rename that was interrupted.
        self.latest(from).await?;
        let Some(moved) = self.latest(to).await? else { return Ok(false) };
        Ok(moved.log.find_commit_from(self.first_version(from), id).await?.is_some())
    }

    async fn prepare(&self, step: &Step, awaits_decision: bool) -> Result<PreparedStep> {
        let (catalog, folder, id) = (self.catalog, &step.folder, self.id_of(step));
        let gone = || {
            let what = format!("what this transaction has made of {} is gone", TableName::of_folder(folder));
            Error::invalid(what, "it has ended already; say ROLLBACK, and begin again")
        };
        if self.transaction.changes.names.get(folder).is_some_and(|change| change.was.is_none())
            && self.is_name_in_use(folder).await?
            && !self.is_taken(step).await?
        {
            return Err(conflict(folder, "took the name"));
        }
        Ok(match &step.action {
            StepAction::PutTable { home, replaces } => {
                let Some(CatalogEntry::Table(source)) = catalog.entry_in_transaction(home).await? else {
                    return Err(gone());
                };
                if !replaces {
                    self.check_no_plain_files(folder, &source).await?;
                }
                let replaced = if *replaces { catalog.pinned_table(folder).await?.map(|it| it.snapshot) } else { None };
                let (log, replaced) = (catalog.stored_log(folder)?, replaced.as_deref());
                let operation = if *replaces { "REPLACE TABLE AS SELECT" } else { "CREATE TABLE AS SELECT" };
                let mut transaction = Transaction::new(id, operation, replaced, Isolation::Replaces);
                transaction.awaits_decision = awaits_decision;
                log.prepare_clone(&mut transaction, replaced, (&source.log, &source.snapshot)).await?;
                if let Some(old) = self.transaction.changes.names.get(home) {
                    transaction.record_former_names(&self.former_names(home, old).await?);
                }
                let rows = [("numInsertedRows", &transaction.restored), ("numDeletedRows", &transaction.removed)];
                let metrics = BTreeMap::from(rows.map(|(key, files)| (key.to_owned(), rows_in(files).unsigned_abs())));
                PreparedStep::Commit(Box::new(PreparedCommit { transaction, metrics, read_partitions: None }))
            }
            StepAction::ChangeTable { last } => {
                let (base, last) = self.rounds.changes_of(catalog, folder, last).await?.ok_or_else(gone)?;
                PreparedStep::Commit(self.join_pending(&base, &last, step).await?)
            }
            StepAction::PutView { home, replaces } => {
                let (view, _) = ViewDefinition::read(catalog.store()?, home).await?.ok_or_else(gone)?;
                let content = ViewDefinition { created_by: Some(id), awaits_decision, ..view }.to_bytes()?;
                if *replaces { PreparedStep::ReplaceView(content) } else { PreparedStep::CreateView(content) }
            }
            StepAction::RenameTable { from } => {
                catalog.planning.check_write(from)?;
                check_places(&TableName::of_folder(from), &TableName::of_folder(folder))?;
                check_unused(catalog, &TableName::of_folder(from)).await?;
                let read = self.transaction.pins.get(from).map(|pin| &pin.table_id);
                let table = self.latest(from).await?.filter(|table| Some(&table.snapshot.metadata.id) == read);
                let table = table.ok_or_else(|| conflict(from, "dropped or renamed the table"))?;
                let Some(last) = self.transaction.changes.entries.get(from) else {
                    return Ok(PreparedStep::RenameTable(table, None));
                };
                let base = catalog.pinned_table(from).await?.ok_or_else(gone)?;
                let changes = self.join_pending(&base, last, step).await?;
                base.log.check_conflicts(&changes.transaction, &|_| true).await?;
                PreparedStep::RenameTable(base, Some(changes))
            }
            StepAction::DropTable { retain_ms, .. } => {
                let table = catalog.pinned_table(folder).await?.ok_or_else(gone)?;
                let retain_ms =
                    retain_ms.map_or_else(|| own_retention_ms(&table, &TableName::of_folder(folder)), Ok)?;
                PreparedStep::DropTable(table, retain_ms)
            }
            StepAction::KeepReplaced { retain_ms } => {
                PreparedStep::KeepReplaced(catalog.pinned_table(folder).await?.ok_or_else(gone)?, *retain_ms)
            }
            StepAction::DropView { .. } => PreparedStep::Remove(ViewDefinition::file_name(folder)),
            StepAction::CreateSchema => PreparedStep::CreateSchema,
            StepAction::DropSchema => PreparedStep::Remove(format!("{folder}/{SCHEMA_FILE}")),
        })
    }

    /// Returns the former names of a stored table that is renamed by a copy. `old` is what becomes of its `folder`.
    async fn former_names(&self, folder: &str, old: &NameChange) -> Result<BTreeSet<FormerName>> {
        let (log, id) = (self.catalog.stored_log(folder)?, self.id_at(folder));
        let leftover = match old.now {
            Some((StoredKind::Table, _)) => Leftover::History(log.mark_history(&id).await?),
            _ => Leftover::Dropped(id),
        };
        let mut names = log.former_names().await?;
        names.insert(FormerName { folder: folder.to_owned(), leftover });
        Ok(names)
    }

    async fn join_pending(&self, base: &CatalogTable, last: &str, step: &Step) -> Result<Box<PreparedCommit>> {
        let reads_committed = self.transaction.reads_committed;
        let mut commit = base.log.join_pending(&base.snapshot, last, &self.id_of(step), reads_committed).await?;
        let has_searched =
            [base.log.folder(), &step.folder].iter().any(|name| self.transaction.searched.contains(*name));
        if has_searched {
            commit.read_partitions = None;
            if matches!(commit.transaction.isolation, Isolation::BlindAppend | Isolation::ReadsKeys) {
                commit.transaction.isolation = Isolation::ReadsTable;
            }
        }
        Ok(Box::new(commit))
    }

    async fn take(&self, step: &Step, prepared: PreparedStep) -> Result<()> {
        let mut guard = KeyGuard::of_planner(self.catalog)?;
        self.admit(&mut guard, step, &prepared).await?;
        self.take_checked(&guard, step, prepared).await
    }

    async fn take_checked(&self, guard: &KeyGuard<'_>, step: &Step, prepared: PreparedStep) -> Result<()> {
        let (folder, id, store) = (&step.folder, self.id_of(step), self.catalog.store()?);
        match prepared {
            PreparedStep::Commit(commit) => {
                let metrics: Vec<_> = commit.metrics.iter().map(|(key, count)| (key.as_str(), *count)).collect();
                let (log, was_read) = (self.catalog.stored_log(folder)?, ReadPartitions::of_commit(&commit));
                guard.commit((folder, &log), (&commit.transaction, &*was_read), &[], &metrics).await.map(drop)
            }
            PreparedStep::CreateView(content) => {
                match store.create(&ViewDefinition::file_name(folder), content).await? || self.is_taken(step).await? {
                    true => Ok(()),
                    false => Err(conflict(folder, "took the name")),
                }
            }
            PreparedStep::ReplaceView(content) => store.replace(&ViewDefinition::file_name(folder), content).await,
            PreparedStep::DropTable(table, retain_ms) => drop_table(self.catalog, &table, &id, retain_ms).await,
            PreparedStep::RenameTable(table, changes) => {
                let to = self.catalog.stored_log(folder)?;
                Box::pin(table.log.rename(&table.snapshot, &to, &id, changes.as_deref())).await.map(drop)
            }
            PreparedStep::KeepReplaced(table, retain_ms) => {
                Box::pin(table.log.keep_replaced(&table.snapshot, &id, retain_ms)).await?;
                remind_of_purge(self.catalog, folder, retain_ms).await;
                Ok(())
            }
            PreparedStep::CreateSchema => {
                store.create(&format!("{folder}/{SCHEMA_FILE}"), schema_definition(&id)).await.map(drop)
            }
            PreparedStep::Remove(name) => match store.find(&name).await? {
                Some(file) => store.remove(&file).await,
                None => Ok(()),
            },
        }
    }

    /// Removes what a step has created. A table goes to the trash, since somebody may have written to it.
    async fn undo(&self, step: &Step) -> Result<()> {
        let is_taken = self.is_taken(step).await?;
        let undoing = match (&step.action, self.latest(&step.folder).await?) {
            (StepAction::PutTable { .. }, Some(table)) if is_taken => {
                let retain_ms = own_retention_ms(&table, &TableName::of_folder(&step.folder))?;
                PreparedStep::DropTable(table, retain_ms)
            }
            (StepAction::PutTable { home, .. }, None) => {
                let Ok(Some(CatalogEntry::Table(source))) = self.catalog.entry_in_transaction(home).await else {
                    return Ok(());
                };
                return self.catalog.stored_log(&step.folder)?.abandon_clone((&source.log, &source.snapshot)).await;
            }
            (StepAction::RenameTable { from }, Some(table)) if is_taken => {
                let back = Step { folder: from.clone(), action: StepAction::RenameTable { from: step.folder.clone() } };
                return self.take(&back, PreparedStep::RenameTable(table, None)).await;
            }
            (StepAction::PutView { .. }, _) if is_taken => {
                PreparedStep::Remove(ViewDefinition::file_name(&step.folder))
            }
            _ => return Ok(()),
        };
        self.take(step, undoing).await
    }

    /// Fails if a table that is to be dropped has rows that the transaction has not seen.
    async fn check_unchanged(&self, folder: &str) -> Result<()> {
        match (self.latest(folder).await?, self.transaction.pins.get(folder)) {
            (Some(table), Some(pin)) if table.snapshot.version != pin.version => {
                // The intents of a commit that was rolled back change nothing.
                let read = self.catalog.pinned_table(folder).await?.map(|it| it.snapshot);
                let is_same =
                    read.is_some_and(|it| it.files == table.snapshot.files && it.metadata == table.snapshot.metadata);
                if is_same { Ok(()) } else { Err(conflict(folder, "changed the table")) }
            }
            _ => Ok(()),
        }
    }

    /// Fails if files have come into the folder of a new table: it would hide them, and its VACUUM delete them.
    async fn check_no_plain_files(&self, folder: &str, source: &CatalogTable) -> Result<()> {
        if !Catalog::new(self.catalog.planner, self.catalog.planning).has_plain_files(folder).await? {
            return Ok(());
        }
        // An earlier attempt may have brought files that another engine has named.
        let own: BTreeSet<_> = source.snapshot.files.iter().map(|file| file.path.rsplit('/').next()).collect();
        let found = self.catalog.planning.resolve(folder.to_owned()).await?;
        match found.iter().any(|file| own.contains(&file.name.rsplit('/').next())) {
            true => Ok(()),
            false => Err(conflict(folder, "put files under the name")),
        }
    }

    /// An undecided name counts too, whichever commit has created it.
    async fn is_name_in_use(&self, folder: &str) -> Result<bool> {
        Ok(Catalog::new(self.catalog.planner, self.catalog.planning).live(folder).await?.is_some()
            || self.latest(folder).await?.is_some()
            || !is_remote_url(folder) && ViewDefinition::read(self.catalog.store()?, folder).await?.is_some())
    }

    async fn latest(&self, folder: &str) -> Result<Option<CatalogTable>> {
        let log = self.catalog.stored_log(folder)?;
        Ok(log
            .latest_even_undecided(&self.catalog.planner.delta_snapshots)
            .await?
            .map(|snapshot| CatalogTable { log, snapshot }))
    }

    fn id_of(&self, step: &Step) -> String {
        self.id_at(&step.folder)
    }

    fn id_at(&self, folder: &str) -> String {
        uuid_of(&[&self.digest, folder.as_bytes()].concat())
    }
}

fn conflict(folder: &str, what: &str) -> Error {
    let found = format!("conflict with a concurrent write that {what}; this transaction changed nothing");
    Error::conflict(folder, found)
}
