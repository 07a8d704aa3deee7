//! Who asks, and whether they may.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{BucketName, Error, Key, RequestId, Result, is_remote_url, shown_url};

/// On whose behalf a peer acts. Cheap to clone.
///
/// A *place* is a bucket, a name or a prefix in one, or the URL of another store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Caller {
    /// Whoever runs the peer, or is let in without a key. It may do everything.
    Owner,
    Key(Arc<Key>),
}

impl Caller {
    pub fn key(&self) -> Option<&Key> {
        match self {
            Self::Owner => None,
            Self::Key(key) => Some(key),
        }
    }

    pub fn is_admin(&self) -> bool {
        self.key().is_none_or(|key| key.rights.is_admin)
    }

    /// Whether it reaches every bucket, and other stores.
    pub fn has_all_buckets(&self) -> bool {
        self.key().is_none_or(|key| key.rights.buckets.is_none())
    }

    pub fn may_read(&self, place: &str) -> bool {
        let Some(key) = self.key() else { return true };
        let bucket = bucket_of(place);
        match &key.rights.buckets {
            None => bucket != BucketName::SYSTEM,
            Some(buckets) => !is_remote_url(place) && buckets.iter().any(|allowed| allowed.as_str() == bucket),
        }
    }

    /// [`Error::Forbidden`] unless it may read a place. The error does not tell whether anything is there.
    pub fn check_read(&self, place: &str) -> Result<()> {
        let Some(key) = self.key().filter(|_| !self.may_read(place)) else { return Ok(()) };
        let buckets: Vec<_> = key.rights.buckets.iter().flatten().map(BucketName::as_str).collect();
        let hint = match buckets.is_empty() {
            true => "name another bucket".to_owned(),
            false => format!("it reaches only: {}; an admin makes other keys with: shoal key new", buckets.join(", ")),
        };
        let place = match is_remote_url(place) {
            true => format!("other stores, such as '{}'", shown_url(place)),
            false => format!("the bucket '{}'", bucket_of(place).chars().take(120).collect::<String>()),
        };
        Err(Error::forbidden(format!("the key '{}' has no access to {place}", key.name), hint))
    }

    /// [`Error::Forbidden`] unless it may change a place.
    pub fn check_write(&self, place: &str) -> Result<()> {
        self.check_read(place)?;
        match self.key() {
            Some(key) if key.rights.is_read_only => Err(Error::forbidden(
                format!("the key '{}' is read-only, and may not change '{}'", key.name, shown_url(place)),
                "that takes a key that was made without --read-only",
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// [`Error::Forbidden`] unless it may run programs.
    pub fn check_exec(&self) -> Result<()> {
        match self.key() {
            Some(key) if !key.rights.may_exec && !key.rights.is_admin => Err(Error::forbidden(
                format!("the key '{}' may not run programs", key.name),
                "that takes a key that was made with --exec",
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// [`Error::Forbidden`] unless it is an admin. `action` completes "may not …".
    pub fn check_admin(&self, action: &str) -> Result<()> {
        match self.key() {
            Some(key) if !key.rights.is_admin => Err(Error::forbidden(
                format!("the key '{}' may not {action}", key.name),
                "that takes a key that was made with --admin",
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// The prefixes whose listings, one after the other, are its listing of `prefix`.
    ///
    /// # Errors
    /// [`Error::Forbidden`] if `prefix` lies in a bucket that it does not reach.
    pub fn prefixes_to_list(&self, prefix: &str) -> Result<Vec<String>> {
        if prefix.contains('/') {
            self.check_read(prefix)?;
        } else if let Some(buckets) = self.key().and_then(|key| key.rights.buckets.as_ref()) {
            let meant = buckets.iter().filter(|bucket| bucket.as_str().starts_with(prefix));
            let mut prefixes: Vec<_> = meant.map(|bucket| format!("{bucket}/")).collect();
            // `a-b/` comes before `a/`.
            prefixes.sort();
            return Ok(prefixes);
        }
        Ok(vec![prefix.to_owned()])
    }

    /// The id under which its request is remembered. Two keys that choose the same id get different ones.
    pub fn scoped(&self, request: RequestId) -> RequestId {
        let Some(key) = self.key() else { return request };
        let mut id = [0; 16];
        blake3::Hasher::new().update(key.id.as_bytes()).update(request.as_bytes()).finalize_xof().fill(&mut id);
        RequestId::from_bytes(id)
    }
}

fn bucket_of(place: &str) -> &str {
    place.split_once('/').map_or(place, |(bucket, _)| bucket)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{KeyId, Rights};

    fn key(id: u8, buckets: &[&str], is_read_only: bool) -> Caller {
        let named = buckets.iter().map(|name| BucketName::new(*name).unwrap()).collect();
        let rights = Rights { buckets: (!buckets.is_empty()).then_some(named), is_read_only, ..Rights::default() };
        let (id, name) = (KeyId::from_bytes([id; 10]), "ada".parse().unwrap());
        Caller::Key(Arc::new(Key { id, name, rights, created_ms: 0, expires_ms: None }))
    }

    #[test]
    fn a_key_reaches_its_buckets_and_none_that_only_look_like_them() {
        let (limited, reader) = (key(1, &["a", "s3"], false), key(2, &[], true));
        for (place, is_limited_in, is_reader_in) in [
            ("a", true, true),
            ("a/x/y", true, true),
            ("ab/x", false, true),
            ("A/x", false, true),
            ("/a/x", false, true),
            ("", false, true),
            ("s3://a/x", false, true),
            (".shoal/keys/all", false, false),
        ] {
            assert_eq!(limited.check_write(place).is_ok(), is_limited_in, "{place}");
            assert_eq!(reader.check_read(place).is_ok(), is_reader_in, "{place}");
            assert!(matches!(reader.check_write(place), Err(Error::Forbidden { .. })), "{place}");
        }
        assert!(!limited.check_read("https://h.test/a?sig=hush").unwrap_err().to_string().contains("hush"));
    }

    #[test]
    fn a_listing_covers_the_buckets_of_a_key_in_the_order_of_names() {
        let limited = key(1, &["a", "a-b", "c"], false);
        assert_eq!(limited.prefixes_to_list("").unwrap(), ["a-b/", "a/", "c/"]);
        assert_eq!(limited.prefixes_to_list("a").unwrap(), ["a-b/", "a/"]);
        assert_eq!(limited.prefixes_to_list("a/x").unwrap(), ["a/x"]);
        assert!(limited.prefixes_to_list("b").unwrap().is_empty() && limited.prefixes_to_list("b/").is_err());
        assert_eq!(Caller::Owner.prefixes_to_list("").unwrap(), [""]);
    }

    #[test]
    fn request_ids_of_two_keys_do_not_meet() {
        let request = RequestId::from_bytes([7; 16]);
        let [owner, one, again, other] =
            [Caller::Owner, key(1, &[], false), key(1, &[], false), key(2, &[], false)].map(|it| it.scoped(request));
        assert!(owner == request && one == again && one != other && one != owner);
    }
}
