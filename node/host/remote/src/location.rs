//! URLs, taken apart, and prefixes of them.

use percent_encoding::percent_decode_str;
use shoal_types::{Error, Result, shown_url};
use url::Url;

/// The domains of Azure's storage. The peer's token is sent to no other that a query names.
const AZURE_DOMAINS: [&str; 4] =
    ["core.windows.net", "core.chinacloudapi.cn", "core.usgovcloudapi.net", "fabric.microsoft.com"];

const FORMS: &str = "a URL is s3://BUCKET/KEY, gs://BUCKET/KEY, az://CONTAINER/KEY, \
                     abfss://CONTAINER@ACCOUNT.dfs.core.windows.net/KEY, hdfs://HOST:PORT/PATH or https://HOST/PATH";

/// The kind of server that a URL names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Service {
    S3,
    Azure,
    Google,
    Hdfs,
    Web,
    /// Kafka, NATS or MQTT, which only connectors reach.
    Broker,
    /// PostgreSQL. A database stands where a bucket does.
    Database,
}

impl Service {
    fn of(scheme: &str) -> Option<Self> {
        match scheme.to_ascii_lowercase().as_str() {
            "s3" | "s3a" | "s3n" => Some(Self::S3),
            "az" | "azure" | "abfs" | "abfss" | "wasb" | "wasbs" => Some(Self::Azure),
            "gs" | "gcs" => Some(Self::Google),
            "hdfs" => Some(Self::Hdfs),
            "http" | "https" => Some(Self::Web),
            "postgres" | "postgresql" => Some(Self::Database),
            scheme if default_port(scheme).is_some() => Some(Self::Broker),
            _ => None,
        }
    }
}

/// The usual port of a broker's scheme; `None` for any other scheme.
fn default_port(scheme: &str) -> Option<u16> {
    match scheme {
        "kafka" => Some(9092),
        "nats" => Some(4222),
        "mqtt" => Some(1883),
        _ => None,
    }
}

/// A file or folder. Two spellings of one place differ in `url` and `base` alone.
#[derive(Clone)]
pub(crate) struct Location {
    /// As it was given.
    pub(crate) url: String,
    /// The URL up to the key, with the slash.
    pub(crate) base: String,
    pub(crate) service: Service,
    /// The origin of a web server or broker, a NameNode, or `ACCOUNT.blob.DOMAIN`. Empty if the URL names none.
    pub(crate) host: String,
    /// The bucket or container. Empty for HDFS and the web.
    pub(crate) bucket: String,
    /// The path below the bucket, without a slash at its end.
    pub(crate) key: String,
}

impl Location {
    pub(crate) fn parse(url: &str) -> Result<Self> {
        let location = Self::parse_prefix(url)?;
        if location.bucket.is_empty() && !matches!(location.service, Service::Hdfs | Service::Web | Service::Broker) {
            return Err(malformed(url, "it names no bucket"));
        }
        Ok(location)
    }

