//! Temporary views, and how a plan is bound to the things of its session.

use std::collections::BTreeMap;
use std::sync::Arc;

use shoal_spark_plan::{Plan, Query, RelationId, RelationKind, ViewSettings, spark_error, unsupported, with_stack};
use shoal_spark_resolver::with_view_settings;
use shoal_types::{Error, Result};

use super::{ChargedValue, Session};

pub(crate) const GLOBAL_DATABASE: &str = "global_temp";

/// Views nest at most this deep, as in Spark.
const NESTING_MAX: usize = 100;

pub(super) type TemporaryViews = BTreeMap<String, ChargedValue<TemporaryView>>;

/// The name of a temporary view. Capitals do not matter.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ViewName {
    key: String,
    is_global: bool,
}

#[derive(Clone)]
pub(crate) struct TemporaryView {
    pub plan: Arc<Plan>,
    pub root: RelationId,
    /// Whether its plan is bound at each use. A view of SQL follows the views that it names; a DataFrame does not.
    pub is_late: bool,
}

impl ViewName {
    pub(crate) fn new(name: &str, is_global: bool) -> Self {
        Self { key: name.to_lowercase(), is_global }
    }

    /// Returns the view that a table's name could stand for.
    pub(crate) fn of(name: &[String]) -> Option<Self> {
        match name {
            [name] => Some(Self::new(name, false)),
            [database, name] if database.eq_ignore_ascii_case(GLOBAL_DATABASE) => Some(Self::new(name, true)),
            _ => None,
        }
    }
}

impl Session {
    fn view(&self, name: &ViewName) -> Option<TemporaryView> {
        self.with_views(name.is_global, |views| views.get(&name.key).map(|view| TemporaryView::clone(view)))
    }

    pub(crate) fn view_names(&self, is_global: bool) -> Vec<String> {
        self.with_views(is_global, |views| views.keys().cloned().collect())
    }

    /// Whether a table's name stands for a temporary view.
    pub(crate) fn is_view(&self, name: &[String]) -> bool {
        ViewName::of(name).and_then(|name| self.view(&name)).is_some()
    }

    /// Returns whether there was such a view.
    pub(crate) fn drop_view(&self, name: &ViewName) -> bool {
        let dropped = self.with_views(name.is_global, |views| views.remove(&name.key));
        let was_there = dropped.is_some();
        self.state().first_views.retire(dropped);
        was_there
    }

    /// Adds a view, whose bound plan is `query`.
    pub(crate) fn add_view(&self, name: ViewName, view: TemporaryView, query: &Query, replaces: bool) -> Result<()> {
        self.add_stamped_view(name, view, query, replaces, None)
    }

    pub(crate) fn has_stamped_view(&self, name: &ViewName, stamp: u64) -> bool {
        self.with_views(name.is_global, |views| views.get(&name.key).is_some_and(|view| view.stamp == stamp))
    }

    /// By the stamp, a repeated command knows the view that it has made.
    pub(crate) fn add_stamped_view(
        &self,
        name: ViewName,
        mut view: TemporaryView,
        query: &Query,
        replaces: bool,
        stamp: Option<u64>,
    ) -> Result<()> {
        if view.is_late {
            ViewBinder { session: self, bound: BTreeMap::new(), open: vec![name.clone()] }
                .bind(&mut (*view.plan).clone())?;
        }
        if nesting(&query.plan) >= NESTING_MAX {
            return Err(nested_too_deep());
        }
        view.root = with_view_settings(&ViewSettings::of(&query.settings), view.root, Arc::make_mut(&mut view.plan))?;
        let mut view = self.hold(view, query.to_source()?.bytes.len())?;
        view.stamp = stamp.unwrap_or(view.stamp);
        let replaced = self.with_views(name.is_global, |views| {
            if !replaces && views.contains_key(&name.key) {
                let message = format!("Cannot create the temporary view `{}` because it already exists.", name.key);
                return Err(spark_error("TEMP_TABLE_OR_VIEW_ALREADY_EXISTS", message));
            }
            Ok(views.insert(name.key, view))
        })?;
        self.state().first_views.retire(replaced);
        Ok(())
    }

    /// Puts the session's views, uploads and checkpoints into a plan, which then stands by itself.
    pub(crate) fn bind(&self, plan: &mut Plan) -> Result<()> {
        ViewBinder { session: self, bound: BTreeMap::new(), open: Vec::new() }.bind(plan)?;
        plan.all_relations().map(drop)
    }

