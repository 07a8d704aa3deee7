//! Puts cached rows in the place of their plans, and fills the caches that are empty.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use shoal_runtime::DescriptionDetail;
use shoal_spark_plan::{KeptRelation, Plan, Query, RelationId, RelationKind, ViewSettings, error_class, with_stack};
use shoal_spark_resolver::view_settings;
use shoal_types::{Error, Result};
use tokio::task::JoinSet;

use super::keep::has_expired;
use super::{CachedRows, Fingerprint, PlanShape};
use crate::exception::message;
use crate::runner::PlanRunner;

/// What a request does with the session's caches.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CacheUse {
    Ignore,
    /// It reads those that are filled.
    Read,
    Fill,
    /// Like `Fill`, while this one is being filled.
    FillBelow(Fingerprint),
}

/// One pass over a plan, from its root down to the first caches.
struct Substitution<'a> {
    caches: &'a BTreeMap<Fingerprint, CachedRows>,
    fills: bool,
    /// A write may use relations that the root does not.
    is_write: bool,
    /// Each cache that is read, with the top of its branch: the last step before a join, a union or the end.
    used: Vec<(Fingerprint, RelationId)>,
    empty: Vec<EmptyCache>,
}

struct EmptyCache {
    key: Fingerprint,
    plan: Plan,
    root: RelationId,
    /// Those of the view that it lies in.
    settings: Option<ViewSettings>,
    /// The number that each DataFrame of the plan has in the cache.
    numbers: BTreeMap<i64, i64>,
}

impl PlanRunner {
    /// Returns the query as the engine gets it: with cached rows, and with the files that its DataFrames have listed.
    pub(crate) async fn with_kept_inputs<'q>(&self, query: &'q Query, caching: CacheUse) -> Result<Cow<'q, Query>> {
        let (listings, mut caches) = (self.listings_of(query).await?, self.usable_caches(caching));
        if caches.is_empty() {
            return Ok(listings.applied_to(Cow::Borrowed(query)));
        }
        let shape = self.shape_of(query, &listings, &self.session.cached_places()).await?;
        let (fills, is_write, mut first_failed) = (caching != CacheUse::Read, query.write.is_some(), None);
        loop {
            let (mut changed, used, empty) = (query.clone(), Vec::new(), Vec::new());
            let mut pass = Substitution { caches: &caches, fills, is_write, used, empty };
            changed.plan = pass.apply(&query.plan, query.root, &shape);
            let Substitution { used, empty, .. } = pass;
            if !empty.is_empty() {
                for cache in empty {
                    caches[&cache.key].get_or_try_init(|| self.fill(cache, query)).await?;
                }
                continue;
            }
            let changed = listings.applied_to(Cow::Owned(changed));
            if used.is_empty() && first_failed.is_none() || self.is_resolved(&changed).await {
                return Ok(changed);
            }
            // A filter or a sort may name a column that a cached step has dropped. Spark then reads past that cache too.
            if used.is_empty() {
                return Ok(first_failed.unwrap_or(changed));
            }
            let passed = self.caches_in_the_way(&changed, &used).await;
            caches.retain(|key, _| !passed.contains(key));
            first_failed.get_or_insert(changed);
        }
    }

    /// Returns the caches whose branches cannot be resolved, or all if the fault lies above these.
    async fn caches_in_the_way(&self, query: &Query, used: &[(Fingerprint, RelationId)]) -> Vec<Fingerprint> {
        let mut faulty = BTreeSet::new();
        for root in used.iter().map(|(_, top)| *top).collect::<BTreeSet<_>>() {
            if used.len() > 1 && !self.is_resolved(&Query { root, write: None, ..query.clone() }).await {
                faulty.insert(root);
            }
        }
        used.iter().filter(|(_, top)| faulty.is_empty() || faulty.contains(top)).map(|(key, _)| *key).collect()
    }

    fn usable_caches(&self, caching: CacheUse) -> BTreeMap<Fingerprint, CachedRows> {
        let mut usable = BTreeMap::new();
        for (key, entry) in &mut self.session.state().caches {
            if entry.rows.get().is_some_and(has_expired) {
                entry.rows = Arc::default();
            }
            if caching != CacheUse::Ignore && caching != CacheUse::FillBelow(*key) {
                usable.insert(*key, Arc::clone(&entry.rows));
            }
        }
        usable
    }

    /// Other failures than those of Spark's analysis are no reason to compute cached rows again.
    async fn is_resolved(&self, query: &Query) -> bool {
        let described = self.describe_as_it_is(query, DescriptionDetail::Columns).await;
        !described.is_err_and(|error| error_class(&message(&error)).is_some())
    }

    /// It runs as a task of its own, since a loop may have stacked hundreds of empty caches.
    fn fill(
        &self,
        EmptyCache { key, plan, root, settings, numbers }: EmptyCache,
        user: &Query,
    ) -> BoxFuture<'static, Result<KeptRelation>> {
        let title = format!("cache for {}", user.title.trim_start_matches("cache for "));
        let settings = settings.map_or_else(|| user.settings.clone(), |own| own.apply_to(&user.settings));
        let query = Query { plan, root, settings, write: None, title };
        let (runner, mut task) = (self.clone(), JoinSet::new());
        task.spawn(async move { runner.keep(query, CacheUse::FillBelow(key)).await });
        async move {
            let kept =
                task.join_next().await.and_then(Result::ok).ok_or_else(|| Error::bug("filling a cache broke off"))?;
            Ok(kept?.renumbered(|plan_id| numbers.get(&plan_id).copied()))
        }
        .boxed()
    }
}

