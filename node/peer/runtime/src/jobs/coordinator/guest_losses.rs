//! Tells guests that go from a task that kills them.
//!
//! Guests sleep and are switched off, so their loss is not blamed on a task. But a fatal task would then kill all of
//! them. So once a few have crashed under one task, its job runs on members until that task has finished. There a death counts.

use std::collections::BTreeMap;

use shoal_types::{PeerId, TaskId};

use crate::capabilities::executors::Executor;

/// The guests that one task may lose before guests are spared.
const LOSSES_MAX: u32 = 3;

/// How many guests were lost under each unfinished task.
#[derive(Default)]
pub(super) struct GuestLosses(BTreeMap<TaskId, u32>);

impl GuestLosses {
    /// Notes that a guest was lost under these tasks. Returns whether they are to be blamed: one had lost enough
    /// before, and no member is `present` to take it.
    pub(super) fn note(
        &mut self,
        tasks: impl IntoIterator<Item = TaskId>,
        present: &BTreeMap<PeerId, Executor>,
    ) -> bool {
        let mut is_suspect = false;
        for task in tasks {
            let losses = self.0.entry(task).or_default();
            is_suspect |= *losses >= LOSSES_MAX;
            *losses += 1;
        }
        is_suspect && member_slots(present) == 0
    }

    /// Notes that a task has finished. Returns whether guests were spared for it.
    pub(super) fn acquit(&mut self, task: TaskId) -> bool {
        self.0.remove(&task).is_some_and(|losses| losses >= LOSSES_MAX)
    }

    /// Takes the slots of all guests while a task is suspect, unless no member has any.
    /// More suspects than members have slots are taken for a mass departure, and forgotten.
    pub(super) fn spare_guests(&mut self, present: &mut BTreeMap<PeerId, Executor>) {
        let (suspects, slots) =
            (self.0.values().filter(|losses| **losses >= LOSSES_MAX).count(), member_slots(present));
        if suspects == 0 || slots == 0 {
            return;
        }
        if suspects > slots {
            self.0.clear();
        } else {
            present.values_mut().filter(|worker| worker.is_guest).for_each(|worker| worker.slots = 0);
        }
    }
}

fn member_slots(present: &BTreeMap<PeerId, Executor>) -> usize {
    present.values().filter(|worker| !worker.is_guest).map(|worker| worker.slots as usize).sum()
}

#[cfg(test)]
mod tests {
    use shoal_mocks::info;
    use shoal_types::{JobId, StageId};

    use super::*;

    const TASK: TaskId = TaskId { job: JobId::from_bytes([1; 10]), stage: StageId(0), partition: 0 };

    /// A guest, and so many members.
    fn present(members: u8) -> BTreeMap<PeerId, Executor> {
        let infos = (1..=members).map(info).chain([info(9).into_guest()]);
        infos.map(|info| (info.id, Executor::of(&info))).collect()
    }

    fn slots(losses: &mut GuestLosses, members: u8) -> Vec<u32> {
        let mut present = present(members);
        losses.spare_guests(&mut present);
        present.values().map(|worker| worker.slots).collect()
    }

    #[test]
    fn a_task_that_loses_guests_is_not_blamed_and_runs_on_members_until_it_has_finished() {
        let mut losses = GuestLosses::default();
        for lost in 1..10 {
            assert!(!losses.note([TASK], &present(1)));
            assert_eq!(slots(&mut losses, 1), [2, if lost < LOSSES_MAX { 2 } else { 0 }]);
        }
        assert!(losses.acquit(TASK));
        assert_eq!(slots(&mut losses, 1), [2, 2]);
    }

    #[test]
    fn a_mass_departure_does_not_leave_the_job_to_the_members() {
        let mut losses = GuestLosses::default();
        for _ in 0..LOSSES_MAX {
            losses.note((0..3).map(|partition| TaskId { partition, ..TASK }), &present(1));
        }
        assert_eq!(slots(&mut losses, 1), [2, 2]);
    }

    #[test]
    fn where_only_guests_can_run_a_task_their_further_losses_count() {
        let mut losses = GuestLosses::default();
        let blamed: Vec<bool> = (0..5).map(|_| losses.note([TASK], &present(0))).collect();
        assert_eq!((blamed, slots(&mut losses, 0)), (vec![false, false, false, true, true], vec![2]));
    }
}
