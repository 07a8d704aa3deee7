//! Files outside the mesh, and the credentials that reach them.

mod block;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Error, SecretText};

/// The schemes of the URLs that name remote files.
const SCHEMES: [&str; 14] =
    ["s3", "s3a", "s3n", "az", "azure", "abfs", "abfss", "wasb", "wasbs", "gs", "gcs", "hdfs", "http", "https"];

/// Whether a name is the URL of a remote file or folder.
pub fn is_remote_url(name: &str) -> bool {
    name.split_once("://").is_some_and(|(scheme, _)| SCHEMES.iter().any(|known| known.eq_ignore_ascii_case(scheme)))
}

/// Whether a name is an `http://` or `https://` URL. It names one file, and is never a pattern.
pub fn is_web_url(name: &str) -> bool {
    name.split_once("://")
        .is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https"))
}

/// A name as people may see it: a URL without its password, and a web URL without its query string.
pub fn shown_url(name: &str) -> String {
    let Some((scheme, rest)) = name.split_once("://") else { return name.to_owned() };
    let is_web = is_web_url(name);
    let rest = if is_web { rest.split(['?', '#']).next().unwrap_or(rest) } else { rest };
    // A secret key may hold slashes, so the `@` behind it need not be in the first segment.
    let authority = rest.split('/').next().unwrap_or(rest);
    let has_port = authority.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let has_password = authority.contains(':') && !authority.starts_with('[') && (authority.contains('@') || !has_port);
    match rest.split_once('@') {
        Some((_, behind)) if has_password || is_web && authority.contains('@') => format!("{scheme}://{behind}"),
        _ => format!("{scheme}://{rest}"),
    }
}

/// One version of a file outside the mesh.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RemoteFile {
    /// Its whole URL. Show it through [`shown_url`].
    pub url: String,
    pub bytes: u64,
    /// Differs between two files at one URL that have other content: the ETag, or what stands in
    /// for it. Empty for a file that is known from a table's log, which only its length pins.
    pub version: String,
    /// When it was written, in ms since the epoch; 0 if unknown.
    pub modified_ms: u64,
}

impl RemoteFile {
    /// A file that a table's log lists, and that is therefore never rewritten.
    pub fn unversioned(url: impl Into<String>, bytes: u64) -> Self {
        Self { url: url.into(), bytes, version: String::new(), modified_ms: 0 }
    }

    /// The error of a read that finds another version, or none.
    pub fn changed(&self) -> Error {
        Error::BadData {
            object: shown_url(&self.url),
            what: "the file was changed or removed while it was read".into(),
            hint: "run it again to read the current version".into(),
        }
    }
}

/// The traffic between a peer and other stores.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteStats {
    /// Requests sent, retries included.
    pub requests: u64,
    pub read_bytes: u64,
    pub written_bytes: u64,
}

/// Named settings for reaching the URLs below a prefix. `Debug` prints no value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    pub name: String,
    /// The URL prefix that it is used for. The longest matching scope wins.
    pub scope: String,
    pub settings: BTreeMap<String, SecretText>,
}

impl Credential {
    pub fn summary(&self) -> CredentialSummary {
        let settings = self.settings.keys().cloned().collect();
        CredentialSummary { name: self.name.clone(), scope: self.scope.clone(), settings }
    }
}

/// A [`Credential`] as it is listed: the names of its settings, without their values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialSummary {
    pub name: String,
    pub scope: String,
    pub settings: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shown_url_has_no_password_and_no_query_string() {
        for (url, shown) in [
            ("https://host.test/a.csv?sig=secret#part", "https://host.test/a.csv"),
            ("https://me:secret@host.test:8443/a.csv", "https://host.test:8443/a.csv"),
            ("https://token@host.test/a.csv", "https://host.test/a.csv"),
            ("s3://key:se/cret@bucket/a.csv", "s3://bucket/a.csv"),
            ("s3://bucket/a?.csv", "s3://bucket/a?.csv"),
            ("hdfs://name:8020/me@home/a", "hdfs://name:8020/me@home/a"),
            ("abfss://box@me.dfs.core.windows.net/a", "abfss://box@me.dfs.core.windows.net/a"),
            ("bucket/a?b", "bucket/a?b"),
        ] {
            assert_eq!(shown_url(url), shown);
        }
    }
}
