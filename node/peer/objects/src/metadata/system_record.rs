//! The exhaustive list of the records in the mesh's own bucket.
//!
//! Backups, restores, key rotation, quotas, health checks and expiry match [`SystemRecord`] without a wildcard, so a
//! new kind does not compile until each of them handles it. A record of no listed kind cannot be written.

use std::fmt::Display;
use std::time::Duration;

use shoal_types::{BucketName, ObjectEntry, ObjectName, RegisterKey, Result};

use crate::metadata::Metadata;
use crate::metadata::conditional_write::PutCondition;

const PAGE: u32 = 200;

macro_rules! system_records {
    ($($(#[$doc:meta])* $kind:ident = $folder:literal,)+) => {
        /// A kind of record in the mesh's own bucket.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum SystemRecord {
            $($(#[$doc])* $kind,)+
        }

        impl SystemRecord {
            pub const ALL: &[Self] = &[$(Self::$kind),+];

            /// The folder of such records, or the key of the only one.
            pub const fn prefix(self) -> &'static str {
                match self {
                    $(Self::$kind => $folder,)+
                }
            }
        }
    };
}

system_records! {
    Keys = "keys/all",
    Credentials = "credentials/all",
    CertificateAuthority = "tls/authority",
    /// Says that a bucket exists, even if it is empty.
    Bucket = "buckets/",
    Cors = "cors/",
    /// The quota and the expiry rules of a bucket.
    Limits = "limits/",
    /// Has a dropped table deleted when its time has come.
    TrashReminder = "trash/",
    Job = "jobs/",
    JobTombstone = "requests/",
    /// The stored answer or the pinned inputs of a job.
    Answer = "answers/",
    CachedResult = "results/",
    Session = "sessions/",
    SessionPart = "session-parts/",
    Upload = "uploads/",
    UploadPart = "parts/",
    Lock = "locks/",
    /// Says that a name is a source, a materialized view or a sink.
    StreamMarker = "live/",
    /// The sources that share a replication slot.
    ReplicationSlot = "slots/",
    ActorCode = "actor-code/",
    ActorHead = "actors/",
    /// Has the mesh wake an actor.
    ActorMarker = "actor-markers/",
    /// The replies to earlier callers of an actor.
    ActorReplies = "actor-replies/",
    ActorHolds = "actor-holds/all",
}

/// What removes a record. Garbage collection then deletes its chunks, as it does for any object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Removal {
    /// A user, directly or by removing what it belongs to.
    ByUser,
    /// The service that has written it, by rules of its own.
    ByService,
    /// The sweeper, once it is this old. Its name begins with its time, so that a listing gives the oldest first.
    AtAge(Duration),
}

impl SystemRecord {
    /// Returns the kind of a name and the rest of its key. It is `None` for users' objects, and for later releases' kinds.
    pub fn of(name: &ObjectName) -> Option<(Self, &str)> {
        let key = (name.bucket() == BucketName::SYSTEM).then(|| name.key())?;
        Self::ALL.iter().find_map(|kind| Some((*kind, key.strip_prefix(kind.prefix())?)))
    }

    pub fn of_key(key: &RegisterKey) -> Option<(Self, &str)> {
        if let RegisterKey::Object(name) = key { Self::of(name) } else { None }
    }

    pub fn name(self, rest: impl Display) -> Result<ObjectName> {
        ObjectName::system(&format!("{}{rest}", self.prefix()))
    }

    /// The prefix with the bucket, as listings take it.
    pub fn path(self) -> String {
        format!("{}/{}", BucketName::SYSTEM, self.prefix())
    }

    pub fn removal(self) -> Removal {
        match self {
            Self::Keys
            | Self::Credentials
            | Self::CertificateAuthority
            | Self::Bucket
            | Self::Cors
            | Self::Limits
            | Self::StreamMarker
            | Self::ReplicationSlot
            | Self::ActorHead
            | Self::ActorHolds => Removal::ByUser,
            Self::TrashReminder
            | Self::Job
            | Self::JobTombstone
            | Self::Answer
            | Self::CachedResult
            | Self::Session
            | Self::SessionPart
            | Self::Upload
            | Self::UploadPart
            | Self::Lock
            | Self::ActorCode
            | Self::ActorMarker => Removal::ByService,
            Self::ActorReplies => Removal::AtAge(Duration::from_secs(900)),
        }
    }

    /// Whether losing its chunks loses a user's data, so that health checks and recovery must look at it.
    pub fn holds_user_data(self) -> bool {
        match self {
            Self::ActorHead | Self::ActorCode => true,
            Self::Keys
            | Self::Credentials
            | Self::CertificateAuthority
            | Self::Bucket
            | Self::Cors
            | Self::Limits
            | Self::TrashReminder
            | Self::Job
            | Self::JobTombstone
            | Self::Answer
            | Self::CachedResult
            | Self::Session
            | Self::SessionPart
            | Self::Upload
            | Self::UploadPart
            | Self::Lock
            | Self::StreamMarker
            | Self::ReplicationSlot
            | Self::ActorMarker
            | Self::ActorReplies
            | Self::ActorHolds => false,
        }
    }
}

impl Metadata {
    /// Removes the records that have passed the [age](Removal::AtAge) of their kind.
    pub async fn remove_aged_records(&self, now_ms: u64) -> Result<()> {
        for kind in SystemRecord::ALL {
            let Removal::AtAge(age) = kind.removal() else { continue };
            let is_aged =
                |entry: &&ObjectEntry| Duration::from_millis(now_ms.saturating_sub(entry.manifest.modified_ms)) > age;
            let mut after: Option<String> = None;
            loop {
                let (page, has_more) = self.list_system(kind.prefix(), after.as_deref(), PAGE).await?;
                for entry in page.iter().filter(is_aged) {
                    self.remove(&entry.name, &PutCondition::Always.into(), true).await?;
                }
                after = page.last().filter(|last| has_more && is_aged(last)).map(|last| last.name.to_string());
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_has_one_kind() {
        for kind in SystemRecord::ALL {
            assert_eq!(SystemRecord::of(&kind.name("x").unwrap()), Some((*kind, "x")));
        }
        assert_eq!(SystemRecord::of(&"b/jobs/x".parse().unwrap()), None);
    }
}
