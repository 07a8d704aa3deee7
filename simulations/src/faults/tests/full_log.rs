//! A register log that must grow on a full disk.

use super::*;
use crate::faults::{Crash, DiskFull};
use crate::host::Death;

/// Objects of these sizes are stored in their registers, so each needs more room in the log.
const SIZES: std::ops::Range<usize> = 3_000..3_012;

#[test]
fn a_log_that_cannot_grow_loses_no_write_and_recovers_when_there_is_room() {
    trial_of(Scenario { peers: 3, ..scenario() }, |trial| async move {
        let held = |host| trial.world.state().ledger.registers.held(HostId(host));
        trial.strike(DiskFull::default(), &[1], None);
        for bytes in SIZES {
            assert_eq!(trial.put(0, &format!("t/{bytes}"), bytes).await.0, Ok(()));
        }
        assert!(held(1) < held(0), "the full disk has taken every write");

        trial.world.state().hosts[1].disk.set_free_bytes(None);
        trial.strike(Crash::default(), &[2], None);
        trial.seconds(DEAD).await;
        // The quorum now needs the log, which must also be readable beyond the write that was cut short.
        assert_eq!(trial.put(0, &format!("t/{}", SIZES.end), SIZES.end).await.0, Ok(()));
        trial.strike(Crash { by: Death::Power, within_changes: 0 }, &[1], Some(1));
        trial.seconds(DEAD).await;
        for bytes in SIZES.start..=SIZES.end {
            assert_eq!(trial.get(1, &format!("t/{bytes}")).await.0, Ok(vec![bytes as u8; bytes].into()));
        }
    });
}

#[test]
fn a_log_that_cannot_grow_does_not_stop_a_change_of_members() {
    trial_of(Scenario { peers: 6, ..scenario() }, |trial| async move {
        trial.strike(DiskFull::default(), &[1], None);
        for bytes in SIZES {
            assert_eq!(trial.put(0, &format!("t/{bytes}"), bytes).await.0, Ok(()));
        }
        trial.strike(Crash::default(), &[4], None);
        trial.seconds(60).await;
        let layout = trial.peer(0).layout().unwrap();
        assert!(!layout.is_joint() && !layout.involves(trial.id(4)), "{layout:?}");
    });
}
