//! All tasks of a stage read the same outputs. A long list of them is made once, and not for each task.

use std::sync::Arc;

use shoal_types::StageId;

use super::{Job, PinnedInputs};

/// A task with up to so many pins carries them itself, which saves its peer a request.
const OWN_PINS_MAX: usize = 32;

impl Job {
    /// Leaves the `inputs` of [`Action::Run`](super::Action::Run) empty where a stage has long ones. The owner then
    /// takes them from [`Job::shared_pins`].
    pub fn share_long_pins(&mut self) {
        self.shares_pins = true;
    }

    /// What the latest task of a stage was started with, if its action left that out. It is the same `Arc` for as
    /// long as no input is made again.
    pub fn shared_pins(&self, stage: StageId) -> Option<&Arc<PinnedInputs>> {
        self.stages.get(stage.0 as usize)?.shared_pins.as_ref().map(|(_, pins)| pins)
    }

    /// The pins that the action of a stage's next task carries.
    pub(super) fn pin_inputs(&mut self, at: usize) -> PinnedInputs {
        let stage = &self.stages[at];
        let inputs = || stage.inputs.iter().map(|input| input.stage().0 as usize);
        let pins = || inputs().map(|input| self.planned_pins(input)).collect();
        let count: usize = inputs().map(|input| self.stages[input].planned).sum();
        if !self.shares_pins || count <= OWN_PINS_MAX || stage.tasks.len() == 1 {
            return pins();
        }
        let accepted = inputs().map(|input| self.stages[input].accepted).sum();
        if stage.shared_pins.as_ref().is_none_or(|(then, _)| *then != accepted) {
            self.stages[at].shared_pins = Some((accepted, Arc::new(pins())));
        }
        PinnedInputs::new()
    }
}
