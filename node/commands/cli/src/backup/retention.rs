//! Decides which snapshots a pruning keeps. It reads no files and no clock.
//!
//! Snapshots are grouped by mesh, day, week and month. A retained group keeps its newest snapshot, and also its newest
//! complete one if that is another. Periods without a snapshot do not count, so a pause in backups expires nothing.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroUsize;

use chrono::{DateTime, Datelike};
use clap::Args;
use serde::Serialize;

use super::snapshot::SnapshotName;

const DAY_MS: u64 = 86_400_000;

/// A snapshot that is dated further ahead than this was named by a wrong clock, or is judged by one.
const CLOCK_SKEW_MS_MAX: u64 = DAY_MS;

/// The retention options. A snapshot is kept if any of them selects it.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct Retention {
    /// Keep the last N snapshots, and remove those that no option keeps. By default none is removed.
    #[arg(long, value_name = "N")]
    pub(super) keep: Option<NonZeroUsize>,

    /// Keep the newest snapshot of each of the last N days that have one, in UTC.
    #[arg(long, value_name = "N")]
    pub(super) keep_daily: Option<NonZeroUsize>,

    /// Keep the newest snapshot of each of the last N weeks that have one. Weeks begin on Monday.
    #[arg(long, value_name = "N")]
    pub(super) keep_weekly: Option<NonZeroUsize>,

    /// Keep the newest snapshot of each of the last N months that have one.
    #[arg(long, value_name = "N")]
    pub(super) keep_monthly: Option<NonZeroUsize>,
}

/// Why a snapshot is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum KeepReason {
    /// No retention option was given.
    NoRetention,
    Last,
    Daily,
    Weekly,
    Monthly,
    NewestOfMesh,
    NewestCompleteOfMesh,
    /// Its period is unknown.
    FutureDate,
}

/// Applies a [`Retention`] to snapshots, which it must be given from newest to oldest.
#[derive(Debug, Clone)]
pub(super) struct Selector {
    retention: Retention,
    now_ms: u64,
    seen: usize,
    meshes: Groups<String>,
    /// The retained days, weeks and months.
    periods: [Groups<u64>; 3],
}

/// The retained groups of one kind, and whether each has a complete snapshot yet.
#[derive(Debug, Clone, Default)]
struct Groups<K>(BTreeMap<K, bool>);

/// The role of a kept snapshot in its group.
enum Role {
    Newest,
    NewestComplete,
}

impl Retention {
    /// Whether any option was given.
    pub(crate) fn is_set(&self) -> bool {
        self.options().next().is_some()
    }

    fn options(&self) -> impl Iterator<Item = (&'static str, NonZeroUsize)> {
        let names = ["--keep", "--keep-daily", "--keep-weekly", "--keep-monthly"];
        let counts = [self.keep, self.keep_daily, self.keep_weekly, self.keep_monthly];
        names.into_iter().zip(counts).filter_map(|(name, count)| Some((name, count?)))
    }
}

/// Formats the options as on a command line.
impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.options().map(|(name, count)| format!("{name} {count}")).collect::<Vec<_>>().join(" "))
    }
}

impl fmt::Display for KeepReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoRetention => "no retention option",
            Self::Last => "last",
            Self::Daily => "daily",
            Self::Weekly => "weekly",
            Self::Monthly => "monthly",
            Self::NewestOfMesh => "newest of its mesh",
            Self::NewestCompleteOfMesh => "newest complete of its mesh",
            Self::FutureDate => "dated in the future",
        })
    }
}

impl Selector {
    /// `now_ms` only ever causes more snapshots to be kept.
    pub(super) fn new(retention: Retention, now_ms: u64) -> Self {
        Self { retention, now_ms, seen: 0, meshes: Groups::default(), periods: Default::default() }
    }

    /// Whether the next snapshot would be kept if it were complete. If not, it need not be read.
    pub(super) fn may_keep(&self, name: &SnapshotName) -> bool {
        !self.clone().select(name, true).is_empty()
    }

    /// Returns the reasons to keep the next snapshot. Without any, it is to be removed.
    pub(super) fn select(&mut self, name: &SnapshotName, is_complete: bool) -> Vec<KeepReason> {
        let Retention { keep, keep_daily, keep_weekly, keep_monthly } = self.retention;
        let mut reasons = Vec::new();
        if !self.retention.is_set() {
            return vec![KeepReason::NoRetention];
        }
        self.seen += 1;
        if keep.is_some_and(|keep| self.seen <= keep.get()) {
            reasons.push(KeepReason::Last);
        }
        if name.made_ms > self.now_ms.saturating_add(CLOCK_SKEW_MS_MAX) {
            // After one such snapshot all later ones are named a millisecond apart, and would count as one day.
            reasons.extend(keep_daily.or(keep_weekly).or(keep_monthly).map(|_| KeepReason::FutureDate));
        } else {
            let rules = [
                (KeepReason::Daily, keep_daily, name.made_ms / DAY_MS),
                (KeepReason::Weekly, keep_weekly, week_of(name.made_ms)),
                (KeepReason::Monthly, keep_monthly, month_of(name.made_ms)),
            ];
            for (groups, (reason, count, period)) in self.periods.iter_mut().zip(rules) {
                let role = groups.admit(period, is_complete, count.map_or(0, NonZeroUsize::get));
                reasons.extend(role.map(|_| reason));
            }
        }
        reasons.extend(self.meshes.admit(name.mesh.clone(), is_complete, usize::MAX).map(|role| match role {
            Role::Newest => KeepReason::NewestOfMesh,
            Role::NewestComplete => KeepReason::NewestCompleteOfMesh,
        }));
        reasons
    }
}

impl<K: Ord> Groups<K> {
    /// Returns the role of a snapshot in its group, if it has one and the group is among the first `groups_max`.
    fn admit(&mut self, group: K, is_complete: bool, groups_max: usize) -> Option<Role> {
        let role = match self.0.get(&group) {
            None if self.0.len() < groups_max => Role::Newest,
            Some(false) if is_complete => Role::NewestComplete,
            _ => return None,
        };
        self.0.insert(group, is_complete);
        Some(role)
    }
}

/// Numbers the weeks, which begin on Monday. The epoch was a Thursday.
fn week_of(time_ms: u64) -> u64 {
    (time_ms / DAY_MS + 3) / 7
}

fn month_of(time_ms: u64) -> u64 {
    let time = DateTime::from_timestamp_millis(time_ms.cast_signed()).unwrap_or_default();
    u64::from(time.year().unsigned_abs()) * 12 + u64::from(time.month0())
}

#[cfg(test)]
mod tests;
