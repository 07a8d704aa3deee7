use clap::Args;
use shoal_gateway::{parse_priority, parse_request_id};
use shoal_types::{JobOptions, JobTerms, RequestId};

use crate::failure::Failure;
use crate::timestamps;

/// The options that `shoal sql` and `shoal run` share.
#[derive(Debug, Args)]
pub struct JobFlags {
    /// Print the job's id and return; the mesh runs it and stores its answer. See: shoal job --help
    #[arg(long, help_heading = "Job")]
    pub detach: bool,

    /// Jobs with a higher priority get slots first: low (-10), normal (0), high (10), or a whole number.
    #[arg(long, value_parser = parse_priority, allow_negative_numbers = true, help_heading = "Job")]
    priority: Option<i32>,

    /// How long the job's record and stored answer are kept after its end, for example 30min or 7d [default: 1d if
    /// detached, else 1h].
    #[arg(long, value_name = "TIME", value_parser = parse_duration_ms, help_heading = "Job")]
    keep: Option<u64>,

    /// Any text that names this submission. A write that is repeated under it within a year is made once; so is a
    /// detached query while its job is kept.
    #[arg(long, value_name = "TEXT", value_parser = parse_request_id, help_heading = "Job")]
    request_id: Option<RequestId>,

    /// Run each task on two machines, and name a peer whose result differs. Programs must bear running twice.
    #[arg(long, help_heading = "Job")]
    verify: bool,
}

impl JobFlags {
    pub fn options(&self, timeout_ms: Option<u64>) -> JobOptions {
        JobOptions {
            request_id: self.request_id,
            is_detached: self.detach,
            priority: self.priority.unwrap_or(0),
            timeout_ms,
            keep_ms: self.keep,
            ..JobOptions::default()
        }
    }

    pub fn terms(&self) -> JobTerms {
        let mut terms = JobTerms::default();
        terms.verifies = self.verify;
        terms
    }

    /// Refuses the options that need a mesh, for a job that runs in this process.
    pub fn check_local(options: &JobOptions) -> Result<(), Failure> {
        let given = [
            ("--detach", options.is_detached),
            ("--keep", options.keep_ms.is_some()),
            ("--request-id", options.request_id.is_some()),
        ];
        given.into_iter().find(|(_, is_given)| *is_given).map_or(Ok(()), |(flag, _)| Err(Self::needs_mesh(flag)))
    }

    pub fn needs_mesh(flag: &str) -> Failure {
        Failure::usage(
            format!("{flag} needs a mesh, and this job would run in this process"),
            "start a peer with: shoal up -d, and bring the data there with: shoal put",
        )
    }
}

/// Parses seconds, or a time with its unit, into milliseconds.
pub fn parse_duration_ms(text: &str) -> Result<u64, String> {
    let seconds = timestamps::parse_seconds(text).map(|seconds| seconds as f64);
    match seconds.or_else(|| text.trim().trim_end_matches('s').parse().ok()) {
        Some(seconds) if seconds.is_finite() && seconds >= 0.001 => Ok((seconds * 1000.0).round() as u64),
        _ => Err(format!("'{text}' is no time above zero: 90, 0.5s, 15min, 12h and 7d are")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_seconds_or_has_a_unit() {
        for (text, ms) in [("90", 90_000), ("0.5s", 500), ("15min", 900_000), ("7d", 604_800_000)] {
            assert_eq!(parse_duration_ms(text), Ok(ms), "{text}");
        }
        for bad in ["", "0", "0s", "-1", "inf", "NaN", "5ms", "soon"] {
            assert!(parse_duration_ms(bad).is_err(), "{bad}");
        }
    }
}
