//! Performs what is no query: writes, views, settings, checkpoints and the catalogue.

use std::sync::Arc;

use shoal_spark_plan::{Command, CreateView, Plan, RelationId, RelationKind};
use shoal_types::{RequestId, Result};
use uuid::Uuid;

use crate::answer::LocalTable;
use crate::cache::CacheUse;
use crate::catalog::{self, CatalogListing, RequestForm};
use crate::runner::PlanRunner;
use crate::session::{GLOBAL_DATABASE, TemporaryView, ViewName};

/// What a command answers.
pub(crate) enum CommandOutcome {
    Done,
    Rows(LocalTable),
    /// The id of a checkpoint.
    Checkpoint(String),
}

/// A command's place in its session.
#[derive(Clone, Copy)]
pub(crate) struct CommandOrigin {
    /// The same each time that the client sends the request.
    pub request_id: RequestId,
    pub is_sql: bool,
}

impl PlanRunner {
    pub(crate) async fn perform(&self, plan: Plan, command: Command, origin: CommandOrigin) -> Result<CommandOutcome> {
        let session = &self.session;
        match command {
            Command::Write { input, write } => {
                return Box::pin(self.write_rows(plan, input, write, origin.request_id)).await;
            }
            Command::Table { table, command } => {
                return Box::pin(self.table_command(plan, (table, command), origin.request_id))
                    .await
                    .map(CommandOutcome::Rows);
            }
            Command::CreateView(view) => self.create_view(plan, view, origin.is_sql).await?,
            Command::CreateTable(table) => {
                Box::pin(self.create_table(table, origin.request_id)).await?;
                return Ok(CommandOutcome::Rows(LocalTable::default()));
            }
            Command::Catalog(operation) => {
                return self.catalog(operation, RequestForm::Method, origin.request_id).await.map(CommandOutcome::Rows);
            }
            Command::CatalogStatement(operation) => {
                return self
                    .catalog(operation, RequestForm::Statement, origin.request_id)
                    .await
                    .map(CommandOutcome::Rows);
            }
            Command::Set { key, value } => return self.set(key, value).map(CommandOutcome::Rows),
            Command::Reset { key: Some(key) } => session.state().config.unset(&key),
            Command::Reset { key: None } => session.reset_settings(),
            Command::Explain { input } => {
                let text = self.explain(&self.query(plan, input, None).await?).await?;
                return CatalogListing::of_one_row().text("plan", [text]).table().map(CommandOutcome::Rows);
            }
            Command::Describe { input } => {
                let fields = self.fields(&self.query(plan, input, None).await?).await?;
                return catalog::describe(&fields, &[]).map(CommandOutcome::Rows);
            }
            Command::RegisterFunction(function) => {
                let (name, bytes) = (function.name.to_lowercase(), function.name.len() + function.command.len());
                let function = session.hold(*function, bytes)?;
                session.state().functions.insert(name, function);
            }
            Command::Cache { name, view, is_lazy } => {
                if let Some(view) = view {
                    self.create_view(plan, view, true).await?;
                }
                self.cache_table(&name, is_lazy).await?;
            }
            Command::Checkpoint { input } => return self.checkpoint(plan, input).await.map(CommandOutcome::Checkpoint),
            Command::RemoveCheckpoint { id } => drop(session.state().checkpoints.remove(&id)),
        }
        Ok(CommandOutcome::Done)
    }

    async fn create_view(&self, mut plan: Plan, view: CreateView, is_sql: bool) -> Result<()> {
        let CreateView { input: root, name, is_global, replaces } = view;
        // Another request may have stored the session between this change and its answer.
        let stamp = self.command.map(|command| command.stamp());
        if stamp.is_some_and(|stamp| self.session.has_stamped_view(&ViewName::new(&name, is_global), stamp)) {
            return Ok(());
        }
        self.session.qualify_tables(&mut plan, &self.session.settings().database);
        let late_plan = is_sql.then(|| plan.clone());
        let query = self.query(plan, root, None).await?;
        self.fields(&query).await?;
        let plan = Arc::new(late_plan.unwrap_or_else(|| query.plan.clone()));
        let written: Vec<_> = is_global.then(|| GLOBAL_DATABASE.to_owned()).into_iter().chain([name.clone()]).collect();
        self.session.operations.streams.batch_views.claim(&ViewName::new(&name, is_global), &query.plan).await?;
        let cache = self.cache_of_view(&written).await;
        self.session.add_stamped_view(
            ViewName::new(&name, is_global),
            TemporaryView { plan, root, is_late: is_sql },
            &query,
            replaces,
            stamp,
        )?;
        self.release_cache_of_view(&written, cache).await;
        Ok(())
    }

    fn set(&self, key: Option<String>, value: Option<String>) -> Result<LocalTable> {
        if let (Some(key), Some(value)) = (&key, &value) {
            self.session.configure(key, value)?;
        }
        let config = &self.session.state().config;
        let (keys, values): (Vec<_>, Vec<_>) = match &key {
            Some(key) => (vec![key.as_str()], vec![config.get(key).unwrap_or("<undefined>")]),
            None => config.all_given().unzip(),
        };
        CatalogListing::of(keys.len()).text("key", keys).text("value", values).table()
    }

    /// Runs a plan, and keeps its rows.
    async fn checkpoint(&self, plan: Plan, input: RelationId) -> Result<String> {
        let kept = self.keep(self.query(plan, input, None).await?, CacheUse::Fill).await?;
        let held = self.session.hold(RelationKind::Kept(kept.renumbered(|_| None)), 0)?;
        let id = Uuid::new_v4().to_string();
        self.session.state().checkpoints.insert(id.clone(), held);
        Ok(id)
    }
}
