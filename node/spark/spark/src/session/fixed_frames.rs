//! In a classic program, a DataFrame keeps the database and the random seeds that it had when it was made.
//!
//! The ids of DataFrames rise. `shoal.spark` tells by two settings what only the client knows.

use shoal_spark_plan::{DRAWS, PinnedValues, Plan};
use shoal_types::Result;

use super::Session;
use crate::streaming::is_streaming;

/// A JSON list of pairs, oldest first: an id, and the database that was current for the DataFrames before it.
const FORMER_DATABASES: &str = "shoal.frames.formerDatabases";

/// A text that no other program has.
const SEED: &str = "shoal.frames.seed";

impl Session {
    /// `RESET` keeps what DataFrames were made with.
    pub(crate) fn reset_settings(&self) {
        self.state().config.0.retain(|key, _| [FORMER_DATABASES, SEED].contains(&key.as_str()));
    }

    /// The database that was current when a DataFrame was made, if another has been since.
    pub(super) fn former_database(&self, frame: i64) -> Option<String> {
        let changes: Vec<(i64, String)> = serde_json::from_str(self.state().config.given(FORMER_DATABASES)?).ok()?;
        changes.into_iter().find(|(before, _)| frame < *before).map(|(_, database)| database)
    }

    /// Gives calls such as `uuid()` the seed of their DataFrame. A stream draws anew for each batch.
    pub(crate) fn pin_draws(&self, plan: &mut Plan, is_own: impl Fn(&str) -> bool) -> Result<()> {
        let Some(program) = self.state().config.given(SEED).map(str::to_owned) else { return Ok(()) };
        if !is_streaming(plan)? {
            plan.pin(|frame, name| {
                let hash = blake3::hash(format!("{program} {frame}").as_bytes());
                let seed = i64::from_le_bytes(*hash.as_bytes().first_chunk()?);
                (DRAWS.iter().any(|(draw, _)| *draw == name) && !is_own(name)).then_some(PinnedValues { time: 0, seed })
            });
        }
        Ok(())
    }
}
