//! Bugs put in on purpose.
//!
//! A test-only switch: the simulator must find each of them, or it would not
//! find their like. They are compiled in only with the cargo feature
//! `planted`, and then at most one is switched on in a peer, by
//! `PeerConfig::planted`. Without the feature every check is a constant `false`.

use std::fmt;
use std::str::FromStr;

use crate::common::node::Node;

macro_rules! planted {
    ($($(#[$doc:meta])* $name:ident = $text:literal,)*) => {
        /// A bug that a hurried author might have written.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum InjectedBug {
            $($(#[$doc])* $name,)*
        }

        impl InjectedBug {
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// Whether peers of this build can have any.
            pub const POSSIBLE: bool = cfg!(feature = "planted");

            /// Its name on a command line or in a file.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }
        }
    };
}

planted! {
    /// An acceptor answers a batch first and writes it 30–100 ms later: a
    /// crash in between makes it forget promises and acceptances.
    PromiseNotSynced = "promise-not-synced",
    /// Only the first live acceptor of each group is asked.
    QuorumOfOne = "quorum-of-one",
    /// A put returns when the first copy of a chunk is made; no other is.
    AckBeforeReplicas = "ack-before-replicas",
    /// A peer that has left stops at once, whether or not the others know that the
    /// layout has settled.
    GoesUntold = "goes-untold",
    /// A joint layout ends although members still have to send their data.
    SettleTooEarly = "settle-too-early",
    /// Acceptors carry out operations of any layout version.
    NoFence = "no-fence",
    /// A peer reports every chunk that it owns in a settled layout, without a look at
    /// its disk, and does not replace a broken copy when it is read. So a damaged or
    /// missing copy stays missing.
    RepairTrusts = "repair-trusts",
    /// All rounds of repair after the first do nothing and report success.
    SkipsRepair = "skips-repair",
    /// Tasks that are no longer wanted run on, and the peers that keep outputs of a job
    /// are not told that it is over.
    ForgetsToCancel = "forgets-to-cancel",
    /// An answer that was lost in the middle continues with another attempt from its
    /// beginning: the reader gets the first frames twice.
    AnswerMixesAttempts = "answer-mixes-attempts",
    /// A peer that others declared dead does not continue as a later incarnation.
    DeafToDeath = "deaf-to-death",
    /// A name is read from the acceptor here if that has a value.
    StaleRead = "stale-read",
    /// The queue of tasks has no bound.
    UnboundedQueue = "unbounded-queue",
    /// A task that arrives after its job was released runs all the same, and its output
    /// is kept for ever.
    RunsReleasedTasks = "runs-released-tasks",
    /// A layout is in force without being written to disk: after a restart an older one
    /// applies.
    LayoutNotKept = "layout-not-kept",
    /// An owner that refused its copy of a chunk counts as having it.
    FailedCopyCounts = "failed-copy-counts",
    /// A surplus copy is deleted without asking whether its owners have theirs, even
    /// while it is being sent to them.
    ShedsUnasked = "sheds-unasked",
    /// An unreferenced chunk is deleted at once, even if it is about to be listed.
    CollectsAtOnce = "collects-at-once",
    /// Only this peer is asked for references to chunks.
    CollectsUnasked = "collects-unasked",
    /// A tombstone is deleted by the acceptors that hold it without asking whether
    /// there are others.
    ForgetsUnasked = "forgets-unasked",
    /// A peer that rejoins the layout keeps its old register state.
    KeepsOldRegisters = "keeps-old-registers",
    /// A write that finds its own value, left by an attempt of unknown outcome, takes
    /// it for another's and reports a failure.
    ForgetsOwnWrite = "forgets-own-write",
    /// The old version of a name is archived after the name was replaced.
    KeepsHistoryLate = "keeps-history-late",
    /// Ids of appends are not remembered: a repeated one is made again.
    AppendsTwice = "appends-twice",
    /// A peer takes the Merkle tree of any partner for equal to its own, and so never
    /// finds what that one lacks.
    SumsAgree = "sums-agree",
    /// Repair skips chunks that one round of garbage collection found unreferenced: a
    /// peer that leaves takes along what was put a moment ago.
    PassesOverUnlisted = "passes-over-unlisted",
    /// A peer that has left does not check, under the layout without it, whether the
    /// others have all that it holds.
    GoesWithoutLook = "goes-without-look",
    /// Members without weight count as keepers of names: a layout settles while too
    /// many acceptors are unreachable.
    CountsWeightless = "counts-weightless",
    /// An owner that was unreachable when a chunk got a higher number of copies is not
    /// told of it.
    KeepsOldNumber = "keeps-old-number",
    /// A coordinator that takes a job over plans it again, and adopts the outputs of the
    /// earlier plan all the same.
    ReplansOnTakeover = "replans-on-takeover",
    /// A request that is sent again starts a new job, so a write is made twice.
    IgnoresRequestId = "ignores-request-id",
    /// A coordinator that takes a job over runs all of its tasks again.
    AdoptsNothing = "adopts-nothing",
    /// A step writes its rows first, and how far it has read afterwards.
    StepsInTwoWrites = "steps-in-two-writes",
    /// A keeper that takes a view over starts from the value that it first saw, and does not
    /// compare that with the register.
    StepsFromMemory = "steps-from-memory",
    /// The watermark of a source follows the clock of the peer that appends.
    WatermarkFromClock = "watermark-from-clock",
    /// A step takes whole segments, although the first may have been joined with rows that the
    /// view has read.
    ReadsByBorders = "reads-by-borders",
    /// A guest trusts its lease however long it has slept, and lists chunks that were collected.
    TrustsOldLease = "trusts-old-lease",
    /// A source looks for a repeated request among its latest ones alone.
    ForgetsOldAppends = "forgets-old-appends",
}

/// A further bug, in how members trust each other. [`InjectedBug`] can gain no variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum InjectedMemberBug {
    /// A peer votes although a witness has seen a later state of its disk.
    IgnoresWitnesses,
    /// A peer takes another's word for a death.
    BelievesDeaths,
    /// The host of an actor writes its state whatever another host has written meanwhile.
    OverwritesActors,
    /// One zone may hold the majority of a name's acceptors, although other zones have room.
    CrowdsOneZone,
    /// A listing fails if more than two members are silent, even when it is provably complete.
    ListsWithTwoSilent,
    /// A peer expires data by its own wall clock instead of the members' median time.
    TrustsOwnClock,
    /// Actors go on exchanging messages while a backup reads them.
    IgnoresActorHolds,
}

impl fmt::Display for InjectedBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for InjectedBug {
    type Err = UnknownBug;

    fn from_str(text: &str) -> Result<Self, UnknownBug> {
        Self::ALL.iter().copied().find(|bug| bug.as_str() == text).ok_or_else(|| UnknownBug(text.into()))
    }
}

/// There is no injected bug of that name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("there is no injected bug '{0}'")]
pub struct UnknownBug(String);

impl Node {
    /// Whether this peer has the bug.
    #[cfg(feature = "planted")]
    pub fn has_injected(&self, bug: InjectedBug) -> bool {
        self.config.planted == Some(bug)
    }

    pub fn has_member_bug(&self, _bug: InjectedMemberBug) -> bool {
        #[cfg(feature = "planted")]
        return self.config.planted_member_bug == Some(_bug);
        #[cfg(not(feature = "planted"))]
        false
    }

    /// Whether this peer has the bug: no.
    #[cfg(not(feature = "planted"))]
    pub const fn has_injected(&self, _: InjectedBug) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bug_is_found_by_its_name() {
        for bug in InjectedBug::ALL {
            assert_eq!(bug.as_str().parse(), Ok(*bug));
        }
        assert!("no-such-bug".parse::<InjectedBug>().is_err());
    }
}