impl Substitution<'_> {
    /// Steps that nothing uses any more become empty, so that their tables are not opened.
    fn apply(&mut self, plan: &Plan, root: RelationId, shape: &PlanShape) -> Plan {
        let (mut pending, mut reached, mut replaced) = (vec![(root, root)], BTreeSet::from([root]), BTreeMap::new());
        while let Some((id, top)) = pending.pop() {
            let (inputs, used_before) = (&shape.0[&id].inputs, self.used.len());
            if let Some(kind) = self.replacement(plan, id, shape) {
                replaced.insert(id, kind);
                self.used[used_before..].iter_mut().for_each(|(_, branch)| *branch = top);
                continue;
            }
            let unseen = inputs.iter().filter(|input| reached.insert(**input));
            pending.extend(unseen.map(|input| (*input, if inputs.len() == 1 { top } else { *input })));
        }
        let mut changed = plan.clone();
        for (id, relation) in changed.relations_mut() {
            let is_unused = !reached.contains(&id) && (!self.is_write || shape.0.contains_key(&id));
            if let Some(kind) = replaced.remove(&id).or(is_unused.then_some(RelationKind::OneRow)) {
                relation.kind = kind;
            }
        }
        changed
    }

    fn replacement(&mut self, plan: &Plan, id: RelationId, shape: &PlanShape) -> Option<RelationKind> {
        if let RelationKind::View { name, plan, root } = &plan[id].kind {
            let (outside, settings) = (self.empty.len(), view_settings(&plan[*root].kind));
            let plan = Arc::new(with_stack(|| self.apply(plan, *root, &shape.0[&id].view)));
            for cache in self.empty[outside..].iter_mut().filter(|cache| cache.settings.is_none()) {
                cache.settings.clone_from(&settings);
            }
            return Some(RelationKind::View { name: name.clone(), plan, root: *root });
        }
        let key = shape.0[&id].fingerprint;
        let rows = self.caches.get(&key).filter(|rows| self.fills || rows.initialized())?;
        let plan_ids: Vec<_> = shape.below(id).map(|below| plan[below].plan_id).collect();
        let Some(kept) = rows.get() else {
            let numbers = plan_ids.into_iter().zip(0..).filter_map(|(plan_id, at)| Some((plan_id?, at))).collect();
            let (mut plan, needed) = (plan.clone(), shape.below(id).chain([id]).collect::<BTreeSet<_>>());
            plan.relations_mut()
                .filter(|(at, _)| !needed.contains(at))
                .for_each(|(_, it)| it.kind = RelationKind::OneRow);
            self.empty.push(EmptyCache { key, plan, root: id, settings: None, numbers });
            return Some(RelationKind::OneRow);
        };
        self.used.push((key, id));
        Some(RelationKind::Kept(kept.clone().renumbered(|at| *plan_ids.get(at as usize)?)))
    }
}
