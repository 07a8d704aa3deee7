//! Reads, replaces and removes the [CORS rules](crate::cors) of a bucket.

use s3s::dto::{
    CORSRule, DeleteBucketCorsInput, DeleteBucketCorsOutput, GetBucketCorsInput, GetBucketCorsOutput,
    PutBucketCorsInput, PutBucketCorsOutput,
};
use s3s::xml::{Serialize, Serializer};
use s3s::{S3Request, S3Result, s3_error};
use shoal_runtime::Peer;

use crate::error::OrS3;
use crate::limits::{CORS_BYTES_MAX, CORS_RULES_MAX};
use crate::{cors, names};

const METHODS: [&str; 5] = ["GET", "HEAD", "PUT", "POST", "DELETE"];

pub(super) async fn get_bucket_cors(
    peer: &Peer,
    request: S3Request<GetBucketCorsInput>,
) -> S3Result<GetBucketCorsOutput> {
    let bucket = names::require_bucket(peer, &request.input.bucket).await?;
    let rules = cors::rules_of(peer, &bucket).await?;
    if rules.is_empty() {
        return Err(s3_error!(NoSuchCORSConfiguration, "'{bucket}' has no CORS rules"));
    }
    Ok(GetBucketCorsOutput { cors_rules: Some(rules) })
}

pub(super) async fn put_bucket_cors(
    peer: &Peer,
    request: S3Request<PutBucketCorsInput>,
) -> S3Result<PutBucketCorsOutput> {
    let PutBucketCorsInput { bucket, cors_configuration: given, .. } = request.input;
    let (bucket, mut document) = (names::require_bucket(peer, &bucket).await?, Vec::new());
    given.serialize(&mut Serializer::new(&mut document)).map_err(|error| s3_error!(InternalError, "{error}"))?;
    if !(1..=CORS_RULES_MAX).contains(&given.cors_rules.len()) || document.len() > CORS_BYTES_MAX {
        return Err(s3_error!(
            MalformedXML,
            "a bucket has 1 to {CORS_RULES_MAX} CORS rules, of {} KiB together",
            CORS_BYTES_MAX >> 10
        ));
    }
    given.cors_rules.iter().try_for_each(check_rule)?;
    peer.set_bucket_cors(&bucket, Some(document.into())).await.or_s3()?;
    Ok(PutBucketCorsOutput::default())
}

pub(super) async fn delete_bucket_cors(
    peer: &Peer,
    request: S3Request<DeleteBucketCorsInput>,
) -> S3Result<DeleteBucketCorsOutput> {
    let bucket = names::require_bucket(peer, &request.input.bucket).await?;
    peer.set_bucket_cors(&bucket, None).await.or_s3()?;
    Ok(DeleteBucketCorsOutput::default())
}

fn check_rule(rule: &CORSRule) -> S3Result<()> {
    if let Some(method) = rule.allowed_methods.iter().find(|method| !METHODS.contains(&method.as_str())) {
        return Err(s3_error!(InvalidRequest, "the methods of a CORS rule are {}, not {method:?}", METHODS.join(", ")));
    }
    let mut patterns = rule.allowed_origins.iter().chain(rule.allowed_headers.iter().flatten());
    match patterns.find(|pattern| pattern.matches('*').count() > 1) {
        Some(pattern) => Err(s3_error!(InvalidRequest, "{pattern:?} has more than one *")),
        None => Ok(()),
    }
}
