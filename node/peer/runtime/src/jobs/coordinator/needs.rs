//! Learns from a plan which stages run programs, and what those need of a peer.

use shoal_types::{JobPlan, Result};

use super::CoordinatorState;
use crate::keys::scratch::caller_at;

impl CoordinatorState {
    /// The text of a query does not show the programs behind a view or a stored function, and its plan does.
    pub(super) fn learn_stages(&mut self, plan: &JobPlan) -> Result<()> {
        let (compute, caller) = (&self.jobs.ports.compute, &self.record.caller);
        if self.is_rust() {
            let (rust, needs) = (self.jobs.ports.require_rust()?, &self.record.terms.needs);
            self.stage_traits = plan.stages.iter().map(|it| rust.stage_traits(it, needs)).collect::<Result<_>>()?;
            return Ok(());
        }
        self.stage_traits = plan.stages.iter().map(|stage| compute.stage_traits(stage)).collect::<Result<_>>()?;
        for stage in self.stage_traits.iter_mut().filter(|stage| !stage.programs.is_empty()) {
            caller.check_exec()?;
            stage.programs = stage.programs.iter().map(|needs| needs.or(&self.record.terms.needs)).collect();
            for lock in stage.programs.iter().flat_map(|needs| &needs.packages) {
                caller_at(caller, lock).check_read(lock)?;
                self.jobs.renew_packages(lock);
            }
            self.permissions.get_or_insert_default();
        }
        Ok(())
    }
}
