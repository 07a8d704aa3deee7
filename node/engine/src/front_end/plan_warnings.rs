//! Collects the warnings about a query while it is planned.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use datafusion::execution::session_state::SessionState;

/// An extension of a session, with the warnings about its last plan.
#[derive(Debug, Default)]
pub(crate) struct PlanWarnings(Mutex<BTreeSet<String>>);

impl PlanWarnings {
    pub(crate) fn of(session: &SessionState) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        Self::change(session, |warnings| found.clone_from(warnings));
        found
    }

    /// Does nothing in a session that collects no warnings.
    pub(crate) fn change(session: &SessionState, change: impl FnOnce(&mut BTreeSet<String>)) {
        if let Some(warnings) = session.config().get_extension::<Self>() {
            change(&mut warnings.0.lock().unwrap_or_else(PoisonError::into_inner));
        }
    }
}
