//! The limits on what the calls of a turn add to a head. A call that would pass one fails.

use shoal_types::{Error, ObjectName, Result};

use super::Turn;
use crate::{AlarmChange, Effects, JobSpec, Outcome};

pub(super) const STATE_BYTES_MAX: usize = 16 << 20;

/// The replies of one turn, and those that a head keeps before further calls wait.
pub(super) const REPLY_BYTES_MAX: usize = 32 << 20;

pub(super) const LETTERS_MAX: usize = 100_000;
pub(super) const JOBS_MAX: usize = 1_000;

/// The letters and jobs of an actor together.
const OUTGOING_BYTES_MAX: usize = 32 << 20;

/// A statement with its values must fit into a call between peers.
const STATEMENT_BYTES_MAX: usize = 256 << 10;

/// What the calls of a turn may still add to a head.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    reply_bytes: usize,
    letters: usize,
    jobs: usize,
    outgoing_bytes: usize,
    now_ms: u64,
}

impl Turn {
    pub fn budget(&self) -> Budget {
        let jobs = &self.next.jobs;
        let letter_bytes: usize = self.next.outbox.iter().map(|queued| queued.letter.bytes()).sum();
        let job_bytes: usize = jobs.values().map(|job| job.request.bytes()).sum();
        let ending_jobs = self.origins.iter().filter(|(_, origin)| matches!(origin, super::Origin::Job(_))).count();
        Budget {
            reply_bytes: REPLY_BYTES_MAX,
            letters: LETTERS_MAX.saturating_sub(self.next.outbox.len()),
            jobs: (JOBS_MAX + ending_jobs).saturating_sub(jobs.len()),
            outgoing_bytes: OUTGOING_BYTES_MAX.saturating_sub(letter_bytes + job_bytes),
            now_ms: self.now_ms,
        }
    }
}

impl Budget {
    /// Returns what is left after calls of the actor `name`, or why they must not count.
    pub fn after(self, name: &ObjectName, state: &[u8], outcomes: &[Outcome]) -> Result<Self> {
        if state.len() > STATE_BYTES_MAX {
            let what = format!("the state of '{name}' would have {} bytes, and may have 16 MiB", state.len());
            return Err(refuse(what, "divide it among more actors, or keep it in a table"));
        }
        let effects = || outcomes.iter().map(|outcome| &outcome.effects);
        effects().try_for_each(|effects| self.check(name, effects))?;
        let letters = || effects().flat_map(|effects| &effects.letters);
        let jobs = || effects().flat_map(|effects| &effects.jobs);
        let reply_bytes = outcomes.iter().map(Outcome::reply_bytes).sum();
        let outgoing_bytes = letters().map(|it| it.bytes()).chain(jobs().map(|it| it.bytes())).sum();
        let too_long = || refuse("the results of the waiting calls pass 32 MiB".into(), "return less at a time");
        let too_many = || {
            let what = format!("the calls that '{name}' has yet to send would pass {LETTERS_MAX}, or 32 MiB");
            refuse(what, "send fewer at a time, as from an alarm")
        };
        let too_many_jobs = || {
            let what = format!("'{name}' would have more than {JOBS_MAX} unfinished jobs");
            refuse(what, "start further jobs when the outcomes of earlier ones arrive")
        };
        Ok(Self {
            reply_bytes: self.reply_bytes.checked_sub(reply_bytes).ok_or_else(too_long)?,
            letters: self.letters.checked_sub(letters().count()).ok_or_else(too_many)?,
            jobs: self.jobs.checked_sub(jobs().count()).ok_or_else(too_many_jobs)?,
            outgoing_bytes: self.outgoing_bytes.checked_sub(outgoing_bytes).ok_or_else(too_many)?,
            ..self
        })
    }

    fn check(self, name: &ObjectName, effects: &Effects) -> Result<()> {
        if let Some(far) = effects.letters.iter().find(|letter| letter.to.bucket() != name.bucket()) {
            let what = format!("'{name}' calls '{}', which is in another bucket", far.to);
            return Err(refuse(what, "give actors that call each other one bucket"));
        }
        let mut statements =
            effects.jobs.iter().filter(|it| matches!(it.spec, JobSpec::Sql { .. } | JobSpec::Script(_)));
        if statements.any(|job| job.bytes() > STATEMENT_BYTES_MAX) {
            let what = format!("a statement of '{name}' has more than 256 KiB with its values and its tag");
            return Err(refuse(what, "store the values in a table, or divide them among several statements"));
        }
        let schedule = if let AlarmChange::Repeat(schedule) = &effects.alarm { Some(schedule) } else { None };
        match schedule.map(|schedule| schedule.next_ms(self.now_ms, self.now_ms)) {
            Some(Err(error)) => Err(refuse(error.to_string(), &error.hint())),
            Some(Ok(_)) | None => Ok(()),
        }
    }
}

fn refuse(what: String, hint: &str) -> Error {
    Error::invalid(format!("{what}, so the call has changed nothing"), hint)
}
