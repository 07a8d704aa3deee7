//! The kinds of stored values.

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_types::{BucketLimits, BucketSettings, LastScrub, Layout, MeshSettings, NameValue, RecoveryRecord};

/// A type whose values are stored. The names of its fields and variants, at any depth, are a stored format.
pub trait Stored: Serialize + DeserializeOwned {
    const KIND: Kind;
}

macro_rules! kinds {
    ($($kind:ident = $description:literal,)+) => {
        /// Selects the upgrade of a value's earlier formats, and names the value in errors.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Kind {
            $($kind,)+
        }

        impl Kind {
            pub const ALL: &[Self] = &[$(Self::$kind),+];
        }

        impl fmt::Display for Kind {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self {
                    $(Self::$kind => $description,)+
                })
            }
        }
    };
}

kinds! {
    // Registers.
    Name = "the record of a name",
    BucketSettings = "the settings of a bucket",
    Layout = "a layout",

    // Objects and their parts.
    BucketLimits = "the limits of a bucket",
    Keys = "the list of keys",
    Credentials = "the list of credentials",
    JobRecord = "the record of a job",
    Publication = "the list of a job's outputs",
    ProgramSummary = "the summary of a reusable result",
    ActorHead = "the record of an actor",
    ActorMarker = "the wake-up marker of an actor",
    ActorReplies = "the archived replies of an actor",
    ActorHolds = "the list of holds on actors",
    FeedState = "the state of a connector",
    FileMemo = "the list of a source's files",
    SlotMembers = "the sources of a replication slot",

    // A peer's notes.
    Addresses = "the addresses of other peers",
    Incarnation = "the peer's incarnation",
    Joined = "the time at which the peer joined",
    Role = "the peer's role",
    Secrets = "the mesh's secrets",
    MeshSettings = "the mesh's settings",
    Recovery = "the record of a recovery",
    Witnesses = "the history of the peer's promises",
    HistoryVerdict = "the verdict on the peer's history",
    LastScrub = "the result of the last scrub",
    ScrubCheckpoint = "the position of a scrub",

    // Backups.
    Snapshot = "a snapshot",
}

macro_rules! stored_types {
    ($($type:ty => $kind:ident,)+) => {
        $(impl Stored for $type {
            const KIND: Kind = Kind::$kind;
        })+
    };
}

stored_types! {
    NameValue => Name,
    BucketSettings => BucketSettings,
    BucketLimits => BucketLimits,
    Layout => Layout,
    MeshSettings => MeshSettings,
    RecoveryRecord => Recovery,
    LastScrub => LastScrub,
}
