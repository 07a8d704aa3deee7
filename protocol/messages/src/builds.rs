//! Which builds of a program may run the job of a Rust task. See `docs/design/tasks.md`.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_types::JobWork;

use crate::{Capability, Shipment};

/// Separates the parts of a front end. The names of tasks and builds have no control characters.
pub(crate) const SEPARATOR: &str = "\n";

const PREFERRED: &str = "prefer";
const ONLY: &str = "only";
const SHIPPED: &str = "shipped";

/// The builds that may run a job. It follows the task's capability in the job's front end, and so is in its record.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum BuildRule {
    /// Every peer that has the task's name and version.
    #[default]
    Any,
    /// These builds if one of them has the task, and otherwise one other. The empty set stands for the submitter's
    /// build. The peer that takes the job replaces this by [`BuildRule::Only`].
    Prefer(BTreeSet<String>),
    Only(BTreeSet<String>),
    /// The build that travels with the job.
    Shipped(Arc<Shipment>),
}

impl BuildRule {
    /// One build: the submitter's, if that has the task.
    pub const ONE: Self = Self::Prefer(BTreeSet::new());

    pub fn of_work(work: &JobWork) -> Self {
        match work {
            JobWork::Source { source, .. } => Self::of_front_end(&source.front_end),
            JobWork::Query(_) | JobWork::Program { .. } => Self::Any,
        }
    }

    pub fn of_front_end(front_end: &str) -> Self {
        let mut parts = front_end.split(SEPARATOR).skip(1);
        let kind = parts.next();
        if kind == Some(SHIPPED) {
            // No peer runs a shipment that cannot be read.
            let shipment = parts.next().and_then(|json| serde_json::from_str(json).ok());
            return shipment.map_or(Self::Only(BTreeSet::new()), Self::Shipped);
        }
        let builds = parts.map(str::to_owned).collect();
        match kind {
            None => Self::Any,
            Some(PREFERRED) => Self::Prefer(builds),
            Some(_) => Self::Only(builds),
        }
    }

    /// The front end of a job of this task.
    pub fn front_end(&self, task: &Capability) -> String {
        let (kind, builds) = match self {
            Self::Any => return task.as_str().to_owned(),
            Self::Prefer(builds) => (PREFERRED, builds),
            Self::Only(builds) => (ONLY, builds),
            Self::Shipped(shipment) => (SHIPPED, &BTreeSet::from_iter(serde_json::to_string(shipment))),
        };
        let parts = [task.as_str(), kind].into_iter().chain(builds.iter().map(String::as_str));
        parts.collect::<Vec<_>>().join(SEPARATOR)
    }

    pub fn admits(&self, build: &str) -> bool {
        match self {
            Self::Any => true,
            Self::Prefer(builds) | Self::Only(builds) => builds.contains(build),
            Self::Shipped(_) => false,
        }
    }

    pub fn shipment(&self) -> Option<&Arc<Shipment>> {
        match self {
            Self::Shipped(shipment) => Some(shipment),
            Self::Any | Self::Prefer(_) | Self::Only(_) => None,
        }
    }

    /// Whether a job ships its code. This is cheaper than reading its rule.
    pub fn is_shipped_work(work: &JobWork) -> bool {
        matches!(work, JobWork::Source { source, .. } if Self::is_shipped_front_end(&source.front_end))
    }

    pub fn is_shipped_front_end(front_end: &str) -> bool {
        front_end.split(SEPARATOR).nth(1) == Some(SHIPPED)
    }
}

#[cfg(test)]
mod tests {
    use shoal_types::{Query, QuerySource};

    use super::*;

    #[test]
    fn a_rule_and_its_task_read_back_from_the_front_end() {
        let task = Capability::task("a@2", 7);
        let builds = BTreeSet::from(["only".to_owned(), "x@1".to_owned()]);
        for rule in [BuildRule::Any, BuildRule::ONE, BuildRule::Prefer(builds.clone()), BuildRule::Only(builds)] {
            let source = QuerySource { front_end: rule.front_end(&task), bytes: Default::default() };
            let work = JobWork::Source { source, query: Query::new("") };
            assert_eq!(BuildRule::of_work(&work), rule);
            assert_eq!(Capability::task_of(&work).as_ref(), Some(&task));
        }
        assert_eq!(BuildRule::Any.front_end(&task), "task:a@2@7");
    }
}