    /// A view keeps its tables when the current database changes.
    pub(crate) fn qualify_tables(&self, plan: &mut Plan, database: &str) {
        let tables = plan.relations().filter(|(_, it)| matches!(it.kind, RelationKind::Table { .. }));
        let former = |(id, _)| Some((id, self.former_database(plan.client_id_of(id)?)?));
        let former: BTreeMap<_, _> = tables.filter_map(former).collect();
        for (id, relation) in plan.relations_mut() {
            if let RelationKind::Table { name, .. } = &mut relation.kind
                && name.len() == 1
                && !self.is_view(name)
            {
                name.insert(0, former.get(&id).map_or(database, String::as_str).into());
            }
        }
    }

    fn with_views<T>(&self, is_global: bool, use_them: impl FnOnce(&mut TemporaryViews) -> T) -> T {
        if is_global { use_them(&mut self.global_views.lock()) } else { use_them(&mut self.state().views) }
    }
}

struct ViewBinder<'a> {
    session: &'a Session,
    /// Each late view is bound once, however often it is named. The address of its plan tells it from its namesakes.
    bound: BTreeMap<(ViewName, usize), Arc<Plan>>,
    /// The views that are being bound.
    open: Vec<ViewName>,
}

impl ViewBinder<'_> {
    fn bind(&mut self, plan: &mut Plan) -> Result<()> {
        let tables =
            plan.relations().filter(|(_, it)| matches!(it.kind, RelationKind::Table { .. }) && self.open.is_empty());
        let frames: BTreeMap<_, _> = tables.filter_map(|(id, _)| Some((id, plan.client_id_of(id)?))).collect();
        for (id, relation) in plan.relations_mut() {
            relation.kind = match &relation.kind {
                RelationKind::Table { name, options } => match self.view(name, frames.get(&id).copied())? {
                    Some(_) if !options.is_empty() => return Err(unsupported("options for a temporary view", "")),
                    Some(view) => view,
                    None => match frames
                        .get(&id)
                        .filter(|_| name.len() == 1)
                        .and_then(|it| self.session.former_database(*it))
                    {
                        Some(database) => {
                            RelationKind::Table { name: [&[database], &name[..]].concat(), options: options.clone() }
                        }
                        None => continue,
                    },
                },
                RelationKind::Repartition { input, partitions: None, by } => {
                    let partitions = self.session.state().config.fixed_shuffle_partitions();
                    RelationKind::Repartition { input: *input, partitions, by: by.clone() }
                }
                RelationKind::Uploaded { data_hashes, schema_hash } => {
                    self.session.uploaded(data_hashes, schema_hash.as_deref())?
                }
                RelationKind::Checkpointed { id } => match self.session.state().checkpoints.get(id) {
                    Some(rows) => RelationKind::clone(rows),
                    None => return Err(Error::invalid("this session has no such checkpoint", "make it again")),
                },
                _ => continue,
            };
        }
        Ok(())
    }

    /// `frame` is the client's id of the DataFrame that names it.
    fn view(&mut self, written: &[String], frame: Option<i64>) -> Result<Option<RelationKind>> {
        let Some(name) = ViewName::of(written) else { return Ok(None) };
        if self.open.contains(&name) {
            return Err(spark_error("RECURSIVE_VIEW", format_args!("The view `{}` would read itself.", name.key)));
        }
        let view = match (frame, self.session.view(&name)) {
            (Some(frame), present) => self.session.view_for(frame, &written.join("."), present)?,
            (None, present) => present,
        };
        let Some(TemporaryView { mut plan, root, is_late }) = view else { return Ok(None) };
        let version = (name.clone(), Arc::as_ptr(&plan).addr());
        if let Some(bound) = self.bound.get(&version) {
            plan = bound.clone();
        } else if is_late {
            if self.open.len() >= NESTING_MAX {
                return Err(nested_too_deep());
            }
            self.open.push(name);
            with_stack(|| self.bind(Arc::make_mut(&mut plan)))?;
            self.open.pop();
            self.bound.insert(version, plan.clone());
        }
        Ok(Some(RelationKind::View { name: written.to_vec(), plan, root }))
    }
}

/// Call it on plans of bounded size only: it visits a view as often as it is named.
fn nesting(plan: &Plan) -> usize {
    let below = plan.relations().filter_map(|(_, relation)| match &relation.kind {
        RelationKind::View { plan, .. } => Some(1 + nesting(plan)),
        _ => None,
    });
    below.max().unwrap_or(0)
}

fn nested_too_deep() -> Error {
    let what = format!("[VIEW_EXCEED_MAX_NESTED_DEPTH] Temporary views nest more than {NESTING_MAX} deep.");
    Error::invalid(what, "write an intermediate result to a table, or use localCheckpoint()")
}
