//! The checksums of S3: five algorithms, for whole objects and for objects in parts.

use crc_fast::CrcAlgorithm;
use data_encoding::BASE64;
use http::HeaderMap;
use s3s::checksum::ChecksumHasher;
use s3s::dto::{self, ChecksumAlgorithm, ChecksumType};
use s3s::{S3Result, s3_error};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    Crc32,
    Crc32c,
    Crc64Nvme,
    Sha1,
    Sha256,
}

/// A checksum as S3 writes it: base64, and `-N` behind a checksum of the checksums of N parts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checksum {
    pub algorithm: Algorithm,
    pub value: String,
}

/// Computes a checksum of bytes that come in pieces.
pub struct Hasher {
    algorithm: Algorithm,
    state: ChecksumHasher,
}

/// Sets the five checksum fields that many answers have.
macro_rules! with_checksum {
    ($answer:expr, $checksum:expr) => {{
        let (mut answer, fields) = ($answer, $crate::checksum::Checksum::fields($checksum));
        answer.checksum_crc32 = fields.checksum_crc32;
        answer.checksum_crc32c = fields.checksum_crc32c;
        answer.checksum_crc64nvme = fields.checksum_crc64nvme;
        answer.checksum_sha1 = fields.checksum_sha1;
        answer.checksum_sha256 = fields.checksum_sha256;
        answer
    }};
}

/// The checksum in the five fields that many requests have.
macro_rules! checksum_in {
    ($request:expr) => {
        $crate::checksum::Checksum::among([
            &$request.checksum_crc32,
            &$request.checksum_crc32c,
            &$request.checksum_crc64nvme,
            &$request.checksum_sha1,
            &$request.checksum_sha256,
        ])
    };
}

pub(crate) use {checksum_in, with_checksum};

impl Algorithm {
    pub(crate) const ALL: [Self; 5] = [Self::Crc32, Self::Crc32c, Self::Crc64Nvme, Self::Sha1, Self::Sha256];

    pub(crate) fn parse(name: &str) -> S3Result<Self> {
        let found = Self::ALL.into_iter().find(|algorithm| algorithm.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| {
            s3_error!(NotImplemented, "there is no checksum {name:?}: use CRC32, CRC32C, CRC64NVME, SHA1 or SHA256")
        })
    }

    /// The algorithm that a request names, if any.
    pub(crate) fn wanted(name: Option<&ChecksumAlgorithm>) -> S3Result<Option<Self>> {
        name.map(|name| Self::parse(name.as_str())).transpose()
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Crc32 => ChecksumAlgorithm::CRC32,
            Self::Crc32c => ChecksumAlgorithm::CRC32C,
            Self::Crc64Nvme => ChecksumAlgorithm::CRC64NVME,
            Self::Sha1 => ChecksumAlgorithm::SHA1,
            Self::Sha256 => ChecksumAlgorithm::SHA256,
        }
    }

    /// The checksum of this algorithm in headers or trailers.
    pub(crate) fn find(self, headers: &HeaderMap) -> Option<Checksum> {
        let value = headers.get(format!("x-amz-checksum-{}", self.name()))?;
        Some(Checksum { algorithm: self, value: String::from_utf8_lossy(value.as_bytes()).into_owned() })
    }

    pub fn hasher(self) -> Hasher {
        let mut state = ChecksumHasher::default();
        match self {
            Self::Crc32 => state.crc32 = Some(Default::default()),
            Self::Crc32c => state.crc32c = Some(Default::default()),
            Self::Crc64Nvme => state.crc64nvme = Some(Default::default()),
            Self::Sha1 => state.sha1 = Some(Default::default()),
            Self::Sha256 => state.sha256 = Some(Default::default()),
        }
        Hasher { algorithm: self, state }
    }

    /// The CRC, if this is one. Only CRCs of parts give that of the whole.
    pub(crate) const fn crc(self) -> Option<CrcAlgorithm> {
        match self {
            Self::Crc32 => Some(CrcAlgorithm::Crc32IsoHdlc),
            Self::Crc32c => Some(CrcAlgorithm::Crc32Iscsi),
            Self::Crc64Nvme => Some(CrcAlgorithm::Crc64Nvme),
            Self::Sha1 | Self::Sha256 => None,
        }
    }
}

impl Hasher {
    pub fn update(&mut self, bytes: &[u8]) {
        self.state.update(bytes);
    }

