//! Holds stop some of the background work of actors, for a backup, a restore or an operator.
//!
//! All holds of a mesh are one stored record. See "Backups" in `docs/design/actors.md`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_stored::{Kind, Stored};
use shoal_types::{Error, ObjectName, Result};

const HOLDS_MAX: usize = 256;
const TEXT_BYTES_MAX: usize = 600;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holds(BTreeMap<String, Hold>);

impl Stored for Holds {
    const KIND: Kind = Kind::ActorHolds;
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    pub kind: HoldKind,
    /// It applies to the actors whose names begin with this.
    pub prefix: String,
    renewed_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HoldKind {
    /// A backup is reading tables. No job starts, and no outcome is taken.
    Jobs,
    /// A backup is reading actors. No letter leaves, and none is dropped from an outbox.
    Letters,
    /// No alarm rings, no letter leaves and no job starts. Clients can still call.
    Pause,
    /// Like a pause, and no actor is created, since the backup may have one of that name.
    Restore,
}

/// What a host is about to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Activity {
    /// Ring an alarm, or begin to send letters and jobs.
    BackgroundWork,
    /// Pass a letter or its acknowledgement on.
    Letters,
    /// Pass a job or its outcome on.
    Jobs,
    Creation,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum HoldChange {
    Place {
        id: String,
        kind: HoldKind,
        prefix: String,
    },
    /// Extends a hold that has been in place without interruption.
    Renew {
        id: String,
    },
    Release {
        id: String,
    },
    /// Releases the hold of a restore, and leaves an operator's pause in place.
    EndRestore {
        prefix: String,
    },
    /// Releases every pause within a prefix, including that of an interrupted restore.
    Resume {
        prefix: String,
    },
}

impl Holds {
    /// The holds of a backup expire this long after their last renewal.
    pub const LIFETIME_MS: u64 = 20_000;

    pub fn blocks(&self, name: &ObjectName, activity: Activity) -> bool {
        self.0.values().any(|hold| hold.kind.blocks(activity) && name.as_str().starts_with(&hold.prefix))
    }

    /// The prefixes of the paused actors.
    pub fn paused(&self) -> impl Iterator<Item = &str> {
        self.0.values().filter(|hold| !hold.kind.expires()).map(|hold| hold.prefix.as_str())
    }

    /// Returns whether it has found anything to change.
    pub fn apply(&mut self, change: &HoldChange, now_ms: u64) -> Result<bool> {
        Ok(match change {
            HoldChange::Place { id, kind, prefix } => {
                if id.len().max(prefix.len()) > TEXT_BYTES_MAX {
                    return Err(Error::invalid("the prefix is longer than the name of any actor", ""));
                }
                if self.0.len() >= HOLDS_MAX && !self.0.contains_key(id) {
                    let what = format!("the actors of at most {HOLDS_MAX} prefixes can be paused");
                    return Err(Error::invalid(what, "pause a shorter prefix instead, or run: shoal actor resume"));
                }
                self.0.insert(id.clone(), Hold { kind: *kind, prefix: prefix.clone(), renewed_ms: now_ms });
                true
            }
            HoldChange::Renew { id } => self.0.get_mut(id).map(|hold| hold.renewed_ms = now_ms).is_some(),
            HoldChange::Release { id } => self.0.remove(id).is_some(),
            HoldChange::EndRestore { prefix } => {
                self.remove(|hold| hold.kind == HoldKind::Restore && hold.prefix == *prefix)
            }
            HoldChange::Resume { prefix } => {
                self.remove(|hold| !hold.kind.expires() && hold.prefix.starts_with(prefix))
            }
        })
    }

    /// Returns whether it has removed any. A hold counts until this is stored, so that its backup notices.
    pub fn remove_expired(&mut self, now_ms: u64) -> bool {
        self.remove(|hold| hold.kind.expires() && hold.renewed_ms.abs_diff(now_ms) > Self::LIFETIME_MS)
    }

    fn remove(&mut self, is_meant: impl Fn(&Hold) -> bool) -> bool {
        let before = self.0.len();
        self.0.retain(|_, hold| !is_meant(hold));
        self.0.len() < before
    }
}

impl HoldKind {
    fn expires(self) -> bool {
        matches!(self, Self::Jobs | Self::Letters)
    }

    fn blocks(self, activity: Activity) -> bool {
        match activity {
            Activity::BackgroundWork => matches!(self, Self::Pause | Self::Restore),
            Activity::Letters => self == Self::Letters,
            Activity::Jobs => self == Self::Jobs,
            Activity::Creation => self == Self::Restore,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_holds_of_backups_expire_and_only_pauses_are_resumed() {
        let mut holds = Holds::default();
        for (kind, prefix) in [(HoldKind::Letters, ""), (HoldKind::Pause, "a/x"), (HoldKind::Restore, "b/")] {
            holds.apply(&HoldChange::Place { id: prefix.into(), kind, prefix: prefix.into() }, 0).unwrap();
        }
        let name = "a/x/1".parse().unwrap();
        assert!(holds.blocks(&name, Activity::BackgroundWork) && !holds.blocks(&name, Activity::Creation));
        assert_eq!(holds.apply(&HoldChange::Resume { prefix: "a/".into() }, 0), Ok(true));
        assert!(!holds.blocks(&name, Activity::BackgroundWork) && holds.blocks(&name, Activity::Letters));

        assert!(!holds.remove_expired(Holds::LIFETIME_MS) && holds.remove_expired(Holds::LIFETIME_MS + 1));
        assert_eq!(holds.apply(&HoldChange::Renew { id: String::new() }, 0), Ok(false));
        assert_eq!(Vec::from_iter(holds.paused()), ["b/"]);
    }
}
