//! The audit log: what keys have asked to change, and what was refused.

use std::net::IpAddr;

use shoal_types::{Caller, JobId, KeyName, Result, shown_url};
use tracing::field::display;

/// `RUST_LOG` selects these lines by it.
const TARGET: &str = "shoal::audit";

/// Checks that a caller may change a place, and logs the request of a key.
pub(crate) fn check_write(caller: &Caller, action: &str, place: &str) -> Result<()> {
    log(caller, action, Some(place), caller.check_write(place))
}

/// Checks that a caller may change the mesh, and logs the request of a key. `action` completes "may not …".
pub(crate) fn check_admin(caller: &Caller, action: &str) -> Result<()> {
    log(caller, action, None, caller.check_admin(action))
}

/// Logs the verdict on a request of a key, and passes it on.
pub(crate) fn log(caller: &Caller, action: &str, place: Option<&str>, verdict: Result<()>) -> Result<()> {
    if let Some(key) = caller.key() {
        let outcome = if verdict.is_ok() { "allowed" } else { "refused" };
        tracing::info!(target: TARGET, key = %key.name, action, place = place.map(shown_url), "{outcome}");
    }
    verdict
}

pub(crate) fn job(caller: &Caller, action: &str, job: JobId) {
    if let Some(key) = caller.key() {
        tracing::info!(target: TARGET, key = %key.name, action, %job, "allowed");
    }
}

/// Logs that a key was made or removed, also by the owner.
pub(crate) fn key_changed(caller: &Caller, name: &KeyName, change: &str) {
    let key = caller.key().map(|key| display(&key.name));
    tracing::info!(target: TARGET, key, %name, "a key was {change}");
}

pub(super) fn wrong_key(source: Option<IpAddr>, lately: u64) {
    tracing::warn!(target: TARGET, from = source.map(display), lately, "a wrong key was refused");
}
