//! Turns what a transaction has changed into the steps of its commit. It asks no store.

use shoal_sql::{NameChange, PendingChanges, Session, StoredKind};
use shoal_types::is_remote_url;

use crate::catalog::scratch::is_in_scratch;

/// The steps of a commit, in their order.
#[derive(Default)]
pub(super) struct CommitSteps {
    /// They fail if a name was taken meanwhile, and can be undone.
    pub creations: Vec<Step>,
    /// They may conflict, and cannot be undone. So they are taken as one, which decides the transaction.
    pub contested: Vec<Step>,
    /// Why several steps cannot be taken as one.
    pub obstacle: Option<&'static str>,
    /// They cannot conflict.
    pub rest: Vec<Step>,
}

pub(super) struct Step {
    pub folder: String,
    pub action: StepAction,
}

pub(super) enum StepAction {
    /// Creates or replaces a table, with the contents of the one in `home`.
    PutTable {
        home: String,
        replaces: bool,
    },
    PutView {
        home: String,
        replaces: bool,
    },
    /// Commits the pending entries up to `last`.
    ChangeTable {
        last: String,
    },
    /// Moves a table here, with its history.
    RenameTable {
        from: String,
    },
    DropTable {
        table_id: String,
        retain_ms: Option<u64>,
    },
    /// Keeps a copy of a table that was dropped with a retention, and whose name has a new one.
    KeepReplaced {
        retain_ms: u64,
    },
    DropView {
        etag: String,
    },
    CreateSchema,
    DropSchema,
}

impl Step {
    pub(super) fn is_drop(&self) -> bool {
        matches!(self.action, StepAction::DropTable { .. })
    }
}

/// Returns where a stored table is moved: its new name has had no table, and its old one gets none.
pub(super) fn new_name_of<'a>(changes: &'a PendingChanges, folder: &str) -> Option<&'a String> {
    let is_table = |it: &Option<(StoredKind, String)>| matches!(it, Some((StoredKind::Table, _)));
    changes.names.get(folder).filter(|old| is_table(&old.was) && !is_table(&old.now))?;
    let takes_it = |new: &NameChange| !is_table(&new.was) && new.now.as_ref().is_some_and(|(_, home)| home == folder);
    changes.names.iter().find(|(_, new)| takes_it(new)).map(|(name, _)| name)
}

impl CommitSteps {
    pub(super) fn of(session: &Session) -> Self {
        let mut steps = Self::default();
        let Some(changes) = session.transaction.as_ref().map(|it| &it.changes) else { return steps };
        for (home, last) in changes.entries.iter().filter(|(home, _)| !changes.names.contains_key(*home)) {
            let step = Step { folder: home.clone(), action: StepAction::ChangeTable { last: last.clone() } };
            if !is_in_scratch(home) {
                steps.contested.push(step);
            } else if session.temporary.values().any(|temporary| temporary == home) {
                steps.rest.push(step);
            }
        }
        for (folder, change) in &changes.names {
            let mut change = change.clone();
            if new_name_of(changes, folder).is_some() {
                change.was = None;
            }
            if let Some((_, from)) = change.now.take_if(|(_, home)| new_name_of(changes, home) == Some(folder)) {
                steps.add_rename(changes, from, folder);
            }
            steps.add_name(folder, change);
        }
        for (schema, is_created) in &changes.schemas {
            let action = if *is_created { StepAction::CreateSchema } else { StepAction::DropSchema };
            steps.rest.push(Step { folder: schema.clone(), action });
        }
        // A rename also frees a name, which no mark guards. So it comes last, where it may be the deciding step.
        steps.creations.sort_by_key(|step| matches!(step.action, StepAction::RenameTable { .. }));
        steps.obstacle = steps.find_obstacle();
        // A drop that comes last takes along the rows that have come since the transaction was decided.
        let are_local = !steps.rest.iter().any(|step| step.is_drop() && is_remote_url(&step.folder));
        let drops = steps.rest.iter().filter(|step| step.is_drop()).count();
        if steps.obstacle.is_none() && are_local || steps.contested.is_empty() && drops == 1 {
            steps.contested.extend(steps.rest.extract_if(.., |step| step.is_drop()));
        }
        steps
    }

    /// Returns the step that shows whether the transaction is decided.
    pub(super) fn deciding(&self) -> Option<&Step> {
        self.contested.iter().find(|step| !step.is_drop()).or(self.contested.first()).or(self.creations.last())
    }

    /// Returns the creations that precede the decision. Their names have a mark until then.
    pub(super) fn provisional(&self) -> &[Step] {
        &self.creations[..self.creations.len().saturating_sub(usize::from(self.contested.is_empty()))]
    }

    fn find_obstacle(&self) -> Option<&'static str> {
        if self.contested.iter().any(|step| matches!(step.action, StepAction::RenameTable { .. })) {
            Some("if it also renames that")
        } else {
            self.contested.iter().any(|step| is_remote_url(&step.folder)).then_some("if that is at a URL")
        }
    }

    /// A table's pending entries are committed by its rename, which then cannot be undone.
    fn add_rename(&mut self, changes: &PendingChanges, from: String, to: &str) {
        let list = if changes.entries.contains_key(&from) { &mut self.contested } else { &mut self.creations };
        list.push(Step { folder: to.to_owned(), action: StepAction::RenameTable { from } });
    }

    /// A table hides a view in its folder. So a name that changes its kind is never missing.
    fn add_name(&mut self, folder: &str, NameChange { was, now, retain_ms }: NameChange) {
        let step = |action| Step { folder: folder.to_owned(), action };
        let replaces = was.as_ref().map(|it| it.0) == now.as_ref().map(|it| it.0);
        match now {
            Some((StoredKind::Table, home)) => {
                let list = if replaces { &mut self.contested } else { &mut self.creations };
                list.push(step(StepAction::PutTable { home, replaces }));
                let retain_ms = retain_ms.filter(|ms| replaces && *ms > 0);
                self.rest.extend(retain_ms.map(|retain_ms| step(StepAction::KeepReplaced { retain_ms })));
            }
            Some((StoredKind::View, home)) => {
                let list = if replaces { &mut self.rest } else { &mut self.creations };
                list.push(step(StepAction::PutView { home, replaces }));
            }
            None => {}
        }
        self.rest.extend(was.filter(|_| !replaces).map(|was| match was {
            (StoredKind::Table, table_id) => step(StepAction::DropTable { table_id, retain_ms }),
            (StoredKind::View, etag) => step(StepAction::DropView { etag }),
        }));
    }
}
