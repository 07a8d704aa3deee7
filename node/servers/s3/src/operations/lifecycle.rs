//! A bucket's rules of expiry as S3's lifecycle configuration. A rule that Shoal cannot obey is refused.

use std::collections::BTreeSet;

use s3s::dto::*;
use s3s::{S3Error, S3Request, S3Result, s3_error};
use shoal_runtime::Peer;
use shoal_types::{ExpiryRule, LimitsChange};

use crate::error::OrS3;
use crate::names;

const DAY_S: u64 = 24 * 3600;

const ID_CHARS_MAX: usize = 255;

const ACTION: &str = "change the lifecycle of a bucket";

pub(super) async fn get_bucket_lifecycle_configuration(
    peer: &Peer,
    request: S3Request<GetBucketLifecycleConfigurationInput>,
) -> S3Result<GetBucketLifecycleConfigurationOutput> {
    let bucket = names::require_bucket(peer, &request.input.bucket).await?;
    let rules = peer.limits(&bucket).await.or_s3()?.expiry;
    if rules.is_empty() {
        return Err(s3_error!(NoSuchLifecycleConfiguration, "nothing expires in '{bucket}'"));
    }
    let rules = rules.into_iter().enumerate().map(|(at, rule)| to_s3_rule(at, rule)).collect();
    Ok(GetBucketLifecycleConfigurationOutput { rules: Some(rules), ..Default::default() })
}

pub(super) async fn put_bucket_lifecycle_configuration(
    peer: &Peer,
    request: S3Request<PutBucketLifecycleConfigurationInput>,
) -> S3Result<PutBucketLifecycleConfigurationOutput> {
    peer.check_admin(ACTION).or_s3()?;
    let rules = request.input.lifecycle_configuration.map(|it| it.rules).filter(|rules| !rules.is_empty());
    let rules = rules.ok_or_else(|| s3_error!(MalformedXML, "a lifecycle configuration has at least one rule"))?;
    let rules: Vec<ExpiryRule> = rules.into_iter().map(of_s3_rule).collect::<S3Result<_>>()?;
    let mut ids = BTreeSet::new();
    if rules.iter().filter_map(|rule| rule.id.as_ref()).any(|id| id.chars().count() > ID_CHARS_MAX || !ids.insert(id)) {
        return Err(s3_error!(InvalidArgument, "the ids of rules differ, and have at most {ID_CHARS_MAX} characters"));
    }
    replace_rules(peer, &request.input.bucket, rules).await?;
    Ok(PutBucketLifecycleConfigurationOutput::default())
}

pub(super) async fn delete_bucket_lifecycle(
    peer: &Peer,
    request: S3Request<DeleteBucketLifecycleInput>,
) -> S3Result<DeleteBucketLifecycleOutput> {
    peer.check_admin(ACTION).or_s3()?;
    replace_rules(peer, &request.input.bucket, Vec::new()).await?;
    Ok(DeleteBucketLifecycleOutput::default())
}

async fn replace_rules(peer: &Peer, bucket: &str, rules: Vec<ExpiryRule>) -> S3Result<()> {
    let (bucket, mut change) = (names::require_bucket(peer, bucket).await?, LimitsChange::default());
    let history_s = peer.bucket(bucket.clone()).await.or_s3()?.history_s;
    if rules
        .iter()
        .filter(|rule| !rule.disabled)
        .filter_map(|rule| rule.versions_s)
        .any(|it| (1..it).contains(&history_s))
    {
        return Err(s3_error!(
            InvalidRequest,
            "the bucket keeps old versions for only {history_s} s, which is less than a rule says; \
             lengthen that first: shoal bucket set {bucket} --history TIME"
        ));
    }
    change.expiry = Some(rules);
    peer.change_limits(&bucket, &change).await.or_s3().map(drop)
}

