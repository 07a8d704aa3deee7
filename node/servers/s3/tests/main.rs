//! Parts of the S3 protocol, each by itself. `.ci/clients` and `.ci/s3-tests` test it with real clients.

mod checksum;
mod cors;
mod coverage;
mod dates;
mod error;
mod hosts;
mod signature;
mod skipped_text;
