//! The options and the lines of a bucket's quota and expiry.

use clap::Args;
use shoal_gateway::view::LimitsView;
use shoal_types::{ExpiryRule, LimitsChange};

use super::parse_history;
use crate::units;

#[derive(Debug, Args)]
pub(super) struct LimitArgs {
    /// The most that the bucket holds, with old versions, unfinished uploads and stored answers: 100GiB, none.
    #[arg(long, value_name = "SIZE", value_parser = parse_quota)]
    quota: Option<u64>,

    /// Remove objects so long after their last change: 12h, 30d, none. Tables and streams stay.
    #[arg(long, value_name = "TIME", value_parser = parse_age, group = "expiry")]
    expire: Option<u64>,

    /// Delete old versions so long after they were replaced, if that is before the history ends.
    #[arg(long, value_name = "TIME", value_parser = parse_age, group = "expiry")]
    expire_versions: Option<u64>,

    /// Abort unfinished uploads in parts so long after they began.
    #[arg(long, value_name = "TIME", value_parser = parse_age, group = "expiry")]
    expire_uploads: Option<u64>,

    /// The keys that these three are for, without the bucket: tmp/. By default all.
    #[arg(long, value_name = "PREFIX", value_parser = parse_prefix, requires = "expiry")]
    prefix: Option<String>,
}

impl LimitArgs {
    /// `None` if no option is given.
    pub(super) fn change(self) -> Option<LimitsChange> {
        let mut change = LimitsChange::default();
        (change.quota_bytes, change.prefix) = (self.quota, self.prefix.unwrap_or_default());
        (change.objects_s, change.versions_s, change.uploads_s) =
            (self.expire, self.expire_versions, self.expire_uploads);
        Some(change).filter(|change| *change != LimitsChange::default())
    }
}

fn parse_quota(text: &str) -> Result<u64, String> {
    if text == "none" { Ok(0) } else { units::parse_bytes(text) }
}

/// An age of zero could mean at once, or never.
fn parse_age(text: &str) -> Result<u64, String> {
    match parse_history(text)? {
        0 if text != "none" => Err("give 1s or more, or none for never".into()),
        seconds => Ok(seconds),
    }
}

fn parse_prefix(text: &str) -> Result<String, String> {
    match text.contains('*') {
        true => Err("a prefix is no pattern: tmp/ is all below that folder".into()),
        false => Ok(text.into()),
    }
}

/// A label and a text for the quota, and for each rule.
pub(super) fn describe(limits: &LimitsView) -> Vec<(&'static str, String)> {
    let quota = limits.quota_bytes.map(|quota| match limits.used_bytes {
        Some(used) => format!("{}, of which {} are used", units::bytes(quota), units::bytes(used)),
        None => units::bytes(quota),
    });
    let rules = limits.expiry.iter().map(|rule| ("expiry", describe_rule(&limits.name, rule)));
    quota.map(|quota| ("quota", quota)).into_iter().chain(rules).collect()
}

fn describe_rule(bucket: &str, rule: &ExpiryRule) -> String {
    let ages = [("objects", rule.objects_s), ("old versions", rule.versions_s), ("uploads", rule.uploads_s)];
    let ages = ages.into_iter().filter_map(|(what, age)| Some(format!("{what} after {}", units::age(age? as f64))));
    let state = if rule.disabled { " (disabled)" } else { "" };
    format!("{bucket}/{}*: {}{state}", rule.prefix, ages.collect::<Vec<_>>().join(", "))
}
