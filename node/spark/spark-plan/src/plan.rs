//! A plan: relations in a list, each after its inputs.

use std::ops::Index;

use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

use crate::{Inference, Relation, RelationKind};

/// A plan has at most this many relations, with those of its views.
pub const RELATIONS_MAX: usize = 20_000;

/// The position of a relation in its [`Plan`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RelationId(u32);

/// The relations of one request. Several may share an input, as the readers of a common table expression do.
///
/// The list is flat, so a long chain of calls is encoded, compared and dropped without recursion.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    relations: Vec<Relation>,
    pub inference: Inference,
    /// The client's id for each `plan_id`. Only the session needs them, so they are not encoded.
    #[serde(skip)]
    pub client_ids: Vec<i64>,
}

impl Plan {
    /// Adds a relation that the client has given no id.
    pub fn add(&mut self, kind: RelationKind) -> Result<RelationId> {
        self.add_with_plan_id(kind, None)
    }

    /// Adds a relation, to which columns may refer by `plan_id`.
    pub fn add_with_plan_id(&mut self, kind: RelationKind, plan_id: Option<i64>) -> Result<RelationId> {
        if self.relations.len() >= RELATIONS_MAX {
            return Err(too_large());
        }
        self.relations.push(Relation { plan_id, kind });
        Ok(RelationId(self.relations.len() as u32 - 1))
    }

    /// Returns the relations in an order in which inputs come first. Those inside views are left out.
    pub fn relations(&self) -> impl Iterator<Item = (RelationId, &Relation)> {
        self.relations.iter().enumerate().map(|(at, relation)| (RelationId(at as u32), relation))
    }

    pub fn relations_mut(&mut self) -> impl Iterator<Item = (RelationId, &mut Relation)> {
        self.relations.iter_mut().enumerate().map(|(at, relation)| (RelationId(at as u32), relation))
    }

    /// Returns the client's id of a relation's DataFrame. The relations of SQL have none, and stand before that one.
    pub fn client_id_of(&self, id: RelationId) -> Option<i64> {
        let plan_id = self.relations.iter().skip(id.0 as usize).find_map(|relation| relation.plan_id)?;
        self.client_ids.get(plan_id as usize).copied()
    }

    /// Returns all relations, with those inside views, in a fixed order.
    ///
    /// # Errors
    /// [`Error::Invalid`] if there are more than [`RELATIONS_MAX`].
    pub fn all_relations(&self) -> Result<Vec<&Relation>> {
        let (mut all, mut plans) = (Vec::new(), vec![self]);
        while let Some(plan) = plans.pop() {
            all.extend(&plan.relations);
            if all.len() > RELATIONS_MAX {
                return Err(too_large());
            }
            plans.extend(plan.relations.iter().filter_map(|relation| match &relation.kind {
                RelationKind::View { plan, .. } => Some(&**plan),
                _ => None,
            }));
        }
        Ok(all)
    }
}

impl Index<RelationId> for Plan {
    type Output = Relation;

    fn index(&self, id: RelationId) -> &Relation {
        &self.relations[id.0 as usize]
    }
}

/// Runs one level of a recursion over a plan, on a new stack if little is left of this one.
pub fn with_stack<T>(level: impl FnOnce() -> T) -> T {
    const LEFT_BYTES_MIN: usize = 1 << 20;
    const NEW_BYTES: usize = 16 << 20;
    stacker::maybe_grow(LEFT_BYTES_MIN, NEW_BYTES, level)
}

fn too_large() -> Error {
    Error::invalid(
        format!("[PLAN_TOO_LARGE] The plan has more than {RELATIONS_MAX} steps."),
        "write an intermediate result to a table, and go on from there",
    )
}
