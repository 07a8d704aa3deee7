//! The options of a job, as query parameters of `POST /v1/sql` and `POST /v1/run`.
//!
//! They are parameters and not headers, because a peer refuses parameters that it does not know. So a peer that
//! starts a job has understood all of its options.

use axum::http::HeaderMap;
use reqwest::Url;
use serde::Deserialize;
use shoal_types::{Error, JobOptions, JobTerms, ParseIdError, ProgramNeeds, RequestId, Result};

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
    packages: Option<String>,
    gpus: Option<String>,
    reserve_memory: u64,
    labels: String,
    concurrency: Option<u32>,
    rows_per_task: Option<u64>,
    reuse: bool,
    reuse_version: Option<String>,
    no_reuse: bool,
    verify: bool,
    near: Option<String>,
    waiter: Option<String>,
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
        "packages=LOCK",
        "gpus=N",
        "reserve_memory=BYTES",
        "labels=NAME=VALUE,…",
        "concurrency=N",
        "rows_per_task=N",
        "reuse=true",
        "reuse_version=TEXT",
        "no_reuse=true",
        "verify=true",
        "near=PEER",
        "waiter=ID",
    ];
}

impl JobParameters {
    pub(crate) fn terms(&self) -> Result<JobTerms> {
        if self.reuse_version.is_some() && !self.reuse {
            return Err(Error::invalid("a version is for results that are reused", "ask for reuse too"));
        }
        let mut terms = JobTerms::default();
        terms.needs.packages.clone_from(&self.packages);
        terms.needs.milli_gpus = self.gpus.as_deref().map_or(Ok(0), ProgramNeeds::parse_gpus)?;
        terms.needs.memory_bytes = self.reserve_memory;
        terms.needs.labels = self.labels.split_terminator(',').map(ProgramNeeds::parse_label).collect::<Result<_>>()?;
        terms.needs.concurrency = self.concurrency;
        terms.rows_per_task = self.rows_per_task;
        terms.reuse = self.reuse.then(|| self.reuse_version.clone().unwrap_or_default());
        terms.is_fresh = self.no_reuse;
        terms.verifies = self.verify;
        terms.near = self.near.as_deref().map(parse_id).transpose()?;
        terms.waiter = self.waiter.as_deref().map(parse_id).transpose()?;
        Ok(terms)
    }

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

pub(crate) fn parse_id<T: std::str::FromStr<Err = ParseIdError>>(text: &str) -> Result<T> {
    text.parse().map_err(|error: ParseIdError| Error::invalid(error.to_string(), ""))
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
pub(crate) fn with_options(url: Url, options: &JobOptions) -> Url {
    let seconds = |ms: u64| format!("{}.{:03}", ms / 1000, ms % 1000);
    let parameters = [
        ("request_id", options.request_id.map(|id| id.to_string())),
        ("resent", flag(options.is_resent)),
        ("detach", flag(options.is_detached)),
        ("priority", (options.priority != 0).then(|| options.priority.to_string())),
        ("timeout_s", options.timeout_ms.map(seconds)),
        ("keep_s", options.keep_ms.map(seconds)),
        ("speculate", flag(options.races_programs)),
    ];
    with_parameters(url, parameters)
}

/// Adds the terms that are not the default ones.
pub(crate) fn with_terms(url: Url, terms: &JobTerms) -> Url {
    let needs = &terms.needs;
    let labels: Vec<_> = needs.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let parameters = [
        ("packages", needs.packages.clone()),
        ("gpus", (needs.milli_gpus > 0).then(|| (f64::from(needs.milli_gpus) / 1000.0).to_string())),
        ("reserve_memory", (needs.memory_bytes > 0).then(|| needs.memory_bytes.to_string())),
        ("labels", (!labels.is_empty()).then(|| labels.join(","))),
        ("concurrency", needs.concurrency.map(|tasks| tasks.to_string())),
        ("rows_per_task", terms.rows_per_task.map(|rows| rows.to_string())),
        ("reuse", flag(terms.reuse.is_some())),
        ("reuse_version", terms.reuse.clone().filter(|version| !version.is_empty())),
        ("no_reuse", flag(terms.is_fresh)),
        ("verify", flag(terms.verifies)),
    ];
    with_parameters(url, parameters)
}

fn flag(is_set: bool) -> Option<String> {
    is_set.then(|| "true".to_owned())
}

fn with_parameters(mut url: Url, parameters: impl IntoIterator<Item = (&'static str, Option<String>)>) -> Url {
    for (name, value) in parameters {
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
    fn terms_arrive_as_they_were_sent_and_impossible_ones_are_refused() {
        let parse = |url: &str| Query::<JobParameters>::try_from_uri(&url.parse().unwrap()).unwrap().0.terms();
        let url = Url::parse("http://127.0.0.1:1/v1/run").unwrap();
        assert_eq!(with_terms(url.clone(), &JobTerms::default()), url);
        let all = "packages=a.lock&gpus=0.25&reserve_memory=9&labels=a%3D1%2Cb%3D2&concurrency=2&rows_per_task=5\
                   &reuse=true&reuse_version=v2&no_reuse=true&verify=true";
        assert_eq!(with_terms(url, &parse(&format!("/?{all}")).unwrap()).query(), Some(all));
        for query in ["gpus=1.5", "gpus=-1", "gpus=NaN", "gpus=0.0001", "labels=lab", "reuse_version=2"] {
            assert!(parse(&format!("/?{query}")).is_err(), "{query}");
        }
    }

    #[test]
    fn impossible_options_are_refused() {
        for query in ["request_id=", "resent=true", "priority=urgent", "timeout_s=0", "timeout_s=NaN", "keep_s=1e99"] {
            assert!(parse(&format!("/?{query}")).is_err(), "{query}");
        }
    }
}