    fn parse_prefix(url: &str) -> Result<Self> {
        let (scheme, rest) = url.split_once("://").ok_or_else(|| malformed(url, "it has no scheme"))?;
        let service = Service::of(scheme).ok_or_else(|| malformed(url, "its scheme is unknown"))?;
        if service == Service::Web {
            return Self::parse_web(url);
        }
        refuse_secrets(url, service, rest)?;
        if service == Service::Broker {
            return Self::parse_broker(url);
        }
        if service == Service::Database {
            return Self::parse_database(url);
        }
        let (authority, mut key) = rest.split_once('/').unwrap_or((rest, ""));
        let mut base = format!("{scheme}://{authority}/");
        let (host, bucket) = match (service, authority.split_once('@')) {
            (Service::Hdfs, _) => (authority.to_ascii_lowercase(), ""),
            (Service::Azure, Some((container, host))) => (azure_host(url, host)?, container),
            (Service::Azure, None) if authority.contains('.') => {
                let (container, below) = key.split_once('/').unwrap_or((key, ""));
                key = below;
                base = format!("{base}{container}/");
                (azure_host(url, authority)?, container)
            }
            _ => (String::new(), authority),
        };
        if bucket.starts_with('.') || !bucket.chars().all(|c| c.is_ascii_alphanumeric() || "._-$".contains(c)) {
            return Err(malformed(url, "a bucket is made of letters, digits, '.', '_' and '-'"));
        }
        if !host.chars().all(|c| c.is_ascii_alphanumeric() || "._-:[]".contains(c)) {
            return Err(malformed(url, "its host is not valid"));
        }
        let key = key.strip_suffix('/').unwrap_or(key);
        if !key.is_empty() && !is_valid_key(key) {
            let error = malformed(url, "a part of its path is empty, '.' or '..', or has a control character");
            let hint =
                "if the store has such a key, rename it with the store's own tools, or leave it out by a pattern";
            return Err(Error::invalid(error.to_string(), hint));
        }
        Ok(Self { url: url.into(), base, service, host, bucket: bucket.into(), key: key.into() })
    }

    fn parse_web(url: &str) -> Result<Self> {
        let parsed = Url::parse(url).map_err(|error| malformed(url, &error.to_string()))?;
        if !parsed.username().is_empty() || parsed.password().is_some() {
            return Err(holds_a_secret(url));
        }
        let host = parsed.origin().ascii_serialization();
        let path = parsed.path().strip_prefix('/').unwrap_or(parsed.path());
        let key = path.strip_suffix('/').unwrap_or(path).into();
        Ok(Self { url: url.into(), base: format!("{host}/"), service: Service::Web, host, bucket: String::new(), key })
    }

    fn parse_broker(url: &str) -> Result<Self> {
        let parsed = Url::parse(url).ok().filter(|parsed| {
            matches!(parsed.path(), "" | "/") && parsed.query().is_none() && parsed.fragment().is_none()
        });
        let origin = parsed.and_then(|parsed| {
            let port = parsed.port().or(default_port(parsed.scheme()))?;
            Some(format!("{}://{}:{port}", parsed.scheme(), url::Host::parse(parsed.host_str()?).ok()?))
        });
        let host = origin.ok_or_else(|| {
            let what = format!("'{}' is not the address of a broker", shown_url(url).escape_debug());
            Error::invalid(what, "it is a host and a port, without a path: kafka://k1.example.org:9092")
        })?;
        let (bucket, key) = Default::default();
        Ok(Self { url: url.into(), base: host.clone(), service: Service::Broker, host, bucket, key })
    }

    fn parse_database(url: &str) -> Result<Self> {
        let parsed = Url::parse(url).ok().filter(|parsed| parsed.query().is_none() && parsed.fragment().is_none());
        let parts = parsed.and_then(|parsed| {
            let (host, port) = (url::Host::parse(parsed.host_str()?).ok()?, parsed.port().unwrap_or(5432));
            let name = percent_decode_str(parsed.path().trim_matches('/')).decode_utf8().ok()?.into_owned();
            Some((format!("postgres://{host}:{port}"), name))
        });
        let hint = "it is a host, a port and a name: postgres://db.example.org:5432/shop";
        let (host, bucket) = parts.ok_or_else(|| Error::invalid("the address of a database is not valid", hint))?;
        Ok(Self { url: url.into(), base: url.into(), service: Service::Database, host, bucket, key: String::new() })
    }

    /// The Azure account that the URL names.
    pub(crate) fn account(&self) -> Option<&str> {
        self.host.split_once('.').filter(|_| self.service == Service::Azure).map(|(account, _)| account)
    }

    /// Whether a web server might take the path for one outside its folder, as in `a/..%2Fb`.
    fn may_climb(&self) -> bool {
        let decoded = percent_decode_str(&self.key).decode_utf8_lossy();
        self.service == Service::Web && decoded.split(['/', '\\', ';']).any(|segment| segment == "..")
    }
}

