//! The audit log: what keys have asked to change, and what was refused.

use std::net::IpAddr;

use shoal_types::{Caller, Error, JobId, KeyName, KeyToken, Result, shown_url};
use tracing::field::display;

/// `RUST_LOG` selects these lines by it.
const TARGET: &str = "shoal::audit";

/// The most characters of one field. A name has fewer, but a refused request may have anything.
const FIELD_CHARS_MAX: usize = 1_200;

/// How a token begins, and its length.
const TOKEN_PREFIX: &str = "shoal_";
const TOKEN_BYTES: usize = 55;

/// The folder of a schema's macros and Python functions.
const FUNCTIONS_FOLDER: &str = "_shoal_macros";

/// Checks that a caller may change a place, and logs the request of a key.
pub(crate) fn check_write(caller: &Caller, action: &str, place: &str) -> Result<()> {
    log(caller, action, Some(place), caller.check_write(place).and_then(|()| check_code(caller, action, place)))
}

/// Storing a function as a file takes the right to run programs, since its callers would run it.
fn check_code(caller: &Caller, action: &str, place: &str) -> Result<()> {
    if ["remove", "purge"].contains(&action) || !place.split('/').any(|part| part == FUNCTIONS_FOLDER) {
        return Ok(());
    }
    let what = format!("files in {FUNCTIONS_FOLDER} can hold code, and this key may not run programs");
    caller.check_exec().map_err(|_| Error::forbidden(what, "use CREATE MACRO, or a key that was made with --exec"))
}

/// Checks that a caller may change the mesh, and logs the request of a key. `action` completes "may not …".
pub(crate) fn check_admin(caller: &Caller, action: &str) -> Result<()> {
    log(caller, action, None, caller.check_admin(action))
}

/// Logs the verdict on a request of a key, and passes it on.
pub(crate) fn log(caller: &Caller, action: &str, place: Option<&str>, verdict: Result<()>) -> Result<()> {
    write_line(caller, action, place, if verdict.is_ok() { "allowed" } else { "refused" });
    verdict
}

/// Logs that a request of a key was refused.
pub(crate) fn refusal(caller: &Caller, action: &str, place: Option<&str>) {
    write_line(caller, action, place, "refused");
}

/// Logs the failure of a job or of its description, if its key has too few rights. Planners refuse in many places.
pub(crate) fn job_failure(caller: &Caller, job: JobId, failure: &Error) {
    if let (Some(key), Error::Forbidden { what, .. }) = (caller.key(), failure) {
        let why = without_tokens(what);
        tracing::info!(target: TARGET, key = %key.name, action = "run a job", %job, why, "refused");
    }
}

fn write_line(caller: &Caller, action: &str, place: Option<&str>, outcome: &str) {
    if let Some(key) = caller.key() {
        let (action, place) = (without_tokens(action), place.map(|place| without_tokens(&shown_url(place))));
        tracing::info!(target: TARGET, key = %key.name, action, place, "{outcome}");
    }
}

/// Hadoop puts its user name, which is a token, into the names of folders.
fn without_tokens(text: &str) -> String {
    let (mut shown, mut rest) = (String::new(), text);
    while let Some(at) = rest.find(TOKEN_PREFIX) {
        let is_token = rest.get(at..at + TOKEN_BYTES).is_some_and(|word| word.parse::<KeyToken>().is_ok());
        let (word, bytes) = if is_token { ("TOKEN", TOKEN_BYTES) } else { (TOKEN_PREFIX, TOKEN_PREFIX.len()) };
        shown.extend([&rest[..at], word]);
        rest = &rest[at + bytes..];
    }
    shown.chars().chain(rest.chars()).take(FIELD_CHARS_MAX).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_in_a_name_is_not_logged() {
        let token = KeyToken::of_random([1; 10], [2; 20]).reveal();
        assert_eq!(without_tokens(&format!("tmp/shoal_{token}/é/{token}")), "tmp/shoal_TOKEN/é/TOKEN");
        assert_eq!(without_tokens("b/_shoal_view.json"), "b/_shoal_view.json");
    }
}