    pub fn finish(self) -> Checksum {
        let fields = self.state.finalize();
        checksum_in!(fields).unwrap_or(Checksum { algorithm: self.algorithm, value: String::new() })
    }
}

impl Checksum {
    /// The checksum in a parameter of a link, if it is one.
    pub(crate) fn of_parameter(name: &str, value: &str) -> Option<Self> {
        let algorithm = Algorithm::parse(name.to_ascii_lowercase().strip_prefix("x-amz-checksum-")?).ok()?;
        Some(Self { algorithm, value: value.to_owned() })
    }

    /// Whether it is the CRC32 of no bytes, which Amazon's JavaScript SDK writes into links for any body.
    pub(crate) fn is_placeholder(&self) -> bool {
        self.algorithm == Algorithm::Crc32 && self.value == "AAAAAA=="
    }

    /// The first of the values, which are in the order of [`Algorithm::ALL`].
    pub(crate) fn among(values: [&Option<String>; 5]) -> Option<Self> {
        let mut all = Algorithm::ALL.into_iter().zip(values);
        all.find_map(|(algorithm, value)| Some(Self { algorithm, value: value.clone()? }))
    }

    /// The checksum of the parts' checksums.
    pub fn composite(algorithm: Algorithm, parts: &[(Self, u64)]) -> Self {
        let mut hasher = algorithm.hasher();
        for (part, _) in parts {
            hasher.update(&part.digest());
        }
        Self { algorithm, value: format!("{}-{}", hasher.finish().value, parts.len()) }
    }

    /// The CRC of the parts' bytes, from the CRC and the length of each. `None` if the algorithm is no CRC.
    pub fn of_full_object(algorithm: Algorithm, parts: &[(Self, u64)]) -> Option<Self> {
        let crc = algorithm.crc()?;
        let number = |part: &Self| part.digest().into_iter().fold(0, |high: u64, low| (high << 8) | u64::from(low));
        let ((first, _), rest) = parts.split_first()?;
        let append = |sum, (part, bytes): &(Self, u64)| crc_fast::checksum_combine(crc, sum, number(part), *bytes);
        let sum = rest.iter().fold(number(first), append).to_be_bytes();
        Some(Self { algorithm, value: BASE64.encode(if algorithm == Algorithm::Crc64Nvme { &sum } else { &sum[4..] }) })
    }

    /// Checks that a client has computed the same. Some leave the number of parts out.
    pub fn verify(&self, claimed: &Self) -> S3Result<()> {
        let without_count = self.value.split('-').next();
        if self == claimed || (self.algorithm == claimed.algorithm && without_count == Some(claimed.value.as_str())) {
            return Ok(());
        }
        let (name, value) = (self.algorithm.name(), &self.value);
        Err(s3_error!(BadDigest, "the {name} of what arrived is {value}, not {:?}; nothing was stored", claimed.value))
    }

    pub(crate) fn of_stored(stored: Option<&shoal_types::Checksum>) -> Option<Self> {
        let stored = stored?;
        Some(Self { algorithm: Algorithm::parse(&stored.algorithm).ok()?, value: stored.value.clone() })
    }

    pub(crate) fn to_stored(&self) -> shoal_types::Checksum {
        shoal_types::Checksum { algorithm: self.algorithm.name().into(), value: self.value.clone() }
    }

    pub(crate) fn kind(&self) -> ChecksumType {
        let is_composite = self.value.contains('-');
        ChecksumType::from_static(if is_composite { ChecksumType::COMPOSITE } else { ChecksumType::FULL_OBJECT })
    }

    /// The checksum in the fields of an answer.
    pub(crate) fn fields(checksum: Option<&Self>) -> dto::Checksum {
        let of = |algorithm| checksum.filter(|it| it.algorithm == algorithm).map(|it| it.value.clone());
        dto::Checksum {
            checksum_crc32: of(Algorithm::Crc32),
            checksum_crc32c: of(Algorithm::Crc32c),
            checksum_crc64nvme: of(Algorithm::Crc64Nvme),
            checksum_sha1: of(Algorithm::Sha1),
            checksum_sha256: of(Algorithm::Sha256),
            checksum_type: checksum.map(Self::kind),
            ..Default::default()
        }
    }

    fn digest(&self) -> Vec<u8> {
        BASE64.decode(self.value.as_bytes()).unwrap_or_default()
    }
}
