//! The options of a job, as query parameters of `POST /v1/sql` and `POST /v1/run`.
//!
//! They are parameters and not headers, because a peer refuses parameters that it does not know. So a peer that
//! starts a job has understood all of its options.

use axum::http::HeaderMap;
use reqwest::Url;
use serde::Deserialize;
use shoal_types::{Error, JobOptions, RequestId, Result};

use crate::query::RouteParameters;
use crate::{REQUEST_ID_HEADER, condition};

/// The longest timeout, and the longest time for which a job is kept: ten years.
const SECONDS_MAX: f64 = 10.0 * 365.0 * 86_400.0;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct JobParameters {
    request_id: Option<String>,
    resent: bool,
    detach: bool,
    priority: Option<String>,
    timeout_s: Option<f64>,
    keep_s: Option<f64>,
    speculate: bool,
}

impl RouteParameters for JobParameters {
    const USAGE: &'static [&'static str] = &[
        "request_id=TEXT",
        "resent=true",
        "detach=true",
        "priority=N",
        "timeout_s=SECONDS",
        "keep_s=SECONDS",
        "speculate=true",
    ];
}

impl JobParameters {
    /// The request id may also come in the header that has it for objects.
    pub(crate) fn into_options(self, headers: &HeaderMap) -> Result<JobOptions> {
        let named = self.request_id.as_deref().map(parse_request_id).transpose()?;
        let request_id = match (named, condition::id(headers, REQUEST_ID_HEADER)?) {
            (Some(named), Some(other)) if named != other => {
                return Err(Error::invalid(format!("request_id and {REQUEST_ID_HEADER} differ"), "send one of them"));
            }
            (named, other) => named.or(other),
        };
        if self.resent && request_id.is_none() {
            return Err(Error::invalid("a request that is resent needs its id", "add ?request_id=TEXT"));
        }
        Ok(JobOptions {
            request_id,
            is_resent: self.resent,
            is_detached: self.detach,
            priority: self.priority.as_deref().map_or(Ok(0), parse_priority)?,
            timeout_ms: self.timeout_s.map(|seconds| to_ms("timeout_s", seconds)).transpose()?,
            keep_ms: self.keep_s.map(|seconds| to_ms("keep_s", seconds)).transpose()?,
            races_programs: self.speculate,
        })
    }
}

/// Parses the request id of a job: 32 hex digits, or any other text, which stands for its hash.
pub fn parse_request_id(text: &str) -> Result<RequestId> {
    if text.trim().is_empty() {
        return Err(Error::invalid("the request id is empty", "name this submission, for example load-2026-03-01"));
    }
    Ok(text.parse().unwrap_or_else(|_| {
        let hash = blake3::hash(text.as_bytes());
        RequestId::from_bytes(std::array::from_fn(|at| hash.as_bytes()[at]))
    }))
}

/// Parses a priority: a whole number, or `low` (-10), `normal` (0) or `high` (10).
pub fn parse_priority(text: &str) -> Result<i32> {
    match text {
        "low" => Ok(-10),
        "normal" => Ok(0),
        "high" => Ok(10),
        number => number.parse().map_err(|_| {
            let shown: String = number.chars().take(40).collect();
            Error::invalid(format!("'{shown}' is no priority: low, normal, high and whole numbers are"), "")
        }),
    }
}

/// Adds the options that are not the default ones.
pub(crate) fn with_options(mut url: Url, options: &JobOptions) -> Url {
    let flag = |is_set: bool| is_set.then(|| "true".to_owned());
    let seconds = |ms: u64| format!("{}.{:03}", ms / 1000, ms % 1000);
    for (name, value) in [
        ("request_id", options.request_id.map(|id| id.to_string())),
        ("resent", flag(options.is_resent)),
        ("detach", flag(options.is_detached)),
        ("priority", (options.priority != 0).then(|| options.priority.to_string())),
        ("timeout_s", options.timeout_ms.map(seconds)),
        ("keep_s", options.keep_ms.map(seconds)),
        ("speculate", flag(options.races_programs)),
    ] {
        if let Some(value) = value {
            url.query_pairs_mut().append_pair(name, &value);
        }
    }
    url
}

fn to_ms(name: &str, seconds: f64) -> Result<u64> {
    if !(0.001..=SECONDS_MAX).contains(&seconds) {
        return Err(Error::invalid(format!("{name} is {seconds}"), "it takes seconds, from 0.001 to ten years"));
    }
    Ok((seconds * 1000.0).round() as u64)
}

#[cfg(test)]
mod tests {
    use axum::extract::Query;

    use super::*;

    fn parse(url: &str) -> Result<JobOptions> {
        Query::<JobParameters>::try_from_uri(&url.parse().unwrap()).unwrap().0.into_options(&HeaderMap::new())
    }

    #[test]
    fn options_arrive_as_they_were_sent_and_defaults_are_left_out() {
        let url = Url::parse("http://127.0.0.1:1/v1/sql").unwrap();
        assert_eq!(with_options(url.clone(), &JobOptions::default()), url);
        let all = JobOptions {
            request_id: Some(parse_request_id("nightly load").unwrap()),
            is_resent: true,
            is_detached: true,
            priority: -3,
            timeout_ms: Some(1_001),
            keep_ms: Some(86_400_000),
            races_programs: true,
        };
        assert_eq!(parse(with_options(url, &all).as_str()), Ok(all));
        let named = parse("/?request_id=nightly+load&priority=high").unwrap();
        assert_eq!((named.request_id, named.priority), (all.request_id, 10));
    }

    #[test]
    fn impossible_options_are_refused() {
        for query in ["request_id=", "resent=true", "priority=urgent", "timeout_s=0", "timeout_s=NaN", "keep_s=1e99"] {
            assert!(parse(&format!("/?{query}")).is_err(), "{query}");
        }
    }
}
