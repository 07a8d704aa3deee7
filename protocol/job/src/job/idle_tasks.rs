//! Leaves out the tasks that would have no input, once the sizes of a stage's inputs are known.
//!
//! All such tasks give the same output. One of them runs if a later stage reads it, and stands for the others. So a
//! consumer reads the same as if all had run.

use shoal_types::{InputPin, StageId, StageInput, StageTraits};

use super::{Job, RowSearch};

impl Job {
    /// Tells which tasks of a stage are needed.
    pub fn describe_stage(&mut self, stage: StageId, traits: &StageTraits) {
        if let Some(stage) = self.stages.get_mut(stage.0 as usize) {
            stage.sharing = (traits.task_bytes_min > 0).then(|| traits.clone());
            stage.search = traits.rows_wanted.map(RowSearch::new);
            stage.lacks_counts = traits.has_counters;
        }
    }

    /// Call it when the inputs of the stage are complete.
    pub(super) fn leave_out_idle_tasks(&mut self, at: usize) {
        let Some(traits) = self.stages[at].sharing.take() else { return };
        let (stage, mut bytes) = (&self.stages[at], 0u64);
        for input in &stage.inputs {
            // Even without input a task may give a row, such as the total of a ROLLUP.
            let producer = &self.stages[input.stage().0 as usize];
            for task in producer.tasks.iter().chain(producer.tasks.last().into_iter().cycle()).take(producer.planned) {
                match (task.fingerprint.map_or(0, |it| it.rows).checked_sub(1), input) {
                    (Some(more), _) => bytes = bytes.saturating_add(more),
                    (None, StageInput::Broadcast(_)) => {}
                    (None, StageInput::Partitioned(_)) => return,
                }
            }
        }
        let kept = traits.tasks_with_input(stage.tasks.len(), bytes) + usize::from(at + 1 < self.stages.len());
        // An earlier coordinator may have started some.
        let is_untouched = (kept..stage.tasks.len()).all(|partition| stage.pending.contains(&partition))
            && self.deaths.iter().flatten().all(|(stage, partition)| *stage != at || *partition < kept);
        if is_untouched {
            self.stages[at].keep_first(kept);
        }
    }

    /// The outputs that the consumers of a stage read, one for each planned task.
    pub(super) fn planned_pins(&self, at: usize) -> Vec<InputPin> {
        let mut pins = self.pins(at);
        if let Some(&idle) = pins.last() {
            pins.resize(self.stages[at].planned, idle);
        }
        pins
    }
}
