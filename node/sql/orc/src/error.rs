//! Why a file cannot be read.

use arrow::error::ArrowError;

pub(crate) type Result<T> = std::result::Result<T, OrcError>;

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OrcError {
    #[error("it is no valid ORC file: {0}")]
    Damaged(String),
    #[error("ORC files with {0} are not read")]
    Unsupported(String),
    #[error("the type of a column nests more than {} levels deep", shoal_types::limits::TYPE_DEPTH_MAX)]
    TooDeep,
    #[error("{what} would take more than {} MiB", bytes_max >> 20)]
    TooLarge { what: &'static str, bytes_max: usize },
}

pub(crate) fn damaged(what: impl ToString) -> OrcError {
    OrcError::Damaged(what.to_string())
}

impl From<ArrowError> for OrcError {
    fn from(error: ArrowError) -> Self {
        damaged(error)
    }
}
