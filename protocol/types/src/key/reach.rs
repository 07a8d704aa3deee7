//! The places that a materialized view, a sink or a source of files may read.

use std::collections::BTreeSet;

use crate::{Error, Result, is_remote_url};

/// The buckets that a live name was created over, and whether other stores are among its places.
///
/// A table's log may name files anywhere, and whoever writes the table decides which. Held to its reach, a view does
/// not read them with the rights of its owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reach {
    /// `None` is all of them.
    buckets: Option<BTreeSet<String>>,
    has_other_stores: bool,
}

impl Reach {
    /// No limit beside the rights of the caller.
    pub const ALL: Self = Self { buckets: None, has_other_stores: true };

    /// The reach of some names, patterns and URLs. A wildcard in the place of the bucket stands for all buckets.
    pub fn of(places: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let (mut buckets, mut has_wildcard, mut has_other_stores) = (BTreeSet::new(), false, false);
        for place in places {
            let place = place.as_ref();
            if is_remote_url(place) {
                has_other_stores = true;
                continue;
            }
            let bucket = bucket_of(place);
            has_wildcard |= bucket.contains(['*', '?', '[', '{']);
            buckets.insert(bucket.to_owned());
            if bucket == place {
                // The planner tries a bare name in lower case first, and `a.b` may be a table of an Iceberg catalogue.
                buckets.insert(bucket.to_lowercase());
                has_other_stores |= bucket.contains('.');
            }
        }
        Self { buckets: (!has_wildcard).then_some(buckets), has_other_stores }
    }

    /// Whether a bucket, a name in one, or a URL lies within it.
    pub fn covers(&self, place: &str) -> bool {
        match is_remote_url(place) {
            true => self.has_other_stores,
            false => self.buckets.as_ref().is_none_or(|buckets| buckets.contains(bucket_of(place))),
        }
    }

    /// [`Error::Forbidden`] unless it covers a place. The error does not name the place.
    pub fn check(&self, place: &str) -> Result<()> {
        if self.covers(place) {
            return Ok(());
        }
        Err(Error::forbidden(
            "a table now names files outside the buckets that its view or sink was created over",
            "restore the table; or, if those files are meant to be read, create the view or sink again",
        ))
    }
}

fn bucket_of(place: &str) -> &str {
    let place = place.trim_start_matches("shoal://");
    place.split_once('/').map_or(place, |(bucket, _)| bucket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reach_covers_the_buckets_of_its_places_and_no_others() {
        let asked = ["shop/other", "shop2/a", "hr/pay", "s3://shop/a", "/shop/a"];
        for (place, covered) in [
            ("shop/items", "y----"),
            ("shop", "y----"),
            ("shoal://shop/*.csv", "y----"),
            ("*/a.csv", "yyy-y"),
            ("s3://shop/a", "---y-"),
            ("warehouse.items", "---y-"),
        ] {
            let found: String = asked.iter().map(|it| if Reach::of([place]).covers(it) { 'y' } else { '-' }).collect();
            assert_eq!(found, covered, "{place}");
        }
        assert!(asked.iter().all(|place| Reach::ALL.check(place).is_ok()));
    }
}
