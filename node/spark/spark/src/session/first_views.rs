//! In a classic program, a DataFrame keeps the temporary views that it has found at first.
//!
//! So `df = spark.sql("SELECT n + 1 AS n FROM t")` may replace `t`, and still adds 1 once. In Spark Connect it follows the name.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use shoal_spark_plan::{Plan, RelationId, RelationKind};
use shoal_types::{Error, Result};

use super::findings::Findings;
use super::{ChargedValue, Session, TemporaryView};

/// Clients never say that a DataFrame is gone. So of the views that were replaced or dropped, only the last ones stay.
const RETIRED_VIEWS_MAX: usize = 200;

pub(super) struct FirstViews {
    /// `None` where a name was that of a table.
    pub found: Findings<Option<FoundView>>,
    pub retired: VecDeque<ChargedValue<TemporaryView>>,
}

#[derive(Clone)]
pub(super) struct FoundView {
    pub plan: Weak<Plan>,
    root: RelationId,
    is_late: bool,
}

impl FoundView {
    fn of(view: &TemporaryView) -> Self {
        Self { plan: Arc::downgrade(&view.plan), root: view.root, is_late: view.is_late }
    }

    /// `None` is a view that is no longer kept.
    pub(super) fn of_any(view: Option<&TemporaryView>) -> Result<Self> {
        let gone = Self { plan: Weak::new(), root: Plan::default().add(RelationKind::OneRow)?, is_late: false };
        Ok(view.map_or(gone, Self::of))
    }
}

impl FirstViews {
    pub(super) fn new() -> Self {
        Self { found: Findings::new(), retired: VecDeque::new() }
    }

    /// Takes a view that has lost its name.
    pub(super) fn retire(&mut self, view: Option<ChargedValue<TemporaryView>>) {
        self.retired.extend(view.filter(|view| Arc::weak_count(&view.plan) > 0));
        if self.retired.len() > RETIRED_VIEWS_MAX {
            self.evict();
        }
    }

    /// Returns whether there was a view to forget.
    pub(super) fn evict(&mut self) -> bool {
        self.retired.pop_front().is_some()
    }
}

impl Session {
    /// Returns the view that a name stands for in a DataFrame. `present` has that name now.
    pub(super) fn view_for(
        &self,
        frame: i64,
        name: &str,
        present: Option<TemporaryView>,
    ) -> Result<Option<TemporaryView>> {
        if self.state().config.given("spark.master").is_none() {
            return Ok(present);
        }
        let key = (frame, blake3::hash(name.as_bytes()).into());
        if let Some(first) = self.state().first_views.found.get(&key) {
            let Some(first) = &**first else { return Ok(None) };
            let what =
                || format!("the view {name} that this DataFrame has read was replaced, and has made room for others");
            let plan = first.plan.upgrade().ok_or_else(|| Error::invalid(what(), "make the DataFrame again"))?;
            return Ok(Some(TemporaryView { plan, root: first.root, is_late: first.is_late }));
        }
        let found = present.as_ref().map(FoundView::of);
        let found = self.hold(found, 0)?;
        self.state().first_views.found.add(key, found, 0);
        Ok(present)
    }
}
