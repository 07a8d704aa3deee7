//! The limits of a bucket: its quota, and the ages at which its contents expire.

use serde::{Deserialize, Serialize};

use crate::{BucketSettings, Error};

/// How much a bucket may hold, and for how long. By default there is no limit.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BucketLimits {
    /// The most bytes, of one replica: objects, old versions, streams, unfinished uploads and stored answers.
    pub quota_bytes: Option<u64>,
    /// Where several rules apply, the shortest age counts.
    pub expiry: Vec<ExpiryRule>,
}

/// The ages, in seconds, at which things below a prefix are deleted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ExpiryRule {
    /// The name that an S3 client has given it.
    pub id: Option<String>,
    /// How the keys begin, without the bucket's name.
    pub prefix: String,
    pub disabled: bool,
    /// Objects, from their last change. The files of tables and streams never expire.
    pub objects_s: Option<u64>,
    /// Old versions and delete markers, from when they were replaced or made.
    pub versions_s: Option<u64>,
    /// Unfinished uploads in parts, from their beginning.
    pub uploads_s: Option<u64>,
    /// Whether an S3 client has asked that delete markers go with the last old version. They always do.
    pub expires_markers: bool,
}

/// A change of a bucket's limits. `None` leaves one as it is, and 0 removes it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct LimitsChange {
    pub quota_bytes: Option<u64>,
    /// Takes the place of all rules.
    pub expiry: Option<Vec<ExpiryRule>>,
    /// The rule that the next three change.
    pub prefix: String,
    pub objects_s: Option<u64>,
    pub versions_s: Option<u64>,
    pub uploads_s: Option<u64>,
}

impl BucketLimits {
    /// The most rules of a bucket.
    pub const RULES_MAX: usize = 100;

    /// The longest prefix or id of a rule, in bytes.
    const TEXT_BYTES_MAX: usize = 1_024;

    /// These limits after a change.
    ///
    /// # Errors
    /// [`Error::Invalid`] for too many rules, or one that can match nothing or would delete at once.
    pub fn changed(mut self, change: &LimitsChange) -> Result<Self, Error> {
        self.quota_bytes = change.quota_bytes.or(self.quota_bytes).filter(|bytes| *bytes > 0);
        if let Some(rules) = &change.expiry {
            self.expiry.clone_from(rules);
        }
        let wanted = [change.objects_s, change.versions_s, change.uploads_s];
        if wanted.iter().any(Option::is_some) {
            let is_meant = |rule: &ExpiryRule| rule.prefix == change.prefix && !rule.disabled;
            if !self.expiry.iter().any(is_meant) {
                self.expiry.push(ExpiryRule { prefix: change.prefix.clone(), ..ExpiryRule::default() });
            }
            // S3 allows several rules for one prefix. The first gets the new ages, and the others lose theirs.
            for (at, rule) in self.expiry.iter_mut().filter(|rule| is_meant(rule)).enumerate() {
                let ages = [&mut rule.objects_s, &mut rule.versions_s, &mut rule.uploads_s];
                for (age, wanted) in ages.into_iter().zip(wanted).filter(|(_, wanted)| wanted.is_some()) {
                    *age = wanted.filter(|seconds| *seconds > 0 && at == 0);
                }
                rule.expires_markers &= rule.versions_s.is_some();
            }
        }
        self.expiry.retain(|rule| rule.ages().next().is_some());
        self.check().map(|()| self)
    }

    fn check(&self) -> Result<(), Error> {
        if self.expiry.len() > Self::RULES_MAX {
            let what = format!("a bucket has at most {} rules of expiry", Self::RULES_MAX);
            return Err(Error::invalid(what, "let one shorter prefix stand for several"));
        }
        for rule in &self.expiry {
            if rule.prefix.len().max(rule.id.as_ref().map_or(0, String::len)) > Self::TEXT_BYTES_MAX {
                let what = format!("the prefix and the id of a rule have at most {} bytes", Self::TEXT_BYTES_MAX);
                return Err(Error::invalid(what, ""));
            }
            if rule.prefix.starts_with('/') || rule.prefix.contains("//") || rule.prefix.contains(char::is_control) {
                let what = format!("no key begins with {:?}", rule.prefix);
                return Err(Error::invalid(what, "give the beginning of keys without the bucket, such as tmp/"));
            }
            if rule.ages().any(|seconds| !(1..=BucketSettings::HISTORY_S_MAX).contains(&seconds)) {
                return Err(Error::invalid("an age of expiry is from a second to a hundred years", ""));
            }
        }
        Ok(())
    }
}

impl ExpiryRule {
    /// The ages that it has.
    pub fn ages(&self) -> impl Iterator<Item = u64> + use<> {
        [self.objects_s, self.versions_s, self.uploads_s].into_iter().flatten()
    }
}

impl Error {
    /// Whether a bucket's quota has refused a write.
    pub fn is_over_quota(&self) -> bool {
        matches!(self, Self::Invalid { .. }) && self.is(crate::ErrorCode::OverQuota)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expire(prefix: &str, objects_s: u64) -> LimitsChange {
        LimitsChange { prefix: prefix.into(), objects_s: Some(objects_s), ..LimitsChange::default() }
    }

    #[test]
    fn a_change_sets_one_age_of_one_prefix_and_leaves_the_rest() {
        let rule = |prefix: &str, objects_s, uploads_s| ExpiryRule {
            prefix: prefix.into(),
            objects_s,
            uploads_s,
            ..ExpiryRule::default()
        };
        let expiry = vec![rule("a/", None, Some(5)), rule("a/", Some(1), None), rule("b/", Some(2), None)];
        let limits = BucketLimits { quota_bytes: Some(9), expiry }.changed(&expire("a/", 7)).unwrap();
        assert_eq!(limits.expiry, [rule("a/", Some(7), Some(5)), rule("b/", Some(2), None)]);
        let limits = limits.changed(&expire("b/", 0)).unwrap();
        assert_eq!((limits.quota_bytes, limits.expiry.len()), (Some(9), 1));
        let none = LimitsChange { quota_bytes: Some(0), expiry: Some(Vec::new()), ..LimitsChange::default() };
        assert_eq!(limits.changed(&none), Ok(BucketLimits::default()));
        for bad in [expire("/tmp", 1), expire("a", u64::MAX)] {
            assert!(BucketLimits::default().changed(&bad).is_err(), "{bad:?}");
        }
    }
}
