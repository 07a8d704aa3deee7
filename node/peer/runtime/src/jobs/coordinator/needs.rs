//! Learns from a plan which stages run programs, and what those need of a peer.

use shoal_types::{JobPlan, Result, StageTraits};

use super::CoordinatorState;
use crate::keys::scratch::caller_at;

impl CoordinatorState {
    /// The text of a query does not show the programs behind a view or a stored function, and its plan does.
    pub(super) fn learn_stages(&mut self, plan: &JobPlan) -> Result<()> {
        let (compute, caller) = (&self.jobs.ports.compute, &self.record.caller);
        let is_rust = self.is_rust();
        let traits_of = |stage| if is_rust { Ok(StageTraits::default()) } else { compute.stage_traits(stage) };
        self.stage_traits = plan.stages.iter().map(traits_of).collect::<Result<_>>()?;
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
