//! Fingerprints of relations, by which a cached plan is found inside a later one.
//!
//! A fingerprint depends on the steps of a relation, and not on the ids that they have in one request.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use shoal_spark_plan::{DRAWS, Expression, Plan, RelationId, RelationKind, Settings, with_stack};
use shoal_spark_resolver::view_settings;
use shoal_types::Result;

use super::CacheOrigins;
use crate::listings::Listings;

pub(crate) type Fingerprint = [u8; 32];

/// These hints change neither rows nor partitions.
const JOIN_HINTS: [&str; 4] = ["broadcast", "merge", "shuffle_hash", "shuffle_replicate_nl"];

/// What a fingerprint depends on, beside a plan and its settings.
pub(crate) struct SessionFacts<'a> {
    pub listings: &'a Listings,
    pub origins: CacheOrigins,
}

/// The relations that the root of a plan depends on.
#[derive(Default)]
pub(crate) struct PlanShape(pub(super) BTreeMap<RelationId, RelationShape>);

#[derive(Default)]
pub(super) struct RelationShape {
    pub fingerprint: Fingerprint,
    /// With the relations of its subqueries.
    pub inputs: Vec<RelationId>,
    /// The shape of its own plan, if it is a view.
    pub view: PlanShape,
}

impl PlanShape {
    pub(crate) fn of(plan: &Plan, root: RelationId, settings: &Settings, facts: &SessionFacts<'_>) -> Result<Self> {
        let mut shape = Self::default();
        shape.add(plan, root, settings, facts)?;
        Ok(shape)
    }

    /// Returns the fingerprint of the first step below `id` that does more than name its rows.
    pub(crate) fn of_rows(&self, plan: &Plan, mut id: RelationId) -> Fingerprint {
        loop {
            match &plan[id].kind {
                RelationKind::Same { input } | RelationKind::Alias { input, .. } => id = *input,
                kind @ RelationKind::Hint { input, .. } if view_settings(kind).is_some() => id = *input,
                RelationKind::Hint { input, name, .. } if JOIN_HINTS.contains(&name.to_lowercase().as_str()) => {
                    id = *input
                }
                RelationKind::View { plan, root, .. } => return self.0[&id].view.of_rows(plan, *root),
                _ => return self.0[&id].fingerprint,
            }
        }
    }

    /// Returns the relations that one depends on, the nearest first. Equal plans have them in the same order.
    pub(super) fn below(&self, id: RelationId) -> impl Iterator<Item = RelationId> {
        let (mut pending, mut seen) = (VecDeque::from([id]), BTreeSet::new());
        let next = move || {
            let id = pending.pop_front()?;
            pending.extend(self.0[&id].inputs.iter().filter(|input| seen.insert(**input)));
            Some(id)
        };
        std::iter::from_fn(next).skip(1)
    }

    fn add(
        &mut self,
        plan: &Plan,
        id: RelationId,
        settings: &Settings,
        facts: &SessionFacts<'_>,
    ) -> Result<Fingerprint> {
        if let Some(known) = self.0.get(&id) {
            return Ok(known.fingerprint);
        }
        let (mut kind, mut hasher, mut view) = (plan[id].kind.clone(), blake3::Hasher::new(), Self::default());
        let mut inputs: Vec<_> = kind.inputs_mut().into_iter().map(std::mem::take).collect();
        kind.visit_expressions(|expression| {
            if let Expression::Subquery { relation, .. } = expression {
                inputs.push(std::mem::take(relation));
            }
        });
        for input in &inputs {
            hasher.update(&with_stack(|| self.add(plan, *input, settings, facts))?);
        }
        match &mut kind {
            RelationKind::View { plan, root, .. } => {
                let (plan, root) = (std::mem::take(plan), std::mem::take(root));
                let own = view_settings(&plan[root].kind).map(|own| own.apply_to(settings));
                hasher.update(&with_stack(|| view.add(&plan, root, own.as_ref().unwrap_or(settings), facts))?);
            }
            RelationKind::Table { name, .. } => *name = vec![crate::listings::table_folder(name, settings)],
            RelationKind::Read(read) => {
                read.schema = read.schema.take().or_else(|| facts.listings.columns_of(plan, id));
                read.paths.extend(facts.listings.glob_matches_of(plan, id).into_iter().flatten().cloned());
            }
            _ => {}
        }
        self.0.insert(id, RelationShape { inputs, view, ..RelationShape::default() });
        kind.visit_expressions(|expression| self.generalize(expression, (plan, id), settings, &mut hasher));
        let mut fingerprint = hasher.update(&kind.encode()?).finalize().into();
        if !matches!(kind, RelationKind::Table { .. }) {
            fingerprint = facts.origins.key(fingerprint, plan.client_id_of(id), settings)?;
        }
        self.0.entry(id).or_default().fingerprint = fingerprint;
        Ok(fingerprint)
    }

    /// Takes the ids of this request out of an expression, and hashes what else its meaning depends on.
    fn generalize(
        &self,
        expression: &mut Expression,
        (plan, id): (&Plan, RelationId),
        settings: &Settings,
        hasher: &mut blake3::Hasher,
    ) {
        use Expression::{Attribute, Function, Regex, Star};
        match expression {
            Attribute { plan_id: Some(of), .. } | Star { plan_id: Some(of), .. } | Regex { plan_id: Some(of), .. } => {
                let position = self.below(id).position(|below| plan[below].plan_id == Some(*of));
                let outer = || !plan.client_ids.get(*of as usize).copied().unwrap_or(*of);
                *of = position.map_or_else(outer, |position| position as i64);
            }
            Function { name, .. } if let Some(function) = settings.functions.get(name) => {
                hasher.update(&function.command);
            }
            Function { name, .. } if name == "current_database" || name == "current_schema" => {
                hasher.update(settings.database.as_bytes());
            }
            // Spark draws a seed for each DataFrame that has such a call.
            Function { name, arguments, .. } if DRAWS.contains(&(name.as_str(), arguments.len())) => {
                hasher.update(&plan.client_id_of(id).unwrap_or(-1).to_le_bytes());
            }
            _ => {}
        }
    }
}
