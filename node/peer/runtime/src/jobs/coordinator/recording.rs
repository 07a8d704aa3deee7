//! Keeps a job's record and its standbys up to date.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use shoal_job::FailureTolerance;
use shoal_types::{ErrorClass, JobWork, PeerId, ProgramInput, Result, StandbyNote, Suspect};

use super::{CoordinatorMsg, CoordinatorPhase, CoordinatorState};
use crate::jobs::record::{RecordWriteOutcome, RecordWriter};

/// A query gets a record once it has run so long. A shorter one is cheaper to run again.
const RECORD_AFTER: Duration = Duration::from_secs(1);

/// The pause before a record is written again after a failure.
const WRITE_PAUSE: Duration = Duration::from_secs(2);

pub(super) struct RecordState {
    /// `None` for a job that cannot have a record.
    writer: Option<Arc<RecordWriter>>,
    /// Whether a record may exist, and with it a successor.
    has_begun: bool,
    admitted_at: Option<Duration>,
    /// The standbys, the first first, with their incarnations: one that restarts has lost its note.
    standbys: Vec<(PeerId, u64)>,
    /// Those of them that have the latest suspects.
    told: BTreeSet<(PeerId, u64)>,
    notes: u64,
    /// Whether the followers know the job's end.
    is_announced: bool,
}

impl RecordState {
    pub(super) fn new(writer: Option<Arc<RecordWriter>>, has_begun: bool) -> Self {
        let (standbys, told) = (Vec::new(), BTreeSet::new());
        Self { writer, has_begun, admitted_at: None, standbys, told, notes: 0, is_announced: false }
    }

    pub(super) fn writer(&self) -> Option<Arc<RecordWriter>> {
        self.writer.clone()
    }

    pub(super) fn has_begun(&self) -> bool {
        self.has_begun
    }

    pub(super) fn admitted(&mut self, now: Duration) {
        self.admitted_at = Some(now);
    }

    pub(super) fn note_lost(&mut self, standby: PeerId) {
        self.told.retain(|(peer, _)| *peer != standby);
    }

    pub(super) fn suspects_changed(&mut self) {
        self.told.clear();
    }

    pub(super) fn is_announced(&self) -> bool {
        self.is_announced
    }

    /// Returns whether the end was not announced before.
    pub(super) fn announce(&mut self) -> bool {
        !std::mem::replace(&mut self.is_announced, true)
    }
}

impl CoordinatorState {
    pub(super) fn patience(&self) -> FailureTolerance {
        match (self.record.options.is_detached, self.recording.has_begun) {
            (true, _) => FailureTolerance::Endless,
            (false, true) => FailureTolerance::Brief,
            (false, false) => FailureTolerance::None,
        }
    }

    /// Gives a query its record once it has proved long.
    pub(super) fn record_if_long(&mut self) {
        let recording = &self.recording;
        let now = self.jobs.ports.clock.now();
        let is_long = recording.admitted_at.is_some_and(|at| now >= at + RECORD_AFTER);
        if recording.has_begun || recording.writer.is_none() || !is_long {
            return;
        }
        if self.is_nested_rust_job() {
            // It needs no successor: the task that waits for it dies with this peer, and submits it again.
            self.job.iter_mut().for_each(|job| job.set_patience(FailureTolerance::Brief));
            return;
        }
        self.recording.has_begun = true;
        let patience = self.patience();
        self.job.iter_mut().for_each(|job| job.set_patience(patience));
        self.update_record();
        self.update_standbys();
    }

    /// Gives a job of commands its record with its plan, and returns whether it is one. A command may
    /// kill this peer at once, and only a job with a record remembers that. Python functions are
    /// too often short to pay for one.
    pub(super) fn record_if_risky(&mut self) -> bool {
        let JobWork::Program(job) = &*self.work else { return false };
        if self.recording.writer.is_none() || matches!(job.input, ProgramInput::Query(_) | ProgramInput::Batches(_)) {
            return false;
        }
        self.recording.has_begun = true;
        true
    }

