//! Tells which features another peer has, by its release.

use shoal_types::PeerInfo;

/// A release of Shoal: its major and minor version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(u32, u32);

impl Release {
    pub const ADMIN_REQUESTS: Self = Self(0, 6);
    /// Earlier releases tell only the keepers of a stream that it was created.
    pub const ANNOUNCED_STREAMS: Self = Self(0, 6);
    pub const ATTRIBUTES: Self = Self(0, 3);
    pub const BALANCED_PLACEMENT: Self = Self(0, 6);
    pub const BUCKET_LIMITS: Self = Self(0, 4);
    /// Earlier releases answer with the Merkle trees of their last scan.
    pub const CURRENT_REGISTER_SUMS: Self = Self(0, 6);
    /// Earlier releases take a delete marker for an empty version.
    pub const DELETE_MARKERS: Self = Self(0, 4);
    pub const MESH_SETTINGS: Self = Self(0, 4);
    pub const RELAYS: Self = Self(0, 4);
    pub const SCANS_WITHOUT_CONTENTS: Self = Self(0, 6);
    pub const TEMPORARY_CHUNKS: Self = Self(0, 6);

    /// Whether a peer runs an earlier release. A version without numbers counts as the newest.
    pub fn is_lacking_at(self, peer: &PeerInfo) -> bool {
        Self::parse(&peer.version).is_some_and(|theirs| theirs < self)
    }

    fn parse(version: &str) -> Option<Self> {
        let mut numbers = version.split('.').map(|number| number.parse().ok());
        Some(Self(numbers.next()??, numbers.next()??))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_compared_as_numbers() {
        let lacks = |version: &str| {
            Release::RELAYS.is_lacking_at(&PeerInfo { version: version.into(), ..shoal_mocks::info(1) })
        };
        assert!(["0.1.0", "0.3.12"].into_iter().all(lacks));
        assert!(!["0.4.0-rc.1", "0.10.0", "1.0.0", "simulated"].into_iter().any(lacks));
    }
}