/// All URLs of a scheme, or those at and below a location. It ends at a host or a segment.
#[derive(Clone)]
pub(crate) enum Prefix {
    Scheme(Service, String),
    Below(Location),
}

impl Prefix {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let text = text.strip_suffix('*').filter(|folder| folder.ends_with('/')).unwrap_or(text);
        if let Some(service) = text.strip_suffix("://").and_then(Service::of) {
            return Ok(Self::Scheme(service, text.to_ascii_lowercase()));
        }
        if text.contains(['*', '?']) {
            let shown = shown_url(text.split('?').next().unwrap_or(text));
            return Err(Error::invalid(
                format!("'{shown}' is no prefix: it has a pattern or a query string"),
                "name a bucket, a host or a folder: s3://lake/sales",
            ));
        }
        Location::parse_prefix(text).map(Self::Below)
    }

    pub(crate) fn service(&self) -> Service {
        match self {
            Self::Scheme(service, _) => *service,
            Self::Below(top) => top.service,
        }
    }

    pub(crate) fn covers(&self, location: &Location) -> bool {
        self.service() == location.service
            && match self {
                Self::Scheme(Service::Web | Service::Broker, scheme) => location.host.starts_with(scheme.as_str()),
                Self::Scheme(..) => true,
                Self::Below(top) => {
                    let rest = location.key.strip_prefix(top.key.as_str());
                    let is_below = rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
                    top.host == location.host
                        && (top.bucket.is_empty() || top.bucket == location.bucket)
                        && (top.key.is_empty() || is_below && !location.may_climb())
                }
            }
    }

    /// Of two prefixes that cover a location, the narrower has the greater value.
    pub(crate) fn depth(&self) -> usize {
        match self {
            Self::Scheme(..) => 0,
            Self::Below(top) => 1 + top.bucket.len() + top.key.len(),
        }
    }
}

/// Whether a key can be sent. Clients and servers would take some others for the path of another file.
pub(crate) fn is_valid_key(key: &str) -> bool {
    key.split('/').all(|segment| !matches!(segment, "" | "." | "..") && !segment.contains(char::is_control))
}

/// The host of an account's blobs, from that of its blobs or its data lake.
fn azure_host(url: &str, host: &str) -> Result<String> {
    let host = host.to_ascii_lowercase();
    match host.splitn(3, '.').collect::<Vec<_>>()[..] {
        [account] if !account.is_empty() && account.chars().all(|c| c.is_ascii_alphanumeric()) => {
            Ok(format!("{account}.blob.{}", AZURE_DOMAINS[0]))
        }
        [account, "blob" | "dfs", domain]
            if AZURE_DOMAINS.contains(&domain) && account.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') =>
        {
            Ok(format!("{account}.blob.{domain}"))
        }
        _ => Err(malformed(url, "its host is not one of Azure's storage")),
    }
}

/// Refuses `s3://KEY:SECRET@bucket` and `az://container/file?sig=…`, which other tools accept.
fn refuse_secrets(url: &str, service: Service, rest: &str) -> Result<()> {
    let authority = rest.split('/').next().unwrap_or(rest);
    let has_user = authority.contains('@') && service != Service::Azure;
    if has_user || shown_url(url) != url {
        return Err(holds_a_secret(url));
    }
    match url.split_once('?') {
        Some((before, query))
            if ["sig=", "signature=", "access_key="].iter().any(|key| query.to_ascii_lowercase().contains(key)) =>
        {
            Err(holds_a_secret(before))
        }
        _ => Ok(()),
    }
}

fn holds_a_secret(url: &str) -> Error {
    Error::invalid(
        format!("the URL of '{}' holds a user or a secret", shown_url(url)),
        "leave it out, and store it with: shoal credentials add",
    )
}

fn malformed(url: &str, why: &str) -> Error {
    Error::invalid(format!("'{}' is not a valid URL: {why}", shown_url(url).escape_debug()), FORMS)
}