    /// Writes the record beside the job, if it has one. The last state is written until that succeeds.
    pub(super) fn update_record(&self) {
        let Some(writer) = self.recording.writer().filter(|_| self.recording.has_begun) else { return };
        let (jobs, record, myself) = (self.jobs.clone(), self.record.clone(), self.myself.clone());
        self.jobs.spawn("job record", async move {
            let is_last = record.ending().is_some();
            loop {
                let written = writer.write(&jobs.records, &record).await;
                let may_pass = written.as_ref().is_err_and(|error| error.class() == ErrorClass::Retry);
                if myself.cast(CoordinatorMsg::Recorded { written, is_last }).is_err() || !may_pass {
                    return;
                }
                jobs.ports.clock.sleep(WRITE_PAUSE).await;
            }
        });
    }

    pub(super) fn recorded(&mut self, written: Result<RecordWriteOutcome>, is_last: bool) {
        match written {
            Ok(RecordWriteOutcome::Superseded) => return self.stand_down(),
            Ok(RecordWriteOutcome::Stored) if is_last => self.recorded_end(),
            Ok(RecordWriteOutcome::Stored) => {}
            Ok(RecordWriteOutcome::Taken) => (self.recording.writer, self.recording.has_begun) = (None, false),
            Err(error) => {
                tracing::warn!(%error, job = %self.record.job, "could not write the record of a job");
                if is_last {
                    self.doubt_failure();
                }
                if is_last && error.class() == ErrorClass::Retry {
                    // Its followers need not wait for a quorum. Its outputs must: it may have a successor.
                    return self.announce_end();
                }
            }
        }
        if is_last && matches!(self.phase, CoordinatorPhase::Ended(_)) {
            self.close();
        }
    }

    /// Appoints the standbys that the present members give.
    pub(super) fn update_standbys(&mut self) {
        if self.recording.has_begun {
            let standbys = self.jobs.standbys_for(self.record.job, &self.work);
            self.recording.told.retain(|peer| standbys.contains(peer));
            self.recording.standbys = standbys;
            self.update_standbys_if_stale();
        }
    }

    pub(super) fn update_standbys_if_stale(&mut self) {
        let RecordState { standbys, told, has_begun, .. } = &mut self.recording;
        let untold: Vec<_> = standbys.iter().copied().filter(|peer| *has_begun && told.insert(*peer)).collect();
        for (peer, _) in untold {
            self.involved.insert(peer);
            let (jobs, note, myself) = (self.jobs.clone(), self.next_note(), self.myself.clone());
            self.jobs.spawn("standby note", async move {
                if !jobs.send_note(peer, note).await {
                    let _ = myself.cast(CoordinatorMsg::NoteLost(peer));
                }
            });
        }
    }

    /// The first standby, and the note that it needs before a task starts on this peer.
    pub(super) fn note_for_witness(&mut self) -> Option<(PeerId, StandbyNote)> {
        let (witness, _) = *self.recording.standbys.first().filter(|_| self.recording.has_begun)?;
        Some((witness, self.next_note()))
    }

    fn next_note(&mut self) -> StandbyNote {
        self.recording.notes += 1;
        let unconfirmed = self.job.iter().flat_map(|job| job.unconfirmed_suspects());
        let unconfirmed = unconfirmed.map(|suspect| Suspect { ago_ms: suspect.ago_ms.max(1), ..suspect });
        StandbyNote {
            job: self.record.job,
            epoch: self.record.epoch,
            sequence: self.recording.notes,
            incarnation: self.jobs.info().incarnation,
            suspects: self.job.iter().flat_map(|job| job.suspects()).collect(),
            // No task is blamed for the loss of a guest.
            running_here: self
                .job
                .iter()
                .filter(|_| !self.jobs.is_guest())
                .flat_map(|job| job.running_on(self.jobs.me))
                .chain(unconfirmed)
                .collect(),
        }
    }
}