fn of_s3_rule(given: LifecycleRule) -> S3Result<ExpiryRule> {
    let has_transitions = given.transitions.is_some_and(|all| !all.is_empty())
        || given.noncurrent_version_transitions.is_some_and(|all| !all.is_empty());
    if has_transitions {
        return Err(unsupported("transitions, since it has one storage class"));
    }
    let mut rule = ExpiryRule::default();
    (rule.id, rule.prefix) = (given.id, prefix_of(given.prefix, given.filter)?);
    rule.disabled = match given.status.as_str() {
        ExpirationStatus::ENABLED => false,
        ExpirationStatus::DISABLED => true,
        _ => return Err(s3_error!(MalformedXML, "the status of a rule is Enabled or Disabled")),
    };
    if let Some(LifecycleExpiration { date, days, expired_object_delete_marker }) = given.expiration {
        if date.is_some() {
            return Err(unsupported("expiry at a date: give Days"));
        }
        rule.expires_markers = expired_object_delete_marker == Some(true);
        rule.objects_s = days.map(|days| seconds(Some(days))).transpose()?;
    }
    if let Some(NoncurrentVersionExpiration { newer_noncurrent_versions, noncurrent_days }) =
        given.noncurrent_version_expiration
    {
        if newer_noncurrent_versions.is_some_and(|count| count != 0) {
            return Err(unsupported("NewerNoncurrentVersions: old versions expire by their age alone"));
        }
        rule.versions_s = Some(seconds(noncurrent_days)?);
    }
    rule.uploads_s = given.abort_incomplete_multipart_upload.map(|it| seconds(it.days_after_initiation)).transpose()?;
    if rule.expires_markers && rule.versions_s.is_none() {
        return Err(unsupported("ExpiredObjectDeleteMarker without NoncurrentVersionExpiration in the same rule"));
    }
    if rule.ages().next().is_none() {
        return Err(s3_error!(InvalidRequest, "a rule has at least one action"));
    }
    Ok(rule)
}

/// The prefix of a rule, wherever it is given. Ignoring any other condition would delete too much.
fn prefix_of(of_rule: Option<String>, filter: Option<LifecycleRuleFilter>) -> S3Result<String> {
    let filter = filter.unwrap_or_default();
    let and = filter.and.unwrap_or_default();
    if filter.tag.is_some() || and.tags.is_some_and(|tags| !tags.is_empty()) {
        return Err(unsupported("filters by tags: give a prefix"));
    }
    let sizes = [
        filter.object_size_greater_than,
        filter.object_size_less_than,
        and.object_size_greater_than,
        and.object_size_less_than,
    ];
    if sizes.iter().any(Option::is_some) {
        return Err(unsupported("filters by size: give a prefix"));
    }
    let mut prefixes = [of_rule, filter.prefix, and.prefix].into_iter().flatten().filter(|prefix| !prefix.is_empty());
    match (prefixes.next(), prefixes.next()) {
        (prefix, None) => Ok(prefix.unwrap_or_default()),
        (_, Some(_)) => Err(s3_error!(MalformedXML, "a rule has one prefix")),
    }
}

fn seconds(days: Option<i32>) -> S3Result<u64> {
    let days = days.and_then(|days| u64::try_from(days).ok()).filter(|days| *days > 0);
    Ok(days.ok_or_else(|| s3_error!(InvalidArgument, "the days of a rule are 1 or more"))? * DAY_S)
}

fn unsupported(what: &str) -> S3Error {
    s3_error!(NotImplemented, "nothing was changed. Shoal has no {what}")
}

/// An age that `shoal bucket set` has given is rounded up to whole days.
fn to_s3_rule(at: usize, rule: ExpiryRule) -> LifecycleRule {
    let days = |seconds: u64| i32::try_from(seconds.div_ceil(DAY_S)).ok();
    let expiration = LifecycleExpiration {
        date: None,
        days: rule.objects_s.and_then(days),
        expired_object_delete_marker: rule.expires_markers.then_some(true),
    };
    let status = if rule.disabled { ExpirationStatus::DISABLED } else { ExpirationStatus::ENABLED };
    LifecycleRule {
        id: Some(rule.id.map_or_else(|| format!("shoal-{}", at + 1), |id| names::xml_text(&id))),
        status: ExpirationStatus::from_static(status),
        filter: Some(LifecycleRuleFilter { prefix: Some(names::xml_text(&rule.prefix)), ..Default::default() }),
        prefix: None,
        expiration: Some(expiration).filter(|it| *it != LifecycleExpiration::default()),
        noncurrent_version_expiration: rule
            .versions_s
            .map(|age| NoncurrentVersionExpiration { noncurrent_days: days(age), newer_noncurrent_versions: None }),
        abort_incomplete_multipart_upload: rule
            .uploads_s
            .map(|age| AbortIncompleteMultipartUpload { days_after_initiation: days(age) }),
        transitions: None,
        noncurrent_version_transitions: None,
    }
}
