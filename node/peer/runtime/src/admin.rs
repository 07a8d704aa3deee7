//! What operators see: status, the check of all replicas, metrics, diagnostics.

mod delegation;
pub(crate) mod disaster;
pub(crate) mod doctor;
pub(crate) mod fsck;
pub(crate) mod health;
pub(crate) mod metrics;
pub(crate) mod recovery;
mod requests;
pub(crate) mod status;
mod usage;
